//! The leader's side of a follower's fetch session (KIP-227).
//!
//! A request names only the partitions whose position changed, and a response only those with news. The work for a
//! fetch is proportional to these, however many partitions are idle. A periodic sweep visits all of them, which shows
//! that the follower is alive and lets it join the in-sync replicas of idle partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{ErrorCode, Monotonic, PartitionIndex};
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::{FetchResponse, FetchableTopicResponse};

use crate::fetch::{FetchPosition, Fetched, LogEnds};
use crate::partition_state::{PartitionKey, by_topic};

/// The minimum time between two sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// The maximum number of partitions in a session.
const PARTITIONS_MAX: usize = 200_000;

/// One partition for the caller to read.
#[derive(Clone, Copy, Debug)]
pub struct SessionRead {
    pub key: PartitionKey,
    pub position: FetchPosition,
    pub bytes_max: usize,
    /// The response has no records yet, so one batch may exceed `bytes_max` (KIP-74).
    pub min_one: bool,
    /// The request has just arrived. After a wait, the follower may have reported a newer position in another session.
    pub is_fresh: bool,
}

#[derive(Debug)]
struct Entry {
    position: FetchPosition,
    bytes_max: usize,
    /// What the last response said.
    reported: Option<LogEnds>,
}

/// The partitions that a follower fetches, and the response in progress.
#[derive(Debug, Default)]
pub struct FetchSession {
    id: i32,
    next_epoch: i32,
    entries: BTreeMap<PartitionKey, Entry>,
    /// The partitions to read for this response.
    due: BTreeSet<PartitionKey>,
    /// The partitions whose records did not fit or were throttled. They are read for the next response.
    deferred: BTreeSet<PartitionKey>,
    /// Reading continues after this partition, so that a full response starves none.
    last_served: Option<PartitionKey>,
    swept_at: Monotonic,
    answers: BTreeMap<PartitionKey, Fetched>,
    answer_bytes: usize,
    is_fresh: bool,
}

impl FetchSession {
    /// Creates an empty session. Id 0 tells the follower that the session is not kept.
    #[must_use]
    pub fn new(id: i32) -> Self {
        FetchSession {
            id,
            ..FetchSession::default()
        }
    }

    #[must_use]
    pub fn id(&self) -> i32 {
        self.id
    }

    /// Starts on a request, which must identify topics by id.
    ///
    /// # Errors
    /// If the request is out of sequence or invalid. The session must then be dropped.
    pub fn on_request(&mut self, request: &FetchRequest, now: Monotonic) -> Result<(), ErrorCode> {
        if request.session_epoch.max(0) != self.next_epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        self.next_epoch = next_epoch(self.next_epoch);
        self.is_fresh = true;
        self.due.append(&mut self.deferred);
        for topic in &request.forgotten_topics_data {
            for index in topic.partitions.iter().copied().filter_map(PartitionIndex::from_wire) {
                self.entries.remove(&(topic.topic_id, index));
            }
        }
        for topic in &request.topics {
            for asked in &topic.partitions {
                let index = PartitionIndex::from_wire(asked.partition).filter(|_| self.entries.len() < PARTITIONS_MAX);
                let key = (topic.topic_id, index.ok_or(ErrorCode::InvalidRequest)?);
                let entry = Entry {
                    position: FetchPosition::from_wire(asked),
                    bytes_max: usize::try_from(asked.partition_max_bytes).unwrap_or(0),
                    reported: None,
                };
                let known = self.entries.get(&key);
                let same_epoch = known.filter(|known| known.position.leader_epoch == entry.position.leader_epoch);
                let reported = same_epoch.and_then(|known| known.reported);
                self.entries.insert(key, Entry { reported, ..entry });
                self.due.insert(key);
            }
        }
        if now.since(self.swept_at) >= SWEEP_INTERVAL {
            self.swept_at = now;
            self.due = self.entries.keys().copied().collect();
        }
        Ok(())
    }

    /// Notes that a partition has changed since it was read.
    pub fn wake(&mut self, key: PartitionKey) {
        self.due.insert(key);
    }

    /// Reads the partitions that may have news, up to `bytes_max` for the whole response. `read` returns the answer, and
    /// whether the log has records after those in it. If it returns `None`, the partition is read by the next call, and
    /// this call returns false.
    pub fn read(&mut self, bytes_max: usize, mut read: impl FnMut(SessionRead) -> Option<(Fetched, bool)>) -> bool {
        let mut due: Vec<PartitionKey> = std::mem::take(&mut self.due).into_iter().collect();
        let served = due.partition_point(|key| Some(*key) <= self.last_served);
        due.rotate_left(served);
        let is_fresh = std::mem::take(&mut self.is_fresh);
        for key in due {
            let Some(entry) = self.entries.get(&key) else { continue };
            self.answer_bytes -= self.answers.remove(&key).map_or(0, |earlier| earlier.size_bytes());
            let answer = read(SessionRead {
                key,
                position: entry.position,
                bytes_max: entry.bytes_max.min(bytes_max.saturating_sub(self.answer_bytes)),
                min_one: self.answer_bytes == 0,
                is_fresh,
            });
            let Some((fetched, has_more)) = answer else {
                self.due.insert(key);
                continue;
            };
            if has_more {
                self.deferred.insert(key);
            }
            if fetched.size_bytes() > 0 {
                self.answer_bytes += fetched.size_bytes();
                self.last_served = Some(key);
            } else if matches!(fetched, Fetched::Records { ends, .. } if Some(ends) == entry.reported) {
                continue;
            }
            self.answers.insert(key, fetched);
        }
        self.due.is_empty()
    }

    /// Whether the response should be sent without further waiting. A new high watermark alone is worth a response only
    /// if consumers read from the follower.
    #[must_use]
    pub fn is_ready(&self, bytes_min: usize, serves_consumers: bool) -> bool {
        let is_urgent = |(key, fetched): (&PartitionKey, &Fetched)| match (fetched, self.entries.get(key)) {
            (
                Fetched::Records { ends, .. },
                Some(Entry {
                    reported: Some(reported),
                    ..
                }),
            ) => ends.log_start_offset != reported.log_start_offset || (serves_consumers && ends != reported),
            _ => true,
        };
        self.answer_bytes >= bytes_min || self.answers.iter().any(is_urgent)
    }

    /// Completes the response.
    pub fn respond(&mut self) -> FetchResponse {
        self.answer_bytes = 0;
        let answers = std::mem::take(&mut self.answers).into_iter().map(|(key, fetched)| {
            if let Some(entry) = self.entries.get_mut(&key) {
                entry.reported = match &fetched {
                    Fetched::Records { ends, .. } => Some(*ends),
                    _ => None,
                };
            }
            (key.0, fetched.into_wire(key.1))
        });
        let topics = by_topic(answers).map(|(topic_id, partitions)| FetchableTopicResponse {
            topic_id,
            partitions,
            ..FetchableTopicResponse::default()
        });
        FetchResponse {
            responses: topics.collect(),
            session_id: self.id,
            ..FetchResponse::default()
        }
    }
}

/// Session epochs wrap around to 1, because 0 opens a session.
pub(crate) fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}
