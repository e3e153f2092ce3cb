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

use std::time::Duration;

use api::processor_logs::LogEntries;
use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use client::CallContext;
use deployment::ProcessorName;
use futures_util::stream::try_unfold;
use gateway::Gateway;
use gateway::problem::Problem;
use gateway::routes::consume::{last_event, wants_stream};
use gateway::routes::forwarding::is_forwarded;
use gateway::routes::parameters::{Caller, NamedProcessor, Parameters, checked_limit};
use gateway::routes::stream::{respond, write_event};
use gateway::shutdown::stopped;
use gateway::stream_permit::StreamPermit;
use plugin::logs::KEPT_ENTRIES_MAX;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::IntoParams;

use crate::processors::unknown;

const LIMIT_DEFAULT: usize = 200;
const LIMIT_MAX: usize = KEPT_ENTRIES_MAX;
/// Interval between checks for new entries.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The same in a cluster, where each check asks all brokers.
const CLUSTER_POLL_INTERVAL: Duration = Duration::from_secs(1);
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
        LogParameters,
        ("last-event-id" = Option<String>, Header, description = "The id of the last event received, to resume an event stream"),
    ),
    responses(
        (status = 200, description = "Entries", content(
            (LogEntries = "application/json"),
            (String = "text/event-stream"),
        )),
    )
)]
pub(crate) async fn logs(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    NamedProcessor(name): NamedProcessor,
    Parameters(wanted): Parameters<LogParameters>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let logs = gateway.plugins.logs(&name).ok_or_else(|| unknown(&name))?;
    // Another broker asks for this one's part of the log.
    if is_forwarded(&gateway, &headers).await? {
        return Ok(Json(LogEntries::of_broker(&logs, gateway.node_id, wanted.from.unwrap_or(0))).into_response());
    }
    if wants_stream(&headers) {
        if wanted.limit.is_some() {
            return Err(Problem::invalid("`limit` cannot be used with an event stream"));
        }
        let resumed = last_event(&headers, |id| id.parse::<u64>().ok())?;
        let stream = Stream {
            open: StreamPermit::new(gateway)?,
            caller,
            name,
            next: resumed.or(wanted.from).unwrap_or(0),
            next_ping: Instant::now(),
        };
        return Ok(respond(try_unfold(stream, Stream::next_piece)));
    }
    let limit = checked_limit(wanted.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    Ok(Json(read(&gateway, &caller, &name, wanted.from, limit).await?).into_response())
}

async fn read(
    gateway: &Gateway,
    caller: &CallContext,
    name: &ProcessorName,
    from: Option<u64>,
    limit: usize,
) -> Result<LogEntries, Problem> {
    let own = gateway.plugins.logs(name).ok_or_else(|| unknown(name))?;
    let peers = &gateway.consumers.peers;
    gateway.merged_logs.read(peers, caller, name, &own, from, limit).await
}

struct Stream {
    caller: CallContext,
    open: StreamPermit,
    name: ProcessorName,
    next: u64,
    next_ping: Instant,
}

impl Stream {
    /// Returns one or more complete events, or `None` at the end of the stream.
    async fn next_piece(mut self) -> Result<Option<(String, Self)>, Problem> {
        let mut stop = self.open.gateway.stop.clone();
        let mut text = String::new();
        loop {
            let page = tokio::select! {
                biased;
                () = stopped(&mut stop) => return Ok(None),
                page = read(&self.open.gateway, &self.caller, &self.name, Some(self.next), KEPT_ENTRIES_MAX) => page?,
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
                () = stopped(&mut stop) => return Ok(None),
                () = sleep(interval) => {}
            }
        }
        self.next_ping = Instant::now() + PING_AFTER;
        Ok(Some((text, self)))
    }
}
