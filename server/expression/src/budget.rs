//! Limits the work for one record. A short expression could otherwise loop for hours, or double a text until memory runs out.
//!
//! Each part of an expression pays for the size of its result, which covers the operation that then reads this result. An
//! operation that makes or visits much more than it is given pays as it goes.

use std::cell::Cell;

use crate::error::Error;

/// The largest budget for one record, roughly in bytes handled.
const RECORD_COST_MAX: usize = 32 << 20;
/// A pipeline cannot stop within a batch. Small records get less, so that the size of a batch bounds its work.
const RECORD_COST_MIN: usize = 512 << 10;
const COST_PER_BYTE: usize = 2 << 10;
/// The cost of a value, in addition to its text.
pub(crate) const VALUE_COST: usize = 32;
pub(crate) const ITERATION_COST: usize = 256;

/// The work that may still be done for a record.
#[derive(Debug)]
pub struct Budget {
    left: Cell<usize>,
    granted: Cell<usize>,
}

impl Default for Budget {
    /// The largest budget.
    fn default() -> Self {
        Budget::of(RECORD_COST_MAX)
    }
}

impl Budget {
    pub(crate) fn of(cost: usize) -> Self {
        Budget {
            left: Cell::new(cost),
            granted: Cell::new(cost),
        }
    }

    /// The budget for a record of this size.
    #[inline]
    #[must_use]
    pub fn for_bytes(size_bytes: usize) -> Self {
        let budget = Budget::of(RECORD_COST_MIN);
        budget.widen(size_bytes);
        budget
    }

    /// Allows for bytes that come to the record from elsewhere.
    #[inline]
    pub fn widen(&self, size_bytes: usize) {
        let room = RECORD_COST_MAX - self.granted.get();
        let more = size_bytes.saturating_mul(COST_PER_BYTE).min(room);
        self.granted.set(self.granted.get() + more);
        self.left.set(self.left.get() + more);
    }

    /// # Errors
    /// If the budget does not cover so many bytes. All later charges then fail too.
    #[inline]
    pub fn charge(&self, cost: usize) -> Result<(), Error> {
        self.left.set(self.left.get().saturating_sub(cost));
        if self.is_spent() { Err(too_costly()) } else { Ok(()) }
    }

    #[inline]
    #[must_use]
    pub fn is_spent(&self) -> bool {
        self.left.get() == 0
    }
}

#[cold]
pub(crate) fn too_costly() -> Error {
    Error::new("the work is too costly for this record; use fewer loops or smaller values")
}
