//! Fetch from a follower: records its progress and returns batches up to the log end, within a fetch session.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use model::ErrorCode;
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::FetchResponse;
use replication::{Fetched, FollowerIdentity, SessionRead};
use storage::Wait;
use tokio::time::{Instant, timeout_at};

use crate::components::Components;
use crate::follower_sessions::FollowerSession;
use crate::partitions::{FollowerFetch, TopicKey, Watcher};
use crate::throttles;

/// The maximum wait, whatever the request asks for. A follower that has gone leaves its request behind.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// A request in progress.
struct Reading {
    components: Arc<Components>,
    session: FollowerSession,
    follower: FollowerIdentity,
    bytes_max: usize,
    serves_consumers: bool,
}

pub(super) async fn handle(
    components: &Arc<Components>,
    follower: FollowerIdentity,
    request: &FetchRequest,
) -> Result<FetchResponse, ErrorCode> {
    let settings = components.broker.settings();
    let clock = components.broker.clock();
    let mut session = components.sessions.take(follower.id, request)?;
    session.session.on_request(request, clock.monotonic())?;
    let asked = usize::try_from(request.max_bytes).unwrap_or(0);
    let mut reading = Reading {
        components: components.clone(),
        session,
        follower,
        bytes_max: asked.min(settings.fetch.response_bytes_max as usize),
        serves_consumers: settings.replication.rack_aware_reads,
    };
    let bytes_min = usize::try_from(request.min_bytes).unwrap_or(0).min(reading.bytes_max);
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let deadline = Instant::now() + wait.min(WAIT_MAX);
    loop {
        if !reading.read(Wait::Refused) {
            let blocking = tokio::task::spawn_blocking(move || {
                reading.read(Wait::Allowed);
                reading
            });
            reading = blocking.await.map_err(|_| ErrorCode::BrokerNotAvailable)?;
        }
        if reading.session.session.is_ready(bytes_min, reading.serves_consumers) || Instant::now() >= deadline {
            break;
        }
        // At the deadline, the next read picks up the high watermarks that have moved.
        let _ = timeout_at(deadline, reading.session.changed.added()).await;
    }
    let response = reading.session.session.respond();
    components.sessions.put(follower.id, reading.session, clock.monotonic());
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let bytes: usize = partitions.filter_map(|it| Some(it.records.as_ref()?.len())).sum();
    components
        .sessions
        .sent_bytes
        .fetch_add(bytes as u64, Ordering::Relaxed);
    Ok(response)
}

impl Reading {
    /// Reads the partitions that may have news. Returns false if some must be read again with [`Wait::Allowed`].
    fn read(&mut self, wait: Wait) -> bool {
        let FollowerSession { session, changed } = &mut self.session;
        changed.take().into_iter().for_each(|key| session.wake(key));
        let fetch = FollowerFetch {
            follower: self.follower,
            watcher: Watcher {
                changed: Arc::downgrade(changed),
                serves_consumers: self.serves_consumers,
            },
            now: self.components.broker.clock().monotonic(),
            wait,
        };
        session.read(self.bytes_max, |read| read_partition(&self.components, &fetch, &read))
    }
}

fn read_partition(components: &Components, fetch: &FollowerFetch, read: &SessionRead) -> Option<(Fetched, bool)> {
    let broker = &components.broker;
    let throttle = &components.sessions.throttle;
    let partition = match broker.replica(TopicKey::Id(read.key.0), read.key.1.get()) {
        Ok(partition) => partition,
        Err(refusal) => return Some((Fetched::Refused(refusal.code), false)),
    };
    let rate = throttles::leader_rate(broker, &partition, fetch.follower.id);
    let is_throttled = rate.is_some_and(|rate| !throttle.allows(rate, fetch.now));
    let answer = partition.serve_follower(fetch, read, is_throttled)?;
    if rate.is_some() {
        throttle.spend(answer.0.size_bytes());
    }
    Some(answer)
}
