//! Broker keys of tiered storage (KIP-405).

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, double, int, long, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    boolean("follower.fetch.last.tiered.offset.enable")
        .default("false")
        .cluster_wide()
        .doc("Whether an empty follower begins at the last offset in remote storage."),
    int("remote.fetch.max.wait.ms")
        .default("500")
        .at_least(1)
        .cluster_wide()
        .doc("How long a Fetch waits for remote storage."),
    long("remote.list.offsets.request.timeout.ms")
        .default("30000")
        .at_least(1)
        .cluster_wide()
        .doc("How long ListOffsets waits for remote storage."),
    long("remote.log.index.file.cache.total.size.bytes")
        .default("1073741824")
        .at_least(1)
        .low()
        .cluster_wide()
        .doc("The disk space for cached remote indexes."),
    long("remote.log.index.file.cache.ttl.ms")
        .default("900000")
        .at_least(-1)
        .low()
        .internal()
        .doc("How long an unused remote index stays in the cache."),
    int("remote.log.manager.copier.thread.pool.size")
        .default("10")
        .at_least(1)
        .cluster_wide()
        .doc("How many threads copy to remote storage."),
    long("remote.log.manager.copy.max.bytes.per.second")
        .default("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .doc("The rate limit for copying to remote storage, in bytes per second."),
    int("remote.log.manager.copy.quota.window.num")
        .default("11")
        .at_least(1)
        .doc("The number of samples kept for the remote copy quota."),
    int("remote.log.manager.copy.quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .doc("The duration of one sample for the remote copy quota."),
    int("remote.log.manager.expiration.thread.pool.size")
        .default("10")
        .at_least(1)
        .cluster_wide()
        .doc("How many threads delete from remote storage."),
    long("remote.log.manager.fetch.max.bytes.per.second")
        .default("9223372036854775807")
        .at_least(1)
        .cluster_wide()
        .doc("The rate limit for reading from remote storage, in bytes per second."),
    int("remote.log.manager.fetch.quota.window.num")
        .default("11")
        .at_least(1)
        .doc("The number of samples kept for the remote fetch quota."),
    int("remote.log.manager.fetch.quota.window.size.seconds")
        .default("1")
        .at_least(1)
        .doc("The duration of one sample for the remote fetch quota."),
    int("remote.log.manager.follower.thread.pool.size")
        .default("2")
        .at_least(1)
        .cluster_wide()
        .doc("The number of threads for the remote storage tasks of followers."),
    long("remote.log.manager.task.interval.ms")
        .default("30000")
        .at_least(1)
        .low()
        .doc("How often the remote storage tasks of a partition run."),
    long("remote.log.manager.task.retry.backoff.max.ms")
        .default("30000")
        .at_least(1)
        .low()
        .internal()
        .doc("The maximum delay before a remote storage task is retried."),
    long("remote.log.manager.task.retry.backoff.ms")
        .default("500")
        .at_least(1)
        .low()
        .internal()
        .doc("The initial delay before a remote storage task is retried."),
    double("remote.log.manager.task.retry.jitter")
        .default("0.2")
        .check(Check::DoubleBetween(0.0, 0.5))
        .low()
        .internal()
        .doc("The random jitter in the retry delay of remote storage tasks."),
    int("remote.log.manager.thread.pool.size")
        .default("2")
        .at_least(1)
        .doc("The older setting for the number of remote storage task threads."),
    int("remote.log.metadata.custom.metadata.max.bytes")
        .default("128")
        .at_least(0)
        .low()
        .doc("The maximum size of the custom metadata that remote storage can add to a segment."),
    string("remote.log.metadata.manager.class.name")
        .default("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager")
        .check(Check::NonEmptyText)
        .not_applicable()
        .doc("A Java class that keeps metadata of remote segments."),
    string("remote.log.metadata.manager.class.path")
        .not_applicable()
        .doc("The Java class path of the manager class."),
    string("remote.log.metadata.manager.impl.prefix")
        .default("rlmm.config.")
        .check(Check::NonEmptyText)
        .doc("The prefix of the settings passed to the manager class."),
    string("remote.log.metadata.manager.listener.name")
        .check(Check::NonEmptyText)
        .doc("The listener that the remote log metadata manager uses to connect to brokers."),
    int("remote.log.reader.max.pending.tasks")
        .default("100")
        .at_least(1)
        .doc("The maximum number of queued remote reads."),
    int("remote.log.reader.threads")
        .default("10")
        .at_least(1)
        .cluster_wide()
        .doc("The maximum number of concurrent remote reads."),
    string("remote.log.storage.manager.class.name")
        .check(Check::NonEmptyText)
        .not_applicable()
        .doc("A Java class that stores remote segments."),
    string("remote.log.storage.manager.class.path")
        .not_applicable()
        .doc("The Java class path of the manager class."),
    string("remote.log.storage.manager.impl.prefix")
        .default("rsm.config.")
        .check(Check::NonEmptyText)
        .doc("The prefix of the settings passed to the manager class."),
    boolean("remote.log.storage.system.enable")
        .default("false")
        .doc("Whether topics may keep old segments in remote storage."),
];
