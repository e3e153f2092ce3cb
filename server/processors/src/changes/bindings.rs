//! Binds serdes, a partitioner and a validator to a topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::TopicName;
use plugin::validator::can_have_validator;
use plugin::{Digest, TopicPlugins};

use super::deploying::check_parameters;
use super::{Stored, Writer};
use crate::coders::Role;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

impl Plugins {
    pub async fn bind(self: &Arc<Self>, topic: &TopicName, wanted: &TopicPlugins) -> Result<Stored, Error> {
        if wanted.validator.is_some() && !can_have_validator(topic) {
            return Err(Error::field("validator", "an internal topic cannot have a validator"));
        }
        if wanted.validator.is_some() && self.placement.is_worker() {
            let reason = "a validator runs in the broker that accepts a record, and Apache Kafka runs none; check the records \
                          with a processor instead";
            return Err(Error::field("validator", reason));
        }
        let mut writer = Writer::begin(self).await?;
        if wanted.validator.is_some() {
            check_not_processor_topic(self, topic)?;
        }
        let current = self.topic_plugins(topic);
        let stored = match &current {
            Some(_) => Stored::Existing,
            None => Stored::New,
        };
        if current.is_none_or(|current| *current != *wanted) {
            for (role, digest) in Role::all_of(wanted) {
                check(self, topic, role, digest, &wanted.config).await?;
            }
            writer.write_topic_plugins(topic, Some(wanted)).await?;
        }
        Ok(stored)
    }

    pub async fn unbind(&self, topic: &TopicName) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        if self.topic_plugins(topic).is_none() {
            let detail = format!("no plugins are bound to topic {topic}");
            return Err(Error::new(Refusal::NoTopicPlugins, detail));
        }
        writer.write_topic_plugins(topic, None).await?;
        Ok(())
    }
}

/// A validator would refuse a processor's commits, or lose its dead letters.
fn check_not_processor_topic(plugins: &Plugins, topic: &TopicName) -> Result<(), Error> {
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
