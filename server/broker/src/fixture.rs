//! Partitions for tests that need no metadata.

use std::sync::Arc;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{BrokerId, Monotonic, Offset, PartitionIndex, Timestamp, TopicId, TopicName, Uuid};
use replication::{PartitionState, Replica};
use storage::{LogOptions, PartitionLog};

use crate::node::Broker;
use crate::partitions::{LogDisk, Partition, Placement, Queues};
pub(crate) use crate::testing::broker;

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
    let partition = Partition::new(topic, (topic_id, index), replica, queues);
    let alone = PartitionState {
        leader: Some(broker),
        replicas: vec![broker],
        in_sync: vec![broker],
        ..PartitionState::default()
    };
    partition.assign(alone, Monotonic::default());
    partition
}

/// A batch and its time.
pub(crate) fn one_record(broker: &Broker) -> (Bytes, Timestamp) {
    let now = broker.clock().now();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(now, None, Some(b"v"), &[]).unwrap();
    (builder.build().unwrap(), now)
}
