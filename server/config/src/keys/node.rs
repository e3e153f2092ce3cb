//! Broker keys of the node itself: roles, controller quorum, metadata log, metrics, policies.

use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, class, int, list, long, string};

pub(super) const KEYS: &[KeyDefinition] = &[
    class("alter.config.policy.class.name")
        .low()
        .not_applicable()
        .doc("A Java class that validates configuration changes."),
    boolean("auto.create.topics.enable")
        .default("true")
        .high()
        .in_effect()
        .doc("Whether a missing topic is created when a client requests its metadata."),
    int("background.threads")
        .default("10")
        .at_least(1)
        .high()
        .cluster_wide()
        .not_applicable()
        .doc("The number of threads for background tasks in Kafka."),
    int("broker.heartbeat.interval.ms")
        .default("2000")
        .in_effect()
        .doc("How often a broker sends a heartbeat to the controller."),
    int("broker.id")
        .default("-1")
        .high()
        .in_effect()
        .doc("The older name of node.id."),
    string("broker.rack")
        .in_effect()
        .doc("The broker's rack, used for rack-aware replica placement and fetching."),
    int("broker.session.timeout.ms")
        .default("9000")
        .in_effect()
        .doc("How long the controller waits for a heartbeat before it fences a broker."),
    list("config.providers")
        .default("")
        .check(Check::Entries)
        .low()
        .cluster_wide()
        .in_effect()
        .doc("The providers that resolve placeholders in the static configuration: env, file and directory."),
    boolean("controlled.shutdown.enable")
        .default("true")
        .in_effect()
        .doc("Whether a broker transfers partition leadership before it shuts down."),
    list("controller.listener.names")
        .required()
        .check(Check::SomeEntries)
        .high()
        .in_effect()
        .doc("The names of the controller listeners. Brokers connect to the first one."),
    long("controller.performance.always.log.threshold.ms")
        .default("2000")
        .at_least(0)
        .internal()
        .doc("Controller events longer than this are always logged."),
    long("controller.performance.sample.period.ms")
        .default("60000")
        .at_least(100)
        .internal()
        .doc("How often controller event statistics are reported."),
    int("controller.quorum.append.linger.ms")
        .default("25")
        .at_least(0)
        .doc("How long the active controller batches writes before it syncs them."),
    boolean("controller.quorum.auto.join.enable")
        .default("false")
        .low()
        .in_effect()
        .doc("Whether a controller adds itself to the voters."),
    list("controller.quorum.bootstrap.servers")
        .default("")
        .check(Check::BootstrapServers)
        .high()
        .in_effect()
        .doc("The addresses used to discover the controller quorum, as host:port."),
    int("controller.quorum.election.backoff.max.ms")
        .default("1000")
        .at_least(0)
        .high()
        .in_effect()
        .doc("The maximum delay before a failed election is retried."),
    int("controller.quorum.election.timeout.ms")
        .default("1000")
        .at_least(0)
        .high()
        .in_effect()
        .doc("How long a candidate waits for votes."),
    int("controller.quorum.fetch.max.bytes")
        .default("1048576")
        .at_least(1)
        .low()
        .in_effect()
        .doc("The maximum number of metadata log bytes in one fetch."),
    int("controller.quorum.fetch.snapshot.max.bytes")
        .default("1048576")
        .at_least(1)
        .low()
        .in_effect()
        .doc("The maximum number of snapshot bytes in one fetch."),
    int("controller.quorum.fetch.timeout.ms")
        .default("2000")
        .at_least(0)
        .high()
        .in_effect()
        .doc("How long a voter waits for a response from the leader before it starts an election."),
    int("controller.quorum.request.timeout.ms")
        .default("2000")
        .at_least(0)
        .in_effect()
        .doc("The timeout for requests within the controller quorum."),
    int("controller.quorum.retry.backoff.ms")
        .default("20")
        .at_least(0)
        .low()
        .in_effect()
        .doc("The delay before a failed request within the controller quorum is retried."),
    list("controller.quorum.voters")
        .default("")
        .check(Check::Voters)
        .high()
        .in_effect()
        .doc(
            "The controllers that found a new cluster together, as id@host:port. Other nodes use them to discover the \
             quorum.",
        ),
    int("controller.socket.timeout.ms")
        .default("30000")
        .doc("The timeout for requests from the controller to a broker."),
    list("cordoned.log.dirs")
        .default("")
        .check(Check::Entries)
        .per_broker()
        .doc("The log directories that receive no new replicas. Use * for all directories."),
    class("create.topic.policy.class.name")
        .low()
        .not_applicable()
        .doc("A Java class that validates new topics."),
    int("default.replication.factor")
        .default("1")
        .in_effect()
        .doc("The replication factor of topics that are created without one."),
    boolean("delete.topic.enable")
        .default("true")
        .high()
        .in_effect()
        .doc("Whether topics can be deleted."),
    int("initial.broker.registration.timeout.ms")
        .default("60000")
        .in_effect()
        .doc("How long a starting broker tries to register before it gives up."),
    long("internal.metadata.delete.delay.millis")
        .default("60000")
        .low()
        .internal()
        .doc("The delay before deleted metadata log files are removed."),
    int("internal.metadata.log.segment.bytes")
        .low()
        .internal()
        .doc("The size of a metadata log segment, for tests."),
    int("internal.metadata.max.batch.size.in.bytes")
        .default("8388608")
        .low()
        .internal()
        .doc("The largest batch of the metadata log, for tests."),
    int("kafka.metrics.polling.interval.secs")
        .default("10")
        .at_least(1)
        .low()
        .not_applicable()
        .doc("The polling interval of Kafka's metrics reporters."),
    list("kafka.metrics.reporters")
        .default("")
        .check(Check::Entries)
        .low()
        .not_applicable()
        .doc("Java classes that report metrics."),
    string("metadata.log.dir")
        .high()
        .in_effect()
        .doc("The directory of the metadata log. Defaults to the first log directory."),
    long("metadata.log.max.record.bytes.between.snapshots")
        .default("20971520")
        .at_least(1)
        .high()
        .in_effect()
        .doc("The number of metadata log bytes after which a new snapshot is written."),
    long("metadata.log.max.snapshot.interval.ms")
        .default("3600000")
        .at_least(0)
        .high()
        .in_effect()
        .doc("The time after which a new metadata snapshot is written. 0 disables time-based snapshots."),
    int("metadata.log.segment.bytes")
        .default("1073741824")
        .at_least(8_388_608)
        .high()
        .in_effect()
        .doc("The size of a metadata log segment."),
    long("metadata.log.segment.ms")
        .default("604800000")
        .high()
        .in_effect()
        .doc("The age at which the active metadata log segment is rolled."),
    int("metadata.max.idle.interval.ms")
        .default("500")
        .at_least(0)
        .low()
        .in_effect()
        .doc("How often an idle controller writes a no-op record. 0 disables these records."),
    long("metadata.max.retention.bytes")
        .default("104857600")
        .high()
        .in_effect()
        .doc("The total size above which old metadata segments and snapshots are deleted."),
    long("metadata.max.retention.ms")
        .default("604800000")
        .high()
        .in_effect()
        .doc("The age at which old metadata segments and snapshots are deleted."),
    list("metric.reporters")
        .default("org.apache.kafka.common.metrics.JmxReporter")
        .check(Check::Entries)
        .low()
        .cluster_wide()
        .not_applicable()
        .doc("Java classes that report metrics."),
    int("metrics.num.samples")
        .default("2")
        .at_least(1)
        .low()
        .not_applicable()
        .doc("How many samples Kafka's metrics are computed over."),
    string("metrics.recording.level")
        .default("INFO")
        .low()
        .not_applicable()
        .doc("The level of detail of Kafka's metrics."),
    long("metrics.sample.window.ms")
        .default("30000")
        .at_least(1)
        .low()
        .not_applicable()
        .doc("The duration of one sample of Kafka's metrics."),
    int("node.id")
        .required()
        .at_least(0)
        .high()
        .in_effect()
        .doc("The id of this node in the cluster."),
    int("num.partitions")
        .default("1")
        .at_least(1)
        .in_effect()
        .doc("The partition count of topics that are created without one."),
    int("num.recovery.threads.per.data.dir")
        .default("2")
        .at_least(1)
        .high()
        .cluster_wide()
        .in_effect()
        .doc("The number of logs that are opened and recovered in parallel in each log directory."),
    list("process.roles")
        .required()
        .check(Check::SomeEntriesOf(&["broker", "controller"]))
        .high()
        .in_effect()
        .doc("The roles of this node: broker, controller or both."),
    long("server.max.startup.time.ms")
        .default("9223372036854775807")
        .at_least(0)
        .internal()
        .doc("The timeout for node startup."),
    int("telemetry.max.bytes")
        .default("1048576")
        .at_least(1)
        .low()
        .doc("The maximum size of one push of client metrics."),
    boolean("unstable.api.versions.enable")
        .default("false")
        .high()
        .internal()
        .not_applicable()
        .doc("Whether Kafka advertises unstable API versions."),
    boolean("unstable.feature.versions.enable")
        .default("false")
        .high()
        .internal()
        .not_applicable()
        .doc("Whether Kafka advertises unstable feature levels."),
];
