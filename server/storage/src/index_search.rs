//! Searches the index file of a sealed segment.
//!
//! A read costs about the same for one entry as for a block of them. Offsets and times mostly grow evenly, so the entries in one block
//! predict where a key is. The files are not memory-mapped, because a failing disk would then kill the process (docs/decisions/0007).

use std::io;

use crate::disk::File;
use crate::segment::{Wait, fill};

/// The entries in one read. Unit tests need many blocks from few entries.
const BLOCK_SLOTS: usize = if cfg!(test) { 8 } else { 128 };
/// After this many reads the keys are too uneven for predictions, and each further read halves the range.
const PREDICTIONS_MAX: u32 = 4;

/// Finds the last entry whose key is at most `wanted`, and its slot. All-zero slots after the first are not entries. In a corrupt
/// file, the result may be an earlier entry.
pub(crate) fn floor_in_file<const N: usize>(
    file: &impl File,
    wait: Wait,
    key: impl Fn([u8; N]) -> i64,
    wanted: i64,
) -> io::Result<Option<(u64, [u8; N])>> {
    let read = |start, block: &mut [[u8; N]]| fill(file, block.as_flattened_mut(), start * N as u64, wait);
    floor(file.size_bytes()? / N as u64, read, key, wanted)
}

fn floor<const N: usize>(
    slots: u64,
    mut read: impl FnMut(u64, &mut [[u8; N]]) -> io::Result<()>,
    key: impl Fn([u8; N]) -> i64,
    wanted: i64,
) -> io::Result<Option<(u64, [u8; N])>> {
    let (mut low, mut high, mut best) = (0, slots, None);
    let (mut buffer, mut predicted, mut reads) = ([[0; N]; BLOCK_SLOTS], None, 0);
    while low < high {
        let count = (high - low).min(BLOCK_SLOTS as u64);
        let middle: u64 = predicted.unwrap_or(low.midpoint(high));
        let start = middle.saturating_sub(count / 2).clamp(low, high - count);
        let block = &mut buffer[..count as usize];
        read(start, block)?;
        reads += 1;
        // Bisect what the block has of the range.
        let (mut from, mut to) = (start, start + count);
        while from < to {
            let slot = from.midpoint(to);
            let entry = block[(slot - start) as usize];
            if (slot == 0 || entry != [0; N]) && key(entry) <= wanted {
                (from, low, best) = (slot + 1, slot + 1, Some((slot, entry)));
            } else {
                (to, high) = (slot, slot);
            }
        }
        let [first, last] = [block[0], block[block.len() - 1]].map(|it| key(it) as f64);
        let distance = (wanted as f64 - first) / (last - first) * (count - 1) as f64;
        // The conversion saturates.
        predicted = (reads <= PREDICTIONS_MAX && first < last).then_some((start as f64 + distance) as u64);
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// The slot that was found, and the number of reads.
    fn search(keys: &[i64], wanted: i64) -> (Option<usize>, u32) {
        let mut reads = 0;
        let read = |start, block: &mut [[u8; 8]]| {
            reads += 1;
            for (at, slot) in (start as usize..).zip(block) {
                *slot = keys[at].to_be_bytes();
            }
            Ok(())
        };
        let found = floor(keys.len() as u64, read, i64::from_be_bytes, wanted).unwrap();
        assert!(found.is_none_or(|(slot, entry)| entry == keys[slot as usize].to_be_bytes()));
        (found.map(|(slot, _)| slot as usize), reads)
    }

    #[test]
    fn even_keys_take_two_reads() {
        let keys = Vec::from_iter((0..10_000).map(|it| it * 7));
        for wanted in 0..70_000 {
            let (found, reads) = search(&keys, wanted);
            assert!(
                found == Some(wanted as usize / 7) && reads <= 2,
                "{wanted}: {found:?}, {reads}"
            );
        }
        assert_eq!(
            [search(&keys, -1), search(&keys, i64::MAX)],
            [(None, 2), (Some(9_999), 2)]
        );
    }

    proptest! {
        #[test]
        fn uneven_keys_and_unused_slots_take_few_more_reads_than_a_bisection(gaps in vec(0..40u32, 1..300), unused in 0..200usize) {
            let keys = Vec::from_iter(gaps.iter().scan(-1, |key, bits| { *key += 1i64 << bits; Some(*key) }));
            let file = [keys.clone(), vec![0; unused]].concat();
            for wanted in keys.iter().flat_map(|it| [it - 1, *it]) {
                let (found, reads) = search(&file, wanted);
                prop_assert_eq!(found, keys.partition_point(|it| *it <= wanted).checked_sub(1));
                prop_assert!(reads <= PREDICTIONS_MAX + 7);
            }
        }

        #[test]
        fn a_corrupt_file_never_gives_a_later_key(keys in vec(any::<i64>(), 0..100), wanted: i64) {
            prop_assert!(search(&keys, wanted).0.is_none_or(|slot| keys[slot] <= wanted));
        }
    }
}
