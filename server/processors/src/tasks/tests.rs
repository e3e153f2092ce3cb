//! Tests of processors on an in-process node. Native plugins trigger failures at exact moments, which real modules
//! cannot do. Restarts, kills and other cases are in tests/acceptance/processors.py.

mod compiling;
mod exactly_once;
mod failed_state;
mod fencing;
pub(crate) mod node;
mod pipelines;
mod releases;
mod resting;
mod succession;
mod upstream;

use std::collections::BTreeMap;
use std::future::Future;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use deployment::operation::{EmitSpec, Operation, WindowSpec};
use deployment::records::{DEPLOYMENTS_TOPIC, Deployment, From, Guarantee, ProcessorName, StateSettings, encode_value};
use deployment::running::{TaskPhase, TaskStatus};
use model::Offset;
use plugin::Digest;
use streams::{ChangelogRecord, ScanLimit, Store as _, StoreError};

use super::changelog::Ids;
use super::local_store::{LocalStore, Stores, StoresSettings};
use node::{TestNode, topic_name};

/// Turns a hang into a test failure.
const WAIT_MAX: Duration = Duration::from_secs(60);
const ALL: ScanLimit = ScanLimit {
    entries: 10,
    bytes: usize::MAX,
};

fn deployment(name: &str, module: Digest) -> Deployment {
    Deployment {
        input_format: Default::default(),
        output_schema: None,
        topic_plugins: None,
        version: 1,
        module: Some(module),
        input: topic_name(&format!("{name}-in")),
        from: From::Earliest,
        output: topic_name(&format!("{name}-out")),
        extra_outputs: Vec::new(),
        late_topic: None,
        operation: Operation {
            window: Some(WindowSpec::Tumbling {
                size_ms: 60_000,
                grace_ms: 0,
            }),
            emit: Some(EmitSpec::Update),
            ..Operation::default()
        },
        config: BTreeMap::new(),
        state: StateSettings::default(),
        guarantee: Guarantee::AtLeastOnce,
        max_future_ms: None,
        paused: false,
        previous: None,
        is_shadow: false,
        limits: plugin::ModuleLimits::UNSET,
        owner: None,
        stage: None,
        sink: None,
        first_partitions: None,
        first_offsets: Vec::new(),
        changelog_id: None,
        allow: Vec::new(),
    }
}

async fn deploy(node: &TestNode, name: &str, deployment: &Deployment) -> Offset {
    let key = format!("processor/{name}");
    node.send(DEPLOYMENTS_TOPIC, &key, Some(encode_value(deployment))).await
}

async fn row(node: &TestNode, name: &str, value: &'static str) {
    let value = Some(Bytes::from_static(value.as_bytes()));
    node.send(&format!("{name}-in"), "k", value).await;
}

async fn await_status(node: &TestNode, name: &str, wished: impl Fn(&TaskStatus) -> bool) -> TaskStatus {
    let name = ProcessorName::new(name).unwrap();
    loop {
        let status = node.runtime.plugins().status(&name);
        let found = status.and_then(|status| status.tasks.into_iter().find(&wished));
        match found {
            Some(task) => return task,
            None => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
}

/// Returns a node whose processor `p` has counted one row, with the module digest and the task's topic ids.
async fn counted(folder: &Path) -> (TestNode, Digest, Ids) {
    let node = TestNode::start(folder);
    node.topics_of("p");
    let module = node.upload("count").await;
    deploy(&node, "p", &deployment("p", module)).await;
    row(&node, "p", "1").await;
    node.await_values("p-out", &["1"]).await;
    await_status(&node, "p", |task| task.processed == 1).await;
    let ids = node.ids("p");
    (node, module, ids)
}

pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async { tokio::time::timeout(WAIT_MAX, test).await.expect("the test hangs") });
}

#[test]
fn counts_continue_after_a_restart() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        await_status(&node, "p", |task| {
            task.processed == 2 && task.phase == TaskPhase::Running
        })
        .await;
        node.stop().await;
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2", "3"]).await;
        node.stop().await;
    });
}

#[test]
fn the_rows_before_a_corrupt_batch_get_their_results_once() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        for value in ["1", "1", "damaged", "1"] {
            row(&node, "p", value).await;
        }
        let path = folder.path().join("log/p-in-0/00000000000000000000.log");
        let at = std::fs::read(&path).unwrap().windows(7).position(|it| it == b"damaged");
        let segment = std::fs::File::options().write(true).open(path).unwrap();
        segment.write_all_at(b"x", at.unwrap() as u64).unwrap();
        let mut deployment = deployment("p", node.upload("count").await);
        deployment.state.commit_interval_ms = 3_600_000;
        deploy(&node, "p", &deployment).await;
        await_status(&node, "p", |task| {
            task.processed == 2 && matches!(task.phase, TaskPhase::BackingOff { .. })
        })
        .await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
    });
}

#[test]
fn a_task_that_starts_late_begins_where_its_input_ended_at_the_deployment() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let mut deployed = deployment("p", node.upload("count").await);
        (deployed.from, deployed.first_offsets) = (From::Latest, vec![vec![Some(1)]]);
        for _ in 0..3 {
            row(&node, "p", "1").await;
        }
        deploy(&node, "p", &deployed).await;
        let is_done = |task: &TaskStatus| task.position == Some(Offset::new(3));
        assert_eq!(await_status(&node, "p", is_done).await.processed, 2);
        node.stop().await;
    });
}

#[test]
fn a_pause_and_a_stop_commit_however_long_the_interval_is() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let mut deployed = deployment("p", node.upload("count").await);
        deployed.state.commit_interval_ms = *StateSettings::COMMIT_INTERVAL_MS.end();
        deploy(&node, "p", &deployed).await;
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1"]).await;
        assert_eq!(
            node.records("p-changelog").await.len(),
            2,
            "only the start offset, and its copy before the first result"
        );
        assert_eq!(await_status(&node, "p", |_| true).await.processed, 0);
        deployed.paused = true;
        deploy(&node, "p", &deployed).await;
        let paused = await_status(&node, "p", |task| task.phase == TaskPhase::Paused).await;
        assert_eq!(paused.processed, 1);
        deployed.paused = false;
        deploy(&node, "p", &deployed).await;
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2", "3"]).await;
        node.stop().await;
    });
}

#[test]
fn rejecting_and_a_full_cache_are_reported_however_long_the_interval_is() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let mut deployed = deployment("p", node.upload("count").await);
        deployed.state.commit_interval_ms = *StateSettings::COMMIT_INTERVAL_MS.end();
        // Every row exceeds this limit.
        deployed.max_future_ms = Some(i64::MIN);
        deploy(&node, "p", &deployed).await;
        row(&node, "p", "1").await;
        assert_eq!(await_status(&node, "p", |task| task.is_rejecting).await.rejected, 1);
        (deployed.version, deployed.max_future_ms, deployed.state.cache_bytes) = (2, None, 1);
        deploy(&node, "p", &deployed).await;
        await_status(&node, "p", |task| !task.is_rejecting && task.processed == 1).await;
        row(&node, "p", "1").await;
        await_status(&node, "p", |task| task.processed == 2).await;
        let logs = node.runtime.plugins().logs(&ProcessorName::new("p").unwrap()).unwrap();
        let logs = logs.entries(0, usize::MAX);
        assert!(logs.iter().any(|it| it.message.contains("cache_bytes")), "{logs:?}");
        node.stop().await;
    });
}

#[test]
fn an_interval_update_comes_without_a_further_row() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let mut deployed = deployment("p", node.upload("count").await);
        (deployed.operation.emit, deployed.operation.emit_interval_ms) = (Some(EmitSpec::Interval), Some(200));
        for _ in 0..3 {
            row(&node, "p", "1").await;
        }
        deploy(&node, "p", &deployed).await;
        node.await_values("p-out", &["3"]).await;
        row(&node, "p", "1").await;
        node.await_values("p-out", &["3", "4"]).await;
        node.stop().await;
    });
}

#[test]
fn a_panic_stops_only_its_own_task() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("bad");
        node.topics_of("good");
        let (bad, good) = (node.upload("panics").await, node.upload("count").await);
        let mut deployed = deployment("bad", bad);
        deploy(&node, "bad", &deployed).await;
        deploy(&node, "good", &deployment("good", good)).await;
        row(&node, "bad", "poke").await;
        let stopped = await_status(&node, "bad", |task| matches!(task.phase, TaskPhase::Stopped { .. })).await;
        let reason = "the task panicked: poked".to_owned();
        assert_eq!(stopped.phase, TaskPhase::Stopped { reason });
        row(&node, "good", "poke").await;
        node.await_values("good-out", &["1"]).await;
        // Redeploying restarts the task.
        deployed.module = Some(good);
        deployed.version = 2;
        deploy(&node, "bad", &deployed).await;
        node.await_values("bad-out", &["1"]).await;
        node.stop().await;
    });
}

#[test]
fn a_plugin_that_asks_for_a_retry_gets_it_and_one_that_gives_up_stops() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("r");
        node.topics_of("g");
        let (retries, gives_up) = (node.upload("retries").await, node.upload("gives up").await);
        deploy(&node, "r", &deployment("r", retries)).await;
        deploy(&node, "g", &deployment("g", gives_up)).await;
        row(&node, "r", "poke").await;
        node.await_values("r-out", &["1"]).await;
        row(&node, "g", "poke").await;
        let stopped = await_status(&node, "g", |task| matches!(task.phase, TaskPhase::Stopped { .. })).await;
        let reason = "poked".to_owned();
        assert_eq!(stopped.phase, TaskPhase::Stopped { reason });
        let name = ProcessorName::new("g").unwrap();
        let logs = node.runtime.plugins().logs(&name).unwrap().entries(0, usize::MAX);
        assert!(
            logs.iter().any(|entry| entry.message.contains("stopped: poked")),
            "{logs:?}"
        );
        node.stop().await;
    });
}

#[test]
fn a_store_that_is_ahead_of_its_changelog_is_wiped() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, _, ids) = counted(folder.path()).await;
        node.stop().await;
        // A count that is not in the changelog.
        let stores = Stores::new(folder.path().join("stores"), StoresSettings::default());
        let (name, partition) = (ProcessorName::new("p").unwrap(), model::PartitionIndex::new(0));
        let mut store = stores.open(&name, partition, ids).unwrap();
        assert!(store.end().is_some(), "the task has written its store");
        let (key, value) = store.scan(&[1], &[2], ALL).unwrap().remove(0);
        let value = Some(Bytes::from([&value[..9], b"700"].concat()));
        store.apply(&[ChangelogRecord { key, value }]).unwrap();
        store.committed(Offset::new(1_000)).unwrap();
        drop((store, stores));
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        node.stop().await;
    });
}

#[test]
fn a_recreated_input_never_uses_the_old_state() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let is_refused = |task: &TaskStatus| matches!(&task.phase, TaskPhase::Stopped { reason } if reason.contains("deleted and recreated"));
        let (node, module, _) = counted(folder.path()).await;
        node.recreate_topic("p-in");
        await_status(&node, "p", is_refused).await;
        // The task resumes with the store left by the previous attempt.
        let mut again = deployment("p", module);
        again.version = 2;
        deploy(&node, "p", &again).await;
        let name = ProcessorName::new("p").unwrap();
        let starts = |text: &str| text == "starting version 2";
        let has_started = || {
            let logs = node.runtime.plugins().logs(&name);
            logs.is_some_and(|logs| logs.entries(0, usize::MAX).iter().any(|entry| starts(&entry.message)))
        };
        while !has_started() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        await_status(&node, "p", is_refused).await;
        node.stop().await;
        for _ in 0..2 {
            let node = TestNode::start(folder.path());
            node.recreate_topic("p-in");
            node.topics_of("p");
            await_status(&node, "p", is_refused).await;
            row(&node, "p", "1").await;
            node.await_values("p-out", &["1"]).await;
            node.stop().await;
        }
    });
}

/// The tables of the first task keyspace. Keyspace 0 is internal to the database.
const TABLES: &str = "stores/keyspaces/1/tables";
/// A byte position within the first block of a table.
const DAMAGED_AT: usize = 60;

/// Corrupts the tables of the store of `p`. With `is_open`, only the panes are affected, so the store still opens.
fn damage(folder: &Path, ids: Ids, is_open: bool, is_damaged: impl Fn(Result<LocalStore, StoreError>) -> bool) {
    let stores = || Stores::new(folder.join("stores"), StoresSettings::default());
    let open = |stores: &Stores| {
        let (name, partition) = (ProcessorName::new("p").unwrap(), model::PartitionIndex::new(0));
        stores.open(&name, partition, ids)
    };
    let first = stores();
    let mut store = open(&first).unwrap();
    let progress = streams::changelog::ChangelogKey::Progress.encode();
    let value = store.get(&progress).unwrap();
    store.write_tables();
    if is_open {
        // Rewrite the entries that opening and restoring read, so that they are in memory.
        store.apply(&[ChangelogRecord { key: progress, value }]).unwrap();
        store.committed(store.end().unwrap()).unwrap();
    }
    drop((store, first));
    let mut damaged = 0;
    for table in std::fs::read_dir(folder.join(TABLES)).unwrap() {
        let path = table.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[DAMAGED_AT] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        damaged += 1;
    }
    assert!(damaged > 0, "there is no table");
    let again = stores();
    assert!(is_damaged(open(&again)), "the store is as it was");
}

fn a_task_outlives_its_store(folder: &Path, damage: impl Fn(Ids)) {
    run(async {
        let (node, _, ids) = counted(folder).await;
        node.stop().await;
        damage(ids);
        let node = TestNode::start(folder);
        node.topics_of("p");
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1", "2"]).await;
        await_status(&node, "p", |task| {
            task.processed == 2 && task.phase == TaskPhase::Running
        })
        .await;
        node.stop().await;
    });
}

#[test]
fn a_store_with_a_damaged_entry_is_rebuilt() {
    let folder = tempfile::tempdir().unwrap();
    a_task_outlives_its_store(folder.path(), |ids| {
        let is_damaged = |opened: Result<LocalStore, StoreError>| opened.unwrap().scan(&[1], &[2], ALL).is_err();
        damage(folder.path(), ids, true, is_damaged);
    });
}

#[test]
fn a_store_with_a_damaged_end_offset_is_rebuilt() {
    let folder = tempfile::tempdir().unwrap();
    a_task_outlives_its_store(folder.path(), |ids| {
        damage(folder.path(), ids, false, |opened| opened.is_err())
    });
}

#[test]
fn an_applied_deployment_has_resolved_its_start_offset() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        let module = node.upload("count").await;
        row(&node, "p", "1").await;
        let mut latest = deployment("p", module);
        latest.from = From::Latest;
        // A first record ensures that the topic has been read to its end.
        let offset = deploy(&node, "other", &deployment("other", module)).await;
        let running = node.runtime.plugins();
        let followed = async |offset: Offset| {
            while running.deployments.progress.next() <= offset {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        followed(offset).await;
        let offset = deploy(&node, "p", &latest).await;
        followed(offset).await;
        row(&node, "p", "1").await;
        node.await_values("p-out", &["1"]).await;
        let task = await_status(&node, "p", |task| task.processed == 1).await;
        assert_eq!(task.position, Some(Offset::new(2)));
        node.stop().await;
    });
}

#[test]
fn a_task_with_a_backlog_never_shows_its_position_as_the_end() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let node = TestNode::start(folder.path());
        node.topics_of("p");
        for value in ["1", "2", "3"] {
            row(&node, "p", value).await;
        }
        let (name, wanted) = (
            ProcessorName::new("p").unwrap(),
            deployment("p", node.upload("count").await),
        );
        let first_with_position = async {
            loop {
                let tasks = node.runtime.plugins().status(&name).map(|it| it.tasks);
                match tasks.into_iter().flatten().find(|it| it.position.is_some()) {
                    Some(task) => break task,
                    None => tokio::task::yield_now().await,
                }
            }
        };
        let (first, _) = tokio::join!(first_with_position, deploy(&node, "p", &wanted));
        assert_eq!(first.end_offset, Some(Offset::new(3)));
        node.stop().await;
    });
}
