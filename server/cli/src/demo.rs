//! `demo`: gives a node live feeds of generated data. One has a pipeline and a consumer group, two have a windowed processor, and
//! one has a serde and a partitioner.
//!
//! The demo uses only the public HTTP API. It creates what is missing and leaves existing topics, pipelines and processors
//! unchanged. If it fails, the node keeps running.

mod data;
mod docks;
mod feed;
mod rides;

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde_json::json;

use self::data::{DATA_SETS, DataSet};
use crate::examples::DELAY_STATISTICS;
use crate::http::{HttpClient, Payload, base_url};
use crate::output::tell;

const REQUEST_WAIT_MAX: Duration = Duration::from_secs(60);
const SETUP_ATTEMPTS_MAX: u32 = 10;
const SETUP_PAUSE: Duration = Duration::from_secs(1);
const BROKERS_WAIT_MAX: Duration = Duration::from_secs(5);
const BROKERS_PAUSE: Duration = Duration::from_millis(100);
const PARTITIONS: u32 = 3;
const SEGMENT_BYTES: u64 = 16 << 20;
/// A thousand years.
const SEGMENT_MS: u64 = 1000 * 365 * 86_400_000;
const INPUT_RETENTION_BYTES: u64 = 64 << 20;
const OUTPUT_RETENTION_BYTES: u64 = 256 << 20;

/// Starts the demo in the current runtime. `url` is the node's HTTP address, if it has one.
pub fn spawn(url: Option<String>) {
    tokio::spawn(async move {
        if let Err(error) = start(url).await {
            tell(&format!("demo: {error:#}; the node runs without the demo"));
        }
    });
}

async fn start(url: Option<String>) -> anyhow::Result<()> {
    let Some(url) = url else {
        anyhow::bail!("there is no HTTP listener (millstream.http.listeners)");
    };
    let url = url.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:");
    let api = HttpClient::new(base_url(&url).map_err(anyhow::Error::msg)?, REQUEST_WAIT_MAX);
    // A broker that stays down only makes the placement uneven.
    let _ = tokio::time::timeout(BROKERS_WAIT_MAX, await_brokers(&api)).await;
    with_retries(|| set_up(&api)).await?;
    for data in &DATA_SETS {
        tell(&format!(
            "demo: topic {} -> processor {} -> topic {}",
            data.topic, data.processor, data.output
        ));
        tokio::spawn(feed::run(api.clone(), data));
    }
    tell(&format!(
        "demo: all data is generated. Open {}/ui/ to watch it. Press Ctrl-C to stop.",
        url.trim_end_matches('/')
    ));
    rides::start(&api).await;

    // This comes last, so that no chart waits while its modules are compiled.
    docks::run(api).await;
    Ok(())
}

async fn with_retries<F: Future<Output = anyhow::Result<()>>>(set_up: impl Fn() -> F) -> anyhow::Result<()> {
    let mut attempts = 1;
    while let Err(error) = set_up().await {
        if attempts == SETUP_ATTEMPTS_MAX {
            return Err(error.context("setup failed"));
        }
        attempts += 1;
        tokio::time::sleep(SETUP_PAUSE).await;
    }
    Ok(())
}

/// Waits for the other nodes of a cluster. A broker that is still starting would lead none of the demo's partitions.
async fn await_brokers(api: &HttpClient) {
    while let Ok(status) = api.get("/api/v1/cluster/status").await
        && let Some(nodes) = status["nodes"].as_array()
        && nodes.iter().any(|node| node["broker"]["fenced"] != false)
    {
        tokio::time::sleep(BROKERS_PAUSE).await;
    }
}

async fn set_up(api: &HttpClient) -> anyhow::Result<()> {
    for data in &DATA_SETS {
        create_topic(api, data.topic, INPUT_RETENTION_BYTES).await?;
        create_topic(api, data.output, OUTPUT_RETENTION_BYTES).await?;
        deploy(api, data).await?;
    }
    Ok(())
}

async fn create_topic(api: &HttpClient, name: &str, retention_bytes: u64) -> anyhow::Result<()> {
    if api.exists(&format!("/api/v1/topics/{name}")).await? {
        return Ok(());
    }
    // Results carry the time of their windows, which can be years ago. Retention by time would delete them at once.
    // That time also advances by weeks in a second, so an age limit would give each batch its own segment.
    let configs = json!({
        "retention.ms": -1,
        "retention.bytes": retention_bytes,
        "segment.ms": SEGMENT_MS,
        "segment.bytes": SEGMENT_BYTES,
    });
    let topic = json!({"name": name, "partitions": PARTITIONS, "configs": configs});
    api.send(Method::POST, "/api/v1/topics", Payload::Json(topic)).await?;
    Ok(())
}

async fn deploy(api: &HttpClient, data: &DataSet) -> anyhow::Result<()> {
    let path = format!("/api/v1/processors/{}", data.processor);
    if api.exists(&path).await? {
        return Ok(());
    }
    let module = api.upload(Bytes::from_static(DELAY_STATISTICS)).await?;
    let deployment = json!({
        "module": module.sha256,
        "input": data.topic,
        "from": "earliest",
        "output": data.output,
        "window": {"type": "hopping", "size_ms": data.size_ms, "advance_ms": data.advance_ms, "grace_ms": 0},
        "emit": "update",
        // Event time runs faster than the wall clock and overtakes it.
        "max_future_ms": null,
        "config": {"value_field": data.value_field, "time_field": "date"},
    });
    api.send(Method::PUT, &path, Payload::Json(deployment)).await?;
    Ok(())
}
