//! Tests what waits while a node compiles a module.

use std::pin::pin;

use futures_util::FutureExt;
use plugin::deployment::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};

use super::node::{COMPILER, TestNode};
use super::run;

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
