//! Remembers up to which event time the keys of a table have been joined, to notice a table row that comes too late for that.
//!
//! It is only a warning sign. Keys displace each other, and a restored task starts without any.

use model::murmur2;

const SLOTS: usize = 4096;

/// A key's hash and time in each slot. It is allocated at the first lookup.
#[derive(Default)]
pub(super) struct RecentLookups(Vec<(u32, i64)>);

impl RecentLookups {
    pub(super) fn note(&mut self, key: &[u8], time: i64) {
        self.0.resize(SLOTS, (0, -1));
        let (slot, hash) = slot_of(key);
        let (known, before) = self.0[slot];
        self.0[slot] = (hash, if known == hash { time.max(before) } else { time });
    }

    /// Whether a stream row of this key with a later time has been joined.
    pub(super) fn has_passed(&self, key: &[u8], time: i64) -> bool {
        let (slot, hash) = slot_of(key);
        self.0
            .get(slot)
            .is_some_and(|(known, joined)| *known == hash && *joined > time)
    }
}

/// The keys of one partition share the low bits of their hashes.
fn slot_of(key: &[u8]) -> (usize, u32) {
    let hash = murmur2(key).cast_unsigned();
    ((hash >> 16) as usize % SLOTS, hash)
}
