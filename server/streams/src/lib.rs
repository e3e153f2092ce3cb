//! Stream processing: transforms, windows, tables and joins. It depends on neither WebAssembly nor Kafka.
//!
//! A [`Task`] turns the rows of one partition into [`Effect`]s. The crate is deterministic: time is an argument, storage
//! is a [`Store`] and the user's code is a [`Plugin`]. The same code runs in the broker and in a [`trial`].

pub mod changelog;
pub mod definition;
pub mod emit;
pub mod parts;
pub mod pipeline_trial;
mod rejections;
pub mod store;
pub mod task;
pub mod trial;
mod watermark;
pub mod window;
#[cfg(feature = "window-cases")]
pub mod window_cases;

pub use changelog::{ChangelogRecord, TaskEpoch};
pub use definition::Definition;
pub use emit::Emit;
pub use pipeline_trial::PipelineTrial;
pub use rejections::Rejections;
pub use store::{MemoryStore, ScanLimit, Store, StoreError};
pub use task::{
    Calls, Commit, Counters, DeadLetter, DeadLetterSource, Delivery, Effect, InvalidTimestamps, Limits, Plugin,
    QueryError, Refusal, Refused, Restoration, RestoreError, ResultRow, StageOptions, Task, TaskOptions, TaskState,
    TopicEnds,
};
pub use window::{Calendar, Hopping, Tumbling, WindowError, Windows};
