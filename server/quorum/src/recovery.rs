//! Offline repairs of a stopped node's part in the quorum. The caller holds the lock of the log directory.

use std::path::Path;

use metadata::Image;
use model::{ControllerEpoch, Offset, Timestamp, Uuid};
use raft::{Identity, Log, Mark, Recovery, StartError, Voter, VoterSet, recovery_records};
use storage::Disk;

use crate::identity_file;
use crate::metadata_log::{MetadataLog, MetadataLogOptions};
use crate::node::NodeError;

/// The epochs that a recovery skips. The old voters may have held elections that the survivor does not know of.
const EPOCHS_SKIPPED: i32 = 1000;

/// The metadata log of a node that may become the only voter of its quorum.
pub struct Survivor<D: Disk> {
    log: MetadataLog<D>,
    identity: Identity,
    epoch: ControllerEpoch,
    image: Image,
}

impl<D: Disk> Survivor<D> {
    /// Reads the whole log, including the records that are not known to be committed.
    ///
    /// # Errors
    /// If the log is unreadable or has no metadata.
    pub fn open(disk: D, log_directory: &Path, now: Timestamp) -> Result<Self, NodeError> {
        let identity = identity_file::read(&disk, log_directory)?;
        MetadataLog::check_exists(&disk, log_directory)?;
        let options = MetadataLogOptions::default();
        let (log, mut loaded) = MetadataLog::open(disk, log_directory, options, VoterSet::EMPTY, now)?;
        log.replay(&mut loaded.replay, Offset::MAX)?;
        let image = loaded.replay.image().clone();
        image.features.metadata_version().ok_or(NodeError::NoMetadataVersion)?;
        Ok(Survivor {
            epoch: loaded.quorum_state.epoch.max(log.end().epoch),
            log,
            identity,
            image,
        })
    }

    /// The metadata that a recovery keeps.
    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    #[must_use]
    pub fn voters(&self) -> &VoterSet {
        self.log.voters()
    }

    /// Makes `node` the only voter, under a mark with the new random `mark_id`. After a crash, it can be repeated.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn recover(mut self, mut node: Voter, mark_id: Uuid, now: Timestamp) -> Result<(), NodeError> {
        let epoch = self.epoch.get().checked_add(EPOCHS_SKIPPED);
        let epoch = ControllerEpoch::new(epoch.ok_or(StartError::EpochsUsedUp)?);
        let kept = self.log.end();
        let replaces = self.identity.mark.map_or(Uuid::ZERO, |mark| match mark.recovery {
            // That recovery has not reached this log.
            Some(earlier) if kept.epoch < earlier.epoch => earlier.replaces,
            _ => mark.id,
        });
        // The mark comes first. With it, the node takes no part in elections until the records follow.
        self.log.save_identity(&Identity {
            mark: Some(Mark {
                id: mark_id,
                recovery: Some(Recovery { replaces, kept, epoch }),
            }),
            is_reclaiming_vote: false,
            ..self.identity
        })?;
        node.key.directory = self.identity.directory.unwrap_or(node.key.directory);
        let records = recovery_records(&node, self.log.voters(), self.log.history().kraft_version());
        self.log.append_control(epoch, &records, now)?;
        Ok(self.log.close()?)
    }
}
