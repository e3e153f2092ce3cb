//! Decides when a stream gets its status, and which. Many senders look at nothing else.
//!
//! A status cannot be taken back, so the reports are held until it is known. Only a client that may be waiting for a report
//! before it sends more can get 200 while nothing is stored.

use std::time::Duration;

use axum::http::StatusCode;

use super::Settled;
use crate::problem::Problem;

/// The size of the reports that wait for the status. One batch may exceed it.
const HELD_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A client that sends nothing for this long may be waiting for a report.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(1);

/// When a response begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Begin {
    /// With the first report, and always with 200, as Confluent's REST Proxy does.
    WithFirstReport,
    /// Once there is a report and a stored record.
    OnceStored,
    AtEnd,
}

pub(super) struct PendingStatus {
    begin: Begin,
    has_stored: bool,
    first_failure: Option<StatusCode>,
}

impl PendingStatus {
    pub(super) fn new(begin: Begin) -> Self {
        PendingStatus {
            begin,
            has_stored: false,
            first_failure: None,
        }
    }

    pub(super) fn note(&mut self, outcome: &Settled) {
        match outcome {
            Ok(_) => self.has_stored = true,
            Err(problem) => self.first_failure = self.first_failure.or(Some(problem.status)),
        }
    }

    /// Whether the response begins now, with 200. An error ends the stream.
    pub(super) fn is_due(&self, held_bytes: usize) -> Result<bool, Problem> {
        match (self.begin, self.failure()) {
            (Begin::WithFirstReport, _) | (Begin::OnceStored, None) => Ok(held_bytes > 0),
            _ if held_bytes <= HELD_BYTES_MAX => Ok(false),
            (_, None) => Ok(true),
            (_, Some(status)) => {
                let detail = "every record so far has failed, so the rest was not read; see the reports";
                Err(Problem::new(status, "nothing_written", detail))
            }
        }
    }

    pub(super) fn is_due_after_silence(&self) -> bool {
        self.begin != Begin::AtEnd
    }

    /// `error` is why the stream has ended early.
    pub(super) fn at_end(&self, error: Option<&Problem>) -> StatusCode {
        if self.begin == Begin::WithFirstReport {
            return StatusCode::OK;
        }
        error.map(Problem::status).or(self.failure()).unwrap_or(StatusCode::OK)
    }

    fn failure(&self) -> Option<StatusCode> {
        self.first_failure.filter(|_| !self.has_stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_gives_503_also_after_stored_records() {
        let outage = Problem::unavailable("stream_interrupted", "");

        for has_stored in [false, true] {
            let status = PendingStatus {
                has_stored,
                ..PendingStatus::new(Begin::AtEnd)
            };
            assert_eq!(status.is_due(100), Ok(false));
            assert_eq!(status.at_end(Some(&outage)), 503);
        }
    }
}
