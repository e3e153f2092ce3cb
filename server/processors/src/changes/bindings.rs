//! Binds serdes, a partitioner and a validator to a topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::log_bounds::{bounds, partitions_of};
use deployment::operation::Kind;
use deployment::stage::Action;
use deployment::write_rules::can_have_validator;
use deployment::{Deployment, TopicPlugins};
use model::TopicName;
use plugin::Digest;

use super::deploying::check_parameters;
use super::{Stored, Writer, releases, topics};
use crate::coders::Role;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

impl Plugins {
    pub async fn bind(self: &Arc<Self>, topic: &TopicName, wanted: &TopicPlugins) -> Result<Stored, Error> {
        let mut writer = Writer::begin(self).await?;
        if wanted.validator.is_some() {
            check_takes_validator(self, topic)?;
        }

        let current = self.topic_plugins(topic);
        let stored = match &current {
            Some(_) => Stored::Existing,
            None => Stored::New,
        };
        if current.is_none_or(|current| *current != *wanted) {
            releases::check_binding(self, topic, wanted).await?;
            for (role, digest) in Role::all_of(wanted) {
                check(self, topic, role, digest, &wanted.config).await?;
            }
            check_keys_stay(self, topic, wanted.key_serde).await?;
            writer.write_topic_plugins(topic, Some(wanted)).await?;
        }
        Ok(stored)
    }

    /// Gives a restored topic the plugins of its original, unless it has some. A module that is gone must not hold up the records,
    /// so nothing is checked.
    pub async fn bind_restored(&self, topic: &TopicName, restored: &TopicPlugins) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        if self.topic_plugins(topic).is_none() {
            writer.write_topic_plugins(topic, Some(restored)).await?;
        }
        Ok(())
    }

    pub async fn unbind(&self, topic: &TopicName) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        if self.topic_plugins(topic).is_none() {
            let detail = format!("no plugins are bound to topic {topic}");
            return Err(Error::new(Refusal::NoTopicPlugins, detail));
        }
        check_keys_stay(self, topic, None).await?;
        writer.write_topic_plugins(topic, None).await?;
        Ok(())
    }
}

/// Adding or removing a key serde gives the topic's readers other keys than their state has. Another serde may give the same ones.
async fn check_keys_stay(plugins: &Plugins, topic: &TopicName, wanted: Option<Digest>) -> Result<(), Error> {
    let current = plugins.topic_plugins(topic).and_then(|bound| bound.key_serde);
    if current.is_some() == wanted.is_some() {
        return Ok(());
    }

    let mut processors = plugins.processors().into_iter();
    let Some(reader) = processors.find(|reader| keeps_keys_of(plugins, &reader.deployment, topic)) else {
        return Ok(());
    };

    let described = topics::find_topic(plugins, topic).await?;
    let partitions = described.as_ref().map(partitions_of).unwrap_or_default();
    let offsets = bounds(&plugins.client, &plugins.context, &partitions).await?;
    // The state outlives deleted records.
    if offsets.values().all(|range| range.end == 0) {
        return Ok(());
    }

    let holder = match reader.deployment.pipeline() {
        Some(pipeline) => format!("pipeline {pipeline}"),
        None => format!("processor {}", reader.name),
    };
    let reason = format!(
        "{holder} keeps state by the keys of topic {topic}, and adding or removing a key serde changes them; delete {holder} \
         with its state first and create it again afterwards, or use a new topic"
    );
    Err(Error::field("key_serde", reason))
}

fn keeps_keys_of(plugins: &Plugins, deployment: &Deployment, topic: &TopicName) -> bool {
    if !deployment.applies_plugins_of(topic) || deployment.inputs().all(|input| input != topic) {
        return false;
    }

    if let Some(stage) = &deployment.stage {
        let mut steps = stage.before.iter();
        let computes_keys = steps.any(|step| matches!(step.action, Action::Key(_) | Action::PrepareJoin(Some(_))));
        return !computes_keys && stage.feeds_state();
    }

    match deployment.operation.kind() {
        Kind::Rekey => false,
        Kind::Transform => {
            let module = deployment.module.and_then(|digest| plugins.module(&digest));
            module.is_some_and(|module| !deployment.stores(Some(&module.descriptor)).is_empty())
        }
        _ => true,
    }
}

pub(crate) fn check_takes_validator(plugins: &Plugins, topic: &TopicName) -> Result<(), Error> {
    if !can_have_validator(topic) {
        return Err(Error::field("validator", "an internal topic cannot have a validator"));
    }
    if plugins.placement.is_worker() {
        let reason = "a validator runs in the broker that accepts a record, and Apache Kafka runs none; check the records \
                      with a processor instead";
        return Err(Error::field("validator", reason));
    }

    // A validator would refuse a processor's commits, or lose its dead letters.
    if let Some(pipeline) = plugins.pipeline_of_topic(topic) {
        return Err(Error::field(
            "validator",
            format!("this topic belongs to pipeline {pipeline}"),
        ));
    }
    let mut names = plugins.processors().into_iter().map(|deployed| deployed.name);
    match names.find(|name| *topic == name.changelog_topic() || *topic == name.dead_letter_topic()) {
        Some(name) => Err(Error::field(
            "validator",
            format!("this topic holds the state or the dead letters of processor {name}"),
        )),
        None => Ok(()),
    }
}

/// Starts an instance so that an invalid configuration fails now, not on every record.
async fn check(
    plugins: &Arc<Plugins>,
    topic: &TopicName,
    role: Role,
    digest: Digest,
    config: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let module = plugins.module(&digest).ok_or_else(|| {
        let detail = format!("`{}`: module {digest} does not exist", role.name());
        Error::new(Refusal::UnknownModuleInField, detail).of_field(role.name())
    })?;
    check_parameters(config, &module.descriptor)?;
    let (plugins, topic, config) = (plugins.clone(), topic.clone(), config.clone());
    let started = blocking(move || role.start(&plugins, &topic, digest, config)).await?;
    started.map_err(|cause| Error::TopicPlugin {
        field: role.name(),
        cause,
    })
}
