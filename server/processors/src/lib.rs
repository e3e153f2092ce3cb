//! Modules, deployments, pipelines, sources, sinks, the tasks that run them, dead letters and topic plugins.
//!
//! The crate reaches its cluster only through [`client`] and a [`deployment::placement::Placement`].
//!
//! ```text
//! __millstream_plugins ──► follower ──► modules: files, loaded while in use ──────────────┐
//! __millstream_deployments ──► follower ──► deployments ──► tasks: supervisor ──► one task per partition
//! tasks ──► reporter ──► __millstream_tasks ──► follower ──► reports: the status of tasks on other brokers
//! ```
//! All state comes from these topics, and nothing else changes it. Until the topics exist, the only cost is a few idle
//! futures.

pub mod binding_trials;
mod changelog_replicas;
mod changelog_segments;
mod changes;
mod check;
pub mod coders;
pub mod connections;
mod counter;
pub mod dead_letters;
mod deployments;
mod error;
mod health;
mod incoming;
mod layout_watch;
mod modules;
mod owner;
mod pipelines;
mod plugins;
mod previews;
mod recent_lookup;
mod reconcile;
mod reporter;
mod reports;
mod runtime;
mod schema_use;
mod scripts;
mod sinks;
pub mod sources;
mod tasks;
mod topic_limits;
mod trials;
mod validator_pool;
mod worker;
mod written;

pub use changes::{
    FilePlan, Omitted, PipelineFile, PipelineText, Plan, PlanAction, Shadow, ShadowChanges, SinkPlan, SinkText,
    SourcePlan, Stored, TopicChange, check_time,
};
pub use error::{Error, Refusal, blocking};
pub use plugins::Plugins;
pub use previews::PipelineDraft;
pub use runtime::{Runtime, RuntimeParts};
pub use worker::{Worker, WorkerError, WorkerParts};
