//! Splits a batch into bounded plugin calls and isolates items that cause a trap.

use std::ops::Range;
use std::time::{Duration, Instant};

use plugin::serde::check_items;
use plugin::{Trap, TrapKind};

/// Maximum items per call. A call has a 10 ms deadline.
const CALL_ITEMS_MAX: usize = 1024;
/// Maximum bytes per call. A single item may exceed it.
const CALL_BYTES_MAX: usize = 256 * 1024;
/// After this many items of a batch have trapped, the remaining ones are skipped.
const TRAPPED_MAX: usize = 1_000;
/// They are also skipped once calls that trap have taken this long. Such a call includes the restart after the last one.
const TRAPS_TIME_MAX: Duration = Duration::from_secs(20);
/// And once the answers are this much larger than all items. The instance's memory bounds the answers of one call.
const GROWTH_BYTES_MAX: usize = 64 << 20;

/// The reason an item failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ItemError {
    #[error("rejected by the plugin: {0}")]
    Refused(String),
    #[error("the plugin trapped: {0}")]
    Trapped(String),
    #[error("skipped because the plugin trapped too often or returned too much in this batch")]
    NotTried,
}

/// Calls the plugin for all items and returns the results in order. `sizes` holds the size of each item.
///
/// # Errors
/// If an instance does not start or reach the schema registry, for which no item is to blame.
pub(super) fn in_parts<T>(
    sizes: &[usize],
    answer_bytes: fn(&T) -> usize,
    mut call: impl FnMut(Range<usize>) -> Result<Vec<Result<T, String>>, Trap>,
) -> Result<Vec<Result<T, ItemError>>, Trap> {
    let mut answers = Vec::with_capacity(sizes.len());
    // A stack: the next part is at the end.
    let mut waiting = cut(sizes);
    waiting.reverse();
    let mut room_bytes = sizes.iter().sum::<usize>() + GROWTH_BYTES_MAX;
    let mut trapped = 0;
    let mut traps_time = Duration::ZERO;
    // A busy machine can cause a timeout, so an isolated item is retried once.
    let mut has_second_chance = true;
    while let Some(part) = waiting.pop() {
        if trapped == TRAPPED_MAX || traps_time > TRAPS_TIME_MAX || room_bytes == 0 {
            answers.extend(part.map(|_| Err(ItemError::NotTried)));
            continue;
        }
        let started = Instant::now();
        let answered = call(part.clone()).and_then(|answered| {
            check_items(answered.len(), part.len())?;
            Ok(answered)
        });
        match answered {
            Ok(answered) => {
                for answer in answered {
                    room_bytes = room_bytes.saturating_sub(answer.as_ref().map_or_else(String::len, answer_bytes));
                    answers.push(answer.map_err(ItemError::Refused));
                }
            }
            Err(trap) if trap.kind == TrapKind::Start => return Err(trap),
            Err(trap) => {
                traps_time += started.elapsed();
                if part.len() > 1 {
                    let middle = part.start + part.len() / 2;
                    waiting.push(middle..part.end);
                    waiting.push(part.start..middle);
                } else if trap.kind.is_transient() && has_second_chance {
                    has_second_chance = false;
                    waiting.push(part);
                    continue;
                } else {
                    trapped += 1;
                    answers.push(Err(ItemError::Trapped(trap.reason)));
                }
            }
        }
        has_second_chance = true;
    }
    Ok(answers)
}

fn cut(sizes: &[usize]) -> Vec<Range<usize>> {
    let mut parts = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (item, size) in sizes.iter().enumerate() {
        let is_full = item - start == CALL_ITEMS_MAX || bytes + size > CALL_BYTES_MAX;
        if is_full && item > start {
            parts.push(start..item);
            (start, bytes) = (item, 0);
        }
        bytes += size;
    }
    if start < sizes.len() {
        parts.push(start..sizes.len());
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trap(kind: TrapKind) -> Trap {
        Trap::new(kind, "broken")
    }

    fn serve(items: Range<usize>) -> Vec<Result<usize, String>> {
        items.map(Ok).collect()
    }

    #[test]
    fn parts_hold_every_item_once_and_no_part_is_too_large() {
        let sizes = [vec![10; 3000], vec![CALL_BYTES_MAX + 1, 0, CALL_BYTES_MAX, 1]].concat();
        let parts = cut(&sizes);
        let joined: Vec<usize> = parts.iter().cloned().flatten().collect();
        assert_eq!(joined, (0..sizes.len()).collect::<Vec<_>>());
        for part in &parts {
            let bytes: usize = sizes[part.clone()].iter().sum();
            assert!(
                part.len() <= CALL_ITEMS_MAX && (bytes <= CALL_BYTES_MAX || part.len() == 1),
                "{part:?}"
            );
        }
        assert!(cut(&[]).is_empty());
    }

    #[test]
    fn the_item_that_breaks_the_plugin_is_found_and_the_others_are_served() {
        let sizes = vec![1; 1500];
        let mut calls = 0;
        let answers = in_parts(
            &sizes,
            |_| 0,
            |part| {
                calls += 1;
                if part.contains(&700) {
                    Err(trap(TrapKind::Fault))
                } else {
                    Ok(serve(part))
                }
            },
        )
        .unwrap();
        for (item, answer) in answers.iter().enumerate() {
            match item {
                700 => assert_eq!(*answer, Err(ItemError::Trapped("broken".into()))),
                _ => assert_eq!(*answer, Ok(item)),
            }
        }
        assert!(calls < 30, "{calls}");
    }

    #[test]
    fn a_plugin_that_always_breaks_is_not_called_for_ever() {
        let mut calls = 0;
        let answers = in_parts::<usize>(
            &vec![1; 20_000],
            |_| 0,
            |_| {
                calls += 1;
                Err(trap(TrapKind::Fault))
            },
        )
        .unwrap();
        assert!(calls < 3 * TRAPPED_MAX, "{calls}");
        assert_eq!(answers[TRAPPED_MAX - 1], Err(ItemError::Trapped("broken".into())));
        assert_eq!(answers[19_999], Err(ItemError::NotTried));
    }

    #[test]
    fn an_interrupted_item_is_tried_once_more_alone() {
        let mut calls = 0;
        let answers = in_parts(
            &[1],
            |_| 0,
            |part| {
                calls += 1;
                if calls == 1 {
                    Err(trap(TrapKind::Interrupted))
                } else {
                    Ok(serve(part))
                }
            },
        )
        .unwrap();
        assert_eq!((answers, calls), (vec![Ok(0)], 2));
        let mut calls = 0;
        let answers = in_parts::<usize>(
            &[1],
            |_| 0,
            |_| {
                calls += 1;
                Err(trap(TrapKind::Interrupted))
            },
        )
        .unwrap();
        assert_eq!((answers, calls), (vec![Err(ItemError::Trapped("broken".into()))], 2));
    }

    #[test]
    fn a_reply_with_too_few_items_is_an_error() {
        let answers = in_parts(
            &[1, 1],
            |_| 0,
            |part| {
                let mut answers = serve(part);
                if answers.len() > 1 {
                    answers.pop();
                }
                Ok(answers)
            },
        )
        .unwrap();
        assert_eq!(answers, [Ok(0), Ok(1)]);
    }

    #[test]
    fn a_failed_start_blames_no_item() {
        let answers = in_parts::<usize>(&[1, 1], |_| 0, |_| Err(trap(TrapKind::Start)));
        assert_eq!(answers.unwrap_err().kind, TrapKind::Start);
    }

    #[test]
    fn items_are_skipped_once_the_answers_are_too_large() {
        let answers = in_parts::<usize>(&[CALL_BYTES_MAX; 3], |_| GROWTH_BYTES_MAX, |part| Ok(serve(part)));
        assert_eq!(answers.unwrap(), [Ok(0), Ok(1), Err(ItemError::NotTried)]);
    }
}
