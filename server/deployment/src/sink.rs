//! What a sink stores and reports. A sink is a [`Deployment`] whose tasks deliver its input to a system outside the cluster.
//!
//! ```text
//! __millstream_deployments    sink/NAME    JSON: Deployment, with `sink`
//! NAME-changelog              sink         JSON: SinkCommit, in the partition of its task
//! ```
//! Neither holds a host or a secret. A sink names a connection, which each node defines in its own file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::dead_letter::Offsets;
use crate::records::{Deployment, ProcessorName};

/// The key of every record in a sink's changelog.
pub const COMMIT_KEY: &[u8] = b"sink";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sink {
    #[serde(flatten)]
    pub target: Target,
    /// By partition: the offset that an operator has last told the sink to give up on.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub skipped: Offsets,
    /// The id of the latest restore of the cluster, if the sink is older.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub restore_id: Option<String>,
}

/// Where the records go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    Http(HttpSink),
    Postgres(PostgresSink),
    Files(FilesSink),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpSink {
    pub connection: String,
    pub method: Method,
    /// Below the connection's URL, with `{NAME}` for each parameter. It may be empty.
    pub path: String,
    /// The expression for each name in the path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub parameters: BTreeMap<String, String>,
    /// The most requests that one task has in flight.
    pub concurrency: u32,
    pub timeout_ms: u64,
    pub give_up_after_ms: u64,
    /// The field that gets the response. The results go to [`Deployment::output`].
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reply_as: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    Post,
    Put,
    Patch,
    Get,
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostgresSink {
    pub connection: String,
    /// As SQL writes it, such as `sales."Revenue"`.
    pub table: String,
    /// The columns that identify a row. Without them, rows are appended.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub upsert: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilesSink {
    pub connection: String,
    /// A folder below the connection's URL, without a `/` at either end.
    pub prefix: String,
    /// How long a record waits at most for its file.
    pub every_ms: u64,
}

/// What a task has done. Each commit replaces the last.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SinkCommit {
    /// The id of the topic that the offsets belong to.
    pub input_id: String,
    /// Stands in for the id in a cluster without topic ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub landmark: Option<String>,
    /// The latest leader epoch among the records that were read.
    pub input_epoch: Option<i32>,
    /// A task with a lower one is no longer the owner.
    pub task_epoch: i32,
    pub position: SinkPosition,
    pub counts: SinkCounts,
    /// The version of the sink to which the receiver has answered 410.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gone_in_version: Option<u64>,
    /// When the task first ran. It tells this sink from an earlier one with its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_database: Option<DatabasePosition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<FilePlan>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<SinkRestore>,
}

/// The latest restore that a task has gone through. The original cluster may have delivered other records under the offsets after the
/// backup point. Its files and its position in a database must therefore not count for this task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SinkRestore {
    pub id: String,
    /// The task's first leader epoch after it. The name of a file has no lower one.
    pub epoch: i32,
    /// Whether [`SinkCommit::started_ms`] still names the original's row in `millstream_offsets`.
    pub shares_row: bool,
}

impl SinkCommit {
    /// Does nothing unless the restore is new to the task, whose leader epoch is `epoch`.
    pub fn note_restore(&mut self, sink: &Sink, epoch: i32) {
        let known = self.restore.as_ref().map(|restore| &restore.id);
        let Some(id) = sink.restore_id.as_ref().filter(|id| Some(*id) != known) else {
            return;
        };

        self.file = None;
        self.restore = Some(SinkRestore {
            id: id.clone(),
            epoch,
            shares_row: matches!(sink.target, Target::Postgres(_)),
        });
    }
}

/// The offset that a task has last seen in the table `millstream_offsets`. A database that has a lower one has lost rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabasePosition {
    pub connection: String,
    pub table: String,
    pub next: i64,
}

/// The next file of a task. Its name comes from the first record, and stays if that record is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FilePlan {
    pub offset: i64,
    pub epoch: i32,
    /// `every` counts from here.
    pub arrival_ms: i64,
    /// The end of its range, once it is due. From then on, the file may exist.
    pub end: Option<i64>,
}

/// Every offset below `next` is finished, apart from those in `unfinished`.
///
/// ```text
/// offsets   0 1 2 3 4 5 6 7 8
/// finished  x x     x x   x        unfinished: 2..4 and 6..7, next: 8
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SinkPosition {
    pub next: i64,
    /// Ranges without their ends, in ascending order.
    pub unfinished: Vec<(i64, i64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SinkCounts {
    pub delivered: u64,
    /// The records that became dead letters.
    pub rejected: u64,
    /// The part of `rejected` since the last delivery.
    pub rejected_in_a_row: u64,
    /// The offsets that were deleted before their delivery, and that an operator has skipped.
    pub lost: u64,
}

/// What the task of a sink adds to its status. The counts and the position are those of its last commit.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SinkProgress {
    /// What the `attempts` are about. A report can outlive its sink, and a new one can have the same name.
    pub connection: String,
    pub input: String,
    pub counts: SinkCounts,
    /// The offsets above the task's position that are finished too.
    pub finished_ahead: i64,
    /// No offset from this one on is finished.
    pub next: i64,
    /// The offsets from `next` on that have no record to deliver, such as transaction markers. A request for the status counts them.
    #[serde(skip)]
    pub empty_offsets: i64,
    /// The records that it holds, and those among them that have failed.
    pub waiting: u32,
    pub failing: u32,
    /// The most requests that it allows itself now.
    pub concurrency: u32,
    /// Since when records wait, and none has finished.
    pub waiting_since_ms: Option<i64>,
    /// Why the latest request has failed, while a record waits for a retry. It quotes neither a record nor an answer.
    pub failure: Option<String>,
    /// Requests since the task started.
    pub successes: u64,
    pub failures: u64,
    /// The latest successes and the latest failures, oldest first.
    pub attempts: Vec<Attempt>,
    /// Why retention may soon delete records that are not delivered.
    pub retention_risk: Option<String>,
}

/// One request, one transaction of a database, or one upload.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attempt {
    pub time_ms: i64,
    pub duration_ms: u64,
    pub offset: i64,
    pub is_success: bool,
    pub status: Option<u16>,
    /// Why there is no status.
    pub error: Option<String>,
    /// The start of the response's body, without the connection's secrets.
    pub answer: Option<String>,
}

/// The topic that stands for a connection in ACLs, because Kafka's resource types are fixed.
#[must_use]
pub fn stand_in_topic(connection: &str) -> String {
    format!("__connection.{connection}")
}

/// For a sink that cannot redrive. It keeps the order, so each row ends with its latest record.
#[must_use]
pub fn way_to_resend(sink: &ProcessorName) -> String {
    format!("run `millstream sink delete {sink}`, and apply it with `start: earliest` to write all records again")
}

impl Target {
    /// Its field in a file.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Target::Http(_) => "http",
            Target::Postgres(_) => "postgres",
            Target::Files(_) => "files",
        }
    }

    /// What its connection must have.
    #[must_use]
    pub const fn needed_url(&self) -> &'static str {
        match self {
            Target::Http(_) => "an http or https URL",
            Target::Postgres(_) => "a postgres URL",
            Target::Files(_) => "an s3 or file URL",
        }
    }

    #[must_use]
    pub fn connection(&self) -> &str {
        match self {
            Target::Http(http) => &http.connection,
            Target::Postgres(postgres) => &postgres.connection,
            Target::Files(files) => &files.connection,
        }
    }
}

impl Method {
    pub const ALL: [Method; 5] = [Method::Post, Method::Put, Method::Patch, Method::Get, Method::Delete];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Method::Post => "POST",
            Method::Put => "PUT",
            Method::Patch => "PATCH",
            Method::Get => "GET",
            Method::Delete => "DELETE",
        }
    }

    #[must_use]
    pub const fn has_body(self) -> bool {
        !matches!(self, Method::Get | Method::Delete)
    }
}

impl SinkPosition {
    #[must_use]
    pub fn first_unfinished(&self) -> i64 {
        self.unfinished.first().map_or(self.next, |(start, _)| *start)
    }

    /// How many offsets above the first unfinished one are finished.
    #[must_use]
    pub fn finished_ahead(&self) -> i64 {
        let unfinished: i64 = self.unfinished.iter().map(|(start, end)| end - start).sum();
        self.next - self.first_unfinished() - unfinished
    }

    /// The first offset from this one on that is not finished.
    #[must_use]
    pub fn unfinished_from(&self, offset: i64) -> i64 {
        let index = self.unfinished.partition_point(|(_, end)| *end <= offset);
        let start = self.unfinished.get(index).map_or(self.next, |(start, _)| *start);
        start.max(offset)
    }

    #[must_use]
    pub fn unfinished_between(&self, start: i64, end: i64) -> u64 {
        let ranges = self.unfinished.iter().copied().chain([(self.next, i64::MAX)]);
        ranges
            .map(|(first, after)| (after.min(end) - first.max(start)).max(0).unsigned_abs())
            .sum()
    }

    /// Any client with the right can write to a changelog.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let bounds = self.unfinished.iter().flat_map(|(start, end)| [*start, *end]);
        [0].into_iter()
            .chain(bounds)
            .chain([self.next, i64::MAX / 2])
            .is_sorted()
    }

    pub fn finish(&mut self, offset: i64) {
        let ranges = std::mem::take(&mut self.unfinished);
        let unread = (self.next, self.next.max(offset));

        for (start, end) in ranges.into_iter().chain([unread]) {
            for (start, end) in [(start, end.min(offset)), (start.max(offset + 1), end)] {
                if start < end {
                    self.add_unfinished(start, end);
                }
            }
        }
        self.next = self.next.max(offset + 1);
    }

    pub fn finish_below(&mut self, offset: i64) {
        self.next = self.next.max(offset);
        self.unfinished.retain(|(_, end)| *end > offset);
        if let Some((start, _)) = self.unfinished.first_mut() {
            *start = offset.max(*start);
        }
    }

    /// Call it in ascending order.
    pub fn add_unfinished(&mut self, start: i64, end: i64) {
        match self.unfinished.last_mut() {
            Some((_, last_end)) if *last_end == start => *last_end = end,
            _ => self.unfinished.push((start, end)),
        }
    }
}

impl Deployment {
    #[must_use]
    pub fn is_sink(&self) -> bool {
        self.sink.is_some()
    }

    /// False for a sink without `reply`.
    #[must_use]
    pub fn has_output(&self) -> bool {
        let has_reply = |sink: &Sink| matches!(&sink.target, Target::Http(http) if http.reply_as.is_some());
        self.sink.as_ref().is_none_or(has_reply)
    }

    /// Whether it is a sink in whose table a record replaces the earlier ones of its row.
    #[must_use]
    pub fn upserts(&self) -> bool {
        let target = self.sink.as_ref().map(|sink| &sink.target);
        matches!(target, Some(Target::Postgres(postgres)) if !postgres.upsert.is_empty())
    }

    /// Whether it is a sink whose receiver can depend on the order of each key.
    #[must_use]
    pub fn keeps_key_order(&self) -> bool {
        let target = self.sink.as_ref().map(|sink| &sink.target);
        matches!(target, Some(Target::Http(_))) || self.upserts()
    }

    /// What users call it.
    #[must_use]
    pub fn noun(&self) -> &'static str {
        if self.is_sink() { "sink" } else { "processor" }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{decode_value, encode_value};

    #[test]
    fn offsets_can_finish_in_any_order() {
        let mut position = SinkPosition::default();
        for offset in [7, 4, 0, 5, 4, 1] {
            position.finish(offset);
        }
        assert_eq!((position.next, &position.unfinished[..]), (8, &[(2, 4), (6, 7)][..]));

        position.finish_below(3);
        assert_eq!(position.unfinished, [(3, 4), (6, 7)]);
        position.finish_below(9);
        assert_eq!((position.next, position.unfinished.len()), (9, 0));
    }

    #[test]
    fn a_sink_keeps_its_stored_form() {
        for stored in [
            r#"{"http":{"connection":"a","method":"GET","path":"","concurrency":1,"timeout_ms":2,"give_up_after_ms":3},"skipped":{"0":7}}"#,
            r#"{"postgres":{"connection":"a","table":"b","upsert":["c"]}}"#,
            r#"{"files":{"connection":"a","prefix":"b","every_ms":1000}}"#,
        ] {
            assert_eq!(encode_value(&decode_value::<Sink>(stored.as_bytes()).unwrap()), stored);
        }
    }

    #[test]
    fn a_file_plan_keeps_its_stored_form() {
        let stored = r#"{"offset":7,"epoch":3,"arrival_ms":1000,"end":9}"#;
        let plan: FilePlan = decode_value(stored.as_bytes()).unwrap();
        assert_eq!(encode_value(&plan), stored);
    }

    #[test]
    fn a_commit_keeps_its_stored_form() {
        let stored = r#"{"input_id":"a","input_epoch":3,"task_epoch":4,"position":{"next":8,"unfinished":[[2,4],[6,7]]},"counts":{"delivered":4,"rejected":1,"rejected_in_a_row":0,"lost":0}}"#;
        let commit: SinkCommit = decode_value(stored.as_bytes()).unwrap();
        assert_eq!(encode_value(&commit), stored);

        let position = commit.position;
        assert_eq!((position.first_unfinished(), position.finished_ahead()), (2, 3));
        let unfinished = Vec::from_iter((0..10).map(|offset| position.unfinished_from(offset)));
        assert_eq!(unfinished, [2, 2, 2, 3, 6, 6, 6, 8, 8, 9]);
    }
}
