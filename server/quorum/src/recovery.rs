//! Offline repairs of a stopped node's part in the quorum. The caller holds the lock of the log directory.

use std::path::{Path, PathBuf};

use metadata::{Image, MetadataVersion, seal};
use model::{ControllerEpoch, Offset, Timestamp, Uuid};
use protocol::internal_records::metadata::{AbortTransactionRecord, MetadataRecord, ProducerIdsRecord};
use raft::{Identity, Log, Mark, Recovery, StartError, Voter, VoterSet, recovery_records};
use storage::Disk;

use crate::identity_file;
use crate::metadata_log::{MetadataLog, MetadataLogError, MetadataLogOptions, metadata_directory};
use crate::node::NodeError;

/// The epochs of the quorum and of each partition that a recovery skips.
pub(crate) const EPOCHS_SKIPPED: i32 = 1000;
/// The producer ids that a recovery skips: a million of the blocks that brokers get.
pub(crate) const PRODUCER_IDS_SKIPPED: i64 = 1_000_000_000;
const BATCH_RECORDS_MAX: usize = 1000;
/// Only the latest corrupt log is kept.
const CORRUPT_EXTENSION: &str = "corrupt";

/// The metadata log of a node that may become the only voter of its quorum.
pub struct Survivor<D: Disk> {
    log: MetadataLog<D>,
    identity: Identity,
    epoch: ControllerEpoch,
    image: Image,
    version: MetadataVersion,
    has_open_transaction: bool,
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
        let image = loaded.replay.settled();
        let version = image.features.metadata_version().ok_or(NodeError::NoMetadataVersion)?;
        Ok(Survivor {
            epoch: loaded.quorum_state.epoch.max(log.end().epoch),
            log,
            identity,
            image,
            version,
            has_open_transaction: loaded.replay.open_transaction().is_some(),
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
        let mark = self.identity.mark;
        // An earlier recovery may not have reached this log.
        let unfinished = mark.and_then(|mark| mark.recovery).filter(|it| kept.epoch < it.epoch);
        let replaces = unfinished.map_or(mark.map_or(Uuid::ZERO, |mark| mark.id), |it| it.replaces);
        let follows_fork = self.identity.has_met_fork || unfinished.is_some_and(|it| it.follows_fork);
        // The mark comes first. With it, the node takes no part in elections until the records follow.
        self.log.save_identity(&Identity {
            mark: Some(Mark {
                id: mark_id,
                recovery: Some(Recovery {
                    replaces,
                    kept,
                    epoch,
                    follows_fork,
                }),
            }),
            is_reclaiming_vote: false,
            has_met_fork: false,
            ..self.identity
        })?;
        node.key.directory = self.identity.directory.unwrap_or(node.key.directory);
        let records = recovery_records(&node, self.log.voters(), self.log.history().kraft_version());
        self.log.append_control(epoch, &records, now)?;
        let abort = self
            .has_open_transaction
            .then(|| AbortTransactionRecord::default().into());
        let records = abort.into_iter().chain(skipping_records(&self.image));
        let sealed: Result<Vec<_>, _> = records.map(|record| seal(record, self.version)).collect();
        for batch in sealed.map_err(NodeError::Record)?.chunks(BATCH_RECORDS_MAX) {
            // A power failure during a write of several batches can leave a gap, which looks like corruption.
            if let Some(sync) = self.log.begin_sync() {
                self.log.synced(sync.run())?;
            }
            self.log.append_data(epoch, batch, now)?;
        }
        Ok(self.log.close()?)
    }
}

/// The lost metadata may have handed out further producer ids and leader epochs, which clients and partitions still have.
/// With a producer id that is used again, new records would be dropped as duplicates. With a leader epoch that is used
/// again, replicas would not notice that their logs differ.
fn skipping_records(image: &Image) -> impl Iterator<Item = MetadataRecord> {
    let producer_ids = ProducerIdsRecord {
        broker_id: -1,
        broker_epoch: -1,
        next_producer_id: image.next_producer_id.unwrap_or(0).saturating_add(PRODUCER_IDS_SKIPPED),
        ..ProducerIdsRecord::default()
    };
    let partitions = image.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|(index, partition)| {
            let mut record = partition.to_record(topic.id, *index);
            record.leader_epoch = record.leader_epoch.saturating_add(EPOCHS_SKIPPED);
            record.partition_epoch = record.partition_epoch.saturating_add(EPOCHS_SKIPPED);
            record.into()
        })
    });
    partitions.chain([producer_ids.into()])
}

/// Sets a corrupt metadata log aside, so that the node copies it from the leader. The node becomes the new replica
/// `replica_id`, because it no longer has the records and votes that it has promised. Returns where the log is now.
///
/// # Errors
/// If the disk fails.
pub fn discard_log<D: Disk>(disk: &D, log_directory: &Path, replica_id: Uuid) -> Result<PathBuf, NodeError> {
    // The id changes first, so that no crash leaves an empty log with the old one.
    let identity = Identity {
        directory: Some(replica_id),
        ..identity_file::read(disk, log_directory)?
    };
    identity_file::write(disk, log_directory, &identity)?;
    let directory = metadata_directory(log_directory);
    let aside = directory.with_extension(CORRUPT_EXTENSION);
    let replace = || {
        if disk.list(&directory).is_ok() {
            if disk.list(&aside).is_ok() {
                disk.remove_directory(&aside)?;
            }
            disk.rename(&directory, &aside)?;
        }
        disk.create_directory(&directory)?;
        disk.sync_directory(log_directory)
    };
    replace().map_err(MetadataLogError::io("cannot set the metadata log aside"))?;
    Ok(aside)
}
