//! Routes to list sinks and to get the status of one.

use std::cmp::Reverse;

use api::processor_status::{ProcessorFault, ProcessorState, TaskState};
use api::sinks::{SinkAttempt, SinkFiles, SinkHttp, SinkPostgres, SinkStatus, SinkSummary, SinkTask, Sinks};
use axum::Json;
use axum::extract::State;
use client::CallContext;
use client::clock::now;
use deployment::ProcessorName;
use deployment::running::{Deployed, ProcessorStatus, TaskStatus};
use deployment::sink::{HttpSink, Target};
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::Caller;
use model::Fault;
use security::Operation::{Alter, Describe, Read};

use super::{NamedSink, SinkPath};
use crate::processor_status::awaited_transaction;

/// Of successes, and of failures.
const ATTEMPTS_MAX: usize = 10;

pub(super) async fn find(gateway: &Gateway, name: &ProcessorName) -> Result<ProcessorStatus, Problem> {
    let sink = gateway.plugins.find_sink(name)?;
    Ok(gateway.plugins.sink_statuses(vec![sink]).await.remove(0))
}

fn target_of(deployed: &Deployed) -> &Target {
    &deployed.deployment.sink.as_ref().expect("it is a sink").target
}

pub(super) fn show_summary(status: &ProcessorStatus) -> SinkSummary {
    let Deployed { name, deployment, .. } = &status.deployed;
    let counts = || status.sink_tasks().map(|(_, progress)| progress.counts);

    SinkSummary {
        name: name.to_string(),
        version: deployment.version,
        state: ProcessorState::of(deployment, &status.tasks).into(),
        lag: status
            .tasks
            .iter()
            .map(TaskStatus::sink_lag)
            .sum::<Option<i64>>()
            .filter(|_| !status.tasks.is_empty()),
        from: deployment.input.to_string(),
        connection: target_of(&status.deployed).connection().to_owned(),
        to: deployment.outputs().next().map(ToString::to_string),
        delivered: counts().map(|counts| counts.delivered).fold(0, u64::saturating_add),
        rejected: counts().map(|counts| counts.rejected).fold(0, u64::saturating_add),
    }
}

fn show_http(http: &HttpSink) -> SinkHttp {
    SinkHttp {
        method: http.method.name().to_owned(),
        path: http.path.clone(),
        parameters: http.parameters.clone(),
        concurrency: http.concurrency,
        timeout_ms: http.timeout_ms,
        give_up_after_ms: http.give_up_after_ms,
        reply_as: http.reply_as.clone(),
    }
}

fn show_fault(fault: Fault) -> ProcessorFault {
    ProcessorFault {
        code: fault.code.name().to_owned(),
        title: format!("The sink {}", fault.condition),
        detail: fault.detail,
        remedy: fault.remedy,
    }
}

fn show_task(task: &TaskStatus) -> SinkTask {
    let progress = task.sink.as_deref();
    SinkTask {
        partition: task.partition.get(),
        broker: task.broker.get(),
        state: TaskState::of(task).into(),
        position: task.position.map(|position| position.get()),
        lag: task.sink_lag(),
        waiting: progress.map_or(0, |progress| progress.waiting),
        failing: progress.map_or(0, |progress| progress.failing),
        concurrency: progress.map_or(0, |progress| progress.concurrency),
    }
}

/// An answer comes from behind the connection, and can quote a record.
fn show_attempts(gateway: &Gateway, context: &CallContext, status: &ProcessorStatus) -> Vec<SinkAttempt> {
    let mut attempts = Vec::new();
    for (task, progress) in status.sink_tasks() {
        let may_read = gateway.allows(context, Rule::Topic(Read), &progress.input);
        let may_see = may_read && gateway.allows(context, Rule::Connection(Alter), &progress.connection);
        attempts.extend(progress.attempts.iter().map(|attempt| SinkAttempt {
            time_ms: attempt.time_ms,
            duration_ms: attempt.duration_ms,
            partition: task.partition.get(),
            offset: attempt.offset,
            success: attempt.is_success,
            status: attempt.status,
            error: attempt.error.clone(),
            answer: attempt.answer.clone().filter(|_| may_see),
        }));
    }

    attempts.sort_by_key(|attempt| Reverse((attempt.time_ms, attempt.offset)));
    let mut counts = [0; 2];
    attempts.retain(|attempt| {
        let count = &mut counts[usize::from(attempt.success)];
        *count += 1;
        *count <= ATTEMPTS_MAX
    });
    attempts
}

/// List sinks
#[utoipa::path(
    get,
    path = "/api/v1/sinks",
    tag = "sinks",
    operation_id = "list_sinks",
    responses((status = 200, description = "All sinks", body = Sinks))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(context): Caller) -> Json<Sinks> {
    let mut sinks = gateway.plugins.sinks();
    sinks.retain(|sink| gateway.allows(&context, Rule::Processor(Describe), sink.name.as_str()));

    let statuses = gateway.plugins.sink_statuses(sinks).await;
    Json(Sinks {
        sinks: statuses.iter().map(show_summary).collect(),
    })
}

/// Get a sink's status
///
/// The counts of a task on another broker are about a second old.
#[utoipa::path(
    get,
    path = "/api/v1/sinks/{name}/status",
    tag = "sinks",
    operation_id = "sink_status",
    params(SinkPath),
    responses((status = 200, description = "The current status", body = SinkStatus))
)]
pub(crate) async fn status(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedSink(name): NamedSink,
) -> Result<Json<SinkStatus>, Problem> {
    let mut status = find(&gateway, &name).await?;
    gateway.hide_reasons(&context, &mut status);
    let transaction = awaited_transaction(&gateway, &context, &status).await;

    let now = now();
    let mut shown = SinkStatus {
        summary: show_summary(&status),
        http: None,
        postgres: None,
        files: None,
        owner: status.deployed.deployment.owner.as_ref().map(|owner| owner.principal()),
        dead_letter_topic: name.dead_letter_topic().to_string(),
        faults: status.faults(now).into_iter().map(show_fault).collect(),
        warnings: status
            .warnings(now)
            .into_iter()
            .chain(transaction)
            .map(show_fault)
            .collect(),
        tasks: status.tasks.iter().map(show_task).collect(),
        attempts: show_attempts(&gateway, &context, &status),
    };

    match target_of(&status.deployed) {
        Target::Http(http) => shown.http = Some(show_http(http)),
        Target::Postgres(postgres) => {
            shown.postgres = Some(SinkPostgres {
                table: postgres.table.clone(),
                upsert: postgres.upsert.clone(),
            });
        }
        Target::Files(files) => {
            shown.files = Some(SinkFiles {
                prefix: files.prefix.clone(),
                every_ms: files.every_ms,
            });
        }
    }
    Ok(Json(shown))
}
