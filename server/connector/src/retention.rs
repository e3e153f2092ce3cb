//! Tells when retention comes near the records that a sink has yet to deliver. It warns once half of a limit is used.

use model::Timestamp;

/// The limits of a topic that deletes old records. `None` is no limit.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub ms: Option<i64>,
    pub bytes: Option<i64>,
}

/// What one partition has from the first unfinished record on.
#[derive(Clone, Copy, Debug)]
pub struct Backlog {
    pub first_timestamp: Timestamp,
    /// An estimate.
    pub size_bytes: i64,
}

impl Retention {
    #[must_use]
    pub fn risk(self, backlog: Backlog, now: Timestamp) -> Option<&'static str> {
        let first_ms = backlog.first_timestamp.millis();
        if first_ms >= 0 && self.ms.is_some_and(|limit| now.millis() - first_ms > limit / 2) {
            return Some("the first undelivered record is older than half of retention.ms");
        }

        let is_large = self.bytes.is_some_and(|limit| backlog.size_bytes > limit / 2);
        is_large.then_some("the undelivered records take about half of retention.bytes, or more")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_either_limit_is_a_risk() {
        let has_risk = |ms, bytes| {
            let backlog = Backlog {
                first_timestamp: Timestamp::from_millis(1_000),
                size_bytes: 500,
            };
            Retention { ms, bytes }
                .risk(backlog, Timestamp::from_millis(1_100))
                .is_some()
        };

        assert!(!has_risk(None, None) && !has_risk(Some(200), Some(1_000)));
        assert!(has_risk(Some(198), None) && has_risk(None, Some(998)));
    }
}
