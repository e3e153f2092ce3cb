//! The coordinator's long reads of the archive: sweeps and verifications. A damaged piece is uploaded again for the next point.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use archive::commands::VerificationRun;
use archive::{Damage, Host, PointId, Sweeper, Verification};
use model::causes::describe;
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::Archiver;
use super::restoring::points_in_use;

const SWEEP_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SWEEP_RETRY_MAX: Duration = Duration::from_mins(5);
/// Further damaged objects are found again once these have expired.
const DAMAGE_MAX: usize = 10_000;
/// A status carries the first damaged objects, and the number of all.
const SHOWN_DAMAGE_MAX: usize = 100;

impl Archiver {
    /// Runs until it is dropped.
    pub(super) async fn keep_swept(self: Arc<Self>) {
        let mut sweeper = Sweeper::default();
        loop {
            sleep(SWEEP_CHECK_INTERVAL).await;
            // While points fail, the archive may be another cluster's, or this broker may have been replaced.
            let is_working = self.coordinator.with_term(|term| {
                term.listing.is_some() && term.failure.as_ref().is_none_or(|failure| !failure.is_lasting)
            });
            if is_working != Some(true) || !self.is_enabled() || !sweeper.is_due(&self.host) {
                continue;
            }

            if let Err(cause) = self.sweep(&mut sweeper).await {
                warn!(cause, "cannot sweep the archive; will retry");
                sleep(SWEEP_RETRY_MAX.min(self.host.options().sweep_interval)).await;
            }
        }
    }

    async fn sweep(&self, sweeper: &mut Sweeper) -> Result<(), String> {
        self.claim().await.map_err(|error| describe(&error))?;

        let image = self.broker.view().image;
        let topics: BTreeSet<_> = image.topics.iter().map(|topic| topic.id).collect();
        sweeper.keep(points_in_use(&image).collect());
        let swept = sweeper.sweep(&self.host, (image.end_offset, &topics)).await;
        let Some(swept) = swept.map_err(|error| error.to_string())? else {
            return Ok(());
        };

        if swept.expired_points + swept.deleted_objects > 0 {
            info!(
                points = swept.expired_points,
                objects = swept.deleted_objects,
                "deleted old points and unused objects from the archive"
            );
        }
        self.list().await.map_err(|error| error.to_string())?;
        self.note_damage(swept.damage, swept.damaged_points);
        Ok(())
    }

    /// # Errors
    /// If one is running.
    pub(super) fn start_verification(self: &Arc<Self>, point: Option<PointId>) -> Result<(), String> {
        let id = self.host.random();
        let has_started = self.coordinator.with_term(|term| {
            let is_free = term.verification.as_ref().is_none_or(|run| run.is_over);
            if is_free {
                term.verification = Some(VerificationRun {
                    id,
                    is_over: false,
                    failure: None,
                    found: Verification::default(),
                });
            }
            is_free
        });
        if has_started == Some(false) {
            return Err("another verification is running".to_owned());
        }

        let archiver = self.clone();
        self.threads.spawn(async move {
            let verifying = tokio::spawn(archiver.clone().verify(id, point)).await;
            let failure = verifying
                .unwrap_or_else(|_| Err("it has died; the server log says why".to_owned()))
                .err();
            archiver.update_verification(id, |run| {
                run.is_over = true;
                run.failure = failure;
            });
        });
        Ok(())
    }

    async fn verify(self: Arc<Self>, id: u64, point: Option<PointId>) -> Result<(), String> {
        let mut report = |found: &Verification| {
            self.update_verification(id, |run| {
                run.found.pieces = found.pieces;
                run.found.size_bytes = found.size_bytes;
            });
        };
        let found = archive::verify_archive(&self.host, point, &mut report).await;
        let mut found = found.map_err(|error| describe(&error))?;

        // Somebody may have put the objects back.
        self.coordinator
            .with_term(|term| term.keep_damaged(|id| point.is_some_and(|verified| verified != *id)));
        self.note_damage(found.damage.clone(), found.damaged_points.clone());
        found.damage.truncate(SHOWN_DAMAGE_MAX);
        self.update_verification(id, |run| run.found = found);
        Ok(())
    }

    fn update_verification(&self, id: u64, change: impl FnOnce(&mut VerificationRun)) {
        self.coordinator
            .with_term(|term| term.verification.as_mut().filter(|run| run.id == id).map(change));
    }

    fn note_damage(&self, found: Vec<Damage>, points: Vec<PointId>) {
        let now = self.host.now();
        self.coordinator.with_term(|term| {
            term.damaged_points.extend(points);
            for damage in found {
                if term.damage.len() < DAMAGE_MAX && !term.damage.contains_key(&damage.object) {
                    error!(
                        object = damage.object,
                        problem = damage.problem,
                        "an object of the archive is damaged"
                    );
                    term.damage.insert(damage.object.clone(), damage);
                    term.schedule.want(now);
                }
            }
        });
    }
}
