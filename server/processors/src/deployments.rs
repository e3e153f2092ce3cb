//! The contents of the deployments topic: processors, pipelines and sources by name, and plugins by topic.
//!
//! Logs and metrics are stored by processor name. They are kept across versions and removed when the processor is
//! deleted.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use client::follower::{Follower, Progress};
use deployment::closing::{ClosingProgress, ClosingRequest, ClosingSurvey};
use deployment::dead_letter::RedriveProgress;
use deployment::pipeline::{DeployedPipeline, PipelineName, REPARTITION_SUFFIX, StoredPipeline};
use deployment::placement::{NextChange, Placement};
use deployment::records::{
    CHANGELOG_SUFFIX, DEPLOYMENTS_TOPIC, Deployment, DeploymentsKey, LOCK_KEY, ProcessorName, TopicPlugins,
    decode_value,
};
use deployment::repeats::StoredHistory;
use deployment::running::{Deployed, ModuleUser, TaskStatus};
use deployment::write_rules::{Binding, WriteRules};
use model::record_batch::Record;
use model::{FaultCode, Offset, TopicId, TopicName};
use plugin::{Digest, Logs, Measurements};
use registry::Registry;
use tokio::sync::watch;
use tracing::{info, warn};

use crate::modules::Modules;
use crate::reports::Reports;
use crate::sources::DeployedSource;
use crate::tasks::TaskBoard;
use crate::validator_pool::ValidatorPool;

/// The maximum wait for the tasks of a new deployment to resolve their start offsets. The deployment then counts as
/// applied anyway.
const SETTLE_WAIT_MAX: Duration = Duration::from_secs(5);
/// Workers need a rebalance and a transaction for that.
const WORKER_SETTLE_WAIT_MAX: Duration = Duration::from_secs(11);

/// A processor with its logs and measurements.
#[derive(Clone)]
pub(crate) struct Processor {
    pub(crate) deployed: Deployed,
    /// The offset of its latest record.
    pub(crate) offset: Offset,
    pub(crate) logs: Arc<Logs>,
    /// The codes of its current faults that are in `logs`.
    pub(crate) logged_faults: Arc<std::sync::Mutex<Vec<FaultCode>>>,
    pub(crate) measurements: Arc<Measurements>,
}

#[derive(Default)]
struct State {
    processors: BTreeMap<ProcessorName, Processor>,
    pipelines: BTreeMap<PipelineName, Arc<StoredPipeline>>,
    sources: BTreeMap<ProcessorName, Arc<DeployedSource>>,
    topics: BTreeMap<TopicName, Arc<TopicPlugins>>,
    validators: BTreeMap<TopicName, Arc<ValidatorPool>>,
    redrives: BTreeMap<ProcessorName, RedriveProgress>,
    outputs: BTreeMap<TopicName, StoredHistory>,
    /// The topic has been read to its end, so the state is complete.
    complete: bool,
}

pub(crate) struct Deployments {
    state: RwLock<State>,
    /// The state is complete and has no validator. Produce requests read this instead of taking the lock.
    has_no_validators: AtomicBool,
    pub(crate) progress: Progress,
    /// Counts the changes.
    generation: watch::Sender<u64>,
    /// The last generation whose tasks were awaited.
    settled: AtomicU64,
    placement: Arc<dyn Placement>,
    modules: Arc<Modules>,
    registry: Arc<Registry>,
    board: Arc<TaskBoard>,
    reports: Arc<Reports>,
}

impl Deployments {
    pub(crate) fn new(
        placement: Arc<dyn Placement>,
        (modules, registry): (Arc<Modules>, Arc<Registry>),
        board: Arc<TaskBoard>,
        reports: Arc<Reports>,
    ) -> Self {
        Deployments {
            state: RwLock::default(),
            has_no_validators: AtomicBool::new(false),
            progress: Progress::default(),
            generation: watch::Sender::new(0),
            settled: AtomicU64::new(0),
            placement,
            modules,
            registry,
            board,
            reports,
        }
    }

    /// Subscribes to changes of the deployments.
    pub(crate) fn generations(&self) -> watch::Receiver<u64> {
        self.generation.subscribe()
    }

    /// Every processor; `None` while the topic has not been read to its end.
    pub(crate) fn all(&self) -> Option<Vec<Processor>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.complete.then(|| state.processors.values().cloned().collect())
    }

    pub(crate) fn processors(&self) -> Vec<Processor> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.processors.values().cloned().collect()
    }

    pub(crate) fn processor(&self, name: &ProcessorName) -> Option<Processor> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.processors.get(name).cloned()
    }

    pub(crate) fn pipelines(&self) -> Vec<DeployedPipeline> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.pipelines.keys().filter_map(|name| state.pipeline(name)).collect()
    }

    pub(crate) fn pipeline(&self, name: &PipelineName) -> Option<DeployedPipeline> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.pipeline(name)
    }

    pub(crate) fn sources(&self) -> Vec<Arc<DeployedSource>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.sources.values().cloned().collect()
    }

    pub(crate) fn source(&self, name: &ProcessorName) -> Option<Arc<DeployedSource>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.sources.get(name).cloned()
    }

    pub(crate) fn output_history(&self, topic: &TopicName) -> Option<StoredHistory> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.outputs.get(topic).cloned()
    }

    pub(crate) fn topics_with_history(&self) -> Vec<TopicName> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.outputs.keys().cloned().collect()
    }

    pub(crate) fn topic(&self, topic: &TopicName) -> Option<Arc<TopicPlugins>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.topics.get(topic).cloned()
    }

    pub(crate) fn topics(&self) -> BTreeMap<TopicName, Arc<TopicPlugins>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.topics.clone()
    }

    /// The topics that have or had a validator.
    pub(crate) fn validated_topics(&self) -> Vec<TopicName> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.validators.keys().cloned().collect()
    }

    pub(crate) fn redrive_progress(&self, name: &ProcessorName) -> Option<RedriveProgress> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.redrives.get(name).cloned()
    }

    /// The status of a processor's tasks on all nodes.
    pub(crate) fn tasks(&self, deployed: &Deployed) -> Vec<TaskStatus> {
        let (layout, local) = (self.placement.layout(), self.board.of(&deployed.name));
        self.reports.all_tasks(&*layout, deployed, self.placement.node(), local)
    }

    pub(crate) fn survey_closing(&self, request: &ClosingRequest) -> ClosingSurvey {
        request.survey(|name| {
            let tasks = self.processor(name).map(|processor| self.tasks(&processor.deployed));
            ClosingProgress::of_tasks(&tasks.unwrap_or_default())
        })
    }

    /// Lists each use of a module. Topic plugins are included only if `is_bound` returns true.
    pub(crate) fn users(
        &self,
        digest: &Digest,
        is_bound: impl Fn(&TopicName, &TopicPlugins) -> bool,
    ) -> Vec<ModuleUser> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let processors = state.processors.values().filter_map(|processor| {
            let Deployed { name, deployment, .. } = &processor.deployed;
            deployment
                .modules()
                .any(|it| it == *digest)
                .then(|| ModuleUser::Processor(name.clone()))
        });
        let bound = state.topics.iter().filter(|(topic, plugins)| is_bound(topic, plugins));
        let topics = bound.flat_map(|(topic, plugins)| {
            let roles = [
                ("key serde", plugins.key_serde),
                ("value serde", plugins.value_serde),
                ("partitioner", plugins.partitioner),
                ("validator", plugins.validator),
            ];
            let used = roles.into_iter().filter(|(_, module)| *module == Some(*digest));
            used.map(move |(role, _)| ModuleUser::Topic {
                name: topic.clone(),
                role,
            })
        });
        processors.chain(topics).collect()
    }
}

impl WriteRules for Deployments {
    fn validator(&self, topic: &TopicName, id: TopicId) -> Binding {
        if self.has_no_validators.load(Ordering::Acquire) {
            return Binding::Absent;
        }
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        match state.validators.get(topic) {
            _ if !state.complete => Binding::Unknown,
            Some(pool) if pool.is_for(id) => Binding::Bound(pool.clone()),
            _ => Binding::Absent,
        }
    }

    fn is_changelog(&self, topic: &TopicName) -> bool {
        let named = |suffix: &str| self.processor(&ProcessorName::new(topic.as_str().strip_suffix(suffix)?).ok()?);
        let is_reader =
            |it: Processor| it.deployed.deployment.stage.is_some() && it.deployed.deployment.input == *topic;
        named(CHANGELOG_SUFFIX).is_some() || named(REPARTITION_SUFFIX).is_some_and(is_reader)
    }

    fn next_change(&self) -> NextChange {
        let (mut generations, mut modules) = (self.generations(), self.modules.changes());
        Box::pin(async move {
            tokio::select! {
                Ok(()) = generations.changed() => {}
                Ok(()) = modules.changed() => {}
                else => std::future::pending().await,
            }
        })
    }
}

impl State {
    fn pipeline(&self, name: &PipelineName) -> Option<DeployedPipeline> {
        let record = self.pipelines.get(name)?.clone();
        let processors = self.processors.values().map(|processor| &processor.deployed);
        Some(DeployedPipeline::new(name.clone(), record, processors))
    }

    fn apply(
        &mut self,
        record: &Record,
        modules: &Arc<Modules>,
        registry: &Arc<Registry>,
    ) -> Result<(), deployment::records::RecordError> {
        let key = DeploymentsKey::decode(record.key.as_deref().unwrap_or_default())?;
        match (key, &record.value) {
            (DeploymentsKey::Processor(name) | DeploymentsKey::Sink(name), None) => {
                info!(plugin = %name, "processor deleted");
                self.processors.remove(&name);
            }
            (DeploymentsKey::Processor(name) | DeploymentsKey::Sink(name), Some(value)) => {
                let deployment: Arc<Deployment> = Arc::new(decode_value(value)?);
                info!(plugin = %name, version = deployment.version, paused = deployment.paused, "processor deployed");
                let deployed = Deployed {
                    name: name.clone(),
                    deployment,
                    since: record.timestamp,
                };
                match self.processors.entry(name) {
                    std::collections::btree_map::Entry::Occupied(mut known) => {
                        let known = known.get_mut();
                        (known.deployed, known.offset) = (deployed, record.offset);
                    }
                    std::collections::btree_map::Entry::Vacant(entry) => {
                        entry.insert(Processor {
                            deployed,
                            offset: record.offset,
                            logs: Arc::default(),
                            logged_faults: Arc::default(),
                            measurements: Arc::default(),
                        });
                    }
                }
            }
            (DeploymentsKey::Pipeline(name), None) => {
                self.pipelines.remove(&name);
            }
            (DeploymentsKey::Pipeline(name), Some(value)) => {
                self.pipelines.insert(name, Arc::new(decode_value(value)?));
            }
            (DeploymentsKey::Source(name), None) => {
                self.sources.remove(&name);
            }
            (DeploymentsKey::Source(name), Some(value)) => {
                let earlier = self.sources.get(&name).map(Arc::as_ref);
                let deployed = DeployedSource::new(name.clone(), decode_value(value)?, earlier);
                self.sources.insert(name, Arc::new(deployed));
            }
            (DeploymentsKey::Redrive(name), None) => {
                self.redrives.remove(&name);
            }
            (DeploymentsKey::Redrive(name), Some(value)) => {
                self.redrives.insert(name, decode_value(value)?);
            }
            (DeploymentsKey::Output(topic), None) => {
                self.outputs.remove(&topic);
            }
            (DeploymentsKey::Output(topic), Some(value)) => {
                self.outputs.insert(topic, decode_value(value)?);
            }
            (DeploymentsKey::Topic(topic), None) => {
                self.topics.remove(&topic);
                self.validators.remove(&topic);
            }
            (DeploymentsKey::Topic(topic), Some(value)) => {
                let plugins: TopicPlugins = decode_value(value)?;
                match ValidatorPool::new(&topic, &plugins, modules, registry) {
                    Some(pool) => self.validators.insert(topic.clone(), Arc::new(pool)),
                    None => self.validators.remove(&topic),
                };
                self.topics.insert(topic, Arc::new(plugins));
            }
        }
        Ok(())
    }
}

impl Follower for Deployments {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn reset(&self) {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        // Without the topic nothing is deployed, so the empty state is complete.
        *state = State {
            complete: true,
            ..State::default()
        };
        self.has_no_validators.store(true, Ordering::Release);
        drop(state);
        self.generation.send_modify(|generation| *generation += 1);
    }

    /// A deployment names topics that were created just before it.
    async fn prepare(&self, records: &[Record]) {
        if records.iter().any(|record| record.key.as_deref() != Some(LOCK_KEY)) {
            self.placement.refresh().await;
        }
    }

    fn take(&self, mut records: Vec<Record>, at_end: bool) {
        records.retain(|record| record.key.as_deref() != Some(LOCK_KEY));
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let changed = !records.is_empty() || (at_end && !state.complete);
        for record in &records {
            if let Err(error) = state.apply(record, &self.modules, &self.registry) {
                warn!(topic = DEPLOYMENTS_TOPIC, offset = %record.offset, %error, "skipping an invalid record");
            }
        }
        state.complete |= at_end;
        let has_no_validators = state.complete && state.validators.is_empty();
        self.has_no_validators.store(has_no_validators, Ordering::Release);
        drop(state);
        if changed {
            self.generation.send_modify(|generation| *generation += 1);
        }
    }

    /// Waits for tasks to start on all brokers. A processor that starts at the end of its input must resolve that offset
    /// before the deploying client produces more records.
    async fn settled(&self) {
        let Some(processors) = self.all() else { return };
        let generation = *self.generation.borrow();
        let (previous, is_worker) = (
            self.settled.swap(generation, Ordering::Relaxed),
            self.placement.is_worker(),
        );
        // No request waits for the deployments that a worker finds at its start.
        if previous == generation || (is_worker && previous == 0) {
            return;
        }
        let settled = async {
            self.board.settled(generation).await;
            let layout = self.placement.layout();
            for processor in &processors {
                let Processor { deployed, offset, .. } = processor;
                if *offset < self.progress.next() {
                    continue;
                }
                if is_worker {
                    self.reports.settled_on_workers(&*self.placement, processor).await;
                } else {
                    self.reports
                        .settled(&*layout, deployed, *offset, self.placement.node())
                        .await;
                }
            }
        };
        let wait = if is_worker {
            WORKER_SETTLE_WAIT_MAX
        } else {
            SETTLE_WAIT_MAX
        };
        if tokio::time::timeout(wait, settled).await.is_err() {
            info!("some tasks are slow to start");
        }
    }
}
