//! The cluster's pipelines and their status, as this node knows them. [`crate::changes`] has the methods that change them.

use std::collections::{BTreeMap, BTreeSet};

use client::Isolation;
use client::admin::OffsetSpec;
use deployment::ProcessorName;
use deployment::pipeline::{DeployedPipeline, Intent, PipelineName};
use deployment::pipeline_status::{PipelineStatus, StageStatus, UnreadCount};
use deployment::placement::Placement;
use deployment::report::ReportKey;
use deployment::running::ProcessorStatus;
use deployment::stage::Source;
use model::record_batch::Record;
use model::{BrokerId, Offset, PartitionIndex, TopicName, TopicPartition};

use crate::counter::Counter;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

impl Plugins {
    /// All pipelines, sorted by name.
    pub fn pipelines(&self) -> Vec<DeployedPipeline> {
        self.deployments.pipelines()
    }

    pub fn pipeline(&self, name: &PipelineName) -> Option<DeployedPipeline> {
        self.deployments.pipeline(name)
    }

    /// Like [`Plugins::pipeline`], for a request that names it.
    pub fn find_pipeline(&self, name: &PipelineName) -> Result<DeployedPipeline, Error> {
        let unknown = || Error::new(Refusal::UnknownPipeline, format!("pipeline {name} does not exist"));
        self.pipeline(name).ok_or_else(unknown)
    }

    /// The pipeline whose changelog, dead-letter topic or repartition topic this is.
    pub(crate) fn pipeline_of_topic(&self, topic: &TopicName) -> Option<PipelineName> {
        let pipeline = self.pipeline(&PipelineName::before_dot(topic.as_str())?)?;
        pipeline.record.topics.contains(topic).then_some(pipeline.name)
    }

    pub(crate) fn is_in_replay(&self, stage: &ProcessorName) -> bool {
        let pipeline = PipelineName::before_dot(stage.as_str()).and_then(|name| self.pipeline(&name));
        pipeline.is_some_and(|pipeline| pipeline.record.unfinished == Some(Intent::Replay))
    }

    /// The topics whose data a processor can hold: its inputs and lookup tables, and those of all stages before it in its pipeline.
    /// That includes the tables of lookups that the pipeline no longer has.
    pub fn topics_reaching(&self, name: &ProcessorName) -> BTreeSet<TopicName> {
        let pipeline = PipelineName::before_dot(name.as_str()).and_then(|name| self.pipeline(&name));
        let former_lookups = pipeline.iter().flat_map(|pipeline| &pipeline.record.former_lookups);
        let mut topics = BTreeSet::from_iter(former_lookups.cloned());
        let mut seen = BTreeSet::new();
        let mut waiting = vec![name.clone()];

        while let Some(name) = waiting.pop() {
            let Some(deployed) = self.processor(&name).filter(|_| seen.insert(name)) else {
                continue;
            };
            let deployment = &deployed.deployment;
            topics.extend(deployment.inputs().chain(deployment.lookup_topics()).cloned());

            if let Some(Source::Repartition { writers, .. }) = deployment.stage.as_ref().map(|stage| &stage.source) {
                waiting.extend(writers.iter().map(|writer| writer.processor.clone()));
            }
        }
        topics
    }

    /// The status of one pipeline, with that of the processors upstream of each stage.
    pub async fn pipeline_status(&self, name: &PipelineName) -> Result<PipelineStatus, Error> {
        let pipelines = vec![self.find_pipeline(name)?];
        let mut status = self.pipeline_statuses(pipelines).await.remove(0);
        for stage in &mut status.stages {
            stage.processor.upstream = self.upstream_of(&stage.processor.deployed);
        }
        Ok(status)
    }

    /// One status for each pipeline. The order of the lookups makes a lag of zero true: see [`StageStatus::ends`].
    pub async fn pipeline_statuses(&self, pipelines: Vec<DeployedPipeline>) -> Vec<PipelineStatus> {
        let outdated = self.outdated_tasks(&pipelines);
        let (mut statuses, mut specs) = (Vec::new(), BTreeMap::new());
        for DeployedPipeline { name, record, stages } in pipelines {
            let mut status = PipelineStatus {
                name,
                record,
                stages: Vec::new(),
            };
            for stage in stages {
                let processor = self.status_of(stage);
                for partition in self.input_partitions(&processor) {
                    specs.insert(partition, OffsetSpec::Latest);
                }
                status.stages.push(StageStatus {
                    processor,
                    ends: None,
                    unread_records: None,
                });
            }
            statuses.push(status);
        }
        let listed = self
            .client
            .list_available_offsets(&self.context, &specs, Isolation::ReadUncommitted)
            .await;
        let end_of = |partition: &TopicPartition| -> Option<Offset> {
            let found = listed.get(partition)?.as_ref().ok()?;
            found.as_ref().map(|it| it.offset)
        };
        let mut counter = Counter::new(&self.client, &self.context);
        for status in &mut statuses {
            for stage in &mut status.stages {
                let partitions = self.input_partitions(&stage.processor);
                if !partitions.is_empty() && outdated.iter().all(|it| it.name != stage.processor.deployed.name) {
                    stage.ends = partitions.iter().map(end_of).collect();
                }
            }
            count_unread(&mut counter, &mut status.stages).await;
        }
        statuses
    }

    /// The tasks that have not taken up their stage's latest record. A task that replaces another does so when that one has ended.
    pub(crate) fn outdated_tasks(&self, pipelines: &[DeployedPipeline]) -> Vec<ReportKey> {
        let stages = pipelines.iter().flat_map(|it| &it.stages);
        let stages = Vec::from_iter(stages.filter_map(|it| self.deployments.processor(&it.name)));
        let (local, mut outdated) = (self.board.reports(), Vec::new());
        let remote = self.reports.known.borrow();
        for stage in stages {
            let (name, input) = (&stage.deployed.name, &stage.deployed.deployment.input);
            for (partition, broker) in task_nodes(&*self.placement, name, input.as_str()) {
                let key = ReportKey {
                    name: name.clone(),
                    partition,
                    broker,
                };
                let reports = if broker == self.placement.node() {
                    &local
                } else {
                    &*remote
                };
                if reports
                    .get(&key)
                    .is_none_or(|it| it.assignment.deployment_offset < stage.offset)
                {
                    outdated.push(key);
                }
            }
        }
        outdated
    }

    fn input_partitions(&self, processor: &ProcessorStatus) -> Vec<TopicPartition> {
        let input = &processor.deployed.deployment.input;
        let partitions = self.placement.layout().partitions(input.as_str());
        partitions
            .into_iter()
            .map(|(index, _)| input.partition(index))
            .collect()
    }
}

/// Nothing is read of a pipeline whose backlog is too large to count. Otherwise each poll of the status would slow that pipeline down.
async fn count_unread(counter: &mut Counter<'_>, stages: &mut [StageStatus]) {
    let lags = stages.iter().filter_map(|stage| Some(stage.lag()?.records));
    if lags.fold(0, i64::saturating_add) > counter.offsets_left {
        return;
    }

    for stage in stages {
        stage.unread_records = unread_of(counter, stage).await;
    }
}

async fn unread_of(counter: &mut Counter<'_>, stage: &StageStatus) -> Option<UnreadCount> {
    stage.lag()?;
    let counts: fn(&Record) -> bool = match stage.stage()?.is_repartitioned() {
        true => |it| !streams::task::is_progress(it),
        false => |_| true,
    };
    let (input, mut sum) = (&stage.processor.deployed.deployment.input, UnreadCount::ZERO);
    for (index, offsets) in stage.unread()? {
        sum = sum.plus(counter.count(&input.partition(index), offsets, counts).await);
    }
    Some(sum)
}

/// The node whose report counts, for each task that can run. A task that waits for a worker has none yet. It is listed under this
/// one, so that the status of its predecessor does not pass for its own.
pub(crate) fn task_nodes(
    placement: &dyn Placement,
    name: &ProcessorName,
    input: &str,
) -> Vec<(PartitionIndex, BrokerId)> {
    let layout = placement.layout();
    let nodes = layout.nodes();
    let node_of = |leader: Option<BrokerId>| match leader {
        Some(id) => nodes.iter().any(|it| it.id == id && it.runs_plugins).then_some(id),
        None => placement.is_worker().then_some(placement.node()),
    };
    let tasks = layout.tasks(name, input).into_iter();
    tasks
        .filter_map(|(index, task)| Some((index, node_of(task.leader)?)))
        .collect()
}
