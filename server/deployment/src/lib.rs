//! What a cluster stores and reports about its processors, pipelines and sinks, and the rules that judge it.
//!
//! - What is deployed: [`records`], [`operation`], [`pipeline`], [`sink`], [`source`], [`stage`] and [`table`]. These are stored,
//!   so a change needs a migration.
//! - Where it runs: [`placement`] and [`assignment`]. What a stage can leave out: [`shortcuts`].
//! - How it is doing: [`running`], [`tally`] and [`report`], from which [`faults`] and [`pipeline_status`] are derived.
//!
//! The crate runs nothing. `streams` and `processors` do that.

pub mod allowance;
pub mod assignment;
pub mod closing;
pub mod dead_letter;
pub mod faults;
pub mod field_order;
pub mod given_time;
pub mod operation;
pub mod pipeline;
pub mod pipeline_status;
pub mod placement;
pub mod records;
pub mod repeats;
pub mod report;
pub mod running;
pub mod shortcuts;
pub mod sink;
pub mod source;
pub mod stage;
mod string_encoded;
pub mod table;
pub mod tally;
pub mod time_fields;
pub mod trial;
pub mod typed_keys;
pub mod write_rules;

pub use operation::Operation;
pub use records::{Deployment, ProcessorName, TopicPlugins};
