//! `GET /api/v1/processors/{name}/logs`: returns a processor's log from all brokers as a page or an event stream.
//!
//! ```text
//!   id: 42                   the sequence to resume from
//!   event: log               or ping (idle), or error (a problem document; ends the stream)
//!   data: {"sequence":41,…}
//! ```
//!
//! Sequence numbers belong to the node that answers, and reset when it restarts. A position past the newest entry is assumed to predate a restart, so
//! reading starts from the oldest entry.

use std::convert::Infallible;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::stream::unfold;
use model::BrokerId;
use plugin::ProcessorName;
use plugin::logs::{KEPT_ENTRIES_MAX, LogEntry, Logs};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use utoipa::{IntoParams, ToSchema};

use super::consume::{last_event_id, wants_stream};
use super::forwarding::misdirected;
use super::parameters::{NamedProcessor, Parameters, checked_limit};
use super::processors::unknown;
use super::stream::{event_headers, write_event};
use crate::consumers::FORWARDED_TO;
use crate::gateway::Gateway;
use crate::merged_logs::MergedLogs;
use crate::problem::{Document, Problem};
use crate::server::stopped;
use crate::stream_permit::StreamPermit;

const LIMIT_DEFAULT: usize = 200;
const LIMIT_MAX: usize = KEPT_ENTRIES_MAX;
/// Interval between checks for new entries.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The same in a cluster, where each check asks all brokers.
const CLUSTER_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// What an entry takes in memory, apart from its texts.
const ENTRY_BYTES: usize = 64;
/// Idle time after which a ping is sent.
const PING_AFTER: Duration = Duration::from_secs(15);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LogParameters {
    /// The first sequence number to return, usually `next` from a previous response. By default, a JSON response
    /// returns the newest entries and an event stream returns all entries.
    #[param(minimum = 0)]
    from: Option<u64>,
    /// Maximum number of entries to return. Not allowed for event streams.
    #[param(minimum = 1, maximum = 2000, default = 200)]
    limit: Option<usize>,
}

/// Log entries, oldest first.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct LogEntries {
    /// The broker that answered, if the entries come only from there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) broker: Option<i32>,
    /// The live brokers that did not answer. Their newest entries are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) missing_brokers: Vec<i32>,
    pub(crate) entries: Vec<ProcessorLogEntry>,
    /// The number of entries dropped by the rate limit.
    pub(crate) left_out: u64,
    /// The `from` value for the next request to this node.
    pub(crate) next: u64,
}

/// An entry of a processor's log.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct ProcessorLogEntry {
    /// The entry's sequence number for this processor on the node that answers. Dropped entries leave gaps.
    pub(crate) sequence: u64,
    /// Milliseconds since the Unix epoch.
    pub(crate) time: i64,
    /// The broker on which the entry was logged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) broker: Option<i32>,
    /// The partition of the task that logged the entry.
    partition: i32,
    level: LogLevel,
    message: String,
    fields: Vec<LogField>,
}

#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogLevel {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
}

impl From<plugin::logs::Level> for LogLevel {
    fn from(level: plugin::logs::Level) -> Self {
        match level {
            plugin::logs::Level::Trace => LogLevel::Trace,
            plugin::logs::Level::Debug => LogLevel::Debug,
            plugin::logs::Level::Info => LogLevel::Info,
            plugin::logs::Level::Warn => LogLevel::Warn,
            plugin::logs::Level::Error => LogLevel::Error,
        }
    }
}

/// A structured field of a log entry.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct LogField {
    name: String,
    value: String,
}

impl ProcessorLogEntry {
    fn show(entry: LogEntry) -> Self {
        let fields = entry.fields.into_iter();
        ProcessorLogEntry {
            sequence: entry.sequence,
            time: entry.time.millis(),
            broker: None,
            partition: entry.partition.get(),
            level: entry.level.into(),
            message: entry.message,
            fields: fields.map(|(name, value)| LogField { name, value }).collect(),
        }
    }

    /// Tells the readers of a merged log that it is incomplete.
    pub(crate) fn of_missing(broker: Option<BrokerId>, time: i64) -> Self {
        let id = broker.map_or(-1, BrokerId::get);
        ProcessorLogEntry {
            sequence: 0,
            time,
            broker: Some(id),
            partition: 0,
            level: LogLevel::Warn,
            message: format!("the entries of broker {id} are missing until its HTTP listener answers this node"),
            fields: Vec::new(),
        }
    }

    /// Whether a broker has logged it for a fault of the whole processor.
    pub(crate) fn is_fault(&self) -> bool {
        self.fields.iter().any(|field| field.name == "processor_fault")
    }

    pub(crate) fn size_bytes(&self) -> usize {
        let fields = self.fields.iter().map(|field| field.name.len() + field.value.len());
        ENTRY_BYTES + self.message.len() + fields.sum::<usize>()
    }
}

impl LogEntries {
    /// All entries of one broker from `from` on, or from its start if `from` is past the newest entry.
    pub(crate) fn of_broker(logs: &Logs, broker: Option<BrokerId>, from: u64) -> Self {
        let end = logs.entries(0, 1).pop().map_or(0, |newest| newest.sequence + 1);
        let from = if from > end { 0 } else { from };
        let entries = logs.entries(from, KEPT_ENTRIES_MAX);
        LogEntries {
            broker: broker.map(BrokerId::get),
            missing_brokers: Vec::new(),
            left_out: logs.left_out(),
            next: entries.last().map_or(from, |last| last.sequence + 1),
            entries: entries.into_iter().map(ProcessorLogEntry::show).collect(),
        }
    }
}

/// Get a processor's logs
///
/// Returns entries from all brokers, which keep the newest ones in memory. With `accept: text/event-stream`, entries are
/// streamed as `log` events until the client disconnects. To resume, send the last event id as `Last-Event-ID`.
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/logs",
    tag = "processors",
    operation_id = "processor_logs",
    params(
        ("name" = String, Path, description = "The processor's name"),
        LogParameters,
        ("last-event-id" = Option<String>, Header, description = "The id of the last event received, to resume an event stream"),
    ),
    responses(
        (status = 200, description = "Entries", content(
            (LogEntries = "application/json"),
            (String = "text/event-stream"),
        )),
        (status = "default", description = "The request failed", body = Document, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn logs(
    State(gateway): State<Gateway>,
    NamedProcessor(name): NamedProcessor,
    Parameters(wanted): Parameters<LogParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let logs = gateway.plugins.logs(&name).ok_or_else(|| unknown(&name))?;
    // Another broker asks for this one's part of the log.
    if let Some(label) = headers.get(FORWARDED_TO) {
        let own = gateway.client.local_id().ok_or_else(misdirected)?;
        if *label != gateway.consumers.peers.label(own).await? {
            return Err(misdirected());
        }
        return Ok(Json(LogEntries::of_broker(&logs, Some(own), wanted.from.unwrap_or(0))).into_response());
    }
    if wants_stream(&headers) {
        if wanted.limit.is_some() {
            return Err(Problem::invalid("`limit` cannot be used with an event stream"));
        }
        let next = match last_event_id(&headers) {
            Some(id) => last_event(id.to_str().ok())?,
            None => wanted.from.unwrap_or(0),
        };
        return open(gateway, name, next);
    }
    let limit = checked_limit(wanted.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    let page = MergedLogs::read(&gateway, &name, &logs, wanted.from, limit).await?;
    Ok(Json(page).into_response())
}

fn last_event(id: Option<&str>) -> Result<u64, Problem> {
    id.and_then(|id| id.parse().ok())
        .ok_or_else(|| Problem::invalid("`Last-Event-ID` is not a valid event id for this stream"))
}

fn open(gateway: Gateway, name: ProcessorName, next: u64) -> Result<Response, Problem> {
    let stream = Stream {
        _open: StreamPermit::new(gateway.clone())?,
        stop: gateway.stop.clone(),
        gateway,
        name,
        next,
        next_ping: Instant::now(),
        is_over: false,
    };
    let pieces = unfold(stream, async |mut stream| {
        let piece = stream.next_piece().await?;
        Some((Ok::<_, Infallible>(piece), stream))
    });
    Ok(event_headers(Body::from_stream(pieces).into_response()))
}

struct Stream {
    _open: StreamPermit,
    stop: watch::Receiver<bool>,
    gateway: Gateway,
    name: ProcessorName,
    next: u64,
    next_ping: Instant,
    is_over: bool,
}

impl Stream {
    /// Returns one or more complete events, or `None` at the end of the stream.
    async fn next_piece(&mut self) -> Option<Bytes> {
        if self.is_over {
            return None;
        }
        let mut text = String::new();
        loop {
            let read = async {
                let logs = self
                    .gateway
                    .plugins
                    .logs(&self.name)
                    .ok_or_else(|| unknown(&self.name))?;
                MergedLogs::read(&self.gateway, &self.name, &logs, Some(self.next), KEPT_ENTRIES_MAX).await
            };
            let page = tokio::select! {
                biased;
                () = stopped(&mut self.stop) => return None,
                page = read => page,
            };
            let page = match page {
                Ok(page) => page,
                Err(problem) => {
                    self.is_over = true;
                    write_event(&mut text, None, "error", &problem.text());
                    break;
                }
            };
            self.next = page.next;
            let interval = page.broker.map_or(CLUSTER_POLL_INTERVAL, |_| POLL_INTERVAL);
            for entry in page.entries {
                let data = serde_json::to_string(&entry).expect("an entry is plain data");
                write_event(&mut text, Some(&(entry.sequence + 1).to_string()), "log", &data);
            }
            if !text.is_empty() {
                break;
            }
            if Instant::now() >= self.next_ping {
                write_event(&mut text, Some(&self.next.to_string()), "ping", "{}");
                break;
            }
            tokio::select! {
                biased;
                () = stopped(&mut self.stop) => return None,
                () = sleep(interval) => {}
            }
        }
        self.next_ping = Instant::now() + PING_AFTER;
        Some(Bytes::from(text))
    }
}
