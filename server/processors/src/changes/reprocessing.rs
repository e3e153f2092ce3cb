//! Builds replays, shadows, upgrades and rollbacks from deployment records, so that tasks need no further logic.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::CallContext;
use deployment::records::From;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use plugin::Digest;

use super::deploying::{after, check, check_room};
use super::shadow::Shadow;
use super::start::{await_start, first_offsets};
use super::topics::{self, prepare_topics};
use super::{Stored, Writer};
use crate::dead_letters::dismiss_inherited;
use crate::error::{Error, Refusal};
use crate::owner;
use crate::plugins::Plugins;

/// How a shadow differs from its processor.
pub struct ShadowChanges {
    pub module: Option<Digest>,
    pub config: Option<BTreeMap<String, String>>,
    pub from: Option<From>,
}

impl Plugins {
    /// Discards the state and starts the next version at `from`.
    ///
    /// The processor is paused while its changelog is replaced, so no crash can lose the deployment. A task of the old
    /// version cannot write to the new changelog, because its commits name the id of the old one.
    pub async fn replay(
        self: &Arc<Self>,
        context: &CallContext,
        name: &ProcessorName,
        from: From,
        output: Option<TopicName>,
    ) -> Result<Deployment, Error> {
        let mut writer = Writer::begin(self).await?;
        let current = self.find_primary(name)?;
        // This step keeps the output, so that nothing computed from the old state can reach a new one.
        let paused = Deployment {
            version: current.version.saturating_add(1),
            from,
            first_offsets: Vec::new(),
            paused: true,
            ..Deployment::clone(&current)
        };
        if output.is_none() && from != From::Latest {
            check_no_reader(self, name, &current.output)?;
        }
        let mut next = Deployment {
            output: output.unwrap_or_else(|| current.output.clone()),
            paused: false,
            ..paused.clone()
        };
        // The old output lacks the replayed results, so a rollback must not return to it.
        if let Some(settings) = next.previous.as_mut().and_then(|previous| previous.settings.as_mut()) {
            settings.output = next.output.clone();
        }
        // Whatever can refuse the request comes before the state is discarded.
        owner::adopt(&self.client, context, name, &mut next).await?;
        self.check_outside_pipelines(name, Some(&next))?;
        check(self, name, &next).await?;
        prepare_topics(&writer, name, &next, false).await?;

        writer.write_processor(name, Some(&paused)).await?;
        topics::delete(&mut writer, &name.changelog_topic()).await?;
        if from != From::Latest {
            dismiss_inherited(self, &self.context, &mut writer, name).await?;
        }
        prepare_topics(&writer, name, &next, false).await?.note_in(&mut next);
        next.first_offsets = first_offsets(&writer, &next).await?;
        writer.change_processor(name, Some(&next), true).await?;
        await_start(&writer, name).await;
        Ok(next)
    }

    /// Returns to the previous version, and keeps the state.
    pub async fn roll_back(self: &Arc<Self>, context: &CallContext, name: &ProcessorName) -> Result<Deployment, Error> {
        let mut writer = Writer::begin(self).await?;
        let current = self.find_primary(name)?;
        let previous = current.previous.clone().ok_or_else(|| {
            let detail = format!("processor {name} has no earlier module or configuration to return to");
            Error::new(Refusal::NoPreviousVersion, detail)
        })?;
        if let Some(module) = previous.module.filter(|it| self.module(it).is_none()) {
            let version = previous.version;
            let detail = format!("module {module} of version {version} was deleted; upload it again");
            return Err(Error::new(Refusal::ModuleDeleted, detail));
        }

        let mut next = Deployment {
            version: current.version.saturating_add(1),
            module: previous.module,
            config: previous.config,
            previous: None,
            ..Deployment::clone(&current)
        };
        // Only what `after` counts as an upgrade returns. Any other setting may have been chosen since.
        if let Some(settings) = previous.settings {
            next.output = settings.output;
            next.extra_outputs = settings.extra_outputs;
            next.late_topic = settings.late_topic;
            next.operation.time = settings.operation.time;
            next.operation.idle_after_ms = settings.operation.idle_after_ms;
        }

        owner::adopt(&self.client, context, name, &mut next).await?;
        self.check_outside_pipelines(name, Some(&next))?;
        check(self, name, &next).await?;
        topics::check_changelog_exists(&writer, name, &current).await?;
        prepare_topics(&writer, name, &next, false).await?;
        writer.change_processor(name, Some(&next), false).await?;
        Ok(next)
    }

    /// A running shadow with the same changes goes on. Any other is deleted with its results.
    pub async fn deploy_shadow(
        self: &Arc<Self>,
        context: &CallContext,
        name: &ProcessorName,
        changes: ShadowChanges,
    ) -> Result<(Stored, Shadow), Error> {
        let mut writer = Writer::begin(self).await?;
        let primary = self.find_primary(name)?;
        let is_other_module = changes.module.is_some() && changes.module != primary.module;
        if is_other_module && changes.config.is_none() && self.client.authorizer().has_policy() {
            let module = primary.module.and_then(|it| self.module(&it));
            let is_public = |name: &String| {
                module
                    .iter()
                    .flat_map(|it| &it.descriptor.parameters)
                    .any(|it| it.name == *name && !it.secret)
            };
            if !primary.config.keys().all(is_public) {
                return Err(Error::field(
                    "config",
                    "must be given, because another module does not inherit secret parameters",
                ));
            }
        }
        let changed = Deployment {
            module: changes.module.or(primary.module),
            config: changes.config.unwrap_or_else(|| primary.config.clone()),
            from: changes.from.unwrap_or(primary.from),
            ..Deployment::clone(&primary)
        };
        let mut wanted = Shadow::new(name, changed)?;
        owner::adopt(
            &self.client,
            context,
            &wanted.name,
            Arc::make_mut(&mut wanted.deployment),
        )
        .await?;
        let current = Shadow::of(self, name);
        if current.as_ref().is_none_or(|it| !it.is_like(&wanted)) {
            wanted.check_names(&writer, current.as_ref()).await?;
            check(self, &wanted.name, &wanted.deployment).await?;
            match &current {
                Some(current) => current.remove(&mut writer).await?,
                None => check_room(self)?,
            }
            wanted.create(&mut writer, &primary).await?;
        }
        let stored = current.map_or(Stored::New, |_| Stored::Existing);
        Ok((stored, wanted))
    }

    pub async fn delete_shadow(&self, name: &ProcessorName) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        self.find_shadow(name)?.remove(&mut writer).await
    }

    /// Gives the processor its shadow's module and configuration, and deletes the shadow.
    pub async fn promote_shadow(
        self: &Arc<Self>,
        context: &CallContext,
        name: &ProcessorName,
    ) -> Result<Deployment, Error> {
        let mut writer = Writer::begin(self).await?;
        let (current, shadow) = (self.find_primary(name)?, self.find_shadow(name)?);
        let mut wanted = Deployment {
            module: shadow.deployment.module,
            config: shadow.deployment.config.clone(),
            ..Deployment::clone(&current)
        };
        owner::adopt(&self.client, context, name, &mut wanted).await?;
        let next = after(wanted, &current);
        if next != *current {
            check(self, name, &next).await?;
            writer.write_processor(name, Some(&next)).await?;
        }
        shadow.remove(&mut writer).await?;
        Ok(next)
    }

    pub fn find_shadow(&self, name: &ProcessorName) -> Result<Shadow, Error> {
        self.find_primary(name)?;
        Shadow::of(self, name).ok_or_else(|| {
            let detail = format!("processor {name} has no shadow");
            Error::new(Refusal::NoShadow, detail)
        })
    }
}

/// A processor that reads the output would get each result a second time.
fn check_no_reader(plugins: &Plugins, name: &ProcessorName, output: &TopicName) -> Result<(), Error> {
    let processors = plugins.processors();
    let mut readers = processors
        .iter()
        .filter(|it| it.deployment.inputs().any(|input| input == output));
    let Some(reader) = readers.next() else { return Ok(()) };
    let detail = format!(
        "processor {} reads {output} and would get the results of {name} twice; replay to a new output topic, or name {output} \
         as the output to accept that",
        reader.name
    );
    Err(Error::new(Refusal::OutputInUse, detail).of_field("output"))
}
