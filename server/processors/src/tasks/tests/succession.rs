//! Tests a processor that takes the name of a deleted one.

use std::time::Duration;

use deployment::records::{DEPLOYMENTS_TOPIC, ProcessorName};
use deployment::running::TaskPhase;

use super::node::{LINGERING, LINGERING_BEGUN, TestNode};
use super::{await_status, deploy, deployment, row, run};

#[test]
fn a_task_is_shown_as_restoring_while_that_of_a_deleted_processor_ends_its_call() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let lingering = LINGERING.lock().await;
        let wanted = deployment("p", node.upload("lingers").await);
        deploy(&node, "p", &wanted).await;
        row(&node, "p", "poke").await;
        LINGERING_BEGUN.notified().await;

        let name = ProcessorName::new("p").unwrap();
        let await_local_tasks = async |count: usize| {
            while node.runtime.plugins().board.of(&name).len() != count {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        node.send(DEPLOYMENTS_TOPIC, "processor/p", None).await;
        await_local_tasks(0).await;

        deploy(&node, "p", &wanted).await;
        await_local_tasks(1).await;
        assert_eq!(await_status(&node, "p", |_| true).await.phase, TaskPhase::Restoring);

        drop(lingering);
        await_status(&node, "p", |task| task.phase == TaskPhase::Running).await;
        node.stop().await;
    });
}
