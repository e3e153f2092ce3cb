//! Sources, which write webhooks to topics.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;
use crate::pipeline_plans::{PipelineAction, PlannedTopic};

/// The sources that the caller may describe, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Sources {
    pub sources: Vec<SourceStatus>,
}

/// A source, with the sums of all nodes.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceStatus {
    pub name: String,
    /// It starts at 1, and increases with each change.
    #[schema(minimum = 1)]
    pub version: u64,
    /// Where each node takes its webhooks, such as `/hooks/stripe`.
    pub path: String,
    pub connection: String,
    /// `github`, `stripe`, `standard` or `token`.
    pub verify: String,
    /// The expression for the key.
    #[schema(required)]
    pub key: Option<String>,
    pub to: String,
    pub dead_letter_topic: String,
    /// The user as whom it writes, such as `User:ada`. Null if it was applied without a login.
    #[schema(required)]
    pub owner: Option<String>,
    pub requests: SourceRequests,
    /// In milliseconds since the Unix epoch.
    #[schema(required)]
    pub last_stored_ms: Option<i64>,
    /// The latest request that has not reached `to`.
    #[schema(required)]
    pub last_failure: Option<SourceFailure>,
    /// Why its webhooks may not reach `to` now. Empty if it works.
    pub faults: Vec<SourceFault>,
    /// The nodes that did not answer over HTTP within 2 seconds. Their counts and faults are missing.
    pub missing_nodes: Vec<i32>,
}

/// The requests since each node started.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceRequests {
    pub stored: u64,
    /// They became dead letters.
    pub rejected: u64,
    /// They got 401 for a missing or wrong signature.
    pub unverified: u64,
    /// They got 413.
    pub too_large: u64,
    /// They got another error, so their sender must repeat them.
    pub failed: u64,
}

/// A request that has not reached the topic.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceFailure {
    /// In milliseconds since the Unix epoch.
    pub time_ms: i64,
    pub reason: String,
}

/// Why a source fails on a node.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourceFault {
    pub node: i32,
    pub detail: String,
}

/// What applying a source does. Its `action` is never `replay`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SourcePlan {
    pub name: String,
    /// The version afterwards.
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = PipelineAction, inline)]
    pub action: Extensible<PipelineAction>,
    /// Where each node takes its webhooks.
    pub path: String,
    pub changes: Vec<String>,
    pub create_topics: Vec<PlannedTopic>,
}

/// The result of a redrive, in numbers of dead letters.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct SourceRedriven {
    /// Stored in the source's topic.
    pub sent: usize,
    /// Refused again. Each is a new dead letter, with its new reason.
    pub rejected: usize,
    /// Passed over, because they are no webhooks.
    pub skipped: usize,
    /// Left for the next request, without those that this one has rejected.
    pub remaining: i64,
}
