//! Plans a whole file: its topics, its pipelines in an order in which each finds its inputs, its sinks and its sources.
//! It changes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::CallContext;
use client::admin::{ConfigChange, ConfigResource, NewTopic};
use deployment::operation::Kind;
use deployment::pipeline::PipelineName;
use deployment::running::Deployed;
use deployment::write_rules::WriteRules;
use model::TopicName;
use pipeline::file::{File, FileError, TopicSpec};
use plugin::{Digest, ModuleInfo};
use security::{Operation, Resource};

use super::candidate::Candidate;
use super::plan::{Plan, Planner};
use super::sink_plan::SinkPlan;
use super::source_plan::SourcePlan;
use super::topic_plan::internal;
use crate::error::{Error, blocking};
use crate::plugins::Plugins;

pub struct PipelineFile {
    pub text: String,
    /// For the paths in the text.
    pub modules: BTreeMap<String, Digest>,
    /// They count as uploaded.
    pub new_modules: Vec<ModuleInfo>,
    /// By subject. They count as registered.
    pub new_schemas: BTreeMap<String, schemas::store::Candidate>,
}

#[derive(Default)]
pub struct FilePlan {
    /// The declared topics that differ.
    pub topics: Vec<TopicChange>,
    /// In the order in which they must be applied.
    pub pipelines: Vec<Plan>,
    /// They are applied after the pipelines.
    pub sinks: Vec<SinkPlan>,
    /// They are applied last, so that all readers get their first records.
    pub sources: Vec<SourcePlan>,
    pub warnings: Vec<String>,
}

pub struct TopicChange {
    pub name: TopicName,
    /// `None` for a new topic.
    pub current_partitions: Option<u32>,
    pub partitions: u32,
    /// Only for a new topic.
    pub replication_factor: Option<u16>,
    /// The values to set.
    pub configs: BTreeMap<String, String>,
}

impl Plugins {
    pub async fn plan_file(self: &Arc<Self>, caller: &CallContext, mut file: PipelineFile) -> Result<FilePlan, Error> {
        let mut planner = Planner::new(self, caller);
        planner.new_modules.clone_from(&file.new_modules);
        for (subject, text) in std::mem::take(&mut file.new_schemas) {
            planner.plan_schema(subject, text).await?;
        }
        let (plugins, context) = (self.clone(), caller.clone());
        let (parsed, candidates) = blocking(move || compile(&plugins, &context, &file)).await??;
        let mut plan = FilePlan::default();
        for topic in &parsed.topics {
            let change = planner.plan_declared(topic, &mut plan.warnings).await?;
            plan.topics.extend(change);
        }
        let mut sources = Vec::new();
        for source in &parsed.sources {
            let checked = planner.checked_source(source).await?;
            plan.topics.extend(planner.plan_source_topic(&checked).await?);
            sources.push(checked);
        }
        for sink in &parsed.sinks {
            plan.topics.extend(planner.plan_replies(sink, &candidates).await?);
        }
        for candidate in in_order(candidates) {
            let fields = planner.planned_fields.entry(candidate.record.to.clone()).or_default();
            fields.extend_from_slice(&candidate.result_fields);
            planner.keep_results(&candidate, &mut plan.topics).await?;
            plan.pipelines.push(planner.preview(candidate).await?);
        }
        for sink in &parsed.sinks {
            plan.sinks.push(planner.plan_sink(sink).await?.plan);
        }
        for source in sources {
            plan.sources.push(planner.plan_source(source).await?);
        }
        for topic in &plan.topics {
            planner.check_growth(topic, &mut plan.warnings)?;
        }
        Ok(plan)
    }
}

impl Planner<'_> {
    async fn plan_declared(
        &mut self,
        spec: &TopicSpec,
        warnings: &mut Vec<String>,
    ) -> Result<Option<TopicChange>, Error> {
        let (plugins, caller, name) = (self.plugins, self.caller, &spec.name);
        let client = &plugins.client;
        client.authorize(caller, Operation::DescribeConfigs, name)?;
        if let Some(owner) = self.owner_of(name) {
            return Err(internal(name, &owner));
        }
        if plugins.deployments.is_changelog(name) {
            return Err(Error::field(
                "topics",
                format!("topic {name} holds the state of a processor"),
            ));
        }
        let Some(mut shape) = self.shape(name).await? else {
            let topic = NewTopic {
                partitions: spec.partitions,
                replication_factor: spec.replication_factor,
                configs: spec.configs.clone(),
                ..NewTopic::named(name.clone())
            };
            let checked = client.create_topic(caller, &topic, true).await?;
            let partitions = self.plan_topic(&topic, checked);
            return Ok(Some(TopicChange {
                name: topic.name,
                current_partitions: None,
                partitions,
                replication_factor: topic.replication_factor,
                configs: topic.configs,
            }));
        };
        let (current, wanted) = (shape.partitions, spec.partitions.unwrap_or(shape.partitions));
        if wanted > current {
            client.create_partitions(caller, name, wanted, true).await?;
        } else if wanted < current {
            warnings.push(format!(
                "topic {name} keeps its {current} partitions, because a topic cannot shrink"
            ));
        }
        if let Some(factor) = shape.replication_factor
            && spec.replication_factor.is_some_and(|it| it != factor)
        {
            warnings.push(format!(
                "topic {name} keeps its replication factor of {factor}; change it with `millstream cluster move`"
            ));
        }
        let mut configs = spec.configs.clone();
        configs.retain(|key, value| !shape.configs.get(key).is_some_and(|it| is_same_value(it, value)));
        if !configs.is_empty() {
            let pairs = configs.clone().into_iter();
            let changes: Vec<ConfigChange> = pairs.map(|(key, value)| ConfigChange::Set(key, value)).collect();
            let resource = ConfigResource::Topic(name.clone());
            client.alter_configs(caller, &resource, &changes, true).await?;
        }
        let partitions = wanted.max(current);
        shape.partitions = partitions;
        shape.configs.extend(configs.clone());
        self.planned_topics.insert(name.clone(), shape);
        Ok((partitions > current || !configs.is_empty()).then(|| TopicChange {
            name: name.clone(),
            current_partitions: Some(current),
            partitions,
            replication_factor: None,
            configs,
        }))
    }

    /// Not even a replay brings the records of a key together again, unless they are repartitioned.
    fn check_growth(&self, topic: &TopicChange, warnings: &mut Vec<String>) -> Result<(), Error> {
        if topic
            .current_partitions
            .is_none_or(|current| current == topic.partitions)
        {
            return Ok(());
        }
        let input = &topic.name;
        for Deployed { name, deployment, .. } in &self.processors {
            if !deployment.inputs().any(|it| it == input) {
                continue;
            }
            let risk = format!("more partitions of {input} move keys away from their state in {name}");
            match &deployment.stage {
                Some(stage) if stage.state.is_none() => {}
                Some(_) if self.plugins.processor(name).is_some() => {
                    let remedy = "add the step `key: key` before it, so that its records are repartitioned";
                    return Err(Error::field("partitions", format!("{risk}; {remedy}")));
                }
                None if deployment.keeps_key_order() => warnings.push(format!(
                    "more partitions of {input} move keys between the tasks of sink {name}, so a key's new records can overtake those \
                     that still wait; stop the producers until `millstream sink status {name}` shows no lag"
                )),
                None if deployment.operation.kind() == Kind::Rekey || deployment.is_sink() => {}
                _ => warnings.push(format!("{risk}, if it keeps any; its results are then partial")),
            }
        }
        Ok(())
    }
}

/// Reports the errors of all pipelines together.
fn compile(plugins: &Plugins, caller: &CallContext, file: &PipelineFile) -> Result<(File, Vec<Candidate>), Error> {
    let parsed = File::parse(file.text.as_bytes()).map_err(Error::InvalidPipeline)?;
    let (mut candidates, mut errors) = (Vec::new(), Vec::<FileError>::new());
    for pipeline in &parsed.pipelines {
        let name = PipelineName::new(&pipeline.name).map_err(|error| Error::field("pipelines", error.to_string()))?;
        let (authorizer, prefix) = (plugins.client.authorizer(), format!("{name}."));
        let allowed = authorizer.check(caller, Operation::Alter, Resource::Topic(&prefix));
        allowed.map_err(|mut denial| {
            denial.reason += "; a pipeline needs Alter, DescribeConfigs, Create, Read and Write there, Read on its input, and Create \
                              and Write on its output";
            client::Error::from(denial)
        })?;
        match Candidate::new(plugins, caller, name, pipeline, &file.modules, &file.new_modules) {
            Ok(candidate) => candidates.push(candidate),
            Err(Error::InvalidPipeline(found)) => errors.extend(found),
            Err(error) => return Err(error),
        }
    }
    match errors.is_empty() {
        true => Ok((parsed, candidates)),
        false => Err(Error::InvalidPipeline(errors)),
    }
}

/// Writers come before their readers. A loop keeps the order of the file, and the check of its last pipeline finds it.
fn in_order(mut waiting: Vec<Candidate>) -> Vec<Candidate> {
    let mut ordered = Vec::new();
    while !waiting.is_empty() {
        let is_ready = |reader: &Candidate| !waiting.iter().any(|writer| writer.feeds(reader));
        let next = waiting.iter().position(is_ready).unwrap_or(0);
        ordered.push(waiting.remove(next));
    }
    ordered
}

/// A broker reports a value as it has parsed it. A second apply must not take another spelling for a change.
fn is_same_value(reported: &str, written: &str) -> bool {
    let [reported, written] = [reported, written].map(|it| it.replace(' ', "").to_ascii_lowercase());
    match (reported.parse::<i64>(), written.parse::<i64>()) {
        (Ok(reported), Ok(written)) => reported == written,
        _ => reported == written || reported.parse::<f64>().is_ok_and(|it| written.parse::<f64>() == Ok(it)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_spelling_of_a_value_is_no_change() {
        for (reported, written) in [("compact,delete", "compact, delete"), ("0.5", "0.50"), ("true", "True")] {
            assert!(is_same_value(reported, written), "{written}");
        }
        for (reported, written) in [("delete", "compact"), ("9007199254740993", "9007199254740992")] {
            assert!(!is_same_value(reported, written), "{written}");
        }
    }
}
