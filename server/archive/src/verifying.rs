//! Verifies the points of an archive that may be in use.

use crate::listing::{ChoiceError, list_points};
use crate::point::PointId;
use crate::reading::{Verification, verify};
use crate::store::{Store, StoreError};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum VerifyError {
    #[error(transparent)]
    Choice(#[from] ChoiceError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Verifies one point, or all. See [`verify`].
///
/// # Errors
/// If there is no such point, or the store fails.
pub async fn verify_archive(
    store: &impl Store,
    point: Option<PointId>,
    report: &mut (dyn FnMut(&Verification) + Send),
) -> Result<Verification, VerifyError> {
    let mut listing = list_points(store).await?;
    let is_wanted = |id: PointId| point.is_none_or(|wanted| wanted == id);
    listing.points.retain(|point| is_wanted(point.id));
    listing.unreadable.retain(|(id, _)| is_wanted(*id));
    if listing.points.is_empty() && listing.unreadable.is_empty() {
        return Err(point.map_or(ChoiceError::Empty, ChoiceError::Unknown).into());
    }

    let mut found = verify(store, &listing.points, report).await?;
    if !found.damaged_points.is_empty() {
        // A point may have expired meanwhile, and then its objects are missing by right.
        let kept = listing.renewed(store).await?.points;
        let count = listing.points.len();
        let has_expired = |id: &PointId| kept.iter().all(|point| point.id != *id);
        listing
            .points
            .retain(|point| !(found.damaged_points.contains(&point.id) && has_expired(&point.id)));
        if listing.points.len() < count {
            listing.points.retain(|point| !has_expired(&point.id));
            found = verify(store, &listing.points, report).await?;
        }
    }

    for (id, damage) in listing.unreadable {
        found.points += 1;
        found.damaged_points.push(id);
        found.add(damage);
    }
    Ok(found)
}
