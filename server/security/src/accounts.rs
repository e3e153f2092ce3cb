//! The ACLs and users that a node has from the cluster's metadata. The quorum replaces them before anything else sees a change.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};

use crate::acl::{Acl, Acls, Finding, Hosts, WILDCARD};
use crate::authorizer::{Operation, Resource};
use crate::caller::{CallContext, Principal};
use crate::lease::Lease;
use crate::users::Users;

/// A shared handle.
#[derive(Clone, Default)]
pub struct Accounts(Arc<Latest>);

#[derive(Default)]
struct Latest {
    /// `None` until the node has caught up, because its stored metadata may allow what has been revoked since.
    acls: ArcSwapOption<Acls>,
    /// It grows after each change of `acls`.
    acls_version: AtomicU64,
    users: ArcSwap<Users>,
    lease: Lease,
}

impl Accounts {
    pub fn set_acls(&self, acls: Arc<Acls>) {
        let before = self.0.acls.swap(Some(acls.clone()));
        if before.is_none_or(|it| !Arc::ptr_eq(&it, &acls)) {
            self.0.acls_version.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Only super users pass until the ACLs are set again.
    pub fn forget_acls(&self) {
        self.0.acls.store(None);
        self.0.acls_version.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn acls_version(&self) -> u64 {
        self.0.acls_version.load(Ordering::SeqCst)
    }

    #[must_use]
    pub fn lease(&self) -> &Lease {
        &self.0.lease
    }

    /// The entries that name this user or all users.
    #[must_use]
    pub fn acls_of(&self, principal: &Principal) -> Vec<Acl> {
        let names = [principal.to_string(), format!("{}:{WILDCARD}", principal.kind)];
        let is_own = |acl: &&Acl| names.iter().any(|name| *name == *acl.principal);
        self.with_acls(|acls| acls.iter().filter(is_own).cloned().collect())
            .unwrap_or_default()
    }

    /// The users to whom Kafka's own rules give one of these rights, but not ClusterAction. `User:*` stands for all without entries.
    #[must_use]
    pub fn holders(&self, rights: &[(Operation, Resource<'_>)]) -> Vec<CallContext> {
        let found = self.with_acls(|acls| {
            let named = BTreeSet::from_iter(acls.iter().map(|it| (&*it.principal, &*it.host)));
            let callers = named.into_iter().filter_map(|(principal, host)| {
                let address = match Hosts::parse(host)? {
                    Hosts::All => Ipv4Addr::UNSPECIFIED.into(),
                    Hosts::Block(address, _) => address,
                };
                Some(CallContext::new(Principal::parse(principal)?, (address, 0).into()))
            });
            let has = |caller: &CallContext, (operation, resource): (Operation, Resource<'_>)| {
                let (resource_type, name) = resource.parts();
                acls.find(caller, operation, resource_type, name) == Finding::Allowed
            };
            let is_trusted = |caller: &CallContext| has(caller, (Operation::ClusterAction, Resource::Cluster));
            callers
                .filter(|it| rights.iter().any(|right| has(it, *right)) && !is_trusted(it))
                .collect()
        });
        found.unwrap_or_default()
    }

    pub fn set_users(&self, users: Arc<Users>) {
        self.0.users.store(users);
    }

    #[must_use]
    pub fn users(&self) -> Arc<Users> {
        self.0.users.load_full()
    }

    #[must_use]
    pub fn has_user(&self, name: &str) -> bool {
        self.users().credentials(name).next().is_some()
    }

    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.with_acls(|acls| acls.iter().next().is_some()) == Some(true)
    }

    pub(crate) fn with_acls<T>(&self, read: impl FnOnce(&Acls) -> T) -> Option<T> {
        self.0.acls.load().as_deref().map(read)
    }
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Accounts")
    }
}
