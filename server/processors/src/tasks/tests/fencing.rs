//! Two owners of one changelog partition. The test plays the one on another broker.

use client::CallContext;
use client::conditional::{Append, ConditionalBatch};
use deployment::running::TaskPhase;
use model::{Offset, Timestamp};
use streams::changelog::{PaneState, Progress};
use streams::{ChangelogRecord, Commit, TaskEpoch};

use super::node::{TestNode, partition_of};
use super::{await_status, counted, row, run};
use crate::tasks::changelog;

/// After `counted`, the changelog holds the start offset, the record that precedes the first result, and a commit of two.
const END: i64 = 4;

/// Tries to repeat the task's last commit at `offset`, with a count of 70.
pub(super) async fn commit_as(node: &TestNode, epoch: u32, offset: i64) -> Append {
    let all = node.records("p-changelog").await;
    let stored = &all[all.len() - 2..];
    let mut progress = Progress::decode(stored[0].value.clone().unwrap()).unwrap();
    progress.epoch = TaskEpoch::new(epoch);
    let mut pane = PaneState::decode(stored[1].value.as_ref().unwrap()).unwrap();
    pane.accumulator = b"70";
    let records = [(0, progress.encode()), (1, pane.encode())].map(|(at, value)| ChangelogRecord {
        key: stored[at].key.clone().unwrap(),
        value: Some(value),
    });
    let commit = Commit::new(records.into(), Offset::ZERO);
    let (ids, now) = (node.ids("p"), Timestamp::from_millis(1));
    let transactional_epoch = changelog::transactional_epoch(&stored[1]).map(|_| progress.epoch);
    let batch = ConditionalBatch {
        partition: partition_of("p-changelog", 0),
        topic_id: ids.changelog,
        offset: Offset::new(offset),
        batch: changelog::batch(ids.input, [None; 2], [None; 2], transactional_epoch, now, &commit).unwrap(),
    };
    node.client.append_at(&CallContext::anonymous(), &batch).await.unwrap()
}

#[test]
fn a_commit_at_any_offset_but_the_end_never_reaches_the_changelog() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        for offset in [0, END - 1, END + 1] {
            assert_eq!(commit_as(&node, 0, offset).await, Append::Conflict);
        }
        assert_eq!(commit_as(&node, 0, END).await, Append::Committed);
        assert_eq!(commit_as(&node, 0, END).await, Append::Conflict);
        node.stop().await;
    });
}

#[test]
fn a_task_is_fenced_once_its_successor_has_committed() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        assert_eq!(commit_as(&node, 1, END).await, Append::Committed);
        let before = node.records("p-changelog").await;
        row(&node, "p", "1").await;
        await_status(
            &node,
            "p",
            |task| matches!(&task.phase, TaskPhase::BackingOff { reason } if reason.contains("fenced")),
        )
        .await;
        assert_eq!(node.records("p-changelog").await, before);
        node.stop().await;
    });
}

#[test]
fn a_task_builds_on_a_commit_that_arrived_after_it_restored() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (node, ..) = counted(folder.path()).await;
        assert_eq!(commit_as(&node, 0, END).await, Append::Committed);
        row(&node, "p", "1").await;
        // The result of the refused commit was already written.
        node.await_values("p-out", &["1", "2", "71"]).await;
        node.stop().await;
    });
}
