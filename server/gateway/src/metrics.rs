//! The page `/metrics`, in the Prometheus text format (version 0.0.4).
//!
//! The HTTP server's own metrics are in a registry. All others are read from their owners for each page, as [`Figure`]s, so the
//! series of a deleted topic, group or processor end with it. A name that starts with `millstream_cluster_` describes the
//! whole cluster and is the same on every broker.

mod figure;
mod groups;
mod plugins;
mod route;
mod sinks;
mod sources;
mod transactions;

use std::time::Instant;

use client::clock::now;
use memory::{Budget, Purpose};
use prometheus::core::Collector;
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGauge, Opts, Registry, TextEncoder};

use crate::gateway::{Build, Figures, Shared};
pub use figure::{Figure, OTHER};
pub(crate) use route::RouteMetrics;

/// Upper bounds of the latency buckets, in seconds.
const BUCKETS_SECONDS: [f64; 11] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];
/// The route label of unmatched requests.
pub(crate) const NO_ROUTE: &str = "none";

pub(crate) struct Metrics {
    start: Instant,
    build: Build,
    registry: Registry,
    requests: IntCounterVec,
    durations: HistogramVec,
    request_bytes: IntCounterVec,
    response_bytes: IntCounterVec,
    connections: IntGauge,
    streams: IntGauge,
}

/// Decrements a gauge when dropped.
pub(crate) struct Counted<'a>(&'a IntGauge);

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Metrics {
    pub(crate) fn new(build: &Build) -> Self {
        let (registry, labels) = (Registry::new(), ["method", "route", "status"]);
        let counter = |name: &str, help: &str, labels: &[&str]| {
            registered(&registry, IntCounterVec::new(Opts::new(name, help), labels))
        };
        let gauge = |name: &str, help: &str| registered(&registry, IntGauge::new(name, help));
        let durations = HistogramOpts::new(
            "millstream_http_request_duration_seconds",
            "Time from receiving the request headers to sending the response headers.",
        );
        let durations = HistogramVec::new(durations.buckets(BUCKETS_SECONDS.into()), &labels);
        Metrics {
            start: Instant::now(),
            build: build.clone(),
            requests: counter("millstream_http_requests_total", "Completed HTTP requests.", &labels),
            durations: registered(&registry, durations),
            request_bytes: counter(
                "millstream_http_request_bytes_total",
                "Bytes read from the bodies of HTTP requests.",
                &["route"],
            ),
            response_bytes: counter(
                "millstream_http_response_bytes_total",
                "Bytes sent in the bodies of HTTP responses.",
                &["route"],
            ),
            connections: gauge("millstream_http_connections", "Open HTTP connections."),
            streams: gauge("millstream_http_streams", "Open event streams."),
            registry,
        }
    }

    pub(crate) fn connection(&self) -> Counted<'_> {
        self.connections.inc();
        Counted(&self.connections)
    }

    pub(crate) fn stream_opened(&self) {
        self.streams.inc();
    }

    pub(crate) fn stream_closed(&self) {
        self.streams.dec();
    }

    /// The body of `/metrics`. Blocks while a sample is added to the statistics.
    pub(crate) fn page(gateway: &Shared) -> String {
        let mut figures = (gateway.figures)();
        figures.extend(groups::figures(&gateway.monitor.blocking_stats(), now().millis()));
        figures.extend(transactions::figures(&gateway.monitor.blocking_stats()));
        figures.extend(plugins::figures(&gateway.plugins, &gateway.coders, gateway.node_id));
        figures.extend(sinks::figures(&gateway.plugins, gateway.node_id));
        figures.extend(sources::figures(&gateway.plugins));
        let (versions, skipped) = gateway.plugins.registry.counts();
        let help = "Versions in the schema registry, with the soft-deleted ones.";
        figures.push(Figure::gauge("millstream_schema_versions", help, versions as f64));
        let help = "Records of _schemas that the schema registry could not read.";
        figures.push(Figure::counter(
            "millstream_schema_records_skipped_total",
            help,
            skipped,
        ));
        gateway.metrics.text(figures)
    }

    /// The metrics that need no broker.
    pub(crate) fn text_with(&self, figures: &Figures) -> String {
        self.text(figures())
    }

    fn text(&self, mut figures: Vec<Figure>) -> String {
        let help = "Version and commit of the build. The value is always 1.";
        let build = Figure::gauge("millstream_build_info", help, 1.0).with("version", &self.build.version);
        figures.push(build.with("commit", &self.build.commit));
        figures.push(Figure::gauge(
            "millstream_uptime_seconds",
            "Time since the HTTP API started.",
            self.start.elapsed().as_secs_f64(),
        ));
        figures.extend(resident_bytes().map(|bytes| {
            let help = "Resident memory of the process.";
            Figure::gauge("process_resident_memory_bytes", help, bytes)
        }));
        figures.extend(memory_figures());
        figures.extend(open_files().map(|open| Figure::gauge("process_open_fds", "Open file descriptors.", open)));
        let mut families = self.registry.gather();
        families.extend(figure::families(figures));
        TextEncoder::new()
            .encode_to_string(&families)
            .expect("each family has a name and a series")
    }
}

fn registered<T: Collector + Clone + 'static>(registry: &Registry, metric: prometheus::Result<T>) -> T {
    let metric = metric.expect("the names are valid");
    registry.register(Box::new(metric.clone())).expect("the names differ");
    metric
}

fn memory_figures() -> Vec<Figure> {
    let limit_bytes = Budget::of_process().limit_bytes();
    let mut figures = vec![Figure::gauge(
        "millstream_memory_budget_bytes",
        "The node's memory budget.",
        limit_bytes as f64,
    )];

    for purpose in Purpose::ALL {
        let account = purpose.account();
        let used = Figure::gauge(
            "millstream_memory_used_bytes",
            "Memory that is charged to the budget.",
            account.used_bytes() as f64,
        );
        let shortages = Figure::counter(
            "millstream_memory_shortages_total",
            "Times that work waited for memory, was refused it, or had to give it back.",
            account.shortages(),
        );
        figures.extend([used, shortages].map(|figure| figure.with("purpose", purpose.name())));
    }
    figures
}

/// `status` counts in KiB, whatever the size of a page is. Only Linux has it.
pub fn resident_bytes() -> Option<f64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(size.strip_suffix("kB")?.trim().parse::<f64>().ok()? * 1024.0)
}

fn open_files() -> Option<f64> {
    let directory = if cfg!(target_os = "linux") {
        "/proc/self/fd"
    } else {
        "/dev/fd"
    };
    Some(std::fs::read_dir(directory).ok()?.count() as f64)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn metrics() -> Metrics {
        Metrics::new(&Build {
            version: "1.2".into(),
            commit: "a\"b".into(),
        })
    }

    /// The lines of the figures, without comments.
    pub(super) fn lines(figures: Vec<Figure>) -> Vec<String> {
        let text = TextEncoder::new().encode_to_string(&figure::families(figures)).unwrap();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_owned).collect()
    }

    #[test]
    fn answers_are_counted_by_method_route_and_status() {
        let metrics = metrics();
        let route = metrics.of_route("/a/{b}");
        route.answered("GET", 404, Duration::ZERO);
        route.answered("POST", 200, Duration::ZERO);
        route.answered("GET", 200, Duration::from_millis(3));
        route.answered("GET", 200, Duration::from_secs(99));
        metrics.of_route(NO_ROUTE).answered("INVENTED", 404, Duration::ZERO);
        let text = metrics.text(Vec::new());
        let labels = r#"method="GET",route="/a/{b}",status="200""#;
        for expected in [
            format!("millstream_http_requests_total{{{labels}}} 2\n"),
            format!("_bucket{{{labels},le=\"0.0025\"}} 0\n"),
            format!("_bucket{{{labels},le=\"0.005\"}} 1\n"),
            format!("_bucket{{{labels},le=\"1\"}} 1\n"),
            format!("_bucket{{{labels},le=\"+Inf\"}} 2\n"),
            r#"{method="other",route="none",status="404"} 1"#.to_owned(),
            r#"commit="a\"b""#.to_owned(),
        ] {
            assert!(text.contains(&expected), "{expected}\n{text}");
        }
    }

    #[test]
    fn connections_are_counted_while_they_are_open() {
        let metrics = metrics();
        let open = metrics.connection();
        assert!(metrics.text(Vec::new()).contains("millstream_http_connections 1\n"));
        drop(open);
        assert!(metrics.text(Vec::new()).contains("millstream_http_connections 0\n"));
    }
}
