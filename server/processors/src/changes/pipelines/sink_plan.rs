//! Checks a sink and decides what applying it does. Whatever can refuse a request is here, before the first write.

use std::collections::BTreeSet;
use std::sync::Arc;

use client::admin::NewTopic;
use client::log_bounds::{bounds, partitions_of};
use client::{CallContext, FetchLimits, Isolation, Start};
use deployment::records::From;
use deployment::running::{Deployed, DeploymentError};
use deployment::sink::COMMIT_KEY;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use pipeline::file::Sink;
use security::{Operation, Resource};

use super::candidate::Candidate;
use super::file_plan::TopicChange;
use super::plan::{PlanAction, Planner};
use super::sink_target::settings;
use super::topic_plan::{Shape, internal};
use crate::changes::deploying::check_count;
use crate::changes::releases::{Unsupported, refuse_if_outdated};
use crate::changes::topics::{MESSAGE_BYTES_KEY, changelog_configs, check_not_changelog, find_topic, output_configs};
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::{check, owner};

/// A changelog holds only its last commits, and compaction leaves the newest segment alone.
const CHANGELOG_SEGMENT_BYTES: usize = 16 << 20;

/// What applying a sink does.
#[derive(Clone, Debug)]
pub struct SinkPlan {
    pub name: ProcessorName,
    /// The version afterwards.
    pub version: u64,
    pub action: PlanAction,
    pub start: From,
    pub changes: Vec<String>,
    pub create_topics: Vec<NewTopic>,
    pub warnings: Vec<String>,
}

/// A plan with the record that it writes.
pub(in crate::changes) struct SinkChange {
    pub(in crate::changes) plan: SinkPlan,
    pub(in crate::changes) deployment: Deployment,
}

impl Plugins {
    pub(in crate::changes) async fn plan_sink_change(
        self: &Arc<Self>,
        caller: &CallContext,
        sink: &Sink,
    ) -> Result<SinkChange, Error> {
        Planner::new(self, caller).plan_sink(sink).await
    }
}

impl Planner<'_> {
    pub(super) async fn plan_sink(&mut self, sink: &Sink) -> Result<SinkChange, Error> {
        let name = &sink.name;
        let deployment = self.adopted(sink).await?;
        self.check_sink(sink, &deployment).await?;
        let input = self.shape(&sink.from).await?.ok_or_else(|| {
            let from = &sink.from;
            let detail =
                format!("sink {name} reads topic {from}, which does not exist; create it, or declare it under `topics` in the file");
            Error::new(Refusal::UnknownTopic, detail)
        })?;

        let mut change = SinkChange {
            plan: SinkPlan {
                name: name.clone(),
                version: 1,
                action: PlanAction::Create,
                start: deployment.from,
                changes: Vec::new(),
                create_topics: Vec::new(),
                warnings: Vec::new(),
            },
            deployment,
        };
        match self.plugins.find_sink(name) {
            Ok(current) => change.succeed(sink, &current.deployment)?,
            Err(_) => {
                self.check_new_sink(sink).await?;
                change.deployment.first_partitions = Some(input.partitions);
            }
        }

        self.check_target(sink, &mut change.plan).await?;
        self.plan_sink_topics(&mut change, &input).await?;
        self.processors.retain(|other| other.name != *name);
        self.processors.push(Deployed {
            name: name.clone(),
            deployment: Arc::new(change.deployment.clone()),
            since: client::clock::now(),
        });
        check_count(self.processors.len())?;
        Ok(change)
    }

    /// A pipeline of the same file may read the results of a sink. Their topic is then created with the declared ones.
    pub(super) async fn plan_replies(
        &mut self,
        sink: &Sink,
        pipelines: &[Candidate],
    ) -> Result<Option<TopicChange>, Error> {
        let is_read = |to: &&TopicName| pipelines.iter().any(|pipeline| pipeline.compiled.inputs.contains(to));
        let Some(to) = sink.to.as_ref().filter(is_read) else {
            return Ok(None);
        };
        self.adopted(sink).await?;
        if self.shape(to).await?.is_some() {
            return Ok(None);
        }

        let topic = copies_topic(to.clone(), self.shape(&sink.from).await?.as_ref());
        self.plan_as_declared(topic).await.map(Some)
    }

    /// The sinks that the records of these topics reach, also through other pipelines. In one with `upsert`, a repeat does no harm.
    pub(super) fn sinks_behind(&self, topics: &[TopicName]) -> impl Iterator<Item = &ProcessorName> {
        let mut others = Vec::from_iter(&self.processors);
        let mut waiting = Vec::from_iter(topics.iter().cloned());
        let mut sinks = BTreeSet::new();

        while let Some(topic) = waiting.pop() {
            for reader in others.extract_if(.., |other| other.deployment.inputs().any(|input| *input == topic)) {
                waiting.extend(reader.deployment.outputs().cloned());
                let repeats = reader.deployment.is_sink() && !reader.deployment.upserts();
                sinks.extend(repeats.then_some(&reader.name));
            }
        }
        sinks.into_iter()
    }

    /// The rights come first, so that no other refusal tells a stranger what exists.
    async fn adopted(&self, sink: &Sink) -> Result<Deployment, Error> {
        let client = &self.plugins.client;
        let stand_in = sink.name.changelog_topic();
        let allowed = client
            .authorizer()
            .check(self.caller, Operation::Alter, Resource::Topic(stand_in.as_str()));
        allowed.map_err(client::Error::from)?;

        let mut deployment = sink.deployment();
        owner::adopt(client, self.caller, &sink.name, &mut deployment).await?;
        Ok(deployment)
    }

    async fn check_sink(&self, sink: &Sink, deployment: &Deployment) -> Result<(), Error> {
        let name = &sink.name;
        refuse_if_outdated(self.plugins, Unsupported::PipelinePart("sinks".to_owned()))?;

        if self.plugins.find(name).is_ok() || self.plugins.find_source(name).is_ok() {
            let detail = format!("a processor or a source already has the name {name}; rename the sink");
            return Err(Error::new(Refusal::NameInUse, detail));
        }

        if let Some(to) = &sink.to {
            if let Some(owner) = self.owner_of(to) {
                return Err(internal(to, &owner));
            }
            check_not_changelog(self.plugins, "reply", to).await?;
        }
        check::check_sink(name, deployment, &self.processors).map_err(|error| in_terms_of_sink(error, name))
    }

    async fn check_new_sink(&self, sink: &Sink) -> Result<(), Error> {
        let Sink { name, from, .. } = sink;
        if sink.start.is_none() && self.may_have_records(from).await? {
            let reason = format!(
                "topic {from} already has records; give sink {name} `start: earliest` to deliver them, or `start: latest` to deliver \
                 only new ones"
            );
            return Err(Error::field("start", reason));
        }

        let changelog = name.changelog_topic();
        if self.planned_topics.contains_key(&changelog) || !self.is_left_by_sink(&changelog).await? {
            let detail = format!("topic {changelog} already exists, and sink {name} needs that name; rename the sink");
            return Err(Error::new(Refusal::ChangelogExists, detail));
        }
        Ok(())
    }

    async fn may_have_records(&self, topic: &TopicName) -> Result<bool, Error> {
        let plugins = self.plugins;
        let Some(found) = find_topic(plugins, topic).await? else {
            return Ok(false);
        };
        let offsets = bounds(&plugins.client, &plugins.context, &partitions_of(&found)).await?;
        Ok(offsets.values().any(|range| !range.is_empty()))
    }

    /// Whether the topic is missing, or is the changelog that an interrupted creation or deletion has left.
    async fn is_left_by_sink(&self, topic: &TopicName) -> Result<bool, Error> {
        let plugins = self.plugins;
        let Some((found, shape)) = find_topic(plugins, topic).await?.zip(self.shape(topic).await?) else {
            return Ok(true);
        };
        if changelog_settings().any(|(key, value)| shape.configs.get(&key) != Some(&value)) {
            return Ok(false);
        }

        let limits = FetchLimits {
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        for partition in partitions_of(&found) {
            let fetched = plugins
                .client
                .fetch(&plugins.context, &partition, Start::Earliest, &limits)
                .await?;
            if fetched
                .records
                .iter()
                .any(|record| record.key.as_deref() != Some(COMMIT_KEY))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn plan_sink_topics(&mut self, change: &mut SinkChange, input: &Shape) -> Result<(), Error> {
        let SinkChange { plan, deployment } = change;
        for name in deployment.outputs().cloned().chain([plan.name.dead_letter_topic()]) {
            let topic = copies_topic(name, Some(input));
            self.plan_if_missing(topic, &mut plan.create_topics).await?;
        }

        if plan.action == PlanAction::Create {
            plan.create_topics.push(NewTopic {
                configs: changelog_settings().collect(),
                ..copies_topic(plan.name.changelog_topic(), Some(input))
            });
        } else if plan.action == PlanAction::None && !plan.create_topics.is_empty() {
            plan.action = PlanAction::Update;
        }
        Ok(())
    }
}

impl SinkChange {
    /// Turns the creation of a sink into a change of `current`, which keeps its position.
    fn succeed(&mut self, sink: &Sink, current: &Deployment) -> Result<(), Error> {
        let SinkChange { plan, deployment } = self;
        let name = &sink.name;
        if current.input != sink.from {
            let reason = format!(
                "sink {name} keeps its position in topic {}; to read another topic, run `millstream sink delete {name}` first",
                current.input
            );
            return Err(Error::field("from", reason));
        }
        if sink.start.is_some_and(|start| start != current.from) {
            let warning =
                "`start` counts only for a new sink, so it goes on where it is; to begin there, delete the sink first";
            plan.warnings.push(warning.to_owned());
        }

        let mut next = Deployment {
            output: deployment.output.clone(),
            ..current.clone()
        };
        if let Some(stored) = &mut next.sink {
            // Each target keeps other facts in its commits.
            if stored.target.name() != sink.target.name() {
                let reason = format!(
                    "sink {name} has the target `{}`; to give it another, run `millstream sink delete {name}` first",
                    stored.target.name()
                );
                return Err(Error::field(sink.target.name(), reason));
            }

            let earlier = settings(&stored.target, current);
            let settings = settings(&sink.target, deployment).into_iter().zip(earlier);
            let changed = settings.filter(|(new, old)| new != old);
            plan.changes =
                Vec::from_iter(changed.map(|((key, new), (_, old))| format!("`{key}` changes from {old} to {new}")));
            stored.target = sink.target.clone();
        }

        // The same user at another address is no reason to restart a task.
        let [user, former] = [&*deployment, current].map(|version| owner::of(version).principal);
        if user != former {
            plan.changes.push(format!("it runs as {user} instead of {former}"));
        }

        plan.action = PlanAction::None;
        if !plan.changes.is_empty() {
            plan.action = PlanAction::Update;
            next.owner = deployment.owner.take();
            next.version = current.version.saturating_add(1);
        }
        plan.version = next.version;
        plan.start = next.from;
        *deployment = next;
        Ok(())
    }
}

/// A topic for copies of the input's records, which keep their timestamps.
pub(super) fn copies_topic(name: TopicName, input: Option<&Shape>) -> NewTopic {
    let largest = input.and_then(|input| input.configs.get(MESSAGE_BYTES_KEY)?.parse().ok());
    NewTopic {
        partitions: input.map(|input| input.partitions),
        replication_factor: input.and_then(|input| input.replication_factor),
        configs: output_configs(largest.unwrap_or(0), input.is_some_and(Shape::has_long_segments)),
        ..NewTopic::named(name)
    }
}

fn changelog_settings() -> impl Iterator<Item = (String, String)> {
    let mut configs = changelog_configs();
    configs.remove(MESSAGE_BYTES_KEY);
    configs.insert("segment.bytes".to_owned(), CHANGELOG_SEGMENT_BYTES.to_string());
    configs.into_iter()
}

/// The rules for processors name the fields of a deployment, and an option that a sink lacks.
fn in_terms_of_sink(error: DeploymentError, sink: &ProcessorName) -> Error {
    let DeploymentError::Field { field, reason } = error else {
        return error.into();
    };
    let field = match field {
        "input" => "from",
        "output" => "reply",
        other => other,
    };

    let reason = reason.split("; if a module ends the loop").next().unwrap_or_default();
    let reason = reason
        .replace("a processor", "a sink")
        .replace(&format!("processor {sink} "), &format!("sink {sink} "));
    Error::field(field, format!("in sink {sink}, {reason}"))
}
