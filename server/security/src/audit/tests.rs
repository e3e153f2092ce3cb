//! What an authorizer records, and within which bounds.

use std::sync::Arc;

use protocol::Request;
use protocol::messages::incremental_alter_configs_request::*;

use super::*;
use crate::acl::{ALLOW, Acls, PREFIXED, TOPIC};
use crate::lease::LEASE;
use crate::scram::{Algorithm, Credential};
use crate::{Accounts, Authorizer, Limit, Principal, StandardPolicy};

/// Ada may read the topics that begin with `a`.
fn audited(is_enforced: bool) -> (Authorizer, Arc<Audit>, CallContext) {
    audited_with(Accounts::default(), is_enforced)
}

fn audited_with(accounts: Accounts, is_enforced: bool) -> (Authorizer, Arc<Audit>, CallContext) {
    let mut acls = Acls::default();
    acls.insert(Acl {
        resource_type: TOPIC,
        name: "a".into(),
        pattern_type: PREFIXED,
        principal: "User:ada".into(),
        host: "*".into(),
        operation: Operation::Read.code(),
        permission: ALLOW,
    });
    accounts.set_acls(Arc::new(acls));
    let policy = StandardPolicy {
        accounts,
        super_users: vec![Principal::user("root")],
        allows_without_acls: false,
    };
    let audit = Arc::new(Audit::new(BrokerId::new(7), [0; 32], || Timestamp::from_millis(5)));
    let ada = CallContext::new(Principal::user("ada"), "10.0.0.1:1".parse().unwrap());
    (Authorizer::audited(policy, audit.clone(), is_enforced), audit, ada)
}

fn fields(audit: &Audit, name: &str) -> Vec<Value> {
    let events = audit.take().into_iter();
    events
        .map(|it| serde_json::from_str::<Value>(&it).unwrap()[name].take())
        .collect()
}

#[test]
fn an_access_is_recorded_with_its_acl() {
    let (authorizer, audit, ada) = audited(true);
    authorizer
        .check(&ada, Operation::Describe, Resource::Topic("ab"))
        .unwrap();
    let expected = json!({
        "event": "access", "time": 5, "node": 7, "principal": "User:ada", "address": "10.0.0.1", "interface": "kafka",
        "operation": "Describe", "resource_type": "topic", "resource": "ab", "result": "allowed", "reason": "acl",
        "acl": {"principal": "User:ada", "permission": "allow", "operation": "Read", "resource_type": "topic", "name": "a", "prefix": true, "host": "*"},
    });
    assert_eq!(serde_json::from_str::<Value>(&audit.take()[0]).unwrap(), expected);
}

#[test]
fn each_access_is_recorded_once_for_its_period() {
    let (authorizer, audit, ada) = audited(true);
    let results = || {
        for topic in ["a", "b", "a", "b"] {
            let _ = authorizer.check(&ada, Operation::Read, Resource::Topic(topic));
        }
        fields(&audit, "result")
    };
    assert_eq!(results(), ["allowed", "denied"]);
    audit.forget_refused();
    assert_eq!(results(), ["denied"]);
    audit.forget_allowed();
    assert_eq!(results(), ["allowed"]);
}

#[test]
fn an_allowed_access_is_remembered_only_for_its_caller_and_until_the_acls_change() {
    let accounts = Accounts::default();
    let (authorizer, audit, ada) = audited_with(accounts.clone(), true);
    let may_read = |caller: &CallContext, resource| authorizer.check(caller, Operation::Read, resource).is_ok();
    let (topic, mut token) = (Resource::Topic("a"), ada.clone());
    assert!(may_read(&ada, topic) && !may_read(&ada, Resource::Group("a")));
    assert!(authorizer.check(&ada, Operation::Write, topic).is_err());
    // There are more users than slots, so some share that of Ada.
    let other = |number: u32| CallContext::new(Principal::user(&number.to_string()), ada.address);
    assert!(!(0..100_000).any(|number| may_read(&other(number), topic)));
    audit.take();
    token.token = Some(0xab);
    assert!(may_read(&token, topic));
    assert_eq!(fields(&audit, "token"), ["00000000000000ab"]);
    token.limit = Some(Arc::new(Limit::new(Vec::new())));
    for id in [Some(0xac), None] {
        token.token = id;
        assert!(!may_read(&token, topic));
    }
    assert!(may_read(&ada, topic));
    accounts.set_acls(Arc::default());
    assert!(!may_read(&ada, topic));
}

#[test]
fn without_a_lease_only_super_users_are_served_unless_acls_are_not_enforced() {
    for is_enforced in [true, false] {
        let accounts = Accounts::default();
        let (authorizer, _, ada) = audited_with(accounts.clone(), is_enforced);
        let (root, start) = (
            CallContext::new(Principal::user("root"), ada.address),
            model::Monotonic::from_millis(0),
        );
        accounts.lease().renew(std::time::Duration::ZERO, start);
        let served = |now| [&ada, &root].map(|caller| authorizer.check_lease(caller, || now).is_ok());
        assert_eq!(
            [served(start), served(start.plus(LEASE))],
            [[true, true], [!is_enforced, true]]
        );
    }
}

#[test]
fn without_a_lease_and_without_acls_a_user_with_a_password_is_refused() {
    let (accounts, mut users) = (Accounts::default(), crate::Users::default());
    for name in ["ada", "node"] {
        users.insert(name, Credential::new(Algorithm::Sha256, &[0; 32], b"salt", 1));
    }
    accounts.set_users(Arc::new(users));
    let start = model::Monotonic::from_millis(0);
    accounts.lease().renew(std::time::Duration::ZERO, start);
    let authorizer = Authorizer::OPEN.with_logins(accounts, vec![Principal::user("node")]);
    let callers =
        ["ada", "node", "CN=bob"].map(|it| CallContext::new(Principal::user(it), "10.0.0.1:1".parse().unwrap()));
    let served = |now| callers.each_ref().map(|it| authorizer.check_lease(it, || now).is_ok());
    assert_eq!(
        [served(start), served(start.plus(LEASE))],
        [[true; 3], [false, true, true]]
    );
}

#[test]
fn the_audit_mode_allows_a_denied_access_and_records_no_list() {
    let (authorizer, audit, ada) = audited(false);
    assert!(authorizer.allows(&ada, Operation::Describe, Resource::Topic("listed")));
    assert!(authorizer.check(&ada, Operation::Write, Resource::Topic("a")).is_ok());
    assert_eq!(fields(&audit, "result"), [WOULD_DENY]);
}

#[test]
fn a_caller_with_too_many_denials_hides_none_of_another() {
    let (authorizer, audit, ada) = audited(true);
    for number in 0..REFUSED_PER_CALLER_MAX + 3 {
        let _ = authorizer.check(&ada, Operation::Read, Resource::Group(&number.to_string()));
    }
    assert_eq!((audit.take().len(), audit.dropped()), (REFUSED_PER_CALLER_MAX, 3));
    let bob = CallContext::new(Principal::user("bob"), ada.address);
    let _ = authorizer.check(&bob, Operation::Read, Resource::Group(&"é".repeat(1000)));
    assert_eq!(fields(&audit, "resource"), ["é".repeat(NAME_BYTES_MAX / 2) + "*"]);
}

#[test]
fn a_full_queue_drops_accesses_before_changes() {
    let (authorizer, audit, ada) = audited(true);
    let change = |bytes| audit.change(&ada, "", Resource::Cluster, "x".repeat(bytes).into());
    change(ACCESS_BYTES_MAX);
    let _ = authorizer.check(&ada, Operation::Read, Resource::Cluster);
    change(1);
    change(ACCESS_BYTES_MAX);
    assert_eq!(
        (fields(&audit, "event"), audit.dropped()),
        (vec![json!("change"); 2], 2)
    );
}

#[test]
fn a_change_of_configuration_names_its_keys_and_no_value() {
    let (authorizer, audit, ada) = audited(true);
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: 4,
            resource_name: "1".into(),
            configs: vec![AlterableConfig {
                name: "ssl.key.password".into(),
                value: Some("hush".into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    authorizer.record_changes(&ada, &Request::from(request), &|_| None);
    assert_eq!(
        fields(&audit, "detail"),
        [json!({"name": "1", "keys": ["ssl.key.password"]})]
    );
}
