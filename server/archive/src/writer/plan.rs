//! Decides which archived pieces a leader keeps. It uploads the rest of its log.
//!
//! - A piece is kept only if the leader's epochs confirm it, so two histories never mix.
//! - A compacted log is kept only from its start, and only if the leader still has every tombstone after the kept part. Otherwise a
//!   deleted key would return. It is also copied again after an election that lost archived records, because those may have caused its gaps.
//! - Any log is copied again once its archive has twice its size, so that compaction and deletion reach the archive.
//! - Small pieces at the end are uploaded again with the new records, so that a list grows with the bytes and not with the points.

use std::collections::BTreeSet;

use model::Offset;
use storage::{Disk, PinnedLog};

use crate::archived_log::{ArchivedLog, Piece, PieceId};

/// This many pieces of one size become one. Each such step uploads the same bytes once more.
const MERGED_PIECES: u64 = 8;

pub(super) fn kept_pieces<D: Disk>(
    archived: &ArchivedLog,
    log: &PinnedLog<D>,
    damaged: &BTreeSet<PieceId>,
    piece_bytes: usize,
) -> Vec<Piece> {
    let offsets = log.offsets();
    let is_confirmed = |piece: &Piece| {
        let last = Offset::new(piece.end.get() - 1);
        piece.end <= offsets.end && log.epoch_of(last) == piece.epoch
    };

    let mut kept = archived.pieces.clone();
    kept.retain(|piece| piece.end > offsets.start);
    let count = kept.len();
    kept.retain(|piece| is_confirmed(piece) && !damaged.contains(&piece.id));

    let has_gaps = archived.has_gaps || log.may_have_gaps();
    let can_continue = |kept: &[Piece]| match (kept.first(), kept.last()) {
        (Some(first), Some(last)) if has_gaps => {
            let is_joined = kept.windows(2).all(|pair| pair[0].end == pair[1].base);
            is_joined && first.base <= offsets.start && last.end >= log.tombstones_kept_from()
        }
        _ => true,
    };
    let kept_bytes: u64 = kept.iter().map(|piece| piece.size_bytes).sum();
    if (has_gaps && kept.len() < count) || !can_continue(&kept) || kept_bytes > 2 * log.bytes_from(offsets.start) {
        return Vec::new();
    }

    let new_bytes = kept.last().map_or(0, |last| log.bytes_from(last.end));
    let merged_from = merged_from(&kept, new_bytes, piece_bytes as u64 / 2);
    if let Some(first) = merged_from
        .into_iter()
        .rev()
        .find(|first| can_continue(&kept[..*first]))
    {
        kept.truncate(first);
    }
    kept
}

/// The indexes from which the pieces are worth merging with the new bytes, the highest first.
fn merged_from(pieces: &[Piece], new_bytes: u64, merged_bytes_max: u64) -> Vec<usize> {
    let mut later_bytes = new_bytes;
    let mut indexes = Vec::new();
    for (index, piece) in pieces.iter().enumerate().rev() {
        if new_bytes == 0 || later_bytes + piece.size_bytes > merged_bytes_max {
            break;
        }
        if piece.size_bytes * (MERGED_PIECES - 1) <= later_bytes {
            indexes.push(index);
        }
        later_bytes += piece.size_bytes;
    }
    indexes
}
