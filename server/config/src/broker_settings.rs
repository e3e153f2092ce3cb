//! A node's configuration as typed fields, with one struct per component.

use crate::address::{Address, parse_voter};
use crate::backup::BackupSettings;
use crate::balance::BalanceSettings;
use crate::broker_rules::{self, log_directories};
use crate::error::ConfigError;
use crate::layers::{BrokerConfigs, BrokerValues, Configs};
use crate::listeners::ListenerSettings;
use crate::topic_settings::{self, TopicSettings};
use model::BrokerId;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The only `replica.selector.class` that has an effect.
pub(crate) const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// `process.roles`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeRoles {
    pub broker: bool,
    pub controller: bool,
}

/// A voter of `controller.quorum.voters`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Voter {
    pub id: BrokerId,
    pub address: Address,
}

/// The controller quorum and the metadata log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct QuorumSettings {
    /// The static voters (KIP-595). Empty if the voters are stored in the log (KIP-853).
    pub voters: Vec<Voter>,
    pub bootstrap_servers: Vec<Address>,
    pub election_timeout: Duration,
    pub election_backoff_max: Duration,
    pub fetch_timeout: Duration,
    pub request_timeout: Duration,
    pub retry_backoff: Duration,
    pub fetch_bytes_max: u32,
    pub fetch_snapshot_bytes_max: u32,
    pub auto_join: bool,
    pub metadata_segment_bytes: u32,
    pub metadata_segment: Duration,
    pub metadata_retention: Option<Duration>,
    pub metadata_retention_bytes: Option<u64>,
    pub snapshot_after_bytes: u64,
    /// `None` disables time-based snapshots.
    pub snapshot_interval: Option<Duration>,
    /// The idle time after which the active controller writes a no-op record. `None` disables these records.
    pub idle_interval_max: Option<Duration>,
}

/// A broker's registration and lease at the controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BrokerHeartbeatSettings {
    pub interval: Duration,
    pub session_timeout: Duration,
    pub initial_registration_timeout: Duration,
}

/// Sockets and requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnectionSettings {
    pub request_bytes_max: usize,
    pub connections_max: usize,
    pub connections_per_ip_max: usize,
    pub connections_per_ip_overrides: BTreeMap<String, usize>,
    /// New connections per second.
    pub creation_rate_max: usize,
    /// `None` keeps idle connections open.
    pub idle_max: Option<Duration>,
    /// `None` leaves the size to the operating system.
    pub send_buffer_bytes: Option<u32>,
    pub receive_buffer_bytes: Option<u32>,
    pub listen_backlog: Option<u32>,
    pub request_timeout: Duration,
}

/// An entry of `millstream.http.listeners`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HttpListener {
    pub address: SocketAddr,
    pub has_tls: bool,
}

/// Limits of Fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FetchSettings {
    pub response_bytes_max: u32,
    pub request_partitions_max: usize,
    /// The fetch sessions of consumers.
    pub sessions_max: usize,
}

/// The node-wide storage settings.
#[derive(Clone, PartialEq, Debug)]
pub struct LogSettings {
    pub directories: Vec<String>,
    /// The directory of `__cluster_metadata`. Defaults to the first log directory.
    pub metadata_directory: String,
    /// How long the broker tries to report a failed directory to the controller.
    pub directory_failure_timeout: Duration,
    /// The space reserved in each directory for use when the disk is full. 0 disables the reserve.
    pub reserve_bytes: u64,
    pub retention_check_interval: Duration,
    pub initial_task_delay: Duration,
    pub recovery_point_interval: Duration,
    /// How many logs of a directory are opened at a time.
    pub recovery_threads: usize,
    pub cleaner_enabled: bool,
    pub cleaner_backoff: Duration,
    pub cleaner_threads: usize,
    pub cleaner_dedupe_buffer_bytes: u64,
    /// How full the key map may get.
    pub cleaner_load_factor: f64,
    pub cleaner_io_buffer_bytes: usize,
    /// `None` for no limit.
    pub cleaner_bytes_per_second: Option<f64>,
    /// `None` disables scrubbing.
    pub scrub_bytes_per_second: Option<u64>,
    /// The rate limit for moves between log directories. `None` means no limit.
    pub move_bytes_per_second: Option<f64>,
    pub producer_id_expiration: Duration,
}

/// The replication settings of followers and leaders.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicationSettings {
    pub lag_time_max: Duration,
    pub fetch_bytes_max: u32,
    pub fetch_response_bytes_max: u32,
    pub fetch_min_bytes: u32,
    pub fetch_wait_max: Duration,
    pub fetch_backoff: Duration,
    pub socket_timeout: Duration,
    pub fetchers: usize,
    pub high_watermark_checkpoint_interval: Duration,
    /// The rate limits for throttled replicas (KIP-73). `None` means no limit.
    pub leader_throttle_bytes_per_second: Option<u64>,
    pub follower_throttle_bytes_per_second: Option<u64>,
    /// Whether consumers are directed to a replica in their rack (KIP-392).
    pub rack_aware_reads: bool,
}

/// Groups of the classic protocol, and committed offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupSettings {
    pub session_timeout_min: Duration,
    pub session_timeout_max: Duration,
    pub initial_rebalance_delay: Duration,
    pub size_max: usize,
    pub offset_metadata_bytes_max: usize,
    pub offset_retention: Duration,
    pub offset_retention_check_interval: Duration,
    pub offset_commit_timeout: Duration,
}

/// Groups of the consumer protocol (KIP-848).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerGroupSettings {
    pub is_enabled: bool,
    pub size_max: usize,
    pub session_timeout_max: Duration,
    /// `uniform` or `range`, the default first.
    pub assignors: Vec<&'static str>,
    /// Whether a group with members can change from the classic protocol, and back to it.
    pub upgrades: bool,
    pub downgrades: bool,
}

/// Share groups (KIP-932).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareGroupSettings {
    pub size_max: usize,
    pub session_timeout_max: Duration,
    pub sessions_max: usize,
    pub updates_per_snapshot: usize,
    pub write_timeout: Duration,
    pub dead_letter_prefix: String,
    pub creates_dead_letter_topics: bool,
}

/// The limits of the transaction coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransactionSettings {
    /// The longest transaction timeout that a producer can request.
    pub timeout_max: Duration,
    /// How long an unused transactional id is kept.
    pub id_expiration: Duration,
    pub expiration_check_interval: Duration,
}

/// The settings used to create an internal topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct InternalTopicSettings {
    pub partitions: u32,
    pub replication_factor: u16,
    pub segment_bytes: u32,
}

/// Everything that a node reads from its configuration.
#[derive(Clone, PartialEq, Debug)]
pub struct BrokerSettings {
    pub node_id: BrokerId,
    /// `millstream.cluster.id`.
    pub cluster_id: Option<String>,
    pub roles: NodeRoles,
    pub rack: Option<String>,
    pub listeners: ListenerSettings,
    pub quorum: QuorumSettings,
    pub heartbeat: BrokerHeartbeatSettings,
    pub connections: ConnectionSettings,
    pub fetch: FetchSettings,
    pub log: LogSettings,
    pub replication: ReplicationSettings,
    pub backup: BackupSettings,
    pub balance: BalanceSettings,
    pub groups: GroupSettings,
    pub consumer_groups: ConsumerGroupSettings,
    pub share_groups: ShareGroupSettings,
    pub(crate) group_defaults: crate::GroupOptions,
    pub(crate) group_values: BrokerValues,
    pub offsets_topic: InternalTopicSettings,
    pub transactions: TransactionSettings,
    pub transaction_topic: InternalTopicSettings,
    /// The default partition count for new topics.
    pub partitions: u32,
    pub replication_factor: u16,
    pub auto_create_topics: bool,
    pub delete_topics: bool,
    pub controlled_shutdown: bool,
    /// `millstream.http.listeners`; empty for no gateway.
    pub http_listeners: Vec<HttpListener>,
    /// `millstream.webhook.listeners`.
    pub webhook_listeners: Vec<HttpListener>,
    /// `millstream.http.allowed.hosts`.
    pub http_allowed_hosts: Vec<String>,
    /// `millstream.http.cors.allowed.origins`.
    pub http_cors_origins: Vec<String>,
    /// `millstream.http.access.log`.
    pub http_access_log: bool,
    /// `millstream.plugin.call.time.max.ms`.
    pub plugin_call_time_max_ms: u64,
    /// `millstream.plugin.memory.max.bytes`.
    pub plugin_memory_max_bytes: u64,
    /// `millstream.connections.file`.
    pub connections_file: Option<String>,
    /// `millstream.memory.bytes`; `None` for a share of the machine's memory.
    pub memory_bytes: Option<usize>,
    /// `millstream.http.connections.max`; `None` for as many as the memory allows.
    pub http_connections_max: Option<usize>,
    /// `millstream.http.connections.max.idle.ms`; `None` if idle connections stay open.
    pub http_idle_max: Option<Duration>,
    /// The settings of topics without overrides. For other topics, use [`TopicSettings::resolve`].
    pub topic_defaults: TopicSettings,
    pub(crate) topic_default_texts: Configs,
}

impl BrokerSettings {
    /// # Errors
    /// The first invalid value or combination. Unknown names are handled by [`super::ServerProperties`].
    pub fn resolve(configs: &BrokerConfigs) -> Result<BrokerSettings, ConfigError> {
        let values = &configs.values();
        values.check_each()?;
        broker_rules::check_rules(configs, values)?;
        let roles = values.list("process.roles")?;
        let roles = NodeRoles {
            broker: roles.iter().any(|role| role == "broker"),
            controller: roles.iter().any(|role| role == "controller"),
        };
        let node_id = BrokerId::from_wire(values.int("node.id")?).ok_or(ConfigError::Missing("node.id"))?;
        let topic_default_texts = topic_settings::default_texts(values)?;
        Ok(BrokerSettings {
            node_id,
            cluster_id: broker_rules::cluster_id(values)?,
            roles,
            rack: values.text("broker.rack")?,
            listeners: ListenerSettings::read(values, roles.broker, roles.controller)?,
            quorum: quorum(values, node_id, roles)?,
            heartbeat: BrokerHeartbeatSettings {
                interval: millis(values, "broker.heartbeat.interval.ms")?,
                session_timeout: millis(values, "broker.session.timeout.ms")?,
                initial_registration_timeout: millis(values, "initial.broker.registration.timeout.ms")?,
            },
            connections: connections(values)?,
            fetch: FetchSettings {
                response_bytes_max: values.count("fetch.max.bytes")?,
                sessions_max: values.count("max.incremental.fetch.session.cache.slots")?,
                request_partitions_max: values.count("max.request.partition.size.limit")?,
            },
            log: log(values)?,
            replication: replication(values)?,
            backup: BackupSettings::read(values)?,
            balance: BalanceSettings::read(values)?,
            groups: groups(values)?,
            consumer_groups: consumer_groups(values)?,
            share_groups: share_groups(values)?,
            group_defaults: crate::GroupOptions::read(&Configs::new(), values),
            group_values: values.of_groups(),
            offsets_topic: InternalTopicSettings {
                partitions: values.count("offsets.topic.num.partitions")?,
                replication_factor: factor(values, "offsets.topic.replication.factor")?,
                segment_bytes: values.count("offsets.topic.segment.bytes")?,
            },
            transactions: transactions(values)?,
            transaction_topic: InternalTopicSettings {
                partitions: values.count("transaction.state.log.num.partitions")?,
                replication_factor: factor(values, "transaction.state.log.replication.factor")?,
                segment_bytes: values.count("transaction.state.log.segment.bytes")?,
            },
            partitions: values.count("num.partitions")?,
            replication_factor: factor(values, "default.replication.factor")?,
            auto_create_topics: values.boolean("auto.create.topics.enable")?,
            delete_topics: values.boolean("delete.topic.enable")?,
            controlled_shutdown: values.boolean("controlled.shutdown.enable")?,
            http_listeners: http_listeners(values, "millstream.http.listeners")?,
            webhook_listeners: http_listeners(values, "millstream.webhook.listeners")?,
            http_allowed_hosts: http_allowed_hosts(values)?,
            http_cors_origins: http_cors_origins(values)?,
            http_access_log: values.boolean("millstream.http.access.log")?,
            plugin_call_time_max_ms: values.count("millstream.plugin.call.time.max.ms")?,
            plugin_memory_max_bytes: values.count("millstream.plugin.memory.max.bytes")?,
            connections_file: values
                .text("millstream.connections.file")?
                .filter(|path| !path.is_empty()),
            memory_bytes: optional_count(values, "millstream.memory.bytes")?,
            http_connections_max: optional_count(values, "millstream.http.connections.max")?,
            http_idle_max: limit(values, "millstream.http.connections.max.idle.ms")?
                .filter(|millis| *millis > 0)
                .map(Duration::from_millis),
            topic_defaults: TopicSettings::read(&Configs::new(), &topic_default_texts),
            topic_default_texts,
        })
    }
}

fn millis(values: &BrokerValues, name: &'static str) -> Result<Duration, ConfigError> {
    values.count(name).map(Duration::from_millis)
}

fn factor(values: &BrokerValues, name: &'static str) -> Result<u16, ConfigError> {
    let value = values.integer(name)?;
    u16::try_from(value)
        .ok()
        .filter(|factor| (1..=i16::MAX.unsigned_abs()).contains(factor))
        .ok_or_else(|| ConfigError::invalid(name, &value.to_string(), "Value must be between 1 and 32767"))
}

/// Reads a number where a negative value means no limit.
fn limit(values: &BrokerValues, name: &'static str) -> Result<Option<u64>, ConfigError> {
    Ok(u64::try_from(values.integer(name)?).ok())
}

fn optional_count(values: &BrokerValues, name: &'static str) -> Result<Option<usize>, ConfigError> {
    values.integer_if_set(name)?.map(|_| values.count(name)).transpose()
}

fn quorum(values: &BrokerValues, node_id: BrokerId, roles: NodeRoles) -> Result<QuorumSettings, ConfigError> {
    let voters: Vec<Voter> = values
        .list("controller.quorum.voters")?
        .iter()
        .filter_map(|entry| parse_voter(entry))
        .map(|(id, address)| Voter { id, address })
        .collect();
    let bootstrap_servers: Vec<Address> = values
        .list("controller.quorum.bootstrap.servers")?
        .iter()
        .filter_map(|entry| Address::parse(entry))
        .collect();
    if voters.is_empty() && bootstrap_servers.is_empty() {
        return Err(ConfigError::plain(
            "either controller.quorum.bootstrap.servers or controller.quorum.voters must name the controllers",
        ));
    }
    if !voters.is_empty() && voters.iter().any(|voter| voter.id == node_id) != roles.controller {
        let reason = if roles.controller {
            "must include"
        } else {
            "must not include"
        };
        return Err(ConfigError::plain(format!(
            "controller.quorum.voters {reason} node {node_id}, because its process.roles {} controller",
            if roles.controller { "has" } else { "lacks" }
        )));
    }
    Ok(QuorumSettings {
        voters,
        bootstrap_servers,
        election_timeout: millis(values, "controller.quorum.election.timeout.ms")?,
        election_backoff_max: millis(values, "controller.quorum.election.backoff.max.ms")?,
        fetch_timeout: millis(values, "controller.quorum.fetch.timeout.ms")?,
        request_timeout: millis(values, "controller.quorum.request.timeout.ms")?,
        retry_backoff: millis(values, "controller.quorum.retry.backoff.ms")?,
        fetch_bytes_max: values.count("controller.quorum.fetch.max.bytes")?,
        fetch_snapshot_bytes_max: values.count("controller.quorum.fetch.snapshot.max.bytes")?,
        auto_join: values.boolean("controller.quorum.auto.join.enable")?,
        metadata_segment_bytes: match values.integer_if_set("internal.metadata.log.segment.bytes")? {
            Some(_) => values.count("internal.metadata.log.segment.bytes")?,
            None => values.count("metadata.log.segment.bytes")?,
        },
        metadata_segment: millis(values, "metadata.log.segment.ms")?,
        metadata_retention: limit(values, "metadata.max.retention.ms")?.map(Duration::from_millis),
        metadata_retention_bytes: limit(values, "metadata.max.retention.bytes")?,
        snapshot_after_bytes: limit(values, "metadata.log.max.record.bytes.between.snapshots")?.unwrap_or(u64::MAX),
        snapshot_interval: positive(values, "metadata.log.max.snapshot.interval.ms")?,
        idle_interval_max: positive(values, "metadata.max.idle.interval.ms")?,
    })
}

/// Reads a duration where 0 means disabled.
fn positive(values: &BrokerValues, name: &'static str) -> Result<Option<Duration>, ConfigError> {
    Ok(Some(millis(values, name)?).filter(|time| !time.is_zero()))
}

fn connections(values: &BrokerValues) -> Result<ConnectionSettings, ConfigError> {
    // Kafka's default buffer sizes would turn off the kernel's tuning, and its backlog of 50 drops bursts of connections.
    let if_set = |name: &'static str| {
        let value = limit(values, name)?.filter(|_| values.texts().contains_key(name));
        Ok(value.and_then(|value| u32::try_from(value).ok()))
    };
    Ok(ConnectionSettings {
        request_bytes_max: values.count("socket.request.max.bytes")?,
        connections_max: values.count("max.connections")?,
        connections_per_ip_max: values.count("max.connections.per.ip")?,
        connections_per_ip_overrides: per_ip_overrides(values)?,
        creation_rate_max: values.count("max.connection.creation.rate")?,
        idle_max: limit(values, "connections.max.idle.ms")?.map(Duration::from_millis),
        send_buffer_bytes: if_set("socket.send.buffer.bytes")?,
        receive_buffer_bytes: if_set("socket.receive.buffer.bytes")?,
        listen_backlog: if_set("socket.listen.backlog.size")?,
        request_timeout: millis(values, "request.timeout.ms")?,
    })
}

/// `host:count` pairs. An IPv6 address has colons of its own, the count follows the last.
fn per_ip_overrides(values: &BrokerValues) -> Result<BTreeMap<String, usize>, ConfigError> {
    let name = "max.connections.per.ip.overrides";
    let text = values.text(name)?.unwrap_or_default();
    let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            let parsed = pair
                .rsplit_once(':')
                .filter(|(host, _)| !host.is_empty())
                .and_then(|(host, count)| Some((host.trim().to_owned(), count.trim().parse().ok()?)));
            parsed.ok_or_else(|| {
                ConfigError::plain(format!(
                    "Error parsing configuration property '{name}': {pair} is not HOST:COUNT"
                ))
            })
        })
        .collect()
}

fn log(values: &BrokerValues) -> Result<LogSettings, ConfigError> {
    let directories = log_directories(values)?;
    let first = directories.first().cloned().ok_or(ConfigError::Missing("log.dirs"))?;
    let rate = values.double("log.cleaner.io.max.bytes.per.second")?;
    Ok(LogSettings {
        metadata_directory: values.text("metadata.log.dir")?.unwrap_or(first),
        directories,
        directory_failure_timeout: millis(values, "log.dir.failure.timeout.ms")?,
        reserve_bytes: limit(values, "millstream.log.reserve.bytes")?.unwrap_or(0),
        retention_check_interval: millis(values, "log.retention.check.interval.ms")?,
        initial_task_delay: millis(values, "log.initial.task.delay.ms")?,
        recovery_point_interval: millis(values, "log.flush.offset.checkpoint.interval.ms")?,
        recovery_threads: values.count("num.recovery.threads.per.data.dir")?,
        cleaner_enabled: values.boolean("log.cleaner.enable")?,
        cleaner_backoff: millis(values, "log.cleaner.backoff.ms")?,
        cleaner_threads: values.count("log.cleaner.threads")?,
        cleaner_load_factor: values.double("log.cleaner.io.buffer.load.factor")?,
        cleaner_io_buffer_bytes: values.count("log.cleaner.io.buffer.size")?,
        cleaner_dedupe_buffer_bytes: limit(values, "log.cleaner.dedupe.buffer.size")?.unwrap_or(0),
        cleaner_bytes_per_second: Some(rate).filter(|rate| *rate > 0.0 && *rate < f64::MAX),
        scrub_bytes_per_second: limit(values, "millstream.log.scrub.bytes.per.second")?.filter(|rate| *rate > 0),
        move_bytes_per_second: limit(values, "replica.alter.log.dirs.io.max.bytes.per.second")?
            .filter(|rate| *rate < i64::MAX.unsigned_abs())
            .map(|rate| rate as f64),
        producer_id_expiration: millis(values, "producer.id.expiration.ms")?,
    })
}

fn replication(values: &BrokerValues) -> Result<ReplicationSettings, ConfigError> {
    let rate = |name| limit(values, name).map(|rate| rate.filter(|rate| *rate < i64::MAX.unsigned_abs()));
    Ok(ReplicationSettings {
        lag_time_max: millis(values, "replica.lag.time.max.ms")?,
        fetch_bytes_max: values.count("replica.fetch.max.bytes")?,
        fetch_response_bytes_max: values.count("replica.fetch.response.max.bytes")?,
        fetch_min_bytes: values.count("replica.fetch.min.bytes")?,
        fetch_wait_max: millis(values, "replica.fetch.wait.max.ms")?,
        fetch_backoff: millis(values, "replica.fetch.backoff.ms")?,
        socket_timeout: millis(values, "replica.socket.timeout.ms")?,
        fetchers: values.count("num.replica.fetchers")?,
        high_watermark_checkpoint_interval: millis(values, "replica.high.watermark.checkpoint.interval.ms")?,
        leader_throttle_bytes_per_second: rate("leader.replication.throttled.rate")?,
        follower_throttle_bytes_per_second: rate("follower.replication.throttled.rate")?,
        rack_aware_reads: values.text("replica.selector.class")?.as_deref() == Some(RACK_AWARE_SELECTOR),
    })
}

fn groups(values: &BrokerValues) -> Result<GroupSettings, ConfigError> {
    let minutes = values.integer("offsets.retention.minutes")?.unsigned_abs();
    Ok(GroupSettings {
        session_timeout_min: millis(values, "group.min.session.timeout.ms")?,
        session_timeout_max: millis(values, "group.max.session.timeout.ms")?,
        initial_rebalance_delay: millis(values, "group.initial.rebalance.delay.ms")?,
        size_max: values.count("group.max.size")?,
        offset_metadata_bytes_max: values.count("offset.metadata.max.bytes")?,
        offset_retention: Duration::from_secs(minutes.saturating_mul(60)),
        offset_retention_check_interval: millis(values, "offsets.retention.check.interval.ms")?,
        offset_commit_timeout: millis(values, "offsets.commit.timeout.ms")?,
    })
}

fn consumer_groups(values: &BrokerValues) -> Result<ConsumerGroupSettings, ConfigError> {
    let policy = values
        .text("group.consumer.migration.policy")?
        .unwrap_or_default()
        .to_lowercase();
    // An assignor can also be named by its Java class.
    let short_name = |name: &String| {
        if name.to_lowercase().contains("range") {
            "range"
        } else {
            "uniform"
        }
    };
    Ok(ConsumerGroupSettings {
        is_enabled: values
            .list("group.coordinator.rebalance.protocols")?
            .iter()
            .any(|it| it == "consumer"),
        size_max: values.count("group.consumer.max.size")?,
        session_timeout_max: millis(values, "group.consumer.max.session.timeout.ms")?,
        assignors: values
            .list("group.consumer.assignors")?
            .iter()
            .map(short_name)
            .collect(),
        upgrades: ["bidirectional", "upgrade"].contains(&policy.as_str()),
        downgrades: ["bidirectional", "downgrade"].contains(&policy.as_str()),
    })
}

fn share_groups(values: &BrokerValues) -> Result<ShareGroupSettings, ConfigError> {
    Ok(ShareGroupSettings {
        size_max: values.count("group.share.max.size")?,
        session_timeout_max: millis(values, "group.share.max.session.timeout.ms")?,
        sessions_max: values.count("group.share.max.share.sessions")?,
        updates_per_snapshot: values.count("share.coordinator.snapshot.update.records.per.snapshot")?,
        write_timeout: millis(values, "share.coordinator.write.timeout.ms")?,
        dead_letter_prefix: values
            .text("errors.deadletterqueue.topic.name.prefix")?
            .unwrap_or_default(),
        creates_dead_letter_topics: values.boolean("errors.deadletterqueue.auto.create.topics.enable")?,
    })
}

fn transactions(values: &BrokerValues) -> Result<TransactionSettings, ConfigError> {
    Ok(TransactionSettings {
        timeout_max: millis(values, "transaction.max.timeout.ms")?,
        id_expiration: millis(values, "transactional.id.expiration.ms")?,
        expiration_check_interval: millis(values, "transaction.remove.expired.transaction.cleanup.interval.ms")?,
    })
}

fn http_listeners(values: &BrokerValues, name: &'static str) -> Result<Vec<HttpListener>, ConfigError> {
    let entries = values.list(name)?;
    entries
        .iter()
        .map(|entry| {
            let socket = entry
                .strip_prefix("http://")
                .or(entry.strip_prefix("https://"))
                .and_then(|address| Address::parse(address.trim_end_matches('/')))
                .and_then(|address| {
                    let ip = if address.host == "localhost" {
                        "127.0.0.1"
                    } else {
                        &address.host
                    };
                    Some(HttpListener {
                        address: SocketAddr::new(ip.parse::<IpAddr>().ok()?, address.port),
                        has_tls: entry.starts_with("https"),
                    })
                });
            socket.ok_or_else(|| {
                ConfigError::invalid(
                    name,
                    entry,
                    "expected http:// or https:// and an IP address with a port",
                )
            })
        })
        .collect()
}

fn http_allowed_hosts(values: &BrokerValues) -> Result<Vec<String>, ConfigError> {
    let name = "millstream.http.allowed.hosts";
    let entries = values.list(name)?;
    let is_valid = |entry: &str| {
        let host = entry.strip_prefix("*.").unwrap_or(entry);
        let address = Address::parse(host).or_else(|| Address::parse(&format!("{host}:80")));
        entry == "*" || address.is_some_and(|address| !address.host.starts_with('.'))
    };
    match entries.iter().find(|entry| !is_valid(entry)) {
        Some(entry) => {
            let reason = "expected name, name:port, *.suffix or *, without a scheme or path";
            Err(ConfigError::invalid(name, entry, reason))
        }
        None => Ok(entries),
    }
}

fn http_cors_origins(values: &BrokerValues) -> Result<Vec<String>, ConfigError> {
    let name = "millstream.http.cors.allowed.origins";
    let entries = values.list(name)?;
    let is_valid = |entry: &str| match entry.trim_end_matches('/').split_once("://") {
        Some((scheme, host)) => !scheme.is_empty() && !host.contains(['/', '*', '?', '#', '@', ' ']),
        None => entry == "*",
    };
    match entries.iter().find(|entry| !is_valid(entry)) {
        Some(entry) => {
            let reason = "expected * or an origin such as https://app.example.com:8443, without a path or wildcard";
            Err(ConfigError::invalid(name, entry, reason))
        }
        None => Ok(entries),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(lines: &str) -> BrokerConfigs {
        let base = "process.roles=broker,controller|node.id=1|controller.listener.names=CONTROLLER|\
                    listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093|\
                    controller.quorum.bootstrap.servers=127.0.0.1:9093";
        let lines = base.split('|').chain(lines.split('|')).filter(|line| !line.is_empty());
        let pairs = lines.map(|line| line.split_once('=').expect("a pair"));
        BrokerConfigs::from_static(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn the_defaults_are_kafkas() {
        let settings = BrokerSettings::resolve(&configs("")).expect("valid");
        assert_eq!(settings.node_id, BrokerId::new(1));
        assert_eq!(
            settings.roles,
            NodeRoles {
                broker: true,
                controller: true
            }
        );
        assert_eq!(settings.log.directories, ["/tmp/kafka-logs"]);
        assert_eq!(settings.log.cleaner_bytes_per_second, None);
        assert_eq!(settings.offsets_topic.partitions, 50);
        assert_eq!(settings.offsets_topic.replication_factor, 3);
        assert_eq!(
            settings.transactions,
            TransactionSettings {
                timeout_max: Duration::from_mins(15),
                id_expiration: Duration::from_mins(7 * 24 * 60),
                expiration_check_interval: Duration::from_mins(60),
            }
        );
        assert_eq!(settings.connections.idle_max, Some(Duration::from_mins(10)));
        assert_eq!(settings.heartbeat.session_timeout, Duration::from_secs(9));
        assert_eq!(settings.http_listeners[0].address.to_string(), "127.0.0.1:8080");
    }

    #[test]
    fn a_dynamic_value_overrides_synonyms_in_the_file() {
        let mut configs = configs("log.retention.minutes=5|log.segment.bytes=2000000");
        configs
            .dynamic_default
            .insert("log.retention.ms".to_owned(), "1000".to_owned());
        configs
            .dynamic_default
            .insert("log.segment.bytes".to_owned(), "3000000".to_owned());
        configs
            .dynamic_broker
            .insert("log.segment.bytes".to_owned(), "4000000".to_owned());
        let settings = BrokerSettings::resolve(&configs).expect("valid");
        assert_eq!(settings.topic_defaults.retention, Some(Duration::from_secs(1)));
        assert_eq!(settings.topic_defaults.segment_bytes, 4_000_000);
    }

    #[test]
    fn the_error_for_an_invalid_value_names_its_key() {
        for (lines, reason) in [
            ("millstream.cluster.id=a b", "millstream.cluster.id"),
            ("num.partitions=0", "num.partitions"),
            ("log.segment.bytes=5", "log.segment.bytes"),
            ("max.connections.per.ip.overrides=x", "max.connections.per.ip.overrides"),
            ("millstream.http.listeners=ftp://x", "millstream.http.listeners"),
            (
                "millstream.acks.durability=maybe",
                "String must be one of: fsync, replicated",
            ),
            ("log.retention.ms=0", "greater than or equal to 1"),
            ("controller.quorum.voters=2@h:1", "must include node 1"),
            ("process.roles=broker,king", "String must be one of: broker, controller"),
            (
                "listener.name.plaintext.max.connections=x",
                "listener.name.plaintext.max.connections",
            ),
            ("default.replication.factor=0", "default.replication.factor"),
        ] {
            let error = BrokerSettings::resolve(&configs(lines)).expect_err(lines).to_string();
            assert!(error.contains(reason), "{lines}: {error}");
        }
        let mut without = configs("");
        without.static_values.remove("process.roles");
        let error = BrokerSettings::resolve(&without).expect_err("no roles");
        assert_eq!(error, ConfigError::Missing("process.roles"));
    }

    #[test]
    fn invalid_dynamic_values_are_dropped_one_by_one() {
        let mut configs = configs("");
        let mut set = |name: &str, value: &str| configs.dynamic_default.insert(name.to_owned(), value.to_owned());
        set("log.retention.ms", "7");
        set("log.segment.bytes", "soon");
        let (usable, dropped) = configs.usable();
        assert_eq!(dropped, ["log.segment.bytes"]);
        assert_eq!(usable.broker_value("log.retention.ms").as_deref(), Some("7"));
        assert_eq!(usable.broker_value("log.segment.bytes").as_deref(), Some("1073741824"));
        assert!(BrokerSettings::resolve(&usable).is_ok());
        assert_eq!(usable.usable(), (usable.clone(), Vec::new()));
    }

    #[test]
    fn broker_id_stands_for_node_id() {
        let mut older = configs("broker.id=7");
        older.static_values.remove("node.id");
        assert_eq!(
            BrokerSettings::resolve(&older).expect("valid").node_id,
            BrokerId::new(7)
        );
    }

    #[test]
    fn ip_overrides_take_both_families() {
        let settings = BrokerSettings::resolve(&configs("max.connections.per.ip.overrides=127.0.0.1:5, ::1:6"));
        let overrides = settings.expect("valid").connections.connections_per_ip_overrides;
        assert_eq!(overrides.get("::1"), Some(&6));
        assert_eq!(overrides.get("127.0.0.1"), Some(&5));
    }

    #[test]
    fn allowed_hosts_that_could_never_match_are_refused() {
        let resolve = |hosts| BrokerSettings::resolve(&configs(&format!("millstream.http.allowed.hosts={hosts}")));
        let settings = resolve("a.example, b:8443,*.svc,*,[::1]").expect("valid");
        assert_eq!(
            settings.http_allowed_hosts,
            ["a.example", "b:8443", "*.svc", "*", "[::1]"]
        );
        for entry in ["https://a", "a/b", "a b", "*a", "a.*", "*.", ".a", "a:x", "::1"] {
            assert!(resolve(entry).expect_err(entry).to_string().contains("*.suffix"));
        }
    }
}
