//! The state of each idempotency key, as the records of its topic determine it.
//!
//! ```text
//!   key:    16 bytes, a hash of the topic id and the Idempotency-Key
//!   value:  1 byte stage │ 16 bytes, a hash of the request │ Answered: the response; Released: the claim's offset
//! ```
//! Records of another form are ignored.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::record_batch::Record;
use model::{Offset, Timestamp};

/// How long a key is remembered after its last change.
const LIFETIME_MILLIS: i64 = 10 * 60 * 1000;
/// A request takes two records. Forgetting a key early would allow duplicates, so new keys are refused instead.
const RECORDS_MAX: usize = 2_000_000;

pub(super) type Hash = [u8; 16];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stage {
    Claimed = 1,
    Answered = 2,
    /// The request failed, but may have written records.
    Unknown = 3,
    /// The request wrote nothing, so the key is free again.
    Released = 4,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) stage: Stage,
    pub(super) fingerprint: Hash,
    /// The record that set the stage.
    pub(super) offset: Offset,
    timestamp: Timestamp,
}

#[derive(Default)]
pub(super) struct Table {
    entries: BTreeMap<Hash, Entry>,
    changes: VecDeque<(Timestamp, Hash)>,
}

impl Table {
    pub(super) fn apply(&mut self, record: &Record) {
        let Some((key, entry)) = decode(record) else { return };
        let claim = self.get(&key).map(|it| it.offset.get().to_be_bytes());
        match entry.stage {
            Stage::Claimed if claim.is_some() => return,
            // A request may give up without knowing that its claim has lost.
            Stage::Released if claim.is_none_or(|it| payload(record) != Some(&it)) => return,
            Stage::Released => self.entries.remove(&key),
            _ => self.entries.insert(key, entry),
        };
        self.changes.push_back((entry.timestamp, key));
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        // A time far ahead comes from a wrong clock, and would keep all later keys.
        let is_over = |time: Timestamp| time.millis().abs_diff(now.millis()) > LIFETIME_MILLIS as u64;
        while let Some((_, key)) = self.changes.pop_front_if(|(time, _)| is_over(*time)) {
            if self.entries.get(&key).is_some_and(|it| is_over(it.timestamp)) {
                self.entries.remove(&key);
            }
        }
    }

    pub(super) fn get(&self, key: &Hash) -> Option<Entry> {
        self.entries.get(key).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.changes.len() >= RECORDS_MAX
    }
}

impl Entry {
    pub(super) fn age_millis(&self, now: Timestamp) -> i64 {
        now.millis().saturating_sub(self.timestamp.millis())
    }
}

/// Records before this time have expired.
pub(super) fn horizon(now: Timestamp) -> Timestamp {
    Timestamp::from_millis(now.millis() - LIFETIME_MILLIS)
}

pub(super) fn value(stage: Stage, fingerprint: Hash, payload: &[u8]) -> Bytes {
    [&[stage as u8][..], &fingerprint, payload].concat().into()
}

pub(super) fn payload(record: &Record) -> Option<&[u8]> {
    record.value.as_deref()?.get(1 + size_of::<Hash>()..)
}

fn decode(record: &Record) -> Option<(Hash, Entry)> {
    let (stage, rest) = record.value.as_deref()?.split_first()?;
    let stages = [Stage::Claimed, Stage::Answered, Stage::Unknown, Stage::Released];
    let entry = Entry {
        stage: stages.into_iter().find(|it| *it as u8 == *stage)?,
        fingerprint: *rest.first_chunk()?,
        offset: record.offset,
        timestamp: record.timestamp,
    };
    Some((record.key.as_deref()?.try_into().ok()?, entry))
}

#[cfg(test)]
mod tests {
    use super::Stage::{Answered, Claimed, Released, Unknown};
    use super::*;

    /// The offset of the record that counts at `now`. Each record's timestamp is its offset. Releases name offset 0.
    fn deciding(stages: &[Stage], now: i64) -> Option<i64> {
        let mut table = Table::default();
        for (at, stage) in (0..).zip(stages) {
            table.apply(&Record {
                offset: Offset::new(at),
                timestamp: Timestamp::from_millis(at),
                key: Some(vec![1; 16].into()),
                value: Some(value(*stage, [2; 16], &0i64.to_be_bytes())),
                headers: Vec::new(),
            });
        }
        table.expire(Timestamp::from_millis(now));
        table.get(&[1; 16]).map(|it| it.offset.get())
    }

    #[test]
    fn only_a_release_lets_a_later_claim_win() {
        assert_eq!(deciding(&[Claimed, Claimed], 0), Some(0));
        assert_eq!(deciding(&[Claimed, Answered, Claimed], 0), Some(1));
        assert_eq!(deciding(&[Claimed, Unknown, Claimed], 0), Some(1));
        assert_eq!(deciding(&[Claimed, Claimed, Released, Claimed], 0), Some(3));
        assert_eq!(deciding(&[Claimed, Released, Claimed, Released], 0), Some(2));
    }

    #[test]
    fn a_key_expires_after_its_last_change() {
        assert_eq!(deciding(&[Claimed, Answered], LIFETIME_MILLIS + 1), Some(1));
        assert_eq!(deciding(&[Claimed, Answered], LIFETIME_MILLIS + 2), None);
    }
}
