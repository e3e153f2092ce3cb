//! Keeps the tasks of this node that write to one repartition topic close together in event time, while they have a backlog.
//!
//! The readers merge all writers by time. They have room for a few steps of a writer that is ahead, and must fetch the rest again when
//! its turn comes. Pace only saves that work: no result depends on it, and a writer never waits for long.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Monotonic, PartitionIndex, Timestamp, TopicName};
use tokio::sync::watch;
use tokio::time::timeout;

/// A writer takes a step after this time, however far ahead it is. Its transaction may be open.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// A writer that has taken no step for this long holds nobody back. It may be paused or gone.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// The repartition topic, the index among its writers, and the partition of that writer's input.
pub(super) type WriterId = (TopicName, u8, PartitionIndex);

/// The writers that have a backlog.
#[derive(Default)]
pub(super) struct Pace(watch::Sender<Times>);

/// The time that each writer has passed on, and when it said so.
#[derive(Default)]
struct Times(BTreeMap<WriterId, (Timestamp, Monotonic)>);

impl Pace {
    /// `time` is `None` once the writer has no backlog.
    pub(super) fn note(&self, writer: &WriterId, time: Option<Timestamp>) {
        self.0
            .send_modify(|times| times.note(writer, time, client::clock::monotonic()));
    }

    /// Waits a little for the other writers of the topic to reach `time`.
    pub(super) async fn wait_for(&self, topic: &TopicName, time: Timestamp) {
        let mut times = self.0.subscribe();
        drop(timeout(WAIT_MAX, times.wait_for(|times| times.have_reached(topic, time))).await);
    }
}

impl Times {
    fn note(&mut self, writer: &WriterId, time: Option<Timestamp>, now: Monotonic) {
        self.0
            .retain(|id, (_, at)| id != writer && now.since(*at) < SILENCE_MAX);
        self.0.extend(time.map(|time| (writer.clone(), (time, now))));
    }

    fn have_reached(&self, topic: &TopicName, wanted: Timestamp) -> bool {
        self.0.iter().all(|(id, (time, _))| id.0 != *topic || *time >= wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_active_writer_of_the_same_topic_with_a_backlog_holds_others_back() {
        let writer = |topic, partition| (TopicName::new(topic).unwrap(), 0, PartitionIndex::new(partition));
        let (fast, slow, other) = (writer("a", 0), writer("a", 1), writer("b", 1));
        let (mut times, start) = (Times::default(), Monotonic::default());
        let mut note = |writer, time: Option<i64>, now| {
            times.note(writer, time.map(Timestamp::from_millis), now);
            times.have_reached(&fast.0, Timestamp::from_millis(5))
        };
        assert!(note(&other, Some(1), start));
        assert!(!note(&slow, Some(4), start));
        assert!(note(&slow, Some(5), start));
        assert!(!note(&slow, Some(4), start));
        assert!(note(&slow, None, start));
        assert!(!note(&slow, Some(4), start));
        assert!(note(&fast, Some(9), start.plus(SILENCE_MAX)));
    }
}
