//! Deploys, pauses and deletes processors. Deploying is idempotent, so a request whose response was lost can be repeated.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::CallContext;
use deployment::records::PreviousVersion;
use deployment::running::Deployed;
use deployment::{Deployment, ProcessorName};
use model::PartitionIndex;
use plugin::Descriptor;

use super::shadow::Shadow;
use super::start::first_offsets;
use super::topics::{self, check_changelog_exists, prepare_topics};
use super::{Stored, Writer, releases};
use crate::dead_letters::dismiss_inherited;
use crate::error::{Error, Refusal, blocking};
use crate::owner;
use crate::plugins::Plugins;

/// Maximum number of processors.
const PROCESSORS_MAX: usize = 1000;

/// The settings that a request has left out. An existing processor keeps them, so that a client which does not know them can
/// repeat its request without a change.
#[derive(Clone, Copy, Debug, Default)]
pub struct Omitted {
    pub commit_interval_ms: bool,
    pub commit_bytes: bool,
    pub cache_bytes: bool,
    pub allow: bool,
    pub max_future_ms: bool,
    pub guarantee: bool,
    pub input_format: bool,
    pub output_subject: bool,
}

impl Omitted {
    fn keep(self, wanted: &mut Deployment, current: &Deployment) {
        wanted.limits.call_time_ms = wanted.limits.call_time_ms.or(current.limits.call_time_ms);
        wanted.limits.memory_bytes = wanted.limits.memory_bytes.or(current.limits.memory_bytes);

        if self.commit_interval_ms {
            wanted.state.commit_interval_ms = current.state.commit_interval_ms;
        }
        if self.commit_bytes {
            wanted.state.commit_bytes = current.state.commit_bytes;
        }
        if self.cache_bytes {
            wanted.state.cache_bytes = current.state.cache_bytes;
        }
        if self.max_future_ms {
            wanted.max_future_ms = current.max_future_ms;
        }
        if self.guarantee {
            wanted.guarantee = current.guarantee;
        }
        if self.input_format {
            wanted.input_format = current.input_format;
        }
        if self.output_subject {
            wanted.output_schema.clone_from(&current.output_schema);
        }
        wanted.topic_plugins = wanted.topic_plugins.or(current.topic_plugins);
        if self.allow {
            wanted.allow.clone_from(&current.allow);
        }
    }
}

impl Plugins {
    /// Creates the missing topics. An unchanged deployment keeps its version, and a paused processor stays paused.
    pub async fn deploy(
        self: &Arc<Self>,
        context: &CallContext,
        name: &ProcessorName,
        mut wanted: Deployment,
        omitted: Omitted,
    ) -> Result<(Stored, Deployment), Error> {
        owner::adopt(&self.client, context, name, &mut wanted).await?;
        check_topics(name, &wanted)?;
        self.pin_schema(&mut wanted).await?;
        let mut writer = Writer::begin(self).await?;
        self.check_outside_pipelines(name, Some(&wanted))?;
        let current = self.processor(name);
        if let Some(current) = &current {
            check_not_shadow(current)?;
            check_changelog_exists(&writer, name, &current.deployment).await?;
            omitted.keep(&mut wanted, &current.deployment);
            // What is kept needs its rights too.
            owner::adopt(&self.client, context, name, &mut wanted).await?;
        }
        let (stored, mut deployment) = match &current {
            Some(current) => (Stored::Existing, after(wanted, &current.deployment)),
            None => (Stored::New, wanted),
        };
        if current.is_none() {
            check_room(self)?;
        }
        let is_first = current.is_none();
        let is_new = current.is_none_or(|current| *current.deployment != deployment);
        if is_new {
            check(self, name, &deployment).await?;
        }
        if is_first {
            dismiss_inherited(self, &self.context, &mut writer, name).await?;
        }
        let is_fresh = is_first && !writer.has_kept_state(name).await;
        let prepared = prepare_topics(&writer, name, &deployment, is_first).await?;
        if is_first {
            prepared.note_in(&mut deployment);
            deployment.first_offsets = first_offsets(&writer, &deployment).await?;
        }
        if is_new {
            writer.change_processor(name, Some(&deployment), is_fresh).await?;
        }
        Ok((stored, deployment))
    }

    /// Also deletes the processor's shadow, and its changelog unless `keep_state` is set.
    pub async fn delete(&self, name: &ProcessorName, keep_state: bool) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let deployment = self.find(name)?.deployment;
        self.check_outside_pipelines(name, None)?;
        if deployment.is_shadow {
            Shadow {
                name: name.clone(),
                deployment,
            }
            .remove(&mut writer)
            .await?;
            return Ok(());
        }
        if let Some(shadow) = Shadow::of(self, name) {
            shadow.remove(&mut writer).await?;
        }
        writer.change_processor(name, None, false).await?;
        if !keep_state {
            topics::delete(&mut writer, &name.changelog_topic()).await?;
        }
        Ok(())
    }

    pub async fn set_paused(&self, name: &ProcessorName, paused: bool) -> Result<Deployment, Error> {
        let mut writer = Writer::begin(self).await?;
        let current = self.find(name)?.deployment;
        self.check_outside_pipelines(name, None)?;
        let deployment = Deployment {
            paused,
            ..(*current).clone()
        };
        // Resume always writes a record, even if the processor is not paused, because that restarts stopped tasks.
        if !paused || !current.paused {
            writer.write_processor(name, Some(&deployment)).await?;
        }
        Ok(deployment)
    }

    /// Finds a processor that is neither a shadow nor part of a pipeline.
    pub fn find_primary(&self, name: &ProcessorName) -> Result<Arc<Deployment>, Error> {
        let deployed = self.find(name)?;
        check_not_shadow(&deployed)?;
        self.check_outside_pipelines(name, None)?;
        Ok(deployed.deployment)
    }

    /// Checks that the module exists, fits the kind of processor and has its required parameters.
    pub fn check_module(&self, deployment: &Deployment) -> Result<(), Error> {
        let find = |digest| {
            self.module(&digest).ok_or_else(|| {
                let detail = format!("`module`: module {digest} does not exist");
                Error::new(Refusal::UnknownModuleInField, detail).of_field("module")
            })
        };
        let module = deployment.module.map(find).transpose()?;
        match deployment
            .operation
            .kind()
            .check_module(module.as_ref().map(|module| module.world))
        {
            Err(error) if module.is_some() && error.field == "module" => {
                return Err(Error::new(Refusal::WrongWorld, error.to_string()).of_field("module"));
            }
            checked => checked?,
        }
        if let Some(module) = &module {
            check_parameters(&deployment.config, &module.descriptor)?;
        }
        Ok(())
    }
}

/// The successor of `current`. The version increases only if something changed.
pub(super) fn after(wanted: Deployment, current: &Deployment) -> Deployment {
    let is_upgrade = wanted.module != current.module
        || wanted.config != current.config
        || !wanted.written_topics().eq(current.written_topics())
        || wanted.operation.time != current.operation.time
        || wanted.operation.idle_after_ms != current.operation.idle_after_ms;
    let replaced = is_upgrade.then(|| PreviousVersion {
        version: current.version,
        module: current.module,
        config: current.config.clone(),
        settings: Some(Box::new(Deployment {
            config: BTreeMap::new(),
            previous: None,
            first_offsets: Vec::new(),
            ..current.clone()
        })),
    });
    let mut next = Deployment {
        previous: replaced.or_else(|| current.previous.clone()),
        version: current.version,
        paused: current.paused,
        first_partitions: current.first_partitions,
        first_offsets: current.first_offsets.clone(),
        changelog_id: current.changelog_id.clone(),
        ..wanted
    };
    if next != *current {
        next.version = current.version.saturating_add(1);
    }
    next
}

/// Checks that neither input nor output is the processor's dead-letter or changelog topic.
fn check_topics(name: &ProcessorName, wanted: &Deployment) -> Result<(), Error> {
    for own in [name.dead_letter_topic(), name.changelog_topic()] {
        for (field, topic) in wanted.read_topics().chain(wanted.written_topics()) {
            if *topic == own {
                let reason = format!("topic {own} is reserved for internal use by processor {name}");
                return Err(Error::field(field, reason));
            }
        }
    }
    Ok(())
}

pub(super) fn check_room(plugins: &Plugins) -> Result<(), Error> {
    check_count(plugins.processors().len() + 1)
}

pub(super) fn check_count(processors: usize) -> Result<(), Error> {
    if processors <= PROCESSORS_MAX {
        return Ok(());
    }
    let detail = format!("the limit of {PROCESSORS_MAX} processors is reached; delete one first");
    Err(Error::new(Refusal::TooManyProcessors, detail))
}

pub(super) async fn check(plugins: &Arc<Plugins>, name: &ProcessorName, deployment: &Deployment) -> Result<(), Error> {
    plugins.check_module(deployment)?;
    releases::check_deployment(plugins, deployment).await?;
    if deployment.is_exactly_once() {
        check_transactions(plugins, name).await?;
    }
    let (plugins, name, deployment) = (plugins.clone(), name.clone(), deployment.clone());
    Ok(blocking(move || plugins.check(&name, &deployment)).await??)
}

pub(super) async fn check_transactions(plugins: &Plugins, name: &ProcessorName) -> Result<(), Error> {
    let id = name.transactional_id(PartitionIndex::new(0));
    let checked = plugins.client.check_transactions_enabled(&plugins.context, &id).await;
    checked.map_err(|error| {
        let cause = error.message().unwrap_or("the cluster does not support transactions");
        Error::field("guarantee", cause)
    })
}

/// A shadow's outputs are deleted with it, so no request may point it at other topics.
fn check_not_shadow(Deployed { name, deployment, .. }: &Deployed) -> Result<(), Error> {
    let Some(primary) = Shadow::primary_of(name, deployment) else {
        return Ok(());
    };
    let detail = format!("processor {name} is a shadow; change it through processor {primary}");
    Err(Error::new(Refusal::IsShadow, detail))
}

/// Checks that all required parameters are set.
pub(crate) fn check_parameters(config: &BTreeMap<String, String>, descriptor: &Descriptor) -> Result<(), Error> {
    let lacking = descriptor
        .parameters
        .iter()
        .find(|parameter| parameter.required && parameter.fallback.is_none() && !config.contains_key(&parameter.name));
    match lacking {
        Some(parameter) => Err(Error::field(
            "config",
            format!(
                "module {} requires `{}`: {}",
                descriptor.name, parameter.name, parameter.doc
            ),
        )),
        None => Ok(()),
    }
}
