//! A backup point: the objects that together name the committed state of a cluster at one instant.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use model::checksum::crc32c;
use model::{PartitionIndex, Timestamp, TopicName, TopicPartition, rfc3339};
use serde::{Deserialize, Serialize};

use crate::archived_log::ArchivedLog;
use crate::document::{self, plain};
use crate::host::{Host, create};
use crate::store::StoreError;

pub(crate) const POINTS_FOLDER: &str = "points";
pub(crate) const COMPLETE: &str = "complete";

/// Such as `20270131T100000.000Z-5c1e09af`. The point has all that was committed before its time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct PointId {
    pub time: Timestamp,
    random: u32,
}

/// The contents of the object `complete`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Point {
    pub id: PointId,
    pub cluster_id: String,
    pub topics: usize,
    pub partitions: usize,
    pub metadata: Part,
    /// The lists of pieces. Together they have each partition once.
    pub parts: Vec<Part>,
    /// The partitions that are not of the point's instant. A point with any is partial.
    pub gaps: Vec<Gap>,
}

/// An object of a point.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Part {
    pub file: String,
    pub checksum: u32,
    /// The size of the pieces that it names.
    pub log_bytes: u64,
}

/// A partition of which a point has only what was archived earlier.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Gap {
    #[serde(with = "plain")]
    pub topic: TopicName,
    #[serde(with = "plain")]
    pub partition: PartitionIndex,
    pub reason: String,
}

impl Point {
    #[must_use]
    pub fn is_partial(&self) -> bool {
        !self.gaps.is_empty()
    }

    /// The size of one replica of every partition.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.log_bytes).sum()
    }
}

impl Gap {
    #[must_use]
    pub fn name(&self) -> TopicPartition {
        self.topic.partition(self.partition)
    }
}

/// Stores the logs of one broker, under a file name such as `broker-1`.
///
/// # Errors
/// If the store fails.
pub async fn write_part(
    host: &impl Host,
    point: PointId,
    file: String,
    logs: &[ArchivedLog],
) -> Result<Part, StoreError> {
    let part = write_object(host, point, file, document::encode(&logs)).await?;
    Ok(Part {
        log_bytes: logs.iter().map(ArchivedLog::size_bytes).sum(),
        ..part
    })
}

pub(crate) async fn write_object(
    host: &impl Host,
    point: PointId,
    file: String,
    content: Bytes,
) -> Result<Part, StoreError> {
    let checksum = crc32c(&content);
    create(host, &point.name_of(&file), content).await?;
    Ok(Part {
        file,
        checksum,
        log_bytes: 0,
    })
}

/// The point and the file name of an object below [`POINTS_FOLDER`].
pub(crate) fn split_name(name: &str) -> Option<(PointId, &str)> {
    let (id, file) = name.strip_prefix(POINTS_FOLDER)?.strip_prefix('/')?.split_once('/')?;
    Some((id.parse().ok()?, file))
}

impl PointId {
    pub(crate) fn new(time: Timestamp, random: u64) -> Self {
        let random = (random >> 32) as u32;
        PointId { time, random }
    }

    pub(crate) fn name_of(self, file: &str) -> String {
        format!("{POINTS_FOLDER}/{self}/{file}")
    }
}

impl fmt::Display for PointId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = rfc3339::utc(self.time.millis()).replace(['-', ':'], "");
        write!(formatter, "{time}-{:08x}", self.random)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("expected the id of a backup point, such as 20270131T100000.000Z-5c1e09af")]
pub struct PointIdError;

impl FromStr for PointId {
    type Err = PointIdError;

    fn from_str(text: &str) -> Result<Self, PointIdError> {
        let parse = || {
            let (time, random) = text.split_once('-')?;
            let [year, month, day_and_hour, minute, rest] =
                [0..4, 4..6, 6..11, 11..13, 13..20].map(|part| time.get(part));
            let spelled = format!("{}-{}-{}:{}:{}", year?, month?, day_and_hour?, minute?, rest?);
            Some(PointId {
                time: Timestamp::from_wire(rfc3339::parse(&spelled)?)?,
                random: u32::from_str_radix(random, 16).ok()?,
            })
        };
        parse().filter(|id| id.to_string() == text).ok_or(PointIdError)
    }
}

impl From<PointId> for String {
    fn from(id: PointId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for PointId {
    type Error = PointIdError;

    fn try_from(text: String) -> Result<Self, PointIdError> {
        text.parse()
    }
}
