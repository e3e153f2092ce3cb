//! The faults and the metrics of backups.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use archive::{Host, Schedule};
use model::{Fault, FaultCode, rfc3339};
use tokio::time::sleep;

use super::Archiver;
use super::coordinator::Term;

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// The current age, and totals since the node started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BackupFigures {
    /// That of the newest whole point.
    pub age: Option<Duration>,
    /// Counted by the coordinator, like the failures.
    pub points: u64,
    pub failures: u64,
    pub longest_hold: Duration,
    pub requests: u64,
    pub failed_requests: u64,
    pub uploaded_bytes: u64,
}

impl Archiver {
    /// Runs until it is dropped. It has its own task, because the others can be stuck in a request.
    pub(super) async fn report_faults(self: Arc<Self>) {
        loop {
            let limit = Schedule::overdue_after(self.broker.settings().backup.interval);
            let damaged = self.coordinator.with_term(|term| damaged_fault(term)).flatten();

            let faults = self.broker.faults();
            faults.set(FaultCode::ArchiveDamaged, Vec::from_iter(damaged));
            faults.set(FaultCode::BackupOverdue, Vec::from_iter(self.overdue_fault(limit)));
            faults.set(FaultCode::ArchiveBehind, Vec::from_iter(self.behind_fault(limit)));
            sleep(REPORT_INTERVAL).await;
        }
    }

    /// That of the newest whole point.
    pub(crate) fn age(&self) -> Option<Duration> {
        let time = self.coordinator.state().newest_whole?;
        let millis = self.host.now().millis().saturating_sub(time.millis());
        Some(Duration::from_millis(u64::try_from(millis).unwrap_or(0)))
    }

    pub(super) fn figures(&self) -> BackupFigures {
        BackupFigures {
            age: self.age(),
            points: self.coordinator.points.load(Ordering::Relaxed),
            failures: self.coordinator.failures.load(Ordering::Relaxed),
            longest_hold: Duration::from_micros(self.holding.longest_micros.load(Ordering::Relaxed)),
            requests: self.host.requests.load(Ordering::Relaxed),
            failed_requests: self.host.failed_requests.load(Ordering::Relaxed),
            uploaded_bytes: self.host.uploaded_bytes.load(Ordering::Relaxed),
        }
    }

    fn overdue_fault(&self, limit: Duration) -> Option<Fault> {
        let age = self.age();
        let now = self.broker.clock().monotonic();
        let state = self.coordinator.state();
        let cause = match (&state.term, &state.mismatch) {
            _ if !self.is_enabled() => return None,
            (Some(term), _) => {
                let has_waited = now.since(term.began) > limit;
                let is_overdue = match (age, &term.failure) {
                    (_, Some(failure)) if failure.is_lasting => true,
                    // A cluster that has been down has an old point, and takes the next in a moment.
                    (Some(age), failure) => age > limit && (has_waited || failure.is_some()),
                    // Settings that have never worked are reported soon, whatever the interval.
                    (None, Some(_)) => now.since(term.began) > Schedule::overdue_after(Duration::ZERO),
                    (None, None) => has_waited,
                };
                let cause = term
                    .failure
                    .as_ref()
                    .map_or("the uploads are still running", |failure| &failure.cause);
                is_overdue.then_some(cause)?
            }
            (None, Some((since, problem))) if now.since(*since) > limit => problem,
            (None, _) => return None,
        };

        let newest = match state.newest_whole {
            Some(time) => format!("The last backup point is of {}.", rfc3339::utc(time.millis())),
            None => "There is no backup point.".to_owned(),
        };
        let detail = format!("{newest} The next one is held up: {cause}.");
        let remedy = "Remove that cause, and run `millstream backup now`. Reads and writes are not affected.";
        Some(Fault::of_cluster(FaultCode::BackupOverdue, detail, remedy))
    }

    fn behind_fault(&self, limit: Duration) -> Option<Fault> {
        let now = self.broker.clock().monotonic();
        let mut behind = self.uploads.backlogs();
        behind.retain(|(_, backlog)| now.since(backlog.since) > limit);

        let waited = behind.iter().map(|(_, backlog)| now.since(backlog.since)).max()?;
        let error = behind.iter().find_map(|(_, backlog)| backlog.error.as_deref());
        let detail = format!(
            "Broker {} has been uploading to {} for {} seconds: {}.",
            self.broker.id(),
            self.host.url(),
            waited.as_secs(),
            error.unwrap_or("the archive is slow or does not answer"),
        );
        let remedy = "The broker keeps trying. Check the bucket and the network, and that millstream.archive.bytes.per.second is \
                      higher than the rate of the producers.";
        let partitions = behind.into_iter().map(|(name, _)| name).collect();
        Some(Fault::of_cluster(FaultCode::ArchiveBehind, detail, remedy).affecting(partitions))
    }
}

fn damaged_fault(term: &Term) -> Option<Fault> {
    let first = term
        .damage
        .values()
        .next()
        .filter(|_| !term.damaged_points.is_empty())?;
    let detail = format!(
        "{} of the backup points cannot be restored as a whole. The first cause is {}: {}.",
        term.damaged_points.len(),
        first.object,
        first.problem,
    );
    let remedy = "The brokers upload damaged records again, so new points are whole. `millstream backup list` marks the damaged ones, \
                  and this fault ends when they have expired or pass `millstream backup verify`. Check that no lifecycle rule or program changes the archive.";
    Some(Fault::of_cluster(FaultCode::ArchiveDamaged, detail, remedy))
}
