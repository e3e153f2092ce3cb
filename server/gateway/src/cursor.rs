//! Encodes a reader's offsets as a short string, used for `next` in JSON responses and for event ids.
//!
//! ```text
//!   5,7,0        partition 0 at offset 5, 1 at 7, 2 at 0
//!   3:9          partition 3 at offset 9
//!   1:4,8,5:0    partition 1 at 4, 2 at 8, 5 at 0
//!   5@2,7@0      partition 0 at 5, where the reader has seen leader epoch 2, and 1 at 7 with epoch 0
//!   5,7~00c0ffee offsets 5 and 7 in the topic whose id has this mark
//! ```
//!
//! An offset without a partition number belongs to the next partition. Clients send the string back unchanged.

use std::collections::BTreeMap;
use std::fmt::Write;

use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};

/// Maximum partitions per read.
pub(crate) const PARTITIONS_MAX: usize = 1000;

/// The next offset of each partition.
pub(crate) type Positions = BTreeMap<PartitionIndex, Offset>;

/// The latest leader epoch seen in each partition, if it is known.
pub(crate) type Epochs = BTreeMap<PartitionIndex, LeaderEpoch>;

/// Tells a topic from an earlier one of the same name. It is shorter than the id, because every event of a stream carries it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TopicMark(u32);

impl TopicMark {
    const SEPARATOR: char = '~';
    const DIGITS: usize = 8;

    /// Topic ids are random, so any four bytes will do.
    pub(crate) fn of(id: TopicId) -> Self {
        let [.., a, b, c, d] = *id.as_bytes();
        TopicMark(u32::from_be_bytes([a, b, c, d]))
    }

    pub(crate) fn append_to(self, cursor: &mut String) {
        let _ = write!(cursor, "{}{:02$x}", Self::SEPARATOR, self.0, Self::DIGITS);
    }

    /// Returns the cursor without its mark, and the mark if it has one. `None` if the mark is malformed.
    pub(crate) fn split_off(cursor: &str) -> Option<(&str, Option<Self>)> {
        let Some((rest, digits)) = cursor.split_once(Self::SEPARATOR) else {
            return Some((cursor, None));
        };
        let is_plain = digits.len() == Self::DIGITS && digits.bytes().all(|it| it.is_ascii_hexdigit());
        let mark = u32::from_str_radix(digits, 16).ok().filter(|_| is_plain)?;
        Some((rest, Some(TopicMark(mark))))
    }
}

pub(crate) fn write(positions: &Positions, epochs: &Epochs) -> String {
    let mut text = String::with_capacity(positions.len() * 8);
    let mut expected = 0;
    for (partition, offset) in positions {
        if !text.is_empty() {
            text.push(',');
        }
        if partition.get() != expected {
            let _ = write!(text, "{partition}:");
        }
        let _ = write!(text, "{offset}");
        if let Some(epoch) = epochs.get(partition) {
            let _ = write!(text, "@{epoch}");
        }
        expected = partition.get().saturating_add(1);
    }
    text
}

/// Returns `None` if the string is not a valid cursor.
pub(crate) fn read(text: &str) -> Option<(Positions, Epochs)> {
    let (mut positions, mut epochs) = (Positions::new(), Epochs::new());
    let mut expected = Some(0);
    for part in text.split(',') {
        let (partition, offset) = match part.split_once(':') {
            Some((partition, offset)) => (number(partition)?, offset),
            None => (expected?, part),
        };
        let partition = i32::try_from(partition).ok()?;
        let index = PartitionIndex::from_wire(partition)?;
        let offset = match offset.split_once('@') {
            Some((offset, epoch)) => {
                epochs.insert(index, LeaderEpoch::from_wire(number(epoch)?.try_into().ok()?)?);
                offset
            }
            None => offset,
        };
        let is_new = positions.insert(index, Offset::from_wire(number(offset)?)?).is_none();
        if !is_new || positions.len() > PARTITIONS_MAX {
            return None;
        }
        expected = partition.checked_add(1).map(i64::from);
    }
    Some((positions, epochs))
}

/// Accepts digits only, without a sign or spaces.
pub(crate) fn number(text: &str) -> Option<i64> {
    let is_plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_plain.then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn positions(rows: &[(i32, i64)]) -> Positions {
        rows.iter()
            .map(|(partition, offset)| (PartitionIndex::new(*partition), Offset::new(*offset)))
            .collect()
    }

    #[test]
    fn epochs_are_optional_in_each_partition() {
        let (positions, epochs) = read("5@2,7,4:0@0").unwrap();
        assert_eq!((positions.len(), epochs.len()), (3, 2));
        assert_eq!(write(&positions, &epochs), "5@2,7,4:0@0");
        for text in ["5@", "@2", "5@-1", "5@1@2", "5@2147483648", "1@2:5"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn positions_survive_their_text() {
        let cases = [
            (positions(&[(0, 5), (1, 7), (2, 0)]), "5,7,0"),
            (positions(&[(3, 9)]), "3:9"),
            (positions(&[(1, 4), (2, 8), (5, 0)]), "1:4,8,5:0"),
            (positions(&[(i32::MAX, i64::MAX)]), "2147483647:9223372036854775807"),
        ];
        for (positions, text) in cases {
            assert_eq!(write(&positions, &Epochs::new()), text);
            assert_eq!(read(text), Some((positions, Epochs::new())));
        }
    }

    #[test]
    fn other_texts_are_refused() {
        let many = vec!["1"; PARTITIONS_MAX + 1].join(",");
        for text in [
            "",
            ",",
            "a",
            "-1",
            "1:",
            ":1",
            "1:2:3",
            "0:1,0:2",
            "+1",
            " 1",
            "9223372036854775808",
            "2147483648:0",
            "2147483647:0,1",
            &many,
        ] {
            assert_eq!(read(text), None, "{text:.40}");
        }
    }
}
