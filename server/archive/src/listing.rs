//! Finds the points of an archive, and chooses one.

use model::{Timestamp, rfc3339};

use crate::document;
use crate::point::{COMPLETE, POINTS_FOLDER, Point, PointId, split_name};
use crate::reading::{Damage, ReadError};
use crate::store::{Store, StoreError};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Listing {
    /// The oldest first.
    pub points: Vec<Point>,
    /// The points whose object `complete` cannot be read.
    pub unreadable: Vec<(PointId, Damage)>,
}

/// What a user asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum At {
    /// The last point that is not later.
    Time(Timestamp),
    Point(PointId),
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ChoiceError {
    #[error("the archive has no backup point")]
    Empty,
    #[error("the archive has no backup point {0}")]
    Unknown(PointId),
    #[error("the archive has no backup point that early: the oldest is of {}", rfc3339::utc(.0.millis()))]
    TooEarly(Timestamp),
    #[error(
        "the backup point {point} is partial: it lacks the latest records of {partition} ({reason}); --allow-partial accepts that"
    )]
    Partial {
        point: PointId,
        partition: String,
        reason: String,
    },
}

/// # Errors
/// If the store fails.
pub async fn list_points(store: &impl Store) -> Result<Listing, StoreError> {
    Listing::default().renewed(store).await
}

/// `None` if there is no such point.
///
/// # Errors
/// If its object `complete` is damaged, or the store fails.
pub async fn read_point(store: &impl Store, id: PointId) -> Result<Option<Point>, ReadError> {
    let name = id.name_of(COMPLETE);
    let Some(object) = store.get(&name).await? else {
        return Ok(None);
    };
    match document::decode::<Point>(&object.content) {
        Ok(point) if point.id == id => Ok(Some(point)),
        Ok(_) => Err(Damage::corrupt(name).into()),
        Err(error) => Err(Damage::of_document(name, error).into()),
    }
}

impl Listing {
    /// Lists the points again. A point never changes, so only the new ones are read.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn renewed(&self, store: &impl Store) -> Result<Listing, StoreError> {
        let mut ids = Vec::new();
        let mut note = |name: &str, _| {
            if let Some((id, COMPLETE)) = split_name(name) {
                ids.push(id);
            }
        };
        store.list(POINTS_FOLDER, &mut note).await?;
        ids.sort_unstable();

        let mut listing = Listing::default();
        for id in ids {
            if let Ok(index) = self.points.binary_search_by_key(&id, |point| point.id) {
                listing.points.push(self.points[index].clone());
                continue;
            }

            match read_point(store, id).await {
                // A sweep may have deleted it since.
                Ok(point) => listing.points.extend(point),
                Err(ReadError::Damaged(damage)) => listing.unreadable.push((id, damage)),
                Err(ReadError::Store(error)) => return Err(error),
            }
        }
        Ok(listing)
    }
}

/// Chooses the newest point that fits `at`. Partial points are passed over unless they are allowed.
///
/// # Errors
/// If no point fits.
pub fn choose(points: &[Point], at: Option<At>, allows_partial: bool) -> Result<&Point, ChoiceError> {
    let oldest = points.first().ok_or(ChoiceError::Empty)?;
    let mut fitting = points
        .iter()
        .rev()
        .filter(|point| at.is_none_or(|at| at.admits(point.id)));

    let newest = fitting.clone().next();
    if let Some(point) = fitting.find(|point| allows_partial || !point.is_partial()) {
        return Ok(point);
    }
    Err(
        match (newest.and_then(|point| Some((point.id, point.gaps.first()?))), at) {
            (Some((point, gap)), _) => ChoiceError::Partial {
                point,
                partition: gap.name().to_string(),
                reason: gap.reason.clone(),
            },
            (None, Some(At::Point(id))) => ChoiceError::Unknown(id),
            (None, _) => ChoiceError::TooEarly(oldest.id.time),
        },
    )
}

impl At {
    #[must_use]
    pub fn admits(self, point: PointId) -> bool {
        match self {
            At::Time(time) => point.time <= time,
            At::Point(id) => point == id,
        }
    }
}
