//! Founds a new cluster on the metadata of a backup point.
//!
//! Each node is restored alone, and asks no other. So all that the nodes must agree on is derived from the point and from
//! [`Request::seed`]: the metadata, the mark, and one directory id for each node. That id is the key of a voter, and the directory of
//! all replicas of a broker. A node that has not been restored lacks it, and so can neither vote nor lead with its empty disk.
//!
//! Only the first voters get a snapshot. The other nodes copy it from the leader.

mod image;
#[cfg(test)]
pub(crate) mod tests;
mod voters;

use std::path::Path;

use bytes::Bytes;
use metadata::{Image, ReplayError};
use model::record_batch::BatchHeader;
use model::{BrokerId, ControllerEpoch, DirectoryId, LeaderEpoch, Offset, Uuid};
use raft::{Identity, KRaftVersion, Mark, ReplicaKey, SnapshotId, Voter, VoterSet};
use sha2::{Digest, Sha256};
use storage::Disk;

pub use self::voters::{LocalNode, Seat};
use crate::identity_file;
use crate::metadata_log::{MetadataLogError, metadata_directory};
use crate::recovery::EPOCHS_SKIPPED;
use crate::snapshot_file::{self, Frame, SnapshotError};

pub struct Request<'a> {
    /// From [`crate::encode_snapshot`].
    pub snapshot: &'a Bytes,
    /// It is the same on all nodes of one restore, and differs from that of any other.
    pub seed: &'a str,
    /// The node that gets every partition.
    pub single_node: Option<BrokerId>,
}

/// The metadata with which a restored cluster starts.
pub struct Founding {
    mark: Uuid,
    single_node: Option<BrokerId>,
    original: Image,
    image: Image,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    #[error("the records of the metadata do not fit together")]
    Replay(#[from] ReplayError),
    #[error("the metadata has no metadata.version")]
    NoMetadataVersion,
    #[error("the backup names no controller: list the voters in controller.quorum.voters")]
    NoFounder,
    #[error(
        "this node names no other controller, but node {0} is to found the quorum: list the voters in controller.quorum.voters, or \
         use --single-node"
    )]
    OtherFounder(BrokerId),
    #[error(transparent)]
    Log(#[from] MetadataLogError),
}

/// The metadata of a backup point, as it was.
///
/// # Errors
/// If the snapshot is invalid, or needs a later release.
pub fn decode_snapshot(snapshot: &Bytes) -> Result<Image, Error> {
    let contents = snapshot_file::decode(snapshot, SnapshotId::BOOTSTRAP)?;
    Ok(image::replayed(contents.records)?)
}

impl Founding {
    /// # Errors
    /// If the snapshot is invalid, or needs a later release.
    pub fn new(request: &Request<'_>) -> Result<Self, Error> {
        let contents = snapshot_file::decode(request.snapshot, SnapshotId::BOOTSTRAP)?;
        let original = image::replayed(contents.records)?;
        original.features.metadata_version().ok_or(Error::NoMetadataVersion)?;

        let mark = derive(request.seed);
        let mut image = image::restored(&original, request.single_node, &|id| directory_of(mark, id))?;

        // The epoch of a new registration is its offset, and must be above those in the snapshot.
        let broker_epochs = original.cluster.brokers.values().map(|broker| broker.epoch.get());
        image.end_offset = Offset::new(broker_epochs.max().unwrap_or(0).saturating_add(1));
        let header = BatchHeader::parse(request.snapshot).ok();
        let epoch = header
            .and_then(|header| header.leader_epoch())
            .map_or(0, LeaderEpoch::get);
        image.epoch = ControllerEpoch::new(epoch.saturating_add(EPOCHS_SKIPPED));
        image.last_timestamp = contents.last_timestamp;

        Ok(Founding {
            mark,
            single_node: request.single_node,
            original,
            image,
        })
    }

    #[must_use]
    pub fn mark(&self) -> Uuid {
        self.mark
    }

    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// The id that the first of a node's `log.dirs` must get. A broker reports the true directory of each replica when it starts.
    #[must_use]
    pub fn directory_of(&self, node: BrokerId) -> DirectoryId {
        directory_of(self.mark, node)
    }

    /// The dynamic keys of brokers that the restored cluster lacks, apart from throttles.
    #[must_use]
    pub fn dropped_keys(&self) -> Vec<String> {
        image::dropped_keys(&self.original)
    }

    /// Writes a node's part of the quorum to the formatted directory of its metadata log, which has the id `directory_id`.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write<D: Disk>(
        &self,
        disk: &D,
        (log_directory, directory_id): (&Path, DirectoryId),
        node: BrokerId,
        seat: &Seat,
    ) -> Result<(), Error> {
        let directory = metadata_directory(log_directory);
        let created = disk.create_directory(&directory);
        created.map_err(MetadataLogError::io("cannot create the metadata log directory"))?;

        let mut identity = Identity {
            mark: Some(Mark {
                id: self.mark,
                recovery: None,
            }),
            is_reclaiming_vote: matches!(seat, Seat::Joining { .. }),
            ..Identity::default()
        };
        if let Seat::Voter(voters) = seat {
            identity.directory = Some(self.directory_of(node)).filter(|key| *key != directory_id);
            self.write_snapshot(disk, &directory, voters)?;
        }

        // This also syncs the new directory's entry.
        Ok(identity_file::write(disk, log_directory, &identity)?)
    }

    fn write_snapshot<D: Disk>(&self, disk: &D, directory: &Path, voters: &VoterSet) -> Result<u64, SnapshotError> {
        let image = &self.image;
        let frame = Frame {
            id: SnapshotId {
                end_offset: image.end_offset,
                epoch: image.epoch,
            },
            last_timestamp: image.last_timestamp,
            kraft_version: KRaftVersion::Dynamic,
            voters,
            now: image.last_timestamp,
        };
        let version = image.features.metadata_version_or_latest();
        snapshot_file::write(disk, directory, &frame, image.records(), version)
    }

    fn voter(&self, id: BrokerId, endpoints: Vec<raft::VoterEndpoint>) -> Voter {
        let directory = self.directory_of(id);
        Voter::new(ReplicaKey { id, directory }, endpoints)
    }
}

fn directory_of(mark: Uuid, node: BrokerId) -> DirectoryId {
    derive(&format!("{mark} {node}"))
}

fn derive(text: &str) -> Uuid {
    let hashes = (0..=u8::MAX).map(|round| {
        let hash = Sha256::new().chain_update([round]).chain_update(text).finalize();
        *hash.first_chunk().expect("the hash is longer than an id")
    });
    Uuid::from_entropy(hashes).expect("nearly every hash is a valid id")
}
