//! Follows a compacted single-partition topic from its beginning until the node stops.
//!
//! The topic may not exist yet, be deleted, be recreated or be temporarily unavailable. The follower's state is reset
//! if the topic is deleted or recreated, and kept if it is only unavailable.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{CallContext, Client, Error, FetchLimits, Fetched, Isolation, Start};
use deployment::placement::{Layout, Placement};
use deployment::records::{DEPLOYMENTS_TOPIC, LOCK_KEY};
use model::record_batch::Record;
use model::{Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::back_off::BackOff;
use crate::plugins::Plugins;

/// How long one fetch waits for a new record.
const FETCH_WAIT: Duration = Duration::from_secs(5);
/// The maximum bytes per fetch. A larger first batch is still returned whole.
const FETCH_BYTES_MAX: usize = 1 << 20;
const PARTITION: PartitionIndex = PartitionIndex::new(0);

/// Holds the state built from a topic's records.
pub trait Follower: Send + Sync + 'static {
    /// Discards all state, because the topic was deleted or recreated.
    fn reset(&self);

    /// Applies records in log order. Called on a thread that may block. `at_end` means that there are currently no more
    /// records.
    fn take(&self, records: Vec<Record>, at_end: bool);

    /// Follows a [`Follower::take`] at the end, on its thread. The state has been built from these offsets.
    fn reached_end(&self, _topic: TopicId, _offsets: Range<Offset>) {}

    /// Returns when the applied records have taken effect, or after a timeout.
    fn settled(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Records that all offsets below `next` have been applied.
    fn followed(&self, next: Offset);

    /// Records why the last fetch has failed.
    fn failed(&self, _cause: String) {}
}

impl Follower for registry::Registry {
    fn failed(&self, cause: String) {
        self.note_failure(cause);
    }

    fn reset(&self) {
        registry::Registry::reset(self);
    }

    fn take(&self, records: Vec<Record>, at_end: bool) {
        self.apply(&records, at_end);
    }

    fn reached_end(&self, topic: TopicId, offsets: Range<Offset>) {
        self.note_end(schemas::store::Reading {
            topic_id: topic.to_string(),
            start_offset: offsets.start.get(),
            end_offset: offsets.end.get(),
        });
    }

    fn followed(&self, next: Offset) {
        self.note_followed(next);
    }
}

/// The topic to follow and the client that reads it.
pub(crate) struct Source {
    pub(crate) placement: Arc<dyn Placement>,
    pub(crate) client: Client,
    pub(crate) context: CallContext,
    pub(crate) topic: &'static str,
    /// Set once the topic has been read to its end. Only then does a missing entry mean that it does not exist.
    pub(crate) reached: Arc<AtomicBool>,
    /// Notified after the followed offset or `reached` may have advanced.
    pub(crate) progress: watch::Sender<()>,
}

impl Plugins {
    /// Follows another topic of the nodes. The future never ends.
    pub fn follow<F: Follower>(&self, topic: &'static str, follower: Arc<F>) -> impl Future<Output = ()> + use<F> {
        let source = Source {
            placement: self.placement.clone(),
            client: self.client.clone(),
            context: self.context.clone(),
            topic,
            reached: Arc::default(),
            progress: watch::Sender::new(()),
        };
        follow(source, follower)
    }

    /// Whether this node knows the topic.
    pub fn has_topic(&self, name: &str) -> bool {
        self.placement.layout().topic(name).is_some()
    }
}

/// Never returns.
pub(crate) async fn follow<F: Follower>(source: Source, follower: Arc<F>) {
    let mut back_off = BackOff::default();
    let mut begun: Option<TopicId> = None;
    let (mut position, mut start) = (Start::Earliest, Offset::ZERO);
    loop {
        let Some(id) = source.await_leader(begun.is_some()).await else {
            forget(&source, &*follower);
            begun = None;
            continue;
        };
        let gone = |it: &dyn Layout| it.topic(source.topic).is_none_or(|topic| topic.id != id).then_some(());
        let change = source.placement.next_change();
        if begun.is_some_and(|begun| begun != id) {
            info!(
                topic = source.topic,
                "the topic was recreated; reading it from the beginning"
            );
            forget(&source, &*follower);
        }
        if begun != Some(id) {
            begun = Some(id);
            position = Start::Earliest;
        }
        let fetched = tokio::select! {
            fetched = source.fetch(position) => fetched,
            () = await_layout(&*source.placement, gone) => {
                forget(&source, &*follower);
                begun = None;
                continue;
            }
        };
        match fetched {
            Ok(fetched) => {
                back_off.reset();
                if position == Start::Earliest {
                    start = fetched.log_start.unwrap_or_default();
                }
                position = Start::Resume(fetched.next, fetched.epoch);
                let is_end = fetched.next >= fetched.end;
                let is_change = |record: &Record| record.key.as_deref() != Some(LOCK_KEY);
                if source.topic == DEPLOYMENTS_TOPIC && fetched.records.iter().any(is_change) {
                    // A deployment names topics that were created just before it.
                    source.placement.refresh().await;
                }
                take(&follower, id, start, fetched).await;
                source.reached.fetch_or(is_end, Ordering::AcqRel);
                source.progress.send_replace(());
            }
            Err(Error::OutOfRange { log_start, .. }) => {
                warn!(topic = source.topic, offset = %log_start, "records were deleted or lost; reading the topic from the beginning");
                forget(&source, &*follower);
                position = Start::Earliest;
                tokio::time::sleep(back_off.next()).await;
            }
            Err(error) => {
                let error = model::causes::describe(&error);
                warn!(topic = source.topic, error, "cannot read the topic; will retry");
                follower.failed(error);
                // New metadata may name a new leader.
                tokio::select! {
                    () = tokio::time::sleep(back_off.next()) => {}
                    () = change => {}
                }
            }
        }
    }
}

fn forget(source: &Source, follower: &impl Follower) {
    // Clear the flag first, so that readers do not mistake the reset state for a complete one.
    source.reached.store(false, Ordering::Release);
    follower.reset();
    follower.followed(Offset::ZERO);
}

async fn take<F: Follower>(follower: &Arc<F>, topic: TopicId, start: Offset, fetched: Fetched) {
    let Fetched { records, next, end, .. } = fetched;
    let on_pool = follower.clone();
    let taken = tokio::task::spawn_blocking(move || {
        on_pool.take(records, next >= end);
        if next >= end {
            on_pool.reached_end(topic, start..next);
        }
    });
    if let Err(error) = taken.await {
        warn!(%error, "cannot apply the records of an internal topic");
    }
    follower.settled().await;
    follower.followed(next);
}

impl Source {
    /// Returns the topic's id once it has a leader. If `has_state` is set, returns `None` as soon as the topic does not
    /// exist, because a deletion can also arrive between two fetches.
    async fn await_leader(&self, has_state: bool) -> Option<TopicId> {
        let find = |layout: &dyn Layout| {
            let Some(topic) = layout.topic(self.topic) else {
                return has_state.then_some(None);
            };
            let is_led = layout.partition(self.topic, PARTITION)?.leader.is_some();
            is_led.then_some(Some(topic.id))
        };
        await_layout(&*self.placement, find).await
    }

    async fn fetch(&self, position: Start) -> Result<Fetched, Error> {
        let partition = TopicPartition {
            topic: TopicName::new(self.topic).expect("internal topic names are valid"),
            partition: PARTITION,
        };
        // The high watermark in a new leader's Fetch response may be too low to tell that the state is complete.
        let isolation = Isolation::ReadCommitted;
        let end = match self.reached.load(Ordering::Acquire) {
            true => None,
            false => Some(
                self.client
                    .position(&self.context, &partition, Start::Latest, isolation)
                    .await?,
            ),
        };
        let limits = FetchLimits {
            // Fetch whole batches.
            records_max: usize::MAX,
            bytes_max: FETCH_BYTES_MAX,
            wait: if end == Some(Offset::ZERO) {
                Duration::ZERO
            } else {
                FETCH_WAIT
            },
            isolation,
            wants_arrivals: false,
        };
        // The changes of workers are transactions, and the next one waits until this node has passed their markers.
        let mut fetched = self
            .client
            .fetch_step(&self.context, &partition, position, &limits)
            .await?;
        fetched.end = fetched.end.max(end.unwrap_or_default());
        Ok(fetched)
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

    use super::*;
    use crate::tasks::tests::node::TestNode;
    use crate::tasks::tests::run;

    const TOPIC: &str = "followed";

    /// Blocks after applying records until the test releases it. Records the `reached` flag at each reset.
    struct Held {
        reached: Arc<AtomicBool>,
        taken: watch::Sender<usize>,
        go_on: Mutex<mpsc::Receiver<()>>,
        reached_at_reset: watch::Sender<Option<bool>>,
    }

    impl Follower for Held {
        fn reset(&self) {
            self.reached_at_reset
                .send_replace(Some(self.reached.load(Ordering::Acquire)));
        }

        fn take(&self, records: Vec<Record>, _: bool) {
            self.taken.send_modify(|taken| *taken += records.len());
            // A closed channel means that the test has ended.
            let _ = self.go_on.lock().unwrap().recv();
        }

        fn followed(&self, _: Offset) {}
    }

    #[test]
    fn a_follower_that_resets_after_deleted_records_is_not_caught_up() {
        run(async {
            let folder = tempfile::tempdir().unwrap();
            let node = TestNode::start(folder.path());
            node.topics(&[TOPIC]);
            node.send(TOPIC, "k", None).await;
            let reached = Arc::new(AtomicBool::new(false));
            let (taken, mut takes) = watch::channel(0);
            let (let_go_on, go_on) = mpsc::channel();
            let (reached_at_reset, mut resets) = watch::channel(None);
            let held = Arc::new(Held {
                reached: reached.clone(),
                taken,
                go_on: Mutex::new(go_on),
                reached_at_reset,
            });
            let (progress, mut progressed) = watch::channel(());
            let source = Source {
                placement: node.placement.clone(),
                client: node.client.clone(),
                context: CallContext::anonymous(),
                topic: TOPIC,
                progress,
                reached: reached.clone(),
            };
            let follower = tokio::spawn(follow(source, held));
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
            progressed.wait_for(|()| reached.load(Ordering::Acquire)).await.unwrap();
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

            let reached = Arc::new(AtomicBool::new(false));
            let (taken, mut takes) = watch::channel(0);
            let (let_go_on, go_on) = mpsc::channel();
            let (reached_at_reset, mut resets) = watch::channel(None);
            let held = Arc::new(Held {
                reached: reached.clone(),
                taken,
                go_on: Mutex::new(go_on),
                reached_at_reset,
            });
            let source = Source {
                placement: node.placement.clone(),
                client: node.client.clone(),
                context: CallContext::anonymous(),
                topic: TOPIC,
                progress: watch::Sender::new(()),
                reached,
            };
            let follower = tokio::spawn(follow(source, held));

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
