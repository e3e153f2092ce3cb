//! How far a group is behind, in each partition and in total.
//!
//! A total never leaves out a partition. It is a range or unknown instead, as in the statistics of the HTTP API.

use std::collections::BTreeMap;
use std::fmt;

use api::queues::Queue;
use client::admin::{GroupDescription, OffsetSpec};
use client::{CallContext, Client, Error, Isolation};
use model::{Offset, TopicPartition};
use serde_json::{Value, json};

use crate::options::Session;
use crate::output::counted;

/// A group, and its progress in its partitions.
pub(super) struct GroupProgress {
    pub(super) description: GroupDescription,
    pub(super) partitions: Vec<Progress>,
}

pub(super) struct Progress {
    pub(super) partition: TopicPartition,
    pub(super) committed: Option<Offset>,
    start: Option<Offset>,
    pub(super) end: Option<Offset>,
    /// Only markers and aborted records follow the committed offset.
    is_caught_up: bool,
    pub(super) member: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TotalLag {
    Exact(i64),
    /// Some partitions have records but no committed offset. A consumer may start at either end of them.
    Range {
        min: i64,
        max: i64,
    },
    Unknown,
}

impl GroupProgress {
    /// Reads the committed offsets. [`add_log_offsets`] completes the result.
    pub(super) async fn read(
        client: &Client,
        context: &CallContext,
        description: GroupDescription,
    ) -> Result<Self, Error> {
        let offsets = client.group_offsets(context, &description.id, None, false).await?;
        let partitions = client.group_partitions(context, &description, &offsets).await?;
        let reader = |partition: &_| description.members.iter().find(|it| it.assignment.contains(partition));
        let rows = partitions.into_iter().map(|partition| Progress {
            committed: offsets.get(&partition).map(|committed| committed.offset),
            start: None,
            end: None,
            is_caught_up: false,
            member: reader(&partition).map(|it| it.id.clone()),
            partition,
        });
        let partitions = rows.collect();
        Ok(GroupProgress {
            description,
            partitions,
        })
    }
}

/// Looks up the logs of all rows together. Those of a partition without a leader stay unknown.
pub(super) async fn add_log_offsets(session: &Session, rows: Vec<&mut Progress>) {
    let (starts, ends) = tokio::join!(
        log_offsets(session, rows.iter().map(|row| &row.partition), OffsetSpec::Earliest),
        log_offsets(session, rows.iter().map(|row| &row.partition), OffsetSpec::Latest),
    );
    let unread = rows
        .iter()
        .filter_map(|row| Some((row.partition.clone(), row.committed?..*ends.get(&row.partition)?)));
    let unread: Vec<_> = unread.collect();
    let caught_up = session.client.caught_up(unread).await;
    for row in rows {
        row.is_caught_up = row
            .committed
            .is_some_and(|offset| caught_up.contains(&row.partition, offset));
        row.start = starts.get(&row.partition).copied();
        row.end = ends.get(&row.partition).copied();
    }
}

async fn log_offsets(
    Session { client, context }: &Session,
    partitions: impl Iterator<Item = &TopicPartition>,
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, Offset> {
    let specs: BTreeMap<_, _> = partitions.map(|partition| (partition.clone(), spec)).collect();
    let listed = client
        .list_available_offsets(context, &specs, Isolation::ReadUncommitted)
        .await;
    let found = listed
        .into_iter()
        .filter_map(|(partition, listed)| Some((partition, listed.ok()??.offset)));
    found.collect()
}

impl Progress {
    pub(super) fn lag(&self) -> Option<i64> {
        if self.is_caught_up {
            return Some(0);
        }
        Some(self.end?.since(self.committed?)).filter(|lag| *lag >= 0)
    }

    /// Explains a lag that includes deleted offsets. Nobody can look up what those were.
    pub(super) fn deleted_note(&self) -> Option<String> {
        let deleted = self.start?.since(self.committed?);
        (deleted > 0).then(|| {
            format!(
                "the lag in {} includes {} that the log no longer has: missed records, or transaction markers",
                self.partition,
                counted(usize::try_from(deleted).unwrap_or(usize::MAX), "offset")
            )
        })
    }

    /// The least and the most that the lag can be.
    fn lag_limits(&self) -> Option<(i64, i64)> {
        match self.committed {
            Some(_) => self.lag().map(|lag| (lag, lag)),
            None => Some((0, self.end?.since(self.start?).max(0))),
        }
    }
}

impl TotalLag {
    pub(super) fn of(rows: &[Progress]) -> Self {
        let limits = rows.iter().try_fold((0_i64, 0_i64), |(min, max), row| {
            let (least, most) = row.lag_limits()?;
            Some((min.saturating_add(least), max.saturating_add(most)))
        });
        match limits.filter(|_| !rows.is_empty()) {
            Some((min, max)) if min == max => TotalLag::Exact(min),
            Some((min, max)) => TotalLag::Range { min, max },
            None => TotalLag::Unknown,
        }
    }

    pub(super) fn of_queue(queue: &Queue) -> Self {
        queue.lag.map_or(TotalLag::Unknown, TotalLag::Exact)
    }

    /// Adds `lag` and `lag_range` to a JSON object. At most one of them is not null.
    pub(super) fn add_to(self, mut object: Value) -> Value {
        (object["lag"], object["lag_range"]) = match self {
            TotalLag::Exact(lag) => (json!(lag), Value::Null),
            TotalLag::Range { min, max } => (Value::Null, json!({"min": min, "max": max})),
            TotalLag::Unknown => (Value::Null, Value::Null),
        };
        object
    }
}

impl fmt::Display for TotalLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TotalLag::Exact(lag) => write!(f, "{lag}"),
            TotalLag::Range { min, max } => write!(f, "{min} to {max}"),
            TotalLag::Unknown => f.write_str("unknown"),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicName};

    use super::*;

    /// Takes the start, the committed offset and the end. -1 is unknown.
    fn row(offsets: [i64; 3]) -> Progress {
        let [start, committed, end] = offsets.map(Offset::from_wire);
        Progress {
            partition: TopicPartition {
                topic: TopicName::new("orders").unwrap(),
                partition: PartitionIndex::from_wire(0).unwrap(),
            },
            committed,
            start,
            end,
            is_caught_up: false,
            member: None,
        }
    }

    fn total(rows: &[[i64; 3]]) -> TotalLag {
        TotalLag::of(&Vec::from_iter(rows.iter().copied().map(row)))
    }

    #[test]
    fn a_lag_that_includes_deleted_offsets_says_so() {
        let note = row([5, 3, 9]).deleted_note().unwrap();
        assert!(note.starts_with("the lag in orders-0 includes 2 offsets"), "{note}");
        assert_eq!(row([3, 3, 9]).deleted_note(), None);
    }

    #[test]
    fn a_partition_without_a_commit_widens_the_total_lag_by_its_records() {
        assert_eq!(total(&[[0, 2, 5], [0, 1, 2]]), TotalLag::Exact(4));
        assert_eq!(total(&[[0, 2, 5], [7, -1, 7]]), TotalLag::Exact(3));
        assert_eq!(total(&[[0, 2, 5], [10, -1, 30]]), TotalLag::Range { min: 3, max: 23 });
    }

    #[test]
    fn one_unknown_partition_makes_the_total_lag_unknown() {
        for unknown in [[0, 2, -1], [0, 9, 5], [-1, -1, 5], [0, -1, -1]] {
            assert_eq!(total(&[[0, 2, 5], unknown]), TotalLag::Unknown, "{unknown:?}");
        }
        assert_eq!(total(&[]), TotalLag::Unknown);
    }
}
