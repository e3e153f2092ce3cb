//! Epochs. Each election or producer session increments its epoch, which fences older ones.

use std::fmt;

macro_rules! epoch {
    ($(#[$doc:meta])* $name:ident, $int:ty) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name($int);

        impl $name {
            pub const ZERO: $name = $name(0);

            /// # Panics
            /// If `value` is negative. Use `from_wire` for values that may be protocol sentinels.
            #[must_use]
            #[inline]
            pub const fn new(value: $int) -> Self {
                assert!(value >= 0, "epoch must not be negative");
                $name(value)
            }

            /// Returns `None` for a negative value, which the protocol uses as a sentinel.
            #[must_use]
            #[inline]
            pub const fn from_wire(value: $int) -> Option<Self> {
                if value < 0 { None } else { Some($name(value)) }
            }

            #[must_use]
            #[inline]
            pub const fn get(self) -> $int {
                self.0
            }

            /// Returns the next epoch, or `None` on overflow.
            #[must_use]
            #[inline]
            pub const fn next(self) -> Option<Self> {
                match self.0.checked_add(1) {
                    Some(value) => Some($name(value)),
                    None => None,
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

epoch!(
    /// How often the leader of a partition (or of the controller quorum) has been elected (KIP-101, KIP-595).
    LeaderEpoch, i32
);
epoch!(
    /// The leader epoch of the controller quorum.
    ControllerEpoch, i32
);
epoch!(
    /// The session of a producer id; a higher one fences the lower (KIP-98).
    ProducerEpoch, i16
);
