//! `GET /api/v1/stats/processors`: all processors with their status and rates.

use api::processor_status::{ProcessorStatus, lag};
use api::processors::Processor;
use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::Rule;
use gateway::routes::parameters::Caller;
use monitor::stats::meter::complete_sum;
use monitor::stats::processors::{self, total};
use monitor::stats::series::{COARSE, HistoryRange, Points, TimeAxis};
use security::Operation::Describe;
use serde::Serialize;
use utoipa::ToSchema;

use crate::processor_status::show_status;
use crate::processors::show_processor;

/// All processors with their statistics, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorStatsList {
    processors: Vec<ProcessorStats>,
    spark_axis: TimeAxis,
}

/// A processor with the totals of its tasks. Null means unknown.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorStats {
    processor: Processor,
    status: ProcessorStatus,
    /// When it was last deployed, paused or resumed.
    changed_at: i64,
    #[schema(required)]
    lag: Option<i64>,
    processed: u64,
    rejected: u64,
    late: u64,
    /// The part of `rejected` in the last 24 hours, to the hour.
    rejected_day: u64,
    /// The part of `late` in the last 24 hours, to the hour.
    late_day: u64,
    /// Input records processed a second.
    #[schema(required)]
    rate_in: Option<f64>,
    /// Records written to its output topic a second.
    #[schema(required)]
    rate_out: Option<f64>,
    /// The history of `rate_in`.
    spark: Points,
}

/// List processors with their status and rates
#[utoipa::path(
    get,
    path = "/api/v1/stats/processors",
    tag = "stats",
    operation_id = "list_processor_stats",
    responses((status = 200, description = "All processors", body = ProcessorStatsList))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
) -> Result<Json<ProcessorStatsList>, Problem> {
    let stats = gateway.monitor.stats(false).await?;
    let spark_axis = stats.axis(COARSE, HistoryRange::Auto, HistoryRange::Day);
    let unsampled = processors::Processor::default();
    let mut statuses = gateway.plugins.statuses();
    statuses.retain(|it| gateway.allows(&context, Rule::Processor(Describe), it.deployed.name.as_str()));
    let processors = statuses.into_iter().map(|mut status| {
        gateway.hide_reasons(&context, &mut status);
        let deployed = &status.deployed;
        let sampled = stats
            .processors
            .by_name
            .get(deployed.name.as_str())
            .unwrap_or(&unsampled);
        let output = deployed.deployment.output.as_str();
        let output = stats
            .topics
            .by_name
            .get(output)
            .filter(|_| gateway.allows(&context, Rule::Topic(Describe), output));
        let (rejected, late) = (total(&status, |task| task.rejected), total(&status, |task| task.late));
        ProcessorStats {
            processor: show_processor(&gateway, &context, &deployed.name, &deployed.deployment),
            status: show_status(&status),
            changed_at: deployed.since.millis(),
            lag: complete_sum(status.tasks.iter().map(lag)),
            processed: total(&status, |task| task.processed),
            rejected,
            late,
            rejected_day: rejected.saturating_sub(sampled.day_ago().rejected),
            late_day: late.saturating_sub(sampled.day_ago().late),
            rate_in: sampled.rate_in.rate(),
            rate_out: output.and_then(|it| it.rate_in.rate()),
            spark: sampled.in_history.points(spark_axis),
        }
    });
    Ok(Json(ProcessorStatsList {
        processors: processors.collect(),
        spark_axis,
    }))
}
