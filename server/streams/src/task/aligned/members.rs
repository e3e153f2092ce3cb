//! The members of the sets that an aggregator keeps beside its accumulators. A record costs one lookup in a set of any size.
//!
//! ```text
//! Members | set | window start | key | member    ──►   nothing
//! ```
//! Invariants:
//! - New members are written together with the accumulators that count them, so no commit has only one of the two.
//! - Members are deleted after their window has closed, or their set is no longer in use. Nothing reads them by then. A restored task
//!   looks for what is left.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use model::Timestamp;
use plugin::window_aggregator::{Member, Sets};
use plugin::{Pane, Trap, TrapKind};

use crate::changelog::record_bytes;
use crate::store::{ScanLimit, StoreError};
use crate::task::entries::{Entries, successor};
use crate::task::entry_format::{Key, Stored, Table};
use crate::task::operator::Core;
use crate::task::setback::Setback;
use crate::task::step::Step;

/// A sweep follows each call, and deletes more members than a call can add.
const SLICES_PER_SWEEP: usize = 3;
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
        let key = window_key(set, pane.window.start).bytes(pane.key).ending_with(&member);
        if self.entries.contains(&key)? || !self.added.keys.insert(key.to_vec()) {
            return Ok(false);
        }

        self.added.size_bytes += record_bytes(&key, None) + PRESENT.size_bytes();
        if self.added.size_bytes > self.bytes_max {
            return Err(Setback::TooLarge(format!(
                "the distinct values of the record's windows need more than {} bytes",
                self.bytes_max
            )));
        }
        Ok(true)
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

/// Deletes members a few slices at a time, so that neither records nor results wait for a large set to go.
pub(super) struct Sweeper {
    /// The sets that are in use, in ascending order.
    sets: Vec<u32>,
    /// The keys to delete: the closed windows of each set, and then all that is between the sets.
    ranges: Vec<Range<Bytes>>,
}

impl Sweeper {
    pub(super) fn new(mut sets: Vec<u32>) -> Self {
        sets.sort_unstable();
        let keys = sets.iter().map(|set| set_key((*set).into()));
        let closed = keys.clone().map(|key| range(&key, &key));

        let starts = std::iter::once(set_key(0)).chain(sets.iter().map(|set| set_key(i64::from(*set) + 1)));
        let ends = keys.chain([Key::new(Table::Members).end()]);
        let unused = starts.zip(ends).map(|(start, end)| range(&start, &end));

        let ranges = closed.chain(unused).collect();
        Sweeper { sets, ranges }
    }

    /// Queues the members of the windows that start before `bound`. These must have closed.
    pub(super) fn queue_below(&mut self, bound: Timestamp) {
        for (set, range) in self.sets.iter().zip(&mut self.ranges) {
            range.end = Bytes::copy_from_slice(&window_key(*set, bound));
        }
    }

    pub(super) fn sweep(&mut self, core: &mut Core, step: &mut Step<'_>) -> Result<(), StoreError> {
        let limits = &core.options.limits;
        let slice = ScanLimit {
            entries: limits.firings_per_call.max(1),
            bytes: limits.call_state_bytes() / 2,
        };
        let mut slices_left = SLICES_PER_SWEEP;

        for range in &mut self.ranges {
            while slices_left > 0 && range.start < range.end {
                let found = core.entries.scan(&range.start, &range.end, slice)?;
                let Some((last, _)) = found.last() else {
                    range.start = range.end.clone();
                    break;
                };

                core.make_room(found.iter().map(|(key, _)| record_bytes(key, None)).sum(), step);
                for (key, _) in &found {
                    core.entries.remove(key);
                }
                core.entries.begin_call();
                core.uncommitted.is_changed = true;

                range.start = successor(last);
                slices_left -= 1;
            }
        }

        core.owes_deletions = slices_left == 0;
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
