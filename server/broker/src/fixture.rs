//! A test broker with its own directory and no controller.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use config::{BrokerSettings, ServerProperties, Setting};
use model::{BrokerId, Monotonic, Offset, PartitionIndex, TopicId, TopicName, Uuid};
use protocol::Request;
use replication::{PartitionState, Replica};
use storage::log_directory::{MetaProperties, format};
use storage::{LogDirectory, LogOptions, PartitionLog, RealDisk};

use crate::controller_client::{ControllerChannel, ControllerClient, ControllerError, ControllerFuture};
use crate::node::{Broker, BrokerParts};
use crate::partitions::{LogDirectories, LogDisk, Partition, PartitionParts, Placement, Queues};

const DIRECTORY_ID: Uuid = Uuid::from_bytes([9; 16]);

struct NoController;

impl ControllerChannel for NoController {
    fn call(&self, _: Request) -> ControllerFuture {
        Box::pin(std::future::ready(Err(ControllerError::NotActive)))
    }

    fn committed_end(&self) -> Option<Offset> {
        None
    }
}

pub(crate) fn broker(root: &Path) -> Arc<Broker> {
    let properties = MetaProperties {
        version: 1,
        cluster_id: Some("c".to_owned()),
        node_id: BrokerId::from_wire(1),
        directory_id: Some(DIRECTORY_ID),
    };
    format(&RealDisk, root, &properties).unwrap();
    let directory = LogDirectory::open(LogDisk::new(RealDisk, root), root, DIRECTORY_ID).unwrap();
    let setting = Setting {
        name: "log.dirs".to_owned(),
        value: root.to_str().unwrap().to_owned(),
    };
    let configs = ServerProperties::single_node().with_settings([setting]);
    let configs = configs.load().unwrap().configs;
    Broker::new(BrokerParts {
        cluster_id: "c".to_owned(),
        clock: crate::Clock::start(),
        settings: BrokerSettings::resolve(&configs).unwrap(),
        static_configs: configs.static_values,
        controller: ControllerClient::new(Arc::new(NoController)),
        directories: Arc::new(LogDirectories::new(vec![directory], Duration::ZERO).unwrap()),
    })
}

/// Leads partition 0 of a topic whose log holds what `fill` puts there.
pub(crate) fn lead(
    broker: &Arc<Broker>,
    topic: &str,
    options: LogOptions,
    fill: impl FnOnce(&mut PartitionLog<LogDisk>),
) -> Arc<Partition> {
    let topic_id = Uuid::from_bytes([topic.as_bytes()[0]; 16]);
    let (topic, index, now) = (
        TopicName::new(topic).unwrap(),
        PartitionIndex::new(0),
        broker.clock().now(),
    );
    let mut log = broker
        .directories()
        .open(&topic, topic_id, index, Placement::Anywhere, options, now)
        .unwrap();
    fill(&mut log);
    let partition = leader((topic, topic_id, index), log, broker.partitions().queues().clone());
    broker.partitions().add(partition.clone());
    partition
}

/// Creates a partition with this log, whose leader is the only replica.
pub(crate) fn leader(
    (topic, topic_id, index): (TopicName, TopicId, PartitionIndex),
    log: PartitionLog<LogDisk>,
    queues: Arc<Queues>,
) -> Arc<Partition> {
    let broker = BrokerId::new(1);
    let replica = Replica::open(broker, log, Offset::ZERO).unwrap();
    let partition = Partition::new(PartitionParts {
        topic,
        topic_id,
        index,
        replica,
        queues,
    });
    let alone = PartitionState {
        leader: Some(broker),
        replicas: vec![broker],
        in_sync: vec![broker],
        ..PartitionState::default()
    };
    partition.assign(alone, Monotonic::default());
    partition
}
