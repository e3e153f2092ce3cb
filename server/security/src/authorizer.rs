//! The one place that allows or denies an operation, for Kafka requests, HTTP routes and processors.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use model::{ErrorCode, Monotonic};
use protocol::Request;
use protocol::authorized_operations::{CLUSTER_OPERATIONS, GROUP_OPERATIONS, TOPIC_OPERATIONS};

use crate::accounts::Accounts;
use crate::acl;
use crate::apis::TopicNames;
use crate::audit::{Audit, Reason, changes};
use crate::caller::{CallContext, Interface, Principal};
use crate::lease::{Lease, Outdated};
use crate::recent::{Access, Recent};
use crate::standard_policy::{StandardPolicy, is_reserved};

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
const MODULES_TOPIC: &str = "__millstream_plugins";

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

impl<'a> Resource<'a> {
    /// The resource that an ACL names. An unknown type stands for the cluster.
    pub(crate) fn named(resource_type: i8, name: &'a str) -> Self {
        match resource_type {
            acl::TOPIC if name == MODULES_TOPIC => Resource::Modules,
            acl::TOPIC => Resource::Topic(name),
            acl::GROUP => Resource::Group(name),
            acl::TRANSACTIONAL_ID => Resource::TransactionalId(name),
            _ => Resource::Cluster,
        }
    }

    /// The resource type and the name that ACLs have for it.
    pub(crate) fn parts(self) -> (i8, &'a str) {
        match self {
            Resource::Cluster => (acl::CLUSTER, acl::CLUSTER_NAME),
            Resource::Topic(name) => (acl::TOPIC, name),
            // No pattern but the wildcard covers the empty name.
            Resource::AnyTopic => (acl::TOPIC, ""),
            Resource::Modules => (acl::TOPIC, MODULES_TOPIC),
            Resource::Group(name) => (acl::GROUP, name),
            Resource::TransactionalId(name) => (acl::TRANSACTIONAL_ID, name),
        }
    }
}

/// The users and their rights.
pub trait Policy: Send + Sync {
    /// Who has opened a connection from this address, until they log in.
    fn identify(&self, _address: SocketAddr) -> Principal {
        Principal::anonymous()
    }

    fn is_super_user(&self, _principal: &Principal) -> bool {
        false
    }

    fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool;

    fn explain(&self, _caller: &CallContext, _operation: Operation, _resource: Resource<'_>) -> Reason {
        Reason::NoAcl
    }
}

/// Without a policy, every caller may do everything.
#[derive(Clone, Default)]
pub struct Authorizer {
    policy: Option<Arc<dyn Policy>>,
    audited: Option<Arc<Audited>>,
    /// In this mode, a denial is only recorded.
    only_audits: bool,
    logins: Option<Arc<Logins>>,
}

/// The users of a node that checks passwords but enforces no ACLs.
struct Logins {
    accounts: Accounts,
    /// They need no lease.
    trusted: Vec<Principal>,
}

struct Audited {
    audit: Arc<Audit>,
    /// Those of the policy.
    accounts: Accounts,
    allowed: Recent,
}

/// A missing right.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Denial {
    pub code: ErrorCode,
    pub reason: String,
}

impl Authorizer {
    pub const OPEN: Authorizer = Authorizer {
        policy: None,
        audited: None,
        only_audits: false,
        logins: None,
    };

    #[must_use]
    pub fn new(policy: Arc<dyn Policy>) -> Self {
        Authorizer {
            policy: Some(policy),
            audited: None,
            only_audits: false,
            logins: None,
        }
    }

    #[must_use]
    pub fn audited(policy: StandardPolicy, audit: Arc<Audit>, is_enforced: bool) -> Self {
        let (accounts, allowed) = (policy.accounts.clone(), Recent::new());
        Authorizer {
            policy: Some(Arc::new(policy)),
            audited: Some(Arc::new(Audited {
                audit,
                accounts,
                allowed,
            })),
            only_audits: !is_enforced,
            logins: None,
        }
    }

    #[must_use]
    pub fn audit(&self) -> Option<&Arc<Audit>> {
        self.audited.as_ref().map(|it| &it.audit)
    }

    /// For a node that checks the passwords of `accounts`. It then needs a lease even without ACLs, except for the `trusted` users.
    #[must_use]
    pub fn with_logins(self, accounts: Accounts, trusted: Vec<Principal>) -> Self {
        let is_enforced = self.audited.is_some() && !self.only_audits;
        let logins = (!is_enforced).then(|| Arc::new(Logins { accounts, trusted }));
        Authorizer { logins, ..self }
    }

    /// `None` if the node depends on neither the users nor the ACLs of the cluster.
    #[must_use]
    pub fn lease(&self) -> Option<&Lease> {
        match self.audited.as_ref().filter(|_| !self.only_audits) {
            Some(audited) => Some(audited.accounts.lease()),
            None => self.logins.as_ref().map(|it| it.accounts.lease()),
        }
    }

    /// Whether the node's users and ACLs may be out of date.
    #[must_use]
    pub fn is_outdated(&self, now: Monotonic) -> bool {
        self.lease().is_some_and(|lease| lease.has_ended(now))
    }

    /// Nodes and super users need no lease, because they must be able to repair the cluster.
    ///
    /// # Errors
    /// If the caller or its rights may have been deleted without this node's knowledge.
    pub fn check_lease(&self, caller: &CallContext, now: impl FnOnce() -> Monotonic) -> Result<(), Outdated> {
        let checked = self
            .lease()
            .filter(|it| !it.is_held())
            .map_or(Ok(()), |it| it.check(now()));
        checked.or_else(|outdated| {
            let is_exempt = match &self.logins {
                Some(it) => it.trusted.contains(&caller.principal) || !it.accounts.has_user(&caller.principal.name),
                None => self.grants(caller, Operation::ClusterAction, Resource::Cluster),
            };
            (is_exempt || caller.is_node).then_some(()).ok_or(outdated)
        })
    }

    #[must_use]
    pub fn has_policy(&self) -> bool {
        self.policy.is_some()
    }

    /// The caller of a new connection.
    #[must_use]
    pub fn identify(&self, address: SocketAddr) -> CallContext {
        let principal = self.policy.as_ref().map(|it| it.identify(address));
        CallContext::new(principal.unwrap_or_else(Principal::anonymous), address)
    }

    /// Whether no check of this caller can fail, so that a request need not be examined.
    #[must_use]
    pub fn allows_all(&self, caller: &CallContext) -> bool {
        (self.policy.is_none() && caller.limit.is_none()) || caller.is_node
    }

    /// A token with a limit is no super user.
    #[must_use]
    pub fn is_super_user(&self, caller: &CallContext) -> bool {
        let policy = self.policy.as_ref();
        caller.limit.is_none() && policy.is_none_or(|it| it.is_super_user(&caller.principal))
    }

    /// Whether a list shows the resource. Nothing is recorded, because the caller has not asked for it.
    #[must_use]
    pub fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
        match self.only_audits {
            true => is_within_limit(caller, operation, resource),
            false => self.grants(caller, operation, resource),
        }
    }

    /// Whether the caller has the right, also in the audit mode.
    #[must_use]
    pub fn grants(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
        let policy = self.policy.as_deref().filter(|_| !caller.is_node);
        policy.is_none_or(|policy| grants(policy, caller, operation, resource))
            && is_within_limit(caller, operation, resource)
    }

    /// The caller's operations on a resource, as the bits that responses report (KIP-430).
    #[must_use]
    pub fn operations(&self, caller: &CallContext, resource: Resource<'_>) -> i32 {
        let possible = match resource {
            Resource::Cluster => CLUSTER_OPERATIONS,
            Resource::Group(_) => GROUP_OPERATIONS,
            _ => TOPIC_OPERATIONS,
        };
        let policy = self.policy.as_deref().filter(|_| !caller.is_node && !self.only_audits);
        let allows = |operation| {
            policy.is_none_or(|it| it.allows(caller, operation, resource))
                && is_within_limit(caller, operation, resource)
        };
        if policy.is_none() && caller.limit.is_none() {
            return possible;
        }
        if resource == Resource::Cluster && !allows(Operation::Describe) {
            return 0;
        }
        let bit = |operation: &Operation| (1 << operation.code()) & possible;
        Operation::ALL
            .iter()
            .filter(|it| bit(it) != 0 && allows(**it))
            .map(bit)
            .sum()
    }

    /// Decides on an access, and records it.
    ///
    /// # Errors
    /// If the caller lacks the right.
    pub fn check(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> Result<(), Denial> {
        let audited = self.audited.as_deref().filter(|_| !caller.is_node);
        // The version is read before the decision, so a change in between makes the entry useless and not wrong.
        let recent = audited.and_then(|it| {
            let version = it.accounts.acls_version() + it.audit.period();
            Some((&it.allowed, Access::new(caller, operation, resource, version)?))
        });
        if recent
            .as_ref()
            .is_some_and(|(allowed, access)| allowed.contains(access))
        {
            return Ok(());
        }
        if self.decide(caller, operation, resource)?
            && let Some((allowed, access)) = recent
        {
            allowed.insert(&access);
        }
        Ok(())
    }

    /// `Ok(false)` if only the audit mode allows the access.
    #[inline(never)] // Otherwise a remembered access pays for this large frame.
    fn decide(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> Result<bool, Denial> {
        let audited = self.audited.as_deref().filter(|_| !caller.is_node);
        let is_granted = self.grants(caller, operation, resource);
        let is_beyond_limit = !is_granted && !is_within_limit(caller, operation, resource);
        let is_enforced = !self.only_audits || is_beyond_limit;
        if let Some((Audited { audit, .. }, policy)) = audited.zip(self.policy.as_ref()) {
            let explain = || match is_beyond_limit {
                true => Reason::TokenLimit,
                false => policy.explain(caller, operation, resource),
            };
            audit.access(caller, (operation, resource), (is_granted, is_enforced), explain);
        }
        if is_granted || !is_enforced {
            return Ok(is_granted);
        }
        let code = match resource {
            Resource::Cluster => ErrorCode::ClusterAuthorizationFailed,
            Resource::Topic(_) | Resource::AnyTopic | Resource::Modules => ErrorCode::TopicAuthorizationFailed,
            Resource::Group(_) => ErrorCode::GroupAuthorizationFailed,
            Resource::TransactionalId(_) => ErrorCode::TransactionalIdAuthorizationFailed,
        };
        let subject = if is_beyond_limit { "this token of " } else { "" };
        let mut reason = format!(
            "{subject}{} lacks the right {operation:?} on {resource}",
            caller.principal
        );
        if is_reserved(operation, resource) {
            reason += ", which belongs to Millstream itself and also needs ClusterAction on the cluster";
        }
        Err(Denial { code, reason })
    }

    /// Records what an administrative request is about to change.
    pub fn record_changes(&self, caller: &CallContext, request: &Request, names: TopicNames<'_>) {
        if self.audited.is_some() {
            changes(request, names, &mut |resource, detail| {
                self.record_change(caller, &request.api_key().to_string(), resource, detail);
            });
        }
    }

    pub fn record_change(
        &self,
        caller: &CallContext,
        operation: &str,
        resource: Resource<'_>,
        detail: serde_json::Value,
    ) {
        if let Some(audit) = self.audit().filter(|_| !caller.is_node) {
            audit.change(caller, operation, resource, detail);
        }
    }

    /// `user` is only for a name that exists, and `cause` must quote nothing that the client has sent.
    pub fn record_failed_login(&self, interface: Interface, address: IpAddr, user: Option<&str>, cause: &str) {
        if let Some(audit) = self.audit() {
            audit.failed_login(interface, address, user, cause);
        }
    }
}

/// Some rights on the cluster and on topics stand in for each other.
fn grants(policy: &dyn Policy, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
    policy.allows(caller, operation, resource)
        || match (operation, resource) {
            (Operation::Create, Resource::Topic(_) | Resource::AnyTopic) if !is_reserved(operation, resource) => {
                policy.allows(caller, operation, Resource::Cluster)
            }
            (Operation::IdempotentWrite, _) => policy.allows(caller, Operation::Write, Resource::AnyTopic),
            _ => false,
        }
}

fn is_within_limit(caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
    let limit = caller.limit.as_ref();
    limit.is_none_or(|limit| grants(&limit.policy, caller, operation, resource))
}

impl fmt::Debug for Authorizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authorizer")
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resource::Cluster => f.write_str("the cluster"),
            // Such a name stands for a pipeline, and its dot would look like the end of a sentence.
            Resource::Topic(name) if name.ends_with('.') => write!(f, "the topics {name}*"),
            Resource::Topic(name) => write!(f, "topic {name}"),
            Resource::AnyTopic => f.write_str("any topic"),
            Resource::Modules => write!(f, "topic {MODULES_TOPIC}"),
            Resource::Group(name) => write!(f, "group {name}"),
            Resource::TransactionalId(name) => write!(f, "transactional id {name}"),
        }
    }
}
