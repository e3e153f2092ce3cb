//! The arguments that several `cluster` commands share.

use clap::Args;
use client::admin::Selection;
use model::{BrokerId, PartitionIndex, TopicName};

use crate::config::topic_name;

#[derive(Args, Debug)]
pub(super) struct FilterArgs {
    /// Topic name. Default: all topics.
    #[arg(value_parser = topic_name)]
    topic: Option<TopicName>,
    /// Partitions, separated by commas. Default: all.
    #[arg(short, long, requires = "topic", value_name = "PARTITION", value_delimiter = ',', value_parser = partition)]
    partitions: Vec<PartitionIndex>,
}

impl FilterArgs {
    pub(super) fn selection(self) -> Option<Selection> {
        Some(Selection {
            topic: self.topic?,
            partitions: self.partitions,
        })
    }
}

const NOT_AN_ID: &str = "expected a number from 0 to 2147483647";

pub(super) fn node_id(text: &str) -> Result<BrokerId, &'static str> {
    text.parse().ok().and_then(BrokerId::from_wire).ok_or(NOT_AN_ID)
}

pub(super) fn partition(text: &str) -> Result<PartitionIndex, &'static str> {
    text.parse().ok().and_then(PartitionIndex::from_wire).ok_or(NOT_AN_ID)
}
