//! The time as an input.

use model::{Monotonic, Timestamp};

/// A reading of the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub wall: Timestamp,
    pub monotonic: Monotonic,
}

impl Moment {
    pub(crate) fn wall_time_of(self, earlier: Monotonic) -> Timestamp {
        let ago = i64::try_from(self.monotonic.since(earlier).as_millis()).unwrap_or(i64::MAX);
        Timestamp::from_millis(self.wall.millis().saturating_sub(ago))
    }
}
