//! Migration notices for the operator. They list everything that is lost or stops working.

use std::fmt;
use std::path::PathBuf;

use metadata::image::{ConfigResource, ConfigResourceType};
use model::{BrokerId, TopicPartition};

/// One migration notice.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Notice {
    #[error("{0} access control entries are kept, but only nodes with authorizer.class.name enforce them")]
    Acls(usize),
    #[error("quotas of {0} entities are kept and apply, also to HTTP requests and processors")]
    ClientQuotas(usize),
    #[error("{0} SCRAM credentials are kept, and work on listeners that have SASL")]
    ScramCredentials(usize),
    #[error("{0} delegation tokens are kept but cannot be used to authenticate")]
    DelegationTokens(usize),
    #[error("{key} of {} is kept but has no effect", Named(resource))]
    ConfigWithoutEffect { resource: ConfigResource, key: String },
    /// A Millstream configuration key that Kafka does not support.
    #[error("{key} of {} is omitted: Kafka does not support it", Named(resource))]
    ConfigLeftOut { resource: ConfigResource, key: String },
    #[error("{0} groups use the streams protocol: their offsets remain available, but the protocol is not supported")]
    StreamsGroups(usize),
    /// Millstream has found corrupt records in the partition.
    #[error(
        "{partition} holds damaged records, which are migrated unchanged: run `millstream log verify` to list them"
    )]
    Damaged { partition: TopicPartition },
    /// An internal Millstream topic.
    #[error("{topic} is an internal Millstream topic; Kafka treats it as a regular topic")]
    OwnTopic { topic: String },
    /// A partition directory that is not in the metadata.
    #[error("{folder} is not in the metadata: it is migrated, and the node marks it as stray at startup")]
    Stray { folder: String },
    #[error("{partition} has no directory and will start empty")]
    FolderMissing { partition: TopicPartition },
    #[error("{} is omitted: it is an unfinished replica move", .0.display())]
    FutureLeftOut(PathBuf),
    #[error("{} is omitted: it is not a known part of a log directory", .0.display())]
    UnknownLeftOut(PathBuf),
    #[error("broker {0} is registered but is fenced and has no replicas")]
    OtherBroker(BrokerId),
    #[error("controller {0} is registered but is not a voter")]
    OtherController(BrokerId),
    /// The voter set moves from the configuration to the metadata log.
    #[error(
        "the voter set moves from controller.quorum.voters to the metadata log (kraft.version 1); the key no longer \
         has any effect"
    )]
    VotersIntoLog,
}

impl Notice {
    /// Returns the machine-readable name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Notice::Acls(_) => "acls",
            Notice::ClientQuotas(_) => "client-quotas",
            Notice::ScramCredentials(_) => "scram-credentials",
            Notice::DelegationTokens(_) => "delegation-tokens",
            Notice::ConfigWithoutEffect { .. } => "config-without-effect",
            Notice::ConfigLeftOut { .. } => "config-left-out",
            Notice::StreamsGroups(_) => "streams-groups",
            Notice::Damaged { .. } => "damaged",
            Notice::OwnTopic { .. } => "own-topic",
            Notice::Stray { .. } => "stray",
            Notice::FolderMissing { .. } => "folder-missing",
            Notice::FutureLeftOut(_) => "future-left-out",
            Notice::UnknownLeftOut(_) => "unknown-left-out",
            Notice::OtherBroker(_) => "other-broker",
            Notice::OtherController(_) => "other-controller",
            Notice::VotersIntoLog => "voters-into-log",
        }
    }
}

struct Named<'a>(&'a ConfigResource);

impl fmt::Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.0.kind {
            ConfigResourceType::Topic => "topic",
            ConfigResourceType::Broker if self.0.name.is_empty() => return f.write_str("all brokers"),
            ConfigResourceType::Broker => "broker",
            ConfigResourceType::ClientMetrics => "client metrics subscription",
            ConfigResourceType::Group => "group",
        };
        write!(f, "{kind} {}", self.0.name)
    }
}
