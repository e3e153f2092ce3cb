//! The demo's generated readings of the bike docks, in a topic with a serde and a partitioner.
//!
//! The readings are stored as MessagePack. The central station sends half of them, so it has a partition of its own.

use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::data::noise;
use super::feed::{FAILURES_BEFORE_WARNING, write};
use super::rides::{STATIONS, is_empty};
use super::{INPUT_RETENTION_BYTES, create_topic, with_retries};
use crate::examples::{DEDICATED_KEYS, JSON_BINARY_SERDE};
use crate::http::{HttpClient, Payload};
use crate::output::tell;
use crate::time::now_ms;

const TOPIC: &str = "dock-readings";
const BUSY_STATION: &str = STATIONS[0][0];
const DOCKS_PER_STATION: usize = 24;
const REQUEST_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(super) async fn run(api: HttpClient) {
    if let Err(error) = with_retries(|| set_up(&api)).await {
        tell(&format!("demo: {error:#}; the demo runs without topic {TOPIC}"));
        return;
    }
    tell(&format!(
        "demo: serde json-binary-serde and partitioner dedicated-keys -> topic {TOPIC}"
    ));

    let mut failures = 0;
    loop {
        let second = (now_ms() / 1_000) as usize;
        let [other, ..] = STATIONS[1 + second % (STATIONS.len() - 1)];
        let readings = vec![reading(BUSY_STATION, 2 * second), reading(other, 2 * second + 1)];

        match write(&api, TOPIC, readings).await {
            Ok(()) => failures = 0,
            Err(error) => {
                failures += 1;
                if failures == FAILURES_BEFORE_WARNING {
                    tell(&format!("demo: cannot write to {TOPIC}, still retrying: {error:#}"));
                }
            }
        }
        sleep(REQUEST_PAUSE).await;
    }
}

/// The plugins are bound before the first write and never again, so a binding that the user has changed stays.
async fn set_up(api: &HttpClient) -> anyhow::Result<()> {
    create_topic(api, TOPIC, INPUT_RETENTION_BYTES).await?;
    if !is_empty(api, TOPIC).await? {
        return Ok(());
    }

    let serde = api.upload(Bytes::from_static(JSON_BINARY_SERDE)).await?;
    let partitioner = api.upload(Bytes::from_static(DEDICATED_KEYS)).await?;
    let binding = json!({
        "value_serde": serde.sha256,
        "partitioner": partitioner.sha256,
        "config": {"keys": BUSY_STATION},
    });

    let path = format!("/api/v1/topics/{TOPIC}/plugins");
    api.send(Method::PUT, &path, Payload::Json(binding)).await?;
    Ok(())
}

fn reading(station: &str, number: usize) -> Value {
    json!({
        "key": station,
        "value": {
            "station": station,
            "dock": 1 + noise(number, 0) % DOCKS_PER_STATION,
            "battery_percent": 20 + noise(number, 1) % 81,
        },
    })
}
