//! Tasks without input.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::{counted, row, run};
use crate::tasks::inputs::FETCH_WAIT;

#[test]
fn an_idle_task_stops_fetching_until_the_metadata_changes_or_a_record_arrives() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        let (client, counter) = node.broker.counted_client("p-in");
        let node = node.crash(folder.path(), client).await;
        let fetches = || counter.load(Ordering::Relaxed);

        let mut before = 0;
        while before == 0 || fetches() > before {
            before = fetches();
            sleep(FETCH_WAIT + Duration::from_secs(1)).await;
        }

        // The change could have taken a right from the task's owner.
        node.topics(&["other"]);
        while fetches() == before {
            sleep(Duration::from_millis(5)).await;
        }

        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
    });
}
