//! Queries of the state of a task that has failed.

use deployment::ProcessorName;
use deployment::records::StateSettings;
use deployment::running::{TaskPhase, TaskStatus};
use plugin::state::StateQuery;

use super::node::TestNode;
use super::{await_status, counted, deploy, deployment, row, run};

fn has_stopped(task: &TaskStatus) -> bool {
    matches!(&task.phase, TaskPhase::Stopped { reason } if reason.contains("poked"))
}

async fn assert_stops_with_count(node: &TestNode, store: &str, expected: &str) {
    let partition = await_status(node, "p", has_stopped).await.partition;
    let name = ProcessorName::new("p").unwrap();
    let commits = node.records("p-changelog").await.len();

    let query = StateQuery::all(store, 10);
    let page = node.runtime.plugins().query(&name, partition, query).await.unwrap();
    assert_eq!(page.entries.len(), 1);
    assert_eq!(page.entries[0].value.as_deref(), Some(expected.as_bytes()));

    assert_eq!(node.records("p-changelog").await.len(), commits);
    assert!(has_stopped(&await_status(node, "p", |_| true).await));
}

#[test]
fn a_failed_task_shows_its_last_commit_also_after_a_restart() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, count, _) = counted(folder.path()).await;
        let mut failing = deployment("p", node.upload("panics").await);
        failing.state.commit_interval_ms = *StateSettings::COMMIT_INTERVAL_MS.end();
        let store = failing.stores(None).remove(0);

        // Only the new module can reach the pause, so it gets all further rows.
        failing.paused = true;
        deploy(&node, "p", &failing).await;
        await_status(&node, "p", |task| task.phase == TaskPhase::Paused).await;
        failing.paused = false;
        deploy(&node, "p", &failing).await;

        // The second row is counted, but never committed.
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        row(&node, "p", "poke").await;
        assert_stops_with_count(&node, &store, "1").await;

        node.stop().await;
        std::fs::remove_dir_all(folder.path().join("stores")).unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        assert_stops_with_count(&node, &store, "1").await;

        deploy(&node, "p", &deployment("p", count)).await;
        await_status(&node, "p", |task| task.processed == 3).await;
        node.stop().await;
    });
}
