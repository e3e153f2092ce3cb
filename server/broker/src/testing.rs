//! An in-process broker with real logs. The test acts as its controller.

#![allow(clippy::unwrap_used, reason = "only tests compile this module")]

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::Client;
use config::{BrokerSettings, ServerProperties, Setting};
use deployment::placement::Placement;
use metadata::Replay;
use metadata::image::{ConfigResourceType, FeaturesImage};
use model::{BrokerId, Offset, TopicId, Uuid};
use network::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
use protocol::internal_records::metadata::register_broker_record::{BrokerEndpoint, BrokerFeature};
use protocol::internal_records::metadata::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord,
    TopicRecord,
};
use protocol::messages::allocate_producer_ids_response::AllocateProducerIdsResponse;
use protocol::{Request, Response};
use security::Authorizer;
use storage::log_directory::{self, MetaProperties};
use storage::{LogDirectory, RealDisk};
use tokio::task::JoinSet;

use crate::controller_client::{ControllerChannel, ControllerError, ControllerFuture};
use crate::partitions::{LogDirectories, LogDisk};
use crate::{Broker, BrokerDispatch, BrokerParts, Clock, Components, ControllerClient, LeaderPlacement};

const NODE: i32 = 1;
const DIRECTORY_ID: Uuid = Uuid::from_bytes([9; 16]);
const LOCKED_ATTEMPTS_MAX: usize = 2_000;

const PRODUCER_IDS: i32 = 1_000;
/// Keeps producer ids unique, even across nodes that reuse the same logs.
static NEXT_PRODUCER_ID: AtomicI64 = AtomicI64::new(0);

/// A controller that only allocates producer ids.
struct Controller;

impl ControllerChannel for Controller {
    fn call(&self, request: Request) -> ControllerFuture {
        Box::pin(async move {
            match request {
                Request::AllocateProducerIds(_) => Ok(Response::AllocateProducerIds(AllocateProducerIdsResponse {
                    producer_id_start: NEXT_PRODUCER_ID.fetch_add(PRODUCER_IDS.into(), Ordering::Relaxed),
                    producer_id_len: PRODUCER_IDS,
                    ..AllocateProducerIdsResponse::default()
                })),
                _ => Err(ControllerError::NotActive),
            }
        })
    }

    fn committed_end(&self) -> Option<Offset> {
        None
    }
}

/// The connection of a client that crashes.
struct Mortal {
    node: Arc<BrokerDispatch>,
    writes_left: AtomicI64,
    is_dead: Arc<AtomicBool>,
}

impl Dispatch for Mortal {
    fn api_versions(&self) -> &[ApiVersionRange] {
        self.node.api_versions()
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        Box::pin(async move {
            let is_write = matches!(request, Request::Produce(_) | Request::EndTxn(_));
            let left = self.writes_left.fetch_sub(i64::from(is_write), Ordering::Relaxed);
            if left > 0 {
                let mut answer = self.node.clone().dispatch(context, request).await;
                if !is_write || left > 1 {
                    return answer;
                }
                while let Answer::Later(later) = answer {
                    answer = later.await;
                }
                self.is_dead.store(true, Ordering::Release);
            }
            std::future::pending::<Answer>().await
        })
    }
}

/// The connection of a client whose fetches of one topic are counted.
struct Counted {
    node: Arc<BrokerDispatch>,
    topic: &'static str,
    fetches: Arc<AtomicI64>,
    authorizer: Authorizer,
}

impl Dispatch for Counted {
    fn api_versions(&self) -> &[ApiVersionRange] {
        self.node.api_versions()
    }

    fn authorizer(&self) -> &Authorizer {
        &self.authorizer
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        if let Request::Fetch(fetch) = &request
            && fetch.topics.iter().any(|wanted| &*wanted.topic == self.topic)
        {
            self.fetches.fetch_add(1, Ordering::Relaxed);
        }
        self.node.clone().dispatch(context, request)
    }
}

pub struct TestBroker {
    pub client: Client,
    dispatch: Arc<BrokerDispatch>,
    broker: Arc<Broker>,
    components: Arc<Components>,
    replay: Mutex<Replay>,
    _tasks: JoinSet<()>,
}

impl TestBroker {
    /// `log` may hold the data of a stopped broker.
    #[must_use]
    pub fn start(log: &Path) -> Self {
        let broker = broker(log);
        let components = Components::new(broker.clone());
        let dispatch = Arc::new(BrokerDispatch::new(components.clone(), Arc::default()));
        let mut tasks = JoinSet::new();
        tasks.spawn(crate::housekeeping::flush(broker.clone()));
        let node = TestBroker {
            client: Client::in_process(dispatch.clone(), broker.id(), client::Options::default()),
            dispatch,
            broker,
            components,
            replay: Mutex::default(),
            _tasks: tasks,
        };
        node.tell([MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: NODE,
            broker_epoch: 1,
            fenced: false,
            // The address is unused, because the client is in-process.
            end_points: vec![BrokerEndpoint {
                name: "PLAINTEXT".into(),
                host: "localhost".into(),
                port: 9092,
                ..BrokerEndpoint::default()
            }],
            log_dirs: vec![DIRECTORY_ID],
            ..RegisterBrokerRecord::default()
        })]);
        node
    }

    /// Applies records as if the controller had committed them.
    fn tell(&self, records: impl IntoIterator<Item = MetadataRecord>) {
        let mut replay = self.replay.lock().unwrap();
        for record in records {
            replay.record(&record).unwrap();
        }
        let (delta, image) = replay.take().unwrap();
        crate::metadata_listener::apply(&self.components, model::Uuid::ZERO, &delta, Arc::new(image));
    }

    #[must_use]
    pub fn placement(&self) -> Arc<dyn Placement> {
        Arc::new(LeaderPlacement(self.broker.clone()))
    }

    /// A client that dies at the last of so many Produce and EndTxn requests. That one takes effect, and then sets the flag.
    /// Neither it nor any later request is answered.
    #[must_use]
    pub fn mortal_client(&self, writes: i64) -> (Client, Arc<AtomicBool>) {
        let is_dead = Arc::new(AtomicBool::new(false));
        let mortal = Arc::new(Mortal {
            node: self.dispatch.clone(),
            writes_left: AtomicI64::new(writes),
            is_dead: is_dead.clone(),
        });
        let client = Client::in_process(mortal, self.broker.id(), client::Options::default());
        (client, is_dead)
    }

    /// A client, and the number of its Fetch requests for `topic`. The broker itself does not ask `authorizer`.
    #[must_use]
    pub fn counted_client(&self, topic: &'static str, authorizer: Authorizer) -> (Client, Arc<AtomicI64>) {
        let fetches = Arc::new(AtomicI64::new(0));
        let counted = Arc::new(Counted {
            node: self.dispatch.clone(),
            topic,
            fetches: fetches.clone(),
            authorizer,
        });
        let client = Client::in_process(counted, self.broker.id(), client::Options::default());
        (client, fetches)
    }

    /// Starts a transaction coordinator, with transactions V2.
    pub fn enable_transactions(&self) {
        self.tell([MetadataRecord::from(FeatureLevelRecord {
            name: FeaturesImage::TRANSACTION.into(),
            feature_level: 2,
            ..FeatureLevelRecord::default()
        })]);
        self.create_topic(crate::internal_topics::TRANSACTIONS_TOPIC, TopicId::from_bytes([8; 16]));
    }

    /// Registers a second broker that is down and cannot take markers.
    pub fn register_outdated_broker(&self) {
        self.tell([MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: NODE + 1,
            broker_epoch: 2,
            fenced: true,
            features: vec![BrokerFeature {
                name: FeaturesImage::TRANSACTION.into(),
                ..BrokerFeature::default()
            }],
            ..RegisterBrokerRecord::default()
        })]);
    }

    /// Registers a second broker that is down. It has the features of release 0.3.0, and level 1 of the `added` ones.
    pub fn register_stopped_broker(&self, added: &[&'static str]) {
        let added = added.iter().map(|name| (*name, 0, 1));
        let features = FeaturesImage::SERVED
            .into_iter()
            .chain(added)
            .map(|(name, least, greatest)| BrokerFeature {
                name: name.into(),
                min_supported_version: least,
                max_supported_version: greatest,
                ..BrokerFeature::default()
            });

        self.tell([MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: NODE + 1,
            broker_epoch: 2,
            fenced: true,
            features: features.collect(),
            ..RegisterBrokerRecord::default()
        })]);
    }

    /// Deletes a topic if it exists.
    pub fn delete_topic(&self, name: &str) {
        let found = self.broker.view().image.topics.by_name(name).map(|topic| topic.id);
        if let Some(topic_id) = found {
            self.tell([MetadataRecord::RemoveTopic(RemoveTopicRecord {
                topic_id,
                ..RemoveTopicRecord::default()
            })]);
        }
    }

    /// Creates a topic with one partition, and deletes an earlier one of that name.
    pub fn create_topic(&self, name: &str, topic_id: TopicId) {
        self.delete_topic(name);
        self.tell([
            MetadataRecord::Topic(TopicRecord {
                name: name.into(),
                topic_id,
                ..TopicRecord::default()
            }),
            MetadataRecord::Partition(PartitionRecord {
                partition_id: 0,
                topic_id,
                replicas: vec![NODE],
                isr: vec![NODE],
                leader: NODE,
                leader_epoch: 0,
                directories: vec![DIRECTORY_ID],
                ..PartitionRecord::default()
            }),
        ]);
    }

    pub fn configure_topic(&self, topic: &str, key: &str, value: &str) {
        self.tell([MetadataRecord::Config(ConfigRecord {
            resource_type: ConfigResourceType::Topic.wire(),
            resource_name: topic.into(),
            name: key.into(),
            value: Some(value.into()),
            ..ConfigRecord::default()
        })]);
    }

    pub fn delete_all_records(&self, topic: &str) {
        self.broker
            .partitions()
            .by_name(topic, 0)
            .unwrap()
            .delete_records_before(None)
            .unwrap();
    }

    /// Closes the logs cleanly.
    pub fn stop(self) {
        self.broker
            .directories()
            .close(&self.broker.partitions().all())
            .unwrap();
    }
}

/// A broker without components or metadata.
pub(crate) fn broker(log: &Path) -> Arc<Broker> {
    if !log.join("meta.properties").exists() {
        std::fs::create_dir_all(log).unwrap();
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some("test".to_owned()),
            node_id: BrokerId::from_wire(NODE),
            directory_id: Some(DIRECTORY_ID),
        };
        log_directory::format(&RealDisk, log, &properties).unwrap();
    }
    let opened = open(log, DIRECTORY_ID);
    let setting = Setting {
        name: "log.dirs".to_owned(),
        value: log.to_str().unwrap().to_owned(),
    };
    let configs = ServerProperties::single_node()
        .with_settings([setting])
        .load()
        .unwrap()
        .configs;
    let settings = BrokerSettings::resolve(&configs).unwrap();
    assert_eq!(settings.node_id.get(), NODE);
    Broker::new(BrokerParts {
        cluster_id: "test".to_owned(),
        clock: Clock::start(),
        static_configs: configs.static_values,
        settings,
        controller: ControllerClient::new(Arc::new(Controller)),
        authorizer: Authorizer::OPEN,
        connector: network::Connector::default(),
        directories: Arc::new(LogDirectories::new(vec![opened], Duration::ZERO).unwrap()),
    })
}

/// The previous node's threads may still hold the directory lock briefly. So does a child of another test, between its fork and exec.
pub(crate) fn open(log: &Path, id: Uuid) -> LogDirectory<LogDisk> {
    for _ in 0..LOCKED_ATTEMPTS_MAX {
        match LogDirectory::open(LogDisk::new(RealDisk, log), log, id) {
            Err(log_directory::DirectoryError::Locked(_)) => std::thread::sleep(Duration::from_millis(5)),
            opened => return opened.unwrap(),
        }
    }
    panic!("the last node has not let go of its directory");
}
