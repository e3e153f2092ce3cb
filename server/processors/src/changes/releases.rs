//! Refuses a change that a node of release 0.3.0 would ignore or fail on. Any node can get any task, so all of them count.
//!
//! Brokers show their release in their registration, and workers in their identity.

use deployment::stage::{Action, Stage};
use deployment::{Deployment, TopicPlugins};
use model::TopicName;
use plugin::{Digest, Module};

use crate::coders::Role;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::{Plugins, is_affected};

/// What an outdated node does wrong.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unsupported {
    #[error("cannot run scripts")]
    Script,
    #[error("cannot load module {0}, which is a script or imports WASI")]
    Module(String),
    #[error("does not have {0}")]
    PipelinePart(String),
    #[error("ignores the call time and the memory that are set for a module")]
    Limits,
    #[error("ignores the serdes and the partitioner of topic {0} in pipelines and processors")]
    TopicPlugins(TopicName),
}

pub(super) fn check_module(plugins: &Plugins, module: &dyn Module) -> Result<(), Error> {
    if !module.needs_wasi() {
        return Ok(());
    }
    refuse_if_outdated(plugins, Unsupported::Module(module.info().descriptor.name.clone()))
}

pub(crate) async fn check_deployment(plugins: &Plugins, deployment: &Deployment) -> Result<(), Error> {
    if sets_limits(deployment) {
        refuse_if_outdated(plugins, Unsupported::Limits)?;
    }

    if let Some(part) = deployment.stage.as_ref().and_then(pipeline::release::newer_part) {
        refuse_if_outdated(plugins, Unsupported::PipelinePart(part))?;
    }

    if deployment.topic_plugins == Some(true)
        && let Some(topic) = plugins.topics_with_plugins(deployment).pop()
    {
        refuse_if_outdated(plugins, Unsupported::TopicPlugins(topic))?;
    }

    let digests: Vec<Digest> = deployment.modules().collect();
    for digest in digests {
        check_stored_module(plugins, digest).await?;
    }
    Ok(())
}

/// An outdated node applies a topic's plugins to HTTP requests, so only tasks and the modules themselves matter.
pub(crate) async fn check_binding(plugins: &Plugins, topic: &TopicName, wanted: &TopicPlugins) -> Result<(), Error> {
    let affects_tasks = plugins.processors().iter().any(|deployed| {
        deployed.deployment.applies_plugins_of(topic) && is_affected(&deployed.deployment, topic, wanted)
    });
    if affects_tasks {
        refuse_if_outdated(plugins, Unsupported::TopicPlugins(topic.clone()))?;
    }

    for (_, digest) in Role::all_of(wanted) {
        check_stored_module(plugins, digest).await?;
    }
    Ok(())
}

pub(super) fn refuse_if_outdated(plugins: &Plugins, cause: Unsupported) -> Result<(), Error> {
    let nodes = plugins.placement.layout().outdated_nodes();
    let ids: Vec<String> = nodes.iter().map(ToString::to_string).collect();

    let is_worker = plugins.placement.is_worker();
    let role = if is_worker { "worker" } else { "broker" };
    let mut detail = match ids.as_slice() {
        [] => return Ok(()),
        [id] => format!("{role} {id} runs an earlier release that {cause}; upgrade it first"),
        _ => format!(
            "{role}s {} run an earlier release that {cause}; upgrade them first",
            ids.join(", ")
        ),
    };
    if !is_worker {
        detail += ", or drain and unregister a broker that is gone for good";
    }
    Err(Error::new(Refusal::OutdatedBrokers, detail))
}

/// The module may have been uploaded before an outdated node joined.
async fn check_stored_module(plugins: &Plugins, digest: Digest) -> Result<(), Error> {
    let is_up_to_date = plugins.placement.layout().outdated_nodes().is_empty();
    // A plan can name a module that is not stored yet. Its upload is checked.
    if is_up_to_date || plugins.module(&digest).is_none() {
        return Ok(());
    }

    let modules = plugins.modules.clone();
    let module = blocking(move || modules.load(&digest)).await??;
    check_module(plugins, &*module)
}

fn sets_limits(deployment: &Deployment) -> bool {
    let mut steps = deployment.stage.iter().flat_map(Stage::steps);
    !deployment.limits.is_unset()
        || steps.any(|step| matches!(&step.action, Action::Wasm { limits, .. } if !limits.is_unset()))
}
