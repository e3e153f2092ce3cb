//! Lets the requests that carry records share one lookup of the internal topics' ends.
//!
//! A lookup counts for [`LOOKUP_VALID_FOR`] from its start, and a change of a topic's plugins waits that long before it
//! answers. A request that follows the answer therefore sees the change on every node.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::problem::Problem;

pub(super) const LOOKUP_VALID_FOR: Duration = Duration::from_millis(250);
/// The longest that records wait for a change from another node, which most likely concerns another topic.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// A leader that did not answer is not asked again for this long. By default, the controller replaces it sooner.
const SILENT_LEADER_PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct RecentLookup {
    /// Locked during a lookup.
    valid_until: Mutex<Option<Instant>>,
}

impl RecentLookup {
    /// Runs `lookup` unless another one covers this request.
    pub(crate) async fn ensure(&self, lookup: impl Future<Output = Result<(), Problem>>) -> Result<(), Problem> {
        let arrived = Instant::now();
        let mut valid_until = self.valid_until.lock().await;
        if valid_until.is_some_and(|until| arrived < until) {
            return Ok(());
        }
        let start = Instant::now();
        timeout(WAIT_MAX, lookup).await.unwrap_or(Ok(()))?;
        *valid_until = Some(match start.elapsed() < WAIT_MAX {
            true => start + LOOKUP_VALID_FOR,
            false => Instant::now() + SILENT_LEADER_PAUSE,
        });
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
    async fn a_silent_leader_is_waited_for_once() {
        assert_eq!(lookups(Duration::from_secs(3600)).await, 1);
    }
}
