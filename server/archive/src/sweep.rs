//! Deletes old points, and the objects that nothing names.
//!
//! An object goes when three passes in a row, each a sweep interval after the last, have found no name for it:
//!
//! ```text
//!  pass 1                   pass 2                   pass 3
//!  it exists ── a manifest may still name it ── a point may still name it ── deleted
//! ```
//! Two passes would not do. A piece can enter its manifest after the first, be taken into a point, and leave the manifest before the
//! second, while that point is not complete yet.
//!
//! Objects with names that no writer makes are left alone.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, Timestamp, TopicId};

use crate::archived_log::{self, ArchivedLog, LOGS_FOLDER, PartitionKey, Piece, PieceFile, PieceId};
use crate::host::{Host, Options, TRIES_MAX, back_off, retrying};
use crate::listing::Listing;
use crate::manifest::{self, MANIFEST};
use crate::point::{self, COMPLETE, POINTS_FOLDER, Point, PointId};
use crate::reading::{Damage, ReadError, read_logs};
use crate::store::StoreError;

const PASSES: u8 = 3;
/// Further objects wait for a later pass.
const UNNAMED_MAX: usize = 1_000_000;
const DAMAGE_MAX: usize = 10_000;

/// A new sweeper has seen nothing, so it only deletes later.
#[derive(Default)]
pub struct Sweeper {
    /// In how many passes in a row each object had no name.
    unnamed: BTreeMap<String, u8>,
    last_pass_ended: Option<Timestamp>,
    listing: Listing,
    in_use: BTreeSet<PointId>,
}

/// The outcome of a pass.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Swept {
    pub expired_points: usize,
    pub deleted_objects: usize,
    /// The size of all pieces, before the deletions.
    pub size_bytes: u64,
    /// The objects that have a name and are missing or unreadable. Pieces are not read.
    pub damage: Vec<Damage>,
    /// The points that name such an object.
    pub damaged_points: Vec<PointId>,
}

/// What the manifests and points name.
#[derive(Default)]
struct Names {
    pieces: BTreeMap<PieceId, (PartitionKey, Piece)>,
    /// The partitions whose manifests cannot be read, so that any of their pieces may be named.
    unknown: BTreeSet<PartitionKey>,
    damage: Vec<Damage>,
}

impl Sweeper {
    /// These points do not expire, because topics are being restored from them.
    pub fn keep(&mut self, points: BTreeSet<PointId>) {
        self.in_use = points;
    }

    #[must_use]
    pub fn is_due(&self, host: &impl Host) -> bool {
        let interval_ms = i64::try_from(host.options().sweep_interval.as_millis()).unwrap_or(i64::MAX);
        let waited_ms = |ended: Timestamp| host.now().millis().saturating_sub(ended.millis());
        self.last_pass_ended.is_none_or(|ended| waited_ms(ended) >= interval_ms)
    }

    /// Runs a pass if one is due. `topics` are those of the metadata that ends at `metadata_offset`.
    ///
    /// # Errors
    /// If the store fails. The pass is then due again.
    pub async fn sweep(
        &mut self,
        host: &impl Host,
        (metadata_offset, topics): (Offset, &BTreeSet<TopicId>),
    ) -> Result<Option<Swept>, StoreError> {
        if !self.is_due(host) {
            return Ok(None);
        }

        let mut names = Names::default();
        let deleted_manifests = names.add_manifests(host, metadata_offset, topics).await?;
        let expired_points = self.expire_points(host).await?;
        for point in &self.listing.points {
            names.add_point(host, point).await?;
        }
        let (unnamed, size_bytes) = self.find_unnamed(host, &mut names).await?;

        let count = |name: String| {
            let passes = self.unnamed.get(&name).map_or(1, |passes| PASSES.min(passes + 1));
            (name, passes)
        };
        self.unnamed = unnamed.into_iter().map(count).collect();
        self.last_pass_ended = Some(host.now());

        let doomed = self.unnamed.iter().filter(|(_, passes)| **passes == PASSES);
        let doomed: Vec<String> = doomed.map(|(name, _)| name.clone()).chain(deleted_manifests).collect();
        for name in &doomed {
            retrying(host, || host.delete(name)).await?;
            self.unnamed.remove(name);
        }

        let damaged_points = self.harmed_points(host, &names.damage).await?;
        names.damage.truncate(DAMAGE_MAX);
        Ok(Some(Swept {
            expired_points,
            deleted_objects: doomed.len(),
            size_bytes,
            damage: names.damage,
            damaged_points,
        }))
    }

    /// Reads the points again if a piece is missing, which is rare.
    async fn harmed_points(&self, host: &impl Host, damage: &[Damage]) -> Result<Vec<PointId>, StoreError> {
        let own_objects = damage.iter().filter_map(|damage| point::split_name(&damage.object));
        let mut harmed: BTreeSet<PointId> = own_objects.map(|(id, _)| id).collect();

        let missing: Vec<PieceId> = damage.iter().filter_map(|damage| damage.piece).collect();
        for point in self.listing.points.iter().filter(|_| !missing.is_empty()) {
            let mut named = Names::default();
            named.add_point(host, point).await?;
            if missing.iter().any(|id| named.pieces.contains_key(id)) {
                harmed.insert(point.id);
            }
        }
        Ok(harmed.into_iter().collect())
    }

    /// Deletes the object `complete` of the points that are no longer kept. Their other objects then have no name.
    async fn expire_points(&mut self, host: &impl Host) -> Result<usize, StoreError> {
        self.listing = retrying(host, || self.listing.renewed(host)).await?;
        let expired = &expired(&self.listing, host.now(), &host.options()) - &self.in_use;
        for id in &expired {
            let name = id.name_of(COMPLETE);
            retrying(host, || host.delete(&name)).await?;
        }

        self.listing.points.retain(|point| !expired.contains(&point.id));
        self.listing.unreadable.retain(|(id, _)| !expired.contains(id));
        Ok(expired.len())
    }

    /// Also returns the size of all pieces, and notes the named objects that are missing.
    async fn find_unnamed(&self, host: &impl Host, names: &mut Names) -> Result<(Vec<String>, u64), StoreError> {
        let mut unnamed = Vec::new();
        let mut size_bytes = 0;
        let mut add_unnamed = |name: &str| {
            if unnamed.len() < UNNAMED_MAX {
                unnamed.push(name.to_owned());
            }
        };

        let mut found = BTreeSet::new();
        let mut note_piece = |name: &str, size| {
            let Some((key, file)) = archived_log::split_name(name) else {
                return;
            };
            let Some((id, file)) = PieceFile::parse(file) else {
                return;
            };
            size_bytes += size;
            if names.pieces.contains_key(&id) {
                found.insert((id, file));
            } else if !names.unknown.contains(&key) {
                add_unnamed(name);
            }
        };
        host.list(LOGS_FOLDER, &mut note_piece).await?;

        let readable = self.listing.points.iter().map(|point| point.id);
        let kept: BTreeSet<PointId> = readable
            .chain(self.listing.unreadable.iter().map(|(id, _)| *id))
            .collect();
        let mut point_objects = BTreeSet::new();
        let mut note_part = |name: &str, _| match point::split_name(name) {
            Some((id, _)) if kept.contains(&id) => drop(point_objects.insert(name.to_owned())),
            // A point that has become complete during this pass is kept from the next one on.
            Some(_) => add_unnamed(name),
            None => {}
        };
        host.list(POINTS_FOLDER, &mut note_part).await?;

        let snapshots = self
            .listing
            .points
            .iter()
            .map(|point| point.id.name_of(&point.metadata.file));
        let missing = snapshots.filter(|name| !point_objects.contains(name));
        names.damage.extend(missing.map(Damage::missing));
        names
            .damage
            .extend(self.listing.unreadable.iter().map(|(_, damage)| damage.clone()));
        names.note_missing(&found);
        Ok((unnamed, size_bytes))
    }
}

impl Names {
    /// Returns the manifests of deleted topics. They name nothing.
    async fn add_manifests(
        &mut self,
        host: &impl Host,
        metadata_offset: Offset,
        topics: &BTreeSet<TopicId>,
    ) -> Result<Vec<String>, StoreError> {
        let mut keys = Vec::new();
        let mut note = |name: &str, _| {
            if let Some((key, MANIFEST)) = archived_log::split_name(name) {
                keys.push(key);
            }
        };
        host.list(LOGS_FOLDER, &mut note).await?;

        let mut deleted = Vec::new();
        for key in keys {
            match manifest::read(host, key).await?.map(|(manifest, _)| manifest) {
                Some(Ok(manifest)) if manifest.metadata_offset <= metadata_offset && !topics.contains(&key.0) => {
                    deleted.push(manifest::name_of(key));
                }
                Some(Ok(manifest)) => {
                    self.add_log(&manifest.log);
                    self.pieces
                        .extend(manifest.draft.into_iter().map(|piece| (piece.id, (key, piece))));
                }
                // Its leader replaces it with the next upload.
                Some(Err(_)) => drop(self.unknown.insert(key)),
                None => {}
            }
        }
        Ok(deleted)
    }

    async fn add_point(&mut self, host: &impl Host, point: &Point) -> Result<(), StoreError> {
        for part in &point.parts {
            for tried in 0.. {
                match read_logs(host, point, part).await {
                    Ok(logs) => logs.iter().for_each(|log| self.add_log(log)),
                    Err(ReadError::Damaged(damage)) => self.damage.push(damage),
                    Err(ReadError::Store(error)) if tried + 1 == TRIES_MAX => return Err(error),
                    Err(ReadError::Store(_)) => {
                        back_off(host, tried).await;
                        continue;
                    }
                }
                break;
            }
        }
        Ok(())
    }

    fn add_log(&mut self, log: &ArchivedLog) {
        self.pieces
            .extend(log.pieces.iter().map(|piece| (piece.id, (log.key(), *piece))));
    }

    fn note_missing(&mut self, found: &BTreeSet<(PieceId, PieceFile)>) {
        for (key, piece) in self.pieces.values() {
            if let Some(file) = piece.files().find(|file| !found.contains(&(piece.id, *file))) {
                self.damage.push(Damage {
                    piece: Some(piece.id),
                    ..Damage::missing(piece.name(*key, file))
                });
            }
        }
    }
}

/// All points of the last sweep interval are kept, and the first whole point of each earlier one, for the retention time. The newest
/// whole point is kept for ever.
pub(crate) fn expired(listing: &Listing, now: Timestamp, options: &Options) -> BTreeSet<PointId> {
    let period_ms = options.sweep_interval.as_millis().max(1);
    let age_ms = |id: PointId| u128::try_from(now.millis().saturating_sub(id.time.millis())).unwrap_or(0);

    let mut first_of_period: BTreeMap<u128, &Point> = BTreeMap::new();
    for point in &listing.points {
        let period = u128::from(point.id.time.millis().unsigned_abs()) / period_ms;
        let first = first_of_period.entry(period).or_insert(point);
        if first.is_partial() && !point.is_partial() {
            *first = point;
        }
    }
    let firsts: BTreeSet<PointId> = first_of_period.values().map(|point| point.id).collect();
    let newest_whole = listing.points.iter().rfind(|point| !point.is_partial());

    let is_retained = |id: PointId| age_ms(id) <= options.retention.as_millis();
    let is_kept = |id: PointId| {
        newest_whole.is_some_and(|newest| newest.id == id)
            || (is_retained(id) && (age_ms(id) <= period_ms || firsts.contains(&id)))
    };
    let readable = listing.points.iter().map(|point| point.id).filter(|id| !is_kept(*id));
    let unreadable = listing
        .unreadable
        .iter()
        .map(|(id, _)| *id)
        .filter(|id| !is_retained(*id));
    readable.chain(unreadable).collect()
}
