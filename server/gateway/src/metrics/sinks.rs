//! The metrics of sinks. Each node exports its own tasks, so that a sum over the cluster counts none twice.

use client::clock::now;
use deployment::running::{ProcessorStatus, TaskStatus};
use deployment::sink::SinkProgress;
use model::BrokerId;
use processors::Plugins;

use super::Figure;

pub(super) fn figures(plugins: &Plugins, node: Option<BrokerId>) -> Vec<Figure> {
    let mut figures = Vec::new();
    for mut status in plugins.reported_sink_statuses() {
        let mut own = Vec::from_iter(status.faults(now()).iter().map(|fault| {
            Figure::gauge("millstream_cluster_sink_fault", "1 while a sink has the fault.", 1.0)
                .with("code", fault.code.name())
        }));

        status.tasks.retain(|task| Some(task.broker) == node);
        own.extend(of_tasks(&status));
        figures.extend(
            own.into_iter()
                .map(|figure| figure.with("sink", status.deployed.name.as_str())),
        );
    }
    figures
}

fn of_tasks(status: &ProcessorStatus) -> Vec<Figure> {
    let sum = |count: fn(&SinkProgress) -> u64| {
        status
            .sink_tasks()
            .map(|(_, progress)| count(progress))
            .fold(0, u64::saturating_add)
    };
    let records = |outcome: &str, count| {
        let help = "Records that are delivered, that are dead letters, or that were deleted before their delivery.";
        Figure::counter("millstream_sink_records_total", help, sum(count)).with("outcome", outcome)
    };
    let requests = |outcome: &str, count| {
        let help = "Requests since the tasks started.";
        Figure::counter("millstream_sink_requests_total", help, sum(count)).with("outcome", outcome)
    };
    let lag: i64 = status.tasks.iter().filter_map(TaskStatus::sink_lag).sum();

    vec![
        records("delivered", |progress| progress.counts.delivered),
        records("rejected", |progress| progress.counts.rejected),
        records("lost", |progress| progress.counts.lost),
        requests("success", |progress| progress.successes),
        requests("failure", |progress| progress.failures),
        Figure::gauge(
            "millstream_sink_lag_records",
            "Offsets that are not finished, summed over the tasks on this node.",
            lag as f64,
        ),
        Figure::gauge(
            "millstream_sink_failing_records",
            "Records that wait for a retry.",
            sum(|progress| progress.failing.into()) as f64,
        ),
    ]
}
