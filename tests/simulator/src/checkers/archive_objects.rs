//! Reads each object that is written to the bucket, and gives it to the checkers of backups.

use std::collections::{BTreeMap, BTreeSet};

use archive::{ArchivedLog, Piece, PieceId, Point, read_contents};
use model::LeaderEpoch;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::restored_log::RestoredLog;
use super::{Checkers, restored_positions};
use crate::backups::bucket::Objects;
use crate::backups::host::finish;

/// What the name of an object says about it.
pub(super) enum Kind<'a> {
    Owner,
    Manifest,
    Records(PieceId),
    Arrivals(PieceId),
    Complete,
    /// Any other object of a point.
    Part {
        folder: &'a str,
    },
}

#[derive(Deserialize)]
struct Manifest {
    leader_epoch: i32,
    log: ArchivedLog,
    draft: Vec<Piece>,
}

impl<'a> Kind<'a> {
    pub(super) fn of(name: &'a str) -> Self {
        let Some((folder, file)) = name.rsplit_once('/') else {
            return Kind::Owner;
        };
        match (file, file.rsplit_once('.')) {
            ("manifest", _) => Kind::Manifest,
            ("complete", _) => Kind::Complete,
            (_, Some((stem, "log"))) => Kind::Records(piece_of(stem)),
            (_, Some((stem, "meta"))) => Kind::Arrivals(piece_of(stem)),
            _ => Kind::Part { folder },
        }
    }
}

impl Checkers {
    pub(crate) fn on_object_written(&mut self, name: &str, content: &[u8], objects: &Objects) {
        match Kind::of(name) {
            Kind::Records(piece) => {
                self.named_objects.on_piece(piece);
                self.one_history.on_piece(piece, content);
            }
            Kind::Manifest => self.check_manifest(name, &decode(content)),
            Kind::Complete => self.check_point(name, &decode(content), objects),
            Kind::Owner | Kind::Arrivals(_) | Kind::Part { .. } => {}
        }
    }

    fn check_manifest(&mut self, name: &str, manifest: &Manifest) {
        let Manifest { log, draft, .. } = manifest;
        self.named_objects.on_list(name, ids(log.pieces.iter().chain(draft)));

        let epoch = LeaderEpoch::new(manifest.leader_epoch);
        self.one_history.on_manifest(log.partition, epoch);
        self.one_history.check(log.partition, &log.pieces);
    }

    fn check_point(&mut self, name: &str, point: &Point, objects: &Objects) {
        let id = point.id;
        let contents = finish(read_contents(objects, point));
        let contents = contents.unwrap_or_else(|error| panic!("a point cannot be read: {error}"));
        let size_bytes: u64 = contents.logs.values().map(ArchivedLog::size_bytes).sum();
        assert!(
            (contents.logs.len(), size_bytes) == (point.partitions, point.size_bytes()),
            "point {id} does not have each partition once"
        );
        let pieces = contents.logs.values().flat_map(|log| &log.pieces);
        self.named_objects.on_list(name, ids(pieces));

        // A partial point must be restorable too.
        let mut logs = BTreeMap::new();
        for log in contents.logs.values() {
            self.one_history.check(log.partition, &log.pieces);
            let restored = RestoredLog::of(objects, log, id.time);
            let restored = restored.unwrap_or_else(|error| panic!("cannot restore {} of {id}: {error:#}", log.name()));
            logs.insert(log.partition, restored);
        }
        if point.is_partial() || self.complete_leader.has_lost_records {
            return;
        }

        self.one_instant.check(id, &contents);
        for (index, restored) in &logs {
            self.restored_records.check(*index, restored, &self.records[index]);
        }
        self.check_restored_transactions(&logs);
        restored_positions::check(&logs);
        self.whole_points.insert(id);
    }
}

/// The first line of a document is JSON.
fn decode<T: DeserializeOwned>(content: &[u8]) -> T {
    let json = content.split(|byte| *byte == b'\n').next().unwrap_or_default();
    serde_json::from_slice(json).expect("the document is valid")
}

fn ids<'a>(pieces: impl Iterator<Item = &'a Piece>) -> BTreeSet<PieceId> {
    pieces.map(|piece| piece.id).collect()
}

fn piece_of(stem: &str) -> PieceId {
    let digits = stem.rsplit('-').next().unwrap_or_default();
    let number = u64::from_str_radix(digits, 16).expect("the name ends with the id");
    serde_json::from_value(number.into()).expect("an id is a number")
}
