//! Brings the archive of one partition up to a moment of its leader's log.
//!
//! ```text
//! read the manifest ──► keep the pieces that still fit ──► for each hole: upload a piece, then name it in the manifest
//! ```
//! - A leader relies on a list only after it has written that list under its own epoch. An earlier leader's write then fails.
//! - A compacted log is named only when its copy is whole, because a part of it can lack the records that caused its gaps.
//! - The caller gives a writer its cuts in their order, one at a time. An upload may be dropped at any time.

mod plan;

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use model::checksum::crc32c;
use model::{Arrivals, LeaderEpoch, Offset, Timestamp, TopicName};
use storage::{Disk, PinnedLog};

use crate::archived_log::{ArchivedLog, PartitionKey, Piece, PieceFile, PieceId, holes};
use crate::document::{self, DocumentError};
use crate::host::{Host, TRIES_MAX, back_off, create, is_overdue};
use crate::manifest::{self, Manifest};
use crate::store::{Condition, StoreError};

const READ_BYTES_MAX: usize = 1 << 20;

/// A leader's committed records at one moment.
pub struct Cut<D: Disk> {
    pub topic: TopicName,
    pub key: PartitionKey,
    pub leader_epoch: LeaderEpoch,
    /// The end of some metadata that has the topic.
    pub metadata_offset: Offset,
    pub log: PinnedLog<D>,
}

#[derive(Debug, thiserror::Error)]
pub enum UploadError {
    #[error("the leader of epoch {0} has taken over its archive")]
    Fenced(LeaderEpoch),
    #[error(transparent)]
    Log(#[from] storage::ReadError),
    #[error("cannot read its manifest")]
    Manifest(#[source] DocumentError),
    #[error("another writer keeps changing its manifest")]
    Conflict,
    #[error("the upload of a piece took too long")]
    Overdue,
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl UploadError {
    /// Whether the other partitions of a broker would fail in the same way.
    #[must_use]
    pub fn is_of_store(&self) -> bool {
        matches!(self, UploadError::Store(_) | UploadError::Overdue)
    }
}

#[derive(Default)]
pub struct Writer {
    /// The manifest that this writer has written last, unless the outcome of a later write is unknown.
    written: Option<Listed>,
}

/// A manifest, and the condition on which it can be replaced.
struct Listed {
    manifest: Option<Manifest>,
    condition: Condition,
}

impl Writer {
    /// Returns the pieces that have the records of the cut. Those in `damaged` are uploaded again.
    ///
    /// # Errors
    /// What has been uploaded is kept for the next call, except for a compacted log.
    pub async fn upload<D: Disk>(
        &mut self,
        host: &impl Host,
        cut: &Cut<D>,
        damaged: &BTreeSet<PieceId>,
    ) -> Result<ArchivedLog, UploadError> {
        for _ in 0..TRIES_MAX {
            let is_own = |listed: &Listed| {
                listed
                    .manifest
                    .as_ref()
                    .is_some_and(|own| own.leader_epoch == cut.leader_epoch)
            };
            let (listed, is_claimed) = match self.written.take().filter(is_own) {
                Some(listed) => (listed, true),
                None => (read(host, cut).await?, false),
            };

            let mut upload = Upload { host, cut, listed };
            match upload.run(is_claimed, damaged).await {
                Ok(log) => {
                    self.written = Some(upload.listed);
                    return Ok(log);
                }
                Err(UploadError::Conflict) => {}
                Err(error) => return Err(error),
            }
        }
        Err(UploadError::Conflict)
    }

    /// The end of what this writer has archived, if it knows that.
    #[must_use]
    pub fn archived_to(&self) -> Option<Offset> {
        Some(self.written.as_ref()?.manifest.as_ref()?.log.end())
    }
}

async fn read<D: Disk>(host: &impl Host, cut: &Cut<D>) -> Result<Listed, UploadError> {
    let (manifest, condition) = match manifest::read(host, cut.key).await? {
        None => (None, Condition::Absent),
        Some((Ok(found), _)) if found.leader_epoch > cut.leader_epoch => {
            return Err(UploadError::Fenced(found.leader_epoch));
        }
        Some((Ok(found), version)) => (Some(found), Condition::Is(version)),
        // The points keep their pieces, and the log is copied again from its start.
        Some((Err(DocumentError::Corrupt), version)) => (None, Condition::Is(version)),
        Some((Err(error), _)) => return Err(UploadError::Manifest(error)),
    };
    Ok(Listed { manifest, condition })
}

struct Upload<'a, H, D: Disk> {
    host: &'a H,
    cut: &'a Cut<D>,
    listed: Listed,
}

impl<H: Host, D: Disk> Upload<'_, H, D> {
    async fn run(&mut self, is_claimed: bool, damaged: &BTreeSet<PieceId>) -> Result<ArchivedLog, UploadError> {
        let Cut {
            topic,
            key,
            log: pinned,
            ..
        } = self.cut;
        let before = self.listed.manifest.as_ref().map(|manifest| manifest.log.clone());
        let before = before.unwrap_or_else(|| ArchivedLog::empty(topic.clone(), *key));

        let pieces = plan::kept_pieces(&before, pinned, damaged, self.host.options().piece_bytes);
        let mut log = ArchivedLog {
            start: pinned.offsets().start,
            has_gaps: pinned.may_have_gaps() || (before.has_gaps && !pieces.is_empty()),
            pieces,
            ..before.clone()
        };
        let mut holes = holes(&log.pieces, pinned.offsets());
        if holes.is_empty() && (!is_claimed || log != before) {
            self.write(log.clone(), Vec::new(), self.host.now()).await?;
        }

        holes.reverse();
        while let Some(hole) = holes.pop() {
            let (piece, began) = self.upload_piece(hole.clone()).await?;
            let index = log.pieces.partition_point(|earlier| earlier.base < piece.base);
            log.pieces.insert(index, piece);
            holes.extend((piece.end < hole.end).then_some(piece.end..hole.end));

            if log.has_gaps && !holes.is_empty() {
                self.write(before.clone(), log.pieces.clone(), began).await?;
            } else {
                self.write(log.clone(), Vec::new(), began).await?;
            }
        }
        Ok(log)
    }

    /// Uploads the first records of `offsets`. Also returns when the first request was sent.
    async fn upload_piece(&self, offsets: Range<Offset>) -> Result<(Piece, Timestamp), UploadError> {
        let host = self.host;
        let log = &self.cut.log;
        let available = usize::try_from(log.bytes_from(offsets.start)).unwrap_or(usize::MAX);
        let bytes_max = available.min(host.options().piece_bytes);
        let _permit = host.reserve(bytes_max).await;

        let mut records = Vec::with_capacity(bytes_max);
        let mut arrivals = Arrivals::default();
        let mut base = offsets.start;
        let mut end = offsets.start;
        while end < offsets.end {
            let room = bytes_max.saturating_sub(records.len());
            let read = log.read(end..offsets.end, room.min(READ_BYTES_MAX))?;
            if read.bytes.len() > room && !records.is_empty() {
                break;
            }
            // A log can start inside a batch. A later leader's can start earlier, and it can fill a hole only with whole batches.
            base = base.min(read.first_offset);
            records.extend_from_slice(&read.bytes);
            arrivals.extend(log.arrivals(end..read.next_offset).as_slice().iter().copied());
            end = read.next_offset;
        }

        let arrivals = arrivals.to_wire();
        let piece = Piece {
            base,
            end,
            epoch: log.epoch_of(Offset::new(end.get() - 1)),
            id: PieceId(host.random()),
            size_bytes: records.len() as u64,
            checksum: crc32c(&records),
            arrivals_checksum: arrivals.as_deref().map(crc32c),
        };

        let began = host.now();
        create(
            host,
            &piece.name(self.cut.key, PieceFile::Records),
            Bytes::from(records),
        )
        .await?;
        if let Some(arrivals) = arrivals {
            create(host, &piece.name(self.cut.key, PieceFile::Arrivals), arrivals).await?;
        }
        Ok((piece, began))
    }

    /// Replaces the manifest. `began` is when the newest of its pieces was uploaded.
    async fn write(&mut self, log: ArchivedLog, draft: Vec<Piece>, began: Timestamp) -> Result<(), UploadError> {
        let host = self.host;
        let key = self.cut.key;
        let manifest = Manifest {
            leader_epoch: self.cut.leader_epoch,
            metadata_offset: self.cut.metadata_offset,
            write_id: host.random(),
            log,
            draft,
        };
        let name = manifest::name_of(key);
        let content = document::encode(&manifest);

        let mut tried = 0;
        let version = loop {
            if is_overdue(host, began) {
                return Err(UploadError::Overdue);
            }
            let failure = match host.put(&name, content.clone(), self.listed.condition.clone()).await {
                Ok(Some(version)) => break version,
                Ok(None) => UploadError::Conflict,
                Err(error) => error.into(),
            };

            // The write may have lost its answer, and its repetition then meets its own result.
            let found = match manifest::read(host, key).await? {
                Some((Ok(found), version)) if found.write_id == manifest.write_id => break version,
                Some((_, version)) => Condition::Is(version),
                None => Condition::Absent,
            };
            if found != self.listed.condition {
                return Err(UploadError::Conflict);
            }
            if tried + 1 == TRIES_MAX {
                return Err(failure);
            }
            back_off(host, tried).await;
            tried += 1;
        };

        self.listed = Listed {
            manifest: Some(manifest),
            condition: Condition::Is(version),
        };
        Ok(())
    }
}
