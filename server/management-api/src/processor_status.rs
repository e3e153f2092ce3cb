//! `GET /api/v1/processors/{name}/status`: the status of a processor's tasks.

use std::collections::BTreeMap;
use std::time::Duration;

use api::processor_status::{
    ProcessorFault, ProcessorRecords, ProcessorState, ProcessorStatus, ProcessorTask, TaskState, lag,
};
use axum::Json;
use axum::extract::State;
use client::CallContext;
use client::clock::now;
use client::log_bounds::partitions_of;
use deployment::running::{self, TaskPhase, TaskStatus};
use deployment::stage::Stage;
use deployment::tally::RecordCounts;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor};
use model::{Fault, FaultCode, Impact, Offset, TopicName, TopicPartition};
use monitor::transaction_documents::open_transaction;
use tokio::time::timeout;

use crate::processors::unknown;

/// The status is needed most when brokers do not answer, so it does not wait long for them.
const TRANSACTION_LOOKUP_WAIT_MAX: Duration = Duration::from_millis(500);
/// A busy producer always has a transaction open. Only an older one is worth a warning.
const BRIEF_TRANSACTION_MS_MAX: i64 = 5000;

pub(super) fn show_status(status: &running::ProcessorStatus) -> ProcessorStatus {
    let now = now();
    let show = |faults: Vec<Fault>| faults.into_iter().map(show_fault).collect();
    ProcessorStatus {
        state: ProcessorState::of(&status.deployed.deployment, &status.tasks).into(),
        version: status.deployed.deployment.version,
        future_rows: future_rows(&status.tasks),
        last_rejection: last_rejection(&status.tasks),
        records: show_records(status.records()),
        faults: show(status.faults(now)),
        warnings: show(status.warnings(now)),
        tasks: status.tasks.iter().map(show_task).collect(),
    }
}

fn show_records(counts: RecordCounts) -> ProcessorRecords {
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

fn show_fault(fault: Fault) -> ProcessorFault {
    ProcessorFault {
        code: fault.code.name().to_owned(),
        title: format!("The processor {}", fault.condition),
        detail: fault.detail,
        remedy: fault.remedy,
    }
}

fn show_task(task: &TaskStatus) -> ProcessorTask {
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
        state: TaskState::of(task).into(),
        future_rows: task.future_rows,
        last_rejection: task.last_rejection.clone(),
        reason,
        processed: task.processed,
        null_keys: task.null_keys,
        guest_calls: task.guest_calls,
        traps: task.traps,
        records: show_records(task.tally.counts),
        repeated_from: task.tally.repeated_from.clone(),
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
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/status",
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
    let mut shown = show_status(&status);
    let awaited = awaited_transaction(&gateway, &context, &status).await;
    shown.warnings.extend(awaited.map(show_fault));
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
            positions.extend(whole_topic(gateway, context, topic).await?);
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
    transaction_before(gateway, context, positions).await
}

/// Like [`awaited_transaction`], for a reader that must get to the end of a topic.
pub(super) async fn transaction_in(gateway: &Gateway, context: &CallContext, topic: &TopicName) -> Option<Fault> {
    transaction_before(gateway, context, whole_topic(gateway, context, topic).await?).await
}

/// A position beyond the end of each partition. `None` if the lookup takes too long.
async fn whole_topic(
    gateway: &Gateway,
    context: &CallContext,
    topic: &TopicName,
) -> Option<BTreeMap<TopicPartition, Offset>> {
    let describing = gateway.client.describe_topic(context, topic);
    let described = timeout(TRANSACTION_LOOKUP_WAIT_MAX, describing).await.ok()?;
    let partitions = described.iter().flat_map(partitions_of);
    Some(partitions.map(|partition| (partition, Offset::new(i64::MAX))).collect())
}

async fn transaction_before(
    gateway: &Gateway,
    context: &CallContext,
    positions: BTreeMap<TopicPartition, Offset>,
) -> Option<Fault> {
    let partitions = positions.keys().cloned().collect();
    let lookup = gateway.client.open_transactions(context, &partitions);
    let open = timeout(TRANSACTION_LOOKUP_WAIT_MAX, lookup).await.ok()?;
    open.transactions.iter().find_map(|found| {
        let shown = open_transaction(found);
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
