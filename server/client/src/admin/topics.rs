//! Lists, describes, creates and deletes topics, and adds partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, ErrorCode, PartitionIndex, TopicId, TopicName};
use protocol::ApiKey;
use protocol::Text;
use protocol::messages::create_partitions_request::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use protocol::messages::metadata_response::MetadataResponseTopic;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{ConfigSource, answer_of, is_transient};
use crate::Boxed;
use crate::retry::Retry;
use crate::routing::topic_from;
use crate::{CallContext, Client, Error, Target, Topic};

/// How long the controller may take for a change.
const CHANGE_WAIT_MS: i32 = 30_000;
/// How long to wait for brokers to see a new topic. After that, the creation is reported as successful anyway.
const VISIBLE_WAIT_MAX: Duration = Duration::from_secs(5);
/// The same for the other brokers. It is shorter, because a frozen broker uses all of it.
const SPREAD_WAIT_MAX: Duration = Duration::from_secs(2);
/// While another node creates the same topic.
const CREATION_POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A topic to be created.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewTopic {
    pub name: TopicName,
    /// `None` uses the cluster's default.
    pub partitions: Option<u32>,
    /// `None` uses the cluster's default.
    pub replication_factor: Option<u16>,
    /// A manual replica assignment, which overrides the partition count and replication factor. If empty, the
    /// controller assigns replicas.
    pub assignments: BTreeMap<PartitionIndex, Vec<BrokerId>>,
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    #[must_use]
    pub fn named(name: TopicName) -> Self {
        NewTopic {
            name,
            partitions: None,
            replication_factor: None,
            assignments: BTreeMap::new(),
            configs: BTreeMap::new(),
        }
    }
}

/// The properties of a new topic, as reported by the broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CreatedTopic {
    pub name: TopicName,
    /// Zero if the request was only validated.
    pub id: TopicId,
    pub partitions: Option<u32>,
    pub replication_factor: Option<u16>,
    /// The effective configuration values and their sources.
    pub configs: BTreeMap<String, (Option<String>, ConfigSource)>,
}

impl Client {
    /// Creates a topic of the nodes if it is missing. The controller chooses its settings.
    ///
    /// # Errors
    /// See [`Client::create_topic`].
    pub async fn ensure_topic(&self, name: &TopicName) -> Result<TopicId, Error> {
        let (node, deadline) = (CallContext::node(), Instant::now() + VISIBLE_WAIT_MAX);
        loop {
            match self.describe_topic(&node, name).await {
                Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition && Instant::now() < deadline => {}
                known => return Ok(known?.id),
            }
            match self.create_topic(&node, &NewTopic::named(name.clone()), false).await {
                Err(error) if error.code() == ErrorCode::TopicAlreadyExists => sleep(CREATION_POLL_INTERVAL).await,
                created => created.map(drop)?,
            }
        }
    }

    /// Lists the topics visible to the principal, sorted by name.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn list_topics(&self, context: &CallContext) -> Result<Vec<Topic>, Error> {
        let response = self.ask_metadata(context, None, false).await?;
        let rows = response.topics.iter().filter_map(|row| {
            let name = TopicName::new(row.name.as_deref()?).ok()?;
            Some(topic_from(row, name))
        });
        let mut topics: Vec<Topic> = rows.collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// Fetches a topic's current metadata.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, or an error from [`Client::call`].
    pub async fn describe_topic(&self, context: &CallContext, name: &TopicName) -> Result<Topic, Error> {
        let mut retry = Retry::within(self.options().call_wait_max);
        loop {
            match self.ask_topic(context, name, false).await {
                Err(error) if is_transient(&error) && retry.pause().await => {}
                done => return done.map(|topic| topic.as_ref().clone()),
            }
        }
    }

    /// Creates a topic and waits until its partitions have leaders. With `validate_only`, only validates the request.
    ///
    /// # Errors
    /// A controller error with its message, such as TOPIC_ALREADY_EXISTS, INVALID_PARTITIONS,
    /// INVALID_REPLICATION_FACTOR or INVALID_CONFIG, or an error from [`Client::call`].
    pub fn create_topic<'a>(
        &'a self,
        context: &'a CallContext,
        topic: &'a NewTopic,
        validate_only: bool,
    ) -> Boxed<'a, Result<CreatedTopic, Error>> {
        Box::pin(async move {
            let request = CreateTopicsRequest {
                topics: vec![creatable(topic)],
                timeout_ms: CHANGE_WAIT_MS,
                validate_only,
                ..Default::default()
            };
            let read = |response| {
                let response = answer_of!(response, CreateTopics);
                let row = response.topics.iter().find(|row| row.name == topic.name.as_str());
                let row = row.ok_or_else(|| lacking(ApiKey::CreateTopics, &topic.name))?;
                Error::check(row.error_code, row.error_message.as_deref(), || {
                    format!("creating topic {}", topic.name)
                })?;
                Ok(created(row, topic.name.clone()))
            };

            let mut retry = Retry::within(VISIBLE_WAIT_MAX);
            let mut created = loop {
                match self
                    .administer(context, Target::Controller, request.clone(), read)
                    .await
                {
                    Err(error) if self.may_be_leaving(context, &topic.name, &error).await && retry.pause().await => {}
                    answer => break answer?,
                }
            };
            if !validate_only {
                self.await_leaders(context, &topic.name, 1).await;
                // A response before version 7 has no id.
                if created.id.is_zero()
                    && let Ok(found) = self.topic(context, &topic.name).await
                {
                    created.id = found.id;
                }
            }
            Ok(created)
        })
    }

    /// With ZooKeeper, a deleted topic leaves the metadata at once, but blocks its name until its logs are gone.
    async fn may_be_leaving(&self, context: &CallContext, name: &TopicName, refusal: &Error) -> bool {
        if refusal.code() != ErrorCode::TopicAlreadyExists || self.local_id().is_some() {
            return false;
        }
        let shown = self.ask_topic(context, name, false).await;
        shown.is_err_and(|error| error.is_unknown_topic())
    }

    /// Waits until the metadata shows at least `partitions_min` partitions, each with a leader.
    async fn await_leaders(&self, context: &CallContext, name: &TopicName, partitions_min: usize) {
        let mut retry = Retry::within(VISIBLE_WAIT_MAX);
        loop {
            let seen = self.ask_topic(context, name, false).await;
            let is_ready = seen.is_ok_and(|topic| {
                topic.partitions.len() >= partitions_min
                    && topic.partitions.iter().all(|partition| partition.leader.is_some())
            });
            if is_ready {
                let is_current = move |topic: &MetadataResponseTopic| topic.partitions.len() >= partitions_min;
                return self.await_spread(context, name, is_current).await;
            }
            self.routing().forget_topic(name);
            if !retry.pause().await {
                tracing::warn!(topic = %name, "topic created, but some partitions have no leader yet");
                return;
            }
        }
    }

    /// Waits until every broker shows a change, so that the caller's next request may go to any of them.
    async fn await_spread(
        &self,
        context: &CallContext,
        name: &TopicName,
        is_current: impl Fn(&MetadataResponseTopic) -> bool + Copy + Send + Sync + 'static,
    ) {
        let nodes = self.nodes(context).await.unwrap_or_default();
        if nodes.len() < 2 {
            return;
        }
        let wanted = MetadataRequestTopic {
            name: Some(name.as_str().into()),
            ..Default::default()
        };
        let request = MetadataRequest {
            topics: Some(vec![wanted]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let mut waits = JoinSet::new();
        for node in nodes {
            let (client, context, request) = (self.clone(), context.clone(), request.clone());
            waits.spawn(async move {
                let mut retry = Retry::within(SPREAD_WAIT_MAX);
                let ask = || client.call(&context, Target::Broker(node.id), request.clone().into());
                while let Ok(protocol::Response::Metadata(seen)) = ask().await {
                    let is_shown = seen.topics.iter().any(is_current);
                    if is_shown || !retry.pause().await {
                        break;
                    }
                }
            });
        }
        // The change is made whether or not a broker is late.
        let _ = tokio::time::timeout(SPREAD_WAIT_MAX, waits.join_all()).await;
    }

    /// Deletes a topic and its records.
    ///
    /// # Errors
    /// A broker error such as UNKNOWN_TOPIC_OR_PARTITION or TOPIC_DELETION_DISABLED, or an error from [`Client::call`].
    pub async fn delete_topic(&self, context: &CallContext, name: &TopicName) -> Result<(), Error> {
        self.delete_topic_by_id(context, name, TopicId::ZERO).await
    }

    /// Like [`Client::delete_topic`], but spares a later topic of the same name, unless `id` is zero.
    ///
    /// # Errors
    /// Also UNKNOWN_TOPIC_ID.
    pub async fn delete_topic_by_id(&self, context: &CallContext, name: &TopicName, id: TopicId) -> Result<(), Error> {
        let topic = DeleteTopicState {
            name: id.is_zero().then(|| Text::from(name.as_str())),
            topic_id: id,
            ..Default::default()
        };
        let request = DeleteTopicsRequest {
            topics: vec![topic],
            // For a broker before version 6, which knows no ids.
            topic_names: Vec::from_iter(self.local_id().is_none().then(|| Text::from(name.as_str()))),
            timeout_ms: CHANGE_WAIT_MS,
            ..Default::default()
        };
        let deleted = self
            .administer(context, Target::Controller, request, |response| {
                let response = answer_of!(response, DeleteTopics);
                let row = response.responses.first();
                let row = row.ok_or_else(|| lacking(ApiKey::DeleteTopics, name))?;
                Error::check(row.error_code, row.error_message.as_deref(), || {
                    format!("deleting topic {name}")
                })?;
                Ok(row.topic_id)
            })
            .await;
        if let (Ok(deleted_id), None) = (&deleted, self.local_id()) {
            let id = if deleted_id.is_zero() { id } else { *deleted_id };
            Box::pin(self.await_deletion(context, name, id)).await;
        }
        self.routing().forget_topic(name);
        deleted.map(drop)
    }

    /// A Kafka broker answers before it has applied the deletion. The caller's next request would still find the topic.
    /// A zero `id` stands for any topic of that name.
    async fn await_deletion(&self, context: &CallContext, name: &TopicName, id: TopicId) {
        let mut retry = Retry::within(VISIBLE_WAIT_MAX);
        let is_deleted = move |shown: TopicId| id.is_zero() || shown == id;
        loop {
            let is_shown = self
                .ask_topic(context, name, false)
                .await
                .is_ok_and(|topic| is_deleted(topic.id));
            if !is_shown || !retry.pause().await {
                break;
            }
        }
        let is_current =
            move |topic: &MetadataResponseTopic| !is_deleted(topic.topic_id) || topic.partitions.is_empty();
        self.await_spread(context, name, is_current).await;
    }

    /// Increases a topic's partition count to `count`. This changes which partition a key maps to.
    ///
    /// # Errors
    /// A broker error, such as INVALID_PARTITIONS if `count` is not an increase, or an error from [`Client::call`].
    pub async fn create_partitions(
        &self,
        context: &CallContext,
        name: &TopicName,
        count: u32,
        validate_only: bool,
    ) -> Result<(), Error> {
        let topic = CreatePartitionsTopic {
            name: Text::from(name.as_str()),
            count: i32::try_from(count).unwrap_or(i32::MAX),
            assignments: None,
            ..Default::default()
        };
        let request = CreatePartitionsRequest {
            topics: vec![topic],
            timeout_ms: CHANGE_WAIT_MS,
            validate_only,
            ..Default::default()
        };
        self.administer(context, Target::Controller, request, |response| {
            let response = answer_of!(response, CreatePartitions);
            let row = response.results.iter().find(|row| row.name == name.as_str());
            let row = row.ok_or_else(|| lacking(ApiKey::CreatePartitions, name))?;
            Error::check(row.error_code, row.error_message.as_deref(), || {
                format!("adding partitions to topic {name}")
            })
        })
        .await?;
        if !validate_only {
            self.routing().forget_topic(name);
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            self.await_leaders(context, name, count).await;
        }
        Ok(())
    }
}

fn lacking(api_key: ApiKey, name: &TopicName) -> Error {
    Error::lacking(api_key, format!("topic {name}"))
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let is_placed = !topic.assignments.is_empty();
    let partitions = topic.partitions.filter(|_| !is_placed);
    let replication_factor = topic.replication_factor.filter(|_| !is_placed);
    CreatableTopic {
        name: Text::from(topic.name.as_str()),
        num_partitions: partitions.map_or(-1, |count| i32::try_from(count).unwrap_or(i32::MAX)),
        replication_factor: replication_factor.map_or(-1, |factor| i16::try_from(factor).unwrap_or(i16::MAX)),
        assignments: topic
            .assignments
            .iter()
            .map(|(partition, brokers)| CreatableReplicaAssignment {
                partition_index: partition.get(),
                broker_ids: brokers.iter().map(|broker| broker.get()).collect(),
                ..Default::default()
            })
            .collect(),
        configs: topic
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: Text::from(name),
                value: Some(Text::from(value)),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

fn created(row: &CreatableTopicResult, name: TopicName) -> CreatedTopic {
    let configs = row.configs.iter().flatten().map(|config| {
        let value = config.value.as_ref().map(ToString::to_string);
        (
            config.name.to_string(),
            (value, ConfigSource::from_wire(config.config_source)),
        )
    });
    CreatedTopic {
        name,
        id: row.topic_id,
        partitions: u32::try_from(row.num_partitions).ok(),
        replication_factor: u16::try_from(row.replication_factor).ok(),
        configs: configs.collect(),
    }
}
