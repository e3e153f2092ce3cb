//! Processor and plugin metrics.
//!
//! Names chosen by a plugin appear only as label values or as sanitized, prefixed label names. A plugin therefore
//! cannot make the output invalid.

use std::collections::{BTreeMap, BTreeSet};

use api::processor_status::{TaskState, lag};
use client::clock::now;
use deployment::running::{ProcessorStatus, TaskStatus};
use model::BrokerId;
use plugin::measurements::{Measurement, SeriesName};
use processors::Plugins;
use processors::coders::Coders;

use super::Figure;

/// Maximum processors exported.
const PROCESSORS_MAX: usize = 1000;
/// Maximum series exported across all plugins.
const MEASUREMENTS_MAX: usize = 5000;
/// Prefix for label names chosen by a plugin.
const OWN_LABEL: &str = "label_";

/// A counter that is summed over the tasks of a processor.
type TaskCounter = (&'static str, &'static str, fn(&TaskStatus) -> u64);

const TASK_COUNTERS: [TaskCounter; 7] = [
    (
        "millstream_processor_processed_total",
        "Input records processed by the tasks on this node.",
        |task| task.processed,
    ),
    (
        "millstream_processor_late_total",
        "Late records. A record counts once for each of its windows that was already closed.",
        |task| task.late,
    ),
    (
        "millstream_processor_rejected_total",
        "Input records and results sent to the dead-letter topic.",
        |task| task.rejected,
    ),
    (
        "millstream_processor_future_rows_total",
        "Records rejected because their event time was too far in the future.",
        |task| task.future_rows,
    ),
    (
        "millstream_processor_null_keys_total",
        "Records without a key.",
        |task| task.null_keys,
    ),
    (
        "millstream_processor_guest_calls_total",
        "Calls into the module since its tasks started.",
        |task| task.guest_calls,
    ),
    (
        "millstream_processor_traps_total",
        "Module calls that trapped since the tasks started.",
        |task| task.traps,
    ),
];

/// The labels that name the owner of a plugin's series, and the series.
type Owned = (Vec<(&'static str, String)>, Vec<(SeriesName, Measurement)>);

/// All processor and plugin metrics.
pub(super) fn figures(plugins: &Plugins, coders: &Coders, broker: Option<BrokerId>) -> Vec<Figure> {
    let (mut figures, mut measured) = (Vec::new(), Vec::<Owned>::new());
    let deployed = plugins.processors();
    let names = deployed.iter().take(PROCESSORS_MAX).map(|deployed| &deployed.name);
    for mut status in names.filter_map(|name| plugins.status(name)) {
        let processor = status.deployed.name.to_string();
        figures.extend(status.faults(now()).iter().map(|fault| {
            let help = "1 while a processor has the fault.";
            let figure = Figure::gauge("millstream_cluster_processor_fault", help, 1.0);
            figure.with("processor", &processor).with("code", fault.code.name())
        }));
        // Each broker exports its own tasks, so that a sum over the cluster counts none twice.
        status.tasks.retain(|task| Some(task.broker) == broker);
        figures.extend(of_tasks(&processor, &status));
        let series = plugins.measurements(&status.deployed.name).map(|it| it.series());
        measured.push((vec![("processor", processor)], series.unwrap_or_default()));
    }
    for ((topic, role), series) in coders.measured() {
        measured.push((
            vec![("topic", topic.to_string()), ("role", role.name().to_owned())],
            series,
        ));
    }
    figures.extend(of_plugins(&measured));
    figures
}

fn of_tasks(processor: &str, status: &ProcessorStatus) -> Vec<Figure> {
    let counts = status.records();
    let mut figures = vec![
        Figure::gauge(
            "millstream_processor_waiting_records",
            "Stream records of a join that may still find a partner.",
            counts.waiting as f64,
        )
        .with("processor", processor),
        Figure::gauge(
            "millstream_processor_lag_records",
            "Input lag in offsets, summed over the tasks on this node.",
            status.tasks.iter().filter_map(lag).sum::<i64>() as f64,
        )
        .with("processor", processor),
    ];
    for (name, help, count) in TASK_COUNTERS {
        let sum = status.tasks.iter().map(count).fold(0, u64::saturating_add);
        figures.push(Figure::counter(name, help, sum).with("processor", processor));
    }
    for (outcome, count) in [
        ("used", counts.used),
        ("filtered", counts.filtered),
        ("unmatched", counts.unmatched),
        ("late", counts.late),
        ("rejected", counts.rejected),
        ("without_key", counts.without_key),
        ("deleted_unread", counts.deleted_unread),
    ] {
        let help = "Input records by what has become of them.";
        let figure = Figure::counter("millstream_processor_records_total", help, count);
        figures.push(figure.with("processor", processor).with("outcome", outcome));
    }
    let mut states: BTreeMap<TaskState, u32> = BTreeMap::new();
    for task in &status.tasks {
        *states.entry(TaskState::of(task)).or_default() += 1;
    }
    for (state, count) in states {
        let figure = Figure::gauge(
            "millstream_processor_tasks",
            "Tasks on this node by state.",
            count.into(),
        );
        figures.push(figure.with("processor", processor).with("state", state.name()));
    }
    figures
}

fn of_plugins(measured: &[Owned]) -> Vec<Figure> {
    let (mut figures, mut seen) = (Vec::new(), BTreeSet::new());
    let series = measured
        .iter()
        .flat_map(|(owner, series)| series.iter().map(move |series| (owner, series)));
    for (owner, ((name, own), measurement)) in series.take(MEASUREMENTS_MAX) {
        let (kind, figure) = match *measurement {
            Measurement::Count(count) => (
                'c',
                Figure::counter("millstream_plugin_count_total", "Counters reported by plugins.", count),
            ),
            Measurement::Gauge(value) => (
                'g',
                Figure::gauge("millstream_plugin_gauge", "Gauges reported by plugins.", value),
            ),
            Measurement::Summary { count, sum } => (
                's',
                Figure::summary(
                    "millstream_plugin_summary",
                    "Summaries reported by plugins.",
                    count,
                    sum,
                ),
            ),
        };
        let own = own_labels(own);
        // Sanitizing can make two series identical, and a duplicate would make the output invalid.
        if seen.insert((kind, owner, name, own.clone())) {
            let figure = owner.iter().fold(figure, |it, (label, value)| it.with(label, value));
            let figure = figure.with("name", name);
            figures.push(own.iter().fold(figure, |it, (label, value)| it.with(label, value)));
        }
    }
    figures
}

fn own_labels(own: &[(String, String)]) -> BTreeMap<String, &str> {
    let mut labels = BTreeMap::new();
    for (label, value) in own {
        let fit = label.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        labels.entry(format!("{OWN_LABEL}{fit}")).or_insert(value.as_str());
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::tests::lines;

    fn series(name: &str, labels: &[(&str, &str)], measurement: Measurement) -> (SeriesName, Measurement) {
        let labels = labels
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        ((name.to_owned(), labels.collect()), measurement)
    }

    fn shown(series: Vec<(SeriesName, Measurement)>) -> Vec<String> {
        lines(of_plugins(&[(vec![("processor", "p".to_owned())], series)]))
    }

    #[test]
    fn whatever_a_plugin_calls_its_series_the_page_can_be_read() {
        let lines = shown(vec![
            series("rows\n\"x\"", &[("a b", "1\\"), ("a-b", "2")], Measurement::Count(3)),
            series("heat", &[], Measurement::Gauge(f64::INFINITY)),
            series("size", &[], Measurement::Summary { count: 2, sum: 3.5 }),
        ]);
        let expected = [
            r#"millstream_plugin_count_total{processor="p",name="rows\n\"x\"",label_a_b="1\\"} 3"#,
            r#"millstream_plugin_gauge{processor="p",name="heat"} inf"#,
            r#"millstream_plugin_summary_sum{processor="p",name="size"} 3.5"#,
            r#"millstream_plugin_summary_count{processor="p",name="size"} 2"#,
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn series_that_become_the_same_are_shown_once() {
        let lines = shown(vec![
            series("rows", &[("a-b", "1")], Measurement::Count(3)),
            series("rows", &[("a.b", "1")], Measurement::Count(4)),
        ]);
        assert_eq!(lines.len(), 1);
    }
}
