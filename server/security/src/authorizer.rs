//! The one place that allows or denies an operation, for Kafka requests, HTTP routes and processors.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use model::ErrorCode;

use crate::caller::{CallContext, Principal};

/// Kafka's ACL operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource<'a> {
    Cluster,
    Topic(&'a str),
    /// At least one topic.
    AnyTopic,
    Group(&'a str),
    TransactionalId(&'a str),
}

/// The users and their rights.
pub trait Policy: Send + Sync {
    /// Who has opened a connection from this address.
    fn identify(&self, address: SocketAddr) -> Principal;

    fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool;
}

/// Without a policy, every caller is anonymous and may do everything.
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
                (Operation::Create, Resource::Topic(_)) => policy.allows(caller, operation, Resource::Cluster),
                (Operation::IdempotentWrite, _) => policy.allows(caller, Operation::Write, Resource::AnyTopic),
                _ => false,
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
            Resource::Topic(_) | Resource::AnyTopic => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
        };
        let reason = format!("{} lacks the right {operation:?} on {resource}", caller.principal);
        Err(Denial { code, reason })
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => f.write_str("the cluster"),
            Resource::Topic(name) => write!(f, "topic {name}"),
            Resource::AnyTopic => f.write_str("any topic"),
            Resource::Group(name) => write!(f, "group {name}"),
            Resource::TransactionalId(name) => write!(f, "transactional id {name}"),
        }
    }
}
