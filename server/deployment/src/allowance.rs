//! The values of `allow`. Each turns off one of the rules in [`faults`](crate::faults). They are stored with a deployment.

use serde::{Deserialize, Serialize};

/// Something that a deployment intends, although it is usually a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Allowance {
    Late,
    Unmatched,
    WithoutKey,
    WithoutValue,
    Rejected,
    SplitKeys,
    Idle,
    MixedState,
    Misordered,
    Repeated,
    EventTime,
    Loop,
}

impl Allowance {
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Allowance::Late => "late",
            Allowance::Unmatched => "unmatched",
            Allowance::WithoutKey => "without_key",
            Allowance::WithoutValue => "without_value",
            Allowance::Rejected => "rejected",
            Allowance::SplitKeys => "split_keys",
            Allowance::Idle => "idle",
            Allowance::MixedState => "mixed_state",
            Allowance::Misordered => "misordered",
            Allowance::Repeated => "repeated",
            Allowance::EventTime => "event_time",
            Allowance::Loop => "loop",
        }
    }
}
