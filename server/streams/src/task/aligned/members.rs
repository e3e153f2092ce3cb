//! The members of the sets that an aggregator keeps beside its accumulators. A record costs one lookup in a set of any size.
//!
//! ```text
//! Members | set | window start | key | member    ──►   nothing
//! ```
//! Invariants:
//! - New members are written together with the accumulators that count them, so no commit has only one of the two.
//! - Members are deleted after their window has closed, or their set is no longer in use. Nothing reads them by then. A restored task
//!   looks for what is left.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use model::Timestamp;
use plugin::window_aggregator::{Member, Sets};
use plugin::{Pane, Trap, TrapKind};

use crate::changelog::record_bytes;
use crate::store::ScanLimit;
use crate::task::entries::{Entries, successor};
use crate::task::entry_format::{Key, Stored, Table};
use crate::task::operator::Core;
use crate::task::setback::{Halt, Setback};
use crate::task::step::Step;

/// The value of each entry.
const PRESENT: Stored = Stored {
    time: 0,
    is_marked: false,
    value: None,
};

/// The members that one call adds.
#[derive(Clone, Default)]
pub(super) struct NewMembers {
    keys: BTreeSet<Vec<u8>>,
    /// Their size in the changelog.
    pub size_bytes: usize,
}

impl NewMembers {
    /// The commit must have room for them.
    pub(super) fn write(&self, entries: &mut Entries) {
        for key in &self.keys {
            entries.insert(key, &PRESENT);
        }
        entries.begin_call();
    }
}

/// The sets of a call's panes, as the aggregator sees them. It changes nothing in the task, because the call may still fail.
pub(super) struct CallSets<'a> {
    pub entries: &'a Entries,
    pub panes: &'a [Pane<'a>],
    pub added: &'a mut NewMembers,
    pub bytes_max: usize,
    /// Why the call has to end. The aggregator's trap is only the consequence.
    pub setback: Option<Setback>,
}

impl CallSets<'_> {
    fn add(&mut self, pane: &Pane<'_>, set: u32, member: Member) -> Result<bool, Setback> {
        let prefix = window_key(set, pane.window.start).bytes(pane.key);
        let key = [&prefix[..], &member[..]].concat();
        if self.added.keys.contains(&key) || self.entries.get(&key)?.is_some() {
            return Ok(false);
        }

        self.added.size_bytes += record_bytes(&key, None) + PRESENT.size_bytes();
        if self.added.size_bytes > self.bytes_max {
            return Err(Setback::TooLarge(format!(
                "the distinct values of the record's windows need more than {} bytes",
                self.bytes_max
            )));
        }
        Ok(self.added.keys.insert(key))
    }
}

impl Sets for CallSets<'_> {
    fn insert(&mut self, pane: usize, set: u32, member: Member) -> Result<bool, Trap> {
        let panes = self.panes;
        self.add(&panes[pane], set, member).map_err(|setback| {
            self.setback = Some(setback);
            Trap::new(TrapKind::Fault, "the state is not available")
        })
    }
}

/// Deletes members in slices, between which a step or a commit can end.
pub(super) struct Sweeper {
    /// The sets that are in use, in ascending order.
    sets: Vec<u32>,
    /// The windows that start before this time have been queued.
    queued_below: Timestamp,
    /// The keys to delete. It has at most two ranges for each set and one more, because no window closes while it has any.
    ranges: VecDeque<Range<Bytes>>,
}

impl Sweeper {
    /// Begins with all sets but those that are in use.
    pub(super) fn new(mut sets: Vec<u32>) -> Self {
        sets.sort_unstable();
        let starts = sets.iter().map(|set| set_key(i64::from(*set) + 1));
        let ends = sets.iter().map(|set| set_key((*set).into()));

        let starts = std::iter::once(set_key(0)).chain(starts);
        let ends = ends.chain([Key::new(Table::Members).end()]);
        Sweeper {
            ranges: starts.zip(ends).map(|(start, end)| range(&start, &end)).collect(),
            queued_below: Timestamp::from_millis(0),
            sets,
        }
    }

    /// Queues the members of the windows that start before `bound`. These must have closed.
    pub(super) fn queue_below(&mut self, bound: Timestamp) {
        for set in &self.sets {
            let start = window_key(*set, self.queued_below);
            self.ranges.push_back(range(&start, &window_key(*set, bound)));
        }
        self.queued_below = bound;
    }

    pub(super) fn sweep(&mut self, core: &mut Core, step: &mut Step<'_>) -> Result<(), Halt> {
        while let Some(range) = self.ranges.front_mut() {
            let limits = &core.options.limits;
            let slice = ScanLimit {
                entries: limits.firings_per_call.max(1),
                bytes: limits.call_state_bytes() / 2,
            };
            let found = core.entries.scan(&range.start, &range.end, slice)?;
            let Some((last, _)) = found.last() else {
                self.ranges.pop_front();
                continue;
            };
            if core.is_step_full(step) {
                return Err(Halt::Yield);
            }

            core.make_room(found.iter().map(|(key, _)| record_bytes(key, None)).sum(), step);
            for (key, _) in &found {
                core.entries.remove(key);
            }
            core.entries.begin_call();

            range.start = successor(last);
            core.calls.guest_calls += 1;
            core.uncommitted.is_changed = true;
            step.has_progressed = true;
        }
        Ok(())
    }
}

fn set_key(set: i64) -> Key {
    Key::new(Table::Members).number(set)
}

fn window_key(set: u32, start: Timestamp) -> Key {
    set_key(set.into()).number(start.millis())
}

fn range(start: &[u8], end: &[u8]) -> Range<Bytes> {
    Bytes::copy_from_slice(start)..Bytes::copy_from_slice(end)
}
