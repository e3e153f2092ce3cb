//! Creates and removes shadows: processors that repeat the work of another one into topics of their own.
//!
//! A shadow's record is written before its topics and deleted after them. A topic with one of its names is therefore the
//! shadow's if the record exists, and otherwise must not be touched.

use std::sync::Arc;

use client::admin::{ConfigResource, NewTopic};
use deployment::records::NAME_LENGTH_MAX;
use deployment::{Deployment, ProcessorName};
use model::TopicName;

use super::Writer;
use super::start::{await_start, first_offsets};
use super::topics::{self, prepare_topics};
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

const SUFFIX: &str = "-shadow";
/// The keys that decide which results a topic accepts, and how many segments old ones take.
const COPIED_KEYS: [&str; 4] = [
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    topics::SEGMENT_MS_KEY,
];

/// A shadow's name and deployment.
pub struct Shadow {
    pub name: ProcessorName,
    pub deployment: Arc<Deployment>,
}

impl Shadow {
    /// The shadow of a processor, if it has one.
    pub(crate) fn of(plugins: &Plugins, primary: &ProcessorName) -> Option<Self> {
        let name = ProcessorName::new(format!("{primary}{SUFFIX}")).ok()?;
        let deployment = plugins.processor(&name)?.deployment;
        deployment.is_shadow.then_some(Shadow { name, deployment })
    }

    /// The name of the processor that a shadow belongs to.
    pub fn primary_of<'a>(name: &'a ProcessorName, deployment: &Deployment) -> Option<&'a str> {
        name.as_str().strip_suffix(SUFFIX).filter(|_| deployment.is_shadow)
    }

    /// A new shadow that differs from `deployment` only in its topics.
    pub(crate) fn new(primary: &ProcessorName, deployment: Deployment) -> Result<Self, Error> {
        let name = ProcessorName::new(format!("{primary}{SUFFIX}")).map_err(|_| {
            let limit = NAME_LENGTH_MAX - SUFFIX.len();
            Error::field(
                "name",
                format!("a processor with a shadow can have a name of {limit} characters"),
            )
        })?;
        let topic = |role: &str| TopicName::new(format!("{name}-{role}").as_str()).expect("the name leaves room");
        let extra = 1..=deployment.extra_outputs.len();
        let deployment = Arc::new(Deployment {
            version: 1,
            output: topic("output"),
            extra_outputs: extra.map(|index| topic(&format!("output-{index}"))).collect(),
            late_topic: deployment.late_topic.as_ref().map(|_| topic("late")),
            previous: None,
            first_offsets: Vec::new(),
            changelog_id: None,
            is_shadow: true,
            paused: false,
            ..deployment
        });
        Ok(Shadow { name, deployment })
    }

    /// Whether both were made from the same specification and run.
    pub(crate) fn is_like(&self, other: &Shadow) -> bool {
        let mut other = Deployment::clone(&other.deployment);
        other.first_partitions = self.deployment.first_partitions;
        other.first_offsets.clone_from(&self.deployment.first_offsets);
        other.changelog_id.clone_from(&self.deployment.changelog_id);
        *self.deployment == other
    }

    /// Fails if a processor or topic has one of the names, unless it is part of `replaced`.
    pub(crate) async fn check_names(&self, writer: &Writer<'_>, replaced: Option<&Shadow>) -> Result<(), Error> {
        let in_use = |what: String| {
            let detail = format!("{what} already exists, and the shadow needs that name");
            Err(Error::new(Refusal::NameInUse, detail))
        };
        if replaced.is_none() && writer.plugins.processor(&self.name).is_some() {
            return in_use(format!("processor {}", self.name));
        }
        let own = replaced.map(Shadow::topics).unwrap_or_default();
        for topic in self.topics() {
            if !own.contains(&topic) && topics::find(writer, &topic).await?.is_some() {
                return in_use(format!("topic {topic}"));
            }
        }
        Ok(())
    }

    pub(crate) async fn create(&self, writer: &mut Writer<'_>, primary: &Deployment) -> Result<(), Error> {
        self.pause(writer).await?;
        for (model, topic) in primary.outputs().zip(self.deployment.outputs()) {
            create_like(writer, model, topic).await?;
        }
        let mut deployment = Deployment::clone(&self.deployment);
        prepare_topics(writer, &self.name, &deployment, true)
            .await?
            .note_in(&mut deployment);
        deployment.first_offsets = first_offsets(writer, &deployment).await?;
        writer.change_processor(&self.name, Some(&deployment), true).await?;
        await_start(writer, &self.name).await;
        Ok(())
    }

    /// Deletes the shadow with all its topics, except those that another processor writes to.
    pub(crate) async fn remove(&self, writer: &mut Writer<'_>) -> Result<(), Error> {
        self.pause(writer).await?;
        let mut others = writer.plugins.processors();
        others.retain(|other| other.name != self.name);
        for topic in self.topics() {
            if others.iter().any(|other| other.deployment.writes_to(&topic)) {
                continue;
            }
            topics::delete(writer, &topic).await?;
        }
        writer.write_processor(&self.name, None).await
    }

    async fn pause(&self, writer: &mut Writer<'_>) -> Result<(), Error> {
        let paused = Deployment {
            paused: true,
            ..Deployment::clone(&self.deployment)
        };
        writer.write_processor(&self.name, Some(&paused)).await
    }

    fn topics(&self) -> Vec<TopicName> {
        let written = self.deployment.written_topics().map(|(_, topic)| topic.clone());
        let own = [self.name.changelog_topic(), self.name.dead_letter_topic()];
        own.into_iter().chain(written).collect()
    }
}

/// Creates an output that accepts the same results as `model`, and keeps all of them.
async fn create_like(writer: &Writer<'_>, model: &TopicName, name: &TopicName) -> Result<(), Error> {
    let Some(model) = topics::find(writer, model).await? else {
        return Ok(());
    };
    let (resource, keys) = (
        ConfigResource::Topic(model.name.clone()),
        COPIED_KEYS.map(str::to_owned),
    );
    let client = &writer.plugins.client;
    let entries = client.describe_configs(writer.context, &resource, Some(&keys)).await?;
    let mut configs = topics::unlimited_retention();
    configs.extend(entries.into_iter().filter_map(|it| Some((it.name, it.value?))));
    let factor = model.partitions.iter().map(|partition| partition.replicas.len()).min();
    let topic = NewTopic {
        partitions: u32::try_from(model.partitions.len()).ok(),
        replication_factor: factor.and_then(|factor| u16::try_from(factor).ok()),
        configs,
        ..NewTopic::named(name.clone())
    };
    topics::create(writer, &topic).await
}
