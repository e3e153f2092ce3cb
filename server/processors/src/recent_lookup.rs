//! Lets the requests that carry records share one lookup of the internal topics' ends.
//!
//! A lookup counts for [`LOOKUP_VALID_FOR`] from its start, and a change of a topic's plugins waits that long before it
//! answers. A request that follows the answer therefore sees the change on every node.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::error::Error;

pub(crate) const LOOKUP_VALID_FOR: Duration = Duration::from_millis(250);
/// The longest that records wait for a change from another node, which most likely concerns another topic.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The wait for a leader that has just failed to answer. It is enough to notice that it is back, or replaced.
const SILENT_LEADER_WAIT: Duration = Duration::from_millis(50);
/// After this long, a leader that is merely slow gets the full wait again.
const SILENT_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct RecentLookup {
    /// Locked during a lookup.
    last: Mutex<LastLookup>,
}

#[derive(Default)]
struct LastLookup {
    valid_until: Option<Instant>,
    silent_until: Option<Instant>,
}

impl RecentLookup {
    /// Runs `lookup` unless another one covers this request.
    pub(crate) async fn ensure(&self, lookup: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        let arrived = Instant::now();
        let mut last = self.last.lock().await;
        if Some(arrived) < last.valid_until {
            return Ok(());
        }
        let start = Instant::now();
        let silent_until = last.silent_until.filter(|until| start < *until);
        let wait = silent_until.map_or(WAIT_MAX, |_| SILENT_LEADER_WAIT);
        timeout(wait, lookup).await.unwrap_or(Ok(()))?;
        last.valid_until = Some(start + LOOKUP_VALID_FOR);
        last.silent_until = (start.elapsed() >= wait).then(|| silent_until.unwrap_or(start + SILENT_FOR));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    /// The number of lookups for a request every 10 ms during a second.
    async fn lookups(answer_after: Duration) -> u32 {
        let (recent, count) = (&RecentLookup::default(), &Cell::new(0));
        let request = |number| async move {
            sleep(Duration::from_millis(10) * number).await;
            let lookup = async {
                count.set(count.get() + 1);
                sleep(answer_after).await;
                Ok(())
            };
            recent.ensure(lookup).await.unwrap();
        };
        join_all((0..100).map(request)).await;
        count.get()
    }

    #[tokio::test(start_paused = true)]
    async fn a_lookup_covers_the_requests_that_arrive_soon_after_its_start() {
        assert_eq!(lookups(Duration::from_millis(1)).await, 4);
        assert_eq!(lookups(Duration::from_millis(200)).await, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_leader_gets_the_full_wait_once_and_is_heard_as_soon_as_it_is_back() {
        let (recent, mut waits_ms) = (RecentLookup::default(), Vec::new());
        for answer_after_ms in [60_000, 60_000, 60_000, 5, 700] {
            sleep(LOOKUP_VALID_FOR).await;
            let start = Instant::now();
            let lookup = async {
                sleep(Duration::from_millis(answer_after_ms)).await;
                Ok(())
            };
            recent.ensure(lookup).await.unwrap();
            waits_ms.push(start.elapsed().as_millis());
        }
        assert_eq!(waits_ms, [2000, 50, 50, 5, 700]);
    }
}
