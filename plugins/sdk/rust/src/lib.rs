//! The Rust SDK for Millstream plugins.
//!
//! A plugin implements [`Plugin`] and the trait for its kind, then exports itself with the matching macro:
//!
//! | Purpose | Trait | Macro |
//! |---|---|---|
//! | Filter, map or route rows | [`Transform`] | [`transform!`] |
//! | Combine the rows of a join | [`Joiner`] | [`joiner!`] |
//! | Choose partitions | [`Partitioner`] | [`partitioner!`] |
//! | Convert between JSON and bytes | [`Serde`] | [`serde!`] |
//! | Reject records on produce | [`Validator`] | [`validator!`] |
//! | Aggregate rows in windows | [`WindowAggregator`] | [`window_aggregator!`] |
//! | Aggregate with custom keys or event times | [`WindowAggregator`] and [`Keying`] | [`keyed_aggregator!`] |
//!
//! The host passes columnar batches, which the SDK presents as rows. An instance serves one task on one thread. It can
//! be replaced between any two calls, so keep durable state in accumulators or a [`Store`].

pub mod bindings;
pub mod calendar;
#[doc(hidden)]
pub mod glue;
pub mod host;
mod joiner;
mod keying;
mod output;
mod partitioner;
mod plugin;
mod rows;
pub mod schemas;
mod serde;
mod store;
pub mod timers;
mod transform;
mod validator;
mod window_aggregator;

pub use joiner::Joiner;
pub use keying::{Assigned, Key, Keying};
pub use output::{Output, Record};
pub use partitioner::{Partitioner, Topic};
pub use plugin::{Descriptor, Parameter, Plugin};
pub use rows::{Row, Rows};
pub use serde::{Datum, Part, Serde};
pub use store::Store;
pub use transform::Transform;
pub use validator::Validator;
pub use window_aggregator::{Firing, Reason, Window, WindowAggregator};
