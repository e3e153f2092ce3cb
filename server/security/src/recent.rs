//! The accesses that were allowed and recorded lately. A client repeats its requests, and these need neither the ACLs nor the audit.
//!
//! Each access has one slot, and replaces what is there. Names that are chosen to collide therefore only cost a full check.

use std::net::IpAddr;
use std::sync::{Arc, PoisonError, RwLock};

use crate::authorizer::{Operation, Resource};
use crate::caller::{CallContext, Interface, Principal};

const SLOT_BITS: u32 = 14;
/// A topic's name fits.
const NAME_BYTES_MAX: usize = 256;
/// 2^64 divided by the golden ratio, which spreads similar names over the slots.
const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

pub(crate) struct Recent(Box<[RwLock<Option<Box<Entry>>>]>);

struct Entry {
    facts: Facts,
    principal: Principal,
    name: String,
}

/// What a decision and its audit event depend on, except the names. A token's id stands for its limit.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Facts {
    version: u64,
    address: IpAddr,
    interface: Interface,
    token: Option<u64>,
    operation: Operation,
    resource_type: i8,
}

pub(crate) struct Access<'a> {
    facts: Facts,
    principal: &'a Principal,
    name: &'a str,
}

impl<'a> Access<'a> {
    /// `version` must grow with each change of the ACLs and each audit period. `None` for an access that is never remembered.
    pub(crate) fn new(
        caller: &'a CallContext,
        operation: Operation,
        resource: Resource<'a>,
        version: u64,
    ) -> Option<Self> {
        let (resource_type, name) = resource.parts();
        // These two have the type and name of a topic, and other rules.
        let is_ambiguous = matches!(resource, Resource::AnyTopic | Resource::Modules);
        if is_ambiguous || name.len() > NAME_BYTES_MAX || (caller.limit.is_some() && caller.token.is_none()) {
            return None;
        }
        let facts = Facts {
            version,
            address: caller.address.ip(),
            interface: caller.interface,
            token: caller.token,
            operation,
            resource_type,
        };
        let principal = &caller.principal;
        Some(Access { facts, principal, name })
    }

    #[inline(always)]
    fn slot(&self) -> usize {
        let mix = |hash: u64, word: u64| (hash.rotate_left(23) ^ word).wrapping_mul(MULTIPLIER);
        let text = |hash: u64, text: &str| {
            let (words, rest) = text.as_bytes().as_chunks();
            let last = match text.as_bytes().last_chunk() {
                Some(word) => u64::from_le_bytes(*word),
                None => rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)),
            };
            mix(words.iter().map(|it| u64::from_le_bytes(*it)).fold(hash, mix), last)
        };
        let address = match self.facts.address {
            IpAddr::V4(it) => u64::from(it.to_bits()),
            IpAddr::V6(it) => it.to_bits() as u64,
        };
        let Facts {
            operation,
            resource_type,
            interface,
            token,
            ..
        } = self.facts;
        let kind = (operation as u64) << 16 | u64::from(resource_type.cast_unsigned()) << 8 | interface as u64;
        let hash = mix(mix(0, address ^ kind << 32), token.unwrap_or(0));
        (text(text(hash, &self.principal.name), self.name) >> (u64::BITS - SLOT_BITS)) as usize
    }
}

impl Recent {
    pub(crate) fn new() -> Self {
        Recent((0..1 << SLOT_BITS).map(|_| RwLock::default()).collect())
    }

    pub(crate) fn contains(&self, access: &Access<'_>) -> bool {
        let slot = self.0[access.slot()].read().unwrap_or_else(PoisonError::into_inner);
        // The requests of one connection share their principal's texts.
        let same = |one: &Arc<str>, other: &Arc<str>| Arc::ptr_eq(one, other) || one == other;
        let Principal { kind, name } = access.principal;
        slot.as_ref().is_some_and(|it| {
            it.facts == access.facts
                && same(&it.principal.kind, kind)
                && same(&it.principal.name, name)
                && it.name == access.name
        })
    }

    pub(crate) fn insert(&self, access: &Access<'_>) {
        let entry = Box::new(Entry {
            facts: access.facts,
            principal: access.principal.clone(),
            name: access.name.to_owned(),
        });
        *self.0[access.slot()].write().unwrap_or_else(PoisonError::into_inner) = Some(entry);
    }
}
