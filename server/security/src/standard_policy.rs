//! The rules of Kafka's StandardAuthorizer, in this order: super users, denying entries, allowing entries, and the default for a
//! resource without entries.

use crate::accounts::Accounts;
use crate::acl::{self, Acls, Finding};
use crate::audit::{AUDIT_TOPIC, Reason};
use crate::authorizer::{Operation, Policy, Resource};
use crate::caller::{CallContext, Principal};

const OWN_TOPIC_PREFIX: &str = "__millstream_";
const HTTP_TRANSACTION_PREFIX: &str = "millstream-http-";
/// The transactional id of a task is its processor's name, this, and its partition.
const TASK_INFIX: &str = ".task-";

#[derive(Debug)]
pub struct StandardPolicy {
    pub accounts: Accounts,
    pub super_users: Vec<Principal>,
    /// `allow.everyone.if.no.acl.found`
    pub allows_without_acls: bool,
}

impl Policy for StandardPolicy {
    fn is_super_user(&self, principal: &Principal) -> bool {
        self.super_users.contains(principal)
    }

    fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
        if self.is_super_user(&caller.principal) {
            return true;
        }
        let allowed = self.accounts.with_acls(|acls| {
            let allows = |operation, resource_type, name| match acls.find(caller, operation, resource_type, name) {
                Finding::NoEntries => self.allows_without_acls,
                finding => finding == Finding::Allowed,
            };
            let (resource_type, name) = resource.parts();
            let is_allowed = allows(operation, resource_type, name)
                || (resource == Resource::AnyTopic && acls.allows_on_any(caller, operation, acl::TOPIC));
            is_allowed
                && (!is_reserved(operation, resource)
                    || allows(Operation::ClusterAction, acl::CLUSTER, acl::CLUSTER_NAME))
        });
        allowed.unwrap_or(false)
    }

    fn explain(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> Reason {
        if self.is_super_user(&caller.principal) {
            return Reason::SuperUser;
        }
        if is_reserved(operation, resource) && !self.allows(caller, Operation::ClusterAction, Resource::Cluster) {
            return Reason::Reserved;
        }
        let (resource_type, name) = resource.parts();
        let deciding = |acls: &Acls| acls.decide(caller, operation, resource_type, name).1.cloned();
        self.accounts
            .with_acls(deciding)
            .flatten()
            .map_or(Reason::NoAcl, Reason::Acl)
    }
}

/// Whether only nodes may do this. An ACL for `*` could otherwise forge deployments, read their secrets or fence a task.
pub(crate) fn is_reserved(operation: Operation, resource: Resource<'_>) -> bool {
    match resource {
        Resource::Topic(AUDIT_TOPIC) => !matches!(operation, Operation::Read | Operation::Describe),
        // Kafka takes `.` and `_` for the same, so a topic with dots would keep the real one from being created.
        Resource::Topic(name) => name.as_bytes().get(..OWN_TOPIC_PREFIX.len()).is_some_and(|start| {
            let mut pairs = start.iter().zip(OWN_TOPIC_PREFIX.bytes());
            pairs.all(|(found, wanted)| *found == wanted || (*found, wanted) == (b'.', b'_'))
        }),
        Resource::TransactionalId(id) if operation == Operation::Write => {
            let is_task = id
                .rsplit_once(TASK_INFIX)
                .is_some_and(|(_, it)| it.parse::<u32>().is_ok());
            is_task || id.starts_with(HTTP_TRANSACTION_PREFIX)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::acl::{ALLOW, Acl, DENY, LITERAL, PREFIXED, TOPIC, TRANSACTIONAL_ID};
    use crate::authorizer::Operation::{Read, Write};

    /// Each entry gives Ada all operations, or denies them.
    fn policy(entries: &[(i8, i8, i8, &str)], allows_without_acls: bool) -> StandardPolicy {
        let (accounts, mut acls) = (Accounts::default(), Acls::default());
        for &(permission, resource_type, pattern_type, name) in entries {
            acls.insert(Acl {
                resource_type,
                name: name.into(),
                pattern_type,
                principal: "User:ada".into(),
                host: "*".into(),
                operation: acl::ALL_OPERATIONS,
                permission,
            });
        }
        accounts.set_acls(Arc::new(acls));
        StandardPolicy {
            accounts,
            super_users: vec![Principal::user("root")],
            allows_without_acls,
        }
    }

    fn user(name: &str) -> CallContext {
        CallContext::new(Principal::user(name), "127.0.0.1:1".parse().unwrap())
    }

    #[test]
    fn only_super_users_pass_until_the_acls_are_loaded() {
        let policy = StandardPolicy {
            accounts: Accounts::default(),
            ..policy(&[], true)
        };
        assert_eq!(
            ["root", "ada"].map(|it| policy.allows(&user(it), Read, Resource::Topic("t"))),
            [true, false]
        );
    }

    #[test]
    fn the_default_applies_only_to_a_resource_without_entries() {
        let policy = policy(&[(ALLOW, TOPIC, PREFIXED, "a")], true);
        assert_eq!(
            ["ab", "b"].map(|it| policy.allows(&user("bob"), Read, Resource::Topic(it))),
            [false, true]
        );
    }

    #[test]
    fn the_right_to_create_any_topic_does_not_cover_those_of_the_nodes() {
        let policy = policy(&[], false);
        let mut acls = Acls::default();
        acls.insert(Acl {
            resource_type: acl::CLUSTER,
            name: acl::CLUSTER_NAME.into(),
            pattern_type: LITERAL,
            principal: "User:ada".into(),
            host: "*".into(),
            operation: Operation::Create.code(),
            permission: ALLOW,
        });
        policy.accounts.set_acls(Arc::new(acls));
        let authorizer = crate::Authorizer::new(Arc::new(policy));
        let allows = |name| authorizer.allows(&user("ada"), Operation::Create, Resource::Topic(name));
        assert_eq!(["orders", "__millstream.deployments"].map(allows), [true, false]);
    }

    #[test]
    fn a_wildcard_does_not_cover_what_belongs_to_the_nodes() {
        let policy = policy(
            &[(ALLOW, TOPIC, LITERAL, "*"), (ALLOW, TRANSACTIONAL_ID, LITERAL, "*")],
            false,
        );
        for (resource, is_allowed) in [
            (Resource::Topic("__millstream_deployments"), false),
            (Resource::Topic("_.millstream.requests"), false),
            (Resource::Topic(AUDIT_TOPIC), false),
            (Resource::TransactionalId("count.task-0"), false),
            (Resource::TransactionalId("millstream-http-1-0"), false),
            (Resource::TransactionalId("my.task-list"), true),
            (Resource::Modules, true),
        ] {
            assert_eq!(policy.allows(&user("ada"), Write, resource), is_allowed, "{resource}");
        }
    }

    #[test]
    fn a_right_on_any_topic_needs_an_entry_that_no_denial_covers() {
        for (allowed, denied, has_right) in [
            ((PREFIXED, "a"), (LITERAL, "a"), true),
            ((LITERAL, "ab"), (PREFIXED, "a"), false),
            ((PREFIXED, "ab"), (LITERAL, "*"), false),
            ((LITERAL, "*"), (PREFIXED, "a"), true),
        ] {
            let policy = policy(
                &[(ALLOW, TOPIC, allowed.0, allowed.1), (DENY, TOPIC, denied.0, denied.1)],
                false,
            );
            assert_eq!(
                policy.allows(&user("ada"), Write, Resource::AnyTopic),
                has_right,
                "{allowed:?} {denied:?}"
            );
        }
    }
}
