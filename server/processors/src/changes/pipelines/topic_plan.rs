//! Checks the topics of a pipeline, and finds those that it must create.

use std::collections::BTreeMap;

use client::admin::{ConfigResource, CreatedTopic, NewTopic};
use deployment::Deployment;
use deployment::pipeline::{DeployedPipeline, PipelineName};
use deployment::stage::{RowFormat, Source, Stage};
use model::{TopicId, TopicName};

use super::candidate::Candidate;
use super::file_plan::TopicChange;
use super::plan::Planner;
use crate::changes::topics::{
    CLEANUP_KEY, COMPACTED, MESSAGE_BYTES_KEY, RETENTION_KEY, SEGMENT_MS_KEY, changelog_configs, check_not_changelog,
    find_topic, has_long_segments, output_configs, repartition_configs,
};
use crate::error::{Error, Refusal};
use crate::topic_limits;

/// A topic as it is, or as it will be once the earlier parts of a file are applied.
#[derive(Clone)]
pub(super) struct Shape {
    /// `None` for a topic that is only planned.
    pub(super) id: Option<TopicId>,
    pub(super) partitions: u32,
    pub(super) replication_factor: Option<u16>,
    /// The effective values.
    pub(super) configs: BTreeMap<String, String>,
}

impl Shape {
    pub(super) fn has_long_segments(&self) -> bool {
        self.configs
            .get(SEGMENT_MS_KEY)
            .is_some_and(|value| has_long_segments(value))
    }

    fn has_time_limit(&self) -> bool {
        self.configs.get(RETENTION_KEY).is_none_or(|value| value != "-1")
    }

    fn deletes_old_records(&self) -> bool {
        self.has_time_limit() && self.configs.get(CLEANUP_KEY).is_none_or(|policy| policy != COMPACTED)
    }
}

/// The shapes of those of a pipeline's topics that exist.
pub(super) struct Shapes(BTreeMap<TopicName, Shape>);

impl Planner<'_> {
    pub(super) async fn shape(&self, topic: &TopicName) -> Result<Option<Shape>, Error> {
        if let Some(planned) = self.planned_topics.get(topic) {
            return Ok(Some(planned.clone()));
        }
        let Some(found) = find_topic(self.plugins, topic).await? else {
            return Ok(None);
        };
        let (client, resource) = (&self.plugins.client, ConfigResource::Topic(topic.clone()));
        let entries = client.describe_configs(&self.plugins.context, &resource, None).await?;
        // A moving partition lists both its old and its new replicas.
        let factor = found.partitions.iter().map(|it| it.replicas.len()).min();
        Ok(Some(Shape {
            id: Some(found.id),
            partitions: u32::try_from(found.partitions.len()).unwrap_or(u32::MAX),
            replication_factor: factor.and_then(|factor| u16::try_from(factor).ok()),
            configs: entries
                .into_iter()
                .filter_map(|entry| Some((entry.name, entry.value?)))
                .collect(),
        }))
    }

    /// A new topic that the controller has checked counts as existing from now on. Returns its number of partitions.
    pub(super) fn plan_topic(&mut self, topic: &NewTopic, checked: CreatedTopic) -> u32 {
        let defaults = checked.configs.into_iter();
        let mut configs: BTreeMap<String, String> =
            defaults.filter_map(|(key, (value, _))| Some((key, value?))).collect();
        configs.extend(topic.configs.clone());
        let partitions = topic.partitions.or(checked.partitions).unwrap_or(1);
        let shape = Shape {
            id: None,
            partitions,
            replication_factor: topic.replication_factor.or(checked.replication_factor),
            configs,
        };
        self.planned_topics.insert(topic.name.clone(), shape);
        partitions
    }

    /// For a missing topic that must exist before the pipelines of its file are applied.
    pub(super) async fn plan_as_declared(&mut self, mut topic: NewTopic) -> Result<TopicChange, Error> {
        let checked = topic_limits::fit(&self.plugins.client, &self.plugins.context, &mut topic).await?;
        Ok(TopicChange {
            partitions: self.plan_topic(&topic, checked),
            name: topic.name,
            current_partitions: None,
            replication_factor: topic.replication_factor,
            configs: topic.configs,
        })
    }

    pub(super) async fn check_topics(
        &self,
        candidate: &Candidate,
        current: Option<&DeployedPipeline>,
    ) -> Result<Shapes, Error> {
        let Candidate {
            name, record, compiled, ..
        } = candidate;
        let mut shapes = BTreeMap::new();
        let all: Vec<TopicName> = [&compiled.inputs[..], &compiled.outputs[..], &record.topics[..]].concat();
        for topic in all {
            if let Some(shape) = self.shape(&topic).await? {
                shapes.insert(topic, shape);
            }
        }
        let (shapes, owned) = (Shapes(shapes), current.map_or(&[][..], |it| &it.record.topics[..]));
        let is_foreign = |topic: &&TopicName| shapes.has(topic) && !owned.contains(topic);
        if let Some(topic) = record.topics.iter().find(is_foreign) {
            let detail =
                format!("topic {topic} already exists, and pipeline {name} needs that name; rename the pipeline");
            return Err(Error::new(Refusal::NameInUse, detail));
        }
        for topic in &compiled.outputs {
            if let Some(owner) = self.owner_of(topic) {
                return Err(internal(topic, &owner));
            }
            check_not_changelog(self.plugins, "to", topic).await?;
        }
        shapes.check_inputs(candidate)?;
        Ok(shapes)
    }

    /// Results have the times of their records. If the input keeps those, so does each new output that the file declares without
    /// a retention or a cleanup policy.
    pub(super) async fn keep_results(
        &mut self,
        candidate: &Candidate,
        declared: &mut [TopicChange],
    ) -> Result<(), Error> {
        let mut inputs = Vec::new();
        for topic in candidate.record.inputs() {
            inputs.extend(self.shape(topic).await?);
        }
        let unlimited = inputs.into_iter().filter(|input| !input.has_time_limit());
        let Some(input) = unlimited.max_by_key(Shape::has_long_segments) else {
            return Ok(());
        };

        for topic in declared {
            let is_new_output = topic.current_partitions.is_none() && candidate.compiled.outputs.contains(&topic.name);
            let has_own_rule = [RETENTION_KEY, CLEANUP_KEY]
                .iter()
                .any(|key| topic.configs.contains_key(*key));
            if !is_new_output || has_own_rule {
                continue;
            }

            let mut added = NewTopic {
                partitions: Some(topic.partitions),
                replication_factor: topic.replication_factor,
                configs: output_configs(0, may_write_history(candidate, &input)),
                ..NewTopic::named(topic.name.clone())
            };
            added.configs.retain(|key, _| !topic.configs.contains_key(key));
            topic_limits::fit(&self.plugins.client, &self.plugins.context, &mut added).await?;
            for (key, value) in added.configs {
                topic.configs.insert(key, value);
            }
            if let Some(shape) = self.planned_topics.get_mut(&topic.name) {
                shape.configs.extend(topic.configs.clone());
            }
        }
        Ok(())
    }

    /// The pipeline whose internal topic it is or will be.
    pub(super) fn owner_of(&self, topic: &TopicName) -> Option<PipelineName> {
        let planned = self.planned_owners.get(topic).cloned();
        planned.or_else(|| self.plugins.pipeline_of_topic(topic))
    }
}

impl Shapes {
    pub(super) fn has(&self, topic: &TopicName) -> bool {
        self.0.contains_key(topic)
    }

    pub(super) fn id(&self, topic: &TopicName) -> Option<TopicId> {
        self.0.get(topic)?.id
    }

    fn check_inputs(&self, candidate: &Candidate) -> Result<(), Error> {
        let Candidate { name, compiled, .. } = candidate;
        if let Some(topic) = compiled.inputs.iter().find(|topic| !self.has(topic)) {
            let detail = format!(
                "pipeline {name} reads topic {topic}, which does not exist; create it, or declare it under `topics` in the file"
            );
            return Err(Error::new(Refusal::UnknownTopic, detail));
        }
        if let Some((step, topic)) = candidate
            .rekeyed_tables
            .iter()
            .find(|(_, topic)| self.is_compacted(topic))
        {
            let reason = format!(
                "step {step} of pipeline {name} takes its `key` from the values of the compacted topic {topic}, so a row whose \
                 field changes would still match its earlier key; leave `key` out or take it from `key` or `key_json`, or add \
                 `stable_key: true` if that field never changes"
            );
            return Err(Error::field("join", reason));
        }
        let stages = compiled.stages.iter().flat_map(|(_, deployment)| &deployment.stage);
        let mut tables = stages.flat_map(Stage::lookup_tables);
        match tables.find(|(topic, _)| !self.is_compacted(topic) && !self.keeps_all_records(topic)) {
            None => Ok(()),
            Some((topic, format)) => {
                let reason = format!(
                    "pipeline {name} needs topic {topic} to keep all its keys, and retention would remove some; {}",
                    way_to_keep_rows(topic, format)
                );
                Err(Error::field("lookup", reason))
            }
        }
    }

    fn is_compacted(&self, topic: &TopicName) -> bool {
        self.setting(topic, CLEANUP_KEY)
            .is_some_and(|policy| policy.contains(COMPACTED))
    }

    fn keeps_all_records(&self, topic: &TopicName) -> bool {
        let has_size_limit = self
            .setting(topic, "retention.bytes")
            .is_some_and(|bytes| bytes != "-1");
        !has_size_limit && self.0.get(topic).is_some_and(|shape| !shape.has_time_limit())
    }

    pub(super) fn compaction_warnings(&self, candidate: &Candidate) -> Vec<String> {
        let warnings = candidate.compaction_warnings.iter();
        let found = warnings.filter(|warning| self.is_compacted(&warning.topic));
        found.map(|warning| warning.text.clone()).collect()
    }

    /// Names the outputs that would delete the results of a loaded file at once.
    pub(super) fn retention_warnings(&self, candidate: &Candidate) -> Vec<String> {
        let keeps_old_events = |topic: &&TopicName| {
            let shape = self.0.get(*topic);
            shape.is_some_and(|input| !input.has_time_limit() && input.has_long_segments())
        };
        let Some(from) = candidate.record.inputs().find(keeps_old_events) else {
            return Vec::new();
        };

        let outputs = candidate.compiled.outputs.iter();
        let limited = outputs.filter(|topic| self.0.get(*topic).is_some_and(Shape::deletes_old_records));
        let warning = |topic| {
            format!(
                "topic {from} keeps old events, but {topic} deletes results whose event time is older than its {RETENTION_KEY}; \
                 to keep them, run `millstream topic alter {topic} --set {RETENTION_KEY}=-1`"
            )
        };
        limited.map(warning).collect()
    }

    /// Names the outputs of a `delay` that can delete a record as soon as they get it.
    pub(super) fn warnings_of_delayed_records(&self, candidate: &Candidate) -> Vec<String> {
        let deployments = candidate.compiled.stages.iter().map(|(_, deployment)| deployment);
        let delays = deployments.filter(|deployment| deployment.stage.as_ref().is_some_and(Stage::delays));
        let outputs = delays.flat_map(Deployment::outputs);

        let limited = outputs.filter(|topic| self.0.get(*topic).is_some_and(Shape::deletes_old_records));
        let warning = |topic| {
            format!(
                "a delayed record keeps its timestamp, so topic {topic} can delete it at once if it has waited for longer than \
                 {RETENTION_KEY}; keep that above the longest delay"
            )
        };
        limited.map(warning).collect()
    }

    /// Names the inputs of a table that delete a row which has not changed for long.
    pub(super) fn warnings_of_expiring_rows(&self, candidate: &Candidate) -> Vec<String> {
        let mut warnings = BTreeMap::new();
        for (_, deployment) in &candidate.compiled.stages {
            let topic = &deployment.input;
            let Some(stage) = deployment
                .stage
                .as_ref()
                .filter(|stage| stage.begins_table_before_state())
            else {
                continue;
            };

            if self.0.get(topic).is_some_and(Shape::deletes_old_records) {
                let remedy = way_to_keep_rows(topic, stage.before.iter().find_map(|step| step.action.read_format()));
                let warning = format!(
                    "topic {topic} deletes old records, so a replay would lack the rows that have not changed since; {remedy}"
                );
                warnings.insert(topic, warning);
            }
        }
        warnings.into_values().collect()
    }

    pub(super) fn tasks_of(&self, candidate: &Candidate, stage: &Deployment) -> Option<u32> {
        match candidate.compiled.needs_one_task(stage) {
            true => Some(1),
            false => Some(self.model_for(candidate, stage)?.partitions),
        }
    }

    /// The user's topic that the new topics of a stage resemble. A repartition topic is like the input with the most partitions.
    fn model_for(&self, candidate: &Candidate, stage: &Deployment) -> Option<&Shape> {
        if !candidate.compiled.repartition_topics.contains(&stage.input) {
            return self.0.get(&stage.input);
        }

        let inputs = candidate.record.inputs().filter_map(|topic| self.0.get(topic));
        inputs.max_by_key(|input| input.partitions)
    }

    /// The missing topics. With `starts_over`, also those that are deleted for it.
    pub(super) fn topics_to_create(&self, candidate: &Candidate, starts_over: bool) -> Vec<NewTopic> {
        let compiled = &candidate.compiled;
        let limits = compiled
            .inputs
            .iter()
            .filter_map(|topic| self.setting(topic, MESSAGE_BYTES_KEY));
        let largest = limits.filter_map(|limit| limit.parse::<i32>().ok()).max().unwrap_or(0);
        let mut inputs = candidate.record.inputs().filter_map(|topic| self.0.get(topic));
        let may_get_history = inputs.any(|input| may_write_history(candidate, input));
        let mut topics: Vec<NewTopic> = Vec::new();
        for (name, stage) in &compiled.stages {
            let mut wanted = Vec::new();
            if starts_over {
                wanted.push((name.changelog_topic(), changelog_configs()));
            }
            if starts_over && compiled.repartition_topics.contains(&stage.input) {
                wanted.push((stage.input.clone(), repartition_configs(largest)));
            }
            let state_topics = wanted.len();
            let written = stage.written_topics().map(|(_, topic)| topic.clone());
            for topic in written.chain([name.dead_letter_topic()]) {
                if !self.has(&topic) && !compiled.repartition_topics.contains(&topic) {
                    wanted.push((topic, output_configs(largest, may_get_history)));
                }
            }
            let model = self.model_for(candidate, stage);
            for (index, (topic, configs)) in wanted.into_iter().enumerate() {
                if topics.iter().all(|known| known.name != topic) {
                    topics.push(NewTopic {
                        partitions: match index < state_topics {
                            true => self.tasks_of(candidate, stage),
                            false => model.map(|it| it.partitions),
                        },
                        replication_factor: model.and_then(|it| it.replication_factor),
                        configs,
                        ..NewTopic::named(topic)
                    });
                }
            }
        }
        topics
    }

    fn setting(&self, topic: &TopicName, key: &str) -> Option<&str> {
        self.0.get(topic)?.configs.get(key).map(String::as_str)
    }
}

/// A compacted topic refuses the event for a TRUNCATE, which stops the connector.
fn way_to_keep_rows(topic: &TopicName, format: Option<RowFormat>) -> String {
    let alter = format!("run `millstream topic alter {topic} --set");
    match format {
        None => format!("{alter} {CLEANUP_KEY}={COMPACTED}`, or set that under `topics` in the file"),
        Some(RowFormat::Debezium) => format!(
            "{alter} {RETENTION_KEY}=-1`, or set {CLEANUP_KEY}={COMPACTED} if the connector skips TRUNCATE, as it does by default"
        ),
    }
}

/// Whether the results can have timestamps that span years.
fn may_write_history(candidate: &Candidate, input: &Shape) -> bool {
    let mut stages = candidate
        .compiled
        .stages
        .iter()
        .filter_map(|(_, deployment)| deployment.stage.as_ref());
    input.has_long_segments() || stages.any(|stage| matches!(stage.source, Source::Topic { time: Some(_) }))
}

pub(super) fn internal(topic: &TopicName, owner: &PipelineName) -> Error {
    let detail = format!("topic {topic} is reserved for internal use by pipeline {owner}; choose another name");
    Error::new(Refusal::NameInUse, detail)
}
