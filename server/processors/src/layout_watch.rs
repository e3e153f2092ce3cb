//! Waits for changes of the cluster's layout, and shows its topics to the followers of internal topics.

use std::sync::Arc;

use client::follower::{KnownTopic, KnownTopics};
use deployment::placement::{Layout, NextChange, Placement};
use model::PartitionIndex;

struct TopicsOfLayout(Arc<dyn Placement>);

pub(crate) fn known_topics(placement: Arc<dyn Placement>) -> Arc<dyn KnownTopics> {
    Arc::new(TopicsOfLayout(placement))
}

impl KnownTopics for TopicsOfLayout {
    fn topic(&self, name: &str) -> Option<KnownTopic> {
        let layout = self.0.layout();
        let first = layout.partition(name, PartitionIndex::new(0));

        Some(KnownTopic {
            id: layout.topic(name)?.id,
            has_leader: first.is_some_and(|partition| partition.leader.is_some()),
        })
    }

    fn next_change(&self) -> NextChange {
        self.0.next_change()
    }
}

/// Waits for a layout in which `find` finds something.
pub(crate) async fn await_layout<T>(placement: &dyn Placement, find: impl Fn(&dyn Layout) -> Option<T>) -> T {
    loop {
        let change = placement.next_change();
        if let Some(found) = find(&*placement.layout()) {
            return found;
        }
        change.await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, mpsc};

    use client::follower::{Follower, Progress, Source, follow};
    use model::record_batch::Record;
    use tokio::sync::watch;

    use super::*;
    use crate::tasks::tests::node::TestNode;
    use crate::tasks::tests::run;

    const TOPIC: &str = "followed";

    /// Blocks after applying records until the test releases it. Notes at each reset whether it counts as caught up.
    struct Held {
        progress: Progress,
        taken: watch::Sender<usize>,
        go_on: Mutex<mpsc::Receiver<()>>,
        reached_at_reset: watch::Sender<Option<bool>>,
    }

    impl Follower for Held {
        fn progress(&self) -> &Progress {
            &self.progress
        }

        fn reset(&self) {
            self.reached_at_reset
                .send_replace(Some(self.progress.has_reached_end()));
        }

        fn take(&self, records: Vec<Record>, _: bool) {
            self.taken.send_modify(|taken| *taken += records.len());
            // A closed channel means that the test has ended.
            let _ = self.go_on.lock().unwrap().recv();
        }
    }

    fn source_of(node: &TestNode) -> Source {
        Source {
            client: node.client.clone(),
            topics: known_topics(node.placement.clone()),
            topic: TOPIC,
        }
    }

    #[test]
    fn a_follower_that_resets_after_deleted_records_is_not_caught_up() {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = TestNode::start(folder.path());
            node.topics(&[TOPIC]);
            node.send(TOPIC, "k", None).await;
            let (taken, mut takes) = watch::channel(0);
            let (let_go_on, go_on) = mpsc::channel();
            let (reached_at_reset, mut resets) = watch::channel(None);
            let held = Arc::new(Held {
                progress: Progress::default(),
                taken,
                go_on: Mutex::new(go_on),
                reached_at_reset,
            });
            let source = source_of(&node);
            let follower = tokio::spawn(follow(source, held.clone()));
            takes.wait_for(|taken| *taken == 1).await.unwrap();
            // While the follower is blocked on the last record, another is appended and both are deleted.
            node.send(TOPIC, "k", None).await;
            node.broker.delete_all_records(TOPIC);
            let_go_on.send(()).unwrap();
            let at_reset = *resets.wait_for(Option::is_some).await.unwrap();
            assert_eq!(at_reset, Some(false));
            // The follower continues from the new log start offset.
            node.send(TOPIC, "k", None).await;
            takes.wait_for(|taken| *taken == 2).await.unwrap();
            let_go_on.send(()).unwrap();
            let mut changes = held.progress.changes();
            drop(
                changes
                    .wait_for(|position| position.end_reached_at.is_some())
                    .await
                    .unwrap(),
            );
            follower.abort();
            node.stop().await;
        });
    }

    #[test]
    fn a_topic_that_is_deleted_between_two_fetches_resets_its_follower() {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = TestNode::start(folder.path());
            node.topics(&[TOPIC]);
            node.send(TOPIC, "k", None).await;

            let (taken, mut takes) = watch::channel(0);
            let (let_go_on, go_on) = mpsc::channel();
            let (reached_at_reset, mut resets) = watch::channel(None);
            let held = Arc::new(Held {
                progress: Progress::default(),
                taken,
                go_on: Mutex::new(go_on),
                reached_at_reset,
            });
            let source = source_of(&node);
            let follower = tokio::spawn(follow(source, held.clone()));

            // The follower is blocked on the record, so no fetch is running when the topic is deleted.
            takes.wait_for(|taken| *taken == 1).await.unwrap();
            node.broker.delete_topic(TOPIC);
            let_go_on.send(()).unwrap();

            let at_reset = *resets.wait_for(Option::is_some).await.unwrap();
            assert_eq!(at_reset, Some(false));

            follower.abort();
            node.stop().await;
        });
    }
}
