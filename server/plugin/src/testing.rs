//! Native plugins for tests. Some have an example in `plugins/` that must give the same results.

mod delay_statistics;
mod field_key;
mod json_aggregate;
mod key_partitioner;
mod split_words;

pub use delay_statistics::DelayStatistics;
pub use field_key::FieldKey;
pub use json_aggregate::{Aggregate, JsonAggregate};
pub use key_partitioner::KeyPartitioner;
pub use split_words::SplitWords;
