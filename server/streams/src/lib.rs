//! Windowed processing: event time, windows, lateness and emission. It depends on neither WebAssembly nor Kafka.
//!
//! A [`Task`] turns the rows of one partition into [`Effect`]s. The crate is deterministic: time comes from records,
//! storage is a [`Store`] and the plugin is a [`plugin::WindowAggregator`]. The same code can run in the broker, in the
//! simulator and against an external cluster.

pub mod changelog;
pub mod emit;
mod rejections;
pub mod store;
pub mod task;
pub mod watermark;
pub mod window;
#[cfg(feature = "window-cases")]
pub mod window_cases;

pub use changelog::{ChangelogRecord, TaskEpoch};
pub use emit::Emit;
pub use rejections::Rejections;
pub use store::{MemoryStore, ScanLimit, Store, StoreError};
pub use task::{
    Calls, Commit, Counters, DeadLetter, DeadLetterSource, Delivery, Effect, InvalidTimestamps, Limits, Refusal,
    Refused, Restoration, RestoreError, ResultRow, StoredPane, Task, TaskOptions, TaskState,
};
pub use watermark::Watermark;
pub use window::{Hopping, Tumbling, WindowError, Windows};
