//! The background task of a consumer. It keeps the group membership, so a rebalance never depends on a request.
//!
//! Large futures are boxed, so that an idle task stays small.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use client::admin::CommittedOffset;
use client::group_member::{Membership, StaticMember};
use client::{Error, GroupMemberOptions};
use model::{ErrorCode, TopicName, TopicPartition};
use security::Operation;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::catalog::{Catalog, PartitionCounts};
use super::consumer::{Consumer, Phase};
use super::definition::Delivery;
use super::source::{Pattern, Source};

const SESSION_TIMEOUT: Duration = Duration::from_secs(30);
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
const HEARTBEAT_WAIT_MAX: Duration = Duration::from_secs(10);
const AUTO_COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// How long after a response a rebalance waits for the client to commit it.
const REVOKE_GRACE: Duration = Duration::from_secs(5);
const REJOIN_PAUSE: Duration = Duration::from_millis(50);
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// How long a closing consumer tries to commit and leave. After that, its session times out.
const CLOSE_WAIT_MAX: Duration = Duration::from_secs(10);

/// Runs until the consumer is deleted, expires or is replaced, or the node stops.
pub(super) async fn run(consumer: &Consumer, catalog: &Catalog, mut stop: watch::Receiver<bool>) {
    let options = GroupMemberOptions {
        session_timeout: SESSION_TIMEOUT,
        rebalance_timeout: REBALANCE_TIMEOUT,
        ..GroupMemberOptions::new(consumer.id.group.clone(), BTreeSet::new())
    };
    let member = StaticMember::new(
        consumer.client.clone(),
        consumer.context.clone(),
        consumer.id.instance_id(),
        options,
    );
    let mut driver = Driver {
        consumer,
        catalog,
        member,
        revision: 0,
        is_replaced: false,
    };
    tokio::select! {
        () = driver.follow_source() => {}
        () = commit_regularly(consumer) => {}
        () = expire(consumer) => {}
        () = consumer.until(|state| state.is_closed) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
    consumer.update(|state| state.is_closed = true);
    if !driver.is_replaced && !matches!(timeout(CLOSE_WAIT_MAX, Box::pin(driver.leave())).await, Ok(Ok(()))) {
        tracing::debug!(group_id = %consumer.id.group, "an HTTP consumer could not leave its group");
    }
}

async fn commit_regularly(consumer: &Consumer) {
    if consumer.settings.delivery != Delivery::AutoCommit {
        return pending().await;
    }
    loop {
        consumer.until(|state| !state.progress.committable().is_empty()).await;
        sleep(AUTO_COMMIT_INTERVAL).await;
        Box::pin(consumer.auto_commit()).await;
    }
}

async fn expire(consumer: &Consumer) {
    loop {
        let now = Instant::now();
        let due = consumer.update(|state| {
            let idle_since = state.used_at.filter(|_| state.requests == 0).unwrap_or(now);
            let due = idle_since + consumer.settings.idle_timeout;
            state.is_closed |= due <= now;
            due
        });
        if due <= now {
            return;
        }
        sleep_until(due).await;
    }
}

struct Driver<'a> {
    consumer: &'a Consumer,
    catalog: &'a Catalog,
    member: StaticMember,
    /// The revision of the source that is being served.
    revision: u64,
    is_replaced: bool,
}

impl Driver<'_> {
    async fn follow_source(&mut self) {
        let consumer = self.consumer;
        consumer.until(|state| state.revision > 0).await;
        while !self.is_replaced {
            let (source, revision) = consumer.view(|state| (state.source.clone(), state.revision));
            self.revision = revision;
            tokio::select! {
                biased;
                () = consumer.until(|state| state.revision != revision) => {}
                () = Box::pin(self.serve(&source)) => {}
            }
        }
    }

    /// Serves one assignment, and pauses after an error.
    async fn serve(&mut self, source: &Source) {
        let served = match source {
            Source::Nothing => self.stand_alone(&BTreeSet::new()).await,
            Source::Partitions(partitions) => self.stand_alone(partitions).await,
            Source::Topics(topics) => self.take_part(topics, None).await,
            Source::Pattern(pattern) => self.take_part_by_pattern(pattern).await,
        };
        match served {
            Ok(()) => {}
            Err(error) if error.code() == ErrorCode::FencedInstanceId => self.is_replaced = true,
            Err(error) if error.ends_generation() => sleep(REJOIN_PAUSE).await,
            Err(error) => {
                self.consumer.update(|state| state.failure = Some(error.into()));
                sleep(FAILURE_PAUSE).await;
            }
        }
    }

    async fn stand_alone(&mut self, partitions: &BTreeSet<TopicPartition>) -> Result<(), Error> {
        Box::pin(self.leave()).await?;
        Box::pin(self.assign(partitions, None)).await?;
        pending().await
    }

    async fn take_part_by_pattern(&mut self, pattern: &Pattern) -> Result<(), Error> {
        let counts = Box::pin(self.catalog.listed_since(&self.consumer.client, Instant::now())).await?;
        let topics = self.matching(pattern, &counts).await;
        self.consumer.update(|state| {
            if state.revision == self.revision {
                state.matched.clone_from(&topics);
            }
        });
        self.take_part(&topics, Some(pattern)).await
    }

    /// Is a member for one generation.
    async fn take_part(&mut self, topics: &BTreeSet<TopicName>, pattern: Option<&Pattern>) -> Result<(), Error> {
        let consumer = self.consumer;
        consumer.update(|state| state.phase = Phase::Joining);
        Box::pin(consumer.auto_commit()).await;
        let membership = Arc::new(Box::pin(self.member.join(topics.clone())).await?);
        // The assignment may wait for a transaction, for longer than a session lasts without heartbeats.
        tokio::select! {
            biased;
            assigned = Box::pin(self.assign(&membership.assigned, Some(membership.clone()))) => assigned?,
            ended = Box::pin(self.await_rebalance(&membership, topics, pattern)) => return ended,
        }
        self.await_rebalance(&membership, topics, pattern).await?;
        let sent_at = consumer.update(|state| {
            state.phase = Phase::Revoking;
            state.sent_at
        });
        if let Some(sent_at) = sent_at {
            // If the client is slower, the next owner delivers the page again.
            let _ = timeout_at(
                sent_at + REVOKE_GRACE,
                consumer.until(|state| state.progress.is_confirmed()),
            )
            .await;
        }
        Ok(())
    }

    async fn assign(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        membership: Option<Arc<Membership>>,
    ) -> Result<(), Error> {
        let turn = self.consumer.offsets_turn.lock().await;
        let committed = if partitions.is_empty() {
            Default::default()
        } else {
            self.stable_offsets(partitions).await?
        };
        let epochs = committed.iter();
        let epochs = epochs.filter_map(|(partition, it)| Some((partition.clone(), it.leader_epoch?)));
        let epochs = epochs.collect();
        let committed = committed
            .into_iter()
            .map(|(partition, it)| (partition, it.offset))
            .collect();
        self.consumer.update(|state| {
            state.progress.assign(partitions, &committed);
            state.progress.note_committed_epochs(&epochs);
            state.membership = membership;
            state.epoch += 1;
        });
        drop(turn);
        self.consumer.existing_topics().await?;
        self.consumer.find_starts().await?;
        self.consumer.update(|state| {
            state.assigned_revision = self.revision;
            state.phase = Phase::Stable;
            state.failure = None;
        });
        Ok(())
    }

    /// Waits for the transactions that change these offsets. Their timeouts bound the wait.
    async fn stable_offsets(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
        let Consumer {
            client, context, id, ..
        } = self.consumer;
        loop {
            match client.group_offsets(context, &id.group, Some(partitions), true).await {
                // This was retried for the time of a whole call. From now on, requests learn why they get no records.
                Err(error) if error.code() == ErrorCode::UnstableOffsetCommit => {
                    self.consumer.update(|state| state.failure = Some(error.into()));
                }
                found => return found,
            }
            sleep(FAILURE_PAUSE).await;
        }
    }

    /// Sends heartbeats until the group rebalances, or until a change of topics requires it to.
    async fn await_rebalance(
        &self,
        membership: &Membership,
        topics: &BTreeSet<TopicName>,
        pattern: Option<&Pattern>,
    ) -> Result<(), Error> {
        let Consumer { client, context, .. } = self.consumer;
        let mut checked = None;
        loop {
            let since = Instant::now();
            sleep(HEARTBEAT_INTERVAL).await;
            match Box::pin(membership.heartbeat(client, context, HEARTBEAT_WAIT_MAX)).await {
                Err(error) if error.code() == ErrorCode::RebalanceInProgress => return Ok(()),
                // A session spans several heartbeats.
                Err(error) if error.is_retriable() => continue,
                answer => answer?,
            }
            if pattern.is_none() && membership.partition_counts.is_empty() {
                continue;
            }
            let Ok(counts) = Box::pin(self.catalog.listed_since(client, since)).await else {
                continue;
            };
            if checked
                .replace(counts.clone())
                .is_some_and(|checked| Arc::ptr_eq(&checked, &counts))
            {
                continue;
            }
            let mut assigned = membership.partition_counts.iter();
            if assigned.any(|(topic, count)| counts.get(topic).unwrap_or(&0) != count) {
                return Ok(());
            }
            if let Some(pattern) = pattern
                && self.matching(pattern, &counts).await != *topics
            {
                return Ok(());
            }
        }
    }

    async fn leave(&mut self) -> Result<(), Error> {
        self.consumer.auto_commit().await;
        self.member.leave().await
    }

    /// The topics that match and that the consumer's creator may describe. A pattern can be slow on many names, so this leaves the
    /// async threads.
    async fn matching(&self, pattern: &Pattern, counts: &PartitionCounts) -> BTreeSet<TopicName> {
        let (pattern, counts) = (pattern.clone(), counts.clone());
        let (client, context) = (self.consumer.client.clone(), self.consumer.context.clone());
        let is_wanted = move |it: &&TopicName| {
            pattern.matches(it)
                && client
                    .authorizer()
                    .allows(&context, Operation::Describe, security::Resource::Topic(it.as_str()))
        };
        let select = move || counts.keys().filter(is_wanted).cloned().collect();
        tokio::task::spawn_blocking(select).await.unwrap_or_default()
    }
}
