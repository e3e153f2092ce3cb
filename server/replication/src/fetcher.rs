//! The follower's side of a fetch session: the partitions copied from one leader, with one request in flight.
//!
//! A partition that fails or cannot fetch leaves the session for a growing delay, and the others continue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use config::ReplicationSettings;
use model::{BrokerId, ErrorCode, Monotonic, PartitionIndex};
use protocol::messages::fetch_request::{FetchRequest, FetchTopic, ForgottenTopic, ReplicaState};
use protocol::messages::fetch_response::FetchResponse;

use crate::fetch::{FetchPosition, Fetched};
use crate::fetch_session::next_epoch;
use crate::partition_state::{PartitionKey, by_topic};

/// The first delay. The usual cause is a leader that learns of its election a moment after its follower.
const BACKOFF_MIN: Duration = Duration::from_millis(5);

/// The `replica.fetch.*` settings.
#[derive(Clone, Copy, Debug)]
pub struct FetcherOptions {
    pub partition_bytes_max: u32,
    pub response_bytes_max: u32,
    pub bytes_min: u32,
    pub wait_max: Duration,
    pub backoff_max: Duration,
}

impl From<&ReplicationSettings> for FetcherOptions {
    fn from(settings: &ReplicationSettings) -> Self {
        FetcherOptions {
            partition_bytes_max: settings.fetch_bytes_max,
            response_bytes_max: settings.fetch_response_bytes_max,
            bytes_min: settings.fetch_min_bytes,
            wait_max: settings.fetch_wait_max,
            backoff_max: settings.fetch_backoff,
        }
    }
}

/// Builds a follower's requests to one leader and unpacks the responses.
#[derive(Debug)]
pub struct Fetcher {
    replica: ReplicaState,
    options: FetcherOptions,
    session_id: i32,
    session_epoch: i32,
    /// Each partition and its failures since its last success.
    followed: BTreeMap<PartitionKey, u32>,
    /// The positions that the leader's side of the session has.
    in_session: BTreeMap<PartitionKey, FetchPosition>,
    /// The partitions whose position may differ from that.
    changed: BTreeSet<PartitionKey>,
    delayed_until: BTreeMap<PartitionKey, Monotonic>,
}

impl Fetcher {
    #[must_use]
    pub fn new(broker: BrokerId, broker_epoch: i64, options: FetcherOptions) -> Self {
        Fetcher {
            replica: ReplicaState {
                replica_id: broker.get(),
                replica_epoch: broker_epoch,
                ..ReplicaState::default()
            },
            options,
            session_id: 0,
            session_epoch: 0,
            followed: BTreeMap::new(),
            in_session: BTreeMap::new(),
            changed: BTreeSet::new(),
            delayed_until: BTreeMap::new(),
        }
    }

    /// Starts copying a partition, or continues it in a new leader epoch.
    pub fn add(&mut self, key: PartitionKey) {
        self.followed.insert(key, 0);
        self.delayed_until.remove(&key);
        self.changed.insert(key);
    }

    pub fn remove(&mut self, key: PartitionKey) {
        self.followed.remove(&key);
        self.delayed_until.remove(&key);
        self.changed.insert(key);
    }

    /// Returns the time until a delayed partition is due, at most the fetch wait.
    #[must_use]
    pub fn wait(&self, now: Monotonic) -> Duration {
        let delays = self.delayed_until.values().map(|until| until.since(now));
        delays.fold(self.options.wait_max, Duration::min)
    }

    /// Builds the next request. `position` returns `None` for a partition that cannot fetch now. If none can, there is
    /// no request, and the caller tries again after [`Fetcher::wait`].
    pub fn request(
        &mut self,
        now: Monotonic,
        mut position: impl FnMut(PartitionKey) -> Option<FetchPosition>,
    ) -> Option<FetchRequest> {
        let due = self.delayed_until.extract_if(.., |_, until| *until <= now);
        self.changed.extend(due.map(|(key, _)| key));
        let (mut wanted, mut forgotten) = (Vec::new(), Vec::new());
        for key @ (topic, index) in std::mem::take(&mut self.changed) {
            let is_active = self.followed.contains_key(&key) && !self.delayed_until.contains_key(&key);
            if let Some(position) = is_active.then(|| position(key)).flatten() {
                if self.in_session.insert(key, position) != Some(position) {
                    wanted.push((topic, position.to_wire(index, wire(self.options.partition_bytes_max))));
                }
                continue;
            }
            if is_active {
                self.on_failure(key, now);
            }
            forgotten.extend(self.in_session.remove(&key).map(|_| (topic, index.get())));
        }
        if self.in_session.is_empty() {
            self.reset();
            return None;
        }
        let topics = by_topic(wanted).map(|(topic_id, partitions)| FetchTopic {
            topic_id,
            partitions,
            ..FetchTopic::default()
        });
        let forgotten = by_topic(forgotten).map(|(topic_id, partitions)| ForgottenTopic {
            topic_id,
            partitions,
            ..ForgottenTopic::default()
        });
        Some(FetchRequest {
            replica_state: self.replica.clone(),
            max_wait_ms: wire(self.wait(now).as_micros().div_ceil(1000)),
            min_bytes: wire(self.options.bytes_min),
            max_bytes: wire(self.options.response_bytes_max),
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
            ..FetchRequest::default()
        })
    }

    /// Returns each partition's answer with the position that it belongs to. The caller applies them and reports
    /// [`Fetcher::on_success`] or [`Fetcher::on_failure`].
    ///
    /// # Errors
    /// The error of the whole response. The next request opens a new session.
    pub fn on_response(
        &mut self,
        response: FetchResponse,
    ) -> Result<Vec<(PartitionKey, FetchPosition, Fetched)>, ErrorCode> {
        if response.error_code != ErrorCode::None.code() {
            self.reset();
            return Err(ErrorCode::from_code(response.error_code).unwrap_or(ErrorCode::UnknownServerError));
        }
        let mut answers = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                let key = PartitionIndex::from_wire(data.partition_index).map(|index| (topic.topic_id, index));
                if let Some((key, position)) = key.and_then(|key| self.in_session.get_key_value(&key)) {
                    self.changed.insert(*key);
                    answers.push((*key, *position, Fetched::from_wire(data)));
                }
            }
        }
        self.session_id = response.session_id;
        self.session_epoch = next_epoch(self.session_epoch);
        if self.session_id == 0 {
            self.reset();
        }
        Ok(answers)
    }

    /// Makes the next request open a new session. Call this when a request gets no response.
    pub fn reset(&mut self) {
        self.session_epoch = 0;
        self.changed.extend(std::mem::take(&mut self.in_session).into_keys());
    }

    pub fn on_success(&mut self, key: PartitionKey) {
        self.followed.entry(key).and_modify(|failures| *failures = 0);
    }

    /// Delays a partition. Returns the number of its failures in a row.
    pub fn on_failure(&mut self, key: PartitionKey, now: Monotonic) -> u32 {
        let Some(failures) = self.followed.get_mut(&key) else {
            return 0;
        };
        let delay = BACKOFF_MIN.saturating_mul(2u32.saturating_pow(*failures));
        let delay = delay.min(self.options.backoff_max).max(BACKOFF_MIN);
        self.delayed_until.insert(key, now.plus(delay));
        *failures = failures.saturating_add(1);
        *failures
    }
}

fn wire(value: impl TryInto<i32>) -> i32 {
    value.try_into().unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests;
