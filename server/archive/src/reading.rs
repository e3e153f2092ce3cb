//! Reads a point, to restore it or to verify it. Every object is checked against the checksum that names it.
//!
//! Nothing here writes to the store.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use model::checksum::crc32c;
use model::record_batch::{BatchHeader, Batches};
use model::{Arrivals, Timestamp};
use serde::{Deserialize, Serialize};
use storage::{AppendError, DeleteRecordsError, Disk, PartitionLog};

use crate::archived_log::{ArchivedLog, PartitionKey, Piece, PieceFile, PieceId, holes};
use crate::document::{self, DocumentError};
use crate::point::{Part, Point};
use crate::store::{Store, StoreError};

/// A log rolls its segments only between appends.
pub(crate) const APPEND_BYTES_MAX: usize = 1 << 20;
/// The offsets of a segment must fit its index.
pub(crate) const APPEND_OFFSETS_MAX: i64 = 1 << 30;
/// A verification counts further damaged objects without naming them.
const NAMED_DAMAGE_MAX: usize = 10_000;

/// What a point names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Contents {
    /// A Kafka snapshot.
    pub metadata: Bytes,
    pub logs: BTreeMap<PartitionKey, ArchivedLog>,
}

/// An object that is missing or has changed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("cannot use the object {object} of the archive: {problem}")]
pub struct Damage {
    pub object: String,
    pub problem: String,
    /// The leader of its partition can upload it again.
    pub piece: Option<PieceId>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Damaged(#[from] Damage),
    #[error(transparent)]
    Store(#[from] StoreError),
}

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("cannot append the archived records")]
    Append(#[from] AppendError),
    #[error("cannot set the log start offset")]
    LogStart(#[from] DeleteRecordsError),
    #[error("cannot write the log")]
    Io(#[from] io::Error),
}

/// How far the check of some points has come.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Verification {
    pub points: usize,
    pub pieces: u64,
    pub size_bytes: u64,
    pub damaged_objects: usize,
    pub damage: Vec<Damage>,
    /// The points that cannot be restored as a whole.
    pub damaged_points: Vec<crate::PointId>,
}

/// # Errors
/// If an object of the point itself is damaged, or the store fails.
pub async fn read_contents(store: &impl Store, point: &Point) -> Result<Contents, ReadError> {
    let metadata = read_metadata(store, point).await?;
    let mut logs = BTreeMap::new();
    for part in &point.parts {
        let found = read_logs(store, point, part).await?;
        logs.extend(found.into_iter().map(|log| (log.key(), log)));
    }
    Ok(Contents { metadata, logs })
}

/// Returns a Kafka snapshot.
///
/// # Errors
/// If it is damaged, or the store fails.
pub async fn read_metadata(store: &impl Store, point: &Point) -> Result<Bytes, ReadError> {
    read_part(store, point, &point.metadata).await
}

pub(crate) async fn read_logs(store: &impl Store, point: &Point, part: &Part) -> Result<Vec<ArchivedLog>, ReadError> {
    let content = read_part(store, point, part).await?;
    let name = || point.id.name_of(&part.file);
    let logs: Vec<ArchivedLog> = document::decode(&content).map_err(|error| Damage::of_document(name(), error))?;

    if logs
        .iter()
        .any(|log| !holes(&log.pieces, log.start..log.end()).is_empty())
    {
        return Err(Damage::corrupt(name()).into());
    }
    Ok(logs)
}

/// Fills an empty log. The caller syncs it, and records its log start offset.
///
/// # Errors
/// If a piece is damaged, or the store or the disk fails.
pub async fn restore_log<D: Disk>(
    store: &impl Store,
    archived: &ArchivedLog,
    log: &mut PartitionLog<D>,
    now: Timestamp,
) -> Result<(), RestoreError> {
    assert_eq!(
        log.log_start_offset(),
        log.log_end_offset(),
        "a restore fills an empty log"
    );
    if archived.pieces.is_empty() && archived.start != log.log_end_offset() {
        log.restart_at(archived.start, now, |_| Ok(()))?;
    }

    for (index, piece) in archived.pieces.iter().enumerate() {
        let (records, arrivals) = restore_piece(store, archived.key(), piece).await?;
        if index == 0 {
            log.restart_at(piece.base, now, |_| Ok(()))?;
        }

        let bytes_max = APPEND_BYTES_MAX.min(log.options().segment_size_bytes as usize);
        let mut rest = &records[..];
        while !rest.is_empty() {
            let (batches, after) = rest.split_at(first_append(rest, bytes_max)?);
            log.append_as_follower(batches, arrivals.as_slice(), now)?;
            rest = after;
        }
    }

    log.delete_records_before(archived.start, archived.end())?;
    Ok(())
}

/// The size of the leading batches that go into one append.
fn first_append(records: &[u8], bytes_max: usize) -> Result<usize, AppendError> {
    let base = BatchHeader::parse(records)?.first_offset();
    let mut size = 0;
    for batch in Batches::new(records) {
        let batch = batch?;
        let fits =
            size + batch.bytes().len() <= bytes_max && batch.header.last_offset().since(base) < APPEND_OFFSETS_MAX;
        if size > 0 && !fits {
            break;
        }
        size += batch.bytes().len();
    }
    Ok(size)
}

/// Returns the batches of a piece, and when they arrived.
///
/// # Errors
/// If the piece is damaged, or the store fails.
pub async fn restore_piece(
    store: &impl Store,
    key: PartitionKey,
    piece: &Piece,
) -> Result<(Bytes, Arrivals), ReadError> {
    let read = |file, checksum| read_checked(store, piece.name(key, file), checksum, Some(piece.id));

    let records = read(PieceFile::Records, piece.checksum).await?;
    let arrivals = match piece.arrivals_checksum {
        Some(checksum) => Some(read(PieceFile::Arrivals, checksum).await?),
        None => None,
    };
    Ok((records, Arrivals::from_wire(arrivals.as_ref())))
}

/// Reads every object of the points once. `report` sees the state after each piece.
///
/// # Errors
/// If the store fails.
pub async fn verify(
    store: &impl Store,
    points: &[Point],
    report: &mut (dyn FnMut(&Verification) + Send),
) -> Result<Verification, StoreError> {
    let mut state = Verification::default();
    let mut seen = BTreeSet::new();
    let mut damaged = BTreeSet::new();

    for point in points {
        let contents = state.note(read_contents(store, point).await)?;
        let mut is_sound = contents.is_some();

        for log in contents.iter().flat_map(|contents| contents.logs.values()) {
            for piece in &log.pieces {
                if seen.insert(piece.id) {
                    if state.note(restore_piece(store, log.key(), piece).await)?.is_none() {
                        damaged.insert(piece.id);
                    }
                    state.pieces += 1;
                    state.size_bytes += piece.size_bytes;
                    report(&state);
                }
                is_sound &= !damaged.contains(&piece.id);
            }
        }

        state.points += 1;
        state.damaged_points.extend((!is_sound).then_some(point.id));
    }
    Ok(state)
}

impl Verification {
    pub fn add(&mut self, damage: Damage) {
        self.damaged_objects += 1;
        if self.damage.len() < NAMED_DAMAGE_MAX {
            self.damage.push(damage);
        }
    }

    fn note<T>(&mut self, read: Result<T, ReadError>) -> Result<Option<T>, StoreError> {
        match read {
            Ok(found) => Ok(Some(found)),
            Err(ReadError::Store(error)) => Err(error),
            Err(ReadError::Damaged(damage)) => {
                self.add(damage);
                Ok(None)
            }
        }
    }
}

async fn read_part(store: &impl Store, point: &Point, part: &Part) -> Result<Bytes, ReadError> {
    read_checked(store, point.id.name_of(&part.file), part.checksum, None).await
}

async fn read_checked(
    store: &impl Store,
    name: String,
    checksum: u32,
    piece: Option<PieceId>,
) -> Result<Bytes, ReadError> {
    let damage = match store.get(&name).await? {
        Some(object) if crc32c(&object.content) == checksum => return Ok(object.content),
        Some(_) => Damage::corrupt(name),
        None => Damage::missing(name),
    };
    Err(Damage { piece, ..damage }.into())
}

impl Damage {
    pub(crate) fn missing(object: String) -> Self {
        Damage {
            object,
            problem: "it is missing".to_owned(),
            piece: None,
        }
    }

    pub(crate) fn corrupt(object: String) -> Self {
        Damage::of_document(object, DocumentError::Corrupt)
    }

    pub(crate) fn of_document(object: String, error: DocumentError) -> Self {
        Damage {
            object,
            problem: error.to_string(),
            piece: None,
        }
    }
}
