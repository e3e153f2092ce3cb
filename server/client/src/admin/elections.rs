//! Preferred and unclean leader elections (KIP-460).

use std::collections::BTreeMap;

use model::{ErrorCode, TopicPartition};
use protocol::messages::elect_leaders_request::{ElectLeadersRequest, TopicPartitions};

use super::answer_of;
use super::probe::partition_from;
use super::state::Selection;
use crate::retry::Retry;
use crate::{CallContext, Client, Error, Target};

const NO_REPLICA_HINT: &str = "no running broker has a usable replica; start a broker that has one. If the only \
    replica lost its disk, set unclean.leader.election.enable=true on the topic itself to restart the partition empty";
const NO_PREFERRED_HINT: &str = "the first replica is down or out of sync; try again when it has caught up";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Election {
    /// Makes the first replica the leader if it is in sync.
    Preferred = 0,
    /// Gives a partition without a leader the live replica with the most complete log. Committed records may be lost.
    Unclean = 1,
}

/// The result for each partition that needed an election.
pub type Elected = BTreeMap<TopicPartition, Result<(), Error>>;

impl Client {
    /// Holds an election for the selected partitions, or for all.
    ///
    /// # Errors
    /// If a partition is unknown, or an error from [`Client::call`].
    pub async fn elect_leaders(
        &self,
        context: &CallContext,
        election: Election,
        selection: Option<&Selection>,
    ) -> Result<Elected, Error> {
        let mut request = ElectLeadersRequest {
            election_type: election as i8,
            topic_partitions: None,
            ..Default::default()
        };
        if let Some(selection) = selection {
            let state = self.layout(context).await?;
            request.topic_partitions = Some(vec![TopicPartitions {
                topic: selection.topic.as_str().into(),
                partitions: state
                    .select(selection)?
                    .keys()
                    .map(|name| name.partition.get())
                    .collect(),
                ..Default::default()
            }]);
        }
        // An unclean election waits for every running replica to report its log.
        let awaits_report = |result: &Result<(), Error>| {
            result
                .as_ref()
                .is_err_and(|error| error.code() == ErrorCode::LeaderNotAvailable)
        };
        let (mut elected, mut retry) = (Elected::new(), Retry::within(self.options().call_wait_max));
        loop {
            let round = self.elect_once(context, request.clone()).await?;
            // A partition that is no longer listed has got a leader meanwhile.
            elected.retain(|_, result| result.is_ok());
            elected.extend(round);
            if !elected.values().any(awaits_report) || !retry.pause().await {
                return Ok(elected);
            }
        }
    }

    async fn elect_once(&self, context: &CallContext, request: ElectLeadersRequest) -> Result<Elected, Error> {
        self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, ElectLeaders);
            Error::check(response.error_code, None, || "electing leaders".to_owned())?;
            let mut elected = Elected::new();
            for topic in &response.replica_election_results {
                let needed = topic
                    .partition_result
                    .iter()
                    .filter(|row| row.error_code != ErrorCode::ElectionNotNeeded.code());
                elected.extend(needed.filter_map(|row| {
                    let name = partition_from(&topic.topic, row.partition_id)?;
                    let message = hint(row.error_code).or(row.error_message.as_deref());
                    let result = Error::check(row.error_code, message, || format!("electing a leader of {name}"));
                    Some((name, result))
                }));
            }
            Ok(elected)
        })
        .await
    }
}

/// The controller's messages for these codes only restate them.
fn hint(code: i16) -> Option<&'static str> {
    match ErrorCode::from_code(code)? {
        ErrorCode::EligibleLeadersNotAvailable => Some(NO_REPLICA_HINT),
        ErrorCode::PreferredLeaderNotAvailable => Some(NO_PREFERRED_HINT),
        _ => None,
    }
}
