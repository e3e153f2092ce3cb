//! The cluster's modules, processors and topic plugins, as this node knows them. [`crate::changes`] has the methods that change them.

use std::sync::Arc;
use std::time::Duration;

use client::follower::{KnownTopics, Progress};
use client::{CallContext, Client, Producer};
use deployment::dead_letter::SkippedCopies;
use deployment::placement::Placement;
use deployment::records::{DEPLOYMENTS_TOPIC, Deployment, PLUGINS_TOPIC, ProcessorName, TopicPlugins, is_same_topic};
use deployment::repeats::{Mixture, OutputHistory};
use deployment::running::{Deployed, DeploymentError, ModuleUser, ProcessorStatus};
use deployment::stage::{Action, Stage};
use deployment::write_rules::WriteRules;
use model::record_batch::Record;
use model::{PartitionIndex, TopicId, TopicName};
use plugin::script::code_of_file;
use plugin::state::{QueryError, StatePage, StateQuery};
use plugin::{Digest, Host, InstanceLimits, InstanceSettings, Logs, Measurements, Module, ModuleInfo};
use registry::{Inquirer, NodeCatalog};
use streams::Plugin;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::check::{self, instance_settings};
use crate::connections::Connections;
use crate::deployments::Deployments;
use crate::error::{Error, blocking};
use crate::layout_watch::known_topics;
use crate::modules::Modules;
use crate::recent_lookup::RecentLookup;
use crate::reports::Reports;
use crate::scripts::Scripts;
use crate::tasks::{TaskBoard, check_kept, input_id};

pub struct Plugins {
    pub(crate) client: Client,
    /// The node itself.
    pub(crate) context: CallContext,
    /// Writes the copies of redrives.
    pub(crate) producer: Producer,
    pub(crate) placement: Arc<dyn Placement>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) modules: Arc<Modules>,
    pub(crate) deployments: Arc<Deployments>,
    pub(crate) board: Arc<TaskBoard>,
    pub(crate) reports: Arc<Reports>,
    pub registry: Arc<registry::Registry>,
    pub connections: Arc<Connections>,
    /// This node makes one change at a time, and has one task for a change that outlives its request.
    pub(crate) changes: Arc<Mutex<()>>,
    pub(crate) detached: Arc<Mutex<()>>,
    /// The replay of a table holds a permit, because it runs beside other changes.
    pub(crate) table_replays: tokio::sync::Semaphore,
    /// The turns of an apply before its change. There are two, so that a pipeline without scripts waits for no interpreter.
    pub(crate) parsing: Arc<Mutex<()>>,
    pub(crate) loading_scripts: Arc<Mutex<()>>,
    pub(crate) recent_lookup: RecentLookup,
}

impl Plugins {
    /// Whether no other node can have changed a deployment.
    pub fn is_only_broker(&self) -> bool {
        !self.placement.layout().has_several_nodes()
    }

    /// Whether modules and deployments have been read to the end since startup. Until then some may seem to be missing.
    pub fn is_caught_up(&self) -> bool {
        self.has_read(PLUGINS_TOPIC, &self.modules.progress)
            && self.has_read(DEPLOYMENTS_TOPIC, &self.deployments.progress)
    }

    pub(crate) fn has_read(&self, topic: &str, progress: &Progress) -> bool {
        progress.has_reached_end() || self.placement.layout().topic(topic).is_none()
    }

    /// For the followers of other internal topics.
    pub fn known_topics(&self) -> Arc<dyn KnownTopics> {
        known_topics(self.placement.clone())
    }

    /// Waits up to `wait_max` until `is_reached`, a condition on how far modules and deployments have been read.
    pub(crate) async fn await_progress(&self, wait_max: Duration, is_reached: impl Fn() -> bool) -> bool {
        let waiting = async {
            loop {
                let mut modules = self.modules.progress.changes();
                let mut deployments = self.deployments.progress.changes();
                // A topic that was deleted counts as caught up.
                let change = self.placement.next_change();
                if is_reached() {
                    break;
                }
                tokio::select! {
                    _ = modules.changed() => {}
                    _ = deployments.changed() => {}
                    () = change => {}
                }
            }
        };
        is_reached() || tokio::time::timeout(wait_max, waiting).await.is_ok()
    }

    pub fn write_rules(&self) -> Arc<dyn WriteRules> {
        self.deployments.clone()
    }

    /// The redriven copies in a topic, for a reader of each key's latest value.
    pub fn copies_in(&self, topic: &TopicName, topic_id: TopicId) -> SkippedCopies {
        SkippedCopies::all(&self.placement, topic, topic_id)
    }

    /// All modules, sorted by digest.
    pub fn modules(&self) -> Vec<ModuleInfo> {
        self.modules.infos()
    }

    pub fn module(&self, digest: &Digest) -> Option<ModuleInfo> {
        self.modules.info(digest)
    }

    /// The text of a module that was uploaded as a JavaScript file. `turn` is held while the module is in memory.
    pub async fn module_source(
        self: &Arc<Self>,
        digest: Digest,
        turn: OwnedMutexGuard<()>,
    ) -> Result<Option<String>, Error> {
        if !self.modules.has(&digest) {
            return Err(Error::unknown_module(&digest));
        }

        let plugins = self.clone();
        let read = move || -> Result<Option<String>, DeploymentError> {
            let _turn = turn;
            let module = plugins.modules.bytes(&digest)?;
            Ok(plugins.host.program(&module).and_then(code_of_file).map(str::to_owned))
        };
        Ok(blocking(read).await??)
    }

    /// Validates a deployment against the current ones. Blocks on the disk and may compile the module.
    ///
    /// # Errors
    /// If the processor cannot run under this name.
    pub(crate) fn check(&self, name: &ProcessorName, deployment: &Deployment) -> Result<(), DeploymentError> {
        let module = deployment.module.map(|digest| self.modules.load(&digest)).transpose()?;
        let others: Vec<_> = self.processors();
        check::check(name, deployment, module.as_deref().map(Module::info), &others)?;
        // Start an instance to validate the configuration. Its log output is discarded.
        let settings = self.trial_settings(name, deployment, crate::owner::of(deployment));
        let started = Plugin::start(&check::options(deployment)?.definition, module.as_deref(), settings);
        started.map(drop).map_err(check::start_refusal)
    }

    /// Like [`Plugins::check`], for a stage among `processors`. A module that is not uploaded yet is not started.
    pub(crate) fn check_stage(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        module: Option<&ModuleInfo>,
        scripts: &Scripts,
        processors: &[Deployed],
    ) -> Result<(), DeploymentError> {
        let available = |digest: Digest| {
            if self.modules.has(&digest) {
                self.modules.load(&digest).map(Some)
            } else {
                Ok(scripts.new_module(digest))
            }
        };

        check::check(name, deployment, module, processors)?;
        let settings = self.trial_settings(name, deployment, crate::owner::of(deployment));
        for step in deployment.stage.iter().flat_map(Stage::steps) {
            if let Action::Wasm {
                module, config, limits, ..
            } = &step.action
                && let Some(module) = available(*module)?
            {
                let settings = InstanceSettings {
                    config: Arc::new(config.clone()),
                    limits: InstanceLimits::of_processor(*limits),
                    ..settings.clone()
                };
                module.transform(settings).map_err(check::start_refusal)?;
            }
        }
        if let Some(digest) = deployment.module
            && let Some(module) = available(digest)?
        {
            let options = check::options(deployment)?;
            Plugin::start(&options.definition, Some(&*module), settings).map_err(check::start_refusal)?;
        }
        Ok(())
    }

    /// For an instance that changes nothing.
    pub(crate) fn trial_settings(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        user: CallContext,
    ) -> InstanceSettings {
        let schemas = NodeCatalog::new(&self.registry, &deployment.input, Inquirer::Trying(user));
        instance_settings(
            name,
            deployment,
            PartitionIndex::new(0),
            Arc::default(),
            Arc::default(),
            schemas,
        )
    }

    /// Reads the state of a task that runs on this node.
    pub async fn query(
        &self,
        name: &ProcessorName,
        partition: PartitionIndex,
        query: StateQuery,
    ) -> Result<StatePage, QueryError> {
        self.board.query(name, partition, query).await
    }

    /// All processors and sinks, sorted by name. They share their names, because each has topics that are named after it.
    pub fn processors(&self) -> Vec<Deployed> {
        let processors = self.deployments.processors().into_iter();
        processors.map(|processor| processor.deployed).collect()
    }

    pub fn processor(&self, name: &ProcessorName) -> Option<Deployed> {
        self.deployments.processor(name).map(|processor| processor.deployed)
    }

    /// Like [`Plugins::processor`], for a request that names it. It finds no sink.
    pub fn find(&self, name: &ProcessorName) -> Result<Deployed, Error> {
        let found = self.processor(name).filter(|deployed| !deployed.deployment.is_sink());
        found.ok_or_else(|| Error::unknown_processor(name))
    }

    /// Like `status`, with that of the processors upstream.
    pub fn status_with_upstream(&self, name: &ProcessorName) -> Option<ProcessorStatus> {
        let mut status = self.status(name)?;
        status.upstream = self.upstream_of(&status.deployed);
        Some(status)
    }

    pub(crate) fn upstream_of(&self, last: &Deployed) -> Vec<ProcessorStatus> {
        let (mut upstream, mut others) = (Vec::new(), self.processors());
        others.retain(|it| it.name != last.name);
        let mut readers = std::collections::VecDeque::from([last.deployment.clone()]);
        while let Some(reader) = readers.pop_front() {
            let read = Vec::from_iter(reader.inputs().chain(reader.lookup_topics()));
            let writes_input = |other: &mut Deployed| read.iter().any(|topic| other.deployment.writes_to(topic));
            for source in others.extract_if(.., writes_input) {
                upstream.push(self.status_of(source.clone()));
                readers.push_back(source.deployment);
            }
        }
        upstream
    }

    /// The status of every processor, sorted by name.
    pub fn statuses(&self) -> Vec<ProcessorStatus> {
        let processors = self
            .processors()
            .into_iter()
            .filter(|deployed| !deployed.deployment.is_sink());
        processors.map(|deployed| self.status_of(deployed)).collect()
    }

    pub fn status(&self, name: &ProcessorName) -> Option<ProcessorStatus> {
        Some(self.status_of(self.find(name).ok()?))
    }

    /// The stored histories by topic. `None` for a topic that has been deleted since, unless it is still a processor's output.
    pub(crate) fn output_histories(&self) -> Vec<(TopicName, Option<OutputHistory>)> {
        let topics = self.deployments.topics_with_history().into_iter();
        topics
            .map(|topic| (topic.clone(), self.output_history(&topic)))
            .collect()
    }

    pub fn logs(&self, name: &ProcessorName) -> Option<Arc<Logs>> {
        self.find(name).ok()?;
        let processor = self.deployments.processor(name)?;
        self.examine(&processor);
        Some(processor.logs)
    }

    pub fn measurements(&self, name: &ProcessorName) -> Option<Arc<Measurements>> {
        self.deployments.processor(name).map(|processor| processor.measurements)
    }

    /// The plugins that are bound to a topic.
    pub fn topic_plugins(&self, topic: &TopicName) -> Option<Arc<TopicPlugins>> {
        self.deployments
            .topic(topic)
            .filter(|plugins| self.is_bound_still(topic, plugins))
    }

    /// The topics of a deployment whose plugins make a difference to it.
    pub(crate) fn topics_with_plugins(&self, deployment: &Deployment) -> Vec<TopicName> {
        let written = deployment.written_topics().map(|(_, topic)| topic);
        let mut found = Vec::new();

        for topic in deployment.inputs().chain(deployment.lookup_topics()).chain(written) {
            let Some(bound) = self.topic_plugins(topic) else {
                continue;
            };
            if is_affected(deployment, topic, &bound) {
                found.push(topic.clone());
            }
        }
        found
    }

    /// Whether a deployment can take over the kept state that `record` belongs to. `None` if the record does not tell: only the
    /// first record of each commit does.
    pub(crate) fn check_kept_state(
        &self,
        deployment: &Deployment,
        record: &Record,
    ) -> Option<Result<(), DeploymentError>> {
        let layout = self.placement.layout();
        let mut ids = deployment.inputs().map(|name| Some(layout.topic(name.as_str())?.id));
        let input = input_id(ids.next()??, ids.next().map_or(Some(None), |id| id.map(Some))?);
        let checked = check_kept(record, &check::options(deployment).ok()?, input)?;
        Some(checked.map_err(|reason| DeploymentError::OrphansState(reason.to_owned())))
    }

    /// The processors and topics that use a module.
    pub fn users(&self, digest: &Digest) -> Vec<ModuleUser> {
        self.deployments
            .users(digest, |topic, plugins| self.is_bound_still(topic, plugins))
    }

    pub(crate) fn status_of(&self, deployed: Deployed) -> ProcessorStatus {
        let local = self.board.of(&deployed.name);
        let tasks = self
            .reports
            .all_tasks(&*self.placement.layout(), &deployed, self.placement.node(), local);
        let topics = deployed
            .deployment
            .read_topics()
            .chain(deployed.deployment.written_topics());
        let histories = topics.filter_map(|(_, topic)| Some((topic.clone(), self.output_history(topic)?)));
        ProcessorStatus {
            histories: histories.collect(),
            ignored_plugins: match deployed.deployment.topic_plugins {
                Some(_) => Vec::new(),
                None => self.topics_with_plugins(&deployed.deployment),
            },
            upstream: Vec::new(),
            deployed,
            tasks,
        }
    }

    fn output_history(&self, topic: &TopicName) -> Option<OutputHistory> {
        let (stored, layout) = (self.deployments.output_history(topic)?, self.placement.layout());
        if layout
            .topic(topic.as_str())
            .is_some_and(|known| is_same_topic(stored.topic_id, known.id))
        {
            // A replay deletes the stages of its pipeline, and stores the new ones a moment later.
            let mut history = stored.history;
            history.abandoned_by.take_if(|writer| self.is_in_replay(writer));
            return Some(history);
        }
        let is_output = self.processors().iter().any(|it| it.deployment.writes_to(topic));
        is_output.then(|| OutputHistory {
            mixture: Some(Mixture::Deleted),
            ..OutputHistory::default()
        })
    }

    /// Whether the topic is the one that the plugins were bound to.
    fn is_bound_still(&self, topic: &TopicName, plugins: &TopicPlugins) -> bool {
        let layout = self.placement.layout();
        let known = layout.topic(topic.as_str());
        known.is_some_and(|known| plugins.topic_id.is_none_or(|id| is_same_topic(id, known.id)))
    }
}

/// Whether these plugins of a topic make a difference to a deployment. A partitioner makes none to a reader.
pub(crate) fn is_affected(deployment: &Deployment, topic: &TopicName, bound: &TopicPlugins) -> bool {
    let written = deployment.written_topics().map(|(_, name)| name);
    let mut used = deployment.inputs().chain(deployment.lookup_topics()).chain(written);

    let has_serde = bound.key_serde.is_some() || bound.value_serde.is_some();
    let is_placed = bound.partitioner.is_some() && deployment.writes_to(topic);
    (has_serde || is_placed) && used.any(|name| name == topic) && !deployment.repartitions_through(topic)
}
