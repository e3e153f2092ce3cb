//! The keys that Apache Kafka lacks.
//!
//! Those of schema validation are set on a topic, and those of balancing and backups can change for the whole cluster. The others
//! are local to a node, so they cannot be set dynamically.

use crate::backup::ARCHIVE_RATE_KEY;
use crate::balance::{BALANCE_MODE_KEY, FOUNDING_BALANCE_MODE_KEY};
use crate::check::Check;
use crate::definition::{KeyDefinition, boolean, int, list, long, password, same, string};
use crate::topic_settings::{RESTORE_FROM_KEY, RESTORED_AT_KEY, RESTORED_IDS_KEY};

const BALANCE_MODES: &[&str] = &["off", "heal", "even"];
const DURABILITIES: &[&str] = &["fsync", "replicated"];
const SCHEMA_VALIDATIONS: &[&str] = &["none", "payload"];
const SUBJECT_NAME_STRATEGIES: &[&str] = &[
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];
const VALIDATIONS: &[&str] = &["batch", "records"];

pub(super) const BROKER_KEYS: &[KeyDefinition] = &[
    string("millstream.acks.durability")
        .default("fsync")
        .check(Check::OneOf(DURABILITIES))
        .high()
        .in_effect()
        .doc(
            "When a record is acknowledged: after every in-sync replica has synced it to disk (fsync), or has it in \
             memory (replicated).",
        ),
    string("millstream.archive.access.key.id")
        .in_effect()
        .doc("The id of the access key for the archive's bucket."),
    long(ARCHIVE_RATE_KEY)
        .default("104857600")
        .at_least(1024)
        .cluster_wide()
        .in_effect()
        .doc("The rate at which each broker uploads to the archive."),
    string("millstream.archive.credentials")
        .in_effect()
        .doc("Where the credentials for the archive's bucket come from: its keys (static, the default), or a role (web_identity)."),
    string("millstream.archive.endpoint")
        .in_effect()
        .doc("The address of the S3 server that has the archive, such as https://s3.eu-west-1.amazonaws.com."),
    string("millstream.archive.region")
        .in_effect()
        .doc("The region of the archive's bucket. The default is us-east-1."),
    string("millstream.archive.role.arn")
        .in_effect()
        .doc("The role that the broker assumes with web_identity."),
    password("millstream.archive.secret.access.key")
        .in_effect()
        .doc("The secret of the access key for the archive's bucket."),
    password("millstream.archive.session.token")
        .in_effect()
        .doc("The token that belongs to a temporary access key."),
    string("millstream.archive.ssl.truststore.location")
        .in_effect()
        .doc("The certificates that sign that of the S3 server. The default is those of the system."),
    password("millstream.archive.ssl.truststore.password")
        .in_effect()
        .doc("The password of millstream.archive.ssl.truststore.location."),
    string("millstream.archive.sts.endpoint")
        .in_effect()
        .doc("The service that exchanges the token of web_identity for credentials, such as https://sts.amazonaws.com."),
    string("millstream.archive.url").high().in_effect().doc(
        "Where backups go: s3://BUCKET/FOLDER, or file:///PATH for a directory that all brokers share. Set the same value on \
         every broker.",
    ),
    string("millstream.archive.web.identity.token.file")
        .in_effect()
        .doc("The file with the token for web_identity, such as that of a Kubernetes service account."),
    string("millstream.authorizer.mode")
        .default("enforce")
        .check(Check::OneOf(&["enforce", "audit"]))
        .in_effect()
        .doc("What the authorizer does with a request that the ACLs do not allow: refuse it (enforce), or record and allow it (audit)."),
    boolean("millstream.backup.enable")
        .default("true")
        .cluster_wide()
        .in_effect()
        .doc("Whether a cluster with millstream.archive.url takes backup points. With false, it only reads its archive."),
    long("millstream.backup.interval.ms")
        .default("300000")
        .at_least(100)
        .cluster_wide()
        .in_effect()
        .doc("The time between two backup points."),
    long("millstream.backup.retention.ms")
        .default("604800000")
        .at_least(1000)
        .cluster_wide()
        .in_effect()
        .doc("How long backup points are kept. The newest complete one is always kept."),
    long("millstream.backup.sweep.interval.ms")
        .default("3600000")
        .at_least(1000)
        .cluster_wide()
        .in_effect()
        .internal()
        .doc("The time between two sweeps of the archive, and between the older points that are kept. An upload may take half of it."),
    long("millstream.balance.bytes.per.second")
        .default("52428800")
        .at_least(1024)
        .cluster_wide()
        .in_effect()
        .doc("The rate at which each broker sends and receives new replicas while the cluster heals or evens out."),
    long("millstream.balance.dead.after.ms")
        .default("1800000")
        .at_least(1000)
        .cluster_wide()
        .in_effect()
        .doc("How long a broker must be down before its replicas are replaced."),
    string(FOUNDING_BALANCE_MODE_KEY)
        .check(Check::OneOf(BALANCE_MODES))
        .cluster_wide()
        .in_effect()
        .internal()
        .doc("The default of millstream.balance.mode. A new cluster sets it by itself."),
    int("millstream.balance.max.disk.percent")
        .default("80")
        .between(1, 100)
        .cluster_wide()
        .in_effect()
        .doc("Healing and balancing move no replica to a broker whose fullest disk would then be fuller than this."),
    int("millstream.balance.max.moves")
        .default("4")
        .between(1, 1000)
        .cluster_wide()
        .in_effect()
        .doc("How many replicas the cluster copies at a time when it heals or evens out by itself."),
    string(BALANCE_MODE_KEY)
        .default("off")
        .check(Check::OneOf(BALANCE_MODES))
        .high()
        .cluster_wide()
        .in_effect()
        .doc(
            "Which replicas move by themselves: none (off), those of dead brokers (heal), or also those that make the cluster \
             even (even). The default is heal in a cluster that release 0.4.0 or later has founded, and off in others.",
        ),
    boolean("millstream.balance.throttled")
        .default("false")
        .cluster_wide()
        .in_effect()
        .internal()
        .doc(
            "Whether millstream.balance.bytes.per.second applies now, to all moves without a throttle of their own. The \
             cluster sets and removes it by itself.",
        ),
    password("millstream.bootstrap.scram").in_effect().doc(
        "The first users of a new cluster, such as SCRAM-SHA-512=[name=admin,password=SECRET]. Separate users with a \
         semicolon. It applies only when the cluster is founded.",
    ),
    string("millstream.cluster.id").high().in_effect().doc(
        "The id of the cluster that this node founds or joins. Set the same value on every node. A single node \
         generates one if it is not set.",
    ),
    string("millstream.connections.file").in_effect().doc(
        "A properties file that defines the outside systems of sinks and sources, with their secrets. The node reads it again \
         every 10 seconds.",
    ),
    boolean("millstream.http.access.log")
        .default("false")
        .in_effect()
        .doc("Whether each HTTP request is logged with its id, client address, path, status and duration."),
    list("millstream.http.allowed.hosts")
        .default("")
        .check(Check::Entries)
        .in_effect()
        .doc(
            "Additional host names accepted in the Host and Origin headers of HTTP requests: name, name:port, *.suffix \
             or *. IP addresses, localhost, the machine's name and advertised names are always accepted as Host.",
        ),
    string("millstream.http.authentication")
        .check(Check::OneOf(&["none", "optional", "required"]))
        .in_effect()
        .doc(
            "Whether HTTP callers log in: none, optional or required. The default is required if the node has an \
             authorizer, a SASL listener or required client certificates, and none otherwise.",
        ),
    int("millstream.http.connections.max")
        .at_least(8)
        .in_effect()
        .doc(
            "The most HTTP connections that a node serves at once. The default is one for each 64 KiB of the memory budget, up to \
             half of the open file limit.",
        ),
    long("millstream.http.connections.max.idle.ms")
        .default("180000")
        .at_least(-1)
        .in_effect()
        .doc(
            "How long an HTTP connection may be idle between requests; -1 or 0 for no limit. Set it higher than the idle \
             timeout of your load balancer.",
        ),
    list("millstream.http.cors.allowed.origins")
        .default("")
        .check(Check::Entries)
        .in_effect()
        .doc(
            "Origins whose web pages may call the whole HTTP API, such as https://app.example.com. * allows every page \
             that a browser with access to this node opens.",
        ),
    list("millstream.http.listeners")
        .default("http://127.0.0.1:8080")
        .check(Check::Entries)
        .high()
        .in_effect()
        .doc("The addresses of the HTTP API, as http://host:port or https://host:port. Empty disables the HTTP API."),
    boolean("millstream.http.metrics.public")
        .default("false")
        .in_effect()
        .doc("Whether /metrics needs neither a login nor a right."),
    string("millstream.http.oidc.client.id").in_effect().doc(
        "The web UI's client id at the identity provider of sasl.oauthbearer.expected.issuer. It turns single sign-on on.",
    ),
    password("millstream.http.oidc.client.secret")
        .in_effect()
        .doc("The secret of that client. A public client has none."),
    list("millstream.http.trusted.proxies")
        .default("")
        .check(Check::Entries)
        .in_effect()
        .doc("The addresses or CIDR blocks of proxies whose X-Forwarded-For header gives the caller's address for ACLs."),
    long("millstream.log.reserve.bytes")
        .default("33554432")
        .at_least(0)
        .in_effect()
        .doc(
            "The space reserved in each log directory so that deletion, checkpoints and restarts work on a full \
             disk. Limited to 1/16 of the disk. 0 disables the reserve.",
        ),
    long("millstream.log.scrub.bytes.per.second")
        .default("4194304")
        .at_least(0)
        .in_effect()
        .doc("The rate at which logs are scanned for corruption in the background. 0 disables the scan."),
    long("millstream.memory.bytes")
        .at_least(67_108_864)
        .in_effect()
        .doc(
            "The memory for requests, responses, caches, lookup tables and plugins. The default is half of the container's limit, \
             or else of the machine's memory.",
        ),
    string("millstream.open.listeners")
        .default("warn")
        .check(Check::OneOf(&["warn", "allow", "refuse"]))
        .in_effect()
        .doc("What a node does if a listener beyond loopback admits callers without a login: warn, allow, or refuse to start."),
    long("millstream.plugin.call.time.max.ms")
        .default("5000")
        .at_least(100)
        .in_effect()
        .doc("The most CPU time for one call that a processor or a step may set for its module."),
    long("millstream.plugin.memory.max.bytes")
        .default("536870912")
        .at_least(67_108_864)
        .in_effect()
        .doc("The most memory in each task that a processor or a step may set for its module."),
    string("millstream.produce.validation")
        .default("records")
        .check(Check::OneOf(VALIDATIONS))
        .in_effect()
        .doc("How produced batches are validated: header and checksum only (batch), or every record (records)."),
    list("millstream.webhook.listeners").default("").check(Check::Entries).in_effect().doc(
        "Further addresses that serve only the webhooks of sources, as http://host:port or https://host:port. They can be public \
         while the HTTP API is not.",
    ),
];

/// Topic keys that Apache Kafka does not have. A description of a topic lists them only where they are set.
pub(super) const TOPIC_KEYS: &[KeyDefinition] = &[
    string("millstream.acks.durability")
        .default("fsync")
        .check(Check::OneOf(DURABILITIES))
        .in_effect()
        .internal()
        .synonyms(&[same("millstream.acks.durability")])
        .doc(
            "When a record is acknowledged: after every in-sync replica has synced it to disk (fsync), or has it in \
             memory (replicated).",
        ),
    string("millstream.produce.validation")
        .default("records")
        .check(Check::OneOf(VALIDATIONS))
        .in_effect()
        .internal()
        .synonyms(&[same("millstream.produce.validation")])
        .doc("How produced batches are validated: header and checksum only (batch), or every record (records)."),
    string(RESTORE_FROM_KEY).in_effect().internal().doc(
        "Fills a new topic from a backup, given as POINT/TOPIC. It needs the right Alter on the cluster. The topic refuses clients \
         until the cluster has removed the key.",
    ),
    long(RESTORED_AT_KEY).at_least(0).in_effect().internal().doc(
        "When the topic was restored, in milliseconds since 1970. retention.ms counts from then for older records. A restore sets it.",
    ),
    list(RESTORED_IDS_KEY).in_effect().internal().doc(
        "The ids that the topic had before it was restored. Readers recognize the copies of earlier redrives by them. A restore sets it.",
    ),
    boolean("confluent.key.schema.validation")
        .default("false")
        .in_effect()
        .internal()
        .doc("Whether each key must name a schema that is registered under its subject."),
    string("confluent.key.subject.name.strategy")
        .default(SUBJECT_NAME_STRATEGIES[0])
        .check(Check::OneOf(SUBJECT_NAME_STRATEGIES))
        .in_effect()
        .internal()
        .doc("How schema validation finds the subject of a key."),
    string("millstream.key.schema.validation")
        .default("none")
        .check(Check::OneOf(SCHEMA_VALIDATIONS))
        .in_effect()
        .internal()
        .doc("With payload, each key must also be valid under the registered schema that it names."),
    boolean("confluent.value.schema.validation")
        .default("false")
        .in_effect()
        .internal()
        .doc("Whether each value must name a schema that is registered under its subject."),
    string("confluent.value.subject.name.strategy")
        .default(SUBJECT_NAME_STRATEGIES[0])
        .check(Check::OneOf(SUBJECT_NAME_STRATEGIES))
        .in_effect()
        .internal()
        .doc("How schema validation finds the subject of a value."),
    string("millstream.value.schema.validation")
        .default("none")
        .check(Check::OneOf(SCHEMA_VALIDATIONS))
        .in_effect()
        .internal()
        .doc("With payload, each value must also be valid under the registered schema that it names."),
];
