//! One pane in memory.

use model::{Offset, Timestamp};
use smallvec::SmallVec;

use crate::changelog::{PaneState, pane_record_bytes};

/// The memory of a pane apart from its key and accumulator: the struct, its entries in the window's table and lists, and
/// the spare capacity of those.
const OVERHEAD_BYTES: usize = 2 * size_of::<CachedPane>();
/// A key and accumulator of this size are stored in place. That saves an allocation, and a cache miss for each row.
const INLINE_BYTES: usize = 24;

pub(in crate::task) struct CachedPane {
    /// The key, then the accumulator.
    bytes: SmallVec<[u8; INLINE_BYTES]>,
    key_bytes: u32,
    pub(super) hash: u64,
    timestamp: Timestamp,
    updated_by: Offset,
    has_state: bool,
    has_offset: bool,
    /// The last plugin call that used the pane, and the pane's place in it.
    pub(super) last_call: u64,
    pub(super) place: u32,
    pub(super) is_uncommitted: bool,
    pub(super) is_unstored: bool,
    pub is_unemitted: bool,
    /// A pane that closes before its first commit needs no tombstone.
    pub(super) is_in_changelog: bool,
}

impl CachedPane {
    /// A pane without a state.
    pub(super) fn new(key: &[u8], hash: u64) -> Self {
        CachedPane {
            bytes: SmallVec::from_slice(key),
            key_bytes: u32::try_from(key.len()).expect("a key is part of an arena"),
            hash,
            timestamp: Timestamp::from_millis(0),
            updated_by: Offset::ZERO,
            has_state: false,
            has_offset: false,
            last_call: 0,
            place: 0,
            is_uncommitted: false,
            is_unstored: false,
            is_unemitted: false,
            is_in_changelog: false,
        }
    }

    pub(in crate::task) fn key(&self) -> &[u8] {
        &self.bytes[..self.key_bytes as usize]
    }

    pub(in crate::task) fn state(&self) -> Option<PaneState<'_>> {
        self.has_state.then(|| PaneState {
            timestamp: self.timestamp,
            updated_by: self.has_offset.then_some(self.updated_by),
            accumulator: &self.bytes[self.key_bytes as usize..],
        })
    }

    pub(super) fn set_state(&mut self, state: &PaneState<'_>) {
        self.bytes.truncate(self.key_bytes as usize);
        self.bytes.reserve_exact(state.accumulator.len());
        self.bytes.extend_from_slice(state.accumulator);
        (self.timestamp, self.updated_by) = (state.timestamp, state.updated_by.unwrap_or_default());
        (self.has_state, self.has_offset) = (true, state.updated_by.is_some());
    }

    /// Frees the key and the state of a closed pane.
    pub(super) fn clear(&mut self) {
        (self.bytes, self.key_bytes, self.has_state) = (SmallVec::new(), 0, false);
        (self.is_uncommitted, self.is_unstored, self.is_unemitted) = (false, false, false);
    }

    pub(super) fn size_bytes(&self) -> usize {
        OVERHEAD_BYTES + if self.bytes.spilled() { self.bytes.capacity() } else { 0 }
    }

    /// What the pane adds to the next commit.
    pub(super) fn uncommitted_bytes(&self) -> usize {
        match self.is_uncommitted {
            true => pane_record_bytes(self.key(), self.state().as_ref()),
            false => 0,
        }
    }
}
