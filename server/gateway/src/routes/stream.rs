//! Streams records as server-sent events.
//!
//! ```text
//!   id: *5,7                 the next offset of each partition
//!   event: record            or ping (with end offsets), or error (a problem document; ends the stream)
//!   data: {"partition":0,…}
//! ```
//!
//! A slow client applies backpressure. Events are built only when the connection can send them. If it stalls, the records
//! that were read ahead are freed, and the stream later reads on from its cursor.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderName;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use client::{CallContext, Chunk, Isolation, Tail};
use futures_util::stream::{StreamExt, try_unfold};
use memory::Purpose;
use model::record_batch::Record;
use model::{Offset, PartitionIndex, TopicId, TopicName};
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::consume::Formats;
use crate::parked::Parked;
use crate::problem::Problem;
use crate::read::{Cursor, Reader, size_bytes};
use crate::response_memory;
use crate::search::{Matcher, Tally};
use crate::shutdown::stopped;
use crate::stream_permit::StreamPermit;

/// Idle time after which a ping is sent.
const PING_AFTER: Duration = Duration::from_secs(15);
/// The first filter error is reported at once, and later ones after this time.
const ERRORS_PING_AFTER: Duration = Duration::from_secs(1);
/// Approximate overhead per event.
const RECORD_BYTES_MIN: usize = 128;
/// Maximum time the leader holds a long-poll fetch.
const POLL_WAIT: Duration = Duration::from_secs(5);
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Streams existing and new records from `start`.
pub(super) async fn open(
    gateway: &crate::gateway::Gateway,
    reader: &Reader<'_>,
    topic_id: TopicId,
    start: Cursor,
    formats: Formats,
    matcher: Option<Arc<Matcher>>,
) -> Result<Response, Problem> {
    let open = StreamPermit::for_records(gateway.clone())?;
    let tail = reader.long_tail(&start, POLL_WAIT).await?;
    let stream = Stream {
        open,
        stop: gateway.stop.clone(),
        topic: reader.topic.clone(),
        topic_id,
        context: reader.context.clone(),
        isolation: reader.isolation,
        formats,
        matcher,
        tally: Tally::default(),
        tallied_to: BTreeMap::new(),
        ends: BTreeMap::new(),
        cursor: start,
        next_ping: Instant::now(),
        errors_due: None,
    };

    let park = |ahead| Parked::new(ahead, Purpose::HttpReads.account());
    let start = (stream, park(ReadAhead { tail, waiting: None }));
    Ok(respond(try_unfold(start, move |(mut stream, parked)| async move {
        let mut ahead = match parked.take().await {
            Some(ahead) => ahead,
            None => Box::pin(stream.reopen()).await?,
        };
        let piece = stream.next_piece(&mut ahead).await?;
        Ok(piece.map(|piece| (piece, (stream, park(ahead)))))
    })))
}

/// Sends the pieces as an event stream, without proxy buffering. A problem becomes an `error` event.
pub fn respond(pieces: impl futures_util::Stream<Item = Result<String, Problem>> + Send + 'static) -> Response {
    let headers = [
        (CONTENT_TYPE, "text/event-stream"),
        (CACHE_CONTROL, "no-cache, no-transform"),
        (X_ACCEL_BUFFERING, "no"),
    ];
    let texts = pieces.map(|piece| Ok::<_, Infallible>(piece.unwrap_or_else(error_event)));
    (headers, Body::from_stream(texts)).into_response()
}

pub(super) fn error_event(problem: Problem) -> String {
    let mut text = String::new();
    write_event(&mut text, None, "error", &problem.text());
    text
}

struct Stream {
    open: StreamPermit,
    stop: watch::Receiver<bool>,
    context: CallContext,
    topic: TopicName,
    topic_id: TopicId,
    isolation: Isolation,
    formats: Formats,
    matcher: Option<Arc<Matcher>>,
    tally: Tally,
    /// The last record of each partition that the filter has failed on. Records that are read again count only once.
    tallied_to: BTreeMap<PartitionIndex, Offset>,
    /// The last known end offset of each partition.
    ends: BTreeMap<PartitionIndex, Offset>,
    /// The position after the last event written.
    cursor: Cursor,
    next_ping: Instant,
    /// When a ping must report new filter errors, even if records flow.
    errors_due: Option<Instant>,
}

/// The records beyond a stream's cursor.
struct ReadAhead {
    tail: Tail,
    /// The unsent records of a chunk, and the offset that follows them.
    waiting: Option<(PartitionIndex, std::vec::IntoIter<Record>, Offset)>,
}

#[derive(Serialize)]
struct Ping<'a> {
    /// The end of each partition, as far as this reader can see.
    tail: &'a BTreeMap<i32, i64>,
    /// The records of this connection that the filter has failed on. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    filter_errors: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_filter_error: Option<&'a str>,
}

impl Stream {
    async fn reopen(&mut self) -> Result<ReadAhead, Problem> {
        // Of the partitions that were added, the stream may have seen only a later one.
        let mut start = self.cursor.clone();
        let last = start.positions.keys().next_back().filter(|_| start.all);
        for index in 0..last.map_or(0, |last| last.get()) {
            start
                .positions
                .entry(PartitionIndex::new(index))
                .or_insert(Offset::ZERO);
        }

        let reader = Reader::new(&self.open.gateway.reads, &self.context, &self.topic).with_isolation(self.isolation);
        let tail = reader.long_tail(&start, POLL_WAIT).await?;
        Ok(ReadAhead { tail, waiting: None })
    }

    /// Returns one or more complete events, or `None` at the end of the stream.
    async fn next_piece(&mut self, ahead: &mut ReadAhead) -> Result<Option<String>, Problem> {
        loop {
            if let Some(piece) = self.write_waiting(ahead).await? {
                self.next_ping = Instant::now() + PING_AFTER;
                return Ok(Some(piece));
            }
            let ping_due = self.errors_due.map_or(self.next_ping, |due| due.min(self.next_ping));
            // A filter can keep the tail busy, so the timeout below would never fire.
            if self.matcher.is_some() && Instant::now() >= ping_due {
                return Ok(Some(self.ping()));
            }
            let chunk = tokio::select! {
                biased;
                () = stopped(&mut self.stop) => return Ok(None),
                chunk = timeout_at(ping_due, ahead.tail.next()) => chunk,
            };
            match chunk {
                // This also happens when the stream opens, so the client gets a cursor immediately.
                Err(_) => return Ok(Some(self.ping())),
                Ok(Some(Err(error))) => {
                    let reader = Reader::new(&self.open.gateway.reads, &self.context, &self.topic);
                    return Err(reader.with_corrected_cursor(error.into(), &self.cursor).await.into());
                }
                Ok(Some(Ok(chunk))) => {
                    let chunk = self.matching(chunk).await?;
                    self.take(chunk, ahead);
                }
                Ok(None) => return Ok(None),
            }
        }
    }

    /// Checks where the records come from, and removes those that do not match.
    async fn matching(&mut self, mut chunk: Chunk) -> Result<Chunk, Problem> {
        let reader = Reader::new(&self.open.gateway.reads, &self.context, &self.topic);
        reader.check_same_topic(self.topic_id).await?;
        if !self.cursor.positions.contains_key(&chunk.partition.partition) {
            reader.check_partition_count(self.cursor.positions.len() + 1)?;
        }

        let Some(matcher) = &self.matcher else { return Ok(chunk) };
        let mut rest = std::mem::take(&mut chunk.records);
        while !rest.is_empty() {
            let verdicts;
            (rest, verdicts) = matcher.judge(&chunk.partition, rest, usize::MAX).await?;
            for (record, verdict) in rest.drain(..verdicts.len()).zip(verdicts) {
                let offset = record.offset;
                chunk.records.extend((verdict == Ok(true)).then_some(record));
                if verdict.is_err() && self.tallied_to.get(&chunk.partition.partition) < Some(&offset) {
                    self.tallied_to.insert(chunk.partition.partition, offset);
                    let wait = if self.tally.errors == 0 {
                        Duration::ZERO
                    } else {
                        ERRORS_PING_AFTER
                    };
                    let due = Instant::now() + wait;
                    self.errors_due = self.errors_due.or(Some(due));
                    self.tally += Tally::of(verdict);
                }
            }
        }
        Ok(chunk)
    }

    fn take(&mut self, chunk: Chunk, ahead: &mut ReadAhead) {
        let index = chunk.partition.partition;
        self.ends.insert(index, chunk.end);
        self.cursor.note_epoch(&chunk);
        if chunk.records.is_empty() {
            self.cursor.positions.insert(index, chunk.next);
        } else {
            ahead.waiting = Some((index, chunk.records.into_iter(), chunk.next));
        }
    }

    async fn write_waiting(&mut self, ahead: &mut ReadAhead) -> Result<Option<String>, Problem> {
        let Some((index, mut records, after)) = ahead.waiting.take() else {
            return Ok(None);
        };

        let piece_bytes = response_memory::piece_bytes();
        let mut piece = Vec::new();
        let mut bytes = 0;
        while bytes < piece_bytes {
            let Some(record) = records.next() else { break };
            bytes += RECORD_BYTES_MIN + size_bytes(&record);
            piece.push((index, record));
        }
        // Only a piece that ends with a large record counts as a response.
        if bytes > 2 * piece_bytes {
            response_memory::await_room(bytes).await;
        }

        let after_piece = records.as_slice().first().map_or(after, |record| record.offset);
        let shown = self
            .formats
            .show(&self.open.gateway, &self.context, &self.topic, &piece)
            .await?;
        let mut text = String::new();
        for (at, shown) in shown.iter().enumerate() {
            let next = piece.get(at + 1).map_or(after_piece, |_| piece[at].1.offset.plus(1));
            self.cursor.positions.insert(index, next);
            let data = serde_json::to_string(shown).expect("a record that was read is plain data");
            write_event(&mut text, Some(&self.event_id()), "record", &data);
        }
        if !records.as_slice().is_empty() {
            ahead.waiting = Some((index, records, after));
        }
        text.shrink_to_fit();
        Ok(Some(text))
    }

    fn event_id(&self) -> String {
        self.cursor.text(self.open.gateway.monitor.all_read_full_cursors())
    }

    fn ping(&mut self) -> String {
        self.errors_due = None;
        self.next_ping = Instant::now() + PING_AFTER;
        let ends = self.ends.iter().map(|(index, end)| (index.get(), end.get()));
        let tail = ends.collect();
        let ping = Ping {
            tail: &tail,
            filter_errors: Some(self.tally.errors).filter(|count| *count > 0),
            first_filter_error: self.tally.first_error.as_deref(),
        };
        let data = serde_json::to_string(&ping).expect("a ping is plain data");
        let mut text = String::new();
        write_event(&mut text, Some(&self.event_id()), "ping", &data);
        text
    }
}

/// Stored JSON may contain line breaks. Each line becomes one `data` line.
pub fn write_event(text: &mut String, id: Option<&str>, event: &str, data: &str) {
    if let Some(id) = id {
        let _ = writeln!(text, "id: {id}");
    }
    let _ = writeln!(text, "event: {event}");
    for line in data.split('\n').flat_map(|line| line.split('\r')) {
        let _ = writeln!(text, "data: {line}");
    }
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_breaks_in_stored_json_stay_inside_their_event() {
        let mut text = String::new();
        write_event(&mut text, Some("*1"), "record", "[1,\n2,\r\n3,\r4]");
        let expected = "id: *1\nevent: record\ndata: [1,\ndata: 2,\ndata: \ndata: 3,\ndata: 4]\n\n";
        assert_eq!(text, expected);
    }
}
