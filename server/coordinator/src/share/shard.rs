//! One partition of `__share_group_state`, with the records of Kafka 4.4.0: a snapshot for each key, followed by updates.
//!
//! A request changes the state at once, and gets its response when all writes up to it are committed. The topic cannot be compacted,
//! because all updates count. A checkpoint writes every snapshot again, so that the log before it can be deleted.

use std::collections::{BTreeMap, VecDeque};

use model::{ErrorCode, Monotonic, Offset};
use protocol::internal_records::share_coordinator::*;
use protocol::{EncodeError, Request, Response};

use super::requests::{ShareKey, StateRequest, add_state};
use super::state::{StoredState, state_batches, stored_state};
use super::{FIRST_STATE_EPOCH, NO_START};
use crate::shard::{
    Call, Effect, Now, Record, ReplayError, Replayed, Shard, Token, TopicLookup, WriteId, append_error, refusal,
};

/// The leader epoch until a leader has read the state.
const NO_LEADER: i32 = -1;
const PENDING_MAX: usize = 10_000;
const KEYS_MAX: usize = 1_000_000;
/// A checkpoint is due when the log has this many records, and two more for each key.
const CHECKPOINT_RECORDS_MIN: usize = 5_000;

pub struct ShareShard {
    updates_per_snapshot: usize,
    entries: BTreeMap<ShareKey, Entry>,
    pending: VecDeque<Pending>,
    /// What the latest write has replaced.
    undo: Option<(ShareKey, Option<Entry>)>,
    issued: u64,
    records_since_checkpoint: usize,
    unneeded_before: Offset,
}

#[derive(Clone, Default)]
struct Entry {
    state: StoredState,
    snapshot_epoch: i32,
    created_ms: i64,
    updates: usize,
}

struct Pending {
    /// The high watermark that it waits for.
    end: Offset,
    then: Then,
}

enum Then {
    Respond(Token, Box<(Request, Response)>),
    /// A checkpoint began at this offset or later.
    Free(Offset),
}

enum Decision {
    Keep,
    Snapshot(StoredState),
    Update(StoredState),
    Delete,
}

impl ShareShard {
    #[must_use]
    pub fn new(updates_per_snapshot: usize) -> Self {
        ShareShard {
            updates_per_snapshot,
            entries: BTreeMap::new(),
            pending: VecDeque::new(),
            undo: None,
            issued: 0,
            records_since_checkpoint: 0,
            unneeded_before: Offset::ZERO,
        }
    }

    #[must_use]
    pub fn is_checkpoint_due(&self) -> bool {
        self.records_since_checkpoint > CHECKPOINT_RECORDS_MIN + 2 * self.entries.len()
    }

    /// Also drops the state of deleted topics. `log_end` is where the log ends now.
    pub fn checkpoint(&mut self, log_end: Offset, topics: &dyn TopicLookup, now: Now, effects: &mut Vec<Effect>) {
        self.entries
            .retain(|(_, (topic_id, _)), _| topics.name(*topic_id).is_some());
        let records = self
            .entries
            .iter_mut()
            .map(|(key, entry)| snapshot(key, Some(entry), now).expect("the key has been written before"));
        let records = Vec::from_iter(records);
        if !records.is_empty() {
            self.records_since_checkpoint = 0;
            self.append(records, Then::Free(log_end), effects);
        }
    }

    /// The records before this offset can be deleted.
    #[must_use]
    pub fn unneeded_before(&self) -> Offset {
        self.unneeded_before
    }

    fn decide(&self, key: &ShareKey, request: StateRequest) -> Result<Decision, ErrorCode> {
        use StateRequest::*;
        Ok(match (request, self.entries.get(key).map(|it| &it.state)) {
            (Summary, _) | (Delete, None) => Decision::Keep,
            (Delete, Some(_)) => Decision::Delete,
            (Read { .. } | Write(_), None) | (Initialize { state_epoch: ..0, .. }, _) => {
                return Err(ErrorCode::InvalidRequest);
            }
            (Initialize { state_epoch, .. } | Write(StoredState { state_epoch, .. }), Some(old))
                if state_epoch < old.state_epoch =>
            {
                return Err(ErrorCode::FencedStateEpoch);
            }
            (Read { leader_epoch } | Write(StoredState { leader_epoch, .. }), Some(old))
                if leader_epoch < old.leader_epoch =>
            {
                return Err(ErrorCode::FencedLeaderEpoch);
            }
            // The writer knows the state from before a deletion.
            (Write(_), Some(old)) if old.leader_epoch == NO_LEADER => return Err(ErrorCode::FencedStateEpoch),
            // The group's coordinator repeats these, and consumers may have begun since.
            (Initialize { state_epoch, start }, Some(_)) if state_epoch == FIRST_STATE_EPOCH || start == NO_START => {
                Decision::Keep
            }
            (Initialize { .. }, None) if self.entries.len() >= KEYS_MAX => {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            (Initialize { state_epoch, start }, old) => Decision::Snapshot(StoredState {
                state_epoch,
                leader_epoch: old.map_or(NO_LEADER, |it| it.leader_epoch),
                start,
                finished: if start == NO_START { -1 } else { 0 },
                ..Default::default()
            }),
            (Read { leader_epoch }, Some(old)) if leader_epoch == old.leader_epoch => Decision::Keep,
            (Read { leader_epoch }, Some(old)) => Decision::Snapshot(StoredState {
                leader_epoch,
                ..old.clone()
            }),
            (Write(update), Some(_)) => Decision::Update(update),
        })
    }

    fn carry_out(&mut self, key: &ShareKey, decision: Decision, now: Now) -> Result<Option<Record>, EncodeError> {
        let copy = || {
            self.entries.get(key).cloned().unwrap_or(Entry {
                snapshot_epoch: -1,
                created_ms: now.wall.millis(),
                ..Default::default()
            })
        };
        let (mut entry, update) = match decision {
            Decision::Keep => return Ok(None),
            Decision::Delete => (None, None),
            Decision::Snapshot(state) => (Some(Entry { state, ..copy() }), None),
            Decision::Update(update) => (Some(copy().updated(&update)), Some(update)),
        };
        let record = match (entry.as_mut(), update) {
            (Some(entry), Some(update)) if entry.updates <= self.updates_per_snapshot => {
                update_record(key, entry, &update)?
            }
            (entry, _) => snapshot(key, entry, now)?,
        };
        self.undo = Some((key.clone(), self.put(key.clone(), entry)));
        Ok(Some(record))
    }

    fn put(&mut self, key: ShareKey, entry: Option<Entry>) -> Option<Entry> {
        match entry {
            Some(entry) => self.entries.insert(key, entry),
            None => self.entries.remove(&key),
        }
    }

    /// An input makes at most one write, so the runner's report is always about the last pending entry.
    fn append(&mut self, records: Vec<Record>, then: Then, effects: &mut Vec<Effect>) {
        self.issued += 1;
        self.records_since_checkpoint += records.len();
        self.pending.push_back(Pending { end: Offset::MAX, then });
        effects.push(Effect::Append {
            write: WriteId(self.issued),
            records,
            producer: None,
        });
    }

    fn answer(&mut self, call: &Call<'_>, now: Now) -> Result<(Option<Record>, Response), ErrorCode> {
        let (key, request) = StateRequest::from_wire(call.request).ok_or(ErrorCode::InvalidRequest)?;
        let (topic_id, index) = key.1;
        if !call
            .topics
            .name(topic_id)
            .is_some_and(|name| call.topics.has_partition(&name, index))
        {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        if self.pending.len() >= PENDING_MAX {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let record = self
            .carry_out(&key, self.decide(&key, request)?, now)
            .or(Err(ErrorCode::InvalidGroupId))?;
        let mut response = refusal(call.request, call.version, ErrorCode::None);
        let absent = StoredState {
            start: NO_START,
            finished: -1,
            ..Default::default()
        };
        add_state(&mut response, self.entries.get(&key).map_or(&absent, |it| &it.state));
        Ok((record, response))
    }
}

impl Shard for ShareShard {
    fn replay(&mut self, record: &Record) -> Result<Replayed, ReplayError> {
        let record_type = record.key_type()?;
        if !(0..=1).contains(&record_type) {
            return Ok(Replayed::Unknown { record_type });
        }
        let key =
            match Key::from_bytes(record.key.clone()).map_err(|source| ReplayError::Decode { what: "key", source })? {
                Key::ShareSnapshot(it) => (it.group_id, (it.topic_id, it.partition)),
                Key::ShareUpdate(it) => (it.group_id, (it.topic_id, it.partition)),
            };
        let value = record
            .value
            .clone()
            .map(|it| Value::from_bytes(record_type, it))
            .transpose();
        let entry = match value.map_err(|source| ReplayError::Decode { what: "value", source })? {
            None => None,
            Some((Value::ShareSnapshot(it), _)) => Some(Entry {
                state: stored_state!(it, state_epoch: state_epoch, leader_epoch: leader_epoch, finished: delivery_complete_count),
                snapshot_epoch: it.snapshot_epoch,
                created_ms: it.create_timestamp,
                updates: 0,
            }),
            // Without its snapshot, which corruption can take, an update still tells where the group is.
            Some((Value::ShareUpdate(it), _)) => {
                let update = stored_state!(it, leader_epoch: leader_epoch, finished: delivery_complete_count);
                Some(self.entries.remove(&key).unwrap_or_default().updated(&update))
            }
        };
        self.put(key, entry);
        self.records_since_checkpoint += 1;
        Ok(Replayed::Applied)
    }

    fn loaded(&mut self, _: Now, _: &mut Vec<Effect>) {}

    fn handle(&mut self, token: Token, call: Call<'_>, now: Now, effects: &mut Vec<Effect>) {
        let then = |response| Then::Respond(token, Box::new((call.request.clone(), response)));
        match self.answer(&call, now) {
            Ok((Some(record), response)) => self.append(vec![record], then(response), effects),
            Ok((None, response)) if self.pending.is_empty() => effects.push(Effect::Respond { token, response }),
            Ok((None, response)) => self.pending.push_back(Pending {
                end: Offset::ZERO,
                then: then(response),
            }),
            Err(code) => effects.push(Effect::Respond {
                token,
                response: refusal(call.request, call.version, code),
            }),
        }
    }

    fn next_deadline(&self) -> Option<Monotonic> {
        None
    }

    fn on_tick(&mut self, _: Now, _: &mut Vec<Effect>) {}

    fn appended(&mut self, _: WriteId, end: Offset) {
        self.undo = None;
        self.pending.back_mut().expect("the write is pending").end = end;
    }

    fn append_failed(&mut self, _: WriteId, error: ErrorCode, _: Now, effects: &mut Vec<Effect>) {
        if let Some((key, before)) = self.undo.take() {
            self.put(key, before);
        }
        effects.extend(self.pending.pop_back().and_then(|it| it.fail(append_error(error))));
    }

    fn committed(&mut self, high_watermark: Offset, _: Now, effects: &mut Vec<Effect>) {
        while let Some(done) = self.pending.pop_front_if(|it| it.end <= high_watermark) {
            match done.then {
                Then::Respond(token, it) => effects.push(Effect::Respond { token, response: it.1 }),
                Then::Free(offset) => self.unneeded_before = offset,
            }
        }
    }

    fn resign(&mut self, error: ErrorCode, effects: &mut Vec<Effect>) {
        effects.extend(self.pending.drain(..).filter_map(|it| it.fail(error)));
    }
}

impl Entry {
    fn updated(mut self, update: &StoredState) -> Self {
        self.state.merge(update);
        self.updates += 1;
        self
    }
}

impl Pending {
    fn fail(self, error: ErrorCode) -> Option<Effect> {
        let Then::Respond(token, it) = self.then else {
            return None;
        };
        Some(Effect::Respond {
            token,
            response: refusal(&it.0, 0, error),
        })
    }
}

/// Without an entry, it is a tombstone.
fn snapshot(key: &ShareKey, entry: Option<&mut Entry>, now: Now) -> Result<Record, EncodeError> {
    let (group_id, (topic_id, partition)) = key.clone();
    let value = entry.map(|it| {
        (it.snapshot_epoch, it.updates) = (it.snapshot_epoch.wrapping_add(1), 0);
        Value::from(ShareSnapshotValue {
            snapshot_epoch: it.snapshot_epoch,
            state_epoch: it.state.state_epoch,
            leader_epoch: it.state.leader_epoch,
            start_offset: it.state.start,
            delivery_complete_count: it.state.finished,
            create_timestamp: it.created_ms,
            write_timestamp: now.wall.millis(),
            state_batches: state_batches!(it.state, share_snapshot_value),
            ..Default::default()
        })
    });
    Ok(Record {
        key: Key::from(ShareSnapshotKey {
            group_id,
            topic_id,
            partition,
        })
        .to_bytes()?,
        value: value.map(|it| it.to_bytes(0)).transpose()?,
    })
}

fn update_record(key: &ShareKey, entry: &Entry, update: &StoredState) -> Result<Record, EncodeError> {
    let (group_id, (topic_id, partition)) = key.clone();
    let value = Value::from(ShareUpdateValue {
        snapshot_epoch: entry.snapshot_epoch,
        leader_epoch: entry.state.leader_epoch,
        start_offset: entry.state.start,
        delivery_complete_count: entry.state.finished,
        state_batches: state_batches!(update, share_update_value),
        ..Default::default()
    });
    Ok(Record {
        key: Key::from(ShareUpdateKey {
            group_id,
            topic_id,
            partition,
        })
        .to_bytes()?,
        value: Some(value.to_bytes(0)?),
    })
}
