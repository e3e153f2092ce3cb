//! Epochs. Each election or producer session increments its epoch, which fences older ones.

use crate::number::non_negative;

macro_rules! epoch {
    ($(#[$doc:meta])* $name:ident, $int:ty) => {
        non_negative!($(#[$doc])* #[derive(Default)] $name, $int, "epoch must not be negative");

        impl $name {
            pub const ZERO: $name = $name(0);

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
