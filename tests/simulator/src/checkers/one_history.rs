//! No writer replaces the manifest of a later leader epoch, and no list of pieces mixes two histories of a log. Both hold also after an
//! election that has lost records.

use std::collections::BTreeMap;

use archive::{Piece, PieceId};
use model::record_batch::Batches;
use model::{LeaderEpoch, Offset, PartitionIndex};

#[derive(Default)]
pub(crate) struct OneHistory {
    /// The end of each leader's log at its election.
    epoch_starts: BTreeMap<(PartitionIndex, LeaderEpoch), Offset>,
    /// The last offset of each epoch in a piece.
    piece_epochs: BTreeMap<PieceId, BTreeMap<LeaderEpoch, Offset>>,
    manifest_epochs: BTreeMap<PartitionIndex, LeaderEpoch>,
}

impl OneHistory {
    pub(crate) fn on_elected(&mut self, index: PartitionIndex, epoch: LeaderEpoch, log_end: Offset) {
        self.epoch_starts.entry((index, epoch)).or_insert(log_end);
    }

    pub(super) fn on_piece(&mut self, piece: PieceId, records: &[u8]) {
        let headers = Batches::new(records).map(|batch| batch.expect("a piece has whole batches").header);
        let ends = headers.filter_map(|header| Some((header.leader_epoch()?, header.last_offset())));
        self.piece_epochs.insert(piece, ends.collect());
    }

    pub(super) fn on_manifest(&mut self, index: PartitionIndex, epoch: LeaderEpoch) {
        let before = self.manifest_epochs.insert(index, epoch);
        assert!(
            before <= Some(epoch),
            "a deposed leader replaces the manifest of partition {index}"
        );
    }

    pub(super) fn check(&self, index: PartitionIndex, pieces: &[Piece]) {
        assert!(
            pieces.is_sorted_by(|first, second| first.end <= second.base),
            "pieces of partition {index} overlap"
        );

        let ends = pieces.iter().flat_map(|piece| &self.piece_epochs[&piece.id]);
        for ((epoch, last), (next_epoch, _)) in ends.clone().zip(ends.skip(1)) {
            assert!(
                epoch == next_epoch || (epoch < next_epoch && *last < self.epoch_starts[&(index, *next_epoch)]),
                "the archive of partition {index} mixes two histories at offset {last}"
            );
        }
    }
}
