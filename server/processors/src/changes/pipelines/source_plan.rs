//! Checks a source and decides what applying it does. Whatever can refuse a request is here, before the first write.

use std::sync::Arc;

use client::CallContext;
use client::admin::NewTopic;
use deployment::ProcessorName;
use deployment::source::{BODY_BYTES_MAX, Source as Stored};
use deployment::write_rules::WriteRules;
use pipeline::file::Source;

use super::file_plan::TopicChange;
use super::plan::{PlanAction, Planner};
use super::sink_plan::copies_topic;
use super::topic_plan::{Shape, internal};
use crate::changes::releases::{Unsupported, refuse_if_outdated};
use crate::changes::topics::{CLEANUP_KEY, COMPACTED, MESSAGE_BYTES_KEY, check_not_changelog};
use crate::error::{Error, Refusal};
use crate::owner::{self, Adoption};
use crate::plugins::Plugins;
use crate::topic_limits::{self, ADDED_HEADER_BYTES};

const SOURCES_MAX: usize = 1_000;
const VALIDATION_KEY: &str = "confluent.value.schema.validation";

/// What applying a source does.
#[derive(Clone, Debug)]
pub struct SourcePlan {
    pub name: ProcessorName,
    pub action: PlanAction,
    pub changes: Vec<String>,
    pub create_topics: Vec<NewTopic>,
    /// What is stored afterwards.
    pub source: Stored,
}

/// A source that the caller may apply, with the caller as its owner.
pub(super) struct CheckedSource {
    name: ProcessorName,
    stored: Stored,
}

impl Plugins {
    pub(in crate::changes) async fn plan_source_change(
        self: &Arc<Self>,
        caller: &CallContext,
        source: &Source,
    ) -> Result<SourcePlan, Error> {
        let mut planner = Planner::new(self, caller);
        let checked = planner.checked_source(source).await?;
        planner.plan_source(checked).await
    }
}

impl Planner<'_> {
    pub(super) async fn plan_source(&mut self, source: CheckedSource) -> Result<SourcePlan, Error> {
        // The topic may belong to a pipeline of the same file, which is planned after the source has been checked.
        let to = &source.stored.to;
        if let Some(owner) = self.owner_of(to) {
            return Err(internal(to, &owner));
        }

        let mut plan = SourcePlan {
            name: source.name.clone(),
            action: PlanAction::Create,
            changes: Vec::new(),
            create_topics: Vec::new(),
            source: source.stored.clone(),
        };

        self.plan_if_missing(NewTopic::named(to.clone()), &mut plan.create_topics)
            .await?;
        let shape = self.shape(to).await?;
        if let Some(shape) = &shape {
            self.check_takes_webhooks(&source, shape)?;
        }

        // Its limit does not follow that of `to`, which can be raised later.
        let mut letters = copies_topic(plan.name.dead_letter_topic(), shape.as_ref());
        let letter_bytes_max = BODY_BYTES_MAX + ADDED_HEADER_BYTES as usize;
        letters
            .configs
            .insert(MESSAGE_BYTES_KEY.to_owned(), letter_bytes_max.to_string());
        self.plan_if_missing(letters, &mut plan.create_topics).await?;

        if let Ok(current) = self.plugins.find_source(&source.name) {
            plan.succeed(&current.source);
        }
        Ok(plan)
    }

    /// The pipelines and sinks of the same file may read the topic of a source.
    pub(super) async fn plan_source_topic(&mut self, source: &CheckedSource) -> Result<Option<TopicChange>, Error> {
        let to = source.stored.to.clone();
        if self.shape(&to).await?.is_some() {
            return Ok(None);
        }
        self.plan_as_declared(NewTopic::named(to)).await.map(Some)
    }

    /// The rights come first, so that no other refusal tells a stranger what exists.
    pub(super) async fn checked_source(&self, Source { name, stored, .. }: &Source) -> Result<CheckedSource, Error> {
        let plugins = self.plugins;
        let mut source = stored.clone();
        let mut adoption = Adoption::new(&plugins.client, self.caller);
        adoption.add_source(name, &mut source).await;
        adoption.finish()?;

        refuse_if_outdated(plugins, Unsupported::PipelinePart("sources".to_owned()))?;
        let unknown = |cause| {
            Error::new(
                Refusal::UnknownConnection,
                format!("source {name} cannot verify webhooks: {cause}"),
            )
        };
        plugins.sender_of(&source).map_err(unknown)?;

        if plugins.processor(name).is_some() {
            let detail = format!("a processor or a sink already has the name {name}; rename the source");
            return Err(Error::new(Refusal::NameInUse, detail));
        }
        if plugins.find_source(name).is_err() && plugins.sources().len() >= SOURCES_MAX {
            let detail = format!("a cluster can have at most {SOURCES_MAX} sources");
            return Err(Error::new(Refusal::TooManyProcessors, detail));
        }

        if source.to == name.dead_letter_topic() || plugins.deployments.is_changelog(&source.to) {
            return Err(Error::field(
                "to",
                format!("source {name} cannot write to topic {}", source.to),
            ));
        }
        check_not_changelog(plugins, "to", &source.to).await?;
        Ok(CheckedSource {
            name: name.clone(),
            stored: source,
        })
    }

    /// Every webhook would otherwise become a dead letter.
    fn check_takes_webhooks(&self, CheckedSource { name, stored }: &CheckedSource, shape: &Shape) -> Result<(), Error> {
        let to = &stored.to;
        let has = |key: &str, word: &str| shape.configs.get(key).is_some_and(|value| value.contains(word));
        if stored.key.is_none() && has(CLEANUP_KEY, COMPACTED) {
            return Err(Error::field(
                "key",
                format!("source {name} needs a `key`, because topic {to} is compacted"),
            ));
        }

        let has_serde = self
            .plugins
            .topic_plugins(to)
            .is_some_and(|bound| bound.value_serde.is_some());
        if has(VALIDATION_KEY, "true") && !has_serde {
            let reason = format!(
                "topic {to} takes only values with a schema, and source {name} stores each body as it is; write to another topic, and \
                 copy from there with a pipeline that has an `output_subject`"
            );
            return Err(Error::field("to", reason));
        }
        Ok(())
    }

    pub(super) async fn plan_if_missing(
        &mut self,
        mut topic: NewTopic,
        planned: &mut Vec<NewTopic>,
    ) -> Result<(), Error> {
        if self.shape(&topic.name).await?.is_none() {
            let checked = topic_limits::fit(&self.plugins.client, &self.plugins.context, &mut topic).await?;
            self.plan_topic(&topic, checked);
            planned.push(topic);
        }
        Ok(())
    }
}

impl SourcePlan {
    /// Turns the creation of a source into a change of `current`.
    fn succeed(&mut self, current: &Stored) {
        let pairs = settings(&self.source).into_iter().zip(settings(current));
        let changed = pairs.filter(|(new, old)| new != old);
        self.changes =
            Vec::from_iter(changed.map(|((key, new), (_, old))| format!("{key} changes from {old} to {new}")));

        if self.changes.is_empty() {
            self.source = current.clone();
        } else {
            self.source.version = current.version.saturating_add(1);
        }
        let is_same = self.changes.is_empty() && self.create_topics.is_empty();
        self.action = if is_same { PlanAction::None } else { PlanAction::Update };
    }
}

/// As a plan shows them.
fn settings(source: &Stored) -> [(&'static str, String); 5] {
    [
        ("`connection`", source.connection.clone()),
        ("`verify`", source.verify.name().to_owned()),
        ("`key`", source.key.as_deref().unwrap_or("none").to_owned()),
        ("`to`", source.to.to_string()),
        (
            "the owner",
            owner::context_of(source.owner.as_ref()).principal.to_string(),
        ),
    ]
}
