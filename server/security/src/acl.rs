//! Access control entries with Kafka's codes, the filters that select them, and their index.
//!
//! Codes stay numbers, because an entry from Kafka may be about a resource or an operation that Millstream does not have.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Bound;

use protocol::Text;

use crate::authorizer::Operation;
use crate::caller::CallContext;

/// In a filter, it matches every resource type, pattern type, operation or permission.
pub const ANY: i8 = 1;
pub const TOPIC: i8 = 2;
pub const GROUP: i8 = 3;
pub const CLUSTER: i8 = 4;
pub const TRANSACTIONAL_ID: i8 = 5;
/// In a filter, it selects the patterns that cover the name.
pub const MATCH: i8 = 2;
pub const LITERAL: i8 = 3;
pub const PREFIXED: i8 = 4;
pub const ALL_OPERATIONS: i8 = 2;
pub const DENY: i8 = 2;
pub const ALLOW: i8 = 3;

/// The only name of the cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// Every resource, user or host.
pub const WILDCARD: &str = "*";

/// The names of the codes from 2 on.
pub const RESOURCE_TYPES: [&str; 6] = [
    "topic",
    "group",
    "cluster",
    "transactional-id",
    "delegation-token",
    "user",
];
pub const OPERATIONS: [&str; 14] = [
    "All",
    "Read",
    "Write",
    "Create",
    "Delete",
    "Alter",
    "Describe",
    "ClusterAction",
    "DescribeConfigs",
    "AlterConfigs",
    "IdempotentWrite",
    "CreateTokens",
    "DescribeTokens",
    "TwoPhaseCommit",
];

/// The entry of [`RESOURCE_TYPES`] or [`OPERATIONS`] for a code.
#[must_use]
pub fn name_of(names: &[&'static str], code: i8) -> Option<&'static str> {
    names.get(usize::try_from(code).ok()?.checked_sub(2)?).copied()
}

/// The reverse of [`name_of`]. Case, `-` and `_` do not matter, so Kafka's `DESCRIBE_CONFIGS` is found too.
#[must_use]
pub fn code_of(names: &[&str], text: &str) -> Option<i8> {
    let plain = |text: &str| text.replace(['-', '_'], "").to_ascii_lowercase();
    let index = names.iter().position(|name| plain(name) == plain(text))?;
    i8::try_from(index + 2).ok()
}

/// One entry.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Acl {
    pub resource_type: i8,
    pub name: Text,
    pub pattern_type: i8,
    /// `TYPE:NAME`
    pub principal: Text,
    pub host: Text,
    pub operation: i8,
    pub permission: i8,
}

/// Selects entries. `None` matches every text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Filter {
    pub resource_type: i8,
    pub name: Option<Text>,
    pub pattern_type: i8,
    pub principal: Option<Text>,
    pub host: Option<Text>,
    pub operation: i8,
    pub permission: i8,
}

impl Acl {
    #[must_use]
    pub fn permission_name(&self) -> &'static str {
        if self.permission == ALLOW { "allow" } else { "deny" }
    }

    /// The entry as `acl list` and audit events show it.
    #[must_use]
    pub fn document(&self) -> serde_json::Value {
        serde_json::json!({
            "principal": &*self.principal,
            "permission": self.permission_name(),
            "operation": name_of(&OPERATIONS, self.operation),
            "resource_type": name_of(&RESOURCE_TYPES, self.resource_type),
            "name": &*self.name,
            "prefix": self.pattern_type == PREFIXED,
            "host": &*self.host,
        })
    }

    /// # Errors
    /// Why it cannot be stored, in Kafka's words.
    pub fn check(&self) -> Result<(), String> {
        let host = &*self.host;
        Err(if self.resource_type == CLUSTER && &*self.name != CLUSTER_NAME {
            format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")
        } else if self.name.is_empty() {
            "Invalid empty resource name".to_owned()
        } else if name_of(&RESOURCE_TYPES, self.resource_type).is_none() {
            format!("Invalid resourceType {}", self.resource_type)
        } else if ![LITERAL, PREFIXED].contains(&self.pattern_type) {
            format!("Invalid patternType {}", self.pattern_type)
        } else if name_of(&OPERATIONS, self.operation).is_none() {
            format!("Invalid operation {}", self.operation)
        } else if ![DENY, ALLOW].contains(&self.permission) {
            format!("Invalid permissionType {}", self.permission)
        } else if !self.principal.contains(':') {
            format!(
                "Could not parse principal from `{}` (no colon is present separating the principal type from the principal name)",
                self.principal
            )
        } else if host.contains('/') && Hosts::parse(host).is_none() {
            format!("Invalid CIDR notation '{host}'")
        } else {
            return Ok(());
        })
    }
}

impl Filter {
    pub const EVERYTHING: Filter = Filter {
        resource_type: ANY,
        name: None,
        pattern_type: ANY,
        principal: None,
        host: None,
        operation: ANY,
        permission: ANY,
    };

    /// Whether all its codes are known.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        (self.resource_type == ANY || name_of(&RESOURCE_TYPES, self.resource_type).is_some())
            && (self.operation == ANY || name_of(&OPERATIONS, self.operation).is_some())
            && (ANY..=PREFIXED).contains(&self.pattern_type)
            && (ANY..=ALLOW).contains(&self.permission)
    }

    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        let code = |wanted: i8, found: i8| wanted == ANY || wanted == found;
        let text = |wanted: &Option<Text>, found: &Text| wanted.as_ref().is_none_or(|it| it == found);
        let pattern = match (self.pattern_type, &self.name) {
            (MATCH, None) => true,
            (MATCH, Some(name)) if acl.pattern_type == PREFIXED => name.starts_with(&*acl.name),
            (MATCH, Some(name)) => *name == acl.name || &*acl.name == WILDCARD,
            _ => code(self.pattern_type, acl.pattern_type) && text(&self.name, &acl.name),
        };
        pattern
            && code(self.resource_type, acl.resource_type)
            && code(self.operation, acl.operation)
            && code(self.permission, acl.permission)
            && text(&self.principal, &acl.principal)
            && text(&self.host, &acl.host)
    }
}

/// The addresses that an entry is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hosts {
    All,
    /// An address and the number of its leading bits that count.
    Block(IpAddr, u32),
}

impl Hosts {
    /// Reads `*`, an address or a CIDR block.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text == WILDCARD {
            return Some(Hosts::All);
        }
        let Some((address, bits)) = text.split_once('/') else {
            let address = text.parse::<IpAddr>().ok()?.to_canonical();
            return Some(Hosts::Block(address, width(address)));
        };
        let (address, bits) = (address.parse().ok()?, bits.parse().ok()?);
        (bits <= width(address)).then_some(Hosts::Block(address, bits))
    }

    #[must_use]
    pub fn contains(self, address: IpAddr) -> bool {
        let (differing, ignored) = match (self, address.to_canonical()) {
            (Hosts::All, _) => return true,
            (Hosts::Block(IpAddr::V4(block), bits), IpAddr::V4(it)) => {
                (u128::from(block.to_bits() ^ it.to_bits()), 32 - bits)
            }
            (Hosts::Block(IpAddr::V6(block), bits), IpAddr::V6(it)) => (block.to_bits() ^ it.to_bits(), 128 - bits),
            _ => return false,
        };
        differing.checked_shr(ignored).unwrap_or(0) == 0
    }
}

fn width(address: IpAddr) -> u32 {
    if address.is_ipv4() { 32 } else { 128 }
}

/// All entries, arranged so that a check visits only those of its resource and its user.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Acls {
    /// By resource type and pattern type.
    patterns: BTreeMap<(i8, i8), BTreeMap<String, Grants>>,
}

/// The entries of one pattern, by the name of their principal.
type Grants = BTreeMap<String, Vec<Grant>>;

#[derive(Clone, PartialEq, Debug)]
struct Grant {
    acl: Acl,
    /// `None` for a host name, which matches no caller.
    hosts: Option<Hosts>,
}

/// What the entries say about one operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Finding {
    /// The resource has no entries for anybody.
    NoEntries,
    NotAllowed,
    Allowed,
    Denied,
}

impl FromIterator<Acl> for Acls {
    fn from_iter<T: IntoIterator<Item = Acl>>(entries: T) -> Self {
        let mut acls = Acls::default();
        entries.into_iter().for_each(|acl| acls.insert(acl));
        acls
    }
}

impl Acls {
    pub fn insert(&mut self, acl: Acl) {
        let names = self.patterns.entry((acl.resource_type, acl.pattern_type)).or_default();
        let grants = names.entry(acl.name.to_string()).or_default();
        let grants = grants.entry(user_of(&acl).to_owned()).or_default();
        // The order must not depend on that of the records, so that a snapshot gives an equal index.
        let at = grants.partition_point(|it| it.acl < acl);
        let hosts = Hosts::parse(&acl.host);
        grants.insert(at, Grant { acl, hosts });
    }

    /// Removes one copy of an entry.
    pub fn remove(&mut self, acl: &Acl) -> Option<()> {
        let kind = (acl.resource_type, acl.pattern_type);
        let names = self.patterns.get_mut(&kind)?;
        let users = names.get_mut(&*acl.name)?;
        let grants = users.get_mut(user_of(acl))?;
        grants.remove(grants.binary_search_by(|it| it.acl.cmp(acl)).ok()?);
        if grants.is_empty() {
            users.remove(user_of(acl));
        }
        if users.is_empty() {
            names.remove(&*acl.name);
        }
        if names.is_empty() {
            self.patterns.remove(&kind);
        }
        Some(())
    }

    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        let names = self.patterns.get(&(acl.resource_type, acl.pattern_type));
        let grants = names.and_then(|it| it.get(&*acl.name)?.get(user_of(acl)));
        grants.is_some_and(|grants| grants.binary_search_by(|it| it.acl.cmp(acl)).is_ok())
    }

    /// Entries of one pattern follow each other.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        let users = self.patterns.values().flat_map(BTreeMap::values);
        users.flat_map(BTreeMap::values).flatten().map(|it| &it.acl)
    }

    pub(crate) fn find(&self, caller: &CallContext, operation: Operation, resource_type: i8, name: &str) -> Finding {
        self.decide(caller, operation, resource_type, name).0
    }

    /// Also returns the entry that allows or denies.
    pub(crate) fn decide<'a>(
        &'a self,
        caller: &CallContext,
        operation: Operation,
        resource_type: i8,
        name: &str,
    ) -> (Finding, Option<&'a Acl>) {
        let mut decision = (Finding::NoEntries, None);
        let mut consider = |grants: &'a Grants| {
            let judged = judge(grants, caller, operation);
            if judged.0 > decision.0 {
                decision = judged;
            }
        };
        if let Some(literals) = self.patterns.get(&(resource_type, LITERAL)) {
            literals
                .get(name)
                .into_iter()
                .chain(literals.get(WILDCARD))
                .for_each(&mut consider);
        }
        if let Some(prefixes) = self.patterns.get(&(resource_type, PREFIXED)) {
            each_prefix(prefixes, name, consider);
        }
        decision
    }

    /// Whether an entry allows the operation on some resource of this type, and no other denies it there.
    pub(crate) fn allows_on_any(&self, caller: &CallContext, operation: Operation, resource_type: i8) -> bool {
        [LITERAL, PREFIXED].into_iter().any(|pattern_type| {
            let patterns = self.patterns.get(&(resource_type, pattern_type)).into_iter().flatten();
            let mut allowed = patterns.filter(|(_, grants)| judge(grants, caller, operation).0 == Finding::Allowed);
            allowed.any(|(name, _)| {
                // A name that the prefix covers, and that no other entry spells out.
                let example = if pattern_type == PREFIXED {
                    format!("{name}\0")
                } else {
                    name.clone()
                };
                self.find(caller, operation, resource_type, &example) == Finding::Allowed
            })
        })
    }
}

fn user_of(acl: &Acl) -> &str {
    acl.principal.split_once(':').map_or("", |(_, name)| name)
}

/// Visits the keys that `name` begins with. Each lookup shortens the name, so there are no more of them than it has bytes.
fn each_prefix<'a>(prefixes: &'a BTreeMap<String, Grants>, mut name: &str, mut visit: impl FnMut(&'a Grants)) {
    while let Some((key, grants)) = prefixes
        .range::<str, _>((Bound::Unbounded, Bound::Included(name)))
        .next_back()
    {
        let mut shared = key
            .bytes()
            .zip(name.bytes())
            .take_while(|(left, right)| left == right)
            .count();
        if shared == key.len() {
            visit(grants);
            let Some(shorter) = shared.checked_sub(1) else { return };
            shared = shorter;
        }
        name = &name[..name.floor_char_boundary(shared)];
    }
}

fn judge<'a>(grants: &'a Grants, caller: &CallContext, operation: Operation) -> (Finding, Option<&'a Acl>) {
    let principal = &caller.principal;
    let own = grants.get(&*principal.name).map(|it| (it, &*principal.kind));
    let mut finding = (Finding::NotAllowed, None);
    for (grants, kind) in own.into_iter().chain(grants.get(WILDCARD).map(|it| (it, "User"))) {
        for Grant { acl, hosts } in grants {
            let applies = acl.principal.split_once(':').is_some_and(|(it, _)| it == kind)
                && hosts.is_some_and(|it| it.contains(caller.address.ip()));
            let is_named = acl.operation == ALL_OPERATIONS || acl.operation == operation.code();
            match acl.permission {
                DENY if applies && is_named => return (Finding::Denied, Some(acl)),
                ALLOW if applies && (is_named || implies(acl.operation, operation)) => {
                    finding = (Finding::Allowed, Some(acl))
                }
                _ => {}
            }
        }
    }
    finding
}

fn implies(allowed: i8, wanted: Operation) -> bool {
    use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    match wanted {
        Describe => [Read, Write, Delete, Alter].map(Operation::code).contains(&allowed),
        DescribeConfigs => allowed == AlterConfigs.code(),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
