//! Sends the dead letters of a sink, or of a pipeline's processors, back to their input.

use anyhow::ensure;
use hyper::Method;
use serde_json::json;

use crate::http::{HttpClient, Payload};
use crate::output::{counted, tell};

/// In numbers of dead letters.
#[derive(Default)]
pub(crate) struct Redriven {
    sent: u64,
    skipped: u64,
    held: u64,
}

impl Redriven {
    /// It handles the dead letters that are there at its start, so a task that keeps rejecting does not keep it running.
    pub(crate) async fn add(&mut self, api: &HttpClient, route: &str) -> anyhow::Result<()> {
        let mut left = u64::MAX;
        loop {
            let (_, done) = api.send(Method::POST, route, Payload::Json(json!({}))).await?;
            let count = |field: &str| done[field].as_u64().unwrap_or(0);
            self.sent += count("sent");
            self.skipped += count("skipped");

            let handled = count("sent") + count("skipped");
            left = left.saturating_sub(handled).min(count("remaining"));
            if left == 0 || handled == 0 {
                self.held += count("held");
                return Ok(());
            }
        }
    }

    /// `way_to_release` says what lets the held ones be sent.
    pub(crate) fn report(&self, way_to_release: &str) -> anyhow::Result<()> {
        tell(&format!("{} sent again", counted(self.sent, "dead letter")));
        if self.skipped > 0 {
            let skipped = counted(self.skipped, "dead letter");
            tell(&format!(
                "{skipped} passed over, for a repeat, a rejected result or a missing content"
            ));
        }

        ensure!(
            self.held == 0,
            "{} not sent, {way_to_release}",
            counted(self.held, "dead letter")
        );
        Ok(())
    }
}
