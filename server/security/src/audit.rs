//! The audit events of a node, from their decision until a writer takes them. Recording never waits for that writer.
//!
//! A client repeats its requests, so each access is recorded once for a period. The writer ends the periods.

mod changes;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock};

use model::{BrokerId, Timestamp};
use serde_json::{Value, json};

use crate::acl::{Acl, RESOURCE_TYPES, name_of};
use crate::authorizer::{Operation, Resource};
use crate::caller::{CallContext, Interface};
pub(crate) use changes::changes;

pub const AUDIT_TOPIC: &str = "__millstream_audit";
/// The `result` of an access that only the audit mode has allowed.
pub const WOULD_DENY: &str = "would_deny";

const QUEUE_BYTES_MAX: usize = 16 << 20;
/// The rest is kept for changes and logins.
const ACCESS_BYTES_MAX: usize = QUEUE_BYTES_MAX / 2;
/// The distinct accesses that one period records. Callers choose the names, so further ones are only counted.
const ACCESSES_MAX: usize = 200_000;
/// One user or address cannot use up the period of the others.
const ALLOWED_PER_CALLER_MAX: usize = 20_000;
const REFUSED_PER_CALLER_MAX: usize = 5_000;
/// A topic's name fits. A longer one is cut, and ends with `*`.
const NAME_BYTES_MAX: usize = 256;

/// Why a policy has decided as it has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reason {
    SuperUser,
    Acl(Acl),
    /// No entry applies to the caller.
    NoAcl,
    /// The resource belongs to the nodes, and the caller lacks ClusterAction.
    Reserved,
    /// The caller's API token does not cover it.
    TokenLimit,
}

pub struct Audit {
    node: BrokerId,
    /// It keeps a caller from choosing a name whose fingerprint hides another.
    seed: [u8; 32],
    clock: fn() -> Timestamp,
    allowed: RwLock<Seen>,
    /// How often `allowed` has been forgotten.
    period: AtomicU64,
    refused: RwLock<Seen>,
    /// JSON documents, and their total size.
    queue: Mutex<(Vec<String>, usize)>,
    dropped: AtomicU64,
}

/// The fingerprints of one period's accesses, and their number by that of the caller.
#[derive(Default)]
struct Seen {
    accesses: BTreeSet<u64>,
    counts: BTreeMap<u64, usize>,
}

impl Audit {
    #[must_use]
    pub fn new(node: BrokerId, seed: [u8; 32], clock: fn() -> Timestamp) -> Self {
        Audit {
            node,
            seed,
            clock,
            allowed: RwLock::default(),
            period: AtomicU64::new(0),
            refused: RwLock::default(),
            queue: Mutex::default(),
            dropped: AtomicU64::new(0),
        }
    }

    /// Takes the events so far, oldest first.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.queue.lock().unwrap_or_else(PoisonError::into_inner)).0
    }

    /// Each denial and failed login is recorded again from now on.
    pub fn forget_refused(&self) {
        *self.refused.write().unwrap_or_else(PoisonError::into_inner) = Seen::default();
    }

    pub fn forget_allowed(&self) {
        *self.allowed.write().unwrap_or_else(PoisonError::into_inner) = Seen::default();
        self.period.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn period(&self) -> u64 {
        self.period.load(Ordering::SeqCst)
    }

    /// How many events were not recorded.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    pub fn count_dropped(&self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }

    /// The event that shows a reader where others are missing.
    pub fn gap(&self, count: u64) -> String {
        self.stamped(json!({"event": "dropped", "count": count}))
    }

    pub(crate) fn access(
        &self,
        caller: &CallContext,
        (operation, resource): (Operation, Resource<'_>),
        (is_allowed, is_enforced): (bool, bool),
        explain: impl FnOnce() -> Reason,
    ) {
        let (resource_type, name) = resource.parts();
        let (address, principal) = (caller.address.ip(), &caller.principal);
        let key = (
            &principal.kind,
            &principal.name,
            address,
            caller.interface,
            caller.token,
            operation.code(),
            resource_type,
            name,
        );
        if !self.is_first(is_allowed, &principal.name, key) {
            return;
        }
        let (reason, acl) = match explain() {
            Reason::SuperUser => ("super_user", None),
            Reason::Acl(acl) => ("acl", Some(acl.document())),
            Reason::NoAcl => ("no_acl", None),
            Reason::Reserved => ("reserved", None),
            Reason::TokenLimit => ("token_limit", None),
        };
        let result = match (is_allowed, is_enforced) {
            (true, _) => "allowed",
            (false, true) => "denied",
            (false, false) => WOULD_DENY,
        };
        let mut event = about(caller, "access", &format!("{operation:?}"), resource);
        (event["result"], event["reason"], event["acl"]) = (result.into(), reason.into(), acl.into());
        self.push(event);
    }

    pub(crate) fn change(&self, caller: &CallContext, operation: &str, resource: Resource<'_>, detail: Value) {
        let mut event = about(caller, "change", operation, resource);
        (event["result"], event["detail"]) = ("allowed".into(), detail);
        self.push(event);
    }

    /// `user` must be one that exists, because people type passwords into that field.
    pub(crate) fn failed_login(&self, interface: Interface, address: IpAddr, user: Option<&str>, cause: &str) {
        if self.is_first(false, address, (interface, address, user, cause)) {
            self.push(json!({
                "event": "login",
                "principal": user.map(|name| format!("User:{name}")),
                "address": address.to_canonical(),
                "interface": interface.name(),
                "result": "failed",
                "detail": cause,
            }));
        }
    }

    fn is_first(&self, is_allowed: bool, caller: impl Hash, access: impl Hash) -> bool {
        let (seen, per_caller_max) = match is_allowed {
            true => (&self.allowed, ALLOWED_PER_CALLER_MAX),
            false => (&self.refused, REFUSED_PER_CALLER_MAX),
        };
        let access = self.fingerprint(access);
        if seen
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .accesses
            .contains(&access)
        {
            return false;
        }
        let Seen { accesses, counts } = &mut *seen.write().unwrap_or_else(PoisonError::into_inner);
        let caller = self.fingerprint(caller);
        if accesses.len() >= ACCESSES_MAX || counts.get(&caller) >= Some(&per_caller_max) {
            self.count_dropped();
            return false;
        }
        *counts.entry(caller).or_default() += 1;
        accesses.insert(access)
    }

    fn fingerprint(&self, value: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.seed, value).hash(&mut hasher);
        hasher.finish()
    }

    fn push(&self, event: Value) {
        let bytes_max = if event["event"] == "access" {
            ACCESS_BYTES_MAX
        } else {
            QUEUE_BYTES_MAX
        };
        let text = self.stamped(event);
        let (events, bytes) = &mut *self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        if *bytes + text.len() > bytes_max {
            return self.count_dropped();
        }
        *bytes += text.len();
        events.push(text);
    }

    fn stamped(&self, mut event: Value) -> String {
        (event["time"], event["node"]) = ((self.clock)().millis().into(), self.node.get().into());
        event.to_string()
    }
}

fn about(caller: &CallContext, event: &str, operation: &str, resource: Resource<'_>) -> Value {
    let (resource_type, name) = resource.parts();
    let start = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
    let name = format!("{start}{}", if start == name { "" } else { "*" });
    let mut event = json!({
        "event": event,
        "principal": caller.principal.to_string(),
        "address": caller.address.ip().to_canonical(),
        "interface": caller.interface.name(),
        "operation": operation,
        "resource_type": name_of(&RESOURCE_TYPES, resource_type),
        "resource": name,
    });
    if let Some(id) = caller.token {
        event["token"] = format!("{id:016x}").into();
    }
    event
}
