//! The fetch sessions of consumers (KIP-227). A request names only the partitions whose position has changed, and the broker reads only
//! those that may have news. An idle partition therefore costs nothing.
//!
//! A session belongs to its connection, so no other caller can use it and none outlives its client. A request takes the session out and
//! puts it back with the response. If it does not, the client's next request fails, and the client sends all its partitions again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::{ErrorCode, Monotonic, Uuid};
use protocol::Text;
use protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use replication::PartitionKey;

use crate::partitions::{Partition, PartitionQueue};

/// The epoch that closes a session, also used by requests without one.
pub(crate) const SESSIONLESS_EPOCH: i32 = -1;
const NEW_SESSION_EPOCH: i32 = 0;
/// The partitions of all sessions.
const PARTITIONS_MAX: usize = 1_000_000;
const NAME_BYTES_MAX: usize = 249;
/// All partitions are read this often, for changes that wake nobody, such as a new log start offset.
const FULL_READ_INTERVAL: Duration = Duration::from_secs(30);

/// A topic's id or its name, and a partition's index.
pub(crate) type Asked = (Uuid, Text, i32);

#[derive(Default)]
pub(crate) struct ConsumerSessions(Mutex<State>);

#[derive(Default)]
struct State {
    /// The session of each connection unless a request has it, and its number of partitions.
    slots: BTreeMap<u64, (Option<ConsumerSession>, usize)>,
    partitions: usize,
    last_id: i32,
}

#[derive(Default)]
pub(crate) struct ConsumerSession {
    id: i32,
    next_epoch: i32,
    uses_topic_ids: bool,
    entries: BTreeMap<Asked, Entry>,
    /// The entries that may have news. Each of the others listens to its partition.
    due: BTreeSet<Asked>,
    listening: BTreeMap<PartitionKey, Asked>,
    pub(crate) changed: Arc<PartitionQueue>,
    turns: u64,
    reads_all_at: Monotonic,
}

#[derive(Default)]
struct Entry {
    asked: FetchPartition,
    /// The high watermark, last stable offset and log start offset that the client knows.
    told: Option<[i64; 3]>,
    /// A partition that has returned records comes last, so that each gets its share of full responses.
    turn: u64,
    listens_to: Option<PartitionKey>,
}

impl ConsumerSessions {
    /// Returns the session that a request continues or begins, and moves the request's partitions there. `None` if it gets no session.
    pub(crate) fn take(
        &self,
        connection: u64,
        request: &mut FetchRequest,
        uses_topic_ids: bool,
        sessions_max: usize,
    ) -> Result<Option<ConsumerSession>, ErrorCode> {
        let is_new = request.session_epoch == NEW_SESSION_EPOCH;
        if request.session_id == 0 && !is_new {
            return Ok(None);
        }
        let mut state = self.lock();
        let named: usize = request.topics.iter().map(|it| it.partitions.len()).sum();
        let fits = state.partitions + named <= PARTITIONS_MAX
            && request.topics.iter().all(|it| it.topic.len() <= NAME_BYTES_MAX);
        let mut session = if is_new || request.session_epoch == SESSIONLESS_EPOCH {
            state.remove(connection);
            if !is_new || !fits || connection == 0 || state.slots.len() >= sessions_max {
                return Ok(None);
            }
            state.last_id = state.last_id.checked_add(1).unwrap_or(1);
            ConsumerSession {
                id: state.last_id,
                uses_topic_ids,
                ..Default::default()
            }
        } else {
            let slot = &mut state
                .slots
                .get_mut(&connection)
                .ok_or(ErrorCode::FetchSessionIdNotFound)?
                .0;
            match slot.as_ref().filter(|it| it.id == request.session_id && fits) {
                None => return Err(ErrorCode::FetchSessionIdNotFound),
                Some(it) if it.next_epoch != request.session_epoch => return Err(ErrorCode::InvalidFetchSessionEpoch),
                Some(it) if it.uses_topic_ids != uses_topic_ids => return Err(ErrorCode::FetchSessionTopicIdError),
                Some(_) => slot.take().unwrap_or_default(),
            }
        };
        state.set(connection, None, session.entries.len() + named);
        drop(state);
        session.update(request);
        Ok(Some(session))
    }

    /// Returns the session's id, or 0 if it has no partitions left, which ends it.
    pub(crate) fn put(&self, connection: u64, session: ConsumerSession) -> i32 {
        let (id, partitions) = (session.id, session.entries.len());
        if partitions == 0 {
            self.close(connection);
            return 0;
        }
        self.lock().set(connection, Some(session), partitions);
        id
    }

    pub(crate) fn close(&self, connection: u64) {
        self.lock().remove(connection);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn set(&mut self, connection: u64, session: Option<ConsumerSession>, partitions: usize) {
        self.partitions += partitions;
        self.partitions -= self
            .slots
            .insert(connection, (session, partitions))
            .map_or(0, |it| it.1);
    }

    fn remove(&mut self, connection: u64) {
        self.partitions -= self.slots.remove(&connection).map_or(0, |it| it.1);
    }
}

impl ConsumerSession {
    fn update(&mut self, request: &mut FetchRequest) {
        for topic in std::mem::take(&mut request.topics) {
            for asked in topic.partitions {
                let key = (topic.topic_id, topic.topic.clone(), asked.partition);
                self.turns += 1;
                self.entries
                    .entry(key.clone())
                    .or_insert_with(|| Entry {
                        turn: self.turns,
                        ..Default::default()
                    })
                    .asked = asked;
                self.due.insert(key);
            }
        }
        for topic in std::mem::take(&mut request.forgotten_topics_data) {
            for key in topic
                .partitions
                .iter()
                .map(|it| (topic.topic_id, topic.topic.clone(), *it))
            {
                self.due.remove(&key);
                self.entries
                    .remove(&key)
                    .and_then(|it| self.listening.remove(&it.listens_to?));
            }
        }
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
    }

    /// The partitions to read, in their order.
    pub(crate) fn due(&mut self, reads_all: bool, now: Monotonic) -> Vec<FetchTopic> {
        if reads_all || now >= self.reads_all_at {
            (self.due, self.reads_all_at) = (self.entries.keys().cloned().collect(), now.plus(FULL_READ_INTERVAL));
        }
        self.due.extend(
            self.changed
                .take()
                .iter()
                .filter_map(|it| self.listening.get(it).cloned()),
        );
        let mut due = Vec::from_iter(self.due.iter().filter_map(|key| self.entries.get_key_value(key)));
        due.sort_by_key(|it| it.1.turn);
        let topics = due
            .chunk_by(|(one, _), (next, _)| (one.0, &one.1) == (next.0, &next.1))
            .map(|of| {
                let (topic_id, topic, _) = of[0].0.clone();
                FetchTopic {
                    topic,
                    topic_id,
                    partitions: of.iter().map(|it| it.1.asked.clone()).collect(),
                    ..Default::default()
                }
            });
        topics.collect()
    }

    /// Whether some partitions are not being read.
    pub(crate) fn has_resting(&self) -> bool {
        self.due.len() < self.entries.len()
    }

    /// Stops reading a partition until it changes, if the client knows all about it. `end` is where its readable records end.
    pub(crate) fn rest(&mut self, key: Asked, partition: &Partition, data: &PartitionData, end: i64) {
        let Some(entry) = self
            .entries
            .get_mut(&key)
            .filter(|it| !it.has_news(data) && it.asked.fetch_offset >= end)
        else {
            return;
        };
        entry
            .listens_to
            .replace(partition.key())
            .and_then(|it| self.listening.remove(&it));
        partition.listen(&self.changed);
        // The partition may have changed since it was read.
        let ends = partition.ends();
        let is_same = [ends.high_watermark.get(), ends.last_stable_offset.get()]
            == [data.high_watermark, data.last_stable_offset];
        if is_same && partition.is_leader() && !partition.is_offline() {
            self.due.remove(&key);
        }
        self.listening.insert(partition.key(), key);
    }

    /// Returns whether the response must include a partition, and notes that it does.
    pub(crate) fn tell(&mut self, key: &Asked, data: &PartitionData) -> bool {
        let Some(entry) = self.entries.get_mut(key).filter(|it| it.has_news(data)) else {
            return false;
        };
        entry.told = (data.error_code == ErrorCode::None.code()).then(|| ends_of(data));
        if has_records(data) {
            self.turns += 1;
            entry.turn = self.turns;
        }
        true
    }
}

impl Entry {
    fn has_news(&self, data: &PartitionData) -> bool {
        let is_refused = data.error_code != ErrorCode::None.code()
            || data.preferred_read_replica >= 0
            || data.diverging_epoch.epoch >= 0;
        is_refused || has_records(data) || self.told != Some(ends_of(data))
    }
}

fn ends_of(data: &PartitionData) -> [i64; 3] {
    [data.high_watermark, data.last_stable_offset, data.log_start_offset]
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|it| !it.is_empty())
}
