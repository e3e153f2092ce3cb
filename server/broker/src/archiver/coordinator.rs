//! Takes the points while this broker is the coordinator. Otherwise it asks the coordinator how they go.
//!
//! A coordinator stores nothing. A new one lists the archive, and finds missing objects again with its first sweep.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use archive::commands::{Command, Failure, PointSummary, Request, Response, RestoreProgress, Status, VerificationRun};
use archive::{Attempt, Damage, Host, Listing, OwnerError, Point, PointError, PointId, Schedule, StoreError};
use model::causes::describe;
use model::{BrokerId, Monotonic, Timestamp};
use tokio::sync::Notify;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use super::peers::{Brokers, coordinator_of, foreign_broker};
use super::{Archiver, ClaimError, lock};

const TICK: Duration = Duration::from_millis(250);
/// How often the other brokers ask the coordinator, and how often a cluster without backups lists its archive.
const REFRESH_INTERVAL_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Coordinator {
    state: Mutex<State>,
    pub(super) wanted: Notify,
    pub(super) attempt_ended: Notify,
    pub(super) points: AtomicU64,
    pub(super) failures: AtomicU64,
}

#[derive(Default)]
pub(super) struct State {
    /// `None` while another broker coordinates.
    pub(super) term: Option<Term>,
    /// The time of the newest whole point, as far as this broker has heard.
    pub(super) newest_whole: Option<Timestamp>,
    /// Since when the coordinator has been known not to use this broker's archive, and why.
    pub(super) mismatch: Option<(Monotonic, String)>,
}

/// The time for which this broker is the coordinator without a break.
#[derive(Default)]
pub(super) struct Term {
    /// Backups have been enabled since then.
    pub(super) began: Monotonic,
    pub(super) listing: Option<Listing>,
    pub(super) schedule: Schedule,
    pub(super) failure: Option<Failure>,
    pub(super) verification: Option<VerificationRun>,
    pub(super) restores: Vec<RestoreProgress>,
    /// What sweeps and verifications have found, by the name of the object.
    pub(super) damage: BTreeMap<String, Damage>,
    pub(super) damaged_points: BTreeSet<PointId>,
}

#[derive(Debug, thiserror::Error)]
enum AttemptError {
    #[error("broker {0} runs Apache Kafka or a release before 0.4.0, and backups need all brokers")]
    Foreign(BrokerId),
    #[error(transparent)]
    Claim(#[from] ClaimError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Point(#[from] PointError),
}

impl Coordinator {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// `None` unless this broker is the coordinator.
    pub(super) fn with_term<T>(&self, act: impl FnOnce(&mut Term) -> T) -> Option<T> {
        self.state().term.as_mut().map(act)
    }
}

impl Term {
    pub(super) fn points(&self) -> &[Point] {
        self.listing.as_ref().map_or(&[], |listing| &listing.points)
    }

    /// Damage stops counting when the last point that it harms has expired.
    fn set_listing(&mut self, listing: Listing) {
        let is_listed = |id: &PointId| {
            listing.points.iter().any(|point| point.id == *id)
                || listing.unreadable.iter().any(|(other, _)| other == id)
        };
        self.keep_damaged(is_listed);
        self.listing = Some(listing);
    }

    pub(super) fn keep_damaged(&mut self, is_kept: impl FnMut(&PointId) -> bool) {
        let had_damaged_points = !self.damaged_points.is_empty();
        self.damaged_points.retain(is_kept);
        if had_damaged_points && self.damaged_points.is_empty() {
            self.damage.clear();
        }
    }
}

impl Archiver {
    /// Runs until it is dropped.
    pub(super) async fn coordinate(self: Arc<Self>) {
        let mut refresh_due = Monotonic::default();
        loop {
            let now = self.broker.clock().monotonic();
            let interval = self.broker.settings().backup.interval;
            let coordinator = coordinator_of(&self.broker.view().image);
            let is_own = coordinator == Some(self.broker.id());
            self.follow_role(is_own, now);

            if is_own && self.is_enabled() {
                let is_due = |term: &mut Term| term.schedule.is_due(term.points(), interval, self.host.now());
                if self.coordinator.with_term(is_due) == Some(true) {
                    self.attempt().await;
                }
            } else if now >= refresh_due {
                refresh_due = now.plus(interval.min(REFRESH_INTERVAL_MAX));
                match coordinator {
                    Some(_) if is_own => self.list_only().await,
                    Some(other) => self.ask_coordinator(other).await,
                    None => {}
                }
            }
            let _ = timeout(TICK, self.coordinator.wanted.notified()).await;
        }
    }

    fn follow_role(&self, is_coordinator: bool, now: Monotonic) {
        let mut state = self.coordinator.state();
        if !is_coordinator {
            state.term = None;
            return;
        }

        state.mismatch = None;
        let is_new = state.term.is_none();
        let term = state.term.get_or_insert_default();
        if is_new || !self.is_enabled() {
            term.began = now;
        }
    }

    async fn attempt(self: &Arc<Self>) {
        let began = self.host.now();
        let outcome = self.take_point().await;
        let failure = match &outcome {
            Ok(None) => return,
            Ok(Some(point)) => point
                .gaps
                .first()
                .map(|gap| (PointError::Partial(gap.clone()).to_string(), false)),
            Err(error) => Some((describe(error), error.is_lasting())),
        };
        let failure = failure.map(|(cause, is_lasting)| Failure {
            began,
            cause,
            is_lasting,
        });
        let counter = if failure.is_some() {
            &self.coordinator.failures
        } else {
            &self.coordinator.points
        };
        counter.fetch_add(1, Ordering::Relaxed);

        self.coordinator.with_term(|term| {
            log_outcome(term.failure.as_ref(), failure.as_ref());
            match &failure {
                Some(_) => term.schedule.on_failure(self.host.now()),
                None => term.schedule.on_whole_point(),
            }
            term.failure = failure;

            if let (Ok(Some(point)), Some(listing)) = (outcome, &mut term.listing) {
                debug!(point = %point.id, "backup point taken");
                if let Err(index) = listing.points.binary_search_by_key(&point.id, |known| known.id) {
                    listing.points.insert(index, point);
                }
            }
        });
        self.note_newest(self.status().as_ref());
        self.coordinator.attempt_ended.notify_waiters();
    }

    /// `None` if the listing shows that no point is due.
    async fn take_point(self: &Arc<Self>) -> Result<Option<Point>, AttemptError> {
        if let Some(broker) = foreign_broker(&self.broker.view().image) {
            return Err(AttemptError::Foreign(broker));
        }
        self.claim().await?;
        self.list().await?;

        let interval = self.broker.settings().backup.interval;
        let now = self.host.now();
        let planned = self.coordinator.with_term(|term| {
            let attempt = Attempt {
                cluster_id: self.broker.cluster_id().to_owned(),
                accepts_partial: term.schedule.accepts_partial(term.points(), interval, now),
                damaged: term.damage.values().filter_map(|damage| damage.piece).collect(),
            };
            let newest = term.points().last().map(|point| point.id);
            term.schedule
                .is_due(term.points(), interval, now)
                .then_some((attempt, newest))
        });
        let Some((attempt, newest)) = planned.flatten() else {
            return Ok(None);
        };

        let brokers = Brokers {
            archiver: self.clone(),
            newest,
        };
        Ok(Some(archive::take_point(&self.host, &brokers, attempt).await?))
    }

    pub(super) async fn list(&self) -> Result<Listing, StoreError> {
        let known = self.coordinator.with_term(|term| term.listing.clone());
        let listing = known.flatten().unwrap_or_default().renewed(&self.host).await?;

        self.coordinator.with_term(|term| term.set_listing(listing.clone()));
        self.note_newest(self.status().as_ref());
        Ok(listing)
    }

    /// For a cluster that only reads its archive.
    async fn list_only(&self) {
        let began = self.host.now();
        let failure = self.list().await.err().map(|error| Failure {
            began,
            cause: error.to_string(),
            is_lasting: false,
        });
        self.coordinator.with_term(|term| term.failure = failure);
    }

    async fn ask_coordinator(self: &Arc<Self>, coordinator: BrokerId) {
        let mismatch = match self.send(coordinator, Request::Forwarded(Command::Status)).await {
            Some(Response::Status(status)) => {
                self.note_newest(Some(&status));
                (!status.is_enabled).then(|| "has millstream.backup.enable=false".to_owned())
            }
            Some(Response::NoArchive { .. }) => Some("has no millstream.archive.url".to_owned()),
            Some(Response::Refused(reason)) => Some(format!("refuses this broker: {reason}")),
            _ => return,
        };

        let mut state = self.coordinator.state();
        let since = state
            .mismatch
            .take()
            .map_or(self.broker.clock().monotonic(), |(since, _)| since);
        state.mismatch = mismatch.map(|problem| {
            (
                since,
                format!("broker {coordinator}, which takes the points, {problem}"),
            )
        });
    }

    fn note_newest(&self, status: Option<&Status>) {
        if let Some(status) = status.filter(|status| status.points.is_some()) {
            self.coordinator.state().newest_whole = status.newest_whole().map(|point| point.id.time);
        }
    }

    /// `None` unless this broker is the coordinator.
    pub(super) fn status(&self) -> Option<Status> {
        let settings = &self.broker.settings().backup;
        self.coordinator.with_term(|term| {
            let summary = |point: &Point| PointSummary::of(point, term.damaged_points.contains(&point.id));
            Status {
                url: self.host.url().to_owned(),
                is_enabled: settings.is_enabled,
                now: self.host.now(),
                interval_ms: settings.interval.as_millis().try_into().ok(),
                points: term
                    .listing
                    .as_ref()
                    .map(|listing| listing.points.iter().map(summary).collect()),
                failure: term.failure.clone(),
                verification: term.verification.clone(),
                restores: term.restores.clone(),
            }
        })
    }
}

impl AttemptError {
    fn is_lasting(&self) -> bool {
        match self {
            AttemptError::Foreign(_) => true,
            // A new cluster gets its mark in a moment.
            AttemptError::Claim(ClaimError::NoFounding | ClaimError::Owner(OwnerError::Store(_))) => false,
            AttemptError::Claim(ClaimError::Owner(_)) => true,
            AttemptError::Store(_) | AttemptError::Point(_) => false,
        }
    }
}

/// A single failure is ordinary while topics or leaders change, and one that goes on is logged only when its cause changes.
fn log_outcome(before: Option<&Failure>, now: Option<&Failure>) {
    match (before, now) {
        (Some(_), None) => info!("backup points are taken again"),
        (None, Some(failure)) if !failure.is_lasting => {
            info!(cause = failure.cause, "cannot take a backup point; will retry")
        }
        (before, Some(failure)) if before.is_none_or(|before| before.cause != failure.cause) => {
            warn!(cause = failure.cause, "cannot take a backup point; will retry");
        }
        _ => {}
    }
}
