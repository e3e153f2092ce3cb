//! Reads request bodies within size, time and memory limits, and parses them in place.

mod data;
mod encoding;
mod streamed;
mod webhook;

use std::fmt;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequest, Request};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use memory::{Charge, Purpose};
use network::within;
use plugin::host::MODULE_BYTES_MAX;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

pub(crate) use self::data::DataBody;
use self::encoding::{ContentEncoding, utf8_text};
pub(crate) use self::streamed::StreamedBody;
pub(crate) use self::webhook::{WebhookBody, WebhookMemory};
use crate::gateway::{BODY_PERMIT_BYTES, Gateway};
use crate::problem::Problem;

pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const OCTET_STREAM: &str = "application/octet-stream";
pub const JSON: &str = "application/json";
const WASM: &str = "application/wasm";
const JAVASCRIPT_TYPES: [&str; 2] = ["text/javascript", "application/javascript"];
/// Maximum size of a body that contains no records.
pub const SMALL_BYTES_MAX: usize = 256 * 1024;
/// How long a body waits for memory that writes hold, and how often it looks for stalled ones meanwhile.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(15);
const SHED_INTERVAL: Duration = Duration::from_millis(250);
/// While memory for bodies is short, a body fails if nothing of it arrives for this long.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Bytes as they are stored.
#[derive(utoipa::ToSchema)]
#[schema(value_type = String, format = Binary)]
#[allow(dead_code, reason = "it only describes a body in the OpenAPI document")]
pub struct RawBytes(Bytes);

/// A body with records, limited only by the configured body size.
pub type RecordsBody = JsonBody<{ usize::MAX }>;
/// The body of an administrative request.
pub type SmallBody = JsonBody<SMALL_BYTES_MAX>;

/// A JSON request body. It counts against the body memory limit until it is dropped.
pub struct JsonBody<const BYTES_MAX: usize> {
    pub bytes: Bytes,
    _memory: BodyMemory,
}

impl<const BYTES_MAX: usize> JsonBody<BYTES_MAX> {
    /// Parses the body as one object. Borrowed fields point into [`JsonBody::bytes`].
    pub fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Problem> {
        let first = self.bytes.iter().find(|byte| !byte.is_ascii_whitespace());
        if matches!(first, Some(b'[')) {
            // Serde would accept an array and assign the fields by position.
            return Err(Problem::invalid("the request body must be a JSON object"));
        }
        serde_json::from_slice(&self.bytes).map_err(|error| {
            let code = match error.classify() {
                serde_json::error::Category::Data => "invalid_request",
                _ => "malformed_json",
            };
            Problem::new(
                StatusCode::BAD_REQUEST,
                code,
                match std::str::from_utf8(&self.bytes) {
                    Ok(_) => format!("cannot parse the request body: {error}"),
                    Err(at) => format!(
                        "the request body is not UTF-8 at byte {}; convert it first",
                        at.valid_up_to()
                    ),
                },
            )
        })
    }

    /// Reads a body of any content type as UTF-8 text.
    pub async fn read(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let mut body = Self::raw(request, gateway).await?;
        body.bytes = utf8_text(body.bytes)?;
        Ok(body)
    }

    /// Reads and decompresses a body of any content type.
    pub async fn raw(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let limit = gateway.limits.body_bytes_max.min(BYTES_MAX);
        check_announced(&request, limit)?;
        let encoding = ContentEncoding::of(request.headers())?;
        let gathering = gather(request.into_body(), BytesMut::new(), limit, BodyMemory::shared(gateway));
        let gathered = within(gateway.limits.body_wait_max, pin!(gathering)).await;
        let (bytes, memory) = gathered.map_err(|_| timed_out())??;
        let (bytes, memory) = match encoding {
            Some(encoding) => Box::pin(encoding.decode(bytes, limit, BodyMemory::shared(gateway))).await?,
            None => (bytes, memory),
        };
        Ok(JsonBody { bytes, _memory: memory })
    }
}

impl<const BYTES_MAX: usize> FromRequest<Gateway> for JsonBody<BYTES_MAX> {
    type Rejection = Problem;

    async fn from_request(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        require_type(&request, JSON)?;
        Self::read(request, gateway).await
    }
}

/// An uploaded module. It holds an upload permit until it is dropped.
pub struct ModuleBody {
    pub bytes: Bytes,
    pub is_script: bool,
    _memory: BodyMemory,
}

impl FromRequest<Gateway> for ModuleBody {
    type Rejection = Problem;

    async fn from_request(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        let is_one_of =
            |request: &Request, types: [&str; 2]| types.iter().any(|wanted| require_type(request, wanted).is_ok());
        let is_script = is_one_of(&request, JAVASCRIPT_TYPES);
        // Generated clients know only one content type for bytes.
        if !is_script && !is_one_of(&request, [WASM, OCTET_STREAM]) {
            return Err(unsupported(format!(
                "the content type must be {WASM} or {}",
                JAVASCRIPT_TYPES[0]
            )));
        }

        check_announced(&request, MODULE_BYTES_MAX)?;
        let encoding = ContentEncoding::of(request.headers())?;
        let place = gateway.uploads.clone().acquire_owned();
        let place = timeout(gateway.limits.body_wait_max, place)
            .await
            .map_err(|_| overloaded())?;
        // Growing the buffer would double the peak, so it is allocated up front. Unwritten pages use no memory.
        let room = announced_bytes(&request).and_then(|length| usize::try_from(length).ok());
        let buffer = BytesMut::with_capacity(room.unwrap_or(MODULE_BYTES_MAX));
        let memory = BodyMemory::reserved(place.expect("the semaphore is never closed"), buffer.capacity());
        let gathering = gather(request.into_body(), buffer, MODULE_BYTES_MAX, memory);
        let gathered = timeout(gateway.limits.upload_wait_max, gathering).await;
        let (bytes, memory) = gathered.map_err(|_| timed_out())??;
        let (bytes, memory) = match encoding {
            Some(encoding) => encoding.decode(bytes, MODULE_BYTES_MAX, memory).await?,
            None => (bytes, memory),
        };
        Ok(ModuleBody {
            bytes,
            is_script,
            _memory: memory,
        })
    }
}

pub fn require_type(request: &Request, wanted: &str) -> Result<(), Problem> {
    if essence(request).is_none_or(|said| !said.eq_ignore_ascii_case(wanted)) {
        return Err(unsupported(format!("the content type must be {wanted}")));
    }
    Ok(())
}

/// The content type without its parameters.
pub fn essence(request: &Request) -> Option<&str> {
    let said = request.headers().get(CONTENT_TYPE)?.to_str().ok()?;
    said.split(';').next().map(str::trim)
}

fn announced_bytes(request: &Request) -> Option<u64> {
    request.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

fn check_announced(request: &Request, limit: usize) -> Result<(), Problem> {
    match announced_bytes(request) {
        Some(length) if length > limit as u64 => {
            let detail = format!("the body is {length} bytes, larger than the limit of {limit} bytes");
            Err(Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail))
        }
        _ => Ok(()),
    }
}

/// Breaks off a body whose caller may no longer send it.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.detail())]
pub(crate) struct Refused(pub(crate) Problem);

fn unreadable(error: &axum::Error) -> Problem {
    let first: &dyn std::error::Error = error;
    match std::iter::successors(Some(first), |it| it.source()).find_map(|it| it.downcast_ref()) {
        Some(Refused(problem)) => problem.clone(),
        None => Problem::invalid(format!("cannot read the request body: {error}")),
    }
}

/// Reads the body into `bytes`, and charges `memory` as that grows.
async fn gather(
    mut body: Body,
    mut bytes: BytesMut,
    limit: usize,
    mut memory: BodyMemory,
) -> Result<(Bytes, BodyMemory), Problem> {
    loop {
        let frame = match within(SILENCE_MAX, pin!(body.frame())).await {
            Ok(Some(frame)) => frame.map_err(|error| unreadable(&error))?,
            Ok(None) => break,
            Err(_) if memory.is_needed_by_others() => return Err(timed_out()),
            Err(_) => continue,
        };
        let Ok(piece) = frame.into_data() else { continue };
        if bytes.len() + piece.len() > limit {
            return Err(too_large(limit));
        }
        if bytes.len() + piece.len() > bytes.capacity() {
            // The request may have to wait for the memory, so it pays before it allocates.
            memory
                .grow_to((bytes.len() + piece.len()).max(2 * bytes.capacity()).min(limit))
                .await?;
        }
        bytes.extend_from_slice(&piece);
    }
    Ok((bytes.freeze(), memory))
}

enum Pool {
    Shared,
    Data,
    /// With the signal that makes the body give up its memory.
    Webhooks(Arc<Notify>),
}

/// The memory that one body is charged for. It is released on drop.
struct BodyMemory {
    /// `None` if `held` already covers the largest body.
    gateway: Option<Gateway>,
    pool: Pool,
    held: Option<OwnedSemaphorePermit>,
    charge: Charge,
}

impl BodyMemory {
    /// An empty share of the memory for all JSON bodies.
    fn shared(gateway: &Gateway) -> Self {
        BodyMemory {
            gateway: Some(gateway.clone()),
            pool: Pool::Shared,
            held: None,
            charge: Purpose::HttpBodies.account().charge(0),
        }
    }

    /// An empty share of the memory for `ingest`.
    fn for_data(gateway: &Gateway) -> Self {
        BodyMemory {
            pool: Pool::Data,
            ..BodyMemory::shared(gateway)
        }
    }

    /// The memory that comes with an upload slot.
    fn reserved(slot: OwnedSemaphorePermit, bytes: usize) -> Self {
        BodyMemory {
            gateway: None,
            pool: Pool::Shared,
            held: Some(slot),
            charge: Purpose::HttpBodies.account().charge(bytes),
        }
    }

    fn pool<'a>(&self, gateway: &'a Gateway) -> &'a Arc<Semaphore> {
        match self.pool {
            Pool::Shared => &gateway.bodies,
            Pool::Data => &gateway.data_bodies,
            Pool::Webhooks(_) => &gateway.webhook_bodies.permits,
        }
    }

    /// Whether it holds memory of a pool that has no room left for a body of the largest size.
    fn is_needed_by_others(&self) -> bool {
        let is_short = |gateway: &Gateway| {
            self.pool(gateway).available_permits() * BODY_PERMIT_BYTES < gateway.limits.body_bytes_max
        };
        self.held.is_some() && self.gateway.as_ref().is_some_and(is_short)
    }

    async fn grow_to(&mut self, bytes: usize) -> Result<(), Problem> {
        let Some(gateway) = &self.gateway else {
            return Ok(());
        };
        let paid = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let owed = u32::try_from(bytes.div_ceil(BODY_PERMIT_BYTES).saturating_sub(paid)).unwrap_or(u32::MAX);
        let pool = self.pool(gateway);
        let permit = if let Pool::Webhooks(eviction) = &self.pool {
            // A stranger must not make the writes of others give way.
            Box::pin(gateway.webhook_bodies.acquire(owed, eviction)).await?
        } else if let Ok(permit) = pool.clone().try_acquire_many_owned(owed) {
            permit
        } else {
            Box::pin(await_memory(gateway, pool, owed)).await?
        };
        match &mut self.held {
            Some(held) => held.merge(permit),
            None => self.held = Some(permit),
        }
        self.charge_budget(bytes.max(self.charge.bytes()))
    }

    /// Only files can be refused. All other bodies together are small, and must not wait for a file.
    fn charge_budget(&mut self, bytes: usize) -> Result<(), Problem> {
        if !matches!(self.pool, Pool::Data) {
            self.charge.set(bytes);
            return Ok(());
        }

        if bytes > self.charge.account().bytes_max() {
            let detail = "the body and its records do not fit into the node's memory budget (millstream.memory.bytes); send it in \
                          parts, as `millstream topic load` does";
            return Err(Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail.to_owned()));
        }
        let charged = self.charge.try_set(bytes);
        charged.map_err(|shortage| Problem::unavailable("overloaded", format!("{shortage}; retry later")))
    }
}

/// Writes hold their bodies until they are acknowledged. Those that wait for a stalled partition must give way.
async fn await_memory(gateway: &Gateway, pool: &Arc<Semaphore>, permits: u32) -> Result<OwnedSemaphorePermit, Problem> {
    let mut acquiring = pin!(pool.clone().acquire_many_owned(permits));
    let until = Instant::now() + MEMORY_WAIT_MAX;
    while Instant::now() < until {
        let is_sending = gateway.producer.shed_stalled() | gateway.transactional_producers.shed_stalled();
        match timeout(SHED_INTERVAL, &mut acquiring).await {
            Ok(permit) => return Ok(permit.expect("the semaphore is never closed")),
            Err(_) if is_sending => {}
            Err(_) => break,
        }
    }
    Err(overloaded())
}

pub fn unsupported(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
}

fn timed_out() -> Problem {
    let detail = "timed out reading the request body";
    Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail)
}

fn too_large(limit: usize) -> Problem {
    let detail = format!("the body is larger than the limit of {limit} bytes");
    Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail)
}

fn overloaded() -> Problem {
    let detail = "too many request bodies are in flight; retry later";
    Problem::unavailable("overloaded", detail)
}

/// Deserializes a list of at most `MAX` items, so that a small body cannot cause a large allocation.
pub fn at_most<'de, D, T, const MAX: usize>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    deserializer.deserialize_seq(AtMost::<T, MAX>(PhantomData))
}

struct AtMost<T, const MAX: usize>(PhantomData<T>);

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for AtMost<T, MAX> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {MAX} items")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<T>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            if items.len() == MAX {
                return Err(serde::de::Error::invalid_length(MAX + 1, &self));
            }
            items.push(item);
        }
        Ok(items)
    }
}

/// An empty JSON object.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Nothing {}

/// Accepts an empty body or `{}`.
pub fn expect_nothing(body: &SmallBody) -> Result<(), Problem> {
    if !body.bytes.is_empty() {
        body.parse::<Nothing>()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_bounded_while_they_are_read() {
        let read = |text: &str| at_most::<_, i32, 2>(&mut serde_json::Deserializer::from_str(text));
        assert_eq!(read("[1,2]").unwrap(), [1, 2]);
        let refused = read("[1,2,3]").unwrap_err();
        assert!(
            refused.is_data() && refused.to_string().contains("at most 2"),
            "{refused}"
        );
        assert!(read("{}").is_err());
    }
}
