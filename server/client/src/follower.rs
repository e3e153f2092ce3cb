//! Follows a compacted single-partition topic from its beginning until the node stops.
//!
//! The topic may not exist yet, be deleted, be recreated or be temporarily unavailable. The follower's state is reset
//! if the topic is deleted or recreated, and kept if it is only unavailable.

mod progress;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use model::record_batch::Record;
use model::{Offset, PartitionIndex, TopicId, TopicName};
use tracing::{info, warn};

use crate::{BackOff, Boxed, CallContext, Client, Error, FetchLimits, Fetched, Isolation, Start};
pub use progress::{Position, Progress};

/// How long one fetch waits for a new record.
const FETCH_WAIT: Duration = Duration::from_secs(5);
/// The maximum bytes per fetch. A larger first batch is still returned whole.
const FETCH_BYTES_MAX: usize = 1 << 20;

/// Holds the state built from a topic's records.
pub trait Follower: Send + Sync + 'static {
    fn progress(&self) -> &Progress;

    /// Discards all state, because the topic was deleted or recreated.
    fn reset(&self);

    /// Precedes a [`Follower::take`] of these records.
    fn prepare(&self, _records: &[Record]) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }

    /// Applies records in log order. Called on a thread that may block. `at_end` means that there are currently no more
    /// records.
    fn take(&self, records: Vec<Record>, at_end: bool);

    /// Follows a [`Follower::take`] at the end, on its thread. The state has been built from these offsets.
    fn reached_end(&self, _topic: TopicId, _offsets: Range<Offset>) {}

    /// Returns when the applied records have taken effect, or after a timeout.
    fn settled(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}

/// The topics in a node's own metadata. Unlike the client's, it tells of a deletion at once.
pub trait KnownTopics: Send + Sync {
    fn topic(&self, name: &str) -> Option<KnownTopic>;

    /// Resolves at the first change after this call.
    fn next_change(&self) -> Boxed<'static, ()>;
}

#[derive(Clone, Copy, Debug)]
pub struct KnownTopic {
    pub id: TopicId,
    /// Whether its first partition has one.
    pub has_leader: bool,
}

/// The topic to follow and the client that reads it, as the node itself.
pub struct Source {
    pub client: Client,
    pub topics: Arc<dyn KnownTopics>,
    pub topic: &'static str,
}

/// Never returns.
pub async fn follow<F: Follower>(source: Source, follower: Arc<F>) {
    let topic = source.topic;
    let mut back_off = BackOff::default();
    let mut begun: Option<TopicId> = None;
    let mut position = Start::Earliest;
    let mut start = Offset::ZERO;

    loop {
        let Some(id) = source.await_leader(begun.is_some()).await else {
            forget(&*follower);
            begun = None;
            continue;
        };

        let change = source.topics.next_change();
        if begun.is_some_and(|begun| begun != id) {
            info!(topic, "the topic was recreated; reading it from the beginning");
            forget(&*follower);
        }
        if begun != Some(id) {
            begun = Some(id);
            position = Start::Earliest;
        }

        let fetched = tokio::select! {
            fetched = source.fetch(position, follower.progress()) => fetched,
            () = source.await_deletion(id) => {
                forget(&*follower);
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
                take(&follower, id, start, fetched).await;
            }
            Err(Error::OutOfRange { log_start, .. }) => {
                warn!(topic, offset = %log_start, "records were deleted or lost; reading the topic from the beginning");
                forget(&*follower);
                position = Start::Earliest;
                tokio::time::sleep(back_off.next_wait()).await;
            }
            Err(error) => {
                let error = model::causes::describe(&error);
                warn!(topic, error, "cannot read the topic; will retry");
                follower.progress().note_failure(error);
                // New metadata may name a new leader.
                tokio::select! {
                    () = tokio::time::sleep(back_off.next_wait()) => {}
                    () = change => {}
                }
            }
        }
    }
}

fn forget(follower: &impl Follower) {
    // The progress comes first, so that readers do not mistake the reset state for a complete one.
    follower.progress().reset();
    follower.reset();
}

async fn take<F: Follower>(follower: &Arc<F>, topic: TopicId, start: Offset, fetched: Fetched) {
    let Fetched { records, next, end, .. } = fetched;
    let is_at_end = next >= end;
    follower.prepare(&records).await;

    let on_pool = follower.clone();
    let taken = tokio::task::spawn_blocking(move || {
        on_pool.take(records, is_at_end);
        if is_at_end {
            on_pool.reached_end(topic, start..next);
        }
    });
    if let Err(error) = taken.await {
        warn!(%error, "cannot apply the records of an internal topic");
    }

    follower.settled().await;
    follower.progress().advance(next, is_at_end);
}

impl Source {
    /// Returns the topic's id once it has a leader. If `has_state` is set, returns `None` as soon as the topic does not
    /// exist, because a deletion can also arrive between two fetches.
    async fn await_leader(&self, has_state: bool) -> Option<TopicId> {
        let is_decided = |topic: Option<KnownTopic>| topic.map_or(has_state, |topic| topic.has_leader);
        Some(self.await_topic(is_decided).await?.id)
    }

    async fn await_deletion(&self, id: TopicId) {
        self.await_topic(|topic| topic.is_none_or(|topic| topic.id != id)).await;
    }

    async fn await_topic(&self, is_awaited: impl Fn(Option<KnownTopic>) -> bool) -> Option<KnownTopic> {
        loop {
            let change = self.topics.next_change();
            let topic = self.topics.topic(self.topic);
            if is_awaited(topic) {
                return topic;
            }
            change.await;
        }
    }

    async fn fetch(&self, position: Start, progress: &Progress) -> Result<Fetched, Error> {
        let topic = TopicName::new(self.topic).expect("internal topic names are valid");
        let partition = topic.partition(PartitionIndex::new(0));
        let context = CallContext::node();
        let isolation = Isolation::ReadCommitted;

        // The high watermark in a new leader's Fetch response may be too low to tell that the state is complete.
        let mut end = None;
        if !progress.has_reached_end() {
            end = Some(
                self.client
                    .position(&context, &partition, Start::Latest, isolation)
                    .await?,
            );
        }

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
            ..FetchLimits::default()
        };
        // The changes of workers are transactions, and the next one waits until this node has passed their markers.
        let mut fetched = self.client.fetch_step(&context, &partition, position, &limits).await?;
        fetched.end = fetched.end.max(end.unwrap_or_default());
        Ok(fetched)
    }
}
