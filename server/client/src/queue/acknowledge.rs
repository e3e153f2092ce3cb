//! Accepts, releases, rejects and renews locked records.
//!
//! A leader applies all acknowledgements of a partition or none. If one lock is lost, the halves are therefore sent again, until each
//! record has its own outcome. No other request is repeated.

use std::collections::BTreeMap;

use bytes::Bytes;
use model::{ErrorCode, TopicPartition};
use network::quotas::part_of_request;
use protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use protocol::share::{CLOSING_EPOCH, SESSIONLESS_TAG, UNDELIVERED_TAG};
use protocol::{ApiKey, Text};
use security::Operation;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{AcknowledgeType, Queue, Receipt};
use crate::admin::answer_of;
use crate::{Boxed, Error, Target};

const REQUESTS_AT_ONCE_MAX: usize = 16;

type Acknowledgement = (Receipt, AcknowledgeType);
type Outcomes = Vec<Result<(), Error>>;

impl Queue {
    /// Returns the outcome of each acknowledgement, once it is durable. No receipt may be named twice, and
    /// [`AcknowledgeType::Undelivered`] must not come together with releases.
    ///
    /// INVALID_RECORD_STATE means that the receipt has no lock. After any other error the outcome is unknown.
    ///
    /// # Errors
    /// If a topic may not be read or cannot be looked up. Nothing is acknowledged then.
    pub fn acknowledge<'a>(&'a self, all: &'a [Acknowledgement]) -> Boxed<'a, Result<Outcomes, Error>> {
        Box::pin(async move {
            let wait = self.client.options().call_wait_max;
            let deadline = Instant::now() + wait;
            let mut outcomes = Vec::from_iter(all.iter().map(|_| {
                Err(Error::Timeout {
                    what: "acknowledging".to_owned(),
                    waited: wait,
                })
            }));
            let mut order = self.in_existing_partitions(all, &mut outcomes).await?;
            order.sort_unstable_by_key(|at| &all[*at].0);
            let parts = order.chunk_by(|one, other| all[*one].0.shares_request_with(&all[*other].0));
            let (mut parts, mut sent) = (Vec::from_iter(parts.map(<[usize]>::to_vec)), JoinSet::new());
            loop {
                while sent.len() < REQUESTS_AT_ONCE_MAX
                    && let Some(part) = parts.pop()
                {
                    let (queue, partition) = (self.clone(), all[part[0]].0.partition.clone());
                    let request = self.acknowledgement(all, &part);
                    sent.spawn(part_of_request(
                        async move { (part, queue.send(partition, request).await) },
                    ));
                }
                let Ok(Some(Ok((part, outcome)))) = timeout_at(deadline, sent.join_next()).await else {
                    return Ok(outcomes);
                };
                if part.len() > 1
                    && outcome
                        .as_ref()
                        .is_err_and(|it| it.code() == ErrorCode::InvalidRecordState)
                {
                    parts.extend(part.chunks(part.len().div_ceil(2)).map(<[usize]>::to_vec));
                    continue;
                }
                for at in part {
                    outcomes[at] = outcome.as_ref().copied().map_err(Error::duplicate);
                }
            }
        })
    }

    /// Returns the indexes of the acknowledgements to send, and sets the outcomes of the others. Also refreshes the cached leaders.
    async fn in_existing_partitions(
        &self,
        all: &[Acknowledgement],
        outcomes: &mut Outcomes,
    ) -> Result<Vec<usize>, Error> {
        let (mut topics, mut indexes) = (BTreeMap::new(), Vec::new());
        for (at, (receipt, _)) in all.iter().enumerate() {
            let TopicPartition { topic: name, partition } = &receipt.partition;
            if !topics.contains_key(name) {
                self.client.authorize(&self.context, Operation::Read, name)?;
                let found = match self.client.describe_topic(&self.context, name).await {
                    Err(error) if error.is_unknown_topic() => None,
                    found => Some(found?),
                };
                topics.insert(name.clone(), found);
            }
            match &topics[name] {
                Some(topic) if topic.id == receipt.topic_id && topic.partition(*partition).is_some() => {
                    indexes.push(at)
                }
                _ => {
                    let what = format!("{} was deleted", receipt.partition);
                    outcomes[at] = Err(Error::refused(ErrorCode::InvalidRecordState.code(), None, what));
                }
            }
        }
        Ok(indexes)
    }

    /// `part` has the indexes of one member's receipts in one partition, by ascending offset.
    fn acknowledgement(&self, all: &[Acknowledgement], part: &[usize]) -> ShareAcknowledgeRequest {
        let mut batches = Vec::<AcknowledgementBatch>::new();
        for (receipt, kind) in part.iter().map(|at| &all[*at]) {
            let (offset, types) = (receipt.offset.get(), [kind.to_wire()]);
            match batches.last_mut() {
                Some(last) if last.last_offset == offset - 1 && last.acknowledge_types == types => {
                    last.last_offset = offset
                }
                _ => batches.push(AcknowledgementBatch {
                    first_offset: offset,
                    last_offset: offset,
                    acknowledge_types: types.to_vec(),
                    ..Default::default()
                }),
            }
        }
        let first = &all[part[0]].0;
        let partition = AcknowledgePartition {
            partition_index: first.partition.partition.get(),
            acknowledgement_batches: batches,
            ..Default::default()
        };
        let mut request = ShareAcknowledgeRequest {
            group_id: Some(Text::from(self.group.as_str())),
            member_id: Some(Text::from(first.member.to_string())),
            share_session_epoch: CLOSING_EPOCH,
            is_renew_ack: part.iter().any(|at| all[*at].1 == AcknowledgeType::Renew),
            topics: vec![AcknowledgeTopic {
                topic_id: first.topic_id,
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        request.unknown_tagged_fields.push(SESSIONLESS_TAG, Bytes::new());
        if part.iter().any(|at| all[*at].1 == AcknowledgeType::Undelivered) {
            request.unknown_tagged_fields.push(UNDELIVERED_TAG, Bytes::new());
        }
        request
    }

    async fn send(&self, partition: TopicPartition, request: ShareAcknowledgeRequest) -> Result<(), Error> {
        let leader = self.client.leader(&self.context, &partition).await?;
        let response = self
            .client
            .call(&self.context, Target::Broker(leader), request.into())
            .await?;
        let response = answer_of!(response, ShareAcknowledge);
        self.check_response(leader, response.error_code, response.error_message.as_deref())?;
        let row = response.responses.first().and_then(|it| it.partitions.first());
        let row = row.ok_or_else(|| Error::lacking(ApiKey::ShareAcknowledge, partition.to_string()))?;
        Error::check(row.error_code, row.error_message.as_deref(), || {
            format!("acknowledging in {partition}")
        })
    }
}
