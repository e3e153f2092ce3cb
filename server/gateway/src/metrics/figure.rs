//! One series of `/metrics` with its current value.

use std::collections::BTreeMap;

use prometheus::proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType, Summary};

/// The label value of the series that sums everything beyond a limit. No topic can have this name.
pub const OTHER: &str = "(other)";

/// Figures with the same name must have the same type and different labels.
#[derive(Clone, Debug)]
pub struct Figure {
    name: &'static str,
    help: &'static str,
    kind: MetricType,
    metric: Metric,
}

impl Figure {
    #[must_use]
    pub fn counter(name: &'static str, help: &'static str, value: u64) -> Self {
        let mut counter = Counter::default();
        counter.set_value(value as f64);
        Figure::new(name, help, MetricType::COUNTER, |metric| metric.set_counter(counter))
    }

    #[must_use]
    pub fn gauge(name: &'static str, help: &'static str, value: f64) -> Self {
        let mut gauge = Gauge::default();
        gauge.set_value(value);
        Figure::new(name, help, MetricType::GAUGE, |metric| metric.set_gauge(gauge))
    }

    /// Each bucket has its upper bound and the number of values that are in no lower one.
    #[must_use]
    pub fn histogram(name: &'static str, help: &'static str, buckets: &[(f64, u64)], count: u64, sum: f64) -> Self {
        let (mut histogram, mut below) = (Histogram::default(), 0);
        let buckets = buckets.iter().map(|(bound, count)| {
            let mut bucket = Bucket::default();
            below += count;
            bucket.set_upper_bound(*bound);
            bucket.set_cumulative_count(below);
            bucket
        });
        histogram.set_bucket(buckets.collect());
        histogram.set_sample_count(count);
        histogram.set_sample_sum(sum);
        Figure::new(name, help, MetricType::HISTOGRAM, |it| it.set_histogram(histogram))
    }

    pub(super) fn summary(name: &'static str, help: &'static str, count: u64, sum: f64) -> Self {
        let mut summary = Summary::default();
        summary.set_sample_count(count);
        summary.set_sample_sum(sum);
        Figure::new(name, help, MetricType::SUMMARY, |metric| metric.set_summary(summary))
    }

    /// Adds a label. The value may be any text.
    #[must_use]
    pub fn with(mut self, label: &str, value: &str) -> Self {
        let (mut labels, mut pair) = (self.metric.take_label(), LabelPair::default());
        pair.set_name(label.to_owned());
        pair.set_value(value.to_owned());
        labels.push(pair);
        self.metric.set_label(labels);
        self
    }

    fn new(name: &'static str, help: &'static str, kind: MetricType, fill: impl FnOnce(&mut Metric)) -> Self {
        let mut metric = Metric::default();
        fill(&mut metric);
        Figure {
            name,
            help,
            kind,
            metric,
        }
    }
}

/// Groups the figures by name, as the format requires.
pub(super) fn families(figures: Vec<Figure>) -> Vec<MetricFamily> {
    let mut families = BTreeMap::new();
    for figure in figures {
        let family = families.entry(figure.name).or_insert_with(|| {
            let mut family = MetricFamily::default();
            family.set_name(figure.name.to_owned());
            family.set_help(figure.help.to_owned());
            family.set_field_type(figure.kind);
            family
        });
        family.mut_metric().push(figure.metric);
    }
    families.into_values().collect()
}
