//! A partition's log in the archive: a list of pieces.
//!
//! ```text
//!          start
//! |── piece ─┼──|──── piece ────|─ piece ─|
//! base          end = base                end
//! ```
//! Pieces are in offset order and never overlap, and no batch crosses their bounds. The first can begin before the log start offset.

use std::fmt;
use std::ops::Range;

use model::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use serde::{Deserialize, Serialize};

use crate::document::plain;

pub(crate) const LOGS_FOLDER: &str = "logs";

pub type PartitionKey = (TopicId, PartitionIndex);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ArchivedLog {
    #[serde(with = "plain")]
    pub topic: TopicName,
    #[serde(with = "plain")]
    pub topic_id: TopicId,
    #[serde(with = "plain")]
    pub partition: PartitionIndex,
    #[serde(with = "plain")]
    pub start: Offset,
    /// Whether compaction may have removed records from the pieces.
    pub has_gaps: bool,
    pub pieces: Vec<Piece>,
}

/// Consecutive batches of a log, as one object.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(into = "StoredPiece", try_from = "StoredPiece")]
pub struct Piece {
    pub base: Offset,
    pub end: Offset,
    /// The leader epoch of the last record. Two logs that have the same epoch at the same offset are equal up to there.
    pub epoch: Option<LeaderEpoch>,
    pub id: PieceId,
    pub size_bytes: u64,
    pub checksum: u32,
    /// That of the object with the arrival times, if there is one.
    pub arrivals_checksum: Option<u32>,
}

/// Random, so that no two writers use the same name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct PieceId(pub(crate) u64);

/// The fields of a [`Piece`] in their order. Every point lists every piece, so their names are left out.
type StoredPiece = (i64, i64, i32, u64, u64, u32, Option<u32>);

impl ArchivedLog {
    pub(crate) fn empty(topic: TopicName, (topic_id, partition): PartitionKey) -> Self {
        ArchivedLog {
            topic,
            topic_id,
            partition,
            start: Offset::ZERO,
            has_gaps: false,
            pieces: Vec::new(),
        }
    }

    #[must_use]
    pub fn key(&self) -> PartitionKey {
        (self.topic_id, self.partition)
    }

    #[must_use]
    pub fn name(&self) -> TopicPartition {
        self.topic.partition(self.partition)
    }

    #[must_use]
    pub fn end(&self) -> Offset {
        self.pieces.last().map_or(self.start, |piece| piece.end)
    }

    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.size_bytes).sum()
    }

    /// Drops the pieces after the first hole. Only a manifest has holes, while its writer fills them.
    pub(crate) fn without_holes(mut self) -> Self {
        let joined = self.pieces.windows(2).take_while(|pair| pair[0].end == pair[1].base);
        self.pieces.truncate(joined.count() + 1);
        self.start = self
            .pieces
            .first()
            .map_or(self.start, |first| first.base.max(self.start));
        self
    }
}

/// The ranges of `wanted` that none of the pieces covers.
pub(crate) fn holes(pieces: &[Piece], wanted: Range<Offset>) -> Vec<Range<Offset>> {
    let starts = std::iter::once(wanted.start).chain(pieces.iter().map(|piece| piece.end));
    let ends = pieces.iter().map(|piece| piece.base).chain([wanted.end]);
    let ranges = starts.zip(ends).map(|(start, end)| start..end);
    ranges.filter(|range| !range.is_empty()).collect()
}

pub(crate) fn folder_of((topic_id, partition): PartitionKey) -> String {
    format!("{LOGS_FOLDER}/{topic_id}/{partition}")
}

/// The partition and the file name of an object below [`LOGS_FOLDER`].
pub(crate) fn split_name(name: &str) -> Option<(PartitionKey, &str)> {
    let (topic_id, rest) = name.strip_prefix(LOGS_FOLDER)?.strip_prefix('/')?.split_once('/')?;
    let (partition, file) = rest.split_once('/')?;
    let key = (
        topic_id.parse().ok()?,
        PartitionIndex::from_wire(partition.parse().ok()?)?,
    );
    Some((key, file))
}

/// The two objects of a piece.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum PieceFile {
    Records,
    Arrivals,
}

impl PieceFile {
    fn extension(self) -> &'static str {
        match self {
            PieceFile::Records => "log",
            PieceFile::Arrivals => "meta",
        }
    }

    /// `None` for a file name that no writer makes.
    pub(crate) fn parse(file: &str) -> Option<(PieceId, Self)> {
        let (stem, extension) = file.rsplit_once('.')?;
        let mut kinds = [PieceFile::Records, PieceFile::Arrivals].into_iter();
        let kind = kinds.find(|kind| kind.extension() == extension)?;

        let (_, id) = stem.rsplit_once('-').filter(|(_, id)| id.len() == 16)?;
        Some((PieceId(u64::from_str_radix(id, 16).ok()?), kind))
    }
}

impl Piece {
    pub(crate) fn name(&self, key: PartitionKey, file: PieceFile) -> String {
        let folder = folder_of(key);
        let extension = file.extension();
        let base = self.base.get();
        let end = self.end.get();
        let epoch = self.epoch.unwrap_or_default();
        format!("{folder}/{base:020}-{end:020}-{epoch}-{}.{extension}", self.id)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = PieceFile> + use<> {
        let arrivals = self.arrivals_checksum.map(|_| PieceFile::Arrivals);
        std::iter::once(PieceFile::Records).chain(arrivals)
    }
}

impl fmt::Display for PieceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl From<Piece> for StoredPiece {
    fn from(piece: Piece) -> Self {
        (
            piece.base.get(),
            piece.end.get(),
            piece.epoch.map_or(-1, LeaderEpoch::get),
            piece.id.0,
            piece.size_bytes,
            piece.checksum,
            piece.arrivals_checksum,
        )
    }
}

impl TryFrom<StoredPiece> for Piece {
    type Error = &'static str;

    fn try_from(
        (base, end, epoch, id, size_bytes, checksum, arrivals_checksum): StoredPiece,
    ) -> Result<Self, Self::Error> {
        let base = Offset::from_wire(base).filter(|base| base.get() < end);
        Ok(Piece {
            base: base.ok_or("a piece has no offsets")?,
            end: Offset::new(end),
            epoch: LeaderEpoch::from_wire(epoch),
            id: PieceId(id),
            size_bytes,
            checksum,
            arrivals_checksum,
        })
    }
}
