//! What operators and brokers send to a broker about backups, as JSON in a tagged field.

use std::collections::{BTreeMap, BTreeSet};

use model::{Timestamp, TopicId, TopicName};
use serde::{Deserialize, Serialize};

use crate::document::plain;
use crate::messages::{Ask, Reply};
use crate::point::{Point, PointId};
use crate::reading::Verification;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// For any broker, which forwards it to the coordinator.
    Command(Command),
    Forwarded(Command),
    /// From the coordinator.
    Point {
        url: String,
        /// The newest point that it has just found in the archive.
        newest: Option<PointId>,
        ask: Ask,
    },
    /// From the coordinator, which asks how far the broker is with the topics that are being restored.
    Restores,
}

/// Each is answered with the [`Status`], unless it says otherwise.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    Status,
    /// Takes a point unless there is a whole one that is later than this time of the coordinator's clock, or than now. It can be
    /// repeated, also to a new coordinator.
    TakePoint {
        after_ms: Option<i64>,
    },
    /// Starts to verify one point, or all.
    Verify {
        point: Option<PointId>,
    },
    /// Is answered with a plan. It changes nothing.
    PlanRestore(RestoreRequest),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    Status(Box<Status>),
    Point(Reply),
    Restores(Vec<RestoreProgress>),
    /// `None` while the broker searches. The same request then waits for it again.
    Plan(Option<Box<RestorePlan>>),
    /// The broker has no `millstream.archive.url`.
    NoArchive {
        broker: i32,
    },
    /// Another try may succeed.
    Unavailable(String),
    Refused(String),
}

/// What the coordinator knows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Status {
    pub url: String,
    pub is_enabled: bool,
    #[serde(with = "plain")]
    pub now: Timestamp,
    /// `None` if the archive was read without a cluster.
    pub interval_ms: Option<u64>,
    /// The oldest first. `None` until the archive has been listed.
    pub points: Option<Vec<PointSummary>>,
    /// Why the last attempt has not given a whole point.
    pub failure: Option<Failure>,
    pub verification: Option<VerificationRun>,
    pub restores: Vec<RestoreProgress>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PointSummary {
    pub id: PointId,
    pub topics: usize,
    pub partitions: usize,
    pub size_bytes: u64,
    /// The number of partitions that are not of the point's instant.
    pub gaps: usize,
    /// Whether a verification or a sweep has found an object of it damaged.
    pub is_damaged: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Failure {
    /// When the attempt began.
    #[serde(with = "plain")]
    pub began: Timestamp,
    pub cause: String,
    /// Whether it lasts until somebody acts.
    pub is_lasting: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VerificationRun {
    /// Tells two runs apart.
    pub id: u64,
    pub is_over: bool,
    /// Why it has ended early.
    pub failure: Option<String>,
    pub found: Verification,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreRequest {
    /// Tells a repeated request from a new one.
    pub asked_ms: i64,
    #[serde(with = "plain")]
    pub topic: TopicName,
    pub point: Option<PointId>,
    /// No later point is used.
    pub time_ms: Option<i64>,
    pub allows_partial: bool,
    pub wants_offsets: bool,
}

/// The topic to create.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestorePlan {
    pub point: PointId,
    pub partitions: usize,
    pub replication_factor: usize,
    pub size_bytes: u64,
    /// With `millstream.restore.from`.
    pub configs: BTreeMap<String, String>,
    /// The groups whose offsets the brokers will set.
    pub groups: Vec<String>,
    /// Why a later point that has the topic is not used.
    pub passed_over: Option<String>,
}

/// That of one topic, on one broker or on all.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreProgress {
    #[serde(with = "plain")]
    pub topic_id: TopicId,
    /// The partitions that are whole and committed.
    pub done: BTreeSet<i32>,
    pub remaining_bytes: u64,
    pub problem: Option<RestoreProblem>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestoreProblem {
    pub cause: String,
    /// Whether it lasts until somebody acts.
    pub is_lasting: bool,
}

impl RestoreProgress {
    #[must_use]
    pub fn new(topic_id: TopicId) -> Self {
        RestoreProgress {
            topic_id,
            done: BTreeSet::new(),
            remaining_bytes: 0,
            problem: None,
        }
    }

    /// Ignores the progress of another topic.
    pub fn add(&mut self, part: &RestoreProgress) {
        if part.topic_id != self.topic_id {
            return;
        }
        self.done.extend(&part.done);
        self.remaining_bytes += part.remaining_bytes;

        let problems = self.problem.take().into_iter().chain(part.problem.clone());
        self.problem = problems.max_by_key(|problem| problem.is_lasting);
    }
}

impl Status {
    /// The newest point that is not partial.
    #[must_use]
    pub fn newest_whole(&self) -> Option<&PointSummary> {
        let mut points = self.points.iter().flatten();
        points.rfind(|point| point.gaps == 0 && point.id.time <= self.now)
    }
}

impl PointSummary {
    #[must_use]
    pub fn of(point: &Point, is_damaged: bool) -> Self {
        PointSummary {
            id: point.id,
            topics: point.topics,
            partitions: point.partitions,
            size_bytes: point.size_bytes(),
            gaps: point.gaps.len(),
            is_damaged,
        }
    }
}
