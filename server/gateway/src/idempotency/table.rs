//! The state of each idempotency key, as the records of its topic determine it.
//!
//! ```text
//!   key:    16 bytes, a hash of the topic id and the Idempotency-Key
//!   value:  1 byte stage │ 16 bytes, a hash of the request │ by stage:
//!           Answered: the response; Released, Committed: the offset of the entry that they end;
//!           Prepared: the claim's offset, then the response
//! ```
//! The table also gets the records of open and aborted transactions.
//! Records of another form are ignored.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::record_batch::Record;
use model::{Offset, Timestamp};

use super::clock::Now;

/// A request makes two changes. Forgetting a key early would allow duplicates, so new keys are refused instead.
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
    /// A claim that is part of a transaction.
    Begun = 5,
    /// A response that is part of a transaction.
    Prepared = 6,
    /// That transaction is committed.
    Committed = 7,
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
        let (current, named) = (self.get(&key).map(|it| it.offset), named_offset(record));
        match entry.stage {
            Stage::Claimed | Stage::Begun if current.is_some() => return,
            // A request may give up without knowing that its claim has lost.
            Stage::Released | Stage::Committed if current.is_none() || current != named => return,
            // The response of an aborted transaction can arrive after the next claim.
            Stage::Prepared if current > named => return,
            Stage::Committed => {
                self.entries.entry(key).and_modify(|it| it.stage = Stage::Committed);
                return;
            }
            Stage::Released => self.entries.remove(&key),
            _ => self.entries.insert(key, entry),
        };
        self.changes.push_back((entry.timestamp, key));
    }

    pub(super) fn expire(&mut self, now: Now) {
        while let Some((_, key)) = self.changes.pop_front_if(|(time, _)| now.has_outlived(*time)) {
            if self.entries.get(&key).is_some_and(|it| now.has_outlived(it.timestamp)) {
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

pub(super) fn value(stage: Stage, fingerprint: Hash, payload: &[u8]) -> Bytes {
    [&[stage as u8][..], &fingerprint, payload].concat().into()
}

/// The response in a record of the stage `Answered` or `Prepared`.
pub(super) fn response(record: &Record) -> Option<&[u8]> {
    let is_prepared = decode(record)?.1.stage == Stage::Prepared;
    payload(record)?.get(if is_prepared { size_of::<i64>() } else { 0 }..)
}

fn named_offset(record: &Record) -> Option<Offset> {
    Offset::from_wire(i64::from_be_bytes(*payload(record)?.first_chunk()?))
}

fn payload(record: &Record) -> Option<&[u8]> {
    record.value.as_deref()?.get(1 + size_of::<Hash>()..)
}

fn decode(record: &Record) -> Option<(Hash, Entry)> {
    let (stage, rest) = record.value.as_deref()?.split_first()?;
    let stages = [
        Stage::Claimed,
        Stage::Answered,
        Stage::Unknown,
        Stage::Released,
        Stage::Begun,
        Stage::Prepared,
        Stage::Committed,
    ];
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
    use super::Stage::{Answered, Begun, Claimed, Committed, Prepared, Released, Unknown};
    use super::*;

    const LIFETIME_MILLIS: i64 = 10 * 60 * 1000;

    /// The offset of the record that counts at `now`. Releases name offset 0.
    fn deciding(stages: &[Stage], now: i64) -> Option<i64> {
        let log: Vec<(Stage, i64)> = stages.iter().map(|stage| (*stage, 0)).collect();
        entry(&log, now).map(|(_, offset)| offset)
    }

    /// Each record has a stage and the offset that it names. Its timestamp is its own offset.
    fn entry(log: &[(Stage, i64)], now: i64) -> Option<(Stage, i64)> {
        let mut table = Table::default();
        for (at, (stage, named)) in (0..).zip(log) {
            table.apply(&Record {
                offset: Offset::new(at),
                timestamp: Timestamp::from_millis(at),
                key: Some(vec![1; 16].into()),
                value: Some(value(*stage, [2; 16], &named.to_be_bytes())),
                headers: Vec::new(),
            });
        }
        table.expire(Now([Timestamp::from_millis(now); 2]));
        table.get(&[1; 16]).map(|it| (it.stage, it.offset.get()))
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
    fn the_first_transaction_keeps_its_key_whatever_a_loser_notes() {
        let mut log = vec![(Begun, 0), (Begun, 0), (Released, 1)];
        assert_eq!(entry(&log, 0), Some((Begun, 0)));
        log.extend([(Prepared, 0), (Begun, 0), (Released, 4)]);
        assert_eq!(entry(&log, 0), Some((Prepared, 3)));
        log.push((Committed, 3));
        assert_eq!(entry(&log, 0), Some((Committed, 3)));
    }

    #[test]
    fn the_late_response_of_an_aborted_transaction_does_not_replace_the_next_claim() {
        let mut log = vec![(Begun, 0), (Released, 0), (Begun, 0), (Prepared, 0)];
        assert_eq!(entry(&log, 0), Some((Begun, 2)));
        log.extend([(Prepared, 2), (Released, 3), (Committed, 3)]);
        assert_eq!(entry(&log, 0), Some((Prepared, 4)));
    }

    #[test]
    fn a_key_expires_after_its_last_change() {
        assert_eq!(deciding(&[Claimed, Answered], LIFETIME_MILLIS + 1), Some(1));
        assert_eq!(deciding(&[Claimed, Answered], LIFETIME_MILLIS + 2), None);
    }
}
