//! Built-in native plugins, for tests and for uses that need no custom module.

mod delay_statistics;
mod field_key;
mod json_aggregate;
mod json_pairs;
mod key_partitioner;
mod split_words;

pub use delay_statistics::DelayStatistics;
pub use field_key::FieldKey;
pub use json_aggregate::{Aggregate, JsonAggregate};
pub use json_pairs::JsonPairs;
pub use key_partitioner::KeyPartitioner;
pub use split_words::SplitWords;
