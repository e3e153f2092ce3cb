//! Settings and fixed limits of the group coordinator.

use std::time::Duration;

use model::Timestamp;

/// The settings of the group coordinator; each names the key of Kafka that it comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`
    pub session_timeout_max: Duration,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`
    pub group_size_max: usize,
    /// `offset.metadata.max.bytes`; Kafka counts UTF-16 units.
    pub offset_metadata_units_max: usize,
    /// `offsets.retention.minutes`
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval: Duration,
    /// `millstream.restored.at.ms` of the offsets topic
    pub restored_at: Option<Timestamp>,
    /// `group.consumer.max.size`
    pub consumer_size_max: usize,
    /// `group.share.max.size`
    pub share_size_max: usize,
    /// The greater of `group.consumer.max.session.timeout.ms` and `group.share.max.session.timeout.ms`
    pub modern_session_timeout_max: Duration,
    /// `group.consumer.assignors`
    pub assignors: Vec<&'static str>,
    /// `group.consumer.migration.policy`
    pub upgrades: bool,
    pub downgrades: bool,
}

impl Default for GroupConfig {
    fn default() -> Self {
        GroupConfig {
            session_timeout_min: Duration::from_secs(6),
            session_timeout_max: Duration::from_secs(30 * 60),
            initial_rebalance_delay: Duration::from_secs(3),
            group_size_max: i32::MAX as usize,
            offset_metadata_units_max: 4096,
            offsets_retention: Duration::from_secs(7 * 24 * 60 * 60),
            offsets_retention_check_interval: Duration::from_secs(10 * 60),
            restored_at: None,
            consumer_size_max: i32::MAX as usize,
            share_size_max: 200,
            modern_session_timeout_max: Duration::from_secs(60),
            assignors: vec!["uniform", "range"],
            upgrades: true,
            downgrades: true,
        }
    }
}

/// How long a new member may wait for its first rebalance before it is removed. It cannot send heartbeats yet, so the
/// session timeout does not apply.
pub(crate) const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The minimum delay before retrying a rebalance that no member joined.
pub(crate) const REBALANCE_RETRY_WAIT_MIN: Duration = Duration::from_secs(1);

/// The maximum total size of a member's protocol names and metadata. The group's record must fit in one batch.
pub(crate) const MEMBER_PROTOCOLS_BYTES_MAX: usize = 1024 * 1024;

/// How many protocols a member may offer.
pub(crate) const MEMBER_PROTOCOLS_MAX: usize = 100;

/// The maximum number of pending member ids per group.
pub(crate) const PENDING_MEMBERS_MAX: usize = 10_000;

/// The maximum number of groups per partition. A join or commit that exceeds it fails.
pub(crate) const GROUPS_MAX: usize = 1_000_000;

/// The maximum number of partitions for which open transactions hold an offset.
pub(crate) const TRANSACTIONAL_OFFSETS_MAX: usize = 1_000_000;

/// The maximum number of producers whose latest connection is remembered.
pub(crate) const PRODUCER_CONNECTIONS_MAX: usize = 10_000;

/// The number of uncommitted writes at which further writing requests are rejected.
pub(crate) const WRITES_IN_FLIGHT_MAX: usize = 10_000;

/// The maximum number of tombstones in one write for expired offsets or deleted topics.
pub(crate) const TOMBSTONES_PER_WRITE_MAX: usize = 1_000;

/// The maximum length of a client or instance id. With the UUID appended, the member id must fit in a protocol string.
pub(crate) const MEMBER_ID_PREFIX_BYTES_MAX: usize = i16::MAX as usize - 37;
