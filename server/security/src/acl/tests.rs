//! Compares the index with a scan of all entries.

use proptest::prelude::*;

use super::*;
use crate::Principal;

fn any_acl() -> impl Strategy<Value = Acl> {
    let principal = prop::sample::select(&["User:ada", "User:bob", "User:*", "Role:ada", "Role:*"][..]);
    let host = prop::sample::select(&["*", "10.0.0.1", "10.0.0.0/31", "10.0.0.2", "ada.example"][..]);
    let parts = (
        TOPIC..=GROUP,
        "[abé]{1,3}|\\*",
        LITERAL..=PREFIXED,
        principal,
        host,
        2..=12_i8,
        DENY..=ALLOW,
    );
    parts.prop_map(
        |(resource_type, name, pattern_type, principal, host, operation, permission)| Acl {
            resource_type,
            name: name.into(),
            pattern_type,
            principal: principal.into(),
            host: host.into(),
            operation,
            permission,
        },
    )
}

fn scan(acls: &[Acl], operation: Operation, name: &str) -> Finding {
    let covers = |acl: &&Acl| match acl.pattern_type {
        LITERAL => ["*", name].contains(&&*acl.name),
        _ => name.starts_with(&*acl.name),
    };
    let of_topic = Vec::from_iter(acls.iter().filter(|it| it.resource_type == TOPIC).filter(covers));
    let has = |permission: i8, operations: &[i8]| {
        of_topic.iter().any(|it| {
            ["User:ada", "User:*"].contains(&&*it.principal)
                && ["*", "10.0.0.1", "10.0.0.0/31"].contains(&&*it.host)
                && it.permission == permission
                && operations.contains(&it.operation)
        })
    };
    let implying: &[i8] = match operation {
        Operation::Describe => &[3, 4, 6, 7],
        Operation::DescribeConfigs => &[11],
        _ => &[],
    };
    match () {
        () if of_topic.is_empty() => Finding::NoEntries,
        () if has(DENY, &[2, operation.code()]) => Finding::Denied,
        () if has(ALLOW, &[2, operation.code()]) || has(ALLOW, implying) => Finding::Allowed,
        () => Finding::NotAllowed,
    }
}

proptest! {
    #[test]
    fn the_index_finds_what_a_scan_finds_after_any_removals(
        mut acls in prop::collection::vec(any_acl(), 0..60),
        removed in 0..30_usize,
        name in "[abé]{0,4}",
    ) {
        let (mut index, mut fresh) = (Acls::default(), Acls::default());
        acls.iter().for_each(|it| index.insert(it.clone()));
        for acl in acls.drain(..removed.min(acls.len())) {
            prop_assert!(index.remove(&acl).is_some());
        }
        acls.iter().rev().for_each(|it| fresh.insert(it.clone()));
        prop_assert_eq!(&index, &fresh);
        let caller = CallContext::new(Principal::user("ada"), "[::ffff:10.0.0.1]:1".parse().unwrap());
        for operation in Operation::ALL {
            prop_assert_eq!(index.find(&caller, operation, TOPIC, &name), scan(&acls, operation, &name));
        }
    }
}

#[test]
fn a_block_contains_the_addresses_with_its_leading_bits() {
    for (block, address, contains) in [
        ("10.1.0.0/16", "10.1.255.3", true),
        ("10.1.0.0/16", "10.2.0.0", false),
        ("0.0.0.0/0", "192.0.2.1", true),
        ("0.0.0.0/0", "::1", false),
        ("::/0", "2001:db8::1", true),
        ("2001:db8::/33", "2001:db8:8000::", false),
        ("0:0:0:0:0:0:0:1", "::1", true),
    ] {
        assert_eq!(
            Hosts::parse(block).unwrap().contains(address.parse().unwrap()),
            contains,
            "{block} {address}"
        );
    }
    assert_eq!(["10.0.0.0/33", "10.0.0.0/", "host"].map(Hosts::parse), [None; 3]);
}
