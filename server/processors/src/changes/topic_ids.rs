//! Stores the ids that an upgrade of Kafka has given to topics without one.
//!
//! Until then, the deployments topic has the id zero for them, which also matches a topic that was deleted and created again.

use std::sync::Arc;

use deployment::records::{DeploymentsKey, encode_value};
use deployment::running::Deployed;
use model::causes::describe;
use model::{TopicId, TopicName};
use tracing::warn;

use super::Writer;
use super::log::Entry;
use crate::error::Error;
use crate::plugins::Plugins;
use crate::reconcile::{Retry, after_each_change};

/// Runs until the worker stops.
pub(crate) async fn store_new_topic_ids(plugins: Arc<Plugins>) {
    let attempt = || async {
        store(&plugins).await.map_err(|error| {
            warn!(error = describe(&error), "cannot store the new topic ids; will retry");
            Retry
        })
    };
    after_each_change(&*plugins.placement, &plugins.deployments, attempt).await;
}

async fn store(plugins: &Plugins) -> Result<(), Error> {
    if entries_with_new_ids(plugins).is_empty() {
        return Ok(());
    }

    // Another worker may have changed the entries before this turn.
    let mut writer = Writer::begin(plugins).await?;
    for entry in entries_with_new_ids(plugins) {
        writer.write_deployments(vec![entry]).await?;
    }
    Ok(())
}

fn entries_with_new_ids(plugins: &Plugins) -> Vec<Entry> {
    let layout = plugins.placement.layout();
    let new_id = |topic: &TopicName, stored: Option<TopicId>| {
        let current = layout.topic(topic.as_str())?.id;
        (stored?.is_zero() && !current.is_zero()).then_some(current)
    };
    let mut entries = Vec::new();
    let mut add = |key: DeploymentsKey, value| entries.push((key.encode(), Some(value)));

    for (topic, mut bound) in plugins.deployments.topics() {
        if let Some(id) = new_id(&topic, bound.topic_id) {
            Arc::make_mut(&mut bound).topic_id = Some(id);
            add(DeploymentsKey::Topic(topic), encode_value(&*bound));
        }
    }

    for topic in plugins.deployments.topics_with_history() {
        if let Some(mut history) = plugins.deployments.output_history(&topic)
            && let Some(id) = new_id(&topic, Some(history.topic_id))
        {
            history.topic_id = id;
            add(DeploymentsKey::Output(topic), encode_value(&history));
        }
    }

    let sources = plugins.sources().into_iter().map(|deployed| deployed.name.clone());
    for name in sources.chain(plugins.processors().into_iter().map(|deployed| deployed.name)) {
        if let Some(mut progress) = plugins.deployments.redrive_progress(&name)
            && let Some(id) = new_id(&name.dead_letter_topic(), progress.topic_id.parse().ok())
        {
            progress.topic_id = id.to_string();
            add(DeploymentsKey::Redrive(name), encode_value(&progress));
        }
    }

    for Deployed {
        name, mut deployment, ..
    } in plugins.processors()
    {
        let stored = deployment.changelog_id.as_ref().and_then(|id| id.parse().ok());
        if let Some(id) = new_id(&name.changelog_topic(), stored) {
            Arc::make_mut(&mut deployment).changelog_id = Some(id.to_string());
            add(DeploymentsKey::of(&name, &deployment), encode_value(&*deployment));
        }
    }
    entries
}
