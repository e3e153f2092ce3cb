//! Keys of topics, and the broker keys that give their defaults.

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, double, hours, int, list, long, minutes, same, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    list("cleanup.policy")
        .default("delete")
        .check(Check::EntriesOf(super::CLEANUP_POLICIES))
        .in_effect()
        .synonyms(&[same("log.cleanup.policy")])
        .doc("Whether old segments are deleted, compacted or both. Empty disables cleanup."),
    int("compression.gzip.level")
        .default("-1")
        .check(Check::BetweenOr(1, 9, -1))
        .in_effect()
        .synonyms(&[same("compression.gzip.level")])
        .doc("The compression level when the broker compresses with gzip."),
    int("compression.lz4.level")
        .default("9")
        .between(1, 17)
        .in_effect()
        .synonyms(&[same("compression.lz4.level")])
        .doc("The compression level when the broker compresses with lz4."),
    string("compression.type")
        .default("producer")
        .check(Check::OneOf(super::COMPRESSION_TYPES))
        .in_effect()
        .synonyms(&[same("compression.type")])
        .doc("The compression codec of stored batches. The value 'producer' keeps the codec that the producer used."),
    int("compression.zstd.level")
        .default("3")
        .between(-131_072, 22)
        .in_effect()
        .synonyms(&[same("compression.zstd.level")])
        .doc("The compression level when the broker compresses with zstd."),
    long("delete.retention.ms")
        .default("86400000")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.cleaner.delete.retention.ms")])
        .doc("How long tombstones are kept in a compacted log."),
    boolean("errors.deadletterqueue.group.enable")
        .default("false")
        .in_effect()
        .doc("Whether share groups may write their dead letters to this topic."),
    long("file.delete.delay.ms")
        .default("60000")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.segment.delete.delay.ms")])
        .doc("The delay before the files of a deleted segment are removed."),
    long("flush.messages")
        .default("9223372036854775807")
        .at_least(1)
        .in_effect()
        .synonyms(&[same("log.flush.interval.messages")])
        .doc("The number of records after which a log is synced to disk, with millstream.acks.durability=replicated."),
    long("flush.ms")
        .default("9223372036854775807")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")])
        .doc("The time after which a log is synced to disk, with millstream.acks.durability=replicated."),
    list("follower.replication.throttled.replicas")
        .default("")
        .check(Check::ThrottledReplicas)
        .in_effect()
        .doc("The replicas that are throttled as followers, as partition:broker. Use * for all replicas."),
    int("index.interval.bytes")
        .default("4096")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.index.interval.bytes")])
        .doc("The approximate number of log bytes between index entries."),
    int("internal.segment.bytes")
        .internal()
        .doc("The segment size without its lower limit, for tests."),
    list("leader.replication.throttled.replicas")
        .default("")
        .check(Check::ThrottledReplicas)
        .in_effect()
        .doc("The replicas that are throttled as leaders, as partition:broker. Use * for all replicas."),
    long("local.retention.bytes")
        .default("-2")
        .at_least(-2)
        .synonyms(&[same("log.local.retention.bytes")])
        .doc("The bytes kept on local disk per partition with remote storage. -2 uses retention.bytes."),
    long("local.retention.ms")
        .default("-2")
        .at_least(-2)
        .synonyms(&[same("log.local.retention.ms")])
        .doc("How long records are kept on local disk with remote storage. -2 uses retention.ms."),
    long("max.compaction.lag.ms")
        .default("9223372036854775807")
        .at_least(1)
        .in_effect()
        .synonyms(&[same("log.cleaner.max.compaction.lag.ms")])
        .doc("The age at which a record is due for compaction, regardless of the dirty ratio."),
    int("max.decompressed.message.bytes")
        .default("2147483639")
        .between(1, 2_147_483_639)
        .in_effect()
        .synonyms(&[same("max.decompressed.message.bytes")])
        .doc("The maximum size of a record batch after decompression."),
    int("max.message.bytes")
        .default("1048588")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("message.max.bytes")])
        .doc("The maximum size of a record batch after compression."),
    long("message.timestamp.after.max.ms")
        .default("3600000")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.message.timestamp.after.max.ms")])
        .doc("How far a record's timestamp may be ahead of the broker's clock."),
    long("message.timestamp.before.max.ms")
        .default("9223372036854775807")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.message.timestamp.before.max.ms")])
        .doc("How far a record's timestamp may be behind the broker's clock."),
    string("message.timestamp.type")
        .default("CreateTime")
        .check(Check::OneOf(super::TIMESTAMP_TYPES))
        .in_effect()
        .synonyms(&[same("log.message.timestamp.type")])
        .doc("Whether record timestamps are set by the producer (CreateTime) or the broker (LogAppendTime)."),
    double("min.cleanable.dirty.ratio")
        .default("0.5")
        .check(Check::DoubleBetween(0.0, 1.0))
        .in_effect()
        .synonyms(&[same("log.cleaner.min.cleanable.ratio")])
        .doc("The fraction of uncompacted bytes at which a log becomes eligible for compaction."),
    long("min.compaction.lag.ms")
        .default("0")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.cleaner.min.compaction.lag.ms")])
        .doc("The minimum age of a record before it can be compacted."),
    int("min.insync.replicas")
        .default("1")
        .at_least(1)
        .in_effect()
        .synonyms(&[same("min.insync.replicas")])
        .doc("The minimum number of in-sync replicas that a write with acks=all requires."),
    boolean("preallocate")
        .default("false")
        .synonyms(&[same("log.preallocate")])
        .doc("Whether disk space for a segment is allocated when the segment is created."),
    long("remote.copy.lag.bytes")
        .default("-1")
        .at_least(-1)
        .synonyms(&[same("log.remote.copy.lag.bytes")])
        .doc("How many bytes the copy in remote storage may lag behind the end of the log."),
    long("remote.copy.lag.ms")
        .default("0")
        .at_least(-1)
        .synonyms(&[same("log.remote.copy.lag.ms")])
        .doc("How long copying to remote storage may be delayed."),
    boolean("remote.log.copy.disable")
        .default("false")
        .doc("Whether copying to remote storage is stopped."),
    boolean("remote.log.delete.on.disable")
        .default("false")
        .doc("Whether remote segments are deleted when remote storage is disabled."),
    boolean("remote.storage.enable")
        .default("false")
        .doc("Whether old segments are moved to remote storage."),
    long("retention.bytes")
        .default("-1")
        .in_effect()
        .synonyms(&[same("log.retention.bytes")])
        .doc("The partition size above which the oldest segments are deleted. -1 means no limit."),
    long("retention.ms")
        .default("604800000")
        .at_least(-1)
        .in_effect()
        .synonyms(&[
            same("log.retention.ms"),
            minutes("log.retention.minutes"),
            hours("log.retention.hours"),
        ])
        .doc("How long records are kept. -1 means no limit."),
    int("segment.bytes")
        .default("1073741824")
        .at_least(1_048_576)
        .in_effect()
        .synonyms(&[same("log.segment.bytes")])
        .doc("The size at which the active segment is rolled."),
    int("segment.index.bytes")
        .default("10485760")
        .at_least(4)
        .in_effect()
        .synonyms(&[same("log.index.size.max.bytes")])
        .doc("The maximum size of a segment's offset index."),
    long("segment.jitter.ms")
        .default("0")
        .at_least(0)
        .in_effect()
        .synonyms(&[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")])
        .doc("The maximum random jitter subtracted from segment.ms."),
    long("segment.ms")
        .default("604800000")
        .at_least(1)
        .in_effect()
        .synonyms(&[same("log.roll.ms"), hours("log.roll.hours")])
        .doc("The age at which the active segment is rolled, even if it is not full."),
    boolean("unclean.leader.election.enable")
        .default("false")
        .in_effect()
        .synonyms(&[same("unclean.leader.election.enable")])
        .doc(
            "Whether an out-of-sync replica can become leader when no other replica is available. This can lose \
             records.",
        ),
];
