//! The counts of a stage's steps. A step without state receives what the one before has passed, so only the exceptions are kept.

use bytes::{Buf, BufMut, BytesMut};
use model::checksum::crc32c;
use plugin::deployment::encode_value;
use plugin::stage::{CountChange, Fate, Stage, Step, StepCounts};

#[derive(Clone)]
pub(super) struct Counts {
    /// Identifies the kinds of the steps. The counts of another list are not restored.
    hash: u32,
    pub before: ListCounts,
    pub state: Option<StepCounts>,
    pub after: ListCounts,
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
        let kinds = |steps: &[Step]| Vec::from_iter(steps.iter().map(|step| step.action.kind()));
        Counts {
            hash: crc32c(&encode_value(&(kinds(&stage.before), kinds(&stage.after)))),
            before: ListCounts::new(&stage.before),
            state,
            after: ListCounts::new(&stage.after),
        }
    }

    /// One entry for each step of the file. The first also counts the records that are rejected for their time.
    pub(super) fn show(&self) -> Vec<StepCounts> {
        let mut shown = self.before.show();
        if let Some(mut state) = self.state {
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

    pub(super) fn put(&self, bytes: &mut BytesMut) {
        bytes.put_u32(self.hash);
        for number in self.clone().numbers() {
            bytes.put_u64(*number);
        }
    }

    /// `None` if the bytes are malformed.
    pub(super) fn restore(&mut self, mut bytes: &[u8]) -> Option<()> {
        if bytes.try_get_u32().ok()? == self.hash && bytes.len() == self.numbers().len() * size_of::<u64>() {
            for number in self.numbers() {
                *number = bytes.try_get_u64().ok()?;
            }
        }
        Some(())
    }

    /// The stored numbers, in their order.
    fn numbers(&mut self) -> Vec<&mut u64> {
        let mut numbers = Vec::new();
        for list in [&mut self.before, &mut self.after] {
            numbers.extend([&mut list.entered, &mut list.turned_away]);
            for it in &mut list.steps {
                numbers.extend([&mut it.dropped, &mut it.routed, &mut it.rejected, &mut it.added]);
            }
        }
        if let Some(it) = &mut self.state {
            numbers.extend([
                &mut it.received,
                &mut it.passed,
                &mut it.dropped,
                &mut it.rejected,
                &mut it.late,
            ]);
        }
        numbers
    }
}

impl ListCounts {
    fn new(steps: &[Step]) -> Self {
        let exceptions = |step: &Step| Exceptions {
            index: step.index,
            ..Exceptions::default()
        };
        ListCounts {
            entered: 0,
            turned_away: 0,
            steps: steps.iter().map(exceptions).collect(),
        }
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
