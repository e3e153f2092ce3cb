//! Tasks with `exactly_once`, and tasks whose input has transactions.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use client::conditional::Append;
use client::{CallContext, Isolation, ProduceRecord, ProducerOptions, TransactionalProducer};
use deployment::records::{Guarantee, decode_value};
use deployment::running::{TaskPhase, TaskStatus};
use deployment::{Deployment, ProcessorName};
use model::{Offset, Timestamp};
use plugin::state::StateQuery;

use super::fencing::commit_as;
use super::node::{TestNode, partition_of, topic_name};
use super::{await_status, deploy, deployment, row, run};
use crate::Omitted;

/// Returns a node with the topics of `p`, and a count that is not deployed yet.
async fn start(folder: &Path) -> (TestNode, Deployment) {
    let node = TestNode::start(folder);
    let count = prepare(&node).await;
    (node, count)
}

async fn prepare(node: &TestNode) -> Deployment {
    node.broker.enable_transactions();
    node.topics_of("p");
    let mut count = deployment("p", node.upload("count").await);
    count.guarantee = Guarantee::ExactlyOnce;
    count
}

fn name() -> ProcessorName {
    ProcessorName::new("p").unwrap()
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn producer(node: &TestNode, id: &str) -> TransactionalProducer {
    let (client, options) = (node.client.clone(), ProducerOptions::default());
    let started = TransactionalProducer::init(client, CallContext::anonymous(), options, id, Duration::from_secs(600));
    started.await.unwrap()
}

async fn send(producer: &TransactionalProducer, topic: &str, value: &'static str) {
    let record = ProduceRecord {
        timestamp: Some(Timestamp::from_millis(60_000)),
        key: Some(Bytes::from_static(b"k")),
        value: Some(Bytes::from_static(value.as_bytes())),
        ..ProduceRecord::default()
    };
    let topic = topic_name(topic);
    let outcomes = producer.producer().send(&topic, vec![record]).await.unwrap();
    assert!(outcomes[0].is_ok(), "{outcomes:?}");
}

/// The number of records in a topic, including aborted ones.
async fn written(node: &TestNode, topic: &str) -> usize {
    node.read(topic, Isolation::ReadUncommitted).await.len()
}

/// Crashes the task after its first write, then after its second, and so on. The rows are numbered from 1, so `topic` must end
/// with each number once, whether it gets counts or dead letters.
fn crash_after_each_write(max_future_ms: Option<i64>, topic: &str) {
    /// The claim, and two transactions of output, changelog batch and EndTxn.
    const WRITES: i64 = 7;
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (mut node, count) = start(folder.path()).await;
        deploy(&node, "p", &Deployment { max_future_ms, ..count }).await;
        await_status(&node, "p", |task| task.phase == TaskPhase::Running).await;
        let mut rows = Vec::new();
        for writes in 1..=WRITES {
            let (client, is_dead) = node.broker.mortal_client(writes);
            node = node.crash(folder.path(), client).await;
            while !is_dead.load(Ordering::Acquire) {
                let value = (rows.len() + 1).to_string();
                node.send("p-in", "k", Some(value.clone().into())).await;
                rows.push(value);
                let processed = || Some(node.runtime.plugins().status(&name())?.tasks.first()?.processed);
                until(|| is_dead.load(Ordering::Acquire) || processed() == Some(rows.len() as u64)).await;
            }
        }
        let client = node.client.clone();
        node = node.crash(folder.path(), client).await;
        let is_done = |task: &TaskStatus| task.phase == TaskPhase::Running && task.processed == rows.len() as u64;
        let task = await_status(&node, "p", is_done).await;
        assert!(task.tally.repeated_from.is_empty());
        let expected = Vec::from_iter(rows.iter().map(String::as_str));
        node.await_values(topic, &expected).await;
        assert!(
            written(&node, topic).await > rows.len(),
            "no crash has aborted anything"
        );
        let logs = node.runtime.plugins().logs(&name()).unwrap().entries(0, usize::MAX);
        assert!(!logs.iter().any(|it| it.message.contains("compacted")), "{logs:?}");
        node.stop().await;
    });
}

#[test]
fn each_result_appears_once_wherever_the_task_crashes() {
    crash_after_each_write(None, "p-out");
}

#[test]
fn each_dead_letter_appears_once_wherever_the_task_crashes() {
    crash_after_each_write(Some(i64::MIN), "p-dead-letter");
}

#[test]
fn a_change_of_guarantee_ends_the_open_transaction_and_keeps_the_state() {
    // The first write is the start offset. The transaction then has the result, or also the changelog batch.
    for writes in [2, 3] {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = TestNode::start(folder.path());
            let (client, is_dead) = node.broker.mortal_client(writes);
            // The module comes later. Unlike a process, a killed runtime would go on to write its file.
            let node = node.crash(folder.path(), client).await;
            let mut count = prepare(&node).await;
            row(&node, "p", "1").await;
            deploy(&node, "p", &count).await;
            until(|| is_dead.load(Ordering::Acquire)).await;
            assert_eq!(
                (written(&node, "p-out").await, node.records("p-out").await.len()),
                (1, 0)
            );

            (count.version, count.guarantee) = (2, Guarantee::AtLeastOnce);
            deploy(&node, "p", &count).await;
            let client = node.client.clone();
            let node = node.crash(folder.path(), client).await;
            node.await_values("p-out", &["1"]).await;

            (count.version, count.guarantee) = (3, Guarantee::ExactlyOnce);
            deploy(&node, "p", &count).await;
            row(&node, "p", "1").await;
            let task = await_status(&node, "p", |task| task.processed == 2).await;
            assert!(task.tally.repeated_from.is_empty());
            node.await_values("p-out", &["1", "2"]).await;
            node.stop().await;
        });
    }
}

#[test]
fn an_owner_takes_its_id_back_but_a_stale_task_does_not() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, count) = start(folder.path()).await;
        deploy(&node, "p", &count).await;
        await_status(&node, "p", |task| task.phase == TaskPhase::Running).await;
        drop(producer(&node, "p.task-0").await);
        row(&node, "p", "1").await;
        await_status(&node, "p", |task| task.processed == 1).await;

        let mut successor = producer(&node, "p.task-0").await;
        let end = node.records("p-changelog").await.last().unwrap().offset.plus(2);
        assert_eq!(commit_as(&node, 1, end.get()).await, Append::Committed);
        send(&successor, "p-out", "71").await;
        row(&node, "p", "1").await;
        let is_fenced = |task: &TaskStatus| matches!(&task.phase, TaskPhase::BackingOff { reason } if reason.contains("the task is fenced"));
        await_status(&node, "p", is_fenced).await;
        successor.commit().await.unwrap();
        node.await_values("p-out", &["1", "71"]).await;
        node.stop().await;
    });
}

#[test]
fn a_task_says_that_it_waits_for_its_coordinator() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let mut count = deployment("p", node.upload("count").await);
        count.guarantee = Guarantee::ExactlyOnce;
        deploy(&node, "p", &count).await;
        let waits = |task: &TaskStatus| matches!(&task.phase, TaskPhase::BackingOff { reason } if reason.contains("coordinator of p.task-0"));
        await_status(&node, "p", waits).await;
        node.broker.enable_transactions();
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1"]).await;
        node.stop().await;
    });
}

#[test]
fn a_query_commits_what_it_shows() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, mut count) = start(folder.path()).await;
        count.operation.emit = Some(deployment::operation::EmitSpec::Final);
        count.state.commit_interval_ms = 3_600_000;
        deploy(&node, "p", &count).await;
        await_status(&node, "p", |task| task.phase == TaskPhase::Running).await;
        row(&node, "p", "1").await;
        let (plugins, partition) = (node.runtime.plugins(), partition_of("p-in", 0).partition);
        loop {
            let page = plugins.query(&name(), partition, StateQuery::all("windows", 1)).await;
            if !page.unwrap().entries.is_empty() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(await_status(&node, "p", |_| true).await.processed, 1);
        node.stop().await;
    });
}

#[test]
fn only_committed_input_counts_and_the_lag_reaches_zero() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, count) = start(folder.path()).await;
        let mut upstream = producer(&node, "upstream").await;
        send(&upstream, "p-in", "1").await;
        upstream.abort().await.unwrap();
        send(&upstream, "p-in", "1").await;
        upstream.commit().await.unwrap();
        send(&upstream, "p-in", "1").await;
        deploy(&node, "p", &count).await;
        let is_at = |task: &TaskStatus, position: i64, end: i64| {
            (task.position, task.end_offset) == (Some(Offset::new(position)), Some(Offset::new(end)))
        };
        await_status(&node, "p", |task| is_at(task, 4, 5)).await;
        upstream.abort().await.unwrap();
        let task = await_status(&node, "p", |task| is_at(task, 6, 6)).await;
        assert_eq!((task.processed, task.tally.counts.read()), (1, 1));
        assert_eq!(
            task.tally.joined_at_ms, None,
            "no record before its first one is missing"
        );
        node.await_values("p-out", &["1"]).await;
        node.stop().await;
    });
}

#[test]
fn a_join_waits_for_a_transaction_that_was_open_when_its_rows_arrived() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, mut join) = start(folder.path()).await;
        node.topics(&["p-table"]);
        let operation = r#"{"join":{"type":"stream-table","kind":"inner","with":"p-table","grace_ms":0}}"#;
        (join.module, join.operation) = (None, decode_value(operation.as_bytes()).unwrap());
        let mut earlier = producer(&node, "earlier").await;
        let mut later = producer(&node, "later").await;
        send(&earlier, "p-table", "2").await;
        row(&node, "p", "1").await;
        deploy(&node, "p", &join).await;
        let one = Some(Offset::new(1));
        await_status(&node, "p", |task| {
            task.end_offset == one && task.right_end_offset == one
        })
        .await;

        // The status can have those ends before the task has fetched, so it may wait for one more transaction. One is always open.
        let task = loop {
            send(&later, "p-table", "3").await;
            earlier.commit().await.unwrap();
            std::mem::swap(&mut earlier, &mut later);

            let processed = await_status(&node, "p", |task| task.position == one);
            if let Ok(task) = tokio::time::timeout(Duration::from_millis(200), processed).await {
                break task;
            }
        };
        assert_eq!((task.tally.counts.unmatched, node.records("p-out").await.len()), (0, 1));
        node.stop().await;
    });
}

#[test]
fn exactly_once_is_refused_while_transactions_are_not_enabled() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, count) = start(folder.path()).await;
        node.broker.register_outdated_broker();
        let (plugins, caller) = (node.runtime.plugins(), CallContext::anonymous());
        let refused = plugins.deploy(&caller, &name(), count, Omitted::default()).await;
        let reason = refused.unwrap_err().to_string();
        let expected = "`guarantee`: transactions are not enabled until broker 2 is upgraded";
        assert!(reason.starts_with(expected), "{reason}");
        node.stop().await;
    });
}
