//! Makes the documents about queues, for the HTTP API and the command line.

use std::collections::BTreeMap;

use api::queues::{Queue, QueuePartition, QueueSettings};
use client::admin::{ConfigResource, ConfigSource, OffsetSpec, ShareProgress};
use client::{CallContext, Client, Error, Isolation};
use model::{GroupId, Offset, TopicName};

pub const LOCK_KEY: &str = "share.record.lock.duration.ms";
pub const DELIVERY_LIMIT_KEY: &str = "share.delivery.count.limit";
pub const START_KEY: &str = "share.auto.offset.reset";
pub const ISOLATION_KEY: &str = "share.isolation.level";
pub const DEAD_LETTER_TOPIC_KEY: &str = "errors.deadletterqueue.topic.name";
pub const COPY_KEY: &str = "errors.deadletterqueue.copy.record.enable";

/// Reads what the cluster can tell, and the caller may see, of a share group that exists.
pub async fn read_queue(client: &Client, context: &CallContext, id: &GroupId) -> Queue {
    let progress = client.share_progress(context, id).await.unwrap_or_default();
    let mut queue = queue_backlog(id, &progress);
    queue.settings = read_settings(client, context, id).await.ok();
    if let Some(topic) = queue
        .settings
        .as_ref()
        .and_then(|settings| settings.dead_letter_topic.as_deref())
    {
        queue.dead_letter_topic_records = count_records(client, context, topic).await;
    }
    queue
}

/// Only the backlog.
#[must_use]
pub fn queue_backlog(id: &GroupId, progress: &[ShareProgress]) -> Queue {
    let partitions = Vec::from_iter(progress.iter().map(|row| {
        // The two figures are not from the same moment.
        let waiting = row
            .lag
            .zip(row.in_flight)
            .map(|(lag, in_flight)| (lag - in_flight.locked - in_flight.archiving).max(0));
        let dense_from = row.in_flight.and_then(|in_flight| in_flight.dense_from);
        QueuePartition {
            topic: row.partition.topic.to_string(),
            partition: row.partition.partition.get(),
            start_offset: row.start.map(Offset::get),
            waiting,
            waiting_is_exact: waiting == Some(0)
                || dense_from
                    .zip(row.start)
                    .is_some_and(|(from, start)| from <= start.get()),
            in_flight: row.in_flight.map(|in_flight| in_flight.locked),
            awaiting_dead_letter: row.in_flight.map(|in_flight| in_flight.archiving),
            lag: row.lag,
        }
    }));
    let total = |figure: fn(&QueuePartition) -> Option<i64>| {
        partitions
            .iter()
            .map(figure)
            .reduce(|sum, next| Some(sum?.saturating_add(next?)))?
    };
    let mut topics = Vec::from_iter(partitions.iter().map(|row| row.topic.clone()));
    topics.dedup();
    Queue {
        group: id.to_string(),
        topics,
        waiting: total(|row| row.waiting),
        waiting_is_exact: partitions.iter().all(|row| row.waiting_is_exact),
        in_flight: total(|row| row.in_flight),
        awaiting_dead_letter: total(|row| row.awaiting_dead_letter),
        lag: total(|row| row.lag),
        dead_letter_topic_records: None,
        settings: None,
        partitions,
    }
}

/// # Errors
/// See [`Client::describe_configs`].
pub async fn read_settings(client: &Client, context: &CallContext, id: &GroupId) -> Result<QueueSettings, Error> {
    let entries = client
        .describe_configs(context, &ConfigResource::Group(id.clone()), None)
        .await?;
    let entry = |key: &str| entries.iter().find(|entry| entry.name == key);
    let text = |key: &str| Some(entry(key)?.value.as_deref()?.trim().to_owned()).filter(|text| !text.is_empty());
    Ok(QueueSettings {
        lock_ms: text(LOCK_KEY).and_then(|text| text.parse().ok()),
        delivery_limit: text(DELIVERY_LIMIT_KEY).and_then(|text| text.parse().ok()),
        from: text(START_KEY).filter(|_| entry(START_KEY).is_some_and(|start| start.source == ConfigSource::Group)),
        isolation_level: text(ISOLATION_KEY),
        dead_letter_topic: text(DEAD_LETTER_TOPIC_KEY),
        copy_records: text(COPY_KEY).is_some_and(|text| text.eq_ignore_ascii_case("true")),
    })
}

async fn count_records(client: &Client, context: &CallContext, topic: &str) -> Option<i64> {
    let topic = client.topic(context, &TopicName::new(topic).ok()?).await.ok()?;
    let mut count = 0_i64;
    for (spec, sign) in [(OffsetSpec::Earliest, -1), (OffsetSpec::Latest, 1)] {
        let specs: BTreeMap<_, _> = topic
            .partitions
            .iter()
            .map(|it| (topic.name.partition(it.index), spec))
            .collect();
        let mut listed = client
            .list_available_offsets(context, &specs, Isolation::ReadUncommitted)
            .await;
        for partition in specs.keys() {
            count = count.checked_add(sign * listed.remove(partition)?.ok()??.offset.get())?;
        }
    }
    Some(count)
}
