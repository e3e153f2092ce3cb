//! Finds and reads the dead letters that have not been redriven.

use std::ops::Range;
use std::time::Duration;

use client::log_bounds::{Bounds, bounds, partitions_of};
use client::{CallContext, Client, FetchLimits, Isolation, Start, Topic};
use deployment::ProcessorName;
use deployment::dead_letter::RedriveProgress;
use deployment::records::names_topic;
use model::record_batch::Record;
use model::{Offset, TopicPartition};

use crate::counter::Counter;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

const FETCH_RECORDS_MAX: i64 = 10_000;
/// How long records that are known to exist may take to be committed.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(5);

/// The dead letters after a processor's last redrive.
#[derive(Default)]
pub struct Backlog {
    /// Only the partitions that may have some. Markers and aborted records take offsets too.
    pub pending: Bounds,
    pub(super) progress: RedriveProgress,
}

impl Backlog {
    pub async fn find(plugins: &Plugins, context: &CallContext, name: &ProcessorName) -> Result<Self, Error> {
        let topic = match plugins.client.describe_topic(context, &name.dead_letter_topic()).await {
            Err(error) if error.code() == model::ErrorCode::UnknownTopicOrPartition => return Ok(Backlog::default()),
            found => found?,
        };
        let progress = Backlog::progress(plugins, name, &topic);
        let mut pending = bounds(&plugins.client, context, &partitions_of(&topic)).await?;
        Backlog::cut(&mut pending, &progress);
        Ok(Backlog { pending, progress })
    }

    /// How far the dead-letter topic has been redriven.
    pub(super) fn progress(plugins: &Plugins, name: &ProcessorName, topic: &Topic) -> RedriveProgress {
        let topic_id = topic.id.to_string();
        let progress = plugins
            .deployments
            .redrive_progress(name)
            .filter(|progress| names_topic(&progress.topic_id, topic.id));
        progress.unwrap_or_else(|| RedriveProgress {
            topic_id,
            ..RedriveProgress::default()
        })
    }

    /// Removes the offsets that have been redriven.
    pub(super) fn cut(pending: &mut Bounds, progress: &RedriveProgress) {
        pending.retain(|name, offsets| {
            offsets.start = offsets
                .start
                .max(progress.next.get(&name.partition.get()).copied().unwrap_or(0));
            !offsets.is_empty()
        });
    }

    pub async fn count(&self, client: &Client, context: &CallContext) -> i64 {
        let (mut counter, mut count) = (Counter::new(client, context), 0i64);
        for (partition, offsets) in &self.pending {
            count = count.saturating_add(counter.count(partition, offsets.clone(), |_| true).await.records);
        }
        count
    }
}

/// Reads a range of one partition, record by record.
pub struct Scan<'a> {
    client: &'a Client,
    context: &'a CallContext,
    partition: &'a TopicPartition,
    isolation: Isolation,
    unfetched: Range<i64>,
    fetched: std::vec::IntoIter<Record>,
    /// The size of the records returned so far.
    pub size_bytes: usize,
}

impl<'a> Scan<'a> {
    /// The range must lie within the log.
    pub fn new(
        client: &'a Client,
        context: &'a CallContext,
        partition: &'a TopicPartition,
        offsets: Range<i64>,
    ) -> Self {
        Scan {
            client,
            context,
            partition,
            isolation: Isolation::ReadCommitted,
            unfetched: offsets,
            fetched: Vec::new().into_iter(),
            size_bytes: 0,
        }
    }

    /// Also returns the records of open and aborted transactions, and those behind them.
    pub(super) fn uncommitted(mut self) -> Self {
        self.isolation = Isolation::ReadUncommitted;
        self
    }

    pub async fn next(&mut self) -> Result<Option<Record>, Error> {
        while self.fetched.len() == 0 && !self.unfetched.is_empty() {
            let position = Offset::new(self.unfetched.start);
            let limits = FetchLimits {
                wait: FETCH_WAIT_MAX,
                isolation: self.isolation,
                records_max: (self.unfetched.end - self.unfetched.start).min(FETCH_RECORDS_MAX) as usize,
                ..FetchLimits::default()
            };
            let fetched = self
                .client
                .fetch_step(self.context, self.partition, Start::Offset(position), &limits)
                .await?;
            if fetched.next <= position {
                let detail = format!("offset {position} of {} is not replicated yet", self.partition);
                return Err(Error::new(Refusal::OffsetNotAvailable, detail));
            }
            (self.unfetched.start, self.fetched) = (fetched.next.get(), fetched.records.into_iter());
            tokio::task::yield_now().await;
        }
        let record = self.fetched.next().filter(|it| it.offset.get() < self.unfetched.end);
        self.size_bytes += record.as_ref().map_or(0, Record::size_bytes);
        Ok(record)
    }
}
