//! Charges a task's work to the quotas of its owner, under the client id `processor:NAME`. The processors of a pipeline share
//! the name of the pipeline.
//!
//! The records that it reads count as fetched, its results as produced, and its calls as request time.

use std::time::Duration;

use client::Budget;
use plugin::logs::Level;
use security::quotas::QuotaKind;

use super::run::Job;

const KINDS: [QuotaKind; 3] = [
    QuotaKind::FetchedBytes,
    QuotaKind::ProducedBytes,
    QuotaKind::RequestTime,
];

impl Job {
    pub(super) fn budget(&self, kind: QuotaKind) -> Option<Budget> {
        let quotas = self.parts.client.quotas()?;
        let name = self.deployment.pipeline().unwrap_or(self.name.as_str());
        quotas.budget(kind, &self.owner.principal.name, &format!("processor:{name}"))
    }

    /// How long the task must wait before it reads on.
    pub(super) fn throttle(&self) -> Option<Duration> {
        let delays = KINDS
            .into_iter()
            .filter_map(|kind| Some((self.budget(kind)?.delay(), kind)));
        let (delay, kind) = delays.max().filter(|(delay, _)| !delay.is_zero())?;
        if !self.entry.note_quota(kind.key()) {
            let message = format!(
                "the quota {} of {} slows this task down",
                kind.key(),
                self.owner.principal
            );
            self.log(Level::Warn, message, Vec::new());
        }
        Some(delay)
    }
}
