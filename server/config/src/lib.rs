//! The typed table of all configuration keys, and the code that parses, describes and alters their values.
//!
//! Keys, types, defaults and checks match Apache Kafka 4.4.0. Millstream's own keys begin with `millstream.`. This
//! crate turns strings from a properties file, the environment or the metadata log into typed settings. Other crates
//! use these settings and do not look up keys by name.

mod address;
mod alter;
mod backup;
mod balance;
mod broker_rules;
mod broker_settings;
mod check;
mod compatibility;
mod definition;
mod describe;
mod error;
mod group_checks;
mod group_options;
mod keys;
mod layers;
mod listeners;
mod names;
mod protection;
pub mod security;
mod server_properties;
mod topic_settings;
mod value;

pub use address::Address;
pub use alter::{Change, Changed, Operation, Target, alter, check_broker, check_topic, replace};
pub use backup::{ARCHIVE_PREFIX, ARCHIVE_RATE_KEY, BackupSettings};
pub use balance::{BalanceMode, BalanceSettings, FOUNDING_BALANCE_MODE_KEY};
pub use broker_settings::{
    BrokerHeartbeatSettings, BrokerSettings, ConnectionSettings, ConsumerGroupSettings, FetchSettings, GroupSettings,
    HttpListener, InternalTopicSettings, LogSettings, NodeRoles, QuorumSettings, ReplicationSettings,
    ShareGroupSettings, TransactionSettings, Voter,
};
pub use check::Check;
pub use compatibility::compatibility_table;
pub use definition::{DefaultValue, Importance, KeyDefinition, KeySupport, Kind, UpdateMode};
pub use describe::{ConfigEntry, ConfigSource, ConfigSynonym, Described, describe};
pub use error::{AlterError, ConfigError};
pub use group_options::{GroupOptions, MemberTiming, OffsetReset};
pub use keys::{Scope, all, lookup};
pub use layers::{BrokerConfigs, Configs};
pub use listeners::{Endpoint, Listener, ListenerSettings, SecurityProtocol};
pub use names::{Notice, hint};
pub use protection::{AUTHORIZER, AUTHORIZER_KEYS, STANDARD_AUTHORIZER, asks_for_security, is_security_key};
pub use server_properties::{DEFAULT_LOG_DIRECTORY, Loaded, ServerProperties, Setting, decode_text};
pub use topic_settings::{
    AckDurability, CleanupPolicy, CompressionType, ProduceValidation, REMOTE_STORAGE_KEY, RESTORE_FROM_KEY,
    RESTORED_AT_KEY, RESTORED_AT_PENDING, RESTORED_IDS_KEY, SchemaValidation, SubjectNameStrategy, ThrottledReplicas,
    TimestampType, TopicSettings,
};
pub use value::Value;
