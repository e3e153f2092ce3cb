//! Internal topics get their settings at creation and keep their cleanup policy.

use protocol::messages::alter_partition_request::{AlterPartitionRequest, BrokerState, PartitionData, TopicData};

use super::configs::{APPEND, DELETE, SET, SUBTRACT, alter};
use super::reassignment::reassign;
use super::*;

const POLICY: &str = "cleanup.policy";
const COMPACTED: [(&str, usize); 4] = [
    ("__consumer_offsets", 50),
    ("__transaction_state", 50),
    ("__millstream_plugins", 1),
    ("__millstream_deployments", 1),
];

fn partitions(cluster: &Cluster, name: &str) -> usize {
    cluster.image().topics.by_name(name).unwrap().partitions.len()
}

fn configs(cluster: &Cluster, name: &str) -> Configs {
    cluster.controller.configs_of(&ConfigResource::topic(name))
}

#[test]
fn an_internal_topic_is_compacted_whatever_its_creator_asks_for() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.controller.options.default_partitions = 7;
    cluster.controller.options.default_replication_factor = 3;
    for (name, count) in COMPACTED {
        let asked = [(POLICY, Some("delete")), ("segment.bytes", Some("2000000"))];
        assert_eq!(
            cluster.create(vec![with_configs(topic(name, -1, -1), &asked)]),
            [(ErrorCode::None, None)]
        );
        for (operation, value) in [
            (SET, Some("delete")),
            (APPEND, Some("delete")),
            (SUBTRACT, Some("compact")),
            (DELETE, None),
        ] {
            assert_eq!(
                alter(&mut cluster, (2, name), operation, POLICY, value).0,
                ErrorCode::InvalidConfig
            );
        }
        assert_eq!(
            alter(&mut cluster, (2, name), SET, POLICY, Some("compact")).0,
            ErrorCode::None
        );
        assert_eq!(partitions(&cluster, name), count);
        assert_eq!(configs(&cluster, name)[POLICY], "compact");
        assert_eq!(configs(&cluster, name)["segment.bytes"], "2000000");
    }
}

#[test]
fn activation_repairs_a_stored_cleanup_policy_and_keeps_the_partitions() {
    let mut cluster = Cluster::with_brokers(1);
    for (name, _) in COMPACTED {
        cluster.create(vec![topic(name, 2, 1)]);
        let expected = configs(&cluster, name);
        for policy in [None, Some("delete"), Some("compact,delete")] {
            let stored = |key: &String| {
                let value = policy.filter(|_| key == POLICY).map(Into::into);
                ConfigResource::topic(name).record(key.into(), value)
            };
            cluster.append(Outcome {
                records: expected.keys().map(stored).collect(),
                response: (),
            });
            cluster.append(cluster.controller.activate(&[]));
            assert_eq!((partitions(&cluster, name), &configs(&cluster, name)), (2, &expected));
            assert_eq!(cluster.controller.activate(&[]).records, []);
        }
    }
}

const OFFSETS: &str = "__consumer_offsets";

/// The replicas and preferred leaders of each broker.
fn shares(cluster: &Cluster) -> Vec<(usize, usize)> {
    let brokers = cluster
        .controller
        .usable_brokers(cluster.image().topics.iter().map(AsRef::as_ref));
    brokers.iter().map(|broker| (broker.replicas, broker.leads)).collect()
}

#[test]
fn an_internal_topic_starts_with_a_replica_on_up_to_three_brokers() {
    for (brokers, expected) in [(1, 1), (2, 2), (5, 3)] {
        let mut cluster = Cluster::with_brokers(brokers);
        cluster.create(vec![topic(OFFSETS, -1, -1)]);
        assert_eq!(
            (cluster.partition(OFFSETS, 0).replicas.len(), cluster.maintain()),
            (expected, 0)
        );
    }
}

#[test]
fn an_internal_topic_grows_to_three_replicas_as_brokers_join() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create(vec![topic(OFFSETS, 48, -1)]);
    for (id, changes) in [(1, 48), (2, 48), (3, 0)] {
        assert_eq!(cluster.maintain(), 0);
        cluster.join(id);
        assert_eq!(cluster.maintain(), changes);
    }
    assert_eq!(shares(&cluster), [(48, 16), (48, 16), (48, 16), (0, 0)]);
    assert_eq!(
        cluster.state(OFFSETS, 0),
        "leader Some(0) isr [0] elr [] last [] Recovered epochs 0 2"
    );
}

#[test]
fn an_explicit_replication_factor_is_required_and_not_exceeded() {
    let mut cluster = Cluster::with_brokers(1);
    let configs = &mut cluster.controller.options.static_configs;
    configs.insert("offsets.topic.replication.factor".to_owned(), "2".to_owned());
    assert_eq!(
        cluster.create(vec![topic(OFFSETS, -1, -1)])[0].0,
        ErrorCode::InvalidReplicationFactor
    );
    cluster.join(1);
    cluster.join(2);
    cluster.create(vec![topic(OFFSETS, -1, -1)]);
    assert_eq!(
        (cluster.partition(OFFSETS, 0).replicas.len(), cluster.maintain()),
        (2, 0)
    );
}

#[test]
fn a_drained_broker_gets_no_replicas_until_its_cordon_is_lifted() {
    let mut cluster = Cluster::with_brokers(3);
    cluster.create(vec![topic(OFFSETS, 1, -1)]);
    reassign(&mut cluster, OFFSETS, 0, Some(&[0, 1]));
    assert_eq!(cluster.maintain(), 0);
    alter(&mut cluster, (4, "2"), SET, "cordoned.log.dirs", Some("*"));
    cluster.fail_over();
    cluster.create(vec![topic("t", 6, 2)]);
    assert_eq!((cluster.maintain(), shares(&cluster)[2]), (0, (0, 0)));
    alter(&mut cluster, (4, "2"), DELETE, "cordoned.log.dirs", None);
    assert_eq!(cluster.maintain(), 1);
}

const TRANSACTIONS: &str = "__transaction_state";

fn own_minimum(cluster: &Cluster) -> Option<String> {
    configs(cluster, TRANSACTIONS).remove("min.insync.replicas")
}

/// Reports all replicas of the transaction topic's first partition as in sync.
fn catch_up(cluster: &mut Cluster) {
    let partition = cluster.partition(TRANSACTIONS, 0);
    let states = partition.replicas.iter().map(|id| BrokerState {
        broker_id: id.get(),
        broker_epoch: -1,
        ..Default::default()
    });
    let proposal = PartitionData {
        leader_epoch: partition.leader_epoch.get(),
        partition_epoch: partition.partition_epoch.get(),
        new_isr_with_epochs: states.collect(),
        ..Default::default()
    };
    let leader = partition.leader.unwrap().get();
    let request = AlterPartitionRequest {
        broker_id: leader,
        broker_epoch: cluster.epoch_of(leader),
        topics: vec![TopicData {
            topic_id: cluster.image().topics.by_name(TRANSACTIONS).unwrap().id,
            partitions: vec![proposal],
            ..Default::default()
        }],
        ..Default::default()
    };
    cluster
        .op(|controller, _| controller.alter_partition(&request, 3))
        .unwrap();
    assert!(!cluster.partition(TRANSACTIONS, 0).is_reassigning());
}

#[test]
fn the_transaction_topic_starts_with_its_own_minimum_on_three_brokers_or_on_request() {
    for (brokers, explicit, expected) in [
        (1, None, None),
        (2, None, None),
        (3, None, Some("2")),
        (2, Some("2"), Some("2")),
    ] {
        let mut cluster = Cluster::with_brokers(brokers);
        let key = "transaction.state.log.min.isr".to_owned();
        let static_configs = &mut cluster.controller.options.static_configs;
        static_configs.extend(explicit.map(|value: &str| (key, value.to_owned())));
        cluster.create(vec![topic(TRANSACTIONS, -1, -1)]);
        assert_eq!(cluster.maintain(), 0);
        assert_eq!(own_minimum(&cluster).as_deref(), expected, "{brokers} brokers");
    }
}

#[test]
fn a_grown_transaction_topic_ends_as_if_it_were_created_on_three_brokers() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.create(vec![topic(TRANSACTIONS, 1, -1)]);
    for id in [1, 2] {
        cluster.join(id);
        assert_eq!((cluster.maintain(), cluster.maintain()), (1, 0));
        assert_eq!(own_minimum(&cluster), None, "broker {id} is still copying");
        catch_up(&mut cluster);
    }
    cluster.fail_over();
    assert!(cluster.maintain() > 0);
    assert!(matches!(cluster.log.last(), Some(MetadataRecord::ClearElr(_))));
    let mut three = Cluster::with_brokers(3);
    three.create(vec![topic(TRANSACTIONS, 1, -1)]);
    assert_eq!(configs(&cluster, TRANSACTIONS), configs(&three, TRANSACTIONS));
    alter(&mut cluster, (2, TRANSACTIONS), SET, "min.insync.replicas", Some("1"));
    assert_eq!((cluster.maintain(), own_minimum(&cluster).as_deref()), (0, Some("1")));
}
