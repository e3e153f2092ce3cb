//! What the newtypes around an integer have in common.

/// Formats the newtype as its number, also for `Debug`.
macro_rules! formatted_as_number {
    ($name:ident) => {
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&self.0, f)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Debug::fmt(&self.0, f)
            }
        }
    };
}
pub(crate) use formatted_as_number;

/// Defines a newtype whose value is never negative. `new` panics with `$message`.
macro_rules! non_negative {
    ($(#[$attribute:meta])* $name:ident, $int:ty, $message:literal) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name($int);

        impl $name {
            /// # Panics
            /// If `value` is negative. Use `from_wire` for values that may be protocol sentinels.
            #[must_use]
            #[inline]
            pub const fn new(value: $int) -> Self {
                assert!(value >= 0, $message);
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
        }

        $crate::number::formatted_as_number!($name);
    };
}
pub(crate) use non_negative;
