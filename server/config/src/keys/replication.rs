//! Broker keys of replication and quotas.

use crate::definition::{KeyDefinition, boolean, class, int, long, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    int("alter.log.dirs.replication.quota.window.num")
        .default("11")
        .at_least(1)
        .low()
        .doc("The number of samples kept for the quota on moves between log directories."),
    int("alter.log.dirs.replication.quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .low()
        .doc("The duration of one quota sample."),
    boolean("auto.leader.rebalance.enable")
        .default("true")
        .high()
        .in_effect()
        .doc("Whether leadership returns to preferred replicas automatically."),
    class("client.quota.callback.class")
        .low()
        .not_applicable()
        .doc("A Java class that decides client quotas."),
    int("controller.quota.window.num")
        .default("11")
        .at_least(1)
        .low()
        .doc("The number of samples kept for the controller mutation quota."),
    int("controller.quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .low()
        .doc("The duration of one quota sample."),
    long("follower.replication.throttled.rate")
        .default("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The fetch rate limit of followers for throttled partitions, in bytes per second."),
    long("leader.imbalance.check.interval.seconds")
        .default("300")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How often the controller checks for leaders that are not the preferred replica."),
    long("leader.replication.throttled.rate")
        .default("9223372036854775807")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The send rate limit of leaders for throttled partitions, in bytes per second."),
    int("num.replica.alter.log.dirs.threads")
        .high()
        .doc("How many threads move replicas between log directories."),
    int("num.replica.fetchers")
        .default("1")
        .at_least(1)
        .high()
        .cluster_wide()
        .in_effect()
        .doc("The number of replica fetchers per source broker."),
    int("quota.window.num")
        .default("11")
        .at_least(1)
        .low()
        .doc("The number of samples kept for client quotas."),
    int("quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .low()
        .doc("The duration of one sample for client quotas."),
    long("replica.alter.log.dirs.io.max.bytes.per.second")
        .default("9223372036854775807")
        .at_least(0)
        .in_effect()
        .cluster_wide()
        .doc("The rate limit for moves between log directories, in bytes per second."),
    int("replica.fetch.backoff.ms")
        .default("1000")
        .at_least(0)
        .in_effect()
        .doc("How long a follower waits after a failed fetch."),
    int("replica.fetch.max.bytes")
        .default("1048576")
        .at_least(0)
        .in_effect()
        .doc("The number of bytes that a follower requests per partition."),
    int("replica.fetch.min.bytes")
        .default("1")
        .high()
        .in_effect()
        .doc("The minimum number of bytes that a follower's fetch waits for."),
    int("replica.fetch.response.max.bytes")
        .default("10485760")
        .at_least(0)
        .in_effect()
        .doc("The total number of bytes that a follower requests in one fetch."),
    int("replica.fetch.wait.max.ms")
        .default("500")
        .high()
        .in_effect()
        .doc("The maximum time that a follower's fetch waits for data."),
    long("replica.high.watermark.checkpoint.interval.ms")
        .default("5000")
        .high()
        .in_effect()
        .doc("How often the high watermark checkpoint is written."),
    long("replica.lag.time.max.ms")
        .default("30000")
        .high()
        .in_effect()
        .doc("How long a follower may lag before it is removed from the in-sync replicas."),
    string("replica.selector.class").in_effect().doc(
        "Set to org.apache.kafka.common.replica.RackAwareReplicaSelector to let consumers read from a replica in \
             their rack. Other classes are ignored.",
    ),
    int("replica.socket.receive.buffer.bytes")
        .default("65536")
        .high()
        .doc("The socket receive buffer size of a follower."),
    int("replica.socket.timeout.ms")
        .default("30000")
        .high()
        .in_effect()
        .doc("The timeout for a follower's requests."),
    int("replication.quota.window.num")
        .default("11")
        .at_least(1)
        .low()
        .doc("The number of samples kept for replication quotas."),
    int("replication.quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .low()
        .doc("The duration of one sample for replication quotas."),
    boolean("unclean.leader.election.enable")
        .default("false")
        .high()
        .cluster_wide()
        .in_effect()
        .doc(
            "Whether an out-of-sync replica can become leader when no other replica is available. This can lose \
             records.",
        ),
    long("unclean.leader.election.interval.ms")
        .default("300000")
        .at_least(1)
        .internal()
        .doc("How often leaderless partitions are checked for an unclean leader election."),
];
