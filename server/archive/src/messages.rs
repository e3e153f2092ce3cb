//! What the coordinator of a point and the brokers tell each other.
//!
//! ```text
//! Prepare ──► Hold ──► Release ──► Upload, repeated until it is over
//! ```
//! A broker works on one point at a time. A `Hold` replaces what it has of an earlier one.

use std::collections::BTreeSet;

use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use crate::archived_log::{PartitionKey, PieceId};
use crate::document::plain;
use crate::point::{Part, PointId};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Opens the connection, so that the hold need not wait for a login. A broker that could not upload refuses it.
    Prepare,
    /// Hold the high watermark of every partition that you lead, and pin its committed records.
    Hold(PointId),
    Release(PointId),
    /// Upload the pinned records, and list them in your part of the point.
    Upload {
        point: PointId,
        /// The end of the point's metadata, which has all the held partitions.
        #[serde(with = "plain")]
        metadata_offset: Offset,
        damaged: BTreeSet<PieceId>,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Ready,
    /// The hold has lasted until now, and the broker has led the same partitions in the same epochs throughout.
    Released(Report),
    Uploading,
    Uploaded {
        part: Part,
        failed: Vec<Led>,
    },
    /// With the reason.
    Refused(String),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The end of the metadata that the broker has applied.
    #[serde(with = "plain")]
    pub metadata_offset: Offset,
    pub led: Vec<Led>,
}

/// A partition that a broker has held.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Led {
    #[serde(with = "plain")]
    pub topic_id: TopicId,
    #[serde(with = "plain")]
    pub partition: PartitionIndex,
    #[serde(with = "plain")]
    pub leader_epoch: LeaderEpoch,
    /// Why the broker cannot add it to the point.
    pub problem: Option<String>,
}

impl Led {
    #[must_use]
    pub fn key(&self) -> PartitionKey {
        (self.topic_id, self.partition)
    }
}
