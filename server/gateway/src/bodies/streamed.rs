//! Reads a request body of any length in pieces. The limits of a whole body apply to each record in it.

mod decompression;

use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use bytes::{Bytes, BytesMut};
use client::Budget;
use http_body_util::BodyExt;
use tokio::time::{Instant, sleep, timeout_at};

use super::encoding::{ContentEncoding, utf8_text};
use super::{BodyMemory, announced_bytes, timed_out};
use crate::gateway::Gateway;
use crate::problem::Problem;
use decompression::Decompression;

/// A stream may buffer this much. A larger record counts against the body memory limit.
const READ_AHEAD_BYTES: usize = 256 * 1024;
const BYTE_ORDER_MARK_BYTES: usize = 3;

pub(crate) struct StreamedBody {
    /// What has arrived and has not been taken.
    pub(crate) bytes: BytesMut,
    body: Body,
    decompression: Option<Decompression>,
    /// How the body ended, once it has.
    end: Option<Result<(), Problem>>,
    gateway: Gateway,
    memory: BodyMemory,
    /// When the record that is arriving must be complete.
    deadline: Option<Instant>,
    /// The quota that the body is charged to.
    budget: Option<Budget>,
}

impl StreamedBody {
    /// Waits for the first bytes, which show the character encoding.
    pub(crate) async fn open(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let mut streamed = StreamedBody {
            bytes: BytesMut::new(),
            decompression: ContentEncoding::of(request.headers())?
                .map(Decompression::new)
                .transpose()?,
            budget: request.extensions().get().cloned(),
            body: request.into_body(),
            end: None,
            gateway: gateway.clone(),
            memory: BodyMemory::shared(gateway),
            deadline: None,
        };
        while streamed.bytes.len() < BYTE_ORDER_MARK_BYTES && !streamed.bytes.ends_with(b"}") && !streamed.is_complete()
        {
            streamed.read_more().await?;
        }
        streamed.bytes = utf8_text(streamed.bytes.freeze())?.into();
        Ok(streamed)
    }

    /// Whether the request announces a length that a whole body could have.
    pub(crate) fn is_bounded(request: &Request, gateway: &Gateway) -> bool {
        announced_bytes(request).is_some_and(|length| length <= gateway.limits.body_bytes_max as u64)
    }

    /// False after a broken connection, so a record that was cut off is never taken for a whole one.
    pub(crate) fn is_complete(&self) -> bool {
        self.end == Some(Ok(()))
    }

    /// Releases the memory and restarts the time limit of the records that were taken.
    pub(crate) fn begin_record(&mut self) {
        self.deadline = None;
        if self.memory.held.take().is_some() {
            self.bytes = BytesMut::from(&self.bytes[..]);
        }
    }

    /// Waits for more of an incomplete record.
    pub(crate) async fn read_more(&mut self) -> Result<(), Problem> {
        if let Some(end) = &self.end {
            return end.clone();
        }
        if self.deadline.is_none() {
            self.await_quota().await;
        }
        let limits = &self.gateway.limits;
        if self.bytes.len() > limits.body_bytes_max {
            let detail = format!("a record is larger than the limit of {} bytes", limits.body_bytes_max);
            return Err(Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail));
        }
        let deadline = if self.bytes.len() > READ_AHEAD_BYTES {
            self.memory.grow_to(self.bytes.len()).await?;
            Some(*self.deadline.get_or_insert(Instant::now() + limits.body_wait_max))
        } else {
            limits.idle_max.and_then(|idle| Instant::now().checked_add(idle))
        };
        match deadline {
            Some(deadline) => timeout_at(deadline, self.read_piece()).await.map_err(|_| timed_out())?,
            None => self.read_piece().await,
        }
        Ok(())
    }

    /// Fills the buffer. Cancel safe.
    pub(crate) async fn read_ahead(&mut self) {
        while self.end.is_none() && self.bytes.len() < READ_AHEAD_BYTES {
            self.await_quota().await;
            self.read_piece().await;
        }
    }

    pub(crate) async fn discard(mut self) {
        drop((self.bytes, self.memory));
        // A decoder can fail before the end of the body.
        let is_open = self.end.is_none()
            || self
                .decompression
                .is_some_and(|decompression| decompression.has_more_input());
        while is_open && matches!(self.body.frame().await, Some(Ok(_))) {}
    }

    async fn await_quota(&mut self) {
        if let Some(delay) = self.budget.as_ref().map(Budget::delay).filter(|it| !it.is_zero()) {
            sleep(delay).await;
        }
    }

    async fn read_piece(&mut self) {
        let piece = match &mut self.decompression {
            Some(decompression) => decompression.next_piece(&mut self.body).await,
            None => next_piece(&mut self.body).await,
        };

        match piece {
            Ok(Some(piece)) => self.bytes.extend_from_slice(&piece),
            end => self.end = Some(end.map(drop)),
        }
    }
}

async fn next_piece(body: &mut Body) -> Result<Option<Bytes>, Problem> {
    let frame = body
        .frame()
        .await
        .transpose()
        .map_err(|error| super::unreadable(&error))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}
