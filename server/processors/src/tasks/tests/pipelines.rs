//! The stages of a pipeline on a node. Their results at any pace are tested in `streams`.

use std::time::Duration;

use bytes::Bytes;
use client::{CallContext, FetchLimits, Isolation, Start};
use deployment::Deployment;
use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::running::{TaskPhase, TaskStatus};
use model::Offset;
use pipeline::compile::compile;
use pipeline::file::Pipeline;

use super::node::{TestNode, partition_of};
use super::{await_status, deploy, run};

const REVENUE: &str = "
from: orders
time: value.at
steps:
  - filter: value.total > 0
  - key: value.country
  - aggregate:
      window: { type: tumbling, size: 1m }
      emit: final
      fields:
        total: sum(value.total)
  - lookup: { topic: countries, key: key, as: name }
to: revenue
";
const READER: &str = "p.aggregate";
const REPARTITION: &str = "p.aggregate.repartition";

/// Creates all topics but that of the lookup.
async fn deploy_revenue(node: &TestNode) {
    node.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC]);
    deploy_pipeline(node, REVENUE).await;
}

/// The stages come one by one, so the first is deployed last.
pub(super) async fn deploy_pipeline(node: &TestNode, text: &str) {
    node.broker.enable_transactions();
    deploy_named(node, "p", text, false).await;
}

pub(super) async fn deploy_named(node: &TestNode, name: &str, text: &str, paused: bool) {
    let pipeline = Pipeline::parse(name, text.as_bytes()).unwrap();
    node.topics(&[pipeline.from().as_str()]);
    for (name, deployment) in compile(&pipeline, &|_| None).unwrap().stages.into_iter().rev() {
        let topics = [
            name.changelog_topic(),
            name.dead_letter_topic(),
            deployment.input.clone(),
            deployment.output.clone(),
        ];
        node.topics(&topics.each_ref().map(|it| it.as_str()));
        deploy(node, name.as_str(), &Deployment { paused, ..deployment }).await;
    }
}

async fn order(node: &TestNode, at_ms: i64, total: i64) {
    let value = format!(
        r#"{{"at":{},"country":"fr","total":{total}}}"#,
        1_500_000_000_000 + at_ms
    );
    node.send("orders", "any", Some(value.into())).await;
}

#[test]
fn a_pipeline_waits_for_its_table_and_goes_on_after_its_topic_was_trimmed() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        deploy_revenue(&node).await;
        let lacks_table = |task: &TaskStatus| matches!(&task.phase, TaskPhase::BackingOff { reason } if reason.contains("table of topic countries"));
        await_status(&node, READER, lacks_table).await;
        node.topics(&["countries"]);
        node.send("countries", "fr", Some(Bytes::from_static(br#""France""#)))
            .await;
        // A running task could get the orders before its table has that record.
        let client = node.client.clone();
        let node = node.crash(folder.path(), client.clone()).await;
        for (at_ms, total) in [(1, 3), (2, 4), (60_000, 5)] {
            order(&node, at_ms, total).await;
        }
        let first = r#"{"total":7,"name":"France"}"#;
        node.await_values("revenue", &[first]).await;

        let is_done = |task: &TaskStatus| task.processed == 3 && task.position == task.end_offset;
        let progress = await_status(&node, READER, is_done).await.stage.unwrap();
        assert_eq!(progress.closes_at_ms, Some(1_500_000_120_000));
        let (context, repartition) = (CallContext::anonymous(), partition_of(REPARTITION, 0));
        loop {
            let start = node
                .client
                .position(&context, &repartition, Start::Earliest, Isolation::ReadUncommitted);
            if start.await.unwrap() > Offset::ZERO {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }

        let node = node.crash(folder.path(), client).await;
        // Only a progress record tells the reader of this time.
        order(&node, 120_000, 0).await;
        node.await_values("revenue", &[first, r#"{"total":5,"name":"France"}"#])
            .await;
        let task = await_status(&node, READER, is_done).await;
        assert_eq!((task.tally.counts.read(), task.tally.counts.deleted_unread), (3, 0));
        node.stop().await;
    });
}

#[test]
fn a_result_and_the_progress_of_its_commit_are_one_batch() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics(&["orders"]);
        order(&node, 1, 3).await;
        // The reader lacks its table, so it deletes nothing. The writer's first output commits at once.
        deploy_revenue(&node).await;
        await_status(&node, "p.source", |task| task.processed == 1).await;

        assert_eq!(repartitioned_batch(&node, 0).await, ["result", "progress"]);
        node.stop().await;
    });
}

#[test]
fn a_rejected_result_does_not_take_the_progress_in_its_batch_with_it() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics(&["orders", REPARTITION]);
        node.broker.configure_topic(REPARTITION, "max.message.bytes", "2000");
        let note = "x".repeat(3000);
        let too_large = format!(r#"{{"at":1500000000002,"country":"fr","total":4,"note":"{note}"}}"#);
        order(&node, 1, 3).await;
        node.send("orders", "any", Some(too_large.into())).await;
        order(&node, 3, 5).await;

        // With `emit: update`, the writer passes each order on whole.
        node.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC]);
        deploy_pipeline(&node, &REVENUE.replace("emit: final", "emit: update")).await;
        await_status(&node, "p.source", |task| task.processed == 3).await;

        // The producer has halved the batch of four until the large result was alone.
        assert_eq!(repartitioned_batch(&node, 0).await, ["result"]);
        assert_eq!(repartitioned_batch(&node, 1).await, ["result", "progress"]);
        assert_eq!(node.records("p.source-dead-letter").await.len(), 1);
        node.stop().await;
    });
}

/// The kinds of the records in the batch of the repartition topic that begins at `offset`.
async fn repartitioned_batch(node: &TestNode, offset: i64) -> Vec<&'static str> {
    let (context, partition) = (CallContext::anonymous(), partition_of(REPARTITION, 0));
    let one_batch = FetchLimits {
        bytes_max: 1,
        ..FetchLimits::default()
    };
    let start = Start::Offset(Offset::new(offset));
    let fetched = node.client.fetch(&context, &partition, start, &one_batch).await;

    let records = fetched.unwrap().records.into_iter();
    Vec::from_iter(records.map(|record| if record.key.is_some() { "result" } else { "progress" }))
}

const ENRICH: &str = "{ from: orders, steps: [{ lookup: { topic: customers, key: key, as: name } }], to: enriched }";

#[test]
fn a_lookup_waits_for_the_pipeline_that_fills_its_table() {
    const COPY: &str = "{ from: changes, to: customers }";
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC]);
        deploy_named(&node, "copy", COPY, true).await;
        deploy_pipeline(&node, ENRICH).await;

        // The second time, the task has long loaded its table.
        let expected = [r#"{"name":1}"#, r#"{"name":2}"#];
        for count in 1..=2 {
            deploy_named(&node, "copy", COPY, true).await;
            await_status(&node, "copy.source", |task| task.phase == TaskPhase::Paused).await;
            node.send("changes", "ada", Some(count.to_string().into())).await;
            node.send("orders", "ada", Some("{}".into())).await;

            let is_waiting = |task: &TaskStatus| task.stage.as_ref().is_some_and(|stage| stage.awaits_table);
            await_status(&node, "p.source", is_waiting).await;
            deploy_named(&node, "copy", COPY, false).await;
            node.await_values("enriched", &expected[..count]).await;
        }
        node.stop().await;
    });
}

#[test]
fn a_lookup_forgets_the_rows_that_its_topic_has_deleted() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC, "customers", "changes"]);
        node.send("customers", "ada", Some("1".into())).await;
        let kept = node.send("customers", "bob", Some("2".into())).await;
        deploy_named(&node, "copy", "{ from: changes, to: customers }", false).await;
        deploy_pipeline(&node, ENRICH).await;
        node.send("orders", "ada", Some("{}".into())).await;
        node.await_values("enriched", &[r#"{"name":1}"#]).await;

        let context = CallContext::anonymous();
        let table = partition_of("customers", 0);
        node.client.delete_records(&context, &table, Some(kept)).await.unwrap();
        // The next orders wait for this change, and the fetch that brings it has the new start.
        node.send("changes", "eve", Some("3".into())).await;
        for key in ["ada", "bob"] {
            node.send("orders", key, Some("{}".into())).await;
        }

        let expected = [r#"{"name":1}"#, r#"{"name":null}"#, r#"{"name":2}"#];
        node.await_values("enriched", &expected).await;
        node.stop().await;
    });
}
