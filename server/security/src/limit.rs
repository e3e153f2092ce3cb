//! The rights to which an API token limits its user. A limit only takes rights away.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::accounts::Accounts;
use crate::acl::{ALLOW, Acl, Acls, LITERAL, PREFIXED, WILDCARD};
use crate::authorizer::{Operation, Resource};
use crate::standard_policy::StandardPolicy;

/// An operation on the resources that a name covers, with Kafka's codes. This form is stored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Right {
    pub resource_type: i8,
    pub name: String,
    pub is_prefix: bool,
    pub operation: i8,
}

impl Right {
    #[must_use]
    pub fn of(acl: &Acl) -> Self {
        Right {
            resource_type: acl.resource_type,
            name: acl.name.to_string(),
            is_prefix: acl.pattern_type == PREFIXED,
            operation: acl.operation,
        }
    }

    /// `None` if it covers several resources or operations.
    #[must_use]
    pub fn single(&self) -> Option<(Operation, Resource<'_>)> {
        let operation = Operation::ALL.into_iter().find(|it| it.code() == self.operation)?;
        let resource = Resource::named(self.resource_type, &self.name);
        (!self.is_prefix && self.name != WILDCARD).then_some((operation, resource))
    }

    /// The entry that gives this right to all users.
    #[must_use]
    pub fn for_everyone(&self) -> Acl {
        Acl {
            resource_type: self.resource_type,
            name: self.name.as_str().into(),
            pattern_type: if self.is_prefix { PREFIXED } else { LITERAL },
            principal: "User:*".into(),
            host: WILDCARD.into(),
            operation: self.operation,
            permission: ALLOW,
        }
    }
}

/// It is judged like ACLs, so Read includes Describe, and `*` does not cover the nodes' own topics.
#[derive(Debug)]
pub struct Limit {
    rights: Vec<Right>,
    pub(crate) policy: StandardPolicy,
}

impl Limit {
    #[must_use]
    pub fn new(rights: Vec<Right>) -> Self {
        let accounts = Accounts::default();
        accounts.set_acls(Arc::new(Acls::from_iter(rights.iter().map(Right::for_everyone))));
        let policy = StandardPolicy {
            accounts,
            super_users: Vec::new(),
            allows_without_acls: false,
        };
        Limit { rights, policy }
    }

    #[must_use]
    pub fn rights(&self) -> &[Right] {
        &self.rights
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Operation::{Describe, Read, Write};
    use crate::acl::{ALL_OPERATIONS, TOPIC};
    use crate::audit::Audit;
    use crate::{Authorizer, CallContext, Principal};

    fn limited(user: &str, name: &str, operation: i8) -> CallContext {
        let right = Right {
            resource_type: TOPIC,
            name: name.to_owned(),
            is_prefix: false,
            operation,
        };
        let mut caller = CallContext::new(Principal::user(user), "127.0.0.1:1".parse().unwrap());
        caller.limit = Some(Arc::new(Limit::new(vec![right])));
        caller
    }

    fn policy() -> StandardPolicy {
        StandardPolicy {
            super_users: vec![Principal::user("root")],
            ..Limit::new(Vec::new()).policy
        }
    }

    #[test]
    fn a_limit_holds_for_a_super_user_in_the_audit_mode_and_without_acls() {
        let audit = Audit::new(model::BrokerId::new(1), [0; 32], || model::Timestamp::from_millis(0));
        let (reader, wide) = (limited("root", "a", Read.code()), limited("root", "*", ALL_OPERATIONS));
        for authorizer in [
            Authorizer::new(Arc::new(policy())),
            Authorizer::audited(policy(), Arc::new(audit), false),
            Authorizer::OPEN,
        ] {
            for (caller, operation, topic, is_allowed) in [
                (&reader, Read, "a", true),
                (&reader, Describe, "a", true),
                (&reader, Write, "a", false),
                (&reader, Read, "b", false),
                (&wide, Write, "b", true),
                (&wide, Write, "__millstream_tokens", false),
            ] {
                let resource = Resource::Topic(topic);
                let verdicts = [
                    authorizer.check(caller, operation, resource).is_ok(),
                    authorizer.allows(caller, operation, resource),
                    authorizer.grants(caller, operation, resource),
                    authorizer.operations(caller, resource) & (1 << operation.code()) != 0,
                ];
                assert_eq!(verdicts, [is_allowed; 4], "{operation:?} on {topic}");
                assert!(!authorizer.allows_all(caller) && !authorizer.is_super_user(caller));
            }
        }
    }

    #[test]
    fn a_limit_gives_no_right_that_the_user_lacks() {
        let caller = limited("ada", "*", ALL_OPERATIONS);
        assert!(!Authorizer::new(Arc::new(policy())).allows(&caller, Read, Resource::Topic("a")));
    }
}
