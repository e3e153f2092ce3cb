//! Compaction status in topic descriptions.
//!
//! The gateway has no access to logs, so its caller provides a [`Compaction`] callback.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::compaction::PartitionCompaction;
use model::{PartitionIndex, TopicName};

/// Returns the status of each compacted partition that this node leads. May block on disk I/O.
pub type Compaction = Arc<dyn Fn(&TopicName) -> BTreeMap<PartitionIndex, PartitionCompaction> + Send + Sync>;
