//! One transaction: what the calls and lanes that write in it share, and the requests that add to it.
//!
//! Invariants:
//! - A call joins before it does anything. If it ends without reporting its result, the transaction fails.
//! - The first failure is final, and no request leaves after it. An abort counts as a failure, so a straggler cannot write
//!   with the epoch of the next transaction.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::{ErrorCode, GroupId, TopicPartition};
use protocol::messages::add_offsets_to_txn_request::AddOffsetsToTxnRequest;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::messages::produce_request::ProduceRequest;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::{ApiKey, Request, Response, Text};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::delivery::{Identity, UNKNOWN_TOPIC_WAIT_MAX};
use super::session::{Protocol, Session};
use super::shared_requests::ReadyBatches;
use crate::admin::answer_of;
use crate::group_member::{Commit, MemberGeneration};
use crate::retry::Retry;
use crate::topic_rows::{by_topic, with_partitions};
use crate::{Boxed, Error, Target};

/// The transaction that new calls join.
pub(super) struct CurrentTransaction(Mutex<Arc<Transaction>>);

impl CurrentTransaction {
    pub(super) fn new(session: Arc<Session>) -> Self {
        CurrentTransaction(Mutex::new(Transaction::new(session)))
    }

    pub(super) fn get(&self) -> Arc<Transaction> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn begin_next(&self) {
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *current = Transaction::new(current.session.clone());
    }
}

pub(super) struct Transaction {
    pub(super) session: Arc<Session>,
    state: watch::Sender<State>,
    /// The partitions that the coordinator has. Locked while more are added.
    added: tokio::sync::Mutex<BTreeSet<TopicPartition>>,
    /// The partitions of the lanes that wait for that lock. One request adds them all.
    wanted: Mutex<BTreeSet<TopicPartition>>,
    pub(super) ready_batches: ReadyBatches,
}

#[derive(Default)]
struct State {
    calls: usize,
    requests_in_flight: usize,
    is_closed: bool,
    failure: Option<Error>,
    traces: Traces,
}

/// What the cluster may have seen of a transaction.
#[derive(Clone, Copy, Default)]
pub(super) struct Traces {
    pub(super) has_sent: bool,
    /// A batch or an offset was acknowledged.
    pub(super) has_written: bool,
    /// A request may still be on its way.
    pub(super) has_unanswered_requests: bool,
}

impl State {
    fn check(&self) -> Result<(), Error> {
        let Some(cause) = &self.failure else { return Ok(()) };
        let reason = format!("the transaction has failed: {cause}");
        Err(not_added(ErrorCode::TransactionAbortable, &reason))
    }
}

fn not_added(code: ErrorCode, reason: &str) -> Error {
    Error::refused(code.code(), Some(reason), "adding to the transaction")
}

impl Transaction {
    fn new(session: Arc<Session>) -> Arc<Self> {
        Arc::new(Transaction {
            session,
            state: watch::Sender::new(State::default()),
            added: tokio::sync::Mutex::default(),
            wanted: Mutex::default(),
            ready_batches: ReadyBatches::default(),
        })
    }

    pub(super) fn join(self: Arc<Self>) -> Result<Participation, Error> {
        self.admit(|state| {
            if state.is_closed {
                return Err(not_added(
                    ErrorCode::InvalidTxnState,
                    "its commit has begun and has not returned a result",
                ));
            }
            state.calls += 1;
            Ok(())
        })?;
        Ok(Participation {
            transaction: self,
            is_finished: false,
        })
    }

    /// Applies `change` unless the transaction has failed.
    fn admit(&self, change: impl FnOnce(&mut State) -> Result<(), Error>) -> Result<(), Error> {
        let mut result = Ok(());
        self.state
            .send_modify(|state| result = state.check().and_then(|()| change(state)));
        result
    }

    /// Returns an error if the transaction has failed.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.state.borrow().check()
    }

    pub(super) fn failure(&self) -> Option<Error> {
        self.state.borrow().failure.as_ref().map(Error::duplicate)
    }

    pub(super) fn fail(&self, cause: &Error) {
        self.state.send_modify(|state| {
            state.failure.get_or_insert_with(|| cause.duplicate());
        });
    }

    pub(super) fn note_written(&self) {
        self.state.send_modify(|state| state.traces.has_written = true);
    }

    pub(super) fn traces(&self) -> Traces {
        let state = self.state.borrow();
        Traces {
            has_unanswered_requests: state.traces.has_unanswered_requests || state.requests_in_flight > 0,
            ..state.traces
        }
    }

    /// Refuses further calls. Returns when all others have ended, or the transaction has failed.
    pub(super) async fn close(&self, wait: Duration) {
        self.state.send_modify(|state| state.is_closed = true);
        if !self
            .reaches(wait, |state| state.calls == 0 || state.failure.is_some())
            .await
        {
            let what = "waiting for the writes of the transaction".to_owned();
            self.fail(&Error::Timeout { what, waited: wait });
        }
    }

    /// Waits at most `wait` for the answers to the requests in flight.
    pub(super) async fn await_answers(&self, wait: Duration) {
        self.reaches(wait, |state| state.requests_in_flight == 0).await;
    }

    async fn reaches(&self, wait: Duration, condition: fn(&State) -> bool) -> bool {
        let mut changes = self.state.subscribe();
        timeout(wait, changes.wait_for(condition)).await.is_ok()
    }

    /// Sends one request that adds to the transaction.
    async fn call(&self, target: Target, request: Request, wait: Duration) -> Result<Response, Error> {
        self.admit(|state| {
            state.requests_in_flight += 1;
            state.traces.has_sent = true;
            Ok(())
        })?;
        let mut flight = Flight {
            transaction: self,
            may_arrive_later: true,
        };
        let Session {
            client,
            context,
            protocol,
            ..
        } = &*self.session;
        let version_limit = protocol.version_limit(request.api_key());
        let result = client.call_up_to(context, target, request, version_limit, wait).await;
        flight.end(result.as_ref().err());
        result
    }

    pub(super) fn produce(
        &self,
        leader: Target,
        mut request: ProduceRequest,
        wait: Duration,
    ) -> Boxed<'_, Result<Response, Error>> {
        request.transactional_id = Some(self.session.wire_id());
        Box::pin(self.call(leader, Request::from(request), wait))
    }

    /// Makes one attempt to prepare the transaction for a batch to `partition`. Returns the identity for that batch.
    pub(super) fn include<'a>(&'a self, partition: &'a TopicPartition) -> Boxed<'a, Result<Identity, Error>> {
        Box::pin(async move {
            let identity = self.session.identity().await?;
            self.session.markers.admit(partition, identity).await?;
            if self.session.protocol == Protocol::V2 {
                return Ok(identity);
            }
            self.wanted
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(partition.clone());
            let mut added = self.added.lock().await;
            if !added.contains(partition) {
                let mut wanted = std::mem::take(&mut *self.wanted.lock().unwrap_or_else(PoisonError::into_inner));
                wanted.insert(partition.clone());
                wanted.retain(|it| !added.contains(it));
                self.add_partitions(identity, &wanted).await?;
                added.extend(wanted);
            }
            Ok(identity)
        })
    }

    async fn add_partitions(&self, identity: Identity, partitions: &BTreeSet<TopicPartition>) -> Result<(), Error> {
        let rows = partitions.iter().map(|it| (&it.topic, it.partition.get()));
        let topics: Vec<_> = by_topic(rows)
            .map(|(name, partitions)| AddPartitionsToTxnTopic {
                name,
                partitions,
                ..Default::default()
            })
            .collect();
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.session.wire_id(),
            v3_and_below_producer_id: identity.id.get(),
            v3_and_below_producer_epoch: identity.epoch.get(),
            v3_and_below_topics: topics,
            ..Default::default()
        };
        let (client, target) = (&self.session.client, self.session.coordinator());
        let response = self
            .call(target.clone(), request.into(), client.options().call_wait_max)
            .await?;
        let response = answer_of!(response, AddPartitionsToTxn);
        let mut added = BTreeSet::new();
        for topic in &response.results_by_topic_v3_and_below {
            for (partition, row) in with_partitions(&topic.name, &topic.results_by_partition, |it| it.partition_index) {
                // The row of another partition has the cause.
                if row.partition_error_code == ErrorCode::OperationNotAttempted.code() {
                    continue;
                }
                Error::check(row.partition_error_code, None, || {
                    format!("adding {partition} to the transaction")
                })
                .inspect_err(|error| client.invalidate_route(&target, error))?;
                added.insert(partition);
            }
        }
        match partitions.iter().find(|it| !added.contains(*it)) {
            Some(missing) => Err(Error::lacking(
                ApiKey::AddPartitionsToTxn,
                format!("partition {missing}"),
            )),
            None => Ok(()),
        }
    }

    /// Gives the group's coordinator offsets that take effect when the transaction commits.
    pub(super) async fn add_offsets(
        &self,
        group: &GroupId,
        member: Option<&MemberGeneration>,
        commit: &Commit,
    ) -> Result<(), Error> {
        let (start, mut retry) = (
            Instant::now(),
            Retry::within(self.session.client.options().call_wait_max),
        );
        loop {
            let Err(error) = self.add_offsets_once(group, member, commit).await else {
                self.note_written();
                return Ok(());
            };
            let is_unknown_for_long = error.is_unknown_topic() && start.elapsed() > UNKNOWN_TOPIC_WAIT_MAX;
            if !error.is_retriable() || is_unknown_for_long || !retry.pause().await {
                return Err(error);
            }
        }
    }

    async fn add_offsets_once(
        &self,
        group: &GroupId,
        member: Option<&MemberGeneration>,
        commit: &Commit,
    ) -> Result<(), Error> {
        let (client, identity) = (&self.session.client, self.session.identity().await?);
        self.session.markers.admit_offsets(group, identity).await?;
        let wait = client.options().call_wait_max;
        let check = |target: &Target, code: i16| {
            Error::check(code, None, || {
                format!("adding offsets of group {group} to the transaction")
            })
            .inspect_err(|error| client.invalidate_route(target, error))
        };
        if self.session.protocol != Protocol::V2 {
            let request = AddOffsetsToTxnRequest {
                transactional_id: self.session.wire_id(),
                producer_id: identity.id.get(),
                producer_epoch: identity.epoch.get(),
                group_id: Text::from(group.as_str()),
                ..Default::default()
            };
            let target = self.session.coordinator();
            let response = self.call(target.clone(), request.into(), wait).await?;
            let response = answer_of!(response, AddOffsetsToTxn);
            check(&target, response.error_code)?;
        }
        let request = TxnOffsetCommitRequest {
            transactional_id: self.session.wire_id(),
            group_id: Text::from(group.as_str()),
            producer_id: identity.id.get(),
            producer_epoch: identity.epoch.get(),
            generation_id_or_member_epoch: member.map_or(-1, |it| it.generation),
            member_id: member.map(|it| Text::from(&it.member_id)).unwrap_or_default(),
            group_instance_id: member.and_then(|it| it.instance_id.as_ref()).map(Text::from),
            topics: offset_rows(commit),
            ..Default::default()
        };
        let target = Target::CoordinatorOf(group.clone());
        let response = self.call(target.clone(), request.into(), wait).await?;
        let response = answer_of!(response, TxnOffsetCommit);
        let mut count = 0;
        for row in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check(&target, row.error_code)?;
            count += 1;
        }
        if count < commit.offsets.len() {
            return Err(Error::lacking(ApiKey::TxnOffsetCommit, "a partition"));
        }
        Ok(())
    }
}

fn offset_rows(commit: &Commit) -> Vec<TxnOffsetCommitRequestTopic> {
    let rows = commit.offsets.iter().map(|(partition, offset)| {
        let row = TxnOffsetCommitRequestPartition {
            partition_index: partition.partition.get(),
            committed_offset: offset.get(),
            committed_leader_epoch: commit.epochs.get(partition).map_or(-1, |epoch| epoch.get()),
            committed_metadata: Some(commit.metadata.get(partition).map(Text::from).unwrap_or_default()),
            ..Default::default()
        };
        (&partition.topic, row)
    });
    let topics = by_topic(rows).map(|(name, partitions)| TxnOffsetCommitRequestTopic {
        name,
        partitions,
        ..Default::default()
    });
    topics.collect()
}

/// A call that the commit waits for.
pub(super) struct Participation {
    pub(super) transaction: Arc<Transaction>,
    is_finished: bool,
}

impl Participation {
    pub(super) fn finish(mut self, failure: Option<&Error>) {
        if let Some(cause) = failure {
            self.transaction.fail(cause);
        }
        self.is_finished = true;
    }
}

impl Drop for Participation {
    fn drop(&mut self) {
        if !self.is_finished {
            let cause = not_added(ErrorCode::TransactionAbortable, "a write was cancelled");
            self.transaction.fail(&cause);
        }
        self.transaction.state.send_modify(|state| state.calls -= 1);
    }
}

/// A request in flight.
struct Flight<'a> {
    transaction: &'a Transaction,
    may_arrive_later: bool,
}

impl Flight<'_> {
    fn end(&mut self, error: Option<&Error>) {
        self.may_arrive_later = error.is_some_and(Error::leaves_outcome_open);
    }
}

impl Drop for Flight<'_> {
    fn drop(&mut self) {
        self.transaction.state.send_modify(|state| {
            state.requests_in_flight -= 1;
            state.traces.has_unanswered_requests |= self.may_arrive_later;
        });
    }
}
