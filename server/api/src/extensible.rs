//! A part of a response that a later release may extend.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An enum that may gain values, or a type that refuses unknown fields. For example, a later node may report a processor's state
/// as `draining`. The command line can then still read the response, and shows that word.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Extensible<T> {
    Known(T),
    /// What the node has sent.
    Unknown(Value),
}

impl<T> Extensible<T> {
    #[must_use]
    pub const fn known(&self) -> Option<&T> {
        match self {
            Extensible::Known(known) => Some(known),
            Extensible::Unknown(_) => None,
        }
    }
}

impl<T> From<T> for Extensible<T> {
    fn from(known: T) -> Self {
        Extensible::Known(known)
    }
}

impl<T: Default> Default for Extensible<T> {
    fn default() -> Self {
        Extensible::Known(T::default())
    }
}

impl<T: PartialEq> PartialEq<T> for Extensible<T> {
    fn eq(&self, other: &T) -> bool {
        self.known() == Some(other)
    }
}
