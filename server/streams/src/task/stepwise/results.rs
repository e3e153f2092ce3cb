//! The results that a pattern has asked for. The plugin computes them at the end of the call, and they keep their order.

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp};
use plugin::schemas::SCHEMA_HEADER;
use plugin::{Batch, BatchBuilder, Firing, FiringReason, Header, NULL, Output, OutputBounds, Trap, TrapKind, Window};

use super::call::Call;
use crate::task::fire::fire;
use crate::task::operator::Plugin;
use crate::task::row_parts::{header_bytes, reasons};
use crate::task::setback::Setback;
use crate::task::{DeadLetter, DeadLetterSource, ResultRow};

/// One side of a match.
#[derive(Clone)]
pub(super) struct Side {
    pub value: Bytes,
    pub time: i64,
}

/// Two rows that belong together, or one that has no partner.
pub(super) struct Match {
    pub key: Option<Bytes>,
    /// Left and right.
    pub sides: [Option<Side>; 2],
    pub time: i64,
    /// The input of the row that the match is made for, and that row's headers.
    pub input: u32,
    pub headers: Vec<Header>,
    /// What the row is if the match fails.
    pub source: DeadLetterSource,
}

#[derive(Default)]
pub(super) struct Pending {
    /// Each result that needs no plugin, and a placeholder for each that does.
    rows: Vec<ResultRow>,
    /// The indexes of windows to fire. The placeholder's value is the accumulator.
    firings: Vec<(usize, FiringReason)>,
    matches: Vec<(usize, Match)>,
    pub size_bytes: usize,
}

impl Pending {
    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }
}

impl Call<'_> {
    /// Adds a result as it is.
    pub(super) fn send(&mut self, key: Option<Bytes>, value: Option<Bytes>, time: i64) -> &mut ResultRow {
        self.pending.size_bytes += key.as_ref().map_or(0, Bytes::len) + value.as_ref().map_or(0, Bytes::len);
        self.pending.rows.push_mut(ResultRow {
            output: 0,
            partition: None,
            timestamp: Timestamp::from_millis(time),
            key,
            value,
            window: None,
            headers: Vec::new(),
            input: self.cause.map_or(0, |(input, _)| input),
            cause: self.cause.map(|(_, offset)| offset),
            due: self.timer,
        })
    }

    /// Asks for the result of a window whose end is inclusive.
    pub(super) fn fire(&mut self, key: &[u8], window: Window, accumulator: Bytes, time: i64, is_final: bool) {
        let reason = match (is_final, self.stream_time() <= window.end.millis()) {
            (true, _) => FiringReason::OnTime,
            (false, true) => FiringReason::Early,
            (false, false) => FiringReason::Late,
        };
        self.pending.firings.push((self.pending.len(), reason));
        self.send(Some(Bytes::copy_from_slice(key)), Some(accumulator), time)
            .window = Some(window);
    }

    pub(super) fn join(&mut self, pair: Match) {
        let values = pair.sides.iter().flatten().map(|side| side.value.len());
        self.pending.size_bytes += values.sum::<usize>() + header_bytes(&pair.headers);
        self.send(pair.key.clone(), None, pair.time);
        self.pending.matches.push((self.pending.len() - 1, pair));
    }

    /// Turns the results that the plugin would compute into dead letters.
    pub(super) fn give_up_pending(&mut self, reason: &str) {
        let Pending {
            rows, firings, matches, ..
        } = std::mem::take(&mut self.pending);
        for (at, _) in firings {
            let row = &rows[at];
            self.outcome.bury(DeadLetter {
                input: 0,
                source: row
                    .window
                    .map_or(DeadLetterSource::Result(None), DeadLetterSource::Window),
                key: row.key.clone(),
                value: row.value.clone(),
                headers: Vec::new(),
                timestamp: row.timestamp,
                reason: reason.to_owned(),
            });
        }
        for (_, pair) in matches {
            self.bury_match(&pair, reason.to_owned());
        }
    }

    /// The count of stream rows that have no partner, with or without a key. A pipeline passes on a row without one only
    /// if that is no mistake.
    pub(super) fn alone(&mut self, has_key: bool) -> &mut u64 {
        if has_key || self.core.stage.is_some() {
            &mut self.outcome.unused.unmatched
        } else {
            &mut self.outcome.unused.without_key
        }
    }

    /// A row that becomes a dead letter counts only as rejected.
    fn bury_match(&mut self, pair: &Match, reason: String) {
        if matches!(pair.source, DeadLetterSource::Row(_)) && pair.sides[1].is_none() {
            *self.alone(pair.key.is_some()) -= 1;
        }

        // The stage unmarks the letters of rows, but cannot tell a match from the result of a later step.
        let mut letter = pair.letter(reason);
        if self.core.options.has_marked_rows() && !matches!(letter.source, DeadLetterSource::Row(_)) {
            letter.unmark();
        }
        self.outcome.bury(letter);
    }

    /// A row's key, value and headers are repeated for each of its partners, so the sum needs a limit.
    pub(super) fn check_pending(&self) -> Result<(), Setback> {
        let limit = self.core.options.limits.call_bytes.saturating_mul(2);
        match self.pending.size_bytes > limit {
            true => Err(Setback::TooLarge(format!(
                "the record's results need more than {limit} bytes"
            ))),
            false => Ok(()),
        }
    }

    pub(super) fn compute_results(&mut self) -> Result<(), Setback> {
        self.check_pending()?;
        let Pending {
            rows, firings, matches, ..
        } = std::mem::take(&mut self.pending);
        let mut computed = match self.plugin {
            Plugin::Aggregator(_) => self.fire_windows(&rows, &firings)?,
            _ => self.join_matches(&rows, &matches)?,
        };
        let mut is_placeholder = vec![false; rows.len()];
        for at in firings
            .iter()
            .map(|(at, _)| *at)
            .chain(matches.iter().map(|(at, _)| *at))
        {
            is_placeholder[at] = true;
        }
        computed.extend(rows.into_iter().enumerate().filter(|(at, _)| !is_placeholder[*at]));
        computed.sort_by_key(|(at, _)| *at);
        self.outcome.results = computed.into_iter().map(|(_, row)| row).collect();
        Ok(())
    }

    /// Returns each result with the index of its placeholder.
    fn fire_windows(
        &mut self,
        rows: &[ResultRow],
        due: &[(usize, FiringReason)],
    ) -> Result<Vec<(usize, ResultRow)>, Setback> {
        let (Plugin::Aggregator(aggregator), false) = (&mut self.plugin, due.is_empty()) else {
            return Ok(Vec::new());
        };
        let firing = |&(at, reason): &(usize, FiringReason)| Firing {
            window: rows[at].window.expect("a firing has a window"),
            key: rows[at].key.as_deref().unwrap_or_default(),
            accumulator: rows[at].value.as_deref().unwrap_or_default(),
            timestamp: rows[at].timestamp,
            reason,
        };
        let firings: Vec<_> = due.iter().map(firing).collect();
        self.core.calls.guest_calls += 1;
        let cause = |origin: usize| rows[due[origin].0].cause;
        let (results, origins) = fire(
            aggregator.as_mut(),
            &self.core.options,
            &firings,
            cause,
            &mut self.outcome,
        )?;
        Ok(origins.into_iter().map(|origin| due[origin].0).zip(results).collect())
    }

    /// Returns each result with the index of its placeholder.
    fn join_matches(&mut self, rows: &[ResultRow], due: &[(usize, Match)]) -> Result<Vec<(usize, ResultRow)>, Setback> {
        let (Plugin::Joiner(joiner), false) = (&mut self.plugin, due.is_empty()) else {
            return Ok(Vec::new());
        };
        let mut indexes = vec![[NULL; 2]; due.len()];
        let partition = self.core.options.partition;
        let (left, right) = (
            side_batch(0, partition, due, &mut indexes)?,
            side_batch(1, partition, due, &mut indexes)?,
        );
        let origins = u32::try_from(due.len()).expect("matches are bounded by the limits");
        let mut output = Output::new(OutputBounds {
            outputs: self.core.options.outputs,
            origins,
        });
        self.core.calls.guest_calls += 1;
        let rejections = joiner.join(&left, &right, &indexes, &mut output)?;
        plugin::keying::check_rejections(&rejections, due.len())?;
        let (rejected, emitted) = (reasons(&rejections), output.into_rows());
        let is_one_each = emitted.len() == due.len() && emitted.iter().all(|row| row.origin.is_none());
        let mut results = Vec::with_capacity(emitted.len());
        for (index, row) in emitted.into_iter().enumerate() {
            let origin = row
                .origin
                .map(|origin| origin as usize)
                .or(is_one_each.then_some(index));
            let unknown = || {
                Trap::new(
                    TrapKind::BadReply,
                    "the plugin emitted a result without identifying its match (`origin`)",
                )
            };
            let origin = origin.ok_or_else(unknown)?;
            let (at, pair) = &due[origin];
            if !rejected.contains_key(&origin) {
                // A pair is a new value, which the schema of its row does not describe.
                let inherited = pair.headers.iter().filter(|it| it.name != SCHEMA_HEADER);
                let result = ResultRow {
                    output: row.output,
                    partition: row.partition,
                    timestamp: row.timestamp.unwrap_or(rows[*at].timestamp),
                    key: row.key,
                    value: row.value,
                    headers: inherited.cloned().chain(row.headers).collect(),
                    ..rows[*at].clone()
                };
                results.push((*at, result));
            }
        }
        for (origin, reason) in rejected {
            self.bury_match(&due[origin].1, reason);
        }
        Ok(results)
    }
}

impl Match {
    fn letter(&self, reason: String) -> DeadLetter {
        let side = self.sides[self.input as usize].as_ref();
        DeadLetter {
            input: self.input,
            source: self.source,
            key: self.key.clone(),
            value: side.map(|side| side.value.clone()),
            headers: self.headers.clone(),
            timestamp: Timestamp::from_millis(side.map_or(self.time, |side| side.time)),
            reason,
        }
    }
}

/// The rows of one side, numbered from 0. Records the row of each match in `indexes`.
fn side_batch(
    input: u32,
    partition: PartitionIndex,
    matches: &[(usize, Match)],
    indexes: &mut [[u32; 2]],
) -> Result<Batch, Setback> {
    let mut builder = BatchBuilder::new(input, partition, Offset::ZERO);
    let size = |(_, pair): &(usize, Match)| {
        Some(pair.sides[input as usize].as_ref()?.value.len() + pair.key.as_ref().map_or(0, Bytes::len))
    };
    builder.reserve(matches.len(), matches.iter().filter_map(size).sum());
    for ((_, pair), indexes) in matches.iter().zip(indexes) {
        let Some(side) = &pair.sides[input as usize] else {
            continue;
        };
        let index = u32::try_from(builder.len()).expect("a batch's rows are bounded");
        let headers = pair.headers.iter().filter(|_| pair.input == input);
        let headers = headers.map(|header| (header.name.as_bytes(), header.value.as_deref()));
        let (offset, time) = (Offset::new(index.into()), Timestamp::from_millis(side.time));
        let pushed = builder.push(offset, time, pair.key.as_deref(), Some(&side.value), headers);
        pushed.map_err(|_| Setback::TooLarge("the record has too many partners".to_owned()))?;
        indexes[input as usize] = index;
    }
    Ok(builder.finish())
}
