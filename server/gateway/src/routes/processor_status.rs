//! `GET /api/v1/processors/{name}/status`: the status of a processor's tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use client::CallContext;
use client::clock::now;
use client::log_bounds::partitions_of;
use deployment::Deployment;
use deployment::running::{self, TaskPhase, TaskStatus};
use deployment::stage::Stage;
use deployment::tally::RecordCounts;
use model::{Fault, FaultCode, Impact, Offset};
use monitor::transaction_documents::OpenTransaction;
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::parameters::{Caller, NamedProcessor};
use super::processors::unknown;
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::task_state::{TaskState, lag};

/// The status is needed most when brokers do not answer, so it does not wait long for them.
const TRANSACTION_LOOKUP_WAIT_MAX: Duration = Duration::from_millis(500);
/// A busy producer always has a transaction open. Only an older one is worth a warning.
const BRIEF_TRANSACTION_MS_MAX: i64 = 5000;

/// The status of a processor.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorStatus {
    state: ProcessorState,
    #[schema(minimum = 1)]
    version: u64,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    future_rows: u64,
    /// The latest rejection reason of one task, or null if there was none. A `rejecting` task takes precedence.
    #[schema(required)]
    last_rejection: Option<String>,
    records: ProcessorRecords,
    /// The reasons why results are missing or wrong.
    faults: Vec<ProcessorFault>,
    /// Losses that are too few or too old for a fault, results that wait for more input, and signs of a mistake that may be
    /// intended. They do not affect health.
    warnings: Vec<ProcessorFault>,
    /// The tasks, sorted by input partition.
    tasks: Vec<ProcessorTask>,
}

impl ProcessorStatus {
    pub(super) fn show(status: &running::ProcessorStatus) -> Self {
        let now = now();
        let show = |faults: Vec<Fault>| faults.into_iter().map(ProcessorFault::show).collect();
        ProcessorStatus {
            state: ProcessorState::of(&status.deployed.deployment, &status.tasks),
            version: status.deployed.deployment.version,
            future_rows: future_rows(&status.tasks),
            last_rejection: last_rejection(&status.tasks),
            records: ProcessorRecords::show(status.records()),
            faults: show(status.faults(now)),
            warnings: show(status.warnings(now)),
            tasks: status.tasks.iter().map(ProcessorTask::show).collect(),
        }
    }
}

/// What has become of the input records, up to the last commit. `read` is the sum of the other counts.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorRecords {
    read: u64,
    used: u64,
    /// A transform gave no result for it, or it is a tombstone that the processor has no use for.
    filtered: u64,
    /// A stream record of a join found no partner. A left or outer join has written it alone.
    unmatched: u64,
    /// A stream record of a join may still find a partner.
    waiting: u64,
    /// It came too late for all its windows, or for any partner.
    late: u64,
    /// It went to the dead-letter topic.
    rejected: u64,
    without_key: u64,
    /// Offsets that were deleted before the processor reached them.
    deleted_unread: u64,
}

impl ProcessorRecords {
    fn show(counts: RecordCounts) -> Self {
        ProcessorRecords {
            read: counts.read(),
            used: counts.used,
            filtered: counts.filtered,
            unmatched: counts.unmatched,
            waiting: counts.waiting,
            late: counts.late,
            rejected: counts.rejected,
            without_key: counts.without_key,
            deleted_unread: counts.deleted_unread,
        }
    }
}

/// A reason why the results of a processor are missing or wrong.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorFault {
    /// The kind of fault, such as `late_records` or `split_keys`. The manual's page on faults lists all.
    code: &'static str,
    /// What is wrong.
    title: String,
    /// The evidence, and the likely causes.
    detail: String,
    /// What to do.
    remedy: String,
}

impl ProcessorFault {
    fn show(fault: Fault) -> Self {
        ProcessorFault {
            code: fault.code.name(),
            title: format!("The processor {}", fault.condition),
            detail: fault.detail,
            remedy: fault.remedy,
        }
    }
}

/// The state of a processor. `failed`: a task has stopped. `rejecting`: a task is running but rejected all recent
/// records. `backing_off`: a task waits to retry after an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ProcessorState {
    Running,
    Paused,
    Failed,
    Rejecting,
    BackingOff,
}

impl ProcessorState {
    pub(crate) fn of(deployment: &Deployment, tasks: &[TaskStatus]) -> Self {
        let any_is = |state| tasks.iter().any(|task| TaskState::of(task) == state);
        if any_is(TaskState::Stopped) {
            ProcessorState::Failed
        } else if deployment.paused {
            ProcessorState::Paused
        } else if any_is(TaskState::Rejecting) {
            ProcessorState::Rejecting
        } else if any_is(TaskState::BackingOff) {
            ProcessorState::BackingOff
        } else {
            ProcessorState::Running
        }
    }
}

/// A task, which processes one input partition.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorTask {
    partition: i32,
    /// The id of the broker that runs the task. If the partition has no leader, the broker that ran it last.
    broker: i32,
    /// The next input offset to read. Null until the state is restored.
    #[schema(required)]
    position: Option<i64>,
    /// The last known end offset of the input partition, with the records of open transactions.
    #[schema(required)]
    end_offset: Option<i64>,
    /// In a join: the next offset to read from the right side.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    right_position: Option<i64>,
    /// In a join: the last known end offset of the right side.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    right_end_offset: Option<i64>,
    /// While the task reads its changelog: the share of the offsets that it has passed, from 0 to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    restore_progress: Option<f64>,
    /// The end offset minus the position. In a join, the sum over both sides.
    #[schema(required)]
    lag: Option<i64>,
    /// The highest accepted event time, in milliseconds since the Unix epoch. Null before the first record.
    #[schema(required)]
    stream_time: Option<i64>,
    /// Late records. A record counts once for each of its windows that was already closed.
    late: u64,
    /// Input records and results sent to the dead-letter topic.
    rejected: u64,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    future_rows: u64,
    /// The reason for the most recent rejection; null if there was none.
    #[schema(required)]
    last_rejection: Option<String>,
    state: TaskState,
    /// The reason the task is backing off or has stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// Input records processed.
    processed: u64,
    /// Records without a key.
    null_keys: u64,
    /// Calls into the module since the task started.
    guest_calls: u64,
    /// Module calls that trapped (crashed or exceeded a limit) since the task started.
    traps: u64,
    records: ProcessorRecords,
    /// Where the task resumed after its first crash or failover: an offset of the input, and in a join one of the right side.
    /// It may have written the results from there on twice.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    repeated_from: Vec<i64>,
}

impl ProcessorTask {
    fn show(task: &TaskStatus) -> Self {
        let reason = match &task.phase {
            TaskPhase::BackingOff { reason } | TaskPhase::Stopped { reason } => Some(reason.clone()),
            _ => None,
        };
        ProcessorTask {
            partition: task.partition.get(),
            broker: task.broker.get(),
            position: task.position.map(|offset| offset.get()),
            end_offset: task.end_offset.map(|offset| offset.get()),
            right_position: task.right_position.map(|offset| offset.get()),
            right_end_offset: task.right_end_offset.map(|offset| offset.get()),
            restore_progress: task.restore.map(|(at, end)| at.get() as f64 / end.get().max(1) as f64),
            lag: lag(task),
            stream_time: task.stream_time.map(|time| time.millis()),
            late: task.late,
            rejected: task.rejected,
            state: TaskState::of(task),
            future_rows: task.future_rows,
            last_rejection: task.last_rejection.clone(),
            reason,
            processed: task.processed,
            null_keys: task.null_keys,
            guest_calls: task.guest_calls,
            traps: task.traps,
            records: ProcessorRecords::show(task.tally.counts),
            repeated_from: task.tally.repeated_from.clone(),
        }
    }
}

pub(super) fn future_rows(tasks: &[TaskStatus]) -> u64 {
    tasks.iter().map(|task| task.future_rows).fold(0, u64::saturating_add)
}

pub(super) fn last_rejection(tasks: &[TaskStatus]) -> Option<String> {
    let rejecting = tasks.iter().filter(|task| task.is_rejecting);
    rejecting.chain(tasks).find_map(|task| task.last_rejection.clone())
}

/// Get a processor's status
///
/// Lists the tasks on all brokers. The counts of a task on another broker are about half a second old.
#[schema_attributes::operation(
    tag = "processors",
    operation_id = "processor_status",
    responses((status = 200, description = "The current status", body = ProcessorStatus))
)]
pub(crate) async fn status(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedProcessor(name): NamedProcessor,
) -> Result<Json<ProcessorStatus>, Problem> {
    let mut status = gateway
        .plugins
        .status_with_upstream(&name)
        .ok_or_else(|| unknown(&name))?;
    gateway.hide_reasons(&context, &mut status);
    let mut shown = ProcessorStatus::show(&status);
    let awaited = awaited_transaction(&gateway, &context, &status).await;
    shown.warnings.extend(awaited.map(ProcessorFault::show));
    Ok(Json(shown))
}

/// A warning that names an open transaction at which a running task has arrived, here or in a processor upstream, or one
/// that holds back the topic of a lookup.
pub(super) async fn awaited_transaction(
    gateway: &Gateway,
    context: &CallContext,
    status: &running::ProcessorStatus,
) -> Option<Fault> {
    let mut positions = BTreeMap::new();
    for status in status.upstream.iter().chain([status]) {
        let deployment = &status.deployed.deployment;
        for topic in deployment.lookup_topics() {
            let described = timeout(
                TRANSACTION_LOOKUP_WAIT_MAX,
                gateway.client.describe_topic(context, topic),
            );
            let table = described.await.ok()?.ok().into_iter().flat_map(|it| partitions_of(&it));
            positions.extend(table.map(|partition| (partition, Offset::new(i64::MAX))));
        }
        // The transactions in a repartition topic are the pipeline's own.
        if deployment.stage.as_ref().is_some_and(Stage::is_repartitioned) {
            continue;
        }
        for task in status.tasks.iter().filter(|task| task.phase == TaskPhase::Running) {
            let sides = [
                (task.position, task.end_offset),
                (task.right_position, task.right_end_offset),
            ];
            for (topic, (position, end)) in deployment.inputs().zip(sides) {
                let behind = position.filter(|_| position < end);
                positions.extend(behind.map(|position| (topic.partition(task.partition), position)));
            }
        }
    }
    let partitions = positions.keys().cloned().collect();
    let lookup = gateway.client.open_transactions(context, &partitions);
    let open = timeout(TRANSACTION_LOOKUP_WAIT_MAX, lookup).await.ok()?;
    open.transactions.iter().find_map(|found| {
        let shown = OpenTransaction::from(found);
        let is_awaited = *positions.get(&found.partition)? >= found.first_offset;
        (is_awaited && shown.age_ms.is_none_or(|age_ms| age_ms >= BRIEF_TRANSACTION_MS_MAX)).then(|| {
            let detail = format!("{}.", shown.holding_back(&found.partition));
            let remedy =
                "It continues when the transaction ends. Check the producer, or use `millstream transaction abort`.";

            Fault::of_processor(
                FaultCode::OpenTransaction,
                Impact::Delayed,
                "waits for an open transaction",
                detail,
                remedy,
            )
        })
    })
}
