//! Migration notices for the operator. They list everything that is lost or stops working.

use std::fmt;
use std::path::PathBuf;

use metadata::image::{ConfigResource, ConfigResourceType};
use model::{BrokerId, TopicPartition};
use storage::transfer::OpenTransaction;

/// One migration notice.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    Acls(usize),
    ClientQuotas(usize),
    ScramCredentials(usize),
    DelegationTokens(usize),
    ConfigWithoutEffect {
        resource: ConfigResource,
        key: String,
    },
    /// A Millstream configuration key that Kafka does not support.
    ConfigLeftOut {
        resource: ConfigResource,
        key: String,
    },
    ConsumerGroups(usize),
    ShareGroups(usize),
    StreamsGroups(usize),
    TransactionState {
        topic: String,
    },
    ShareState {
        topic: String,
    },
    AbortedTransactions {
        partition: TopicPartition,
        count: u64,
    },
    OpenTransaction {
        partition: TopicPartition,
        transaction: OpenTransaction,
    },
    /// Millstream has found corrupt records in the partition.
    Damaged {
        partition: TopicPartition,
    },
    /// An internal Millstream topic.
    OwnTopic {
        topic: String,
    },
    /// A partition directory that is not in the metadata.
    Stray {
        folder: String,
    },
    FolderMissing {
        partition: TopicPartition,
    },
    FutureLeftOut(PathBuf),
    UnknownLeftOut(PathBuf),
    OtherBroker(BrokerId),
    OtherController(BrokerId),
    /// The voter set moves from the configuration to the metadata log.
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
            Notice::ConsumerGroups(_) => "consumer-groups",
            Notice::ShareGroups(_) => "share-groups",
            Notice::StreamsGroups(_) => "streams-groups",
            Notice::TransactionState { .. } => "transaction-state",
            Notice::ShareState { .. } => "share-state",
            Notice::AbortedTransactions { .. } => "aborted-transactions",
            Notice::OpenTransaction { .. } => "open-transaction",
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

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Acls(count) => write!(
                f,
                "{count} access control entries are kept but not enforced: any client that can connect has full access"
            ),
            Notice::ClientQuotas(count) => write!(f, "quotas of {count} entities are kept but not applied"),
            Notice::ScramCredentials(count) => {
                write!(
                    f,
                    "{count} SCRAM credentials are kept but cannot be used to authenticate"
                )
            }
            Notice::DelegationTokens(count) => {
                write!(
                    f,
                    "{count} delegation tokens are kept but cannot be used to authenticate"
                )
            }
            Notice::ConfigWithoutEffect { resource, key } => {
                write!(f, "{key} of {} is kept but has no effect", Named(resource))
            }
            Notice::ConfigLeftOut { resource, key } => {
                write!(f, "{key} of {} is omitted: Kafka does not support it", Named(resource))
            }
            Notice::ConsumerGroups(count) => write!(
                f,
                "{count} groups use the consumer protocol: their offsets remain available, but members must rejoin \
                 with the classic protocol"
            ),
            Notice::ShareGroups(count) => write!(f, "{count} share groups are kept but not supported"),
            Notice::StreamsGroups(count) => write!(
                f,
                "{count} groups use the streams protocol: their offsets remain available, but the protocol is not \
                 supported"
            ),
            Notice::TransactionState { topic } => {
                write!(f, "{topic} is kept, but transactions are not supported")
            }
            Notice::ShareState { topic } => write!(f, "{topic} is kept, but share groups are not supported"),
            Notice::AbortedTransactions { partition, count } => write!(
                f,
                "{partition} holds {count} aborted transactions: consumers will see their records, even with \
                 read_committed"
            ),
            Notice::OpenTransaction { partition, transaction } => write!(
                f,
                "{partition} holds an open transaction of producer {} that began at offset {}: Millstream will not \
                 complete it, and consumers will see its records",
                transaction.producer, transaction.first_offset
            ),
            Notice::Damaged { partition } => write!(
                f,
                "{partition} holds damaged records, which are migrated unchanged: run `millstream log verify` to \
                 list them"
            ),
            Notice::OwnTopic { topic } => write!(
                f,
                "{topic} is an internal Millstream topic; Kafka treats it as a regular topic"
            ),
            Notice::Stray { folder } => {
                write!(
                    f,
                    "{folder} is not in the metadata: it is migrated, and the node marks it as stray at startup"
                )
            }
            Notice::FolderMissing { partition } => write!(f, "{partition} has no directory and will start empty"),
            Notice::FutureLeftOut(path) => {
                write!(f, "{} is omitted: it is an unfinished replica move", path.display())
            }
            Notice::UnknownLeftOut(path) => write!(
                f,
                "{} is omitted: it is not a known part of a log directory",
                path.display()
            ),
            Notice::OtherBroker(id) => write!(f, "broker {id} is registered but is fenced and has no replicas"),
            Notice::OtherController(id) => write!(f, "controller {id} is registered but is not a voter"),
            Notice::VotersIntoLog => write!(
                f,
                "the voter set moves from controller.quorum.voters to the metadata log (kraft.version 1); the key no \
                 longer has any effect"
            ),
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
