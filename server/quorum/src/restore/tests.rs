//! The decisions of a restore, on the metadata of a cluster in trouble.

use config::{RESTORED_AT_KEY, RESTORED_AT_PENDING};
use metadata::controller::bootstrap_records;
use metadata::image::{ConfigResource, FeaturesImage, LOST_DIRECTORY, PartitionImage};
use model::{PartitionIndex, Timestamp};
use protocol::internal_records::metadata::register_broker_record::BrokerEndpoint;
use protocol::internal_records::metadata::register_controller_record::ControllerEndpoint;
use protocol::internal_records::metadata::{
    FeatureLevelRecord, MetadataRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RegisterControllerRecord, TopicRecord,
};
use raft::VoterEndpoint;

use super::*;
use crate::encode_snapshot;

const OLD_HOST: &str = "original.example";

/// Node 1 is down, and node 4 is only a broker. It is taking a replica over from node 1.
pub(crate) fn original_records() -> Vec<MetadataRecord> {
    let mut records = bootstrap_records();
    for id in 1..=4 {
        let broker = RegisterBrokerRecord {
            broker_id: id,
            broker_epoch: (10 * id).into(),
            fenced: id == 1,
            end_points: vec![BrokerEndpoint {
                host: OLD_HOST.into(),
                ..BrokerEndpoint::default()
            }],
            ..RegisterBrokerRecord::default()
        };
        let controller = RegisterControllerRecord {
            controller_id: id,
            end_points: vec![ControllerEndpoint {
                host: OLD_HOST.into(),
                ..ControllerEndpoint::default()
            }],
            ..RegisterControllerRecord::default()
        };
        records.push(broker.into());
        records.extend((id < 4).then(|| controller.into()));
    }

    for (number, name) in [(7, "orders"), (8, "prices")] {
        let topic_id = Uuid::from_bytes([number; 16]);
        let topic = TopicRecord {
            name: name.into(),
            topic_id,
            ..TopicRecord::default()
        };
        let partition = PartitionRecord {
            topic_id,
            partition_id: 0,
            replicas: vec![4, 2, 3, 1],
            directories: vec![Uuid::ONE, Uuid::ONE, LOST_DIRECTORY, Uuid::ONE],
            isr: vec![2],
            adding_replicas: vec![4],
            removing_replicas: vec![1],
            leader: 2,
            leader_recovery_state: 1,
            leader_epoch: 5,
            ..PartitionRecord::default()
        };
        records.extend([topic.into(), partition.into()]);
    }

    let broker = |id: &str| ConfigResource::broker(id.into());
    for (resource, key, value) in [
        (broker("2"), "listeners", OLD_HOST),
        (broker("2"), "advertised.listeners", OLD_HOST),
        (broker("2"), "listener.name.inside.ssl.keystore.location", OLD_HOST),
        (broker("2"), "leader.replication.throttled.rate", "1"),
        (broker("2"), "num.replica.fetchers", "3"),
        (broker(""), "min.insync.replicas", "2"),
        (
            ConfigResource::topic("orders"),
            "follower.replication.throttled.replicas",
            "*",
        ),
        (ConfigResource::topic("prices"), "cleanup.policy", "compact"),
    ] {
        records.push(resource.record(key.into(), Some(value.into())));
    }
    let producer_ids = ProducerIdsRecord {
        next_producer_id: 3000,
        ..ProducerIdsRecord::default()
    };
    records.push(producer_ids.into());
    records
}

pub(crate) fn founding_on(records: Vec<MetadataRecord>, seed: &str, single_node: Option<i32>) -> Founding {
    let mut original = image::replayed(records).unwrap();
    original.epoch = ControllerEpoch::new(3);
    let request = Request {
        snapshot: &encode_snapshot(&original, Timestamp::from_millis(1)).unwrap(),
        seed,
        single_node: single_node.map(BrokerId::new),
    };
    Founding::new(&request).unwrap()
}

fn founding(single_node: Option<i32>) -> Founding {
    founding_on(original_records(), "seed", single_node)
}

fn orders(founding: &Founding) -> &PartitionImage {
    founding
        .image()
        .topics
        .partition("orders", PartitionIndex::new(0))
        .unwrap()
}

fn ids<const N: usize>(numbers: [i32; N]) -> [BrokerId; N] {
    numbers.map(BrokerId::new)
}

fn settings(founding: &Founding) -> Vec<String> {
    let configs = founding.image().configs.iter();
    let lines = configs.flat_map(|(resource, values)| {
        values
            .iter()
            .map(move |(key, value)| format!("{} {key}={value}", resource.name))
    });
    lines.collect()
}

#[test]
fn a_snapshot_in_memory_has_the_whole_image() {
    let original = image::replayed(original_records()).unwrap();
    assert_eq!(founding(None).original, original);
}

#[test]
fn every_replica_of_the_target_may_lead_in_a_later_epoch() {
    let founding = founding(None);
    let partition = orders(&founding);
    let expected = PartitionImage {
        replicas: ids([4, 2, 3]).to_vec(),
        directories: ids([4, 2, 3]).map(|id| founding.directory_of(id)).to_vec(),
        eligible_leader_replicas: ids([4, 2, 3]).to_vec(),
        leader_epoch: LeaderEpoch::new(1005),
        partition_epoch: partition.partition_epoch,
        ..PartitionImage::default()
    };
    assert_eq!(*partition, expected);

    let image = founding.image();
    assert_eq!(image.next_producer_id, Some(1_000_003_000));
    assert_eq!((image.epoch.get(), image.end_offset.get()), (1003, 41));
    assert!(image.cluster.brokers.values().all(|broker| broker.fenced));
}

#[test]
fn without_eligible_replicas_a_broker_that_was_running_is_in_sync() {
    let mut records = original_records();
    let disabled = FeatureLevelRecord {
        name: FeaturesImage::ELIGIBLE_LEADER_REPLICAS.into(),
        feature_level: 0,
        ..FeatureLevelRecord::default()
    };
    records.push(disabled.into());

    let founding = founding_on(records, "seed", None);
    assert_eq!(orders(&founding).in_sync_replicas, ids([4]));
    assert_eq!(orders(&founding).eligible_leader_replicas, []);
}

#[test]
fn no_address_or_throttle_of_the_original_is_left() {
    let founding = founding(None);
    assert!(!format!("{:?}", founding.image()).contains(OLD_HOST));
    assert_eq!(
        settings(&founding),
        [
            &format!("orders {RESTORED_AT_KEY}={RESTORED_AT_PENDING}"),
            "prices cleanup.policy=compact",
            " min.insync.replicas=2",
            "2 num.replica.fetchers=3",
        ]
    );
    assert_eq!(
        founding.dropped_keys(),
        [
            "advertised.listeners",
            "listener.name.inside.ssl.keystore.location",
            "listeners"
        ]
    );
}

#[test]
fn a_single_node_gets_every_partition_and_knows_no_other_broker() {
    for (id, registered) in [(3, &ids([3])[..]), (9, &[])] {
        let founding = founding(Some(id));
        assert_eq!(orders(&founding).replicas, ids([id]));
        assert_eq!(
            Vec::from_iter(founding.image().cluster.brokers.keys().copied()),
            registered
        );
        assert!(!settings(&founding).concat().contains("num.replica.fetchers"));
    }
}

#[test]
fn the_seed_alone_decides_the_mark_and_the_directories() {
    let other = founding_on(original_records(), "another seed", None);
    assert_eq!(founding(None).image(), founding(None).image());
    assert_ne!(other.mark(), founding(None).mark());
    assert_ne!(orders(&other).directories, orders(&founding(None)).directories);
}

#[test]
fn without_a_list_of_voters_the_first_running_controller_founds_the_quorum() {
    let endpoint = VoterEndpoint {
        name: "CONTROLLER".into(),
        host: "copy.example".into(),
        port: 9093,
    };
    let seat = |founding: Founding, id, names_other_controllers| {
        founding.seat_of(LocalNode {
            id: BrokerId::new(id),
            endpoints: vec![endpoint.clone()],
            listed_voters: Vec::new(),
            names_other_controllers,
        })
    };

    assert!(matches!(seat(founding(None), 2, true), Ok(Seat::Voter(voters)) if voters.len() == 1));
    assert!(matches!(seat(founding(None), 1, true), Ok(Seat::Joining { founder }) if founder.get() == 2));
    assert!(matches!(seat(founding(None), 1, false), Err(Error::OtherFounder(_))));
    assert!(matches!(seat(founding(Some(1)), 1, false), Ok(Seat::Voter(_))));
}

#[test]
fn a_snapshot_that_is_cut_short_is_refused() {
    let whole = encode_snapshot(&image::replayed(original_records()).unwrap(), Timestamp::from_millis(1)).unwrap();
    for length in [0, 10, whole.len() - 1] {
        let request = Request {
            snapshot: &whole.slice(..length),
            seed: "seed",
            single_node: None,
        };
        assert!(matches!(Founding::new(&request), Err(Error::Snapshot(_))), "{length}");
    }
}
