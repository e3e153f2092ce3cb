//! Restores a task from its changelog. Records missing from the local store are read from the topic.
//!
//! An empty changelog means a new task. Its start offset is resolved once and written as the first changelog record,
//! before any row is read. A crash therefore does not change the start offset, and `latest` means the end of the input
//! at deployment time.
//!
//! Only committed records count, and they are read up to the high watermark. The transaction that an earlier task has left open
//! is ended first, because its outcome decides what the state is.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use client::{FetchLimits, Fetched, Isolation, Start};
use deployment::Deployment;
use deployment::records::{
    DEPLOYMENTS_TOPIC, DeploymentsKey, From, PLUGINS_TOPIC, StateSettings, decode_value, encode_value,
};
use deployment::running::DeploymentError;
use deployment::stage::StageSteps;
use memory::Budget;
use model::causes::describe;
use model::record_batch::Record;
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use plugin::Digest;
use plugin::logs::Level;
use sha2::{Digest as _, Sha256};
use streams::changelog::{ChangelogError, ChangelogKey, Progress};
use streams::{
    ChangelogRecord, Commit, Limits, Plugin, Restoration, RestoreError, Store, StoreError, Task, TaskEpoch, TaskOptions,
};
use tracing::warn;

use super::changelog;
use super::halt::Halt;
use super::landmarks::Landmarks;
use super::local_store::LocalStore;
use super::run::Job;
use super::stage::{start_plugins, writers};
use crate::check::{instance_settings, options as task_options};

/// How long a task waits for its module before it checks whether any stored ones are left to read.
pub(super) const MODULE_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum wait for the supervisor to stop a task whose deployment has changed.
const REPLACEMENT_WAIT_MAX: Duration = Duration::from_secs(1);
/// The maximum bytes per changelog fetch.
const FETCH_BYTES_MAX: usize = 4 << 20;
/// The readers of one repartition topic share this part of the memory budget for the records that wait for other writers.
const WAITING_DIVISOR: usize = 8;
const WAITING_BYTES_MIN: usize = 128 << 10;
/// A commit must hold the largest pane. With a lower limit, valid rows would become dead letters.
pub(super) const COMMIT_BYTES_MIN: usize = Limits::PANE_BYTES;

/// The state of a changelog replay.
struct Replay {
    restoration: Restoration,
    /// A progress record was found in the changelog or the store.
    begun: bool,
    /// The input topic that the state must belong to.
    input: TopicId,
}

/// The reason why changelog records cannot be applied.
#[derive(Debug, thiserror::Error)]
enum TakeError {
    #[error("the state belongs to a different input topic")]
    OtherInput,
    #[error(transparent)]
    Restore(#[from] RestoreError),
}

impl std::convert::From<ChangelogError> for TakeError {
    fn from(error: ChangelogError) -> Self {
        TakeError::Restore(error.into())
    }
}

impl Job {
    /// Restores the task from its changelog. Writes the first record if the changelog is empty.
    pub(super) async fn restore(&mut self) -> Result<Task, Halt> {
        self.check_join()?;
        self.load_schemas().await?;
        self.changelog_topic().await?;
        let on_worker = self
            .parts
            .prepare_on_worker(&self.inputs.partitions[0], self.task_log.topic());
        if let Some(epoch) = on_worker.await? {
            self.assignment.leader_epoch = epoch;
        }
        let options = self.options()?;
        let last = self.last_record().await?;
        // The local store does not keep the epochs.
        self.inputs.epochs = last.as_ref().and_then(changelog::epochs).unwrap_or_default();
        if Restoration::must_fence(&options, last.as_ref().and_then(changelog::transactional_epoch)) {
            self.take_over_transactions().await?;
        }
        self.inputs.landmarks = Landmarks::default();
        let replay = self.catch_up(&options).await?;
        self.check_landmarks().await?;
        let Replay {
            mut restoration, begun, ..
        } = replay;
        if !begun {
            let (record, end) = self.begin(&options).await?;
            restoration.begin(record).map_err(halt)?;
            restoration.committed(end).map_err(halt)?;
        }
        // The module comes last, so that compiling it does not delay the choice of the start offset.
        self.load_tables().await?;
        let (plugin, steps) = self.plugins(&options).await?;
        let finished = self.on_pool(move || restoration.finish_with(plugin, steps)).await?;
        let task = finished.map_err(halt)?;
        // The commit that had fenced this task is gone, as after an unclean election.
        if options.is_transactional && !self.task_log.has_transactions() {
            return Err(Halt::Again(format!(
                "{} has changed during the restore",
                self.task_log.partition
            )));
        }
        Ok(task)
    }

    /// Restores the last commit for a query. It fences nobody and writes no record, so the task must process nothing.
    pub(super) async fn restore_for_reading(&mut self) -> Result<Task, Halt> {
        self.check_rights()?;
        self.changelog_topic().await?;
        let mut options = self.options()?;
        // A reader accepts the commits of any owner.
        options.epoch = TaskEpoch::new(u32::MAX);

        let mut restored = self.catch_up(&options).await;
        if let Err(Halt::Store(reason)) = restored {
            self.wipe(reason).await;
            restored = self.catch_up(&options).await;
        }
        let restoration = restored?.restoration;

        // The steps need their tables to start, but a query looks nothing up. An incomplete table will do.
        if let Err(halt) = self.load_tables().await
            && self.stage.tables.is_empty()
        {
            return Err(halt);
        }

        self.choose_key_form();
        let (plugin, steps) = self.plugins(&options).await?;
        let finished = self.on_pool(move || restoration.finish_with(plugin, steps)).await?;
        finished.map_err(halt)
    }

    /// Brings the local store up to the changelog.
    async fn catch_up(&mut self, options: &TaskOptions) -> Result<Replay, Halt> {
        let (store, from, end) = self.store().await?;
        self.task_log.epoch = store.epoch.clone();
        self.replay(options.clone(), store, from, end).await
    }

    /// Reads the last record of the last commit. `None` if the changelog is empty.
    async fn last_record(&self) -> Result<Option<Record>, Halt> {
        let (parts, limits) = (&self.parts, FetchLimits::default());
        let fetched = parts
            .client
            .fetch(&parts.context, &self.task_log.partition, Start::Last(1), &limits);
        let fetched = fetched.await.map_err(|error| Halt::Again(describe(&error)))?;
        Ok(fetched.records.into_iter().next())
    }

    pub(super) fn epoch(&self) -> TaskEpoch {
        TaskEpoch::new(self.assignment.leader_epoch.get().unsigned_abs())
    }

    /// Records with the same key meet in one task only if both sides have the same number of partitions, and keep it.
    fn check_join(&self) -> Result<(), Halt> {
        let [left, right] = &self.inputs.partitions[..] else {
            return Ok(());
        };
        let layout = self.parts.placement.layout();
        let count = |input: &TopicPartition| Some(layout.topic(input.topic.as_str())?.partitions);
        let first_count = self.deployment.first_partitions.map(|count| count as usize);
        match (count(left), count(right)) {
            (_, None) => Err(Halt::Stop(format!("topic {} does not exist", right.topic))),
            (Some(lefts), Some(rights)) if lefts != rights => Err(Halt::Stop(format!(
                "a join needs the same number of partitions on both sides, but {} has {lefts} and {} has {rights}",
                left.topic, right.topic
            ))),
            (Some(count), _) if let Some(first) = first_count.filter(|first| *first != count) => {
                Err(Halt::Stop(format!(
                    "{} and {} had {first} partitions and now have {count}, so keys have moved away from their state and their \
                 partners: copy both topics with rekey processors, and join the copies",
                    left.topic, right.topic
                )))
            }
            _ => Ok(()),
        }
    }

    /// What a user replays or deletes.
    fn subject(&self) -> &'static str {
        if self.deployment.stage.is_some() {
            "pipeline"
        } else {
            "processor"
        }
    }

    /// Gives the changelog topic as many partitions as the input has.
    async fn changelog_topic(&self) -> Result<(), Halt> {
        let remedy = format!("replay the {}", self.subject());
        let preparing =
            self.parts
                .prepare_changelog(&self.deployment, &self.task_log.partition, self.ids.changelog, &remedy);
        if let Some(count) = preparing.await? {
            let name = self.task_log.topic();
            let message = format!("topic {name} now has {count} partitions, to match the input topic");
            self.log(Level::Info, message, Vec::new());
        }
        Ok(())
    }

    async fn plugins(&mut self, options: &TaskOptions) -> Result<(Plugin, StageSteps), Halt> {
        self.choose_key_form();

        let modules = self.parts.modules.clone();
        let settings = instance_settings(
            &self.name,
            &self.deployment,
            self.partition(),
            self.logs.clone(),
            self.measurements.clone(),
            self.catalog.clone(),
        );
        loop {
            let (modules, settings, definition) = (modules.clone(), settings.clone(), options.definition.clone());
            let (deployment, tables) = (self.deployment.clone(), self.stage.tables.clone());
            let topics = deployment.inputs().chain(deployment.lookup_topics());
            let schemas = topics.map(|it| (it.clone(), self.schemas_of(it))).collect();
            let is_typed = self.stage.has_typed_keys;
            let made = self.on_pool(move || {
                start_plugins(&deployment, &definition, &modules, &tables, schemas, is_typed, settings)
            });
            match made.await? {
                Ok(plugins) => return Ok(plugins),
                // The follower of the module topic may lag behind that of the deployments topic.
                Err(DeploymentError::UnknownModule(digest)) => self.await_module(digest).await?,
                Err(DeploymentError::Module(error @ plugin::ModuleError::Unavailable(_))) => {
                    return Err(Halt::Again(error.to_string()));
                }
                Err(other) => return Err(Halt::Stop(describe(&other))),
            }
        }
    }

    /// Waits for as long as this node still reads or compiles stored modules.
    async fn await_module(&self, digest: Digest) -> Result<(), Halt> {
        let mut changes = self.parts.modules.changes();
        let mut commands = self.commands.clone();
        let mut has_read_all = false;

        loop {
            self.check_commands()?;
            if self.parts.modules.has(&digest) {
                return Ok(());
            }
            if has_read_all {
                return Err(Halt::Again(DeploymentError::UnknownModule(digest).to_string()));
            }

            let is_quiet = tokio::select! {
                _ = changes.changed() => false,
                _ = commands.changed() => false,
                () = tokio::time::sleep(MODULE_CHECK_INTERVAL) => true,
            };
            has_read_all = is_quiet && self.has_read_all_modules().await?;
        }
    }

    async fn has_read_all_modules(&self) -> Result<bool, Halt> {
        if self.parts.placement.layout().topic(PLUGINS_TOPIC).is_none() {
            return Ok(true);
        }

        let topic = TopicName::new(PLUGINS_TOPIC).expect("internal topic names are valid");
        let partition = topic.partition(PartitionIndex::new(0));
        let end = self.bound(&partition, Start::Latest).await?;
        Ok(self.parts.modules.progress.next() >= end)
    }

    fn options(&self) -> Result<TaskOptions, Halt> {
        let mut options = task_options(&self.deployment).map_err(|error| Halt::Stop(error.to_string()))?;
        options.cache_bytes = self.cache_bytes();
        options.epoch = self.epoch();
        options.is_transactional = self.deployment.is_exactly_once();
        options.partition = self.partition();
        options.revision = revision(&self.deployment);
        let random = RandomState::new();
        options.hash_key = [0, 1].map(|part| random.hash_one(part));
        options.limits.commit_bytes = self.commit_bytes_max().max(COMMIT_BYTES_MIN);
        options.limits.result_bytes = self.outputs.result_bytes;
        options.limits.pane_bytes = self.outputs.result_bytes.min(options.limits.commit_bytes);

        let tasks = self.partition_count().max(1) as usize;
        let share_bytes = Budget::of_process().limit_bytes() / WAITING_DIVISOR / tasks;
        options.limits.waiting_bytes = share_bytes.clamp(WAITING_BYTES_MIN, options.limits.waiting_bytes);

        if let Some((stage, pipeline)) = options.stage.as_mut().zip(self.pipeline())
            && let Some(orders) = pipeline.record.inherited_orders.get(&self.name, self.partition())
        {
            stage.first_orders = orders.clone();
        }
        Ok(options)
    }

    /// The largest commit that the changelog accepts. Those of release 0.1.0 take about 1 MiB.
    pub(super) fn commit_bytes_max(&self) -> usize {
        let topic = self.parts.placement.layout().limits(self.task_log.topic().as_str());
        let batch_bytes = u64::from(topic.max_message_bytes.min(topic.segment_bytes));
        let state_bytes = batch_bytes.saturating_sub(StateSettings::BATCH_OVERHEAD_BYTES);
        usize::try_from(state_bytes.min(*StateSettings::COMMIT_BYTES.end())).expect("a commit fits into memory")
    }

    /// Returns the local store and the start and end offsets of the changelog range to replay.
    async fn store(&self) -> Result<(LocalStore, Offset, Offset), Halt> {
        let ids = self.ids;
        let start = self.bound(&self.task_log.partition, Start::Earliest).await?;
        let (end, epoch) = self
            .locate(&self.task_log.partition, Start::Latest, Isolation::ReadUncommitted)
            .await?;
        let (stores, name, partition) = (self.parts.stores.clone(), self.name.clone(), self.partition());
        let opened = self.on_pool(move || {
            match stores.open(&name, partition, ids) {
                Ok(store) => match store.end() {
                    // The store is ahead of the changelog.
                    Some(at) if at > end => {
                        warn!(plugin = %name, %partition, offset = %at, log_start = %start, log_end = %end, "the local store does not match its changelog; rebuilding it");
                    }
                    _ => return Ok(store),
                },
                Err(error) => {
                    let error = describe(&error);
                    warn!(plugin = %name, %partition, error, "cannot open the local store; rebuilding it");
                }
            }
            stores.recreate(&name, partition, ids).inspect_err(|_| stores.give_up())
        });
        let store = opened
            .await?
            .map_err(|error: StoreError| Halt::Again(describe(&error)))?;
        let from = store.end().unwrap_or(Offset::ZERO);
        // Only retention and DeleteRecords move the log start offset. Compaction does not.
        if from < start {
            return Err(Halt::Stop(format!(
                "cannot restore the state because the records of {} before offset {start} were deleted: delete the \
                 {} with its state, deploy it again, and keep cleanup.policy=compact on its changelog",
                self.task_log.partition,
                self.subject()
            )));
        }
        if let Some(stored) = store.epoch.get().filter(|stored| Some(*stored) < epoch) {
            let (client, context) = (&self.parts.client, &self.parts.context);
            match client
                .check_position(context, &self.task_log.partition, from, stored)
                .await
            {
                Ok(()) => {}
                Err(client::Error::OutOfRange { .. }) => {
                    return Err(Halt::Store(format!(
                        "{} may have lost commits that the local store has",
                        self.task_log.partition
                    )));
                }
                Err(error) => return Err(Halt::Again(describe(&error))),
            }
        }
        store.epoch.raise(epoch);
        Ok((store, from, end))
    }

    async fn bound(&self, partition: &TopicPartition, bound: Start) -> Result<Offset, Halt> {
        Ok(self.locate(partition, bound, Isolation::ReadUncommitted).await?.0)
    }

    /// Fetches from `position`, and fails if the log ends there instead of at `end`.
    async fn fetch_towards(
        &self,
        partition: &TopicPartition,
        position: Offset,
        end: Offset,
        limits: &FetchLimits,
    ) -> Result<Fetched, Halt> {
        let (parts, start) = (&self.parts, Start::Offset(position));
        let fetched = parts.client.fetch(&parts.context, partition, start, limits).await;
        let fetched = fetched.map_err(|error| Halt::Again(describe(&error)))?;
        if fetched.next == position {
            return Err(Halt::Again(match fetched.is_held_back() {
                true if *partition != self.task_log.partition => {
                    format!("{partition} has an open transaction at offset {position}")
                }
                true => format!(
                    "{partition} has an open transaction at offset {position}; if `kafka-transactions find-hanging` lists it, \
                     replay the {}",
                    self.subject()
                ),
                false => format!("{partition} ends at offset {position}, expected {end}"),
            }));
        }
        Ok(fetched)
    }

    async fn locate(
        &self,
        partition: &TopicPartition,
        start: Start,
        isolation: Isolation,
    ) -> Result<(Offset, Option<LeaderEpoch>), Halt> {
        let parts = &self.parts;
        let found = parts.client.locate(&parts.context, partition, start, isolation).await;
        found.map_err(|error| Halt::Again(describe(&error)))
    }

    async fn replay(
        &mut self,
        options: TaskOptions,
        store: LocalStore,
        from: Offset,
        end: Offset,
    ) -> Result<Replay, Halt> {
        let input = self.ids.input;
        let mut replay = self
            .on_pool(move || {
                let begun = store.get(&ChangelogKey::Progress.encode())?.is_some();
                let restoration = Restoration::new(options, Box::new(store))?;
                Ok(Replay {
                    restoration,
                    begun,
                    input,
                })
            })
            .await?
            .map_err(halt)?;
        let limits = FetchLimits {
            // Fetch whole batches, so that no commit is applied partially.
            records_max: usize::MAX,
            bytes_max: FETCH_BYTES_MAX,
            isolation: Isolation::ReadCommitted,
            ..FetchLimits::default()
        };
        let mut position = from;
        while position < end {
            self.check_commands()?;
            self.entry.set_restored(Some((position, end)));
            let _turn = self.parts.turns.take(self.task_log.topic().to_string()).await;
            let fetched = self
                .fetch_towards(&self.task_log.partition, position, end, &limits)
                .await?;
            // Compaction may have removed tombstones that the store has not seen. Closed windows would then stay in it.
            if from > Offset::ZERO && fetched.has_gaps(position) {
                return Err(Halt::Store(format!(
                    "{} was compacted beyond the local store",
                    self.task_log.partition
                )));
            }
            position = fetched.next;
            if let Some(last) = fetched.records.last() {
                self.inputs.epochs = changelog::epochs(last).unwrap_or_default();
                self.inputs.landmarks = changelog::landmarks(last);
            }
            let taken = self.on_pool(move || {
                replay.take(fetched.records, position)?;
                Ok(replay)
            });
            replay = taken.await?.map_err(|error| self.refusal(error))?;
        }
        self.task_log.end = position;
        Ok(replay)
    }

    fn refusal(&self, error: TakeError) -> Halt {
        match error {
            TakeError::OtherInput => self.other_input(),
            TakeError::Restore(error) => halt(error),
        }
    }

    pub(super) fn other_input(&self) -> Halt {
        let inputs = Vec::from_iter(self.deployment.inputs().map(TopicName::as_str));
        Halt::Stop(format!(
            "the state belongs to another input, or topic {} was deleted and recreated: replay the {}, or delete it and deploy \
             it again",
            inputs.join(" or "),
            self.subject()
        ))
    }

    /// Writes a new task's start offset as its first changelog record. Returns the record and the changelog's end
    /// offset.
    async fn begin(&mut self, options: &TaskOptions) -> Result<(ChangelogRecord, Offset), Halt> {
        // The writers of a repartition topic have chosen the start, and may have begun.
        let from = match writers(&self.deployment) {
            [] => self.deployment.start_of(self.partition()),
            _ => From::Earliest,
        };
        let (position, epoch) = self.start(0, from).await?;
        let mut positions = vec![position];
        self.inputs.epochs = [epoch, None];
        if self.inputs.partitions.len() > 1 {
            let from = if self.deployment.operation.joins_table() {
                From::Earliest
            } else {
                from
            };
            let (position, epoch) = self.start(1, from).await?;
            positions.push(position);
            self.inputs.epochs[1] = epoch;
        }
        // The join of a stage gets both sides from one topic.
        positions.resize(options.definition.inputs(), position);
        self.check_still_deployed().await?;
        let mut progress = Progress::initial(options, positions);
        let tally = progress.tally.get_or_insert_default();
        // A task can end before its first step, as in a replay. Its successor must not take that for a crash.
        tally.is_flushed = true;
        tally.has_seen_all_offsets = position == Offset::ZERO;
        let record = ChangelogRecord {
            key: ChangelogKey::Progress.encode(),
            value: Some(progress.encode()),
        };
        let end = self.append(Commit::new(vec![record.clone()], position)).await?;
        self.log(
            Level::Info,
            format!("starting at offset {position} ({from})"),
            Vec::new(),
        );
        Ok((record, end))
    }

    /// This node may see the empty changelog of a new processor before it sees that the old one of the same name was
    /// deleted. The old task must not start that changelog with its own input and windows.
    async fn check_still_deployed(&mut self) -> Result<(), Halt> {
        let deployments = TopicPartition {
            topic: TopicName::new(DEPLOYMENTS_TOPIC).expect("internal topic names are valid"),
            partition: PartitionIndex::new(0),
        };
        let key = Some(DeploymentsKey::Processor(self.name.clone()).encode());
        let (end, _) = self
            .locate(&deployments, Start::Latest, Isolation::ReadCommitted)
            .await?;
        let limits = FetchLimits::default();
        let (mut position, mut latest) = (self.assignment.deployment_offset, None);
        while position < end {
            let fetched = self.fetch_towards(&deployments, position, end, &limits).await?;
            position = fetched.next;
            for record in fetched.records.into_iter().filter(|record| record.key == key) {
                // An invalid record changes no deployment.
                latest = record.value.and_then(|value| decode_value(&value).ok().or(latest));
            }
        }
        match latest {
            Some(latest) if revision(&self.parts.effective(&latest)) == revision(&self.deployment) => Ok(()),
            _ => {
                // This is no failure if the supervisor is about to replace the task.
                self.pause_for(REPLACEMENT_WAIT_MAX).await?;
                Err(Halt::Again("the deployment has changed".to_owned()))
            }
        }
    }

    async fn start(&self, side: usize, from: From) -> Result<(Offset, Option<LeaderEpoch>), Halt> {
        let input = &self.inputs.partitions[side];
        let from = match (from, self.deployment.first_offset(side, self.partition())) {
            (From::Latest, Some(offset)) => From::Offset(offset),
            _ => from,
        };
        let start = match from {
            From::Earliest => Start::Earliest,
            From::Latest => Start::Latest,
            From::Time(time) => Start::Time(time),
            From::Offset(offset) => {
                let earliest = self.bound(input, Start::Earliest).await?;
                Start::Offset(offset.max(earliest))
            }
        };
        // A transaction that is open now commits after the deployment, so `latest` includes all of it.
        let isolation = match from {
            From::Latest => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        };
        self.locate(input, start, isolation).await
    }
}

impl Replay {
    /// Commits none of the records if any belongs to a different input topic. Otherwise the store would hold that state
    /// under this task's ids, and the next restore would skip the only record that reveals the mismatch.
    fn take(&mut self, records: Vec<Record>, next: Offset) -> Result<(), TakeError> {
        for record in records {
            let (record, named) = changelog::read(record)?;
            if named.is_some_and(|named| !changelog::is_of(&named, self.input)) {
                return Err(TakeError::OtherInput);
            }
            self.begun |= record.key == ChangelogKey::Progress.encode();
            self.restoration.apply(record)?;
        }
        Ok(self.restoration.committed(next)?)
    }
}

/// A checksum of the deployment. The version alone is not enough, because it returns to 1 when a processor is deleted
/// and deployed again with its state kept.
fn revision(deployment: &Deployment) -> u64 {
    let unpaused = Deployment {
        paused: false,
        ..deployment.clone()
    };
    let digest = Sha256::digest(encode_value(&unpaused));
    u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"))
}

fn halt(error: RestoreError) -> Halt {
    let reason = describe(&error);
    match error {
        RestoreError::Changelog(_) | RestoreError::OtherWindows | RestoreError::OtherPlugin => Halt::Stop(reason),
        // The partition's new owner writes with a higher epoch. This node will see the change shortly.
        RestoreError::Fenced { .. } => Halt::Again(reason),
        RestoreError::Store(_) => Halt::Store(reason),
    }
}
