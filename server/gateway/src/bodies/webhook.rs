//! Reads the body of a webhook. Anybody can send one, because its signature can only be checked afterwards.
//!
//! So these bodies share no memory with those of the API, and a small one needs none that strangers could hold.

use std::pin::pin;
use std::time::Duration;

use axum::extract::Request;
use bytes::{Bytes, BytesMut};
use network::within;

use super::{BodyMemory, ContentEncoding, Pool, announced_bytes, check_announced, gather, timed_out};
use crate::gateway::Gateway;
use crate::problem::Problem;

/// The limit of connections bounds the sum of such bodies.
const FREE_BYTES_MAX: usize = 64 << 10;
const WAIT_MAX: Duration = Duration::from_secs(10);

pub(crate) struct WebhookBody {
    pub(crate) bytes: Bytes,
    encoding: Option<ContentEncoding>,
    _memory: BodyMemory,
}

impl WebhookBody {
    /// The bytes as they were sent, which are those that are signed.
    pub(crate) async fn read(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let limit = gateway.limits.body_bytes_max;
        check_announced(&request, limit)?;
        let encoding = ContentEncoding::of(request.headers())?;

        let announced = announced_bytes(&request).and_then(|bytes| usize::try_from(bytes).ok());
        let room = BytesMut::with_capacity(announced.unwrap_or(usize::MAX).min(FREE_BYTES_MAX));
        let mut memory = BodyMemory {
            pool: Pool::Webhooks,
            ..BodyMemory::shared(gateway)
        };
        memory.charge_budget(room.capacity())?;

        let gathered = within(WAIT_MAX, pin!(gather(request.into_body(), room, limit, memory))).await;
        let (bytes, memory) = gathered.map_err(|_| timed_out())??;
        Ok(WebhookBody {
            bytes,
            encoding,
            _memory: memory,
        })
    }

    /// Call it only after the signature has been verified.
    pub(crate) async fn decompressed(self, gateway: &Gateway) -> Result<Self, Problem> {
        let Some(encoding) = self.encoding else {
            return Ok(self);
        };

        let decoding = encoding.decode(self.bytes, gateway.limits.body_bytes_max, BodyMemory::shared(gateway));
        let (bytes, memory) = Box::pin(decoding).await?;
        Ok(WebhookBody {
            bytes,
            encoding: None,
            _memory: memory,
        })
    }
}
