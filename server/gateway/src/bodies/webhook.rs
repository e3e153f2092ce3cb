//! Reads the body of a webhook. Anybody can send one, because its signature can only be checked afterwards.
//!
//! So these bodies share no memory with those of the API, and a small one needs none that strangers could hold. A large one takes
//! memory as it arrives. When that is short, the body that has not grown for longest loses its own, so holding memory costs bandwidth.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::extract::Request;
use bytes::{Bytes, BytesMut};
use deployment::source::BODY_BYTES_MAX;
use network::within;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use super::{BodyMemory, ContentEncoding, Pool, announced_bytes, check_announced, gather, overloaded, timed_out};
use crate::gateway::Gateway;
use crate::problem::Problem;

/// The limit of connections bounds the sum of such bodies.
const FREE_BYTES_MAX: usize = 64 << 10;
const WAIT_MAX: Duration = Duration::from_secs(10);
/// A body keeps its memory for this long after it has grown, so that a burst of large ones does not evict itself.
const GRACE: Duration = Duration::from_millis(500);
/// How often a body tries to get more memory, and the pause in between.
const ATTEMPTS_MAX: u32 = 300;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(10);

pub(crate) struct WebhookBody {
    pub(crate) bytes: Bytes,
    encoding: Option<ContentEncoding>,
    _memory: BodyMemory,
}

/// The memory that all large bodies share.
pub(crate) struct WebhookMemory {
    pub(super) permits: Arc<Semaphore>,
    /// The bodies that hold some and are still arriving, with when each last grew, in that order. The permits bound their number.
    arriving: Mutex<VecDeque<(Instant, Arc<Notify>)>>,
}

/// A body while it can be evicted.
struct Arriving<'a> {
    memory: &'a WebhookMemory,
    eviction: Arc<Notify>,
}

impl WebhookBody {
    /// The bytes as they were sent, which are those that are signed.
    pub(crate) async fn read(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let limit = bytes_max(gateway);
        check_announced(&request, limit)?;
        let encoding = ContentEncoding::of(request.headers())?;

        let announced = announced_bytes(&request).and_then(|bytes| usize::try_from(bytes).ok());
        let room = BytesMut::with_capacity(announced.unwrap_or(usize::MAX).min(FREE_BYTES_MAX));
        let arriving = Arriving {
            memory: &gateway.webhook_bodies,
            eviction: Arc::default(),
        };
        let mut memory = BodyMemory {
            pool: Pool::Webhooks(arriving.eviction.clone()),
            ..BodyMemory::shared(gateway)
        };
        memory.charge_budget(room.capacity())?;

        let gathering = pin!(gather(request.into_body(), room, limit, memory));
        let (bytes, memory) = tokio::select! {
            biased;
            gathered = within(WAIT_MAX, gathering) => gathered.map_err(|_| timed_out())??,
            () = arriving.eviction.notified() => return Err(overloaded()),
        };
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

        let decoding = encoding.decode(self.bytes, bytes_max(gateway), BodyMemory::shared(gateway));
        let (bytes, memory) = Box::pin(decoding).await?;
        Ok(WebhookBody {
            bytes,
            encoding: None,
            _memory: memory,
        })
    }
}

impl WebhookMemory {
    pub(crate) fn new(permits: usize) -> Self {
        WebhookMemory {
            permits: Arc::new(Semaphore::new(permits)),
            arriving: Mutex::default(),
        }
    }

    /// For the body that listens to `eviction`. It joins no queue, because strangers could fill one at no cost.
    pub(super) async fn acquire(&self, permits: u32, eviction: &Arc<Notify>) -> Result<OwnedSemaphorePermit, Problem> {
        for _ in 0..ATTEMPTS_MAX {
            if let Ok(permit) = self.permits.clone().try_acquire_many_owned(permits) {
                self.forget(eviction);
                self.lock().push_back((Instant::now(), eviction.clone()));
                return Ok(permit);
            }
            self.evict_slowest(eviction);
            sleep(ATTEMPT_PAUSE).await;
        }
        Err(overloaded())
    }

    fn evict_slowest(&self, own: &Arc<Notify>) {
        let mut arriving = self.lock();
        let is_slow =
            |(grown_at, other): &(Instant, Arc<Notify>)| grown_at.elapsed() >= GRACE && !Arc::ptr_eq(other, own);
        let slowest = arriving.iter().position(is_slow);

        if let Some((_, eviction)) = slowest.and_then(|index| arriving.remove(index)) {
            eviction.notify_one();
        }
    }

    fn forget(&self, eviction: &Arc<Notify>) {
        self.lock().retain(|(_, other)| !Arc::ptr_eq(other, eviction));
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<(Instant, Arc<Notify>)>> {
        self.arriving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Arriving<'_> {
    fn drop(&mut self) {
        self.memory.forget(&self.eviction);
    }
}

fn bytes_max(gateway: &Gateway) -> usize {
    gateway.limits.body_bytes_max.min(BODY_BYTES_MAX)
}
