//! A consumer group member that uses the classic protocol. It joins, reads its assigned partitions, commits offsets and
//! releases the partitions on a rebalance.
//!
//! ```text
//!   join ──► sync ──► assigned: tail from the committed offsets ──► records ──► commit
//!    ▲                    │ heartbeat says: rebalance                            │
//!    └──── commit ◄───────┴──────────────────────────────────────────────────────┘
//! ```
//! Delivery is at least once. Records that were returned but not committed are delivered again, to this member or to
//! another.
//!
//! For exactly once, turn auto-commit off and send [`GroupMember::progress`] in the transaction that has the results. Call
//! [`GroupMember::rewind`] after an abort. Abort on [`GroupEvent::Assigned`], because the member then reads again from the
//! committed offsets.

pub mod assignor;
mod commit;
mod heartbeat;
mod membership;
mod static_member;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::record_batch::Record;
use model::{ErrorCode, GroupId, LeaderEpoch, Offset, TopicName, TopicPartition};
use tokio::time::Instant;

use crate::Boxed;
use crate::fetcher::{OutOfRange, Start, Tail, TailOptions};
use crate::retry::retrying;
use crate::{CallContext, Chunk, Client, Error};
use assignor::Assignor;
use heartbeat::{GenerationEnd, Heartbeat};

pub use commit::Commit;
pub use membership::{MemberGeneration, Membership};
pub use static_member::StaticMember;
pub(crate) use wire::assigned_partitions;

/// The maximum number of join attempts while a group keeps rebalancing.
const JOINS_MAX: u32 = 100;

/// The start position in a partition without a committed offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Reset {
    Earliest,
    #[default]
    Latest,
}

/// Settings of a group member.
#[derive(Clone, Debug)]
pub struct GroupMemberOptions {
    pub group: GroupId,
    pub topics: BTreeSet<TopicName>,
    /// `group.instance.id`: a static member keeps its partitions over a restart.
    pub instance_id: Option<String>,
    /// How long the coordinator waits for a heartbeat.
    pub session_timeout: Duration,
    pub heartbeat_interval: Duration,
    /// How long the group waits for this member to rejoin. The member also leaves if it is not polled for this long
    /// (`max.poll.interval.ms`).
    pub rebalance_timeout: Duration,
    /// In the order of preference.
    pub assignors: Vec<Assignor>,
    pub reset: Reset,
    /// The auto-commit interval. Offsets are also committed when partitions are revoked. With `None`, only
    /// [`GroupMember::commit`] commits.
    pub auto_commit: Option<Duration>,
    pub tail: TailOptions,
}

impl GroupMemberOptions {
    #[must_use]
    pub fn new(group: GroupId, topics: BTreeSet<TopicName>) -> Self {
        GroupMemberOptions {
            group,
            topics,
            instance_id: None,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            rebalance_timeout: Duration::from_secs(300),
            assignors: vec![Assignor::Range, Assignor::RoundRobin],
            reset: Reset::default(),
            auto_commit: Some(Duration::from_secs(5)),
            tail: TailOptions::default(),
        }
    }
}

/// An event returned by [`GroupMember::next`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupEvent {
    /// The member's new, complete assignment.
    Assigned(BTreeSet<TopicPartition>),
    /// Records of one partition, in order. There may be none, as in a [`Chunk`].
    Records {
        partition: TopicPartition,
        records: Vec<Record>,
        /// The next offset to read.
        next: Offset,
        /// The end offset visible at the reader's isolation level.
        end: Offset,
        /// Above `end` while an open transaction holds the reader back.
        high_watermark: Offset,
    },
}

/// A member of a consumer group. Dropping it without [`GroupMember::leave`] leaves its partitions unread until the
/// session times out.
pub struct GroupMember {
    client: Client,
    context: CallContext,
    options: GroupMemberOptions,
    member_id: String,
    joined: Option<Joined>,
    /// The next offset of each partition that has returned records.
    positions: BTreeMap<TopicPartition, Offset>,
    epochs: BTreeMap<TopicPartition, LeaderEpoch>,
    committed: BTreeMap<TopicPartition, Offset>,
    commit_at: Instant,
}

/// The member's state in the current generation.
struct Joined {
    membership: Membership,
    heartbeat: Heartbeat,
    tail: Option<Tail>,
}

impl GroupMember {
    /// Creates a member. It joins the group when it is first polled.
    #[must_use]
    pub fn new(client: Client, context: CallContext, options: GroupMemberOptions) -> Self {
        GroupMember {
            client,
            context,
            options,
            member_id: String::new(),
            joined: None,
            positions: BTreeMap::new(),
            epochs: BTreeMap::new(),
            committed: BTreeMap::new(),
            commit_at: Instant::now(),
        }
    }

    /// The id that the coordinator knows this member by; empty before the first join.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.member_id
    }

    /// Waits for the next event. Previously returned records count as processed and may be committed.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// A fatal error from the coordinator or a leader, such as an authorization failure or an unknown topic, or an
    /// error from [`Client::call`].
    pub async fn next(&mut self) -> Result<GroupEvent, Error> {
        loop {
            let Some(joined) = &mut self.joined else {
                let assigned = self.join().await?;
                return Ok(GroupEvent::Assigned(assigned));
            };
            joined.heartbeat.asked();
            let commit_at = self.options.auto_commit.map(|_| self.commit_at);
            let chunk = tokio::select! {
                biased;
                reason = joined.heartbeat.next() => {
                    self.end_generation(reason?).await;
                    continue;
                }
                () = sleep_until(commit_at) => {
                    self.commit_when_due().await?;
                    continue;
                }
                chunk = next_chunk(&mut joined.tail) => chunk?,
            };
            // The position also passes the markers and aborted records that follow the last record.
            if !chunk.records.is_empty() || self.positions.contains_key(&chunk.partition) {
                self.positions.insert(chunk.partition.clone(), chunk.next);
                self.epochs
                    .extend(chunk.epoch.map(|epoch| (chunk.partition.clone(), epoch)));
            }
            return Ok(GroupEvent::Records {
                partition: chunk.partition,
                records: chunk.records,
                next: chunk.next,
                end: chunk.end,
                high_watermark: chunk.high_watermark,
            });
        }
    }

    /// Commits the offsets after all returned records.
    ///
    /// # Errors
    /// REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION or UNKNOWN_MEMBER_ID if the partitions may have been reassigned. The
    /// records are then delivered again. Other errors come from [`Client::call`].
    pub async fn commit(&mut self) -> Result<(), Error> {
        let moved: BTreeMap<_, _> = self
            .positions
            .iter()
            .filter(|(partition, offset)| self.committed.get(*partition) != Some(*offset))
            .map(|(partition, offset)| (partition.clone(), *offset))
            .collect();
        let Some(joined) = &self.joined else { return Ok(()) };
        if moved.is_empty() {
            return Ok(());
        }
        let commit = Commit {
            offsets: moved,
            epochs: self.epochs.clone(),
            ..Commit::default()
        };
        self.client
            .commit_offsets(&self.context, &self.options.group, Some(&joined.membership), &commit)
            .await?;
        self.committed.extend(commit.offsets);
        Ok(())
    }

    /// The offsets after all returned records, and the generation in which they were read. `None` between generations.
    #[must_use]
    pub fn progress(&self) -> Option<(MemberGeneration, Commit)> {
        let commit = Commit {
            offsets: self.positions.clone(),
            epochs: self.epochs.clone(),
            ..Commit::default()
        };
        Some((self.joined.as_ref()?.membership.member_generation(), commit))
    }

    /// Forgets what was returned since the last commit. The next poll rejoins the group and reads from its offsets.
    pub fn rewind(&mut self) {
        self.joined = None;
    }

    /// Marks the records of `partition` from `offset` as unprocessed. They are not committed, and a later generation
    /// delivers them again.
    pub fn take_back(&mut self, partition: &TopicPartition, offset: Offset) {
        if let Some(position) = self.positions.get_mut(partition) {
            *position = (*position).min(offset);
        }
    }

    /// Commits if auto-commit is enabled, then leaves the group, which triggers a rebalance.
    ///
    /// # Errors
    /// See [`GroupMember::commit`].
    pub async fn leave(mut self) -> Result<(), Error> {
        if self.options.auto_commit.is_some() {
            self.commit().await?;
        }
        let Some(joined) = self.joined.take() else {
            return Ok(());
        };
        drop(joined.heartbeat);
        if self.options.instance_id.is_some() {
            // A static member keeps its partitions, so that it can rejoin with its instance id.
            return Ok(());
        }
        self.client
            .remove_group_member(&self.context, &self.options.group, &self.member_id)
            .await
    }

    /// Joins the group, resolves the start offsets and starts reading.
    fn join(&mut self) -> Boxed<'_, Result<BTreeSet<TopicPartition>, Error>> {
        Box::pin(async move {
            let mut attempts = 0;
            let membership = loop {
                attempts += 1;
                match membership::join(&self.client, &self.context, &self.options, &mut self.member_id).await {
                    Ok(membership) => break membership,
                    Err(error) if attempts < JOINS_MAX && error.ends_generation() => {
                        self.forget_member_if_unknown(error.code());
                    }
                    Err(error) => return Err(error),
                }
            };
            let heartbeat = Heartbeat::start(&self.client, &self.context, &self.options, &membership);
            let assigned = membership.assigned.clone();
            let starts = self.starts(&assigned).await?;
            self.positions.clear();
            self.epochs.clear();
            self.committed.clear();
            let tail = if starts.is_empty() {
                None
            } else {
                let options = TailOptions {
                    out_of_range: match self.options.reset {
                        Reset::Earliest => OutOfRange::ToEarliest,
                        Reset::Latest => OutOfRange::ToLatest,
                    },
                    ..self.options.tail.clone()
                };
                Some(self.client.tail(&self.context, starts, options).await?)
            };
            self.joined = Some(Joined {
                membership,
                heartbeat,
                tail,
            });
            self.schedule_commit();
            Ok(assigned)
        })
    }

    async fn starts(&self, assigned: &BTreeSet<TopicPartition>) -> Result<Vec<(TopicPartition, Start)>, Error> {
        if assigned.is_empty() {
            return Ok(Vec::new());
        }
        // The previous owner's transaction may stay open until its timeout, which is longer than that of a call.
        let ask = || async move {
            let found = self
                .client
                .group_offsets(&self.context, &self.options.group, Some(assigned), true);
            match found.await {
                Err(error) if error.code() == ErrorCode::UnstableOffsetCommit => Err(error),
                found => Ok(found),
            }
        };
        let committed = retrying(self.options.rebalance_timeout, ask).await??;
        let reset = match self.options.reset {
            Reset::Earliest => Start::Earliest,
            Reset::Latest => Start::Latest,
        };
        let start = |partition: &TopicPartition| {
            committed
                .get(partition)
                .map_or(reset, |at| Start::Resume(at.offset, at.leader_epoch))
        };
        Ok(assigned
            .iter()
            .map(|partition| (partition.clone(), start(partition)))
            .collect())
    }

    /// Releases the partitions. The next poll rejoins the group.
    async fn end_generation(&mut self, reason: GenerationEnd) {
        if self.options.auto_commit.is_some()
            && reason == GenerationEnd::Rebalance
            && let Err(error) = self.commit().await
        {
            // The next owner reads the uncommitted records again.
            tracing::warn!(group_id = %self.options.group, member_id = %self.member_id, %error, "failed to commit offsets before the rebalance");
        }
        if let GenerationEnd::Expelled(code) = reason {
            self.forget_member_if_unknown(code);
        }
        self.joined = None;
    }

    fn forget_member_if_unknown(&mut self, code: ErrorCode) {
        if code == ErrorCode::UnknownMemberId {
            self.member_id.clear();
        }
    }

    async fn commit_when_due(&mut self) -> Result<(), Error> {
        self.schedule_commit();
        match self.commit().await {
            // The heartbeat reports the same error and triggers the rejoin.
            Err(error) if error.ends_generation() => Ok(()),
            done => done,
        }
    }

    fn schedule_commit(&mut self) {
        if let Some(interval) = self.options.auto_commit {
            self.commit_at = Instant::now() + interval;
        }
    }
}

async fn sleep_until(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

/// A member without partitions waits for the next generation.
async fn next_chunk(tail: &mut Option<Tail>) -> Result<Chunk, Error> {
    match tail {
        Some(tail) => tail
            .next()
            .await
            .unwrap_or_else(|| Err(Error::Invalid("the reader has stopped".to_owned()))),
        None => std::future::pending().await,
    }
}
