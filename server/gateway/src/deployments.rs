//! Writes changes to the modules topic and the deployments topic.
//!
//! The cluster makes one change at a time. A [`Writer`] takes its turn, catches up with both topics, writes, and returns
//! once this node has applied the new records. A change therefore sees all earlier changes, whichever node made them.

mod histories;
mod lock;
mod log;
mod recent;
mod shadow;
mod start;
mod topics;

use std::time::Duration;

use axum::http::StatusCode;
use client::CallContext;
use client::conditional::Append;
use model::{BrokerId, Offset, TopicName};
use plugin::dead_letter::RedriveProgress;
use plugin::deployment::{DeploymentsKey, encode_value};
use plugin::validator::VALIDATORS_TOPIC;
use plugin::{Deployment, ProcessorName, TopicPlugins};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use crate::gateway::{Gateway, Shared};
use crate::problem::Problem;
use log::{Entry, InternalTopic};

pub(crate) use recent::RecentLookup;
pub(crate) use shadow::Shadow;
pub(crate) use start::await_start;
pub(crate) use topics::{check_changelog_exists, check_time, delete_changelog, prepare_topics};

/// How long a read waits for the leader of an internal topic before it uses what this node has.
const LOOKUP_WAIT_MAX: Duration = Duration::from_secs(2);

/// One change to modules or deployments, made on behalf of a caller. Dropping it ends its turn.
pub(crate) struct Writer<'a> {
    gateway: &'a Gateway,
    context: &'a CallContext,
    /// The turn among this node's requests.
    turn: Option<OwnedMutexGuard<()>>,
    /// This broker, if it holds the cluster's lock. A lone broker needs none.
    holder: Option<BrokerId>,
    modules_end: Offset,
    deployments_end: Offset,
}

impl<'a> Writer<'a> {
    /// Waits for its turn, and until this node has applied all earlier changes.
    pub(crate) async fn begin(gateway: &'a Gateway, context: &'a CallContext) -> Result<Self, Problem> {
        let client = &gateway.client;
        let mut writer = Writer {
            gateway,
            context,
            turn: Some(gateway.changes.clone().lock_owned().await),
            holder: None,
            modules_end: Offset::ZERO,
            deployments_end: Offset::ZERO,
        };
        if let Some(broker) = client.local_id()
            && has_other_brokers(gateway, context).await
        {
            topics::ensure_internal_topic(&writer, &InternalTopic::Deployments.partition().topic).await?;
            writer.deployments_end = lock::acquire(client, context, broker).await?;
            writer.holder = Some(broker);
        } else {
            writer.deployments_end = InternalTopic::Deployments.end(client, context).await?;
        }
        writer.modules_end = InternalTopic::Modules.end(client, context).await?;
        InternalTopic::Modules
            .await_followed(gateway, writer.modules_end)
            .await?;
        InternalTopic::Deployments
            .await_followed(gateway, writer.deployments_end)
            .await?;
        Ok(writer)
    }

    /// Writes to the modules topic in order, one batch per entry because a piece nearly fills one.
    pub(crate) async fn write_modules(&mut self, entries: Vec<Entry>) -> Result<(), Problem> {
        for entry in entries {
            self.confirm_turn().await?;
            self.append(InternalTopic::Modules, &[entry]).await?;
        }
        InternalTopic::Modules
            .await_followed(self.gateway, self.modules_end)
            .await
    }

    /// For a change that keeps the state and the topics. Any other goes through [`Writer::change_processor`].
    pub(crate) async fn write_processor(
        &mut self,
        name: &ProcessorName,
        deployment: Option<&Deployment>,
    ) -> Result<(), Problem> {
        let key = DeploymentsKey::Processor(name.clone()).encode();
        self.write_deployments(vec![(key, deployment.map(encode_value))]).await
    }

    pub(crate) async fn write_topic_plugins(
        &mut self,
        topic: &TopicName,
        plugins: Option<&TopicPlugins>,
    ) -> Result<(), Problem> {
        if plugins.is_some_and(|plugins| plugins.validator.is_some()) {
            let marker = TopicName::new(VALIDATORS_TOPIC).expect("internal topic names are valid");
            topics::ensure_internal_topic(self, &marker).await?;
        }
        let key = DeploymentsKey::Topic(topic.clone()).encode();
        self.write_deployments(vec![(key, plugins.map(encode_value))]).await?;
        if self.holder.is_some() {
            tokio::time::sleep(recent::LOOKUP_VALID_FOR).await;
        }
        Ok(())
    }

    pub(crate) async fn write_redrive(
        &mut self,
        name: &ProcessorName,
        progress: &RedriveProgress,
    ) -> Result<(), Problem> {
        let key = DeploymentsKey::Redrive(name.clone()).encode();
        self.write_deployments(vec![(key, Some(encode_value(progress)))]).await
    }

    /// Fails if another broker has taken the lock. Call it before a step outside the deployments topic.
    pub(crate) async fn confirm_turn(&mut self) -> Result<(), Problem> {
        match self.holder {
            Some(_) => {
                self.append(InternalTopic::Deployments, &[lock::entry(self.holder)])
                    .await
            }
            None => Ok(()),
        }
    }

    /// Renews the lock until `work` is done. If the lock is lost nonetheless, the next write fails.
    pub(crate) async fn keep_turn_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            match timeout(lock::RENEWAL_INTERVAL, &mut work).await {
                Ok(done) => return done,
                Err(_) if self.confirm_turn().await.is_ok() => {}
                Err(_) => return work.await,
            }
        }
    }

    async fn write_deployments(&mut self, mut entries: Vec<Entry>) -> Result<(), Problem> {
        entries.extend(self.holder.map(|broker| lock::entry(Some(broker))));
        self.append(InternalTopic::Deployments, &entries).await?;
        InternalTopic::Deployments
            .await_followed(self.gateway, self.deployments_end)
            .await
    }

    async fn append(&mut self, topic: InternalTopic, entries: &[Entry]) -> Result<(), Problem> {
        topics::ensure_internal_topic(self, &topic.partition().topic).await?;
        let end = match topic {
            InternalTopic::Modules => &mut self.modules_end,
            InternalTopic::Deployments => &mut self.deployments_end,
        };
        match topic.append(&self.gateway.client, self.context, end, entries).await? {
            Append::Committed => Ok(()),
            Append::Conflict => Err(lock::concurrent_change()),
        }
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        if self.holder.is_some() {
            let (client, context) = (self.gateway.client.clone(), self.context.clone());
            let (turn, end) = (self.turn.take(), self.deployments_end);
            tokio::spawn(async move {
                lock::release(&client, &context, end).await;
                drop(turn);
            });
        }
    }
}

/// Waits until this node has applied the changes that other nodes have acknowledged. A topic whose leader does not
/// answer is skipped, so that reads go on during a failover.
pub(crate) async fn catch_up(gateway: &Shared) -> Result<(), Problem> {
    let context = &CallContext::anonymous();
    if !has_other_brokers(gateway, context).await {
        return Ok(());
    }
    let follow = |topic: InternalTopic| async move {
        if gateway.client.leader(context, &topic.partition()).await.is_err() {
            return Ok(());
        }
        match timeout(LOOKUP_WAIT_MAX, topic.end(&gateway.client, context)).await {
            Ok(Ok(end)) => topic.await_followed(gateway, end).await,
            _ => Ok(()),
        }
    };
    tokio::try_join!(follow(InternalTopic::Modules), follow(InternalTopic::Deployments)).map(drop)
}

async fn has_other_brokers(gateway: &Shared, context: &CallContext) -> bool {
    let Some(local) = gateway.client.local_id() else {
        return false;
    };
    let live = gateway.client.live_nodes(context).await;
    !live.is_ok_and(|nodes| nodes.iter().all(|node| node.id == local))
}

/// Runs disk-bound or CPU-bound work on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    tokio::task::spawn_blocking(work).await.map_err(|error| {
        let detail = format!("background task failed: {error}");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal_error", detail)
    })
}
