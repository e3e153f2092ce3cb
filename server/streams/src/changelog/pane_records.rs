//! The pane records of one commit, packed into a few buffers.
//!
//! A commit can have 100,000 of them. As a list of [`ChangelogRecord`](super::ChangelogRecord)s they would take more than twice
//! the memory, in one allocation so large that the allocator returns it to the system after each commit.
//!
//! ```text
//! | key bytes u32 | value bytes u32 | key … | value … |      A pane's value is never empty, so 0 bytes mean a tombstone.
//! ```

use bytes::{Buf, BufMut};
use model::Timestamp;

use super::{PANE_KEY_PREFIX_BYTES, PaneState, pane_record_bytes, put_pane_key};

const CHUNK_BYTES: usize = 16 << 10;

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct PaneRecords {
    /// Each has whole records, and at least one.
    chunks: Vec<Vec<u8>>,
    count: usize,
    size_bytes: usize,
}

impl PaneRecords {
    /// Without a state, the record is a tombstone.
    pub(crate) fn push(&mut self, start: Timestamp, key: &[u8], state: Option<&PaneState<'_>>) {
        // The overhead of a record in a batch is larger than the two lengths.
        let size_bytes = pane_record_bytes(key, state);
        let chunk = match self.chunks.last_mut() {
            Some(chunk) if chunk.capacity() - chunk.len() >= size_bytes => chunk,
            _ => self.chunks.push_mut(Vec::with_capacity(size_bytes.max(CHUNK_BYTES))),
        };
        for length in [
            PANE_KEY_PREFIX_BYTES + key.len(),
            state.map_or(0, PaneState::size_bytes),
        ] {
            chunk.put_u32(u32::try_from(length).expect("a pane fits into a commit"));
        }
        put_pane_key(chunk, start, key);
        if let Some(state) = state {
            state.put(chunk);
        }
        self.count += 1;
        self.size_bytes += size_bytes;
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The sum of [`pane_record_bytes`].
    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// The keys and values, in the order in which they were added.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.chunks.iter().flat_map(|chunk| {
            let mut rest = &chunk[..];
            std::iter::from_fn(move || {
                let (key_bytes, value_bytes) = (rest.try_get_u32().ok()?, rest.get_u32());
                let (key, value);
                (key, rest) = rest.split_at(key_bytes as usize);
                (value, rest) = rest.split_at(value_bytes as usize);
                Some((key, Some(value).filter(|it| !it.is_empty())))
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use model::Offset;
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;

    use super::*;
    use crate::changelog::{ChangelogRecord, PaneEncoder};

    proptest! {
        #[test]
        fn packed_records_equal_those_that_are_encoded_one_by_one(
            panes in vec(
                (0..1i64 << 60, vec(any::<u8>(), 0..4), option::of((prop_oneof![0..3_usize, 0..2 * CHUNK_BYTES], any::<Option<u32>>()))),
                0..20,
            ),
        ) {
            let (mut packed, mut expected) = (PaneRecords::default(), Vec::new());
            for (millis, key, state) in &panes {
                let (start, accumulator) = (Timestamp::from_millis(*millis), vec![7; state.map_or(0, |it| it.0)]);
                let updated_by = state.and_then(|it| it.1).map(|it| Offset::new(it.into()));
                let state = state.map(|_| PaneState { timestamp: start, updated_by, accumulator: &accumulator });
                packed.push(start, key, state.as_ref());
                expected.push(PaneEncoder::default().record(start, key, state.as_ref()));
            }
            prop_assert!(packed.iter().eq(expected.iter().map(|it| (&it.key[..], it.value.as_deref()))));
            prop_assert_eq!(packed.count(), expected.len());
            prop_assert_eq!(packed.size_bytes(), expected.iter().map(ChangelogRecord::size_bytes).sum::<usize>());
        }
    }
}
