//! Whatever a manifest or a complete point names is in the bucket, for as long as it is named.

use std::collections::{BTreeMap, BTreeSet};

use archive::PieceId;

use super::archive_objects::Kind;

#[derive(Default)]
pub(crate) struct NamedObjects {
    /// The pieces that have all their objects.
    stored: BTreeSet<PieceId>,
    /// The pieces that each manifest and each object `complete` names.
    lists: BTreeMap<String, BTreeSet<PieceId>>,
    pub(crate) deleted: u64,
}

impl NamedObjects {
    pub(super) fn on_piece(&mut self, piece: PieceId) {
        self.stored.insert(piece);
    }

    pub(super) fn on_list(&mut self, name: &str, pieces: BTreeSet<PieceId>) {
        let missing = pieces.difference(&self.stored).next();
        assert!(missing.is_none(), "a missing piece is named by {name}: {missing:?}");
        self.lists.insert(name.to_owned(), pieces);
    }

    pub(crate) fn on_deleted(&mut self, name: &str) {
        self.deleted += 1;
        match Kind::of(name) {
            Kind::Complete => drop(self.lists.remove(name)),
            kind => {
                assert!(
                    self.is_orphan(name),
                    "an object is deleted although it is needed: {name}"
                );
                if let Kind::Records(piece) | Kind::Arrivals(piece) = kind {
                    self.stored.remove(&piece);
                }
            }
        }
    }

    /// No run deletes its topic, so every manifest is needed.
    pub(crate) fn is_orphan(&self, name: &str) -> bool {
        match Kind::of(name) {
            Kind::Records(piece) | Kind::Arrivals(piece) => !self.lists.values().any(|list| list.contains(&piece)),
            Kind::Part { folder } => !self.lists.contains_key(&format!("{folder}/complete")),
            Kind::Owner | Kind::Manifest | Kind::Complete => false,
        }
    }
}
