//! Keeps the segments of changelogs small. Compaction leaves the newest segment alone, and each commit adds to it.
//!
//! A new changelog is created with these limits. One from release 0.3.0 or earlier, or from a user, gets them here.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use client::admin::{ConfigChange, ConfigEntry, ConfigResource, ConfigSource};
use client::{CallContext, Client};
use deployment::placement::Placement;
use model::causes::describe;
use model::{ErrorCode, TopicId, TopicName};
use tracing::{info, warn};

use crate::deployments::Deployments;
use crate::reconcile::{Retry, after_each_change};

/// Room for several of the largest commits.
const SEGMENT_BYTES: u32 = 64 << 20;
const HOUR_MS: i64 = 3_600_000;

pub(crate) const LIMITS: [(&str, i64); 3] = [
    ("segment.bytes", SEGMENT_BYTES as i64),
    ("segment.ms", HOUR_MS),
    // A large state that seldom changes would otherwise collect thousands of segments before half of its log is dirty.
    ("max.compaction.lag.ms", 7 * 24 * HOUR_MS),
];

/// Runs until the node stops. Every node does it, because they all make the same change.
pub(crate) async fn limit(
    placement: Arc<dyn Placement>,
    client: Client,
    context: CallContext,
    deployments: Arc<Deployments>,
) {
    let checked = Mutex::default();
    let attempt = || limit_unchecked(&*placement, &client, &context, &deployments, &checked);
    after_each_change(&*placement, &deployments, attempt).await;
}

async fn limit_unchecked(
    placement: &dyn Placement,
    client: &Client,
    context: &CallContext,
    deployments: &Deployments,
    checked: &Mutex<BTreeSet<(TopicName, TopicId)>>,
) -> Result<(), Retry> {
    let checked = || checked.lock().unwrap_or_else(PoisonError::into_inner);
    let earlier = std::mem::take(&mut *checked());
    let mut outcome = Ok(());

    for processor in deployments.processors() {
        let topic = processor.deployed.name.changelog_topic();
        let Some(id) = placement.layout().topic(topic.as_str()).map(|found| found.id) else {
            continue;
        };

        // Some clusters have no topic ids.
        let key = (topic.clone(), id);
        let needs_check =
            !earlier.contains(&key) && placement.layout().limits(topic.as_str()).segment_bytes > SEGMENT_BYTES;
        if needs_check && let Err(error) = limit_topic(client, context, &topic).await {
            if error.is_retriable() {
                outcome = Err(Retry);
                continue;
            }
            warn!(
                %topic,
                error = describe(&error),
                "cannot limit the segments of the changelog, so it is compacted late; {}",
                remedy(error.code())
            );
        }
        checked().insert(key);
    }
    outcome
}

async fn limit_topic(client: &Client, context: &CallContext, topic: &TopicName) -> Result<(), client::Error> {
    let resource = ConfigResource::Topic(topic.clone());
    let keys = LIMITS.map(|(key, _)| key.to_owned());
    let entries = client.describe_configs(context, &resource, Some(&keys)).await?;

    let changes = Vec::from_iter(entries.iter().filter_map(lowered));
    if !changes.is_empty() {
        client.alter_configs(context, &resource, &changes, false).await?;
        info!(%topic, "limited the segments of the changelog");
    }
    Ok(())
}

fn remedy(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::TopicAuthorizationFailed => {
            "set its segment.bytes, or grant DescribeConfigs and AlterConfigs on it and restart"
        }
        _ => "set its segment.bytes",
    }
}

/// A value that the topic has of its own is the operator's choice.
fn lowered(entry: &ConfigEntry) -> Option<ConfigChange> {
    let (_, limit) = LIMITS.into_iter().find(|(key, _)| *key == entry.name)?;
    let value: i64 = entry.value.as_ref()?.parse().ok()?;

    (entry.source != ConfigSource::Topic && value > limit)
        .then(|| ConfigChange::Set(entry.name.clone(), limit.to_string()))
}
