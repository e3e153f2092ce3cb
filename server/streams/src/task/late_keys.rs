//! Notices a key whose records are all late. Its results are then wholly wrong, however small its share of the input is.
//!
//! It is only a warning sign. Keys share a small table, and a restored task starts with an empty one.

use deployment::tally::rank;

const SLOTS: usize = 256;
/// This many late rows in a row are no accident.
const RUN_MIN: u16 = 10;

/// It is allocated at the first late row.
#[derive(Default)]
pub(super) struct LateKeys(Vec<Run>);

#[derive(Clone, Copy, Default)]
struct Run {
    hash: u32,
    length: u16,
    /// The late rows of other keys since the last one of this key. Many late keys would otherwise displace each other for ever.
    passed: u8,
}

impl LateKeys {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns how many rows have just turned out to be part of a long run.
    pub(super) fn note(&mut self, input: u32, key: &[u8], is_late: bool) -> u64 {
        self.0.resize(SLOTS, Run::default());
        let hash = rank(key) ^ input;
        let run = &mut self.0[hash as usize % SLOTS];
        let length = if run.hash == hash { run.length } else { 0 };
        match is_late {
            false if length > 0 => *run = Run::default(),
            false => {}
            true if length != run.length && run.passed < u8::MAX => run.passed += 1,
            true => {
                let length = length.saturating_add(1);
                *run = Run {
                    hash,
                    length,
                    passed: 0,
                };
                return if length == RUN_MIN {
                    RUN_MIN.into()
                } else {
                    (length > RUN_MIN).into()
                };
            }
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_in_time_ends_the_run_of_its_key_only() {
        let mut keys = LateKeys::default();
        let mut late = |count| {
            Vec::from_iter((0..count).map(|_| keys.note(0, b"a", true)))
                .iter()
                .sum::<u64>()
        };
        assert_eq!([late(9), late(1), late(2)], [0, 10, 2]);
        keys.note(1, b"a", false);
        keys.note(0, b"b", false);
        assert_eq!(keys.note(0, b"a", true), 1);
        keys.note(0, b"a", false);
        assert_eq!(keys.note(0, b"a", true), 0);
    }

    #[test]
    fn many_late_keys_are_found_after_many_stragglers() {
        let mut keys = LateKeys::default();
        let mut late = |key: String| keys.note(0, key.as_bytes(), true);
        assert_eq!((0..100_000).map(|it| late(format!("order-{it}"))).sum::<u64>(), 0);
        assert!((0..100_000).any(|it| late(format!("sensor-{}", it % 5_000)) > 0));
    }
}
