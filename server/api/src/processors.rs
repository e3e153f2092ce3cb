//! Deployed processors and their settings.

use std::collections::BTreeMap;

use deployment::allowance::Allowance;
use deployment::operation::{EmitSpec, JoinSpec, RekeySpec, TableSpec};
use deployment::records::Guarantee;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;
use crate::processor_operations::{ProcessorJoin, ProcessorRekey, ProcessorTable, ProcessorWindow};
use crate::processor_status::ProcessorState;

/// All processors, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Processors {
    pub processors: Vec<Processor>,
}

/// A deployed processor. Every kind has `module`, `window` and `emit`, so that one client can read them all. Unless it is
/// an aggregation, `window.type` is `none` and `emit` is `update`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Processor {
    pub name: String,
    /// The deployment version. It starts at 1 and increases with each changed deployment.
    #[schema(minimum = 1)]
    pub version: u64,
    #[schema(value_type = ProcessorState)]
    pub state: Extensible<ProcessorState>,
    /// Records rejected because their event time was more than `max_future_ms` ahead of their arrival.
    #[serde(default)]
    #[schema(required)]
    pub future_rows: u64,
    /// The latest rejection reason of one task, or null if there was none. A `rejecting` task takes precedence.
    #[schema(required)]
    pub last_rejection: Option<String>,
    #[serde(default)]
    #[schema(value_type = ProcessorKind, required)]
    pub kind: Extensible<ProcessorKind>,
    /// The SHA-256 of its module. Empty if it has none.
    pub module: String,
    pub input: String,
    pub from: String,
    pub output: String,
    /// The outputs 1, 2 and so on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra_outputs: Vec<String>,
    /// The topic for records that are too late to have any effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub late_topic: Option<String>,
    #[serde(default)]
    #[schema(value_type = ProcessorInputFormat, required)]
    pub input_format: Extensible<plugin::schemas::InputFormat>,
    /// Whether the serdes and partitioners of its topics apply. If it is absent, they do not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_plugins: Option<bool>,
    /// The subject whose schema encodes the results.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub output_subject: Option<String>,
    /// The id of that schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub output_schema_id: Option<i32>,
    pub window: ProcessorWindow,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorJoin>, nullable = false)]
    pub join: Option<Extensible<JoinSpec>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorTable>, nullable = false)]
    pub table: Option<Extensible<TableSpec>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ProcessorRekey>, nullable = false)]
    pub rekey: Option<Extensible<RekeySpec>>,
    #[schema(value_type = Emit)]
    pub emit: Extensible<EmitSpec>,
    /// The origin of the event time: `record`, `field:NAME`, `append` or `processing`.
    #[serde(default)]
    #[schema(required)]
    pub time: String,
    /// After this long without a record, a task's stream time advances with the clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub idle_after_ms: Option<u64>,
    /// The stores that hold the processor's state.
    #[serde(default)]
    #[schema(required)]
    pub stores: Vec<String>,
    /// The time between two updates of a window, if `emit` is `interval`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emit_interval_ms: Option<u64>,
    #[serde(default)]
    #[schema(value_type = ProcessorGuarantee, required)]
    pub guarantee: Extensible<Guarantee>,
    /// The longest time until a task commits its state and position.
    #[serde(default)]
    #[schema(required)]
    pub commit_interval_ms: u64,
    /// A task commits earlier if this many bytes of its state have changed.
    #[serde(default)]
    #[schema(required)]
    pub commit_bytes: u64,
    /// The memory of each task for its state.
    #[serde(default)]
    #[schema(required)]
    pub cache_bytes: u64,
    /// The CPU time of one call into the module, if the deployment sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub call_time_ms: Option<u64>,
    /// The memory of the module in each task, if the deployment sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub memory_bytes: Option<u64>,
    /// How far a record's event time may be ahead of its arrival; null for no limit.
    #[schema(required)]
    pub max_future_ms: Option<i64>,
    /// What is intended, and therefore neither refused nor a fault.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<ProcessorAllowance>)]
    pub allow: Vec<Extensible<Allowance>>,
    /// The configuration, without secret parameters.
    pub config: BTreeMap<String, String>,
    /// The principal whose rights its tasks have. Absent if it was deployed without a login or ACLs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub owner: Option<String>,
    /// The topic for records that are rejected or that crash the plugin.
    pub dead_letter_topic: String,
    /// The topic that stores the processor's state.
    pub changelog_topic: String,
    /// What a rollback returns to. Absent if none is possible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousProcessor>,
    /// The processor whose shadow this one is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shadow_of: Option<String>,
    /// The pipeline that it belongs to. It then changes only with that pipeline.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub pipeline: Option<String>,
}

/// The module and configuration of the version that a rollback returns to.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PreviousProcessor {
    pub version: u64,
    #[schema(required)]
    pub module: Option<String>,
    /// The configuration, without secret parameters.
    pub config: BTreeMap<String, String>,
}

/// What a processor does. A `join`, `table` or `rekey` has the field of that name.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProcessorKind {
    Transform,
    // The only kind of release 0.1.
    #[default]
    Aggregate,
    Join,
    Table,
    Rekey,
}

/// How a processor gets the values of its inputs.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum ProcessorInputFormat {
    Bytes,
    Schema,
}

/// Controls when windows emit results.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum Emit {
    Update,
    Final,
    Interval,
}

/// `at_least_once`: after a crash, the results since the last commit are written again. `exactly_once`: results commit in a
/// transaction, and a consumer with `isolation.level=read_committed` sees each of them once.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum ProcessorGuarantee {
    AtLeastOnce,
    ExactlyOnce,
}

/// A high share of `late`, `unmatched`, `without_key`, `without_value`, `misordered` or `rejected` records, one key in several partitions,
/// results that wait for an `idle` partition, windows that began with other settings (`mixed_state`), results that a replay has `repeated`,
/// a time field that is unused or clocks that differ (`event_time`), or a `loop` of processors.
#[derive(ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum ProcessorAllowance {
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
