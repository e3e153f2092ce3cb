//! Reads the ends of the modules and deployments topics, and appends to them conditionally.

use std::time::Duration;

use bytes::Bytes;
use client::admin::OffsetSpec;
use client::conditional::{Append, ConditionalBatch};
use client::{CallContext, Client, Isolation};
use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{BrokerId, ErrorCode, Offset, PartitionIndex, TopicName, TopicPartition};
use tokio::time::timeout;

use super::transactional;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use client::clock::now;

/// Maximum wait for this node to apply a written record.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(15);

/// A key and its value, or `None` for a tombstone.
pub(crate) type Entry = (Bytes, Option<Bytes>);

/// The modules topic or the deployments topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum InternalTopic {
    Modules,
    Deployments,
}

impl InternalTopic {
    /// Both topics have one partition.
    pub(super) fn partition(self) -> TopicPartition {
        let name = match self {
            InternalTopic::Modules => PLUGINS_TOPIC,
            InternalTopic::Deployments => DEPLOYMENTS_TOPIC,
        };
        TopicPartition {
            topic: TopicName::new(name).expect("internal topic names are valid"),
            partition: PartitionIndex::new(0),
        }
    }

    /// The offset after the last committed record. Zero if the topic does not exist yet.
    pub(super) async fn end(self, client: &Client, context: &CallContext) -> Result<Offset, Error> {
        let specs = [(self.partition(), OffsetSpec::Latest)].into();
        let listed = client.list_offsets(context, &specs, Isolation::default()).await;
        match listed.into_values().next() {
            Some(Ok(Some(end))) => Ok(end.offset),
            Some(Err(error)) if error.code() != ErrorCode::UnknownTopicOrPartition => Err(error.into()),
            _ => Ok(Offset::ZERO),
        }
    }

    /// Appends one batch if the topic ends at `end`, and then advances `end`. `worker` is this node, if it is one.
    pub(super) async fn append(
        self,
        client: &Client,
        context: &CallContext,
        worker: Option<BrokerId>,
        end: &mut Offset,
        entries: &[Entry],
    ) -> Result<Append, Error> {
        let batch = self.batch(client, context, *end, entries).await?;
        let offset = match worker {
            Some(worker) => Box::pin(transactional::append(client, worker, &batch, None)).await?,
            None => (client.append_at(context, &batch).await? == Append::Committed).then_some(batch.offset),
        };
        let Some(offset) = offset else {
            return Ok(Append::Conflict);
        };
        *end = offset.plus(i64::try_from(entries.len()).expect("a batch's records are bounded"));
        Ok(Append::Committed)
    }

    pub(super) async fn batch(
        self,
        client: &Client,
        context: &CallContext,
        end: Offset,
        entries: &[Entry],
    ) -> Result<ConditionalBatch, Error> {
        let now = now();
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for (key, value) in entries {
            builder
                .append(now, Some(key), value.as_deref(), &[])
                .expect("the size of an entry is bounded");
        }
        let partition = self.partition();
        Ok(ConditionalBatch {
            topic_id: client.describe_topic(context, &partition.topic).await?.id,
            partition,
            offset: end,
            batch: builder.build().expect("a change has at least one entry"),
        })
    }

    /// Waits until this node has applied the records below `end`.
    pub(super) async fn await_followed(self, plugins: &Plugins, end: Offset) -> Result<(), Error> {
        let progress = match self {
            InternalTopic::Modules => &plugins.modules.progress,
            InternalTopic::Deployments => &plugins.deployments.progress,
        };
        if progress.next() >= end || timeout(FOLLOW_WAIT_MAX, progress.catch_up(end)).await.is_ok() {
            return Ok(());
        }
        let detail = format!(
            "this node has not read offset {end} of {} yet; the change may still take effect",
            self.partition().topic
        );
        Err(Error::new(Refusal::NotFollowed, detail))
    }
}
