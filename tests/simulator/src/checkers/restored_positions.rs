//! The processor can go on from a whole point. No position is ahead of the input, neither its results nor its state are ahead of the
//! other, and the input that it has yet to process is not deleted.

use std::collections::BTreeMap;

use model::{Offset, PartitionIndex};

use super::restored_log::RestoredLog;
use crate::batches::Record;
use crate::scenario::GROUPS_PARTITION;
use crate::transactions::PROCESSOR;
use crate::transactions::processor::{CHANGELOG, Count, INPUT};

/// The version and the length of the group id in the key of a committed offset.
const GROUP_ID_START: usize = 4;
/// The version in its value.
const OFFSET_START: usize = 2;

/// The furthest position that a log has.
struct Position {
    visible: Offset,
    /// Including the transactions that have no marker yet.
    written: Offset,
}

pub(super) fn check(logs: &BTreeMap<PartitionIndex, RestoredLog>) {
    let (Some(input), Some(changelog), Some(groups)) =
        (logs.get(&INPUT), logs.get(&CHANGELOG), logs.get(&GROUPS_PARTITION))
    else {
        return;
    };
    let results = Position::in_log(input, counted_position);
    let state = Position::in_log(changelog, counted_position);
    let group = Position::in_log(groups, committed_position);

    let all = [("results", &results), ("state", &state), ("group offset", &group)];
    for (name, position) in all {
        assert!(
            position.written <= input.stable,
            "a point has the processor's {name} ahead of its input"
        );
        for (other_name, other) in all {
            assert!(
                position.visible <= other.written,
                "a point has the processor's {name} ahead of its {other_name}"
            );
        }
    }

    // Only runs with a processor keep its input.
    assert!(
        state.written == Offset::ZERO || input.start <= state.written.min(results.visible),
        "a point lacks input that the processor needs"
    );
}

impl Position {
    fn in_log(log: &RestoredLog, position_of: fn(&Record) -> Option<Offset>) -> Self {
        let furthest = |records: &[Record]| records.iter().filter_map(position_of).max().unwrap_or_default();
        let visible = furthest(&log.visible);
        Position {
            visible,
            written: visible.max(furthest(&log.unstable)),
        }
    }
}

fn counted_position(record: &Record) -> Option<Offset> {
    Count::of(record).map(|count| count.position)
}

fn committed_position(record: &Record) -> Option<Offset> {
    let group_id = record.key.as_ref()?.get(GROUP_ID_START..)?;
    let offset = record.value.as_ref()?.get(OFFSET_START..)?.first_chunk()?;
    group_id
        .starts_with(PROCESSOR.as_bytes())
        .then(|| Offset::new(i64::from_be_bytes(*offset)))
}
