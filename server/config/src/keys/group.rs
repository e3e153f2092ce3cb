//! Keys of consumer, share and streams groups (KIP-848, KIP-932, KIP-1071).

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, int, list, long, same, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    int("consumer.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .synonyms(&[same("group.consumer.assignment.interval.ms")])
        .in_effect()
        .doc("The interval between assignment updates for this consumer group."),
    boolean("consumer.assignor.offload.enable")
        .default("true")
        .internal()
        .synonyms(&[same("group.consumer.assignor.offload.enable")])
        .doc("Whether assignments for this group are computed in the background."),
    int("consumer.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .synonyms(&[same("group.consumer.heartbeat.interval.ms")])
        .in_effect()
        .doc("The heartbeat interval for this consumer group."),
    int("consumer.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .synonyms(&[same("group.consumer.session.timeout.ms")])
        .in_effect()
        .doc("The session timeout for this consumer group. A member that sends no heartbeat for this long is removed."),
    boolean("errors.deadletterqueue.copy.record.enable")
        .default("false")
        .in_effect()
        .doc("Whether a dead-letter record includes the original record."),
    string("errors.deadletterqueue.topic.name")
        .default("")
        .in_effect()
        .doc("The dead-letter topic of this share group. Empty disables it."),
    int("share.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .synonyms(&[same("group.share.assignment.interval.ms")])
        .in_effect()
        .doc("The interval between assignment updates for this share group."),
    boolean("share.assignor.offload.enable")
        .default("true")
        .internal()
        .synonyms(&[same("group.share.assignor.offload.enable")])
        .doc("Whether assignments for this group are computed in the background."),
    string("share.auto.offset.reset")
        .default("latest")
        .check(Check::OffsetReset)
        .in_effect()
        .doc("The position at which a new share group starts reading."),
    int("share.delivery.count.limit")
        .default("5")
        .at_least(2)
        .synonyms(&[same("group.share.delivery.count.limit")])
        .in_effect()
        .doc("The limit on delivery attempts per record for this share group."),
    int("share.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .synonyms(&[same("group.share.heartbeat.interval.ms")])
        .in_effect()
        .doc("The heartbeat interval for this share group."),
    string("share.isolation.level")
        .default("read_uncommitted")
        .check(Check::OneOf(&["read_committed", "read_uncommitted"]))
        .in_effect()
        .doc("Whether records of open and aborted transactions are delivered."),
    int("share.partition.max.record.locks")
        .default("2000")
        .at_least(100)
        .synonyms(&[same("group.share.partition.max.record.locks")])
        .in_effect()
        .doc("The limit on locked records per partition for this share group."),
    int("share.record.lock.duration.ms")
        .default("30000")
        .at_least(1000)
        .synonyms(&[same("group.share.record.lock.duration.ms")])
        .in_effect()
        .doc("The record lock duration for this share group."),
    boolean("share.renew.acknowledge.enable")
        .default("true")
        .in_effect()
        .doc("Whether members may extend a record's lock."),
    int("share.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .synonyms(&[same("group.share.session.timeout.ms")])
        .in_effect()
        .doc("The session timeout for this share group. A member that sends no heartbeat for this long is removed."),
    long("streams.acceptable.recovery.lag")
        .default("10000")
        .at_least(0)
        .internal()
        .synonyms(&[same("group.streams.acceptable.recovery.lag")])
        .doc("The maximum lag at which a client still counts as caught up."),
    int("streams.assignment.interval.ms")
        .default("1000")
        .at_least(0)
        .synonyms(&[same("group.streams.assignment.interval.ms")])
        .doc("The interval between assignment updates for this streams group."),
    string("streams.assignor.name")
        .synonyms(&[same("group.streams.assignors")])
        .doc("The task assignor of this group. It must be listed in group.streams.assignors."),
    boolean("streams.assignor.offload.enable")
        .default("true")
        .internal()
        .synonyms(&[same("group.streams.assignor.offload.enable")])
        .doc("Whether assignments for this group are computed in the background."),
    int("streams.heartbeat.interval.ms")
        .default("5000")
        .at_least(1)
        .synonyms(&[same("group.streams.heartbeat.interval.ms")])
        .doc("The heartbeat interval for this streams group."),
    int("streams.initial.rebalance.delay.ms")
        .default("3000")
        .at_least(0)
        .synonyms(&[same("group.streams.initial.rebalance.delay.ms")])
        .doc("How long this group waits for more members before its first rebalance."),
    int("streams.num.standby.replicas")
        .default("0")
        .at_least(0)
        .synonyms(&[same("group.streams.num.standby.replicas")])
        .doc("The number of standby replicas per task."),
    int("streams.num.warmup.replicas")
        .default("2")
        .at_least(0)
        .internal()
        .synonyms(&[same("group.streams.num.warmup.replicas")])
        .doc("The maximum number of warmup replicas at one time."),
    list("streams.rack.aware.assignment.tags")
        .default("")
        .check(Check::Entries)
        .low()
        .synonyms(&[same("group.streams.rack.aware.assignment.tags")])
        .doc("The client tags used to spread standby replicas."),
    int("streams.session.timeout.ms")
        .default("45000")
        .at_least(1)
        .synonyms(&[same("group.streams.session.timeout.ms")])
        .doc("The session timeout for this streams group. A member that sends no heartbeat for this long is removed."),
    int("streams.task.offset.interval.ms")
        .default("60000")
        .at_least(1)
        .internal()
        .synonyms(&[same("group.streams.task.offset.interval.ms")])
        .doc("How often clients report the offsets of warmup tasks."),
];
