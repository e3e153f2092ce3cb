//! Converts panes, firings and accumulators for the `column-aggregation` export.

use bytes::Bytes;
use plugin::columns::check_length;
use plugin::{ColumnsError, Firing, FiringReason, NULL, Pane};

use crate::bindings::exports::millstream::plugin::column_aggregation::{Firings, Panes};

/// The most bytes of keys and accumulators that the host copies into columns. A larger call uses `aggregation`, whose arguments go
/// straight into the guest's limited memory.
const ARENA_BYTES_MAX: usize = 16 << 20;

/// A key and its accumulator.
type Pair<'a> = (&'a [u8], Option<&'a [u8]>);

pub(crate) fn panes_fit(panes: &[Pane<'_>]) -> bool {
    arena_bytes(panes.iter().map(|it| (it.key, it.accumulator))) <= ARENA_BYTES_MAX
}

pub(crate) fn firings_fit(firings: &[Firing<'_>]) -> bool {
    arena_bytes(firings.iter().map(|it| (it.key, Some(it.accumulator)))) <= ARENA_BYTES_MAX
}

/// Calls `call` with the panes as columns.
pub(crate) fn with_panes<T>(panes: &[Pane<'_>], call: impl FnOnce(Panes<'_>) -> T) -> T {
    let (spans, arena) = pack(panes.iter().map(|it| (it.key, it.accumulator)));
    let windows = Vec::from_iter(
        panes
            .iter()
            .map(|it| [it.window.start.millis(), it.window.end.millis()]),
    );
    call(Panes {
        windows: windows.as_flattened(),
        spans: spans.as_flattened(),
        row_counts: &Vec::from_iter(panes.iter().map(|it| narrow(it.rows.len()))),
        rows: &Vec::from_iter(panes.iter().flat_map(|it| it.rows).copied()),
        each: &Vec::from_iter(panes.iter().map(|it| u8::from(it.each))),
        arena: &arena,
    })
}

/// Calls `call` with the firings as columns.
pub(crate) fn with_firings<T>(firings: &[Firing<'_>], call: impl FnOnce(Firings<'_>) -> T) -> T {
    let (spans, arena) = pack(firings.iter().map(|it| (it.key, Some(it.accumulator))));
    let times = |it: &Firing<'_>| [it.window.start.millis(), it.window.end.millis(), it.timestamp.millis()];
    let reason = |it: &Firing<'_>| match it.reason {
        FiringReason::OnTime => 0,
        FiringReason::Early => 1,
        FiringReason::Late => 2,
    };
    call(Firings {
        times: Vec::from_iter(firings.iter().map(times)).as_flattened(),
        spans: spans.as_flattened(),
        reasons: &Vec::from_iter(firings.iter().map(reason)),
        arena: &arena,
    })
}

/// Copies each accumulator of a reply. A task may keep one for long, and a slice would keep the whole arena with it.
///
/// # Errors
/// If there are not `expected` accumulators, or they do not fill the arena.
pub(crate) fn accumulators(lengths: &[u32], mut arena: &[u8], expected: usize) -> Result<Vec<Bytes>, ColumnsError> {
    check_length("lengths", lengths.len(), expected)?;
    let lengths = lengths.iter().map(|it| *it as usize);
    check_length("arena", arena.len(), lengths.clone().fold(0, usize::saturating_add))?;
    let next = |length| Bytes::copy_from_slice(arena.split_off(..length).expect("the lengths fill the arena"));
    Ok(lengths.map(next).collect())
}

fn arena_bytes<'a>(pairs: impl Iterator<Item = Pair<'a>>) -> usize {
    pairs
        .map(|(key, accumulator)| key.len() + accumulator.map_or(0, <[u8]>::len))
        .sum()
}

/// The spans and the arena of keys and their accumulators.
fn pack<'a>(pairs: impl Iterator<Item = Pair<'a>> + Clone) -> (Vec<[u32; 4]>, Vec<u8>) {
    let mut arena = Vec::with_capacity(arena_bytes(pairs.clone()));
    let mut append = |part: &[u8]| {
        arena.extend_from_slice(part);
        (narrow(arena.len() - part.len()), narrow(part.len()))
    };
    let spans = pairs.map(|(key, accumulator)| {
        let (key, accumulator) = (append(key), accumulator.map_or((0, NULL), &mut append));
        [key.0, key.1, accumulator.0, accumulator.1]
    });
    (spans.collect(), arena)
}

/// A larger list fits into no guest, so the call traps before the guest sees the number.
fn narrow(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use plugin::Window;

    use super::*;

    fn window(start: i64) -> Window {
        let [start, end] = [start, start + 5].map(Timestamp::from_millis);
        Window { start, end }
    }

    #[test]
    fn a_new_pane_differs_from_one_with_an_empty_accumulator() {
        let pane = |start, key, accumulator, rows, each| Pane {
            window: window(start),
            key,
            accumulator,
            rows,
            each,
        };
        let panes = [
            pane(0, b"ab", None, &[0, 2], false),
            pane(10, b"c", Some(b""), &[1], true),
        ];
        with_panes(&panes, |it| {
            assert_eq!(it.windows, [0, 5, 10, 15]);
            assert_eq!((it.spans, it.arena), (&[0, 2, 0, NULL, 2, 1, 3, 0][..], &b"abc"[..]));
            assert_eq!(
                (it.row_counts, it.rows, it.each),
                (&[2, 1][..], &[0, 2, 1][..], &[0, 1][..])
            );
        });
    }

    #[test]
    fn firings_have_the_layout_that_the_interface_describes() {
        let firings = [FiringReason::OnTime, FiringReason::Early, FiringReason::Late].map(|reason| Firing {
            window: window(10),
            key: b"k",
            accumulator: b"42",
            timestamp: Timestamp::from_millis(12),
            reason,
        });
        with_firings(&firings, |it| {
            assert_eq!((it.times, it.reasons), (&[10, 15, 12].repeat(3)[..], &[0, 1, 2][..]));
            assert_eq!((&it.spans[4..8], it.arena), (&[3, 1, 4, 2][..], &b"k42k42k42"[..]));
        });
    }

    #[test]
    fn a_key_counts_towards_the_limit_once_for_each_of_its_windows() {
        let key = &vec![0; ARENA_BYTES_MAX / 2 - 1];
        let panes = [0, 1, 2].map(|start| Pane {
            window: window(start),
            key,
            accumulator: Some(b"1"),
            rows: &[0],
            each: false,
        });
        let firings = [0, 1, 2].map(|start| Firing {
            window: window(start),
            key,
            accumulator: b"1",
            timestamp: Timestamp::from_millis(3),
            reason: FiringReason::Early,
        });
        assert!(panes_fit(&panes[..2]) && !panes_fit(&panes));
        assert!(firings_fit(&firings[..2]) && !firings_fit(&firings));
    }

    #[test]
    fn a_reply_needs_one_length_for_each_accumulator_and_no_spare_bytes() {
        assert_eq!(accumulators(&[2, 0, 1], b"abc", 3).unwrap(), ["ab", "", "c"]);
        for lengths in [&[2, 1][..], &[2, 0, 0], &[2, 0, 2], &[u32::MAX, 1, 3]] {
            assert!(accumulators(lengths, b"abc", 3).is_err(), "{lengths:?}");
        }
    }
}
