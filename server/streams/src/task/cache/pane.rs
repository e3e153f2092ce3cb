//! One pane in memory. It is packed, because a task slows down several times once its panes exceed the cache.

use bytes::BufMut;
use model::{Offset, Timestamp};

use crate::changelog::{PaneState, pane_record_bytes};

/// The struct, and its average share of the window's hash table.
const PANE_BYTES: usize = size_of::<CachedPane>() + 8;
/// The allocator's average overhead.
const ALLOCATION_BYTES: usize = 16;
/// A key and accumulator of this size are stored in place. That saves an allocation, and a cache miss for each row.
const INLINE_BYTES: usize = 21;

#[derive(Clone, Copy)]
pub(in crate::task) enum Flag {
    HasState = 1,
    HasOffset = 2,
    Uncommitted = 4,
    Unstored = 8,
    Unemitted = 16,
    /// A pane that closes before its first commit needs no tombstone.
    InChangelog = 32,
}

pub(in crate::task) struct CachedPane {
    data: Data,
    timestamp: Timestamp,
    /// The flags in the lowest byte, and above them the number of the last touch.
    bits: u64,
}

/// The key, then [`PaneState::updated_by`] if there is one, then the accumulator.
enum Data {
    Inline {
        key_bytes: u8,
        length: u8,
        bytes: [u8; INLINE_BYTES],
    },
    Allocated {
        key_bytes: u32,
        bytes: Box<[u8]>,
    },
}

impl Data {
    /// The key, followed by zeroes up to `length`.
    fn new(key: &[u8], length: usize) -> Self {
        if let (Ok(key_bytes), Some(length)) = (u8::try_from(key.len()), inline_length(length)) {
            let mut bytes = [0; INLINE_BYTES];
            bytes[..key.len()].copy_from_slice(key);
            return Data::Inline {
                key_bytes,
                length,
                bytes,
            };
        }
        let mut bytes = Vec::with_capacity(length);
        bytes.extend_from_slice(key);
        bytes.resize(length, 0);
        Data::Allocated {
            key_bytes: u32::try_from(key.len()).expect("a key is part of an arena"),
            bytes: bytes.into(),
        }
    }

    /// The key and the rest.
    fn parts(&self) -> (&[u8], &[u8]) {
        match self {
            Data::Inline {
                key_bytes,
                length,
                bytes,
            } => bytes[..usize::from(*length)].split_at(usize::from(*key_bytes)),
            Data::Allocated { key_bytes, bytes } => bytes.split_at(*key_bytes as usize),
        }
    }

    /// Returns this much room after the key.
    fn make_room(&mut self, rest_bytes: usize) -> &mut [u8] {
        let start = self.parts().0.len();
        let end = start + rest_bytes;
        match (&mut *self, inline_length(end)) {
            (Data::Inline { length, .. }, Some(wanted)) => *length = wanted,
            (Data::Allocated { bytes, .. }, _) if bytes.len() == end => {}
            _ => *self = Data::new(self.parts().0, end),
        }
        match self {
            Data::Inline { bytes, .. } => &mut bytes[start..end],
            Data::Allocated { bytes, .. } => &mut bytes[start..],
        }
    }
}

fn inline_length(length: usize) -> Option<u8> {
    u8::try_from(length).ok().filter(|_| length <= INLINE_BYTES)
}

impl CachedPane {
    /// A pane without a state.
    pub(super) fn new(key: &[u8]) -> Self {
        CachedPane {
            data: Data::new(key, key.len()),
            timestamp: Timestamp::from_millis(0),
            bits: 0,
        }
    }

    pub(in crate::task) fn is(&self, flag: Flag) -> bool {
        self.bits & flag as u64 != 0
    }

    /// Returns whether the flag was set before.
    pub(super) fn set(&mut self, flag: Flag, is_set: bool) -> bool {
        let was_set = self.is(flag);
        self.bits = (self.bits & !(flag as u64)) | if is_set { flag as u64 } else { 0 };
        was_set
    }

    /// Reads both ends of the pane, which can be in different cache lines. The result has no meaning.
    pub(super) fn preload(&self) -> u64 {
        self.bits ^ u64::from(matches!(self.data, Data::Inline { .. }))
    }

    pub(super) fn last_touch(&self) -> u64 {
        self.bits >> u8::BITS
    }

    /// The 56 bits of the number last for centuries.
    pub(super) fn touch(&mut self, number: u64) {
        self.bits = (number << u8::BITS) | (self.bits & u64::from(u8::MAX));
    }

    pub(in crate::task) fn key(&self) -> &[u8] {
        self.data.parts().0
    }

    pub(in crate::task) fn state(&self) -> Option<PaneState<'_>> {
        let rest = self.data.parts().1;
        let (updated_by, accumulator) = match rest.split_first_chunk() {
            Some((offset, rest)) if self.is(Flag::HasOffset) => (Offset::from_wire(i64::from_be_bytes(*offset)), rest),
            _ => (None, rest),
        };
        self.is(Flag::HasState).then_some(PaneState {
            timestamp: self.timestamp,
            updated_by,
            accumulator,
        })
    }

    pub(super) fn set_state(&mut self, state: &PaneState<'_>) {
        let offset_bytes = state.updated_by.map_or(0, |_| size_of::<i64>());
        let mut room = self.data.make_room(offset_bytes + state.accumulator.len());
        if let Some(offset) = state.updated_by {
            room.put_i64(offset.get());
        }
        room.copy_from_slice(state.accumulator);
        self.timestamp = state.timestamp;
        self.set(Flag::HasState, true);
        self.set(Flag::HasOffset, state.updated_by.is_some());
    }

    pub(super) fn size_bytes(&self) -> usize {
        match &self.data {
            Data::Inline { .. } => PANE_BYTES,
            Data::Allocated { bytes, .. } => PANE_BYTES + ALLOCATION_BYTES + bytes.len(),
        }
    }

    /// What the pane adds to the next commit.
    pub(super) fn uncommitted_bytes(&self) -> usize {
        match self.is(Flag::Uncommitted) {
            true => pane_record_bytes(self.key(), self.state().as_ref()),
            false => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_small_pane_takes_the_memory_that_the_manual_states() {
        assert_eq!(CachedPane::new(&[0; 21]).size_bytes(), 48);
        assert_eq!(CachedPane::new(&[0; 22]).size_bytes(), 64 + 22);
    }

    proptest! {
        #[test]
        fn a_pane_keeps_its_key_while_its_state_grows_and_shrinks(
            key in vec(any::<u8>(), 0..30),
            states in vec((vec(any::<u8>(), 0..30), proptest::option::of(0..i64::MAX), 0..1u64 << 56), 0..20),
        ) {
            let mut pane = CachedPane::new(&key);
            prop_assert_eq!(pane.state(), None);
            for (accumulator, offset, touch) in &states {
                let updated_by = offset.and_then(Offset::from_wire);
                let state = PaneState { timestamp: Timestamp::from_millis(7), updated_by, accumulator };
                pane.set_state(&state);
                pane.touch(*touch);
                prop_assert_eq!((pane.key(), pane.state(), pane.last_touch()), (&key[..], Some(state), *touch));
            }
        }
    }
}
