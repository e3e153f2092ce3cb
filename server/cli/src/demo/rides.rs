//! The demo's generated bike rides at the current time, the pipeline that sums them up, and a consumer group that reads them.
//!
//! Ride `n` ends `n` intervals after 1970, so the feed keeps no state. It leaves out the rides that it could not write in time, which
//! would be late.

use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use api::pipeline_status::PipelineStatus;
use bytes::Bytes;
use hyper::Method;
use model::{FaultCode, rfc3339};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::data::noise;
use super::feed::{FAILURES_BEFORE_WARNING, end_offsets, write};
use super::{INPUT_RETENTION_BYTES, OUTPUT_RETENTION_BYTES, create_topic, with_retries};
use crate::examples::ROUTE_BY_TEXT;
use crate::http::{HttpClient, Payload, items};
use crate::output::tell;
use crate::time::now_ms;

const PIPELINE: &str = "/api/v1/pipelines/electric-rides";
const CONSUMER: &str = "/api/v1/groups/ride-archive/consumers/demo";
const RIDE_INTERVAL_MS: i64 = 500;
/// An empty topic gets the last hour at once, so that the first chart is full.
const INITIAL_RIDES: i64 = 3_600_000 / RIDE_INTERVAL_MS;
/// They span less than the grace period.
const RIDES_PER_REQUEST_MAX: i64 = 10;
const REQUEST_PAUSE: Duration = Duration::from_secs(1);
/// The group needs about a minute for the first hour, so its lag can be watched.
const RIDES_PER_POLL_MAX: usize = 120;

/// The id, the name and the district.
pub(super) const STATIONS: [[&str; 3]; 10] = [
    ["S01", "Central Station", "Old Town"],
    ["S02", "Market Square", "Old Town"],
    ["S03", "Town Hall", "Old Town"],
    ["S04", "Museum", "Old Town"],
    ["S05", "Library", "University"],
    ["S06", "Campus Gate", "University"],
    ["S07", "Sports Hall", "University"],
    ["S08", "Ferry Pier", "Harbor"],
    ["S09", "Fish Market", "Harbor"],
    ["S10", "Lake View", "Parkside"],
];

const TEXT: &str = "\
# The rides on electric bikes, for each district and minute.
from: rides
time: value.ended_at
steps:
  # This WebAssembly module keeps the records that contain a text.
  - wasm:
      name: only-electric
      module: route-by-text
      config: { text: electric }
  - lookup: { topic: stations, key: value.station, as: place }
  - key: value.place.district
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      fields:
        minute: window.start
        rides: count()
        kilometers: sum(value.kilometers)
        longest_minutes: max(value.minutes)
to: electric-rides-by-district
";

/// A cluster that refuses the pipeline, as one without transactions does, still gets the other feeds.
pub(super) async fn start(api: &HttpClient) {
    if let Err(error) = with_retries(|| set_up(api)).await {
        tell(&format!("demo: {error:#}; the demo runs without its pipeline"));
        return;
    }
    tell("demo: topic rides -> pipeline electric-rides -> topic electric-rides-by-district");
    tokio::spawn(consume(api.clone()));
    tokio::spawn(produce(api.clone()));
}

/// Runs until the node stops.
async fn produce(api: HttpClient) {
    let (mut next, mut failures) = (rides_so_far(), 0);
    loop {
        sleep(REQUEST_PAUSE).await;
        // The clock can go back.
        let end = rides_so_far().max(next);
        let numbers = next.max(end - RIDES_PER_REQUEST_MAX)..end;
        next = end;
        match write(&api, "rides", rides(numbers)).await {
            Ok(()) => failures = 0,
            Err(error) => {
                failures += 1;
                if failures == FAILURES_BEFORE_WARNING {
                    tell(&format!("demo: cannot write to rides, still retrying: {error:#}"));
                }
            }
        }
    }
}

/// The first hour is written before the pipeline starts. Otherwise one partition could be silent until it is an hour behind another.
async fn set_up(api: &HttpClient) -> anyhow::Result<()> {
    create_topic(api, "rides", INPUT_RETENTION_BYTES).await?;
    create_topic(api, "electric-rides-by-district", OUTPUT_RETENTION_BYTES).await?;
    if !api.exists("/api/v1/topics/stations").await? {
        let topic = json!({"name": "stations", "partitions": 1, "configs": {"cleanup.policy": "compact"}});
        api.send(Method::POST, "/api/v1/topics", Payload::Json(topic)).await?;
    }
    if is_empty(api, "stations").await? {
        let station =
            |[id, name, district]: [&str; 3]| json!({"key": id, "value": {"name": name, "district": district}});
        write(api, "stations", Vec::from(STATIONS.map(station))).await?;
    }
    if is_applied(api).await? {
        return Ok(());
    }
    let digest = api.upload(Bytes::from_static(ROUTE_BY_TEXT)).await?.sha256;
    if is_empty(api, "rides").await? {
        let end = rides_so_far();
        write(api, "rides", rides((end - INITIAL_RIDES).max(0)..end)).await?;
    }
    let target = format!("{PIPELINE}?module=route-by-text%3D{digest}");
    api.send(Method::PUT, &target, Payload::Yaml(TEXT.to_owned())).await?;
    Ok(())
}

pub(super) async fn is_empty(api: &HttpClient, topic: &str) -> anyhow::Result<bool> {
    let described = api.get(&format!("/api/v1/topics/{topic}")).await?;
    let ends = end_offsets(&described).context("a partition has no leader")?;
    Ok(ends.iter().all(|end| *end == 0))
}

/// A node that stops in the middle leaves the pipeline unfinished.
async fn is_applied(api: &HttpClient) -> anyhow::Result<bool> {
    let path = format!("{PIPELINE}/status");
    if !api.exists(&path).await? {
        return Ok(false);
    }
    let status: PipelineStatus = api.get_document(&path).await?;
    Ok(status
        .faults
        .iter()
        .all(|fault| fault.code != FaultCode::UnfinishedChange.name()))
}

/// Reads the rides as an application would. After a failure, the next poll gives the same records again.
async fn consume(api: HttpClient) {
    let (poll, commit) = (format!("{CONSUMER}/poll"), format!("{CONSUMER}/commit"));
    loop {
        let wanted = json!({"topics": ["rides"], "limit": RIDES_PER_POLL_MAX, "wait": 0});
        let polled = api.send(Method::POST, &poll, Payload::Json(wanted)).await;
        if polled.is_ok_and(|(_, page)| !items(&page["records"]).is_empty()) {
            drop(api.send(Method::POST, &commit, Payload::Json(json!({}))).await);
        }
        sleep(REQUEST_PAUSE).await;
    }
}

fn rides_so_far() -> i64 {
    now_ms() / RIDE_INTERVAL_MS
}

fn rides(numbers: Range<i64>) -> Vec<Value> {
    numbers.map(ride).collect()
}

fn ride(number: i64) -> Value {
    let time = number * RIDE_INTERVAL_MS;
    let random = |series: usize, count: usize| noise(number as usize, series) % count;
    let [station, ..] = STATIONS[random(0, STATIONS.len())];
    // The share of electric bikes swings between 35 and 85 percent in 20 minutes.
    let electric_percent = 35 + 5 * (time / 60_000 % 20 - 10).unsigned_abs() as usize;
    let minutes = 3 + random(2, 40);
    json!({
        "key": station,
        "timestamp": time,
        "value": {
            "ended_at": rfc3339::utc(time),
            "station": station,
            "bike": if random(1, 100) < electric_percent { "electric" } else { "classic" },
            "minutes": minutes,
            "kilometers": (minutes * (15 + random(3, 20)) / 10) as f64 / 10.0,
        },
    })
}
