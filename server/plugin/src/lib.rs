//! Plugin interfaces: one object-safe trait per plugin kind, and columnar batches of rows.
//!
//! The crate mirrors the component interface in `wit/`, so WebAssembly components and native plugins
//! are interchangeable. Every call handles a batch. Plugin replies are untrusted until [`batch`], [`output`] or their
//! `check` methods have validated them.

pub mod batch;
pub mod json_pairs;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
// One source file for the SDK and the server, so that plugins and the HTTP API accept the same times.
#[path = "../../../plugins/sdk/rust/src/calendar.rs"]
pub mod calendar;
pub mod columns;
pub mod descriptor;
pub mod error;
pub mod host;
pub mod joiner;
pub mod json_field;
pub mod keying;
pub mod logs;
pub mod measurements;
pub mod output;
pub mod partitioner;
pub mod schemas;
pub mod script;
pub mod serde;
pub mod state;
pub mod transform;
pub mod validator;
pub mod window_aggregator;

pub use batch::{Batch, BatchBuilder, BatchColumns, BatchFull, Row};
pub use columns::{ColumnsError, NULL};
pub use descriptor::{Descriptor, Parameter, Task};
pub use error::{CallError, Failure, Rejection, Trap, TrapKind};
pub use host::{Digest, Host, InstanceLimits, InstanceSettings, Module, ModuleError, ModuleInfo, ModuleLimits, World};
pub use joiner::Joiner;
pub use keying::{Keying, Keys, KeysColumns};
pub use logs::Logs;
pub use measurements::Measurements;
pub use output::{Header, Output, OutputBounds, OutputRow, RowsColumns};
pub use partitioner::Partitioner;
pub use serde::Serde;
pub use transform::Transform;
pub use validator::Validator;
pub use window_aggregator::{Accumulated, Firing, FiringReason, Pane, Window, WindowAggregator};
