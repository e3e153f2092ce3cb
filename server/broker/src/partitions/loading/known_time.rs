//! The trusted time recorded in the log directories. Each directory has its own copy, which may be stale if the
//! directory was offline.

use model::Timestamp;
use storage::log_directory::KnownTime;
use tracing::warn;

use super::{Directory, LogDirectories};

impl LogDirectories {
    /// Returns the last recorded time, given the wall-clock time `now`. Returns `None` if no directory has one.
    #[must_use]
    pub fn known_time(&self, now: Timestamp) -> Option<KnownTime> {
        let state = self.lock();
        let readable = state.directories.iter().filter(|it| it.is_readable());
        let records = readable.filter_map(|it| it.log_directory.known_time().ok().flatten());
        latest(records.collect(), now)
    }

    /// Records the time in each directory for the next startup.
    pub(crate) fn write_known_time(&self, known: KnownTime) {
        for directory in self.lock().directories.iter().filter(|it| Directory::is_writable(it)) {
            if let Err(error) = directory.log_directory.write_known_time(known) {
                let directory = directory.log_directory.path().display();
                warn!(%directory, %error, "cannot record the current time; the next startup may not detect a wrong clock");
            }
        }
    }
}

/// Returns the latest recorded time that is not in the future, so that a corrupt value cannot validate a wrong clock.
/// If all are in the future, the clock was set back.
fn latest(records: Vec<KnownTime>, now: Timestamp) -> Option<KnownTime> {
    let past = records.iter().filter(|known| known.time <= now);
    let latest = past.max_by_key(|known| known.time);
    latest.or(records.iter().min_by_key(|known| known.time)).copied()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_latest_record_that_does_not_lie_ahead_counts() {
        let known = |millis| KnownTime {
            time: Timestamp::from_millis(millis),
            doubted_for: Duration::ZERO,
        };
        let latest = |times: &[i64], now| {
            let records = times.iter().copied().map(known).collect();
            latest(records, Timestamp::from_millis(now)).map(|known| known.time.millis())
        };
        assert_eq!(latest(&[], 10), None);
        assert_eq!(latest(&[3, 8], 10), Some(8));
        assert_eq!(latest(&[3, 80], 10), Some(3));
        assert_eq!(latest(&[30, 80], 10), Some(30));
    }
}
