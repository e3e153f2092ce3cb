//! A processor that reads the output of others.

use std::time::Duration;

use bytes::Bytes;
use client::{CallContext, ProduceRecord, Producer, ProducerOptions};
use deployment::Deployment;
use deployment::operation::{EmitSpec, Operation, RekeySpec};
use deployment::running::TaskStatus;
use model::Timestamp;
use plugin::Digest;

use super::node::{TestNode, topic_name};
use super::pipelines::{deploy_named, deploy_pipeline};
use super::{await_status, deploy, deployment, run};

async fn produce(node: &TestNode, topic: &str, times_ms: &[i64]) {
    let record = |time_ms: &i64| ProduceRecord {
        timestamp: Some(Timestamp::from_millis(*time_ms)),
        key: Some(Bytes::from_static(b"k")),
        value: Some(Bytes::from_static(b"1")),
        ..ProduceRecord::default()
    };
    let producer = Producer::new(
        node.client.clone(),
        CallContext::anonymous(),
        ProducerOptions::default(),
    );
    let records = times_ms.iter().map(record).collect();
    let outcomes = producer.send(&topic_name(topic), records).await.unwrap();
    assert!(outcomes.iter().all(Result::is_ok));
}

fn copy(name: &str, paused: bool) -> Deployment {
    Deployment {
        module: None,
        output: topic_name("p-in"),
        operation: Operation {
            rekey: Some(RekeySpec { field: String::new() }),
            ..Operation::default()
        },
        paused,
        ..deployment(name, Digest::new([0; 32]))
    }
}

#[test]
fn a_paused_task_upstream_makes_no_record_late() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        for name in ["fast", "slow", "p"] {
            node.topics_of(name);
        }
        let module = node.upload("count").await;
        produce(&node, "fast-in", &[1, 60_000]).await;
        produce(&node, "slow-in", &[2, 3]).await;
        let mut count = deployment("p", module);
        (count.operation.emit, count.operation.idle_after_ms) = (Some(EmitSpec::Final), Some(1));
        deploy(&node, "slow", &copy("slow", true)).await;
        deploy(&node, "fast", &copy("fast", false)).await;
        deploy(&node, "p", &count).await;
        await_status(&node, "p", |task| task.processed == 2).await;
        // Without the paused task, the first window would close by then.
        tokio::time::sleep(Duration::from_millis(2_500)).await;
        let held = await_status(&node, "p", |_| true).await;
        assert_eq!(
            (held.stream_time, held.withheld_time()),
            (None, Some(Timestamp::from_millis(60_000)))
        );

        deploy(&node, "slow", &copy("slow", false)).await;
        node.await_values("p-out", &["3"]).await;
        let is_done = |task: &TaskStatus| task.processed == 4 && task.withheld_time().is_none();
        assert_eq!(await_status(&node, "p", is_done).await.late, 0);
        node.stop().await;
    });
}

const COUNT: &str = "
from: p-in
idle_after: 1ms
steps:
  - key: key
  - aggregate: { window: { type: tumbling, size: 1m }, emit: final, fields: { n: count() } }
to: p-out
";

#[test]
fn a_paused_task_upstream_makes_no_record_of_a_pipeline_late() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        for name in ["fast", "slow", "p"] {
            node.topics_of(name);
        }
        produce(&node, "fast-in", &[1, 119_999]).await;
        produce(&node, "slow-in", &[2, 3]).await;
        deploy(&node, "slow", &copy("slow", true)).await;
        deploy(&node, "fast", &copy("fast", false)).await;
        deploy_pipeline(&node, COUNT).await;
        let is_held = |task: &TaskStatus| task.processed == 2 && task.withheld_time().is_some();
        assert_eq!(await_status(&node, "p.source", is_held).await.stream_time, None);
        // The copies are not repeated once they are committed.
        await_status(&node, "fast", |task| task.processed == 2).await;
        let client = node.client.clone();
        let node = node.crash(folder.path(), client).await;
        let restored = await_status(&node, "p.source", is_held).await;
        assert_eq!(restored.withheld_time(), Some(Timestamp::from_millis(119_999)));

        deploy(&node, "slow", &copy("slow", false)).await;
        // Only the clock closes the second window.
        node.await_values("p-out", &[r#"{"n":3}"#, r#"{"n":1}"#]).await;
        node.stop().await;
    });
}

#[test]
fn the_clock_closes_no_window_for_which_a_pipeline_upstream_still_owes_a_result() {
    let aggregate = |size: &str, fields: &str| {
        format!(
            "steps: [{{ aggregate: {{ window: {{ type: tumbling, size: {size} }}, emit: final, fields: {fields} }} }}]"
        )
    };
    let short = format!(
        "from: clicks\nto: p-in\n{}",
        aggregate("10ms", "{ n: count(), at: window.start }")
    );

    for time in ["timestamp", "value.at"] {
        let sums = aggregate("20ms", "{ n: sum(value.n) }");
        let long = format!("from: p-in\nto: p-out\nidle_after: 1ms\ntime: {time}\n{sums}");
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = TestNode::start(folder.path());
            node.topics_of("p");
            deploy_named(&node, "short", &short, false).await;
            deploy_pipeline(&node, &long).await;

            produce(&node, "clicks", &[1_000, 1_011, 1_012]).await;
            await_status(&node, "p.aggregate", |task| task.processed == 1).await;
            // Without the open window upstream, the clock would close the long one by then.
            tokio::time::sleep(Duration::from_millis(700)).await;

            produce(&node, "clicks", &[1_020]).await;
            await_status(&node, "p.aggregate", |task| task.processed == 2).await;
            produce(&node, "clicks", &[1_040]).await;
            let first = loop {
                if let Some(record) = node.records("p-out").await.first() {
                    break record.value.clone();
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            };
            assert_eq!(first.unwrap(), r#"{"n":3}"#, "{time}");
            node.stop().await;
        });
    }
}
