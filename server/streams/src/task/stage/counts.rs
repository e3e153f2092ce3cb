//! The counts of a stage's steps. A step without state receives what the one before has passed, so only the exceptions are kept.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use deployment::stage::{Action, CountChange, Fate, Stage, StateStep, Step, StepCounts};
use deployment::tally::RecordCounts;
use model::checksum::crc32c;

/// The first number of the stored counts. Those in another format are not restored.
const FORMAT: u32 = 1;

#[derive(Clone)]
pub(super) struct Counts {
    pub before: ListCounts,
    pub state: Option<StepCounts>,
    pub after: ListCounts,
    /// Whether the file has the step with state.
    is_state_written: bool,
}

#[derive(Clone)]
pub(super) struct ListCounts {
    pub entered: u64,
    /// The rows that have entered, and were rejected for their time before the first step.
    turned_away: u64,
    steps: Vec<Exceptions>,
}

#[derive(Clone, Copy, Default)]
struct Exceptions {
    index: u16,
    /// A checksum of the step's kind, by which it finds its counts after an edit.
    kind: u32,
    dropped: u64,
    routed: u64,
    rejected: u64,
    added: u64,
}

impl Counts {
    pub(super) fn new(stage: &Stage) -> Self {
        let state = stage.state.as_ref().map(|state| StepCounts {
            index: state.index,
            ..StepCounts::default()
        });
        Counts {
            before: ListCounts::new(&stage.before),
            state,
            after: ListCounts::new(&stage.after),
            is_state_written: stage.state.as_ref().is_some_and(StateStep::is_written),
        }
    }

    /// One entry for each step of the file. The first also counts the records that are rejected for their time.
    pub(super) fn show(&self) -> Vec<StepCounts> {
        let mut shown = self.before.show();
        if let Some(StepCounts { index, rejected, .. }) = self.state.filter(|_| !self.is_state_written) {
            // What it passes on are the records of the step before it.
            shown.extend((rejected > 0).then_some(StepCounts {
                index,
                rejected,
                ..StepCounts::default()
            }));
        } else if let Some(mut state) = self.state {
            if let Some(preparing) = shown.pop_if(|it| it.index == state.index) {
                state.received = preparing.received;
                state.dropped += preparing.dropped;
                state.rejected += preparing.rejected;
            }
            shown.push(state);
        }
        shown.extend(self.after.show());
        if let Some(first) = shown.first_mut() {
            first.received += self.before.turned_away;
            first.rejected += self.before.turned_away;
        }
        shown
    }

    /// Counts results that could not be written as rejected by the step that has sent them. `outputs` has one entry for each.
    pub(super) fn reject_results(&mut self, stage: &Stage, outputs: &[u32]) {
        for &output in outputs {
            let ends_with_state = output == 0 && stage.after.is_empty();
            if let Some(state) = self.state.as_mut().filter(|_| ends_with_state) {
                (state.passed, state.rejected) = (state.passed.saturating_sub(1), state.rejected + 1);
                self.after.entered = self.after.entered.saturating_sub(1);
                continue;
            }
            // Several steps may route to one topic, and a result does not say which of them has.
            let has_sent = |(counts, step): &(&mut Exceptions, &Step)| match &step.action {
                Action::Route(branches) if output > 0 => {
                    counts.routed > 0 && branches.iter().any(|it| it.output == output)
                }
                _ => output == 0,
            };
            let all = self.before.steps.iter_mut().chain(&mut self.after.steps);
            if let Some((counts, _)) = all.zip(stage.steps()).filter(has_sent).last() {
                counts.routed -= u64::from(output > 0);
                counts.rejected += 1;
            }
        }
    }

    pub(super) fn put(&self, bytes: &mut BytesMut) {
        bytes.put_u32(FORMAT);
        self.before.put(bytes);
        self.after.put(bytes);
        for number in self
            .state
            .iter()
            .flat_map(|it| [it.received, it.passed, it.dropped, it.rejected, it.late])
        {
            bytes.put_u64(number);
        }
    }

    /// `None` if the bytes are malformed.
    pub(super) fn restore(&mut self, mut bytes: &[u8]) -> Option<()> {
        if bytes.try_get_u32().ok()? != FORMAT {
            return Some(());
        }
        self.before.restore(&mut bytes)?;
        self.after.restore(&mut bytes)?;
        if let Some(it) = &mut self.state {
            [it.received, it.passed, it.dropped, it.rejected, it.late] = read_numbers(&mut bytes)?;
        }
        Some(())
    }
}

/// Like [`Counts::reject_results`], for the counts at the end of a progress record that this task has encoded.
pub(in crate::task) fn with_rejected_results(encoded: &[u8], stage: &Stage, outputs: &[u32]) -> Bytes {
    let (mut counts, mut bytes) = (Counts::new(stage), BytesMut::new());
    // The steps alone decide the size.
    counts.put(&mut bytes);
    let (cursor, stored) = encoded.split_at(encoded.len() - bytes.len());
    counts.restore(stored).expect("the task has just encoded its counts");
    counts.reject_results(stage, outputs);
    bytes = cursor.into();
    counts.put(&mut bytes);
    bytes.freeze()
}

/// Counts each row once, so that a lookup which always matches does not hide one that never does.
pub(super) fn count_lookups(changes: &[CountChange], counts: &mut RecordCounts) {
    for of_row in changes.chunk_by(|one, next| one.row == next.row) {
        let has = |fate: Fate| of_row.iter().any(|change| change.fate == fate);
        let is_missed = has(Fate::Unmatched);

        counts.looked_up += u64::from(is_missed || has(Fate::Matched));
        counts.missed += u64::from(is_missed);
    }
}

fn read_numbers<const N: usize>(bytes: &mut &[u8]) -> Option<[u64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = bytes.try_get_u64().ok()?;
    }
    Some(numbers)
}

impl ListCounts {
    fn new(steps: &[Step]) -> Self {
        let exceptions = |step: &Step| Exceptions {
            index: step.index,
            kind: crc32c(step.action.kind().as_bytes()),
            ..Exceptions::default()
        };
        ListCounts {
            entered: 0,
            turned_away: 0,
            steps: steps.iter().map(exceptions).collect(),
        }
    }

    fn put(&self, bytes: &mut BytesMut) {
        let steps = self.steps.iter();
        let steps = steps.flat_map(|it| [it.kind.into(), it.dropped, it.routed, it.rejected, it.added]);
        for number in [self.entered, self.turned_away, self.steps.len() as u64]
            .into_iter()
            .chain(steps)
        {
            bytes.put_u64(number);
        }
    }

    /// The counts go on after an edit, so that they still fit those of other stages and the output. A new step has passed all earlier
    /// records. Those that a removed step took out no longer count as having entered.
    fn restore(&mut self, bytes: &mut &[u8]) -> Option<()> {
        let [entered, turned_away, count] = read_numbers(bytes)?;
        (self.entered, self.turned_away) = (entered, turned_away);
        let mut rest = &mut self.steps[..];
        for _ in 0..count {
            let [kind, dropped, routed, rejected, added] = read_numbers(bytes)?;
            let Some(at) = rest.iter().position(|it| u64::from(it.kind) == kind) else {
                let taken_out = dropped.saturating_add(routed).saturating_add(rejected);
                self.entered = self.entered.saturating_add(added).saturating_sub(taken_out);
                continue;
            };
            let it = &mut rest[at];
            [it.dropped, it.routed, it.rejected, it.added] = [dropped, routed, rejected, added];
            rest = &mut rest[at + 1..];
        }
        Some(())
    }

    #[inline]
    pub(super) fn note(&mut self, change: CountChange) {
        let Some(step) = self.steps.iter_mut().find(|it| Some(it.index) == change.step) else {
            self.turned_away += u64::from(change.fate == Fate::Rejected);
            return;
        };
        match change.fate {
            Fate::Dropped => step.dropped += 1,
            Fate::Routed => step.routed += 1,
            Fate::Rejected => step.rejected += 1,
            Fate::Added(count) => step.added += u64::from(count),
            Fate::Matched | Fate::Unmatched => {}
        }
    }

    fn show(&self) -> Vec<StepCounts> {
        let mut flowing = self.entered.saturating_sub(self.turned_away);
        let show = |step: &Exceptions| {
            let received = flowing;
            flowing = (received + step.added).saturating_sub(step.dropped + step.routed + step.rejected);
            StepCounts {
                index: step.index,
                received,
                passed: flowing,
                dropped: step.dropped,
                routed: step.routed,
                rejected: step.rejected,
                late: 0,
            }
        };
        self.steps.iter().map(show).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(kinds: &str) -> ListCounts {
        let action = |kind| match kind {
            'f' => Action::Filter(String::new()),
            _ => Action::Remove(Vec::new()),
        };
        let steps = (0..).zip(kinds.chars().map(action));
        ListCounts::new(&Vec::from_iter(steps.map(|(index, action)| Step { index, action })))
    }

    #[test]
    fn a_refused_result_counts_as_rejected_in_a_progress_record_that_is_already_encoded() {
        let stage = Stage {
            pipeline: "p".into(),
            source: deployment::stage::Source::Topic { time: None },
            before: vec![Step {
                index: 0,
                action: Action::Filter(String::new()),
            }],
            state: None,
            after: Vec::new(),
            writes_as: None,
            stores_typed_keys: false,
            ignores_field_order: false,
            combining: None,
            keeps_keyless: false,
            merges_versions: false,
            reader_schemas: Vec::new(),
        };
        let (mut counts, mut bytes) = (Counts::new(&stage), BytesMut::from("cursor"));
        counts.before.entered = 5;
        counts.put(&mut bytes);
        let changed = with_rejected_results(&bytes, &stage, &[0, 0]);
        counts.restore(changed.strip_prefix(b"cursor").unwrap()).unwrap();
        assert_eq!((counts.show()[0].passed, counts.show()[0].rejected), (3, 2));
    }

    #[test]
    fn the_counts_after_an_edit_still_end_with_the_records_that_were_passed_on() {
        let (mut stored, mut bytes) = (list("rf"), BytesMut::new());
        (stored.entered, stored.steps[1].dropped) = (10, 3);
        stored.put(&mut bytes);
        for (edited, expected) in [
            ("rf", &[[10, 10], [10, 7]][..]),
            ("rrfr", &[[10, 10], [10, 10], [10, 7], [7, 7]]),
            ("f", &[[10, 7]]),
            ("r", &[[7, 7]]),
        ] {
            let mut counts = list(edited);
            counts.restore(&mut &bytes[..]).unwrap();
            let shown = Vec::from_iter(counts.show().iter().map(|it| [it.received, it.passed]));
            assert_eq!(shown, expected, "{edited}");
        }
    }
}
