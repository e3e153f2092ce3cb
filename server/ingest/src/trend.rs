//! Tells whether a file is newest first.
//!
//! A bank statement has only days, and the last balance of a day is its first row. A sort must therefore also reverse the rows that have
//! the same time.

use model::Timestamp;

#[derive(Clone, Copy, Default)]
pub struct TimeTrend {
    last: Option<Timestamp>,
    has_risen: bool,
    has_fallen: bool,
}

impl TimeTrend {
    pub fn add(&mut self, time: Timestamp) {
        if let Some(last) = self.last.replace(time) {
            self.has_risen |= time > last;
            self.has_fallen |= time < last;
        }
    }

    #[must_use]
    pub fn is_newest_first(self) -> bool {
        self.has_fallen && !self.has_risen
    }
}
