//! Broker keys of producers and transactions.

use crate::definition::{KeyDefinition, boolean, int, short};

pub(super) const KEYS: &[KeyDefinition] = &[
    int("add.partitions.to.txn.retry.backoff.max.ms")
        .default("100")
        .at_least(0)
        .high()
        .doc("How long the broker keeps retrying to add a partition to a transaction."),
    int("add.partitions.to.txn.retry.backoff.ms")
        .default("20")
        .at_least(1)
        .high()
        .doc("The delay before the broker retries adding a partition to a transaction."),
    int("producer.id.expiration.check.interval.ms")
        .default("600000")
        .at_least(1)
        .low()
        .internal()
        .doc("How often the broker checks for expired producer ids."),
    int("producer.id.expiration.ms")
        .default("86400000")
        .at_least(1)
        .low()
        .cluster_wide()
        .in_effect()
        .doc("How long the state of a producer without an open transaction is kept after its last write."),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms")
        .default("10000")
        .at_least(1)
        .low()
        .ignored("a transaction is aborted as soon as it times out")
        .doc("How often the coordinator checks for timed-out transactions."),
    int("transaction.max.timeout.ms")
        .default("900000")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The maximum transaction timeout that a producer can request."),
    boolean("transaction.partition.verification.enable")
        .default("true")
        .low()
        .cluster_wide()
        .ignored("transactional writes are always verified")
        .doc("Whether a transactional write is rejected unless its partition was added to the transaction."),
    int("transaction.remove.expired.transaction.cleanup.interval.ms")
        .default("3600000")
        .at_least(1)
        .low()
        .in_effect()
        .doc("How often the coordinator checks for expired transactional ids."),
    int("transaction.state.log.load.buffer.size")
        .default("5242880")
        .at_least(1)
        .high()
        .doc("The read buffer size for loading the transaction topic."),
    int("transaction.state.log.min.isr")
        .default("2")
        .at_least(1)
        .high()
        .in_effect()
        .doc(
            "The min.insync.replicas of the transaction topic. The default applies once the topic has three replicas.",
        ),
    int("transaction.state.log.num.partitions")
        .default("50")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The partition count of the transaction topic."),
    short("transaction.state.log.replication.factor")
        .default("3")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The replication factor of the transaction topic."),
    int("transaction.state.log.segment.bytes")
        .default("104857600")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The segment size of the transaction topic."),
    boolean("transaction.two.phase.commit.enable")
        .default("false")
        .low()
        .ignored("two-phase commit is not supported")
        .doc("Whether transactions can take part in a two-phase commit run by an external coordinator."),
    int("transactional.id.expiration.ms")
        .default("604800000")
        .at_least(1)
        .high()
        .in_effect()
        .doc("How long an unused transactional id is kept."),
];
