//! The one place that allows or denies an operation, for Kafka requests, HTTP routes and processors.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use model::ErrorCode;
use protocol::authorized_operations::{CLUSTER_OPERATIONS, GROUP_OPERATIONS, TOPIC_OPERATIONS};

use crate::caller::{CallContext, Principal};
use crate::standard_policy::is_reserved;

/// Kafka's ACL operations, with their codes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Read = 3,
    Write = 4,
    Create = 5,
    Delete = 6,
    Alter = 7,
    Describe = 8,
    ClusterAction = 9,
    DescribeConfigs = 10,
    AlterConfigs = 11,
    IdempotentWrite = 12,
}

impl Operation {
    pub const ALL: [Operation; 10] = [
        Operation::Read,
        Operation::Write,
        Operation::Create,
        Operation::Delete,
        Operation::Alter,
        Operation::Describe,
        Operation::ClusterAction,
        Operation::DescribeConfigs,
        Operation::AlterConfigs,
        Operation::IdempotentWrite,
    ];

    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }
}

/// The topic that stands for the WebAssembly modules in ACLs.
pub(crate) const MODULES_TOPIC: &str = "__millstream_plugins";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource<'a> {
    Cluster,
    Topic(&'a str),
    /// At least one topic.
    AnyTopic,
    Group(&'a str),
    TransactionalId(&'a str),
    /// The WebAssembly modules, as the HTTP API offers them.
    Modules,
}

/// The users and their rights.
pub trait Policy: Send + Sync {
    /// Who has opened a connection from this address, until they log in.
    fn identify(&self, _address: SocketAddr) -> Principal {
        Principal::anonymous()
    }

    fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool;
}

/// Without a policy, every caller may do everything.
#[derive(Clone, Default)]
pub struct Authorizer(Option<Arc<dyn Policy>>);

/// A missing right.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Denial {
    pub code: ErrorCode,
    pub reason: String,
}

impl Authorizer {
    pub const OPEN: Authorizer = Authorizer(None);

    #[must_use]
    pub fn new(policy: Arc<dyn Policy>) -> Self {
        Authorizer(Some(policy))
    }

    #[must_use]
    pub fn has_policy(&self) -> bool {
        self.0.is_some()
    }

    /// The caller of a new connection.
    #[must_use]
    pub fn identify(&self, address: SocketAddr) -> CallContext {
        let principal = self.0.as_ref().map(|it| it.identify(address));
        CallContext::new(principal.unwrap_or_else(Principal::anonymous), address)
    }

    /// Whether no check of this caller can fail, so that a request need not be examined.
    #[must_use]
    pub fn allows_all(&self, caller: &CallContext) -> bool {
        self.0.is_none() || caller.is_node
    }

    #[must_use]
    pub fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
        let Some(policy) = self.0.as_ref().filter(|_| !caller.is_node) else {
            return true;
        };
        policy.allows(caller, operation, resource)
            || match (operation, resource) {
                (Operation::Create, Resource::Topic(_)) if !is_reserved(operation, resource) => {
                    policy.allows(caller, operation, Resource::Cluster)
                }
                (Operation::IdempotentWrite, _) => policy.allows(caller, Operation::Write, Resource::AnyTopic),
                _ => false,
            }
    }

    /// The caller's operations on a resource, as the bits that responses report (KIP-430).
    #[must_use]
    pub fn operations(&self, caller: &CallContext, resource: Resource<'_>) -> i32 {
        let possible = match resource {
            Resource::Cluster => CLUSTER_OPERATIONS,
            Resource::Group(_) => GROUP_OPERATIONS,
            _ => TOPIC_OPERATIONS,
        };
        match self.0.as_ref().filter(|_| !caller.is_node) {
            None => possible,
            Some(policy) if resource == Resource::Cluster && !policy.allows(caller, Operation::Describe, resource) => 0,
            Some(policy) => {
                let bit = |operation: &Operation| (1 << operation.code()) & possible;
                let applying = Operation::ALL.iter().filter(|it| bit(it) != 0);
                applying
                    .filter(|it| policy.allows(caller, **it, resource))
                    .map(bit)
                    .sum()
            }
        }
    }

    /// # Errors
    /// If the caller lacks the right.
    pub fn check(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> Result<(), Denial> {
        if self.allows(caller, operation, resource) {
            return Ok(());
        }
        let code = match resource {
            Resource::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Resource::Topic(_) | Resource::AnyTopic | Resource::Modules => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
        };
        let mut reason = format!("{} lacks the right {operation:?} on {resource}", caller.principal);
        if is_reserved(operation, resource) {
            reason += ", which belongs to Millstream itself and also needs ClusterAction on the cluster";
        }
        Err(Denial { code, reason })
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => f.write_str("the cluster"),
            Resource::Topic(name) => write!(f, "topic {name}"),
            Resource::AnyTopic => f.write_str("any topic"),
            Resource::Modules => write!(f, "topic {MODULES_TOPIC}"),
            Resource::Group(name) => write!(f, "group {name}"),
            Resource::TransactionalId(name) => write!(f, "transactional id {name}"),
        }
    }
}
