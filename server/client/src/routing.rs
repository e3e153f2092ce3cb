//! The client's metadata cache: brokers, topics, partition leaders and coordinators.
//!
//! Entries are fetched on demand and kept until they expire or an error invalidates them. Callers share the
//! cache, so each lookup of a topic checks that its caller may describe it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use model::{BrokerId, ErrorCode, GroupId, LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition};
use protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use protocol::messages::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use protocol::{ApiKey, Request, Text};
use security::{Operation, Resource};
use tokio::time::Instant;

use crate::Boxed;
use crate::admin::answer_of;
use crate::topic_rows::ids_from;
use crate::{CallContext, Client, Error};

/// The maximum number of cached topics. The oldest entry is evicted first.
const TOPICS_MAX: usize = 20_000;
const NAMES_MAX: usize = 500_000;
/// The maximum number of cached coordinators of each kind.
const COORDINATORS_MAX: usize = 20_000;
/// FindCoordinator's key types.
const KEY_TYPE_GROUP: i8 = 0;
const KEY_TYPE_TRANSACTION: i8 = 1;

/// A broker and its address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    pub id: BrokerId,
    pub host: String,
    pub port: u16,
    pub rack: Option<String>,
}

impl Node {
    /// `host:port`, with an IPv6 host in brackets.
    #[must_use]
    pub fn address(&self) -> String {
        if self.host.contains(':') {
            format!("[{}]:{}", self.host, self.port)
        } else {
            format!("{}:{}", self.host, self.port)
        }
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.id, self.address())
    }
}

/// A topic and its partitions, sorted by index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topic {
    pub name: TopicName,
    /// Zero where the cluster is too old to have topic ids.
    pub id: TopicId,
    /// Whether the topic is internal, like `__consumer_offsets`.
    pub internal: bool,
    pub partitions: Vec<Partition>,
}

impl Topic {
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<&Partition> {
        let at = self
            .partitions
            .binary_search_by_key(&index, |partition| partition.index)
            .ok()?;
        self.partitions.get(at)
    }
}

/// A partition and its replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Partition {
    pub index: PartitionIndex,
    /// `None` while none is elected.
    pub leader: Option<BrokerId>,
    pub leader_epoch: Option<LeaderEpoch>,
    pub replicas: Vec<BrokerId>,
    pub in_sync_replicas: Vec<BrokerId>,
    pub offline_replicas: Vec<BrokerId>,
}

impl Partition {
    fn are_all_replicas_offline(&self) -> bool {
        self.replicas.iter().all(|id| self.offline_replicas.contains(id))
    }
}

/// The cached brokers and controller id.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Brokers {
    pub(crate) nodes: BTreeMap<BrokerId, Node>,
    pub(crate) controller: Option<BrokerId>,
}

#[derive(Default)]
struct MetadataCache {
    brokers: Option<(Arc<Brokers>, Instant)>,
    /// The addresses of the last known brokers. They outlast `brokers`, because the bootstrap brokers may be down.
    addresses: Vec<String>,
    /// The address that last answered a request for any broker.
    responsive: Option<String>,
    topics: BTreeMap<TopicName, (Arc<Topic>, Instant)>,
    /// Only a client that judges its callers outside a node keeps them. An id never gets another name.
    names: BTreeMap<TopicId, String>,
    coordinators: BTreeMap<GroupId, BrokerId>,
    transaction_coordinators: BTreeMap<String, BrokerId>,
}

/// Returns the id and the partition count that a topic has now.
type CurrentTopic = dyn Fn(&TopicName) -> Option<(TopicId, usize)> + Send + Sync;

pub(crate) struct Routing {
    age_max: Duration,
    current: OnceLock<Box<CurrentTopic>>,
    known: Mutex<MetadataCache>,
    /// Held during a metadata request, so that concurrent cache misses cause one request.
    asking: tokio::sync::Mutex<()>,
}

impl Routing {
    pub(crate) fn new(age_max: Duration) -> Self {
        Routing {
            age_max,
            current: OnceLock::new(),
            known: Mutex::default(),
            asking: tokio::sync::Mutex::default(),
        }
    }

    fn known(&self) -> MutexGuard<'_, MetadataCache> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_fresh(&self, since: Instant) -> bool {
        since.elapsed() < self.age_max
    }

    fn brokers(&self) -> Option<Arc<Brokers>> {
        self.known()
            .brokers
            .as_ref()
            .filter(|(_, since)| self.is_fresh(*since))
            .map(|(brokers, _)| brokers.clone())
    }

    fn topic(&self, name: &TopicName) -> Option<Arc<Topic>> {
        let (topic, since) = self.known().topics.get(name)?.clone();
        let cached = Some((topic.id, topic.partitions.len()));
        let is_current = self.current.get().is_none_or(|current| current(name) == cached);
        (is_current && self.is_fresh(since)).then_some(topic)
    }

    fn learn_brokers(&self, brokers: Brokers) {
        let mut known = self.known();
        known.addresses = brokers.nodes.values().map(Node::address).collect();
        known.brokers = Some((Arc::new(brokers), Instant::now()));
    }

    fn learn_topic(&self, topic: Topic) -> Arc<Topic> {
        let topic = Arc::new(topic);
        let mut known = self.known();
        if known.topics.len() >= TOPICS_MAX && !known.topics.contains_key(&topic.name) {
            let oldest = known
                .topics
                .iter()
                .min_by_key(|(_, (_, since))| *since)
                .map(|(name, _)| name.clone());
            oldest.map(|name| known.topics.remove(&name));
        }
        known.topics.insert(topic.name.clone(), (topic.clone(), Instant::now()));
        topic
    }

    fn learn_names(&self, rows: &[MetadataResponseTopic]) {
        let mut known = self.known();
        if known.names.len() > NAMES_MAX {
            // A topic that is not cached is looked up again, which brings its name back.
            (known.names, known.topics) = Default::default();
        }
        let named = rows
            .iter()
            .filter_map(|row| Some((row.topic_id, row.name.as_ref()?.to_string())));
        known.names.extend(named);
    }

    pub(crate) fn topic_name(&self, id: TopicId) -> Option<String> {
        self.known().names.get(&id).cloned()
    }

    pub(crate) fn forget_topic(&self, name: &TopicName) {
        self.known().topics.remove(name);
    }

    pub(crate) fn forget_coordinator(&self, group: &GroupId) {
        self.known().coordinators.remove(group);
    }

    pub(crate) fn forget_transaction_coordinator(&self, transactional_id: &str) {
        self.known().transaction_coordinators.remove(transactional_id);
    }

    pub(crate) fn forget_brokers(&self) {
        self.known().brokers = None;
    }

    pub(crate) fn learn_responsive(&self, address: String) {
        self.known().responsive = Some(address);
    }

    /// The addresses of the last known brokers, starting with the one that answered last.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let known = self.known();
        let mut addresses = known.addresses.clone();
        addresses.sort_by_key(|address| Some(address) != known.responsive.as_ref());
        addresses
    }

    /// Whether `address` belongs to a known broker that is not the only one.
    pub(crate) fn is_one_of_several(&self, address: &str) -> bool {
        let known = self.known();
        known.addresses.len() > 1 && known.addresses.iter().any(|known| known == address)
    }
}

impl Client {
    /// Lets a node's own client notice at once that a topic has more partitions, or was deleted or created again. `current`
    /// returns a topic's id and partition count. Only the first call has an effect.
    pub fn follow(&self, current: impl Fn(&TopicName) -> Option<(TopicId, usize)> + Send + Sync + 'static) {
        self.routing().current.get_or_init(|| Box::new(current));
    }

    /// Returns a topic's metadata, cached for at most [`crate::Options::metadata_age_max`].
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, or an error from [`Client::call`].
    pub async fn topic(&self, context: &CallContext, name: &TopicName) -> Result<Arc<Topic>, Error> {
        self.authorize(context, Operation::Describe, name)?;
        if let Some(topic) = self.routing().topic(name) {
            return Ok(topic);
        }
        let _asking = self.routing().asking.lock().await;
        if let Some(topic) = self.routing().topic(name) {
            return Ok(topic);
        }
        // Boxed, because every produce request would otherwise carry this large future.
        Box::pin(self.ask_topic(context, name, false)).await
    }

    /// Returns the topic if it now has more than `known` partitions. It is for readers that ask again, so it ignores errors.
    pub(crate) async fn grown_topic(
        &self,
        context: &CallContext,
        name: &TopicName,
        known: usize,
    ) -> Option<Arc<Topic>> {
        const WAIT_MAX: Duration = Duration::from_secs(2);

        let asked = tokio::time::timeout(WAIT_MAX, self.ask_topic(context, name, false)).await;
        asked.ok()?.ok().filter(|topic| topic.partitions.len() > known)
    }

    /// Fetches and caches a topic's metadata. `create` allows automatic topic creation.
    pub(crate) async fn ask_topic(
        &self,
        context: &CallContext,
        name: &TopicName,
        create: bool,
    ) -> Result<Arc<Topic>, Error> {
        let (topic, _) = self.ask_topic_and_brokers(context, name, create).await?;
        Ok(topic)
    }

    /// Also returns the brokers that were live at the same moment.
    async fn ask_topic_and_brokers(
        &self,
        context: &CallContext,
        name: &TopicName,
        create: bool,
    ) -> Result<(Arc<Topic>, Vec<MetadataResponseBroker>), Error> {
        let wanted = MetadataRequestTopic {
            name: Some(Text::from(name.as_str())),
            ..Default::default()
        };
        // The cluster behind a worker would create the topic with the worker's rights.
        let may_create = || {
            self.local_id().is_some()
                || self
                    .authorizer()
                    .allows(context, Operation::Create, Resource::Topic(name.as_str()))
        };
        let response = self
            .ask_metadata(context, Some(vec![wanted]), create && may_create())
            .await?;
        let row = response
            .topics
            .iter()
            .find(|row| row.name.as_deref() == Some(name.as_str()));
        let row = row.ok_or_else(|| Error::lacking(ApiKey::Metadata, format!("topic {name}")))?;
        Error::check(row.error_code, None, || format!("looking up topic {name}"))?;
        let topic = self.routing().learn_topic(topic_from(row, name.clone()));
        Ok((topic, response.brokers))
    }

    /// Fetches metadata for the given topics, or for all, and caches the broker list.
    pub(crate) fn ask_metadata<'a>(
        &'a self,
        context: &'a CallContext,
        topics: Option<Vec<MetadataRequestTopic>>,
        allow_auto_topic_creation: bool,
    ) -> Boxed<'a, Result<MetadataResponse, Error>> {
        Box::pin(async move {
            let request = MetadataRequest {
                topics,
                allow_auto_topic_creation,
                ..Default::default()
            };
            let response = self.ask_any(context, Request::from(request)).await?;
            let response = answer_of!(response, Metadata);
            Error::check(response.error_code, None, || "requesting metadata".to_owned())?;
            if self.options().authorizer.has_policy() {
                self.routing().learn_names(&response.topics);
            }
            self.routing().learn_brokers(Brokers {
                nodes: response
                    .brokers
                    .iter()
                    .filter_map(node_from)
                    .map(|node| (node.id, node))
                    .collect(),
                controller: BrokerId::from_wire(response.controller_id),
            });
            Ok(response)
        })
    }

    async fn brokers(&self, context: &CallContext) -> Result<Arc<Brokers>, Error> {
        if let Some(brokers) = self.routing().brokers() {
            return Ok(brokers);
        }
        let _asking = self.routing().asking.lock().await;
        if let Some(brokers) = self.routing().brokers() {
            return Ok(brokers);
        }
        self.ask_metadata(context, Some(Vec::new()), false).await?;
        Ok(self.routing().brokers().unwrap_or_default())
    }

    /// Lists the brokers in the cluster metadata.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn nodes(&self, context: &CallContext) -> Result<Vec<Node>, Error> {
        Ok(self.brokers(context).await?.nodes.values().cloned().collect())
    }

    /// Like [`Client::nodes`], without the cache.
    ///
    /// # Errors
    /// An error from [`Client::call`].
    pub async fn live_nodes(&self, context: &CallContext) -> Result<Vec<Node>, Error> {
        let response = self.ask_metadata(context, Some(Vec::new()), false).await?;
        Ok(response.brokers.iter().filter_map(node_from).collect())
    }

    /// Whether `error` comes from a leader that has yet to learn of a partition which another broker already shows.
    pub(crate) async fn is_leader_behind(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
        error: &Error,
    ) -> bool {
        if !error.is_unknown_topic() {
            return false;
        }
        let known = self.ask_topic(context, &partition.topic, false).await;
        known.is_ok_and(|topic| topic.partition(partition.partition).is_some())
    }

    pub(crate) async fn node(&self, context: &CallContext, id: BrokerId) -> Result<Node, Error> {
        let brokers = self.brokers(context).await?;
        if let Some(node) = brokers.nodes.get(&id) {
            return Ok(node.clone());
        }
        self.routing().forget_brokers();
        let brokers = self.brokers(context).await?;
        brokers.nodes.get(&id).cloned().ok_or(Error::UnknownBroker(id))
    }

    pub(crate) async fn controller(&self, context: &CallContext) -> Result<Option<BrokerId>, Error> {
        Ok(self.brokers(context).await?.controller)
    }

    /// Returns the leader of a partition.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, [`Error::Offline`] if no leader can be elected, or an error
    /// from [`Client::call`].
    pub async fn leader(&self, context: &CallContext, partition: &TopicPartition) -> Result<BrokerId, Error> {
        let mut topic = self.topic(context, &partition.topic).await?;
        if topic.partition(partition.partition).is_none() {
            // The partition may have been added after the topic was cached.
            self.routing().forget_topic(&partition.topic);
            topic = self.topic(context, &partition.topic).await?;
        }
        let refused = |code: ErrorCode| {
            self.routing().forget_topic(&partition.topic);
            Error::refused(code.code(), None, format!("looking up the leader of {partition}"))
        };
        let Some(found) = topic.partition(partition.partition) else {
            return Err(refused(ErrorCode::UnknownTopicOrPartition));
        };
        if let Some(leader) = found.leader {
            return Ok(leader);
        }

        let mut without_log = None;
        if found.are_all_replicas_offline() {
            without_log = self.broker_without_log(context, partition).await?;
        }
        let error = refused(ErrorCode::LeaderNotAvailable);
        match without_log {
            Some(broker) => Err(Error::Offline {
                partition: partition.clone(),
                broker,
                directories: self.offline_directories(context, broker).await.unwrap_or_default(),
            }),
            None => Err(error),
        }
    }

    /// Returns a replica's broker if all replicas are offline on live brokers. A broker that is down does not count, because it may
    /// return with the log. The cache cannot tell: it may have the topic from before that return, and the brokers from after it.
    async fn broker_without_log(
        &self,
        context: &CallContext,
        partition: &TopicPartition,
    ) -> Result<Option<BrokerId>, Error> {
        let (topic, brokers) = self.ask_topic_and_brokers(context, &partition.topic, false).await?;
        let is_live = |id: &BrokerId| brokers.iter().any(|broker| broker.node_id == id.get());

        let lost = topic
            .partition(partition.partition)
            .filter(|found| found.are_all_replicas_offline() && found.replicas.iter().all(is_live));
        Ok(lost.and_then(|lost| lost.replicas.first().copied()))
    }

    pub(crate) async fn coordinator(&self, context: &CallContext, group: &GroupId) -> Result<BrokerId, Error> {
        if let Some(id) = self.routing().known().coordinators.get(group) {
            return Ok(*id);
        }
        let id = self.find_coordinator(context, KEY_TYPE_GROUP, group.as_str()).await?;
        remember(&mut self.routing().known().coordinators, group.clone(), id);
        Ok(id)
    }

    pub(crate) async fn transaction_coordinator(
        &self,
        context: &CallContext,
        transactional_id: &str,
    ) -> Result<BrokerId, Error> {
        if let Some(id) = self.routing().known().transaction_coordinators.get(transactional_id) {
            return Ok(*id);
        }
        let id = self
            .find_coordinator(context, KEY_TYPE_TRANSACTION, transactional_id)
            .await?;
        remember(
            &mut self.routing().known().transaction_coordinators,
            transactional_id.to_owned(),
            id,
        );
        Ok(id)
    }

    /// Asks whether the cluster can run the transactions of this id. An answer that does not tell counts as yes.
    ///
    /// # Errors
    /// UNSUPPORTED_VERSION, with a message that says how to enable transactions.
    pub async fn check_transactions_enabled(&self, context: &CallContext, transactional_id: &str) -> Result<(), Error> {
        let found = self.find_coordinator(context, KEY_TYPE_TRANSACTION, transactional_id);
        match found.await {
            Err(error) if error.code() == ErrorCode::UnsupportedVersion => Err(error),
            _ => Ok(()),
        }
    }

    async fn find_coordinator(&self, context: &CallContext, key_type: i8, key: &str) -> Result<BrokerId, Error> {
        let request = FindCoordinatorRequest {
            key_type,
            coordinator_keys: vec![Text::from(key)],
            ..Default::default()
        };
        let response = self.ask_any(context, Request::from(request)).await?;
        let response = answer_of!(response, FindCoordinator);
        let row = response.coordinators.iter().find(|row| row.key == key);
        let noun = if key_type == KEY_TYPE_GROUP {
            "group"
        } else {
            "transactional id"
        };
        let lacking = || Error::lacking(ApiKey::FindCoordinator, format!("the coordinator of {noun} {key}"));
        let row = row.ok_or_else(lacking)?;
        Error::check(row.error_code, row.error_message.as_deref(), || {
            format!("looking up the coordinator of {noun} {key}")
        })?;
        BrokerId::from_wire(row.node_id).ok_or_else(lacking)
    }
}

fn remember<K: Ord>(coordinators: &mut BTreeMap<K, BrokerId>, key: K, id: BrokerId) {
    if coordinators.len() >= COORDINATORS_MAX {
        coordinators.clear();
    }
    coordinators.insert(key, id);
}

/// The error for a response of another API, which indicates a bug in the node or the codec.
pub(crate) fn unexpected(api_key: ApiKey) -> Error {
    Error::lacking(api_key, "a body of the expected type")
}

fn node_from(row: &MetadataResponseBroker) -> Option<Node> {
    Some(Node {
        id: BrokerId::from_wire(row.node_id)?,
        host: row.host.to_string(),
        port: u16::try_from(row.port).ok()?,
        rack: row.rack.as_ref().map(ToString::to_string),
    })
}

pub(crate) fn topic_from(row: &MetadataResponseTopic, name: TopicName) -> Topic {
    let mut partitions: Vec<Partition> = row.partitions.iter().filter_map(partition_from).collect();
    partitions.sort_by_key(|partition| partition.index);
    partitions.dedup_by_key(|partition| partition.index);
    Topic {
        name,
        id: row.topic_id,
        internal: row.is_internal,
        partitions,
    }
}

fn partition_from(row: &MetadataResponsePartition) -> Option<Partition> {
    Some(Partition {
        index: PartitionIndex::from_wire(row.partition_index)?,
        leader: BrokerId::from_wire(row.leader_id),
        leader_epoch: LeaderEpoch::from_wire(row.leader_epoch),
        replicas: ids_from(&row.replica_nodes),
        in_sync_replicas: ids_from(&row.isr_nodes),
        offline_replicas: ids_from(&row.offline_replicas),
    })
}
