//! Creates missing topics for modules, deployments, processors and pipelines.
//!
//! Concurrent creation of the same topic is not an error.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use client::admin::{ConfigResource, NewTopic};
use client::log_bounds::partitions_of;
use client::{CallContext, Client, FetchLimits, Isolation, Start, Topic};
use deployment::operation::TimeSource;
use deployment::records::{CHANGELOG_SUFFIX, StateSettings};
use deployment::running::DeploymentError;
use deployment::{Deployment, ProcessorName};
use model::record_batch::Record;
use model::{ErrorCode, TopicId, TopicName};
use streams::changelog::ChangelogKey;
use tokio::time::{Instant, sleep};

use super::Writer;
use super::last_commit::find_last;
use crate::changelog_segments;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::topic_limits::{self, ADDED_HEADER_BYTES};

/// Maximum batch size in the modules and deployments topics. It fits a module chunk plus overhead.
const INTERNAL_MESSAGE_BYTES_MAX: usize = (1 << 20) + (64 << 10);
/// Maximum batch size in a changelog. It fits the largest commit plus overhead.
const CHANGELOG_MESSAGE_BYTES_MAX: usize =
    (*StateSettings::COMMIT_BYTES.end() + StateSettings::BATCH_OVERHEAD_BYTES) as usize;
/// A few records are enough to recognize a changelog. Those of another writer's open transaction count too.
const FIRST_RECORDS: FetchLimits = FetchLimits {
    records_max: 10,
    bytes_max: 1 << 20,
    wait: Duration::ZERO,
    isolation: Isolation::ReadUncommitted,
    wants_arrivals: false,
    wants_producers: false,
};
pub(super) const MESSAGE_BYTES_KEY: &str = "max.message.bytes";
const MESSAGE_BYTES_DEFAULT: i32 = 1_048_588;
/// Trimming frees only whole segments, so about this much of each partition stays on disk.
const REPARTITION_SEGMENT_BYTES: i32 = 16 << 20;
pub(super) const RETENTION_KEY: &str = "retention.ms";
pub(super) const SEGMENT_MS_KEY: &str = "segment.ms";
const SEGMENT_MS_DEFAULT: i64 = 7 * 86_400_000;
/// A thousand years. Segments roll by the timestamps of their records, so years of events would otherwise give hundreds of small ones.
const SEGMENT_MS_UNLIMITED: i64 = 1000 * 365 * 86_400_000;
pub(super) const CLEANUP_KEY: &str = "cleanup.policy";
pub(super) const COMPACTED: &str = "compact";
const TIMESTAMP_TYPE_KEY: &str = "message.timestamp.type";
const APPEND_TIME: &str = "LogAppendTime";
/// How long a deletion waits for a broker to learn of the topic.
const METADATA_WAIT_MAX: Duration = Duration::from_secs(10);
const METADATA_POLL_INTERVAL: Duration = Duration::from_millis(100);
const DELETION_KEY: &str = "delete.topic.enable";
/// The key that sets the replication factor of internal topics.
const REPLICATION_KEY: &str = "offsets.topic.replication.factor";

/// Creates the modules or deployments topic if it is missing.
pub(super) async fn ensure_internal_topic(writer: &Writer<'_>, name: &TopicName) -> Result<(), Error> {
    let known = writer.plugins.client.topic(writer.context, name).await;
    match known {
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
        known => return known.map(drop).map_err(Error::from),
    }
    let mut topic = NewTopic::named(name.clone());
    topic.partitions = Some(1);
    topic.replication_factor = Some(internal_replication(writer).await?);
    topic.configs = compacted(INTERNAL_MESSAGE_BYTES_MAX);
    create(writer, &topic).await
}

/// The brokers' replication factor for internal topics, at most one replica per broker. The controller adds replicas
/// when more brokers join.
async fn internal_replication(writer: &Writer<'_>) -> Result<u16, Error> {
    let client = &writer.plugins.client;
    let brokers = client.describe_cluster(writer.context).await?.brokers;
    // The list is empty while the only broker is fenced.
    let Some(first) = brokers.first() else {
        return Err(Error::new(Refusal::NotReady, "no broker is live; try again"));
    };
    let keys = [REPLICATION_KEY.to_owned()];
    let resource = ConfigResource::Broker(client.local_id().unwrap_or(first.id));
    let described = match client.describe_configs(writer.context, &resource, Some(&keys)).await {
        // A worker may not be allowed to read the broker's settings.
        Err(error) if !error.is_retriable() => Vec::new(),
        described => described?,
    };
    let factor = described.into_iter().find(|entry| entry.name == REPLICATION_KEY);
    let factor: u16 = factor.and_then(|entry| entry.value?.parse().ok()).unwrap_or(1);
    Ok(factor.min(u16::try_from(brokers.len()).unwrap_or(u16::MAX)))
}

/// The topics on which a processor starts.
pub(crate) struct Prepared {
    input_partitions: Option<u32>,
    changelog: Option<TopicId>,
}

impl Prepared {
    /// Notes them in a deployment that begins now, so that its tasks notice a later change.
    pub(super) fn note_in(self, deployment: &mut Deployment) {
        deployment.first_partitions = self.input_partitions;
        deployment.changelog_id = self.changelog.map(|id| id.to_string());
    }
}

/// Ensures that a processor's topics exist.
///
/// `is_first` means that no processor has this name yet, so an existing topic with the changelog's name may hold
/// unrelated data.
///
/// # Errors
/// If the input topic does not exist, or another topic cannot be created or is unsuitable.
pub(crate) async fn prepare_topics(
    writer: &Writer<'_>,
    name: &ProcessorName,
    deployment: &Deployment,
    is_first: bool,
) -> Result<Prepared, Error> {
    for topic in [name.changelog_topic(), name.dead_letter_topic()] {
        let plugins = writer.plugins.topic_plugins(&topic);
        if plugins.is_some_and(|plugins| plugins.validator.is_some()) {
            let reason =
                format!("topic {topic} has a validator, which would refuse the processor's own records; unbind it");
            return Err(Error::field("name", reason));
        }
    }
    let input = find_input(writer, deployment, "input", &deployment.input).await?;
    if let Some((field, name)) = deployment.read_topics().nth(1) {
        let (lefts, rights) = (
            input.partitions.len(),
            find_input(writer, deployment, field, name).await?.partitions.len(),
        );
        if lefts != rights {
            let reason = format!(
                "both sides need the same number of partitions, but {} has {lefts} and {name} has {rights}; copy one of \
                 them with a rekey processor whose field is empty (`--repartition`)",
                input.name
            );
            return Err(Error::field(field, reason));
        }
    }
    // A moving partition lists both its old and its new replicas.
    let factor = input.partitions.iter().map(|partition| partition.replicas.len()).min();
    let partitions = u32::try_from(input.partitions.len()).ok();
    let new = |name: TopicName, configs| NewTopic {
        partitions,
        replication_factor: factor.and_then(|factor| u16::try_from(factor).ok()),
        configs,
        ..NewTopic::named(name)
    };
    let changelog = new(name.changelog_topic(), changelog_configs());
    for (field, output) in deployment.written_topics() {
        check_not_changelog(writer.plugins, field, output).await?;
    }
    match find(writer, &changelog.name).await? {
        // The changelog of a join never grows, so it tells for how many partitions its state was built.
        Some(there) if deployment.operation.join.is_some() => {
            check_changelog(writer, name, &there, is_first).await?;
            let (kept, count) = (there.partitions.len(), input.partitions.len());
            if is_first && kept != count {
                let reason =
                    format!("the kept state is for {kept} partitions, but the topics of the join have {count}");
                return Err(DeploymentError::OrphansState(reason).into());
            }
            if is_first {
                check_kept_state(writer, deployment, &there).await?;
            }
        }
        Some(there) => {
            check_changelog(writer, name, &there, is_first).await?;
            if is_first {
                check_kept_state(writer, deployment, &there).await?;
            }
            ensure_partitions(writer, &changelog).await?;
        }
        None => create(writer, &changelog).await?,
    }
    let segment_ms = setting(&writer.plugins.client, writer.context, &input.name, SEGMENT_MS_KEY).await?;
    let may_get_history = has_long_segments(&segment_ms) || matches!(deployment.operation.time, TimeSource::Field(_));
    let configs = output_configs(largest_batch(writer, deployment).await?, may_get_history);
    ensure_partitions(writer, &new(name.dead_letter_topic(), configs.clone())).await?;
    for (_, output) in deployment.written_topics() {
        if find(writer, output).await?.is_none() {
            create(writer, &new(output.clone(), configs.clone())).await?;
        }
    }
    Ok(Prepared {
        input_partitions: partitions,
        changelog: find(writer, &changelog.name).await?.map(|topic| topic.id),
    })
}

/// The size of the largest batch that an input accepts.
async fn largest_batch(writer: &Writer<'_>, deployment: &Deployment) -> Result<i32, Error> {
    let mut largest: i32 = 0;
    for input in deployment.inputs() {
        largest = largest.max(
            setting(&writer.plugins.client, writer.context, input, MESSAGE_BYTES_KEY)
                .await?
                .parse()
                .unwrap_or(0),
        );
    }
    Ok(largest)
}

/// If an input accepts unusually large records, so do the topics that may receive their copies. With `may_get_history`, their timestamps
/// can span years.
pub(super) fn output_configs(largest_input: i32, may_get_history: bool) -> BTreeMap<String, String> {
    let mut configs = unlimited_retention();
    if may_get_history {
        configs.insert(SEGMENT_MS_KEY.to_owned(), SEGMENT_MS_UNLIMITED.to_string());
    }
    if largest_input > MESSAGE_BYTES_DEFAULT {
        let limit = largest_input.saturating_add(ADDED_HEADER_BYTES);
        configs.insert(MESSAGE_BYTES_KEY.to_owned(), limit.to_string());
    }
    configs
}

/// Whether a topic with this `segment.ms` is set up for old events, as that of a loaded file is.
pub(super) fn has_long_segments(segment_ms: &str) -> bool {
    segment_ms.parse().is_ok_and(|millis: i64| millis > SEGMENT_MS_DEFAULT)
}

/// Overrides each default of the brokers that could lose a record, change its time or refuse it.
pub(super) fn repartition_configs(largest_input: i32) -> BTreeMap<String, String> {
    let message_bytes = largest_input
        .max(MESSAGE_BYTES_DEFAULT)
        .saturating_add(ADDED_HEADER_BYTES);
    let segment_bytes = REPARTITION_SEGMENT_BYTES.max(message_bytes.saturating_mul(2));
    let configs = [
        (CLEANUP_KEY, "delete".to_owned()),
        (RETENTION_KEY, "-1".to_owned()),
        ("retention.bytes", "-1".to_owned()),
        (TIMESTAMP_TYPE_KEY, "CreateTime".to_owned()),
        ("message.timestamp.before.max.ms", i64::MAX.to_string()),
        ("message.timestamp.after.max.ms", i64::MAX.to_string()),
        (MESSAGE_BYTES_KEY, message_bytes.to_string()),
        ("segment.bytes", segment_bytes.to_string()),
        (SEGMENT_MS_KEY, SEGMENT_MS_UNLIMITED.to_string()),
    ];
    configs.map(|(key, value)| (key.to_owned(), value)).into()
}

pub(super) fn changelog_configs() -> BTreeMap<String, String> {
    let mut configs = compacted(CHANGELOG_MESSAGE_BYTES_MAX);
    configs.extend(changelog_segments::LIMITS.map(|(key, limit)| (key.to_owned(), limit.to_string())));
    configs
}

/// Finds the input that `field` names, and checks it.
async fn find_input(
    writer: &Writer<'_>,
    deployment: &Deployment,
    field: &'static str,
    name: &TopicName,
) -> Result<Topic, Error> {
    let input = find(writer, name).await?.ok_or_else(|| {
        let detail = format!("`{field}`: topic {name} does not exist");
        Error::new(Refusal::UnknownTopic, detail).of_field(field)
    })?;
    check_time(&writer.plugins.client, writer.context, deployment, name).await?;
    Ok(input)
}

/// Checks that an input has the timestamps that the processor wants.
pub async fn check_time(
    client: &Client,
    context: &CallContext,
    deployment: &Deployment,
    input: &TopicName,
) -> Result<(), Error> {
    if deployment.operation.time == TimeSource::Append && !has_append_time(client, context, input).await? {
        let reason =
            format!("topic {input} keeps the producers' timestamps; set {TIMESTAMP_TYPE_KEY}={APPEND_TIME} on it");
        return Err(Error::field("time", reason));
    }
    Ok(())
}

pub(super) async fn has_append_time(client: &Client, context: &CallContext, topic: &TopicName) -> Result<bool, Error> {
    Ok(setting(client, context, topic, TIMESTAMP_TYPE_KEY).await? == APPEND_TIME)
}

async fn setting(client: &Client, context: &CallContext, topic: &TopicName, key: &str) -> Result<String, Error> {
    let (resource, keys) = (ConfigResource::Topic(topic.clone()), [key.to_owned()]);
    let described = client.describe_configs(context, &resource, Some(&keys)).await?;
    let entry = described.into_iter().find(|entry| entry.name == key);
    Ok(entry.and_then(|entry| entry.value).unwrap_or_default())
}

/// Checks that an existing topic can be the changelog. It must be compacted. On the first deployment it must also hold
/// only processor state, because deleting the processor deletes the topic.
async fn check_changelog(
    writer: &Writer<'_>,
    name: &ProcessorName,
    there: &Topic,
    is_first: bool,
) -> Result<(), Error> {
    let client = &writer.plugins.client;
    let policy = setting(client, writer.context, &there.name, CLEANUP_KEY).await?;
    if policy != COMPACTED {
        let detail = format!(
            "topic {} already exists with {CLEANUP_KEY}={policy}; the changelog of processor {name} requires \
             {CLEANUP_KEY}={COMPACTED}",
            there.name
        );
        return Err(Error::new(Refusal::ChangelogExists, detail));
    }
    if is_first && first_keys_are_state(writer.plugins, there).await?.contains(&false) {
        let detail = format!(
            "topic {} already exists and contains records that are not processor state; deploy under another name, or \
             delete the topic first",
            there.name
        );
        return Err(Error::new(Refusal::ChangelogExists, detail));
    }
    Ok(())
}

/// With a new changelog, a processor would lose its state and its position without a sign.
pub(crate) async fn check_changelog_exists(
    writer: &Writer<'_>,
    name: &ProcessorName,
    deployment: &Deployment,
) -> Result<(), Error> {
    let changelog = name.changelog_topic();
    if find(writer, &changelog)
        .await?
        .is_some_and(|topic| deployment.has_changelog(topic.id))
    {
        return Ok(());
    }
    let detail =
        format!("topic {changelog} was deleted, and with it the state of processor {name}; replay the processor first");
    Err(Error::new(Refusal::ChangelogMissing, detail))
}

/// All tasks have written the same kind of state, so one commit is enough to check it.
async fn check_kept_state(writer: &Writer<'_>, deployment: &Deployment, changelog: &Topic) -> Result<(), Error> {
    let (client, context) = (&writer.plugins.client, writer.context);
    let check = |record: &Record| writer.plugins.check_kept_state(deployment, record);

    for partition in partitions_of(changelog) {
        if let Some(checked) = find_last(client, context, &partition, check).await? {
            return Ok(checked?);
        }
    }
    Ok(())
}

/// Results would make the kept state of a deleted processor unreadable.
pub(super) async fn check_not_changelog(
    plugins: &Plugins,
    field: &'static str,
    output: &TopicName,
) -> Result<(), Error> {
    if output.as_str().ends_with(CHANGELOG_SUFFIX)
        && let Some(there) = find_topic(plugins, output).await?
        && first_keys_are_state(plugins, &there).await? == BTreeSet::from([true])
    {
        return Err(Error::field(
            field,
            format!("topic {output} holds the kept state of a processor"),
        ));
    }
    Ok(())
}

/// Whether the first records of each partition are processor state. Empty if the topic is.
async fn first_keys_are_state(plugins: &Plugins, topic: &Topic) -> Result<BTreeSet<bool>, Error> {
    let mut verdicts = BTreeSet::new();
    for partition in partitions_of(topic) {
        let found = plugins
            .client
            .fetch(&plugins.context, &partition, Start::Earliest, &FIRST_RECORDS)
            .await?;
        let is_state = |key: Option<Bytes>| key.is_some_and(|key| ChangelogKey::decode(key).is_ok());
        verdicts.extend(found.records.iter().map(|record| is_state(record.key.clone())));
    }
    Ok(verdicts)
}

/// Ensures that the topic has a partition for each input partition.
async fn ensure_partitions(writer: &Writer<'_>, topic: &NewTopic) -> Result<(), Error> {
    let Some(there) = find(writer, &topic.name).await? else {
        return create(writer, topic).await;
    };
    let wanted = topic.partitions.unwrap_or_default();
    if there.partitions.len() >= usize::try_from(wanted).unwrap_or(usize::MAX) {
        return Ok(());
    }
    let client = &writer.plugins.client;
    let grown = client
        .create_partitions(writer.context, &topic.name, wanted, false)
        .await;
    match grown {
        // Another request has already added the partitions.
        Err(error) if error.code() == ErrorCode::InvalidPartitions => Ok(()),
        grown => grown.map_err(Error::from),
    }
}

pub(super) async fn find(writer: &Writer<'_>, name: &TopicName) -> Result<Option<Topic>, Error> {
    find_topic(writer.plugins, name).await
}

pub(super) async fn find_topic(plugins: &Plugins, name: &TopicName) -> Result<Option<Topic>, Error> {
    match plugins.client.describe_topic(&plugins.context, name).await {
        Ok(topic) => Ok(Some(topic)),
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => Ok(None),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn create(writer: &Writer<'_>, topic: &NewTopic) -> Result<(), Error> {
    match topic_limits::create(&writer.plugins.client, writer.context, topic).await {
        Err(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error.into()),
        _ => Ok(()),
    }
}

/// For a topic that must be new. Brokers create one with their defaults for any client that asks for it, and those can lose records.
pub(super) async fn create_anew(writer: &Writer<'_>, topic: &NewTopic) -> Result<TopicId, Error> {
    match topic_limits::create(&writer.plugins.client, writer.context, topic).await {
        Ok(created) => Ok(created.id),
        Err(error) if error.code() == ErrorCode::TopicAlreadyExists => {
            let name = &topic.name;
            let detail =
                format!("another client has just created topic {name}; stop its consumers, and repeat the request");
            Err(Error::new(Refusal::ConcurrentChange, detail))
        }
        Err(error) => Err(error.into()),
    }
}

/// For a change that cannot be taken back once it comes to deleting topics.
pub(super) async fn check_deletion_enabled(plugins: &Plugins) -> Result<(), Error> {
    let (client, context) = (&plugins.client, &plugins.context);
    let broker = match client.local_id() {
        None if plugins.placement.is_worker() => client.live_nodes(context).await?.first().map(|it| it.id),
        local => local,
    };
    let Some(broker) = broker else { return Ok(()) };
    let (resource, keys) = (ConfigResource::Broker(broker), [DELETION_KEY.to_owned()]);
    let described = match client.describe_configs(context, &resource, Some(&keys)).await {
        // Some providers hide the settings of their brokers.
        Err(_) if plugins.placement.is_worker() => return Ok(()),
        described => described?,
    };
    if !described
        .iter()
        .any(|it| it.name == DELETION_KEY && it.value.as_deref() == Some("false"))
    {
        return Ok(());
    }
    Err(Error::Client(client::Error::Refused {
        what: "replacing or deleting the topics of a pipeline".to_owned(),
        code: ErrorCode::TopicDeletionDisabled,
        message: Some(format!("the brokers have {DELETION_KEY}=false")),
    }))
}

/// Deletes a topic if it exists. The request names the id that the topic had during this turn, so a node that freezes and loses
/// the lock cannot delete the topic's successor.
pub(super) async fn delete(writer: &mut Writer<'_>, name: &TopicName) -> Result<(), Error> {
    let (plugins, context, until) = (writer.plugins, writer.context, Instant::now() + METADATA_WAIT_MAX);
    while Instant::now() < until {
        if let Some(topic) = find_topic(plugins, name).await? {
            writer.confirm_turn().await?;
            match plugins.client.delete_topic_by_id(context, name, topic.id).await {
                Ok(()) => return Ok(()),
                Err(error)
                    if matches!(
                        error.code(),
                        ErrorCode::UnknownTopicId | ErrorCode::UnknownTopicOrPartition
                    ) => {}
                Err(error) => return Err(error.into()),
            }
        }
        // A broker that is behind shows an earlier topic, or none. The state would then outlast a replay.
        if !controller_has(plugins, name).await? {
            return Ok(());
        }
        sleep(METADATA_POLL_INTERVAL).await;
    }
    let detail = format!("cannot delete topic {name}, because a broker is behind the controller; repeat the request");
    Err(Error::new(Refusal::NotFollowed, detail))
}

/// Only a request to create the topic gets an answer from the controller itself.
async fn controller_has(plugins: &Plugins, name: &TopicName) -> Result<bool, Error> {
    let topic = NewTopic {
        partitions: Some(1),
        replication_factor: Some(1),
        ..NewTopic::named(name.clone())
    };
    match plugins.client.create_topic(&plugins.context, &topic, true).await {
        Err(error) if error.code() == ErrorCode::TopicAlreadyExists => Ok(true),
        Err(error) if error.is_retriable() => Err(error.into()),
        _ => Ok(false),
    }
}

/// Turns off time-based retention. Results and dead letters carry event timestamps, which may be old enough to expire
/// at once. The user chooses the retention.
pub(super) fn unlimited_retention() -> BTreeMap<String, String> {
    [(RETENTION_KEY.to_owned(), "-1".to_owned())].into()
}

fn compacted(message_bytes_max: usize) -> BTreeMap<String, String> {
    [
        (CLEANUP_KEY.to_owned(), COMPACTED.to_owned()),
        (MESSAGE_BYTES_KEY.to_owned(), message_bytes_max.to_string()),
    ]
    .into()
}
