//! Tests what waits while a node compiles a module.

use std::pin::pin;

use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::running::TaskPhase;
use futures_util::FutureExt;
use plugin::Digest;

use super::node::{COMPILER, LATE_COMPILER, TestNode};
use super::{await_status, deploy, deployment, row, run};
use crate::tasks::restore::MODULE_CHECK_INTERVAL;

#[test]
fn records_wait_only_for_a_module_that_they_need() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC]);
        let compiling = COMPILER.lock().await;
        let digest = node.upload("slow").await;

        // The new runtime finds the module at its start. It has its own files, because the old one may still write some.
        let second = tempfile::tempdir().unwrap();
        let client = node.client.clone();
        let node = node.crash(second.path(), client).await;
        let plugins = node.runtime.plugins();
        assert!(plugins.catch_up(true).await.is_ok());

        let mut waiting = pin!(plugins.await_module(&digest));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        drop(compiling);
        assert!(waiting.await);

        node.stop().await;
    });
}

#[test]
fn a_module_is_missing_only_after_all_stored_ones_are_compiled() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        node.topics_of("lost");
        let compiling = LATE_COMPILER.lock().await;
        let digest = node.upload("late").await;
        deploy(&node, "p", &deployment("p", digest)).await;

        let blamed = await_status(&node, "p", |task| blames_module(&task.phase));
        assert!(tokio::time::timeout(MODULE_CHECK_INTERVAL * 2, blamed).await.is_err());

        drop(compiling);
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1"]).await;

        deploy(&node, "lost", &deployment("lost", Digest::new([0; 32]))).await;
        await_status(&node, "lost", |task| blames_module(&task.phase)).await;
        node.stop().await;
    });
}

fn blames_module(phase: &TaskPhase) -> bool {
    matches!(phase, TaskPhase::BackingOff { reason } if reason.starts_with("module "))
}
