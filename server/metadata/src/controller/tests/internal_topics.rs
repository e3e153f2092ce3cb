//! Internal topics get their settings at creation and keep their cleanup policy.

use super::configs::{APPEND, DELETE, SET, SUBTRACT, alter};
use super::*;
use crate::controller::configs::config_record;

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
                let value = policy.filter(|_| key == POLICY).map(str::to_owned);
                config_record(&ConfigResource::topic(name), key.clone(), value)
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
