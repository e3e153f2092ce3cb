//! A leader's part in the restore of a topic. Every step begins from what the log has, so it can be repeated by any leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use archive::commands::{RestoreProblem, RestoreProgress};
use archive::{ArchivedLog, Contents, Copying, Host, SourceError, TopicSource, restored_producer};
use bytes::Bytes;
use client::CallContext;
use client::admin::{ConfigChange, ConfigResource};
use config::RESTORED_IDS_KEY;
use futures_util::{StreamExt, stream};
use model::{Arrivals, ErrorCode, GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId};
use replication::{Marker, MarkerCondition};
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::source::{RestoreError, logs_of};
use crate::archiver::{Archiver, lock};
use crate::node::Broker;
use crate::partitions::{Committed, Partition};

const CONCURRENT_PARTITIONS_MAX: usize = 8;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Somebody has to repair the archive first.
const LASTING_RETRY_INTERVAL: Duration = Duration::from_secs(10);
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(30);
/// The empty batches up to there take 4,096 segments until the log is trimmed.
const START_OFFSET_MAX: Offset = Offset::new(1 << 42);

/// The restore of one topic on this broker.
pub(super) struct Filling {
    topic_id: TopicId,
    source: Result<TopicSource, SourceError>,
    contents: OnceCell<Contents>,
    committing: OnceCell<BTreeSet<ProducerId>>,
    /// Set once the topic's configuration has the ids of the original.
    ids_restored: OnceCell<()>,
    /// Each with the leader epoch in which it was found to be whole.
    done: Mutex<BTreeMap<PartitionIndex, LeaderEpoch>>,
    problem: Mutex<Option<RestoreProblem>>,
}

impl Filling {
    pub(super) fn new(topic_id: TopicId, source: &str) -> Self {
        Filling {
            topic_id,
            source: source.parse(),
            contents: OnceCell::new(),
            committing: OnceCell::new(),
            ids_restored: OnceCell::new(),
            done: Mutex::default(),
            problem: Mutex::default(),
        }
    }

    pub(super) fn progress(&self, broker: &Broker) -> RestoreProgress {
        let logs = self.logs();
        let mut progress = RestoreProgress::new(self.topic_id);
        for partition in self.led(broker) {
            if self.is_done(&partition) {
                progress.done.insert(partition.index().get());
                continue;
            }

            let pieces = logs.get(&partition.index()).into_iter().flat_map(|log| &log.pieces);
            let remaining = pieces.filter(|piece| piece.end > partition.log_end_offset());
            progress.remaining_bytes += remaining.map(|piece| piece.size_bytes).sum::<u64>();
            progress.problem.clone_from(&lock(&self.problem));
        }
        progress
    }

    /// Empty until the point has been read.
    fn logs(&self) -> BTreeMap<PartitionIndex, &ArchivedLog> {
        let known = self.contents.get().zip(self.source.as_ref().ok());
        let logs = known.map(|(contents, source)| logs_of(contents, source.topic.as_str()));
        logs.into_iter().flatten().map(|log| (log.partition, log)).collect()
    }

    fn led(&self, broker: &Broker) -> Vec<Arc<Partition>> {
        broker
            .partitions()
            .matching(|partition| partition.topic_id() == self.topic_id && partition.is_leader())
    }

    fn is_done(&self, partition: &Partition) -> bool {
        lock(&self.done).get(&partition.index()) == Some(&partition.assignment().leader_epoch)
    }
}

impl Archiver {
    /// Makes one attempt at each partition that is not restored yet.
    pub(super) async fn fill_topic(self: Arc<Self>, filling: Arc<Filling>) {
        let mut partitions = filling.led(&self.broker);
        partitions.retain(|partition| !filling.is_done(partition));
        let Some(topic) = partitions.first().map(|partition| partition.topic().clone()) else {
            return;
        };

        let problem = self
            .fill_all(&filling, partitions)
            .await
            .err()
            .map(|error| error.problem());
        let before = std::mem::replace(&mut *lock(&filling.problem), problem.clone());
        if let Some(problem) = problem {
            if before.as_ref() != Some(&problem) {
                warn!(%topic, cause = problem.cause, "cannot restore the topic; will retry");
            }
            sleep(if problem.is_lasting {
                LASTING_RETRY_INTERVAL
            } else {
                RETRY_INTERVAL
            })
            .await;
        }
    }

    async fn fill_all(&self, filling: &Filling, partitions: Vec<Arc<Partition>>) -> Result<(), RestoreError> {
        let source = filling.source.as_ref().map_err(Clone::clone)?;
        filling.contents.get_or_try_init(|| self.read_source(source)).await?;

        let logs = filling.logs();
        let found = self
            .broker
            .view()
            .image
            .topics
            .by_id(filling.topic_id)
            .map_or(0, |topic| topic.partitions.len());
        if logs.is_empty() {
            return Err(RestoreError::NoTopic(source.topic.clone()));
        }
        if found < logs.len() {
            return Err(RestoreError::TooFewPartitions {
                found,
                needed: logs.len(),
            });
        }

        let mut attempts = Vec::new();
        for partition in partitions {
            let log = logs.get(&partition.index()).copied();
            attempts.push(self.fill(filling, partition, log));
        }
        let mut outcomes = stream::iter(attempts).buffer_unordered(CONCURRENT_PARTITIONS_MAX);
        let mut outcome = Ok(());
        while let Some(next) = outcomes.next().await {
            // The other partitions go on, and that can take long.
            if let (Err(error), Ok(())) = (&next, &outcome) {
                lock(&filling.problem).get_or_insert(error.problem());
            }
            outcome = outcome.and(next);
        }
        outcome
    }

    /// A partition that the backup does not have stays empty.
    async fn fill(
        &self,
        filling: &Filling,
        partition: Arc<Partition>,
        log: Option<&ArchivedLog>,
    ) -> Result<(), RestoreError> {
        let epoch = partition.assignment().leader_epoch;
        if let Some(log) = log {
            if log.start > START_OFFSET_MAX {
                return Err(RestoreError::FarStart(log.topic.clone()));
            }
            if partition.index() == PartitionIndex::new(0) {
                let restore_ids = || self.restore_ids(filling, &partition);
                filling.ids_restored.get_or_try_init(restore_ids).await?;
                self.restore_plugins(filling, &partition, log).await?;
                self.restore_offsets(filling, &partition, log).await?;
            }
            self.copy_records(filling, &partition, epoch, log).await?;
            self.end_transactions(filling, &partition).await?;
            awaited(partition.wait_for_log(epoch)).await?;

            let trimmed = partition.trim_restored(log.start);
            let saved = self
                .broker
                .directories()
                .write_checkpoints(std::slice::from_ref(&partition));
            saved.map_err(|_| RestoreError::Log(ErrorCode::KafkaStorageError))?;
            awaited(trimmed).await?;
        }

        lock(&filling.done).insert(partition.index(), epoch);
        Ok(())
    }

    /// Readers recognize the copies of earlier redrives by the ids of the original.
    async fn restore_ids(&self, filling: &Filling, partition: &Partition) -> Result<(), RestoreError> {
        let source = filling.source.as_ref().map_err(Clone::clone)?;
        let ids = self.original_ids(source).await?;

        // The name may belong to another topic by now.
        if partition.is_deleted() {
            return Err(RestoreError::Log(ErrorCode::UnknownTopicOrPartition));
        }

        let context = CallContext::node();
        let resource = ConfigResource::Topic(partition.topic().clone());
        let value = Vec::from_iter(ids.iter().map(ToString::to_string)).join(",");
        let changes = [ConfigChange::Set(RESTORED_IDS_KEY.to_owned(), value)];
        let altered = self.client.alter_configs(&context, &resource, &changes, false).await;
        altered.map_err(RestoreError::Ids)
    }

    /// Without its validator, the topic would accept what the original has refused.
    async fn restore_plugins(
        &self,
        filling: &Filling,
        partition: &Partition,
        log: &ArchivedLog,
    ) -> Result<(), RestoreError> {
        let contents = filling.contents.get().expect("the log has come from it");
        let Some(mut plugins) = self.plugins_of(contents, log).await? else {
            return Ok(());
        };

        plugins.topic_id = Some(filling.topic_id);
        let bound = (self.bind_plugins)(partition.topic().clone(), plugins).await;
        bound.map_err(RestoreError::Plugins)
    }

    /// They are set while the topic refuses clients, so no consumer starts from another position.
    async fn restore_offsets(
        &self,
        filling: &Filling,
        partition: &Partition,
        log: &ArchivedLog,
    ) -> Result<(), RestoreError> {
        if !filling.source.as_ref().is_ok_and(|source| source.wants_offsets) {
            return Ok(());
        }

        let contents = filling.contents.get().expect("the log has come from it");
        for (name, offsets) in self.group_offsets(contents, &log.topic).await? {
            let Some(group) = GroupId::new(&name) else {
                continue;
            };
            let valid = offsets.into_iter().filter_map(|(index, offset)| {
                Some((
                    partition.topic().partition(PartitionIndex::from_wire(index)?),
                    Offset::from_wire(offset)?,
                ))
            });

            let results = self
                .client
                .alter_group_offsets(&CallContext::node(), &group, &valid.collect())
                .await?;
            match results.into_values().collect::<Result<(), _>>() {
                Err(error) if error.code() == ErrorCode::UnknownMemberId => {
                    return Err(RestoreError::ActiveGroup(name));
                }
                committed => committed?,
            }
        }
        Ok(())
    }

    async fn copy_records(
        &self,
        filling: &Filling,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        log: &ArchivedLog,
    ) -> Result<(), RestoreError> {
        for piece in &log.pieces {
            if piece.end <= partition.log_end_offset() {
                continue;
            }
            // The followers stay at most one piece behind.
            awaited(partition.wait_for_log(epoch)).await?;

            let _permit = self
                .host
                .reserve(usize::try_from(piece.size_bytes).unwrap_or(usize::MAX))
                .await;
            let (records, arrivals) = archive::restore_piece(&self.host, log.key(), piece).await?;
            self.append(partition, epoch, Copying::new(records, piece.end), &arrivals)?;
            lock(&filling.problem).take_if(|problem| !problem.is_lasting);
        }

        // A log without records keeps its end too.
        self.append(
            partition,
            epoch,
            Copying::new(Bytes::new(), log.end()),
            &Arrivals::from_wire(None),
        )
    }

    fn append(
        &self,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        mut copying: Copying,
        arrivals: &Arrivals,
    ) -> Result<(), RestoreError> {
        let segment_bytes = partition.options().segment_size_bytes as usize;
        loop {
            let batches = copying.next_append(partition.log_end_offset(), epoch, segment_bytes)?;
            if batches.is_empty() {
                return Ok(());
            }
            let appended = partition.append_restored(&batches, arrivals.as_slice(), epoch, self.host.now());
            appended.map_err(RestoreError::Log)?;
        }
    }

    /// No coordinator knows the restored producers, so the point decides the transactions that were open.
    async fn end_transactions(&self, filling: &Filling, partition: &Arc<Partition>) -> Result<(), RestoreError> {
        let contents = filling.contents.get().expect("the records have come from it");
        for producer in partition.active_producers() {
            let Some(first_offset) = producer.transaction_start_offset else {
                continue;
            };
            let committing = filling
                .committing
                .get_or_try_init(|| self.committing_producers(contents))
                .await?;

            let marker = Marker {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                commits: committing.iter().any(|id| restored_producer(*id) == producer.id),
                coordinator_epoch: producer.coordinator_epoch.unwrap_or(-1),
                raises_epoch: false,
                condition: MarkerCondition::OpenSince(first_offset),
            };
            let appended = partition.append_marker(&marker, self.host.now());
            appended.map_err(|refusal| RestoreError::Log(refusal.code))?;
        }
        Ok(())
    }
}

async fn awaited(wait: Result<Option<Committed>, ErrorCode>) -> Result<(), RestoreError> {
    let Some(committed) = wait.map_err(RestoreError::Log)? else {
        return Ok(());
    };
    match timeout(COMMIT_WAIT_MAX, committed).await {
        Ok(Ok(outcome)) => outcome.map_err(RestoreError::Log),
        _ => Err(RestoreError::Log(ErrorCode::NotEnoughReplicasAfterAppend)),
    }
}
