//! Broker keys of group coordinators: classic, consumer, share and streams groups, and offsets.

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, class, int, list, long, short, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    boolean("errors.deadletterqueue.auto.create.topics.enable")
        .default("false")
        .cluster_wide()
        .in_effect()
        .doc("Whether dead-letter topics of share groups are created automatically."),
    string("errors.deadletterqueue.topic.name.prefix")
        .default("dlq.")
        .cluster_wide()
        .in_effect()
        .doc("The required prefix of dead-letter topic names."),
    int("group.consumer.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The default interval between assignment updates for consumer groups."),
    boolean("group.consumer.assignor.offload.enable")
        .default("true")
        .cluster_wide()
        .internal()
        .doc("Whether assignments for consumer groups are computed in the background."),
    list("group.consumer.assignors")
        .default("uniform,range")
        .check(Check::SomeEntries)
        .in_effect()
        .doc("The assignors available to consumer groups. The first is the default."),
    int("group.consumer.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .in_effect()
        .doc("The default heartbeat interval for consumer groups."),
    int("group.consumer.max.assignment.interval.ms")
        .default("15000")
        .at_least(0)
        .in_effect()
        .doc("The maximum interval between assignment updates that can be set for a consumer group."),
    int("group.consumer.max.heartbeat.interval.ms")
        .default("15000")
        .at_least(1)
        .in_effect()
        .doc("The maximum heartbeat interval that can be set for a consumer group."),
    int("group.consumer.max.session.timeout.ms")
        .default("60000")
        .at_least(1)
        .in_effect()
        .doc("The maximum session timeout that can be set for a consumer group."),
    int("group.consumer.max.size")
        .default("2147483647")
        .at_least(1)
        .in_effect()
        .doc("The maximum number of members in a consumer group."),
    string("group.consumer.migration.policy")
        .default("bidirectional")
        .check(Check::OneOfIgnoringCase(&[
            "DISABLED",
            "DOWNGRADE",
            "UPGRADE",
            "BIDIRECTIONAL",
        ]))
        .in_effect()
        .doc("Whether groups may change between the classic and the consumer protocol while they run."),
    int("group.consumer.min.assignment.interval.ms")
        .default("0")
        .at_least(0)
        .in_effect()
        .doc("The minimum interval between assignment updates that can be set for a consumer group."),
    int("group.consumer.min.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .in_effect()
        .doc("The minimum heartbeat interval that can be set for a consumer group."),
    int("group.consumer.min.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .in_effect()
        .doc("The minimum session timeout that can be set for a consumer group."),
    int("group.consumer.regex.refresh.interval.ms")
        .default("600000")
        .at_least(10_000)
        .internal()
        .doc("How often subscription patterns are matched against the topics again."),
    int("group.consumer.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .in_effect()
        .doc(
            "The default session timeout for consumer groups. A member that sends no heartbeat for this long is \
             removed.",
        ),
    int("group.coordinator.append.linger.ms")
        .default("-1")
        .at_least(-1)
        .doc("How long the group coordinator waits to batch writes. -1 selects an adaptive wait."),
    int("group.coordinator.background.threads")
        .default("2")
        .at_least(1)
        .high()
        .not_applicable()
        .doc("The number of threads that compute assignments in Kafka."),
    int("group.coordinator.cached.buffer.max.bytes")
        .default("1048588")
        .at_least(524_288)
        .cluster_wide()
        .doc("The largest write buffer that the coordinator keeps for reuse."),
    list("group.coordinator.rebalance.protocols")
        .default("classic,consumer,streams")
        .check(Check::SomeEntriesOf(&["consumer", "classic", "share", "streams"]))
        .in_effect()
        .doc("The enabled group protocols."),
    int("group.coordinator.threads")
        .default("4")
        .at_least(1)
        .high()
        .not_applicable()
        .doc("The number of group coordinator threads in Kafka."),
    int("group.initial.rebalance.delay.ms")
        .default("3000")
        .in_effect()
        .doc("How long a new classic group waits for more members before its first rebalance."),
    int("group.max.session.timeout.ms")
        .default("1800000")
        .in_effect()
        .doc("The maximum session timeout that a member of a classic group can request."),
    int("group.max.size")
        .default("2147483647")
        .at_least(1)
        .in_effect()
        .doc("The maximum number of members in a classic group."),
    int("group.min.session.timeout.ms")
        .default("6000")
        .in_effect()
        .doc("The minimum session timeout that a member of a classic group can request."),
    int("group.share.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .cluster_wide()
        .in_effect()
        .doc("The default interval between assignment updates for share groups."),
    boolean("group.share.assignor.offload.enable")
        .default("true")
        .cluster_wide()
        .internal()
        .doc("Whether assignments for share groups are computed in the background."),
    list("group.share.assignors")
        .default("simple")
        .check(Check::SomeEntries)
        .in_effect()
        .doc("The assignors available to share groups."),
    int("group.share.delivery.count.limit")
        .default("5")
        .between(2, 10)
        .in_effect()
        .doc("The default limit on delivery attempts per record for share groups."),
    string("group.share.dlq.manager.class.name")
        .default("org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager")
        .internal()
        .not_applicable()
        .doc("A Java class that writes dead letters."),
    int("group.share.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .in_effect()
        .doc("The default heartbeat interval for share groups."),
    int("group.share.initialize.retry.interval.ms")
        .default("30000")
        .at_least(1)
        .low()
        .internal()
        .doc("The delay before the initialization of share group state is retried."),
    int("group.share.max.assignment.interval.ms")
        .default("15000")
        .at_least(0)
        .in_effect()
        .doc("The maximum interval between assignment updates that can be set for a share group."),
    int("group.share.max.delivery.count.limit")
        .default("10")
        .between(5, 25)
        .in_effect()
        .doc("The maximum limit on delivery attempts per record that can be set for a share group."),
    int("group.share.max.heartbeat.interval.ms")
        .default("15000")
        .at_least(1)
        .in_effect()
        .doc("The maximum heartbeat interval that can be set for a share group."),
    int("group.share.max.partition.max.record.locks")
        .default("4000")
        .between(2000, 10_000)
        .in_effect()
        .doc("The maximum limit on locked records per partition that can be set for a share group."),
    int("group.share.max.record.lock.duration.ms")
        .default("60000")
        .between(30_000, 3_600_000)
        .in_effect()
        .doc("The maximum record lock duration that can be set for a share group."),
    int("group.share.max.session.timeout.ms")
        .default("60000")
        .at_least(1)
        .in_effect()
        .doc("The maximum session timeout that can be set for a share group."),
    int("group.share.max.share.sessions")
        .default("2000")
        .at_least(1)
        .in_effect()
        .doc("The maximum number of share sessions on a broker."),
    int("group.share.max.size")
        .default("200")
        .between(1, 1000)
        .in_effect()
        .doc("The maximum number of members in a share group."),
    int("group.share.min.assignment.interval.ms")
        .default("0")
        .at_least(0)
        .in_effect()
        .doc("The minimum interval between assignment updates that can be set for a share group."),
    int("group.share.min.delivery.count.limit")
        .default("2")
        .between(2, 5)
        .in_effect()
        .doc("The minimum limit on delivery attempts per record that can be set for a share group."),
    int("group.share.min.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .in_effect()
        .doc("The minimum heartbeat interval that can be set for a share group."),
    int("group.share.min.partition.max.record.locks")
        .default("100")
        .between(100, 2000)
        .in_effect()
        .doc("The minimum limit on locked records per partition that can be set for a share group."),
    int("group.share.min.record.lock.duration.ms")
        .default("15000")
        .between(1000, 30_000)
        .in_effect()
        .doc("The minimum record lock duration that can be set for a share group."),
    int("group.share.min.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .in_effect()
        .doc("The minimum session timeout that can be set for a share group."),
    int("group.share.partition.max.record.locks")
        .default("2000")
        .between(100, 10_000)
        .in_effect()
        .doc("The default limit on locked records per partition for share groups."),
    string("group.share.persister.class.name")
        .default("org.apache.kafka.server.share.persister.DefaultStatePersister")
        .internal()
        .not_applicable()
        .doc("A Java class that keeps share group state."),
    int("group.share.record.lock.duration.ms")
        .default("30000")
        .between(1000, 3_600_000)
        .in_effect()
        .doc("The default record lock duration for share groups."),
    int("group.share.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .in_effect()
        .doc(
            "The default session timeout for share groups. A member that sends no heartbeat for this long is removed.",
        ),
    long("group.streams.acceptable.recovery.lag")
        .default("10000")
        .at_least(0)
        .internal()
        .doc("The maximum lag at which a client still counts as caught up."),
    int("group.streams.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .cluster_wide()
        .doc("The default interval between assignment updates for streams groups."),
    boolean("group.streams.assignor.offload.enable")
        .default("true")
        .cluster_wide()
        .internal()
        .doc("Whether assignments for streams groups are computed in the background."),
    list("group.streams.assignors")
        .default("sticky")
        .check(Check::SomeEntries)
        .doc("The assignors available to streams groups. The first is the default."),
    int("group.streams.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .doc("The default heartbeat interval for streams groups."),
    int("group.streams.initial.rebalance.delay.ms")
        .default("3000")
        .at_least(0)
        .doc("How long a new streams group waits for more members before its first rebalance."),
    int("group.streams.max.assignment.interval.ms")
        .default("15000")
        .at_least(0)
        .doc("The maximum interval between assignment updates that can be set for a streams group."),
    int("group.streams.max.heartbeat.interval.ms")
        .default("15000")
        .at_least(1)
        .doc("The maximum heartbeat interval that can be set for a streams group."),
    int("group.streams.max.session.timeout.ms")
        .default("60000")
        .at_least(1)
        .doc("The maximum session timeout that can be set for a streams group."),
    int("group.streams.max.size")
        .default("2147483647")
        .at_least(1)
        .doc("The maximum number of members in a streams group."),
    int("group.streams.max.standby.replicas")
        .default("2")
        .at_least(0)
        .doc("The maximum number of standby replicas that can be set for a streams group."),
    int("group.streams.max.warmup.replicas")
        .default("20")
        .at_least(0)
        .internal()
        .doc("The maximum number of warmup replicas that can be set for a streams group."),
    int("group.streams.min.assignment.interval.ms")
        .default("0")
        .at_least(0)
        .doc("The minimum interval between assignment updates that can be set for a streams group."),
    int("group.streams.min.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .doc("The minimum heartbeat interval that can be set for a streams group."),
    int("group.streams.min.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .doc("The minimum session timeout that can be set for a streams group."),
    int("group.streams.min.task.offset.interval.ms")
        .default("15000")
        .at_least(1)
        .internal()
        .doc("The minimum task offset reporting interval that can be set for a streams group."),
    int("group.streams.num.standby.replicas")
        .default("0")
        .at_least(0)
        .doc("The number of standby replicas per task."),
    int("group.streams.num.warmup.replicas")
        .default("2")
        .at_least(0)
        .internal()
        .doc("The maximum number of warmup replicas at one time."),
    list("group.streams.rack.aware.assignment.tags")
        .default("")
        .check(Check::Entries)
        .low()
        .doc("The client tags used to spread standby replicas."),
    int("group.streams.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .doc(
            "The default session timeout for streams groups. A member that sends no heartbeat for this long is \
             removed.",
        ),
    int("group.streams.task.offset.interval.ms")
        .default("60000")
        .at_least(1)
        .internal()
        .doc("How often clients report the offsets of warmup tasks."),
    class("group.streams.topology.description.plugin.class")
        .not_applicable()
        .doc("A Java class that receives topology descriptions."),
    int("offset.metadata.max.bytes")
        .default("4096")
        .high()
        .in_effect()
        .doc("The maximum size of the metadata committed with an offset."),
    int("offsets.commit.timeout.ms")
        .default("5000")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How long an offset commit waits for the replicas."),
    int("offsets.load.buffer.size")
        .default("5242880")
        .at_least(1)
        .high()
        .doc("The read buffer size for loading the offsets topic."),
    long("offsets.retention.check.interval.ms")
        .default("600000")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How often the coordinator checks for expired offsets."),
    int("offsets.retention.minutes")
        .default("10080")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How long offsets of an empty group are kept."),
    int("offsets.topic.compression.codec")
        .default("0")
        .high()
        .doc("The compression codec of the offsets topic."),
    int("offsets.topic.num.partitions")
        .default("50")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The partition count of the offsets topic."),
    short("offsets.topic.replication.factor")
        .default("3")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The replication factor of the offsets topic."),
    int("offsets.topic.segment.bytes")
        .default("104857600")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The segment size of the offsets topic."),
    int("share.coordinator.append.linger.ms")
        .default("-1")
        .at_least(-1)
        .doc("How long the share coordinator waits to batch writes. -1 selects an adaptive wait."),
    int("share.coordinator.cached.buffer.max.bytes")
        .default("1048588")
        .at_least(524_288)
        .cluster_wide()
        .doc("The largest write buffer that the share coordinator keeps for reuse."),
    int("share.coordinator.cold.partition.snapshot.interval.ms")
        .default("300000")
        .at_least(1)
        .low()
        .internal()
        .doc("The time after which an idle share partition gets a snapshot."),
    int("share.coordinator.load.buffer.size")
        .default("5242880")
        .at_least(1)
        .high()
        .doc("The read buffer size for loading the share state topic."),
    int("share.coordinator.snapshot.update.records.per.snapshot")
        .default("500")
        .between(0, 500)
        .in_effect()
        .doc("The number of update records between snapshots."),
    int("share.coordinator.state.topic.compression.codec")
        .default("0")
        .high()
        .doc("The compression codec of the share state topic."),
    short("share.coordinator.state.topic.min.isr")
        .default("2")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The min.insync.replicas of the share state topic."),
    int("share.coordinator.state.topic.num.partitions")
        .default("50")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The partition count of the share state topic."),
    int("share.coordinator.state.topic.prune.interval.ms")
        .default("300000")
        .at_least(1)
        .low()
        .internal()
        .doc("How often the share state topic is pruned."),
    short("share.coordinator.state.topic.replication.factor")
        .default("3")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The replication factor of the share state topic."),
    int("share.coordinator.state.topic.segment.bytes")
        .default("104857600")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The segment size of the share state topic."),
    int("share.coordinator.threads")
        .default("1")
        .at_least(1)
        .not_applicable()
        .doc("The number of share coordinator threads in Kafka."),
    int("share.coordinator.write.timeout.ms")
        .default("5000")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How long a write of the share coordinator waits for the replicas."),
];
