//! Reads the metadata of a stopped node without modifying it: the newest snapshot and the log after it.

use std::io;
use std::path::Path;

use bytes::Bytes;
use metadata::{Image, Replay};
use model::record_batch::Batches;
use model::{ControllerEpoch, Offset, Uuid};
use raft::{KRaftVersion, QuorumState, ReplicaKey, Voter, VoterHistory, VoterSet};
use storage::disk::{Disk, read_file_if_there};
use storage::inspect::{BatchFile, ReadBatchError, Step};

use crate::metadata_log::{
    MetadataLogError, QUORUM_STATE, QUORUM_STATE_BYTES_MAX, metadata_directory, note_voters, replay_batch,
    replay_snapshot,
};
use crate::snapshot_file;

const LOG_SUFFIX: &str = ".log";

/// The state at the end of a node's metadata log.
#[derive(Clone, Debug)]
pub struct SourceMetadata {
    pub image: Image,
    pub kraft_version: KRaftVersion,
    /// Has no endpoints or directory ids if the voters come from the configuration.
    pub voters: VoterSet,
    /// The last epoch that the node has seen.
    pub epoch: ControllerEpoch,
}

/// Reads the metadata log in `log_directory`.
///
/// # Errors
/// If the log is missing, is corrupt or holds records that this version does not support.
pub(super) fn read<D: Disk>(disk: &D, log_directory: &Path) -> Result<SourceMetadata, MetadataLogError> {
    let directory = metadata_directory(log_directory);
    let io = MetadataLogError::io;
    let entries = match disk.list(&directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(MetadataLogError::NotFormatted),
        entries => entries.map_err(io("cannot list the metadata log directory"))?,
    };
    let newest = snapshot_file::among(&entries).last().copied();
    let bytes = read_file_if_there(disk, &directory.join(QUORUM_STATE), QUORUM_STATE_BYTES_MAX);
    let bytes = bytes.map_err(io("cannot read quorum-state"))?;
    let text = bytes.as_deref().map(String::from_utf8_lossy);
    let quorum_state = text.as_deref().map(QuorumState::parse).transpose()?.unwrap_or_default();
    let mut loaded = Loaded::default();
    if let Some(id) = newest {
        let contents = snapshot_file::read(disk, &directory, id)?;
        loaded.replay = replay_snapshot(id, &contents)?;
        loaded.history = VoterHistory::new(contents.quorum);
    }
    let snapshot_end = loaded.replay.image().end_offset;
    let mut logs: Vec<&str> = entries
        .iter()
        .map(|entry| entry.name.as_str())
        .filter(|name| name.ends_with(LOG_SUFFIX))
        .collect();
    // File names hold the base offset padded to twenty digits, so they sort by offset.
    logs.sort_unstable();
    for name in logs {
        read_log(disk, &directory.join(name), snapshot_end, &mut loaded)?;
    }
    let image = loaded.replay.settled();
    let static_voters = text
        .as_deref()
        .map(QuorumState::static_voters)
        .transpose()?
        .unwrap_or_default();
    let voters = match loaded.history.voters_at(Offset::MAX) {
        Some(voters) => voters.clone(),
        None => VoterSet::new(static_voters.into_iter().map(|id| {
            let directory = Uuid::ZERO;
            Voter::new(ReplicaKey { id, directory }, Vec::new())
        })),
    };
    Ok(SourceMetadata {
        epoch: quorum_state.epoch.max(image.epoch),
        kraft_version: loaded.history.kraft_version(),
        voters,
        image,
    })
}

/// The state after the records read so far.
#[derive(Default)]
struct Loaded {
    replay: Replay,
    history: VoterHistory,
    /// The next expected offset, or `None` before the first segment.
    next: Option<Offset>,
}

/// Reads one segment. The snapshot covers all records below `snapshot_end`.
fn read_log<D: Disk>(disk: &D, path: &Path, snapshot_end: Offset, loaded: &mut Loaded) -> Result<(), MetadataLogError> {
    let file =
        BatchFile::open(disk, path).map_err(MetadataLogError::io("cannot open a segment of the metadata log"))?;
    if loaded.next.is_none() && file.base_offset() > snapshot_end {
        return Err(MetadataLogError::Gap {
            log_start: file.base_offset(),
            snapshot_end,
        });
    }
    loaded.next.get_or_insert(file.base_offset());
    file.walk(0, |step| {
        let next = loaded.next.unwrap_or_default();
        let damaged = |to| Walk(MetadataLogError::Damaged { from: next, to });
        let batch = match step {
            Step::Batch(batch) if batch.is_sound && batch.header.first_offset() == next => batch,
            Step::Batch(batch) => return Err(damaged(batch.header.next_offset())),
            Step::Unreadable(_) => return Err(damaged(next.plus(1))),
        };
        let bytes: Bytes = file.read(&batch).map_err(|error| match error {
            ReadBatchError::Io(error) => Walk::from(error),
            ReadBatchError::TooLarge { .. } => damaged(batch.header.next_offset()),
        })?;
        for one in Batches::new(&bytes) {
            let one = one.map_err(|error| Walk(MetadataLogError::Batch { offset: next, error }))?;
            if one.header.next_offset() > snapshot_end {
                note_voters(&bytes, &one, &mut loaded.history).map_err(Walk)?;
                replay_batch(&bytes, &one, &mut loaded.replay).map_err(Walk)?;
            }
        }
        loaded.next = Some(batch.header.next_offset());
        Ok(true)
    })
    .map_err(|Walk(error)| error)
}

/// An error that ends the scan of a file.
struct Walk(MetadataLogError);

impl From<io::Error> for Walk {
    fn from(error: io::Error) -> Self {
        Walk(MetadataLogError::io("cannot read the metadata log")(error))
    }
}
