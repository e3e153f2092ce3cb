//! Counts a listener's requests by API and by client id, and logs the refused ones.
//!
//! A connection counts under a lock of its own, so successful requests share no memory with other connections. Its counts
//! move to the listener's totals when those are read, when the client id changes, and when the connection closes. The lock
//! of the totals is never taken while that of a connection is held.

mod clients;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use model::ErrorCode;
use protocol::{ApiKey, Text};
use tracing::{debug, info};

use crate::answers::RequestIdentity;
use clients::{Clients, shown_id};

/// The upper bounds of the latency buckets.
pub const BUCKETS_MICROS: [u64; 13] = [
    250, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000, 30_000_000,
];
/// Further refusals of a listener within [`LOG_PERIOD`] are logged at the debug level.
const LOGGED_REFUSALS_MAX: usize = 60;
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// A shared handle to the counts of one listener.
#[derive(Clone)]
pub struct ListenerMetrics {
    name: Arc<str>,
    totals: Arc<Mutex<Totals>>,
}

/// What a listener has served since it was bound.
#[derive(Debug)]
pub struct ListenerFigures {
    pub connections: usize,
    pub apis: BTreeMap<ApiKey, ApiCounts>,
    /// How often responses have had each error code.
    pub errors: BTreeMap<(ApiKey, ErrorCode), u64>,
    /// The busiest client ids, and last all others as `(other)`.
    pub clients: Vec<(String, Traffic)>,
}

/// Completed requests. The sizes include the length prefixes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Traffic {
    pub requests: u64,
    pub request_bytes: u64,
    pub response_bytes: u64,
}

#[derive(Clone, Default, Debug)]
pub struct ApiCounts {
    pub traffic: Traffic,
    pub duration_micros: u64,
    /// The requests in each of [`BUCKETS_MICROS`] that are in no lower one.
    pub buckets: [u64; BUCKETS_MICROS.len()],
}

#[derive(Default)]
struct Totals {
    open: BTreeMap<u64, Arc<Mutex<Uncollected>>>,
    opened: u64,
    apis: BTreeMap<ApiKey, ApiCounts>,
    errors: BTreeMap<(ApiKey, ErrorCode), u64>,
    clients: Clients,
    /// The start of the current [`LOG_PERIOD`], and the refusals in it.
    refusals: Option<(Instant, usize)>,
}

/// The counts of a connection that are not in the totals yet.
#[derive(Default)]
struct Uncollected {
    client_id: Text,
    /// A connection uses few APIs.
    apis: Vec<(ApiKey, ApiCounts)>,
}

/// Counts as one open connection until it is dropped.
pub(crate) struct ConnectionMetrics {
    listener: ListenerMetrics,
    number: u64,
    client: SocketAddr,
    counts: Arc<Mutex<Uncollected>>,
}

impl ListenerMetrics {
    pub(crate) fn new(name: &str) -> Self {
        ListenerMetrics {
            name: name.into(),
            totals: Arc::default(),
        }
    }

    #[must_use]
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    #[must_use]
    pub fn figures(&self) -> ListenerFigures {
        let (mut totals, now) = (lock(&self.totals), Instant::now());
        let open = std::mem::take(&mut totals.open);
        for counts in open.values() {
            totals.collect(counts, now);
        }
        totals.open = open;
        ListenerFigures {
            connections: totals.open.len(),
            apis: totals.apis.clone(),
            errors: totals.errors.clone(),
            clients: totals.clients.busiest(),
        }
    }

    pub(crate) fn connection(&self, client: SocketAddr) -> ConnectionMetrics {
        let (mut totals, counts) = (lock(&self.totals), Arc::<Mutex<Uncollected>>::default());
        let number = totals.opened;
        totals.opened += 1;
        totals.open.insert(number, counts.clone());
        ConnectionMetrics {
            listener: self.clone(),
            number,
            client,
            counts,
        }
    }
}

impl ConnectionMetrics {
    pub(crate) fn listener(&self) -> &Arc<str> {
        &self.listener.name
    }

    pub(crate) fn completed(&self, asked: &RequestIdentity, response_bytes: usize, now: Instant) {
        let mut counts = lock(&self.counts);
        if counts.client_id != asked.client_id {
            drop(counts);
            lock(&self.listener.totals).collect(&self.counts, now);
            counts = lock(&self.counts);
            counts.client_id = asked.client_id.clone();
        }
        let known = counts.apis.iter().position(|(api_key, _)| *api_key == asked.api_key);
        let index = known.unwrap_or_else(|| {
            counts.apis.push((asked.api_key, ApiCounts::default()));
            counts.apis.len() - 1
        });
        let api = &mut counts.apis[index].1;
        api.traffic.add(Traffic {
            requests: 1,
            request_bytes: asked.size_bytes as u64,
            response_bytes: response_bytes as u64,
        });
        let micros = now.duration_since(asked.received).as_micros() as u64;
        api.duration_micros += micros;
        if let Some(bucket) = BUCKETS_MICROS.iter().position(|bound| micros <= *bound) {
            api.buckets[bucket] += 1;
        }
    }

    /// Logs why a client has not got past TLS or SASL.
    #[cold]
    pub(crate) fn refused_connection(&self, cause: &dyn std::fmt::Display) {
        let (listener, client) = (self.listener(), self.client);
        if lock(&self.listener.totals).may_log(Instant::now()) {
            info!(%listener, %client, %cause, "connection refused");
        } else {
            debug!(%listener, %client, %cause, "connection refused");
        }
    }

    /// Counts the errors of a request, and logs the one that says most.
    #[cold]
    pub(crate) fn refused(&self, asked: &RequestIdentity, codes: &[i16], now: Instant) {
        let errors = codes
            .iter()
            .map(|code| ErrorCode::from_code(*code).unwrap_or(ErrorCode::UnknownServerError));
        let (api_key, api_version, correlation_id) = (asked.api_key, asked.version, asked.correlation_id);
        let Some(error) = errors.clone().min_by_key(|error| is_routine(api_key, *error)) else {
            return;
        };
        let mut totals = lock(&self.listener.totals);
        for error in errors {
            *totals.errors.entry((api_key, error)).or_default() += 1;
        }
        let is_shown = !is_routine(api_key, error) && totals.may_log(now);
        drop(totals);
        let (listener, client, client_id) = (self.listener(), self.client, shown_id(&asked.client_id));
        if is_shown {
            info!(%listener, %client, client_id, correlation_id, %api_key, api_version, %error, "request refused");
        } else {
            debug!(%listener, %client, client_id, correlation_id, %api_key, api_version, %error, "request refused");
        }
    }
}

impl Drop for ConnectionMetrics {
    fn drop(&mut self) {
        let mut totals = lock(&self.listener.totals);
        totals.open.remove(&self.number);
        totals.collect(&self.counts, Instant::now());
    }
}

impl Totals {
    fn collect(&mut self, connection: &Mutex<Uncollected>, now: Instant) {
        let (mut connection, mut traffic) = (lock(connection), Traffic::default());
        for (api_key, counts) in connection.apis.drain(..) {
            let total = self.apis.entry(api_key).or_default();
            traffic.add(counts.traffic);
            total.traffic.add(counts.traffic);
            total.duration_micros += counts.duration_micros;
            for (total, count) in total.buckets.iter_mut().zip(counts.buckets) {
                *total += count;
            }
        }
        if traffic.requests > 0 {
            self.clients.add(&connection.client_id, traffic, now);
        }
    }

    fn may_log(&mut self, now: Instant) -> bool {
        self.refusals
            .take_if(|(start, _)| now.duration_since(*start) >= LOG_PERIOD);
        let (_, count) = self.refusals.get_or_insert((now, 0));
        *count += 1;
        *count <= LOGGED_REFUSALS_MAX
    }
}

impl Traffic {
    fn add(&mut self, other: Traffic) {
        self.requests += other.requests;
        self.request_bytes += other.request_bytes;
        self.response_bytes += other.response_bytes;
    }
}

/// Whether the error is a normal step of the protocol, which clients handle by themselves.
fn is_routine(api_key: ApiKey, error: ErrorCode) -> bool {
    match (api_key, error) {
        (ApiKey::Produce, _) => error == ErrorCode::NotLeaderOrFollower,
        (ApiKey::ApiVersions, ErrorCode::UnsupportedVersion)
        | (ApiKey::ConsumerGroupDescribe | ApiKey::ShareGroupDescribe, ErrorCode::GroupIdNotFound)
        | (_, ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress) => true,
        _ => error.is_retriable(),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
