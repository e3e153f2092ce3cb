//! Writes changes to the modules topic and the deployments topic.
//!
//! The cluster makes one change at a time. A [`Writer`] takes its turn, catches up with both topics, writes, and returns
//! once this node has applied the new records. A change therefore sees all earlier changes, whichever node made them.
//!
//! A deployment is validated first. Its missing topics are then created, repeated results are noted (`deployment::repeats`), and
//! its record is written. Replays, shadows and rollbacks consist of such records too. In a cluster, the turn is a lock record in
//! the deployments topic. A redrive holds the same lock.

mod bindings;
mod deploying;
mod histories;
mod last_commit;
mod lock;
mod log;
mod pipelines;
pub(crate) mod releases;
mod reprocessing;
mod shadow;
mod sinks;
mod sources;
mod start;
mod topic_ids;
mod topics;
mod transactional;
mod uploads;

use std::sync::Arc;
use std::time::Duration;

use client::CallContext;
use client::conditional::Append;
use deployment::dead_letter::RedriveProgress;
use deployment::pipeline::{PipelineName, StoredPipeline};
use deployment::records::{DEPLOYMENTS_TOPIC, DeploymentsKey, encode_value};
use deployment::source::Source;
use deployment::write_rules::VALIDATORS_TOPIC;
use deployment::{Deployment, ProcessorName, TopicPlugins};
use model::{BrokerId, Offset, TopicName};
use plugin::Digest;
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use log::{Entry, InternalTopic};

pub(crate) use bindings::check_takes_validator;
pub use deploying::Omitted;
pub(crate) use deploying::check_parameters;
pub(crate) use pipelines::TABLE_REPLAYS_MAX;
pub use pipelines::{FilePlan, PipelineFile, PipelineText, Plan, PlanAction, SinkPlan, SourcePlan, TopicChange};
pub use reprocessing::ShadowChanges;
pub use shadow::Shadow;
pub use sinks::SinkText;
pub(crate) use topic_ids::store_new_topic_ids;
pub use topics::check_time;
pub(crate) use transactional::{Copies, check_transactions};

/// Maximum time a request waits for deployments to load.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(10);
/// How long a read waits for the leader of an internal topic before it uses what this node has.
const LOOKUP_WAIT_MAX: Duration = Duration::from_secs(2);

/// Whether a change has created its subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stored {
    New,
    /// It was replaced, or is unchanged.
    Existing,
}

/// A processor's next deployment, or `None` to delete it.
type ProcessorChange = (ProcessorName, Option<Deployment>);

/// While a detached change holds this, the next one does not start.
type DetachedSlot = OwnedMutexGuard<()>;

/// One change to modules or deployments. The node makes it, because the caller needs no rights on the internal topics. Dropping it
/// ends its turn.
pub(crate) struct Writer<'a> {
    plugins: &'a Plugins,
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
    pub(crate) async fn begin(plugins: &'a Plugins) -> Result<Self, Error> {
        let (client, context) = (&plugins.client, &plugins.context);
        let mut writer = Writer {
            plugins,
            context,
            turn: Some(plugins.changes.clone().lock_owned().await),
            holder: None,
            modules_end: Offset::ZERO,
            deployments_end: Offset::ZERO,
        };
        if let Some(fault) = plugins.worker_fault() {
            return Err(Error::new(Refusal::NotReady, fault));
        }
        if let Some(broker) = client.local_id().or(plugins.worker_id())
            && has_other_brokers(plugins, context).await
        {
            topics::ensure_internal_topic(&writer, &InternalTopic::Deployments.partition().topic).await?;
            writer.deployments_end = lock::acquire(plugins, broker).await?;
            writer.holder = Some(broker);
        } else {
            writer.deployments_end = InternalTopic::Deployments.end(client, context).await?;
        }
        writer.modules_end = InternalTopic::Modules.end(client, context).await?;
        InternalTopic::Modules
            .await_followed(plugins, writer.modules_end)
            .await?;
        InternalTopic::Deployments
            .await_followed(plugins, writer.deployments_end)
            .await?;
        plugins.placement.refresh().await;
        Ok(writer)
    }

    /// Writes to the modules topic in order. A piece nearly fills a batch, so only tombstones share one.
    pub(crate) async fn write_modules(&mut self, entries: Vec<Entry>) -> Result<(), Error> {
        let is_deletion = entries.iter().all(|(_, value)| value.is_none());
        let entries_per_batch = if is_deletion { entries.len().max(1) } else { 1 };

        for batch in entries.chunks(entries_per_batch) {
            self.confirm_turn().await?;
            self.append(InternalTopic::Modules, batch).await?;
        }
        InternalTopic::Modules
            .await_followed(self.plugins, self.modules_end)
            .await
    }

    /// For a change that keeps the state and the topics. Any other goes through [`Writer::change_processor`].
    pub(crate) async fn write_processor(
        &mut self,
        name: &ProcessorName,
        deployment: Option<&Deployment>,
    ) -> Result<(), Error> {
        let current = self.plugins.processor(name).map(|deployed| deployed.deployment);
        let key = match deployment.or(current.as_deref()) {
            Some(deployment) => DeploymentsKey::of(name, deployment).encode(),
            None => DeploymentsKey::Processor(name.clone()).encode(),
        };
        self.write_deployments(vec![(key, deployment.map(encode_value))]).await
    }

    /// Writes one batch, so that no node sees a part of it.
    async fn write_pipeline(
        &mut self,
        name: &PipelineName,
        record: Option<&StoredPipeline>,
        stages: &[ProcessorChange],
    ) -> Result<(), Error> {
        let mut entries = vec![(
            DeploymentsKey::Pipeline(name.clone()).encode(),
            record.map(encode_value),
        )];
        for (stage, deployment) in stages {
            let key = DeploymentsKey::Processor(stage.clone()).encode();
            entries.push((key, deployment.as_ref().map(encode_value)));
        }
        self.write_deployments(entries).await
    }

    /// The record of a pipeline after a write that has failed, but may still take effect. Appends are conditional, so storing the
    /// record again either fails or rules that out.
    async fn settle_pipeline(&mut self, name: &PipelineName) -> Result<Option<Arc<StoredPipeline>>, Error> {
        InternalTopic::Deployments
            .await_followed(self.plugins, self.deployments_end)
            .await?;

        let record = self.plugins.pipeline(name).map(|pipeline| pipeline.record);
        self.write_pipeline(name, record.as_deref(), &[]).await?;
        Ok(record)
    }

    pub(crate) async fn write_topic_plugins(
        &mut self,
        topic: &TopicName,
        plugins: Option<&TopicPlugins>,
    ) -> Result<(), Error> {
        if plugins.is_some_and(|plugins| plugins.validator.is_some()) {
            let marker = TopicName::new(VALIDATORS_TOPIC).expect("internal topic names are valid");
            topics::ensure_internal_topic(self, &marker).await?;
        }
        let key = DeploymentsKey::Topic(topic.clone()).encode();
        self.write_for_requests((key, plugins.map(encode_value))).await
    }

    async fn write_source(&mut self, name: &ProcessorName, source: Option<&Source>) -> Result<(), Error> {
        let key = DeploymentsKey::Source(name.clone()).encode();
        self.write_for_requests((key, source.map(encode_value))).await
    }

    /// Returns when the requests with records see the change on every node.
    async fn write_for_requests(&mut self, entry: Entry) -> Result<(), Error> {
        self.write_deployments(vec![entry]).await?;
        if self.holder.is_some() {
            tokio::time::sleep(crate::recent_lookup::LOOKUP_VALID_FOR).await;
        }
        Ok(())
    }

    pub(crate) async fn write_redrive(
        &mut self,
        name: &ProcessorName,
        progress: &RedriveProgress,
    ) -> Result<(), Error> {
        let key = DeploymentsKey::Redrive(name.clone()).encode();
        self.write_deployments(vec![(key, Some(encode_value(progress)))]).await
    }

    /// Fails if another broker has taken the lock. Call it before a step outside the deployments topic.
    pub(crate) async fn confirm_turn(&mut self) -> Result<(), Error> {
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

    async fn write_deployments(&mut self, mut entries: Vec<Entry>) -> Result<(), Error> {
        entries.extend(self.holder.map(|broker| lock::entry(Some(broker))));
        self.append(InternalTopic::Deployments, &entries).await?;
        InternalTopic::Deployments
            .await_followed(self.plugins, self.deployments_end)
            .await
    }

    async fn append(&mut self, topic: InternalTopic, entries: &[Entry]) -> Result<(), Error> {
        topics::ensure_internal_topic(self, &topic.partition().topic).await?;
        let end = match topic {
            InternalTopic::Modules => &mut self.modules_end,
            InternalTopic::Deployments => &mut self.deployments_end,
        };
        let (client, worker) = (&self.plugins.client, self.plugins.worker_id());
        match topic.append(client, self.context, worker, end, entries).await? {
            Append::Committed => Ok(()),
            Append::Conflict => Err(lock::concurrent_change()),
        }
    }
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        if self.holder.is_some() {
            let (client, context) = (self.plugins.client.clone(), self.context.clone());
            let (turn, worker, end) = (self.turn.take(), self.plugins.worker_id(), self.deployments_end);
            tokio::spawn(async move {
                lock::release(&client, &context, worker, end).await;
                drop(turn);
            });
        }
    }
}

impl Plugins {
    /// Waits until this node has loaded all deployments. Before that, deployments would appear missing and records would
    /// bypass their topic's plugins. Requests that have records share their lookups, and wait only for the modules that they call.
    pub async fn catch_up(&self, has_records: bool) -> Result<(), Error> {
        let is_ready =
            || self.is_caught_up() || (has_records && self.has_read(DEPLOYMENTS_TOPIC, &self.deployments.progress));
        if self.await_progress(CATCH_UP_WAIT_MAX, is_ready).await {
            let current = follow_other_nodes(self, has_records);
            return match has_records {
                true => self.recent_lookup.ensure(current).await,
                false => current.await,
            };
        }
        let detail = "this node is still loading its modules and deployments";
        Err(Error::new(Refusal::NotReady, detail))
    }

    /// Waits for a module that this node may still be reading or compiling. Returns false if that takes too long.
    pub(crate) async fn await_module(&self, digest: &Digest) -> bool {
        let is_decided = || self.modules.has(digest) || (self.is_only_broker() && self.is_caught_up());
        self.await_progress(CATCH_UP_WAIT_MAX, is_decided).await
    }

    /// Runs a change of several steps to its end, even if the client goes away.
    pub(crate) async fn detach<T: Send + 'static>(
        &self,
        change: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        self.detach_with(|slot| async move {
            let _slot = slot;
            change.await
        })
        .await
    }

    /// Like [`Plugins::detach`], for a change that can drop its slot early. It must then bound its own number.
    async fn detach_with<T, F>(&self, change: impl FnOnce(DetachedSlot) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        // Waiting here ends when the client goes away, which bounds the number of tasks.
        let slot = self.detached.clone().lock_owned().await;
        tokio::spawn(change(slot)).await?
    }
}

/// Waits until this node has applied the changes that other nodes have acknowledged. A topic whose leader does not
/// answer is skipped, so that reads go on during a failover.
async fn follow_other_nodes(plugins: &Plugins, has_records: bool) -> Result<(), Error> {
    let context = &plugins.context;
    if plugins.worker_fault().is_some() || !has_other_brokers(plugins, context).await {
        return Ok(());
    }
    let follow = |topic: InternalTopic| async move {
        if plugins.client.leader(context, &topic.partition()).await.is_err() {
            return Ok(());
        }
        match timeout(LOOKUP_WAIT_MAX, topic.end(&plugins.client, context)).await {
            Ok(Ok(end)) => topic.await_followed(plugins, end).await,
            _ => Ok(()),
        }
    };
    if has_records {
        return follow(InternalTopic::Deployments).await;
    }
    tokio::try_join!(follow(InternalTopic::Modules), follow(InternalTopic::Deployments)).map(drop)
}

async fn has_other_brokers(plugins: &Plugins, context: &CallContext) -> bool {
    let Some(local) = plugins.client.local_id() else {
        return plugins.placement.is_worker();
    };
    let live = plugins.client.live_nodes(context).await;
    !live.is_ok_and(|nodes| nodes.iter().all(|node| node.id == local))
}
