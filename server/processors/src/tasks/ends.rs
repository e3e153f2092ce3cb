//! Keeps the lag true for tasks that do not fetch: paused and stopped ones, and those that wait for an output.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::Isolation;
use client::admin::OffsetSpec;
use model::Gather;

use super::board::TaskEntry;
use super::supervisor::TaskParts;

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

pub(super) async fn keep_ends_current(parts: &TaskParts) -> Infallible {
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
        refresh_ends(parts, &parts.board.all()).await;
    }
}

/// Looks up the end offsets of the tasks' inputs.
pub(super) async fn refresh_ends(parts: &TaskParts, tasks: &[Arc<TaskEntry>]) {
    let before = Vec::from_iter(tasks.iter().map(|task| task.ends()));
    let inputs = tasks.iter().flat_map(|task| &task.inputs);
    let specs: BTreeMap<_, _> = inputs.map(|it| (it.clone(), OffsetSpec::Latest)).gather();
    if specs.is_empty() {
        return;
    }
    let listed = parts
        .client
        .list_available_offsets(&parts.context, &specs, Isolation::ReadUncommitted)
        .await;
    for (task, before) in tasks.iter().zip(before) {
        for (input, partition) in task.inputs.iter().enumerate() {
            // If the task has fetched meanwhile, it may know a later end.
            if let Some(Ok(Some(end))) = listed.get(partition)
                && task.ends()[input] == before[input]
            {
                task.set_end(input, end.offset);
            }
        }
    }
}
