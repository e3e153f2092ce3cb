//! Changes beside a broker of release 0.3.0. tests/cluster/upgrade.py makes them beside its real binary.

use bytes::Bytes;
use client::CallContext;
use deployment::{Deployment, ProcessorName, TopicPlugins};

use super::node::{TestNode, topic_name};
use super::{await_status, deploy, deployment, run};
use crate::Omitted;
use crate::changes::releases::{check_binding, check_deployment};
use crate::error::Error;

#[track_caller]
fn assert_refused(error: Option<Error>, cause: &str) {
    let text = error.expect("the change is refused").to_string();
    let expected = format!("broker 2 runs an earlier release that {cause}");
    assert!(text.starts_with(&expected), "{text}");
}

async fn refusal(node: &TestNode, wanted: &Deployment) -> Option<Error> {
    let name = ProcessorName::new("p").unwrap();
    let caller = CallContext::anonymous();
    let plugins = node.runtime.plugins();
    plugins
        .deploy(&caller, &name, wanted.clone(), Omitted::default())
        .await
        .err()
}

#[test]
fn wasi_and_limits_are_refused_until_the_last_broker_is_upgraded() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let plugins = node.runtime.plugins();

        let with_wasi = deployment("p", node.upload("wasi").await);
        let plain = deployment("p", node.upload("count").await);
        let mut with_limits = plain.clone();
        with_limits.limits.call_time_ms = Some(500);

        node.broker.register_stopped_broker(&[]);
        assert_refused(refusal(&node, &with_wasi).await, "cannot load module");
        assert_refused(refusal(&node, &with_limits).await, "ignores the call time");
        assert_refused(
            plugins.upload(&Bytes::from_static(b"wasi 2")).await.err(),
            "cannot load module",
        );
        check_deployment(&plugins, &plain).await.unwrap();

        node.broker.register_stopped_broker(&["millstream.plugin.version"]);
        check_deployment(&plugins, &with_wasi).await.unwrap();
        check_deployment(&plugins, &with_limits).await.unwrap();
        node.stop().await;
    });
}

#[test]
fn a_binding_is_refused_only_if_a_task_would_ignore_it() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let plugins = node.runtime.plugins();

        let mut applying = deployment("p", node.upload("count").await);
        applying.topic_plugins = Some(true);
        deploy(&node, "p", &applying).await;
        await_status(&node, "p", |_| true).await;
        node.broker.register_stopped_broker(&[]);
        check_deployment(&plugins, &applying).await.unwrap();

        let serde = TopicPlugins {
            value_serde: applying.module,
            ..TopicPlugins::default()
        };
        assert_refused(plugins.bind(&applying.input, &serde).await.err(), "ignores the serdes");
        check_binding(&plugins, &topic_name("other"), &serde).await.unwrap();

        let partitioner = TopicPlugins {
            partitioner: applying.module,
            ..TopicPlugins::default()
        };
        assert_refused(
            plugins.bind(&applying.output, &partitioner).await.err(),
            "ignores the serdes",
        );
        check_binding(&plugins, &applying.input, &partitioner).await.unwrap();
        node.stop().await;
    });
}
