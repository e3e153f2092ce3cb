//! Restores a task from its changelog.
//!
//! Records are applied in log order, from the start or from the end of the local store. Each commit starts with its
//! progress record. Commits from a fenced owner (a lower epoch after a higher one) are skipped.

use deployment::stage::StageSteps;
use deployment::tally::{Tally, TaskPartition};
use model::Offset;

use super::aligned::Aggregation;
use super::busy_keys::BusyKeys;
use super::cache::Cache;
use super::commit::Uncommitted;
use super::delayer::Delayer;
use super::entries::Entries;
use super::entry_format::Stored;
use super::idle::Idle;
use super::operator::{Core, Operator, Plugin};
use super::schedule::Schedule;
use super::sort::Sorter;
use super::stage::{NoState, Staging};
use super::stepwise::Stepwise;
use super::transform::Transforming;
use super::{Calls, Task, TaskOptions, TaskState};
use crate::changelog::{ChangelogError, ChangelogKey, ChangelogRecord, ENTRY, PaneState, Progress, TaskEpoch};
use crate::definition::Definition;
use crate::store::{Store, StoreError};

/// Why a task cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("the changelog cannot be read")]
    Changelog(#[from] ChangelogError),
    #[error(
        "the changelog was written with different window, join, table, grace or emit settings; the new settings need \
         a new changelog"
    )]
    OtherWindows,
    #[error("the plugin is not of the kind that the processor needs")]
    OtherPlugin,
    #[error("the task is fenced: its epoch is {}, but the changelog is at epoch {}", mine.get(), theirs.get())]
    Fenced { mine: TaskEpoch, theirs: TaskEpoch },
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A task that is being restored.
pub struct Restoration {
    options: TaskOptions,
    store: Box<dyn Store>,
    progress: Option<Progress>,
    /// The records that follow are those of a fenced owner.
    skipping: bool,
    /// Whether the task has never run.
    is_new: bool,
}

impl Restoration {
    /// Whether a task must take over the transactional id before it restores, which ends the open transaction of its
    /// predecessor. `last_writer` is the epoch of the last commit, if a transactional task has written that.
    ///
    /// A task that is already fenced must not. It would fence its successor at each retry.
    #[must_use]
    pub fn must_fence(options: &TaskOptions, last_writer: Option<TaskEpoch>) -> bool {
        last_writer.map_or(options.is_transactional, |theirs| theirs <= options.epoch)
    }

    /// `store` must be empty or hold a prefix of the same changelog.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn new(options: TaskOptions, store: Box<dyn Store>) -> Result<Self, RestoreError> {
        let progress = store.get(&ChangelogKey::Progress.encode())?;
        let progress = progress.map(Progress::decode).transpose()?;
        Ok(Restoration {
            options,
            store,
            is_new: progress.is_none(),
            progress,
            skipping: false,
        })
    }

    /// Applies the first record of a new changelog, which the caller has just written.
    ///
    /// # Errors
    /// See [`Restoration::apply`].
    pub fn begin(&mut self, record: ChangelogRecord) -> Result<(), RestoreError> {
        self.apply(record)?;
        self.is_new = true;
        Ok(())
    }

    /// Applies the next changelog record.
    ///
    /// # Errors
    /// If the record is invalid or the store fails.
    pub fn apply(&mut self, record: ChangelogRecord) -> Result<(), RestoreError> {
        match ChangelogKey::decode(record.key.clone())? {
            ChangelogKey::Progress => {
                let value = record.value.clone().ok_or(ChangelogError::NoProgress)?;
                let progress = Progress::decode(value)?;
                self.skipping = self
                    .progress
                    .as_ref()
                    .is_some_and(|latest| progress.epoch < latest.epoch);
                if !self.skipping {
                    (self.progress, self.is_new) = (Some(progress), false);
                }
            }
            ChangelogKey::Pane { .. } => {
                record.value.as_deref().map(PaneState::decode).transpose()?;
            }
            ChangelogKey::Entry(key) => {
                record
                    .value
                    .clone()
                    .filter(|_| key[0] == ENTRY)
                    .map(Stored::decode)
                    .transpose()?;
            }
        }
        if !self.skipping {
            self.store.apply(std::slice::from_ref(&record))?;
        }
        Ok(())
    }

    /// The changelog ends at `changelog_end` and everything up to there was applied.
    ///
    /// # Errors
    /// If the store cannot write it.
    pub fn committed(&mut self, changelog_end: Offset) -> Result<(), RestoreError> {
        Ok(self.store.committed(changelog_end)?)
    }

    /// # Errors
    /// If the changelog has a different definition or a later epoch, or the plugin does not fit.
    pub fn finish(self, plugin: Plugin) -> Result<Task, RestoreError> {
        self.finish_with(plugin, StageSteps::default())
    }

    /// Like [`Restoration::finish`], with the steps of the task's stage.
    ///
    /// # Errors
    /// Also if the stage has steps that are missing here.
    pub fn finish_with(self, plugin: Plugin, steps: StageSteps) -> Result<Task, RestoreError> {
        let Restoration {
            options,
            store,
            progress,
            is_new,
            ..
        } = self;
        let initial = || Progress::initial(&options, vec![options.start; options.definition.inputs()]);
        let progress = progress.unwrap_or_else(initial).adopted_by(&options);
        let mut progress = progress.ok_or(RestoreError::OtherWindows)?;
        if progress.epoch > options.epoch {
            return Err(RestoreError::Fenced {
                mine: options.epoch,
                theirs: progress.epoch,
            });
        }
        let cursor = (progress.positions[0], progress.stage.as_deref());
        let stage = options
            .stage
            .as_ref()
            .map(|it| Staging::restore(&options, it, steps, cursor));
        let stage = stage.transpose()?.map(Box::new);
        let mut tally = restored_tally(&mut progress, stage.as_deref(), is_new);
        // A longer grace period has moved stream time.
        tally.withheld_time.take_if(|time| Some(*time) <= progress.stream_time);
        tally.set_revision(options.revision);
        tally.set_settings(options.settings, progress.stream_time);
        if progress.revision != options.revision {
            // The count stays, so a revision that is still wrong is reported at its first rejection.
            progress.rejections.last_reason = None;
        }
        let is_inherited = progress.epoch < options.epoch || (options.is_transactional && !is_new);
        let mut core = Core {
            cache: Cache::new(options.hash_key),
            entries: Entries::restored(store, options.cache_bytes / 2)?,
            busy_keys: BusyKeys::default(),
            uncommitted: Uncommitted::default(),
            schedule: Schedule::default(),
            buffered_tombstone_bytes: 0,
            stream_time: progress.stream_time,
            positions: progress.positions,
            last_row: None,
            emitted_below: progress.emitted_below,
            has_unemitted_entries: false,
            owes_deletions: false,
            counters: progress.counters,
            stored_time: progress.stream_time.max(tally.withheld_time),
            withholds_time: stage.is_some(),
            permits: Default::default(),
            closed_time: progress.stream_time,
            tally,
            gaps: Vec::new(),
            arrivals: Default::default(),
            recent_lookups: Default::default(),
            delays: Default::default(),
            rows_since_start: [0; 2],
            late_keys: Default::default(),
            task_partition: TaskPartition {
                index: options.partition,
                count: 0,
            },
            reopening: None,
            rejections: progress.rejections,
            has_changed_keys: false,
            wall_clock: None,
            calls: Calls::default(),
            call_rows: usize::MAX,
            stage,
            options,
        };
        core.set_flushed(core.tally.is_flushed);
        Ok(Task {
            operator: operator(core, plugin).ok_or(RestoreError::OtherPlugin)?,
            is_inherited,
            idle: Idle::default(),
            rejected_results: Vec::new(),
            attempt: 0,
            waits: 0,
            state: TaskState::Running,
        })
    }
}

/// `None` if the plugin does not fit.
fn operator(core: Core, plugin: Plugin) -> Option<Box<dyn Operator>> {
    if let Some(grace_ms) = core.options.sort_grace_ms() {
        return Some(Box::new(Sorter::new(core, grace_ms)));
    }
    if core.options.delays() {
        return Some(Box::new(Delayer::new(core)));
    }

    let has_no_state = core.stage.as_deref().is_some_and(|stage| !stage.has_state());
    let plugin = match plugin {
        Plugin::None if has_no_state => Plugin::Transform(Box::new(NoState)),
        other => other,
    };
    let operator: Box<dyn Operator> = match (&core.options.definition, plugin) {
        (&Definition::Aligned(rules), Plugin::Aggregator(plugin)) => Box::new(Aggregation::new(core, rules, plugin)),
        (Definition::Transform, Plugin::Transform(plugin)) => Box::new(Transforming::new(core, plugin)),
        (_, plugin) => Box::new(Stepwise::new(core, plugin)?),
    };
    Some(operator)
}

fn restored_tally(progress: &mut Progress, stage: Option<&Staging>, is_new: bool) -> Tally {
    let Some(mut tally) = progress.tally.take() else {
        let it = progress.counters;
        return Tally::estimate(it.processed, it.late_rows, it.null_keys, it.rejected);
    };
    // The repeats of an earlier crash are still in the output.
    if !tally.is_flushed && !is_new && tally.repeated_from.is_empty() {
        let positions = stage.map_or(&progress.positions[..], Staging::positions);
        tally.repeated_from = positions.iter().map(|it| it.get()).collect();
    }
    tally
}
