//! Exposes the state of the node's plugins to the HTTP API.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use client::admin::{ClusterFault, FaultKind};
use metadata::image::{FeaturesImage, TopicImage};
use model::record_batch::Record;
use model::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use plugin::dead_letter::RedriveProgress;
use plugin::deployment::{Deployment, ProcessorName, TopicPlugins};
use plugin::descriptor::Task;
use plugin::faults::{Fault, Impact};
use plugin::logs::Level;
use plugin::repeats::OutputHistory;
use plugin::running::{Deployed, DeploymentError, Followed, ModuleUser, NextChange, ProcessorStatus, Queried};
use plugin::state::StateQuery;
use plugin::trial::TrialReport;
use plugin::{Batch, Digest, InstanceLimits, InstanceSettings, Logs, Measurements, Module, ModuleInfo, RunningPlugins};
use tracing::warn;

use streams::Plugin;
use streams::changelog::ChangelogKey;
use tokio::sync::watch;

use super::check;
use super::reports::{Reports, has_several_brokers};
use super::{Deployments, Modules, Processor};
use crate::node::Broker;
use crate::stream_tasks::{TaskBoard, check_kept, input_id};
use crate::validators::Binding;

pub(super) struct NodePlugins {
    pub(super) broker: Arc<Broker>,
    /// The followed topics, and whether each has been read to its end.
    pub(super) reached: [(&'static str, Arc<AtomicBool>); 2],
    pub(super) progressed: watch::Receiver<()>,
    pub(super) modules: Arc<Modules>,
    pub(super) deployments: Arc<Deployments>,
    pub(super) board: Arc<TaskBoard>,
    pub(super) reports: Arc<Reports>,
}

/// Returns the settings for an instance of a processor's module.
pub(crate) fn instance_settings(
    name: &ProcessorName,
    deployment: &Deployment,
    partition: PartitionIndex,
    logs: Arc<Logs>,
    measurements: Arc<Measurements>,
) -> InstanceSettings {
    InstanceSettings {
        task: Task {
            application: "millstream".to_owned(),
            processor: name.to_string(),
            version: deployment.version.to_string(),
            partition,
            inputs: deployment.inputs().map(ToString::to_string).collect(),
            outputs: deployment.outputs().map(ToString::to_string).collect(),
            stores: Vec::new(),
            attempt: 0,
            replaying: false,
        },
        config: Arc::new(deployment.config.clone()),
        limits: InstanceLimits::PROCESSOR,
        logs,
        measurements,
    }
}

impl NodePlugins {
    /// The faults for `cluster health`. A processor's are reported by one broker: the first that is up and has a task of it.
    pub(super) fn faults(&self) -> Vec<ClusterFault> {
        let (id, view, mut found) = (self.broker.id(), self.broker.view(), Vec::new());
        let is_up = |broker| view.image.cluster.broker(broker).is_some_and(|it| !it.fenced);
        for processor in self.deployments.processors() {
            let deployed = &processor.deployed;
            let (status, faults) = self.examine(&processor);
            // Each broker has an entry of its own for a processor whose input is missing.
            let reporter = match view.image.topics.by_name(deployed.deployment.input.as_str()) {
                Some(_) => status
                    .tasks
                    .iter()
                    .map(|task| task.broker)
                    .find(|broker| is_up(*broker)),
                None => view.image.cluster.brokers.keys().copied().find(|broker| is_up(*broker)),
            };
            let lasting = faults
                .into_iter()
                .filter(|it| reporter == Some(id) && it.impact != Impact::Delayed);
            found.extend(lasting.map(|fault| ClusterFault {
                kind: FaultKind::Processor,
                detail: format!("Processor {} {}. {}", deployed.name, fault.condition, fault.detail),
                remedy: fault.remedy,
                nodes: vec![id],
                partitions: Vec::new(),
            }));
        }
        found.extend(self.unenforced_validators());
        found
    }

    /// The partitions with a validator that a Kafka broker can lead. The first Millstream broker that is up reports them.
    fn unenforced_validators(&self) -> Option<ClusterFault> {
        let view = self.broker.view();
        let (cluster, topics) = (&view.image.cluster, &view.image.topics);
        // Only Kafka's brokers support a level of this feature above 0.
        let is_kafka = |id: &BrokerId| {
            let features = cluster.broker(*id).map_or(&[][..], |it| &it.features);
            features
                .iter()
                .any(|it| &*it.feature == FeaturesImage::STREAMS && it.greatest > 0)
        };
        let is_reporter = |id: &&BrokerId| !is_kafka(id) && cluster.broker(**id).is_some_and(|it| !it.fenced);
        cluster
            .brokers
            .keys()
            .find(is_reporter)
            .filter(|id| **id == self.broker.id())?;
        let mut partitions = Vec::new();
        for name in self.deployments.validated_topics() {
            let is_bound =
                |topic: &&TopicImage| matches!(self.deployments.validator(&name, topic.id), Binding::Bound(_));
            let topic = topics.by_name(name.as_str()).map(|it| &**it).filter(is_bound);
            let exposed = topic
                .iter()
                .flat_map(|it| &it.partitions)
                .filter(|(_, it)| it.replicas.iter().any(is_kafka));
            partitions.extend(exposed.map(|(index, _)| TopicPartition {
                topic: name.clone(),
                partition: *index,
            }));
        }
        let first = partitions.first()?;
        Some(ClusterFault {
            kind: FaultKind::UnenforcedValidator,
            detail: format!(
                "{first} has a validator and a replica on an Apache Kafka broker, which accepts any record while it leads."
            ),
            remedy: "Move these partitions to Millstream brokers, or unbind the validator.".to_owned(),
            nodes: vec![self.broker.id()],
            partitions,
        })
    }

    /// Finds a processor's faults, and logs those of its records that are new. No single task can see them.
    fn examine(&self, processor: &Processor) -> (ProcessorStatus, Vec<Fault>) {
        let (status, now) = (self.status_of(processor.deployed.clone()), self.broker.clock().now());
        let faults = status.faults(now);
        let mut logged = processor.logged_faults.lock().unwrap_or_else(PoisonError::into_inner);
        for fault in faults
            .iter()
            .filter(|it| it.impact == Impact::Incomplete && !logged.contains(&it.code))
        {
            warn!(plugin = %status.deployed.name, fault = fault.code, detail = fault.detail, "processor gives incomplete results");
            let message = format!("the processor {}. {} {}", fault.condition, fault.detail, fault.remedy);
            // By this field, the merged log takes the entry from only one broker.
            let fields = vec![("processor_fault".to_owned(), fault.code.to_owned())];
            processor
                .logs
                .push(now, PartitionIndex::new(0), Level::Warn, message, fields);
        }
        *logged = faults.iter().map(|it| it.code).collect();
        (status, faults)
    }

    fn status_of(&self, deployed: Deployed) -> ProcessorStatus {
        let local = self.board.of(&deployed.name);
        let tasks = self
            .reports
            .all_tasks(&self.broker.view(), &deployed, self.broker.id(), local);
        let topics = deployed
            .deployment
            .read_topics()
            .chain(deployed.deployment.written_topics());
        let histories = topics.filter_map(|(_, topic)| Some((topic.clone(), self.output_history(topic)?)));
        ProcessorStatus {
            histories: histories.collect(),
            upstream: Vec::new(),
            deployed,
            tasks,
        }
    }

    fn output_history(&self, topic: &TopicName) -> Option<OutputHistory> {
        let (stored, view) = (self.deployments.output_history(topic)?, self.broker.view());
        (view.image.topics.by_name(topic.as_str())?.id == stored.topic_id).then_some(stored.history)
    }

    /// Whether the topic is the one that the plugins were bound to.
    fn is_bound_still(&self, topic: &TopicName, plugins: &TopicPlugins) -> bool {
        let view = self.broker.view();
        let known = view.image.topics.by_name(topic.as_str());
        known.is_some_and(|known| plugins.topic_id.is_none_or(|id| id == known.id))
    }
}

impl RunningPlugins for NodePlugins {
    fn followed(&self) -> Followed {
        Followed {
            plugins: self.modules.followed_to(),
            deployments: self.deployments.followed_to(),
        }
    }

    fn is_only_broker(&self) -> bool {
        !has_several_brokers(&self.broker.view())
    }

    fn is_caught_up(&self) -> bool {
        let view = self.broker.view();
        self.reached
            .iter()
            .all(|(topic, reached)| reached.load(Ordering::Acquire) || view.image.topics.by_name(topic).is_none())
    }

    fn next_change(&self) -> NextChange {
        // The metadata matters too: a topic that was deleted counts as caught up.
        let (mut progressed, mut views) = (self.progressed.clone(), self.broker.views());
        progressed.mark_unchanged();
        views.mark_unchanged();
        Box::pin(async move {
            tokio::select! {
                Ok(()) = progressed.changed() => {}
                Ok(()) = views.changed() => {}
                else => std::future::pending().await,
            }
        })
    }

    fn modules(&self) -> Vec<ModuleInfo> {
        self.modules.infos()
    }

    fn module(&self, digest: &Digest) -> Option<ModuleInfo> {
        self.modules.info(digest)
    }

    fn load(&self, digest: &Digest) -> Result<Arc<dyn Module>, DeploymentError> {
        self.modules.load(digest)
    }

    fn check(&self, name: &ProcessorName, deployment: &Deployment) -> Result<(), DeploymentError> {
        let module = deployment.module.map(|digest| self.modules.load(&digest)).transpose()?;
        let others: Vec<_> = self.processors();
        check::check(name, deployment, module.as_deref().map(Module::info), &others)?;
        // Start an instance to validate the configuration. Its log output is discarded.
        let settings = instance_settings(name, deployment, PartitionIndex::new(0), Arc::default(), Arc::default());
        let started = Plugin::start(&check::options(deployment)?.definition, module.as_deref(), settings);
        started.map(drop).map_err(check::start_refusal)
    }

    fn trial(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        rows: &[Batch],
    ) -> Result<TrialReport, DeploymentError> {
        let module = deployment.module.map(|digest| self.modules.load(&digest)).transpose()?;
        check::check(name, deployment, module.as_deref().map(Module::info), &[])?;
        super::trials::run(name, deployment, module.as_deref(), rows, self.broker.clock().now())
    }

    fn query(&self, name: &ProcessorName, partition: PartitionIndex, query: StateQuery) -> Queried {
        Box::pin(self.board.query(name, partition, query))
    }

    fn processors(&self) -> Vec<Deployed> {
        let processors = self.deployments.processors().into_iter();
        processors.map(|processor| processor.deployed).collect()
    }

    fn processor(&self, name: &ProcessorName) -> Option<Deployed> {
        self.deployments.processor(name).map(|processor| processor.deployed)
    }

    fn status(&self, name: &ProcessorName) -> Option<ProcessorStatus> {
        Some(self.status_of(self.processor(name)?))
    }

    fn redrive_progress(&self, name: &ProcessorName) -> Option<RedriveProgress> {
        self.deployments.redrive_progress(name)
    }

    fn output_histories(&self) -> Vec<(TopicName, Option<OutputHistory>)> {
        let topics = self.deployments.topics_with_history().into_iter();
        topics
            .map(|topic| (topic.clone(), self.output_history(&topic)))
            .collect()
    }

    fn logs(&self, name: &ProcessorName) -> Option<Arc<Logs>> {
        let processor = self.deployments.processor(name)?;
        self.examine(&processor);
        Some(processor.logs)
    }

    fn measurements(&self, name: &ProcessorName) -> Option<Arc<Measurements>> {
        self.deployments.processor(name).map(|processor| processor.measurements)
    }

    fn topic_plugins(&self, topic: &TopicName) -> Option<Arc<TopicPlugins>> {
        self.deployments
            .topic(topic)
            .filter(|plugins| self.is_bound_still(topic, plugins))
    }

    fn is_changelog_key(&self, key: &[u8]) -> bool {
        ChangelogKey::decode(Bytes::copy_from_slice(key)).is_ok()
    }

    fn check_kept_state(&self, deployment: &Deployment, record: &Record) -> Option<Result<(), DeploymentError>> {
        let view = self.broker.view();
        let mut ids = deployment
            .inputs()
            .map(|name| Some(view.image.topics.by_name(name.as_str())?.id));
        let input = input_id(ids.next()??, ids.next().map_or(Some(None), |id| id.map(Some))?);
        let checked = check_kept(record.clone(), &check::options(deployment).ok()?, input)?;
        Some(checked.map_err(|reason| DeploymentError::OrphansState(reason.to_owned())))
    }

    fn users(&self, digest: &Digest) -> Vec<ModuleUser> {
        self.deployments
            .users(digest, |topic, plugins| self.is_bound_still(topic, plugins))
    }
}
