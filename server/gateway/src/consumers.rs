//! Consumers that a node runs for HTTP clients. REST Proxy v2 and the native API share them.
//!
//! ```text
//!   requests ──► Consumer: source, phase, Progress ◄── driver task: join, heartbeat, auto commit, expiry
//!      └──► reading: fetches for the length of one request
//! ```
//! An idle consumer holds no records and no fetch. Each is a static member named after the consumer, so the group's
//! coordinator fences the older one if two nodes run the same name.

mod catalog;
mod consumer;
mod definition;
mod driver;
mod error;
mod last_page;
mod peers;
mod pending_write;
mod progress;
mod reading;
mod source;

use std::collections::BTreeMap;
use std::sync::Arc;

use client::{CallContext, Client};
use memory::Turns;
use tokio::sync::watch;

use crate::response_memory;
use catalog::Catalog;
use consumer::{Consumer, Lease};

pub use definition::{Api, ConsumerId, Delivery, Reset, Settings, group_id, idle_timeout};
pub(crate) use error::Error;
pub use peers::{FORWARDED_TO, Forwarded, Peers, Search};
pub(crate) use pending_write::{CommitTurn, PendingWrite};
pub use reading::{PAGE_BYTES_MAX, PAGE_RECORDS_MAX, Page, ReadLimits};
pub use source::{Source, TOPICS_MAX};

/// Maximum consumers on one node.
const CONSUMERS_MAX: usize = 20_000;
/// Maximum consumers of one group on one node. In a rebalance, each holds one of the client's 256 connections to the
/// coordinator until all have joined.
const GROUP_CONSUMERS_MAX: usize = 200;
/// Maximum consumers that fetch records concurrently.
const FETCHES_MAX: usize = 16;

/// The consumers of this node.
pub struct Consumers {
    client: Client,
    running: watch::Sender<BTreeMap<ConsumerId, Arc<Consumer>>>,
    catalog: Arc<Catalog>,
    fetches: Arc<Turns>,
    stop: watch::Receiver<bool>,
    pub peers: Peers,
}

impl Consumers {
    pub(crate) fn new(client: Client, peers: Peers, stop: watch::Receiver<bool>) -> Self {
        Consumers {
            running: watch::Sender::default(),
            catalog: Arc::default(),
            fetches: Arc::new(response_memory::turns(FETCHES_MAX)),
            peers,
            client,
            stop,
        }
    }

    pub(crate) fn contains(&self, id: &ConsumerId) -> bool {
        self.running.borrow().contains_key(id)
    }

    pub fn get(&self, id: &ConsumerId) -> Result<Lease, Error> {
        let found = self.running.borrow().get(id).cloned();
        found.and_then(Lease::new).ok_or_else(|| id.unknown())
    }

    pub fn create(&self, id: &ConsumerId, context: CallContext, settings: Settings) -> Result<Lease, Error> {
        let consumer = Arc::new(Consumer::new(
            id.clone(),
            settings,
            self.client.clone(),
            context,
            self.fetches.clone(),
        ));
        let mut admitted = Ok(());
        self.running.send_modify(|running| {
            admitted = admit(running, id);
            if admitted.is_ok() {
                running.insert(id.clone(), consumer.clone());
            }
        });
        admitted?;
        let lease = Lease::new(consumer.clone());
        let (running, catalog, stop) = (self.running.clone(), self.catalog.clone(), self.stop.clone());
        tokio::spawn(async move {
            driver::run(&consumer, &catalog, stop).await;
            running.send_modify(|running| drop(running.remove(&consumer.id)));
            consumer.update(|state| state.is_removed = true);
        });
        lease.ok_or_else(|| id.unknown())
    }

    /// Returns the consumer, or creates it. A predecessor that is closing must leave its group first.
    pub(crate) async fn get_or_create(
        &self,
        id: &ConsumerId,
        context: CallContext,
        settings: Settings,
    ) -> Result<Lease, Error> {
        self.await_predecessor(id).await;
        // The second lookup finds a consumer that a concurrent request has created.
        self.get(id)
            .or_else(|_| self.create(id, context, settings))
            .or_else(|refusal| self.get(id).or(Err(refusal)))
    }

    /// Waits until a closing consumer has released its name.
    pub async fn await_predecessor(&self, id: &ConsumerId) {
        let found = self.running.borrow().get(id).cloned();
        if let Some(consumer) = found {
            consumer.until(|state| !state.is_closed || state.is_removed).await;
        }
    }

    /// Waits until all consumers have ended, as they do at shutdown.
    pub(crate) async fn ended(&self) {
        // The sender is `self.running`, so the wait cannot fail.
        let _ = self.running.subscribe().wait_for(BTreeMap::is_empty).await;
    }
}

fn admit<T>(running: &BTreeMap<ConsumerId, T>, id: &ConsumerId) -> Result<(), Error> {
    if running.contains_key(id) {
        return Err(id.exists());
    }
    let limit = if running.len() >= CONSUMERS_MAX {
        format!("{CONSUMERS_MAX} consumers")
    } else if group_size(running, id) >= GROUP_CONSUMERS_MAX {
        format!("{GROUP_CONSUMERS_MAX} consumers of group {}", id.group)
    } else {
        return Ok(());
    };
    Err(Error::TooMany(limit))
}

/// Ids are sorted by group first, so the members of a group are the neighbours of `id`.
fn group_size<T>(running: &BTreeMap<ConsumerId, T>, id: &ConsumerId) -> usize {
    let is_member = |(other, _): &(&ConsumerId, &T)| other.group == id.group;
    running.range(..id).rev().take_while(is_member).count() + running.range(id..).take_while(is_member).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_are_limited_by_group_and_by_node() {
        let id = |group: usize, name: usize| {
            ConsumerId::new(
                &CallContext::anonymous(),
                Api::Native,
                &group.to_string(),
                &name.to_string(),
            )
            .unwrap()
        };
        let mut running = BTreeMap::new();
        for group in 0..CONSUMERS_MAX / GROUP_CONSUMERS_MAX {
            running.extend((1..GROUP_CONSUMERS_MAX).map(|name| (id(group, name), ())));
            admit(&running, &id(group, 0)).unwrap();
            running.insert(id(group, 0), ());
            assert!(admit(&running, &id(group, 555)).is_err());
        }
        assert!(admit(&running, &id(555, 0)).is_err());
    }
}
