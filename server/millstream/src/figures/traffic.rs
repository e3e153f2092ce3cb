//! The metrics of Kafka requests and of topics.

use broker::Components;
use gateway::{Figure, OTHER};
use network::ListenerMetrics;
use network::metrics::{ApiCounts, BUCKETS_MICROS, Traffic};

pub(crate) fn of_listener(listener: &ListenerMetrics) -> impl Iterator<Item = Figure> {
    let found = listener.figures();
    let mut figures = vec![Figure::gauge(
        "millstream_kafka_connections",
        "Open Kafka connections.",
        found.connections as f64,
    )];
    for (api_key, counts) in &found.apis {
        figures.extend(of_api(counts).map(|it| it.with("api", api_key.name())));
    }
    for ((api_key, error), count) in found.errors {
        let help = "Error codes in Kafka responses. A response can have one for each partition.";
        let figure = Figure::counter("millstream_kafka_errors_total", help, count);
        figures.push(figure.with("api", api_key.name()).with("error", error.name()));
    }
    for (id, traffic) in found.clients {
        figures.extend(of_client(traffic).map(|it| it.with("client_id", &id)));
    }
    figures.into_iter().map(|it| it.with("listener", listener.name()))
}

fn of_api(counts: &ApiCounts) -> [Figure; 4] {
    let seconds = |micros: u64| micros as f64 / 1e6;
    let buckets: Vec<_> = BUCKETS_MICROS.map(seconds).into_iter().zip(counts.buckets).collect();
    [
        Figure::counter(
            "millstream_kafka_requests_total",
            "Completed Kafka requests.",
            counts.traffic.requests,
        ),
        Figure::counter(
            "millstream_kafka_request_bytes_total",
            "Bytes of Kafka requests.",
            counts.traffic.request_bytes,
        ),
        Figure::counter(
            "millstream_kafka_response_bytes_total",
            "Bytes of Kafka responses.",
            counts.traffic.response_bytes,
        ),
        Figure::histogram(
            "millstream_kafka_request_duration_seconds",
            "Time from reading a Kafka request until its response can be sent.",
            &buckets,
            counts.traffic.requests,
            seconds(counts.duration_micros),
        ),
    ]
}

fn of_client(traffic: Traffic) -> [Figure; 3] {
    [
        Figure::counter(
            "millstream_kafka_client_requests_total",
            "Completed Kafka requests of the busiest client ids.",
            traffic.requests,
        ),
        Figure::counter(
            "millstream_kafka_client_request_bytes_total",
            "Bytes of Kafka requests from the busiest client ids.",
            traffic.request_bytes,
        ),
        Figure::counter(
            "millstream_kafka_client_response_bytes_total",
            "Bytes of Kafka responses to the busiest client ids.",
            traffic.response_bytes,
        ),
    ]
}

pub(super) fn of_topics(broker: &Components) -> impl Iterator<Item = Figure> {
    broker.topic_figures().into_iter().flat_map(|(name, topic)| {
        let figures = [
            Figure::counter(
                "millstream_topic_written_records_total",
                "Records that this broker has appended as a leader.",
                topic.written_records,
            ),
            Figure::counter(
                "millstream_topic_written_bytes_total",
                "Bytes of the batches that this broker has appended as a leader.",
                topic.written_bytes,
            ),
            Figure::counter(
                "millstream_topic_read_records_total",
                "Records in the batches that this broker has sent to readers other than followers.",
                topic.read_records,
            ),
            Figure::counter(
                "millstream_topic_read_bytes_total",
                "Bytes of the batches that this broker has sent to readers other than followers.",
                topic.read_bytes,
            ),
            Figure::gauge(
                "millstream_topic_size_bytes",
                "Size of the topic's replicas on this broker.",
                topic.size_bytes as f64,
            ),
        ];
        figures.map(|it| it.with("topic", name.as_ref().map_or(OTHER, |name| name.as_str())))
    })
}
