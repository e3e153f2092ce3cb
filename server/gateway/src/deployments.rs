//! Writes changes to the modules topic and the deployments topic.
//!
//! A node makes one change at a time. It first catches up with the topics, then writes, and responds once it has
//! applied the new records. A change therefore always sees this node's earlier changes. Code that needs both locks
//! takes the modules lock first.

mod topics;

use std::time::Duration;

use axum::http::StatusCode;
use bytes::Bytes;
use client::admin::OffsetSpec;
use client::{CallContext, Isolation, ProduceRecord};
use model::{ErrorCode, Offset, PartitionIndex, TopicName, TopicPartition};
use plugin::deployment::{DEPLOYMENTS_TOPIC, DeploymentsKey, PLUGINS_TOPIC, encode_value};
use plugin::{Deployment, ProcessorName, TopicPlugins};
use tokio::sync::Mutex;

use crate::gateway::Gateway;
use crate::problem::{Problem, RecordProblem};

pub(crate) use topics::{delete_changelog, prepare_topics};

/// Maximum wait for this node to apply a written record.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(15);
/// Maximum records in flight. Module chunks are large and delay other requests' records.
const RECORDS_AT_ONCE: usize = 8;
/// Both topics have one partition.
const PARTITION: PartitionIndex = PartitionIndex::new(0);

/// Locks that serialize changes to modules and deployments.
#[derive(Debug, Default)]
pub(crate) struct ChangeLocks {
    pub(crate) modules: Mutex<()>,
    pub(crate) deployments: Mutex<()>,
}

/// The modules topic or the deployments topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InternalTopic {
    Modules,
    Deployments,
}

impl InternalTopic {
    fn topic(self) -> TopicName {
        let name = match self {
            InternalTopic::Modules => PLUGINS_TOPIC,
            InternalTopic::Deployments => DEPLOYMENTS_TOPIC,
        };
        TopicName::new(name).expect("internal topic names are valid")
    }

    fn followed(self, gateway: &Gateway) -> Offset {
        let followed = gateway.plugins.followed();
        match self {
            InternalTopic::Modules => followed.plugins,
            InternalTopic::Deployments => followed.deployments,
        }
    }
}

/// Writes modules and deployments on behalf of a caller.
pub(crate) struct Writer<'a> {
    pub(crate) gateway: &'a Gateway,
    context: &'a CallContext,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(gateway: &'a Gateway, context: &'a CallContext) -> Self {
        Writer { gateway, context }
    }

    /// Waits until this node has applied the topic up to its current end.
    pub(crate) async fn catch_up(&self, internal_topic: InternalTopic) -> Result<(), Problem> {
        let partition = TopicPartition {
            topic: internal_topic.topic(),
            partition: PARTITION,
        };
        let specs = [(partition, OffsetSpec::Latest)].into();
        let client = &self.gateway.client;
        let listed = client.list_offsets(self.context, &specs, Isolation::default()).await;
        match listed.into_values().next() {
            Some(Ok(Some(end))) => self.await_followed(internal_topic, end.offset).await,
            Some(Err(error)) if error.code() != ErrorCode::UnknownTopicOrPartition => Err(error.into()),
            // The topic does not exist yet, so there is nothing to apply.
            _ => Ok(()),
        }
    }

    /// Writes records and waits until this node has applied them.
    pub(crate) async fn write(
        &self,
        internal_topic: InternalTopic,
        records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<(), Problem> {
        topics::ensure_internal_topic(self, &internal_topic.topic()).await?;
        let mut end = Offset::default();
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let some = records.by_ref().take(RECORDS_AT_ONCE);
            end = end.max(self.append(internal_topic, some).await?);
        }
        self.await_followed(internal_topic, end).await
    }

    /// Returns the offset after the last record, once all in-sync replicas have the records.
    async fn append(
        &self,
        internal_topic: InternalTopic,
        records: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<Offset, Problem> {
        let records = records.map(|(key, value)| ProduceRecord {
            partition: Some(PARTITION),
            key: Some(key),
            value,
            ..ProduceRecord::default()
        });
        let outcomes = self
            .gateway
            .producer
            .send(&internal_topic.topic(), records.collect())
            .await?;
        let mut end = Offset::default();
        for outcome in outcomes {
            let written = outcome.map_err(|error| Problem::none_written(vec![(0, RecordProblem::from(error))]))?;
            end = end.max(written.offset.plus(1));
        }
        Ok(end)
    }

    pub(crate) async fn write_processor(
        &self,
        name: &ProcessorName,
        deployment: Option<&Deployment>,
    ) -> Result<(), Problem> {
        let key = DeploymentsKey::Processor(name.clone()).encode();
        self.write(InternalTopic::Deployments, vec![(key, deployment.map(encode_value))])
            .await
    }

    pub(crate) async fn write_topic_plugins(
        &self,
        topic: &TopicName,
        plugins: Option<&TopicPlugins>,
    ) -> Result<(), Problem> {
        let key = DeploymentsKey::Topic(topic.clone()).encode();
        self.write(InternalTopic::Deployments, vec![(key, plugins.map(encode_value))])
            .await
    }

    async fn await_followed(&self, internal_topic: InternalTopic, end: Offset) -> Result<(), Problem> {
        let is_followed = || internal_topic.followed(self.gateway) >= end;
        if self.gateway.await_plugins(FOLLOW_WAIT_MAX, is_followed).await {
            return Ok(());
        }
        let detail = format!(
            "this node has not read offset {end} of {} yet; the change may still take effect",
            internal_topic.topic()
        );
        Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, "not_followed", detail).retryable())
    }
}

/// Runs disk-bound or CPU-bound work on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    tokio::task::spawn_blocking(work).await.map_err(|error| {
        let detail = format!("background task failed: {error}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal_error", detail)
    })
}
