//! One consumer: its state, and the requests that change it.
//!
//! State changes in one step, without an await in between, so a request can be cancelled at any point.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use client::admin::OffsetSpec;
use client::group_member::{Commit, Membership};
use client::{CallContext, Client, Start};
use memory::Turns;
use model::{ErrorCode, TopicName, TopicPartition};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::definition::{ConsumerId, Delivery, Reset, Settings};
use super::error::Error;
use super::last_page::{Fate, LastPage};
use super::progress::{Offsets, Progress};
use super::reading::Page;
use super::source::Source;

/// How long a request other than a read waits for a rebalance.
pub(super) const REBALANCE_WAIT_MAX: Duration = Duration::from_secs(30);
const COMMIT_PAUSE: Duration = Duration::from_millis(200);
/// A request on a new connection can overtake the reset of the old one by this much.
const RESET_WAIT: Duration = Duration::from_millis(10);

pub struct Consumer {
    pub(crate) id: ConsumerId,
    pub settings: Settings,
    pub(super) client: Client,
    pub(super) context: CallContext,
    pub(super) fetches: Arc<Turns>,
    /// Held while the group's offsets are read or written, so that an older commit cannot overtake a newer one.
    pub(super) offsets_turn: Mutex<()>,
    state: watch::Sender<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) source: Source,
    /// Counts changes of `source`, and other reasons to read the group's offsets again.
    pub(super) revision: u64,
    /// The revision that the assignment belongs to.
    pub(super) assigned_revision: u64,
    /// The topics that a pattern matches.
    pub(super) matched: BTreeSet<TopicName>,
    pub(super) phase: Phase,
    pub(super) membership: Option<Arc<Membership>>,
    /// Why the consumer cannot get an assignment.
    pub(super) failure: Option<Error>,
    pub(super) progress: Progress,
    /// Counts assignments, seeks and atomic writes. Records that were fetched in an earlier epoch are not sent.
    pub(super) epoch: u64,
    /// Counts reads. Only the latest may send records.
    pub(super) reads: u64,
    /// The atomic writes that may still commit offsets.
    pub(super) pending_writes: usize,
    /// The next read starts after this partition, so that a busy one cannot starve the others.
    pub(super) last_read: Option<TopicPartition>,
    pub(super) last_page: LastPage,
    pub(super) sent_at: Option<Instant>,
    pub(super) requests: usize,
    pub(super) used_at: Option<Instant>,
    pub(super) is_closed: bool,
    pub(super) is_removed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Phase {
    #[default]
    Stable,
    /// A rebalance has begun. The client can commit, but gets no more records.
    Revoking,
    Joining,
}

impl State {
    pub(super) fn is_stable(&self) -> bool {
        self.phase == Phase::Stable && self.assigned_revision == self.revision && !self.is_closed
    }

    pub(super) fn can_read(&self) -> bool {
        self.is_stable() && self.pending_writes == 0
    }

    pub(super) fn can_commit(&self) -> bool {
        self.phase != Phase::Joining && self.assigned_revision == self.revision
    }

    fn seek(&mut self, offsets: &Offsets) {
        self.progress.seek(offsets);
        self.epoch += 1;
    }
}

impl Consumer {
    pub(super) fn new(
        id: ConsumerId,
        settings: Settings,
        client: Client,
        context: CallContext,
        fetches: Arc<Turns>,
    ) -> Self {
        Consumer {
            id,
            settings,
            client,
            context,
            fetches,
            offsets_turn: Mutex::default(),
            state: watch::Sender::default(),
        }
    }

    /// Changes what the consumer reads. The driver applies the change.
    pub fn set_source(&self, source: Source) -> Result<(), Error> {
        self.update(|state| {
            if !state.source.can_become(&source) {
                let detail = "a list of topics, a pattern and assigned partitions exclude each other; delete the \
                              subscription first";
                return Err(Error::IllegalState(detail.into()));
            }
            if state.source != source {
                self.settle_last_page(state, None);
                state.source = source;
                state.revision += 1;
                state.matched.clear();
                state.failure = None;
            }
            Ok(())
        })
    }

    pub fn topics(&self) -> BTreeSet<TopicName> {
        self.view(|state| match &state.source {
            Source::Topics(topics) => topics.clone(),
            _ => state.matched.clone(),
        })
    }

    /// The assigned partitions, or `None` during a rebalance.
    pub fn assignment(&self) -> Option<Vec<TopicPartition>> {
        self.view(|state| state.is_stable().then(|| state.progress.assigned().cloned().collect()))
    }

    /// The consumer fetches as its creator. An ACL may allow that address, and not the one of this request.
    pub fn authorize(&self, caller: &CallContext, page: &Page) -> Result<(), client::Error> {
        let mut topics = page.records.iter().map(|(partition, _)| &partition.topic);
        topics.try_for_each(|topic| self.client.authorize(caller, security::Operation::Read, topic))
    }

    /// Waits until the consumer has the assignment for its source.
    pub async fn await_assignment(&self) -> Result<(), Error> {
        let is_stable = self
            .reaches(Instant::now() + REBALANCE_WAIT_MAX, State::is_stable)
            .await?;
        is_stable.then_some(()).ok_or_else(|| self.rebalancing())
    }

    /// Moves all of the positions, or none.
    pub async fn seek(&self, starts: Vec<(TopicPartition, Start)>) -> Result<(), Error> {
        self.await_assignment().await?;
        let check = |state: &State| self.check_assigned(state, starts.iter().map(|(partition, _)| partition));
        self.view(check)?;
        let mut offsets = Offsets::new();
        for (partition, start) in &starts {
            let offset = self
                .client
                .position(&self.context, partition, *start, self.settings.isolation);
            offsets.insert(partition.clone(), offset.await?);
        }
        self.update(|state| check(state).map(|()| state.seek(&offsets)))
    }

    /// Commits `wanted`, or everything that the client has got so far. Returns the offsets that were stored.
    pub async fn commit(&self, wanted: Option<Commit>, received: Option<u64>) -> Result<Offsets, Error> {
        let deadline = Instant::now() + REBALANCE_WAIT_MAX;
        let is_implicit = wanted.is_none();
        if is_implicit && self.settings.delivery != Delivery::UntilCommitted {
            self.await_reset().await;
            self.view(|state| state.last_page.check(received))?;
            self.update(|state| self.settle_last_page(state, received));
        }
        let mut commit = wanted.unwrap_or_else(|| Commit {
            offsets: self.view(|state| state.progress.uncommitted()),
            ..Commit::default()
        });
        while Instant::now() < deadline && self.reaches(deadline, State::can_commit).await? {
            // The positions of a deleted topic would skip records of its successor.
            self.existing_topics().await?;
            let turn = self.offsets_turn.lock().await;
            // An atomic write with an unknown outcome may have had the turn.
            if !self.view(State::can_commit) {
                continue;
            }
            let membership = self.view(|state| {
                self.restrict(state, &mut commit.offsets, is_implicit)
                    .map(|()| state.membership.clone())
            })?;
            self.drop_overtaken(&mut commit.offsets).await?;
            match self.store(membership.as_deref(), &commit).await {
                Ok(()) => {
                    self.update(|state| state.progress.on_client_commit(&commit.offsets));
                    return Ok(commit.offsets);
                }
                Err(error) if error.ends_generation() && membership.is_some() => drop(turn),
                Err(error) if error.ends_generation() => {
                    let detail = format!("group {} has members, so only they can commit", self.id.group);
                    return Err(Error::IllegalState(detail));
                }
                Err(error) => return Err(self.refusal(error)),
            }
            sleep(COMMIT_PAUSE).await;
        }
        Err(self.rebalancing())
    }

    /// Leaves the group and releases the name.
    pub async fn close(&self, received: Option<u64>) {
        self.await_reset().await;
        self.update(|state| {
            self.settle_last_page(state, received);
            state.is_closed = true;
        });
        self.until(|state| state.is_removed).await;
    }

    /// Removes or refuses the offsets that this consumer must not commit.
    fn restrict(&self, state: &State, offsets: &mut Offsets, is_implicit: bool) -> Result<(), Error> {
        let progress = &state.progress;
        if is_implicit {
            offsets.retain(|partition, offset| progress.has_sent(partition, *offset));
        }
        if self.settings.delivery != Delivery::UntilCommitted {
            return Ok(());
        }
        self.check_delivered(state, offsets)?;
        offsets.retain(|partition, offset| progress.advances(partition, *offset));
        Ok(())
    }

    pub(super) fn check_delivered(&self, state: &State, offsets: &Offsets) -> Result<(), Error> {
        self.check_assigned(state, offsets.keys())?;
        if let Some((partition, offset)) = offsets
            .iter()
            .find(|(it, offset)| !state.progress.has_sent(it, **offset))
        {
            let detail = format!("offset {offset} of {partition} is beyond the records that this consumer received");
            return Err(Error::NotDelivered(detail));
        }
        Ok(())
    }

    /// A late commit must not move a partition back that another member has taken over.
    async fn drop_overtaken(&self, offsets: &mut Offsets) -> Result<(), client::Error> {
        let moved: BTreeSet<TopicPartition> = self.view(|state| {
            let has_moved =
                |it: &&TopicPartition| state.source.subscribes_to(&it.topic) && !state.progress.is_assigned(it);
            offsets.keys().filter(has_moved).cloned().collect()
        });
        if !moved.is_empty() {
            let stored = self
                .client
                .group_offsets(&self.context, &self.id.group, Some(&moved), false)
                .await?;
            offsets.retain(|partition, offset| stored.get(partition).is_none_or(|it| it.offset < *offset));
        }
        Ok(())
    }

    fn check_assigned<'a>(
        &self,
        state: &State,
        mut partitions: impl Iterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        let Some(partition) = partitions.find(|partition| !state.progress.is_assigned(partition)) else {
            return Ok(());
        };
        let detail = format!("{partition} is not assigned to consumer {}", self.id.name);
        Err(Error::NotAssigned(detail))
    }

    pub(super) async fn await_reset(&self) {
        if self.settings.delivery != Delivery::UntilCommitted && self.view(|state| state.last_page.awaits_reset()) {
            sleep(RESET_WAIT).await;
        }
    }

    /// `received` is the client's count of the responses to its reads.
    pub(super) fn settle_last_page(&self, state: &mut State, received: Option<u64>) {
        let fate = state.last_page.settle(received);
        if fate == Fate::BrokenTooOften {
            tracing::warn!(
                group_id = %self.id.group,
                instance = %self.id.name,
                "every read of a REST Proxy instance ends with a connection reset, so lost responses are no longer sent again; \
                 send `received` with each read"
            );
        }
        match fate {
            _ if self.settings.delivery == Delivery::UntilCommitted => state.progress.rewind(),
            Fate::WantedAgain => state.progress.rewind(),
            Fate::EarlierLost => state.progress.withdraw_two(),
            Fate::Lost => state.progress.withdraw(),
            Fate::Received | Fate::BrokenTooOften => state.progress.confirm(),
        }
    }

    /// Commits what the client has confirmed. After a failure, those records may be delivered again.
    pub(super) async fn auto_commit(&self) {
        if self.settings.delivery != Delivery::AutoCommit || self.existing_topics().await.is_err() {
            return;
        }
        let _turn = self.offsets_turn.lock().await;
        let (offsets, membership) = self.view(|state| (state.progress.committable(), state.membership.clone()));
        let commit = Commit {
            offsets,
            ..Commit::default()
        };
        match self.store(membership.as_deref(), &commit).await {
            Ok(()) => self.update(|state| state.progress.on_auto_commit(&commit.offsets)),
            Err(error) => tracing::debug!(group_id = %self.id.group, %error, "cannot commit offsets automatically"),
        }
    }

    /// Looks up where partitions without a committed offset start. Those without a leader are left for the next call.
    pub(super) async fn find_starts(&self) -> Result<(), client::Error> {
        let spec = match self.settings.reset {
            Reset::Earliest => OffsetSpec::Earliest,
            Reset::Latest => OffsetSpec::Latest,
            Reset::Fail => return Ok(()),
        };
        if self.view(|state| state.progress.without_position().is_empty()) {
            return Ok(());
        }
        let _turn = self.offsets_turn.lock().await;
        let (lacking, membership) = self.view(|state| (state.progress.without_position(), state.membership.clone()));
        let specs = lacking.into_iter().map(|partition| (partition, spec)).collect();
        let listed = self
            .client
            .list_available_offsets(&self.context, &specs, self.settings.isolation)
            .await;
        let mut starts = Commit::default();
        for (partition, found) in listed {
            let Ok(Some(found)) = found else { continue };
            starts
                .epochs
                .extend(found.leader_epoch.map(|epoch| (partition.clone(), epoch)));
            starts.offsets.insert(partition, found.offset);
        }
        if spec == OffsetSpec::Latest && self.settings.delivery == Delivery::UntilCommitted {
            // A successor would look up a later end, and skip the records in between.
            self.store(membership.as_deref(), &starts).await?;
            self.update(|state| state.progress.on_auto_commit(&starts.offsets));
        }
        self.update(|state| state.progress.start(&starts.offsets));
        Ok(())
    }

    /// The assigned topics that exist. A topic that was created again is read from its start.
    pub(super) async fn existing_topics(&self) -> Result<BTreeSet<TopicName>, client::Error> {
        let mut existing = BTreeSet::new();
        for name in self.view(|state| state.progress.topics()) {
            match self.client.describe_topic(&self.context, &name).await {
                Ok(topic) => self.update(|state| state.epoch += u64::from(state.progress.identify(&name, topic.id))),
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => continue,
                Err(error) => return Err(error),
            }
            existing.insert(name);
        }
        Ok(existing)
    }

    async fn store(&self, membership: Option<&Membership>, commit: &Commit) -> Result<(), client::Error> {
        if commit.offsets.is_empty() {
            return Ok(());
        }
        let mut commit = commit.clone();
        commit
            .epochs
            .extend(self.view(|state| state.progress.epochs(&commit.offsets)));
        self.client
            .commit_offsets(&self.context, &self.id.group, membership, &commit)
            .await
    }

    /// Converts an error, and closes the consumer if one on another node has replaced it.
    pub(super) fn refusal(&self, error: client::Error) -> Error {
        if error.code() != ErrorCode::FencedInstanceId {
            return error.into();
        }
        self.update(|state| state.is_closed = true);
        self.id.unknown()
    }

    pub fn rebalancing(&self) -> Error {
        Error::Rebalancing(self.id.group.clone())
    }

    /// Whether `holds` becomes true by the deadline. Fails if the consumer is closed or cannot join its group.
    pub(super) async fn reaches(&self, deadline: Instant, holds: fn(&State) -> bool) -> Result<bool, Error> {
        let decided = self.until(|state| holds(state) || state.is_closed || state.failure.is_some());
        let is_in_time = timeout_at(deadline, decided).await.is_ok();
        self.view(|state| match &state.failure {
            _ if state.is_closed => Err(self.id.unknown()),
            Some(failure) => Err(failure.clone()),
            None => Ok(is_in_time),
        })
    }

    pub(super) async fn until(&self, holds: impl FnMut(&State) -> bool) {
        // The sender is `self.state`, so the wait cannot fail.
        let _ = self.state.subscribe().wait_for(holds).await;
    }

    pub(super) fn view<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.state.borrow())
    }

    pub(super) fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut result = None;
        self.state.send_modify(|state| result = Some(change(state)));
        result.expect("`send_modify` calls the closure")
    }
}

/// A request's use of a consumer. The consumer does not expire while it has a lease.
pub struct Lease(Arc<Consumer>);

impl Lease {
    /// `None` if the consumer is closing.
    pub(super) fn new(consumer: Arc<Consumer>) -> Option<Self> {
        consumer.update(|state| state.requests += 1);
        Some(Lease(consumer)).filter(|lease| lease.view(|state| !state.is_closed))
    }
}

impl Deref for Lease {
    type Target = Consumer;

    fn deref(&self) -> &Consumer {
        &self.0
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.update(|state| {
            state.requests -= 1;
            state.used_at = Some(Instant::now());
        });
    }
}
