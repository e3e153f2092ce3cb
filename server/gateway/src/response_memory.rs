//! Charges responses to the memory budget until they are written to their socket.
//!
//! A response cannot be made again, so slow clients are limited in three steps. First pages get smaller. Then reads wait for room.
//! While they wait, the connections that do not take their responses are closed. A response that is too small to be charged never
//! waits, so a quiet topic can be read meanwhile.
//!
//! An event stream holds one small piece at a time. That counts as part of its connection, so a slow stream makes nobody wait and
//! stays open. Only a piece with a large record counts as a response.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::{StreamExt, unfold};
use hyper::body::{Frame, SizeHint};
use memory::{Account, Charge, Purpose, Turns};
use tokio::sync::watch;
use tokio::time::timeout;

/// The estimate for a connection covers a smaller piece.
const CHARGED_BYTES_MIN: usize = 4 << 10;
const PAGE_BYTES_MIN: usize = 8 << 10;
/// Several pages are read at once, and their text is larger than their records.
const PAGES_PER_SHARE: usize = 8;
/// The bytes of records in one piece of an event stream.
const PIECE_BYTES_MAX: usize = 64 << 10;
/// Streams get small pieces once the connections use this part of what they can have.
const SMALL_PIECES_DIVISOR: usize = 8;
/// The text of a usual piece is at most this many times as large as its records.
const TEXT_FACTOR_MAX: usize = 4;
/// While reads wait for memory, a client must take a response, or a large piece of a stream, within this time.
const UNSENT_MAX: Duration = Duration::from_secs(5);
const TURN_STALLED_AFTER: Duration = Duration::from_secs(1);

/// The charged pieces that one connection has not written yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unsent(watch::Sender<Pieces>);

#[derive(Debug, Default)]
struct Pieces {
    count: usize,
    /// Those that are charged to `Purpose::HttpResponses`.
    response_count: usize,
}

struct ChargedBody {
    body: Body,
    unsent: Unsent,
    is_event_stream: bool,
}

struct ChargedPiece {
    bytes: Bytes,
    unsent: Unsent,
    is_response: bool,
    _charge: Charge,
}

/// How many of `wanted_bytes` of records a page should have now.
pub fn page_bytes(wanted_bytes: usize) -> usize {
    let share = account().charge(0).fair_bytes() / PAGES_PER_SHARE;
    share.max(PAGE_BYTES_MIN).min(wanted_bytes)
}

/// The same for a piece of a stream. Streams are many, and each slow one keeps a piece.
pub(crate) fn piece_bytes() -> usize {
    let connections = Purpose::Connections.account();
    if connections.is_short() || connections.used_bytes() > connections.bytes_max() / SMALL_PIECES_DIVISOR {
        PAGE_BYTES_MIN
    } else {
        PIECE_BYTES_MAX
    }
}

/// Call it before records of this size are turned into a response.
pub(crate) async fn await_room(record_bytes: usize) {
    if record_bytes >= CHARGED_BYTES_MIN {
        account().charge(0).await_set(PAGE_BYTES_MIN).await;
    }
}

/// For requests that read records, and then call [`await_room`] within their turn.
pub(crate) fn turns(working_max: usize) -> Turns {
    Turns::new(working_max, TURN_STALLED_AFTER)
}

/// A receive locks its records, and must not wait while the locks run out. Its turn begins only when there is room for a response.
pub(crate) fn queue_turns(working_max: usize) -> Turns {
    turns(working_max).needing_room(account(), PAGE_BYTES_MIN)
}

pub(crate) fn is_event_stream(response: &Response) -> bool {
    let kind = response.headers().get(CONTENT_TYPE);
    kind.is_some_and(|kind| kind == "text/event-stream")
}

fn account() -> Account {
    Purpose::HttpResponses.account()
}

impl Unsent {
    pub(crate) fn charge(self, response: Response) -> Response {
        if response
            .body()
            .size_hint()
            .upper()
            .is_some_and(|bytes| bytes < CHARGED_BYTES_MIN as u64)
        {
            return response;
        }

        let pieces = self.0.subscribe();
        let is_event_stream = is_event_stream(&response);
        let response = response.map(|body| {
            Body::new(ChargedBody {
                body,
                unsent: self,
                is_event_stream,
            })
        });
        if is_event_stream {
            return response.map(|body| one_piece_at_a_time(body, pieces));
        }
        response
    }

    /// Returns when the connection must close to free its memory.
    pub(crate) async fn overdue(&self) {
        let mut pieces = self.0.subscribe();
        loop {
            drop(pieces.wait_for(|pieces| pieces.response_count > 0).await);
            if timeout(UNSENT_MAX, pieces.changed()).await.is_err() && account().is_awaited() {
                return;
            }
        }
    }
}

impl ChargedBody {
    fn charged(&self, bytes: Bytes) -> Bytes {
        if bytes.len() < CHARGED_BYTES_MIN {
            return bytes;
        }

        let is_response = !self.is_event_stream || bytes.len() > TEXT_FACTOR_MAX * piece_bytes();
        let purpose = if is_response {
            Purpose::HttpResponses
        } else {
            Purpose::Connections
        };
        self.unsent.0.send_modify(|pieces| {
            pieces.count += 1;
            pieces.response_count += usize::from(is_response);
        });

        Bytes::from_owner(ChargedPiece {
            _charge: purpose.account().charge(bytes.len()),
            unsent: self.unsent.clone(),
            is_response,
            bytes,
        })
    }
}

/// hyper would otherwise fill its buffer for each slow client.
fn one_piece_at_a_time(body: Body, pieces: watch::Receiver<Pieces>) -> Body {
    Body::from_stream(unfold(
        (body.into_data_stream(), pieces),
        |(mut body, mut pieces)| async {
            drop(pieces.wait_for(|pieces| pieces.count == 0).await);
            Some((body.next().await?, (body, pieces)))
        },
    ))
}

impl HttpBody for ChargedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        frame.map_ok(|frame| frame.map_data(|bytes| self.charged(bytes)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl AsRef<[u8]> for ChargedPiece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for ChargedPiece {
    fn drop(&mut self) {
        self.unsent.0.send_modify(|pieces| {
            pieces.count -= 1;
            pieces.response_count -= usize::from(self.is_response);
        });
    }
}
