//! Restores a task from its changelog.
//!
//! Records are applied in log order, from the start or from the end of the local store. Each commit starts with its
//! progress record. Commits from a fenced owner (a lower epoch after a higher one) are skipped.

use model::{Offset, Timestamp};
use plugin::WindowAggregator;

use super::cache::Cache;
use super::commit::Uncommitted;
use super::schedule::Schedule;
use super::updates::Emission;
use super::{Calls, Counters, Task, TaskOptions, TaskState};
use crate::changelog::{ChangelogError, ChangelogKey, ChangelogRecord, PaneState, Progress, TaskEpoch, pane_bound};
use crate::emit::Emit;
use crate::store::{Store, StoreError};
use crate::watermark::Watermark;

/// Why a task cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("the changelog cannot be read")]
    Changelog(#[from] ChangelogError),
    #[error(
        "the changelog was written with different window, grace or emit settings; the new settings need a new \
         changelog"
    )]
    OtherWindows,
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
}

impl Restoration {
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
            progress,
            skipping: false,
        })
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
                    self.progress = Some(progress);
                }
            }
            ChangelogKey::Pane { .. } => {
                record.value.as_deref().map(PaneState::decode).transpose()?;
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
    /// If the changelog has different window settings or a later epoch.
    pub fn finish(self, aggregator: Box<dyn WindowAggregator>) -> Result<Task, RestoreError> {
        let Restoration {
            options,
            store,
            mut progress,
            ..
        } = self;
        if let Some(progress) = &mut progress {
            if progress.revision != options.revision {
                // The count stays, so a revision that is still wrong is reported at its first rejection.
                progress.rejections.last_reason = None;
            }
            let theirs = (progress.windows, progress.grace_ms, progress.emit);
            if theirs != (options.windows(), options.grace_ms(), options.emit) {
                return Err(RestoreError::OtherWindows);
            }
            if progress.epoch > options.epoch {
                return Err(RestoreError::Fenced {
                    mine: options.epoch,
                    theirs: progress.epoch,
                });
            }
        }
        let stream_time = progress.as_ref().and_then(|progress| progress.stream_time);
        let position = progress.as_ref().map_or(options.start, |progress| progress.position);
        let emitted_below = progress.as_ref().map_or(position, |progress| progress.emitted_below);
        let first_pane = pane_bound(Timestamp::from_millis(0));
        let owes_updates = options.emit == Emit::Interval && emitted_below < position;
        Ok(Task {
            cache: Cache::new(options.hash_key),
            uncommitted: Uncommitted::default(),
            schedule: Schedule::default(),
            emission: owes_updates.then(|| Emission::Stored(first_pane.clone())),
            emitted_below,
            is_inherited: progress.as_ref().is_some_and(|progress| progress.epoch < options.epoch),
            advances: Vec::new(),
            buffered_tombstone_bytes: 0,
            closed_below: first_pane,
            watermark: Watermark::new(stream_time, options.grace_ms()),
            position,
            counters: progress
                .as_ref()
                .map_or_else(Counters::default, |progress| progress.counters),
            rejections: progress.map(|progress| progress.rejections).unwrap_or_default(),
            has_changed_keys: false,
            wall_clock: None,
            options,
            aggregator,
            store,
            calls: Calls::default(),
            attempt: 0,
            state: TaskState::Running,
        })
    }
}
