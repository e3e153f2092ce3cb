//! What a committed read of a partition must return, worked out from its committed batches alone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use model::Offset;

use crate::batches::{Content, Record};

#[derive(Default)]
pub(crate) struct History {
    /// The batches from the last stable offset on, and whether they are visible once that is known.
    unstable: VecDeque<(Content, Option<bool>)>,
    /// The last stable offset for a high watermark at the end of each batch.
    stable_at: BTreeMap<Offset, Offset>,
    /// The offsets of the stable records that are neither markers nor aborted.
    pub(super) visible: BTreeSet<Offset>,
    /// The transaction of the batch at each offset.
    pub(super) owners: BTreeMap<Offset, usize>,
    /// The transaction that the marker at each offset commits.
    pub(super) commit_markers: BTreeMap<Offset, usize>,
    /// The last batch of each transactional producer.
    pub(super) last_batches: BTreeMap<i64, Offset>,
}

/// What has changed with the batches since the last check.
#[derive(Default)]
pub(crate) struct News {
    /// The transactions that a marker has ended, and whether it commits.
    pub(super) ended: Vec<(usize, bool)>,
    pub(super) visible: Vec<Record>,
}

impl History {
    pub(super) fn apply(&mut self, batch: Content, news: &mut News) {
        let header = batch.header;
        if let Some(commits) = batch.commits {
            let own = self.unstable.iter_mut();
            for (batch, outcome) in own.filter(|it| it.0.header.producer_id == header.producer_id && it.1.is_none()) {
                *outcome = Some(commits);
                news.ended.extend(batch.transaction.map(|it| (it, commits)));
                if let Some(transaction) = batch.transaction.filter(|_| commits) {
                    self.commit_markers.insert(header.first_offset(), transaction);
                }
            }
        } else {
            if let Some(transaction) = batch.transaction {
                self.owners.insert(header.first_offset(), transaction);
                self.last_batches.insert(header.producer_id, header.first_offset());
            }
            let outcome = (!header.attributes.is_transactional()).then_some(true);
            self.unstable.push_back((batch, outcome));
        }
        while let Some((batch, outcome)) = self.unstable.pop_front_if(|it| it.1.is_some()) {
            if outcome == Some(true) {
                self.visible.extend(batch.records.iter().map(|it| it.offset));
                news.visible.extend(batch.records);
            }
        }
        let first_open = self.unstable.front().map(|it| it.0.header.first_offset());
        let end = header.next_offset();
        self.stable_at.insert(end, first_open.unwrap_or(end));
    }

    /// `None` if no batch ends at `high_watermark`.
    pub(super) fn stable_at(&self, high_watermark: Offset) -> Option<Offset> {
        self.stable_at.get(&high_watermark).copied()
    }

    pub(super) fn stable(&self) -> Offset {
        self.stable_at.values().next_back().copied().unwrap_or_default()
    }
}
