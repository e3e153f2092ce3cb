//! The differences between the results of a processor and its shadow.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// How a shadow's results differ from its processor's.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct Comparison {
    /// Results that both have, with equal values and headers.
    pub same: usize,
    /// Results that both have, with different values or headers.
    pub changed: usize,
    /// Results that only the processor has.
    pub missing: usize,
    /// Results that only the shadow has.
    pub extra: usize,
    /// Whether both have processed the whole input with the same settings, and all their results were read.
    pub complete: bool,
    /// Why the comparison is not complete. Results can then be `missing` or `extra` although the modules agree.
    #[schema(value_type = Vec<ComparisonGap>)]
    pub incomplete_because: Vec<Extensible<ComparisonGap>>,
    /// The first 10 differences of each kind, by timestamp.
    pub examples: Vec<ResultDifference>,
}

/// `limit_reached`: a side has more than `limit` results or 32 MiB. `results_deleted`: an output no longer starts at
/// offset 0. `settings_differ`: the processor has changed more than its module and configuration since the shadow began.
/// The others: that side has not committed the end of the input.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ComparisonGap {
    ProcessorBehind,
    ShadowBehind,
    LimitReached,
    ResultsDeleted,
    SettingsDiffer,
}

/// A result that is changed, missing or extra.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ResultDifference {
    #[schema(value_type = DifferenceKind, inline)]
    pub kind: Extensible<DifferenceKind>,
    /// The start of the result's window, if it has one.
    #[schema(required)]
    pub window_start: Option<i64>,
    #[schema(required)]
    pub window_end: Option<i64>,
    #[schema(required)]
    pub processor: Option<RowPreview>,
    #[schema(required)]
    pub shadow: Option<RowPreview>,
    /// The names of up to 10 headers that differ between the two.
    pub changed_headers: Vec<String>,
}

#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    Changed,
    Missing,
    Extra,
}

/// A record with the first KiB of its key and value as text. Invalid UTF-8 is replaced.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct RowPreview {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    #[schema(required)]
    pub key: Option<String>,
    #[schema(required)]
    pub value: Option<String>,
    pub truncated: bool,
}
