//! The traffic of a listener's busiest client ids.
//!
//! Each id in the table has a weight for its recent traffic. If the table is full, the traffic of another id is taken off the
//! lowest weight, and that id takes the place once the weight is used up. A busy client therefore gets in even if each of its
//! connections is short. Counts never move between entries, so each one only rises.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::Traffic;

pub(super) const CLIENTS_MAX: usize = 200;
const ID_BYTES_MAX: usize = 128;
/// Stands for the ids that are not in the table. A client that uses this id is one of them.
const OTHERS: &str = "(other)";
/// A request weighs as much as this many bytes.
const REQUEST_WEIGHT: u64 = 4096;
const WEIGHT_HALF_LIFE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Clients {
    by_id: BTreeMap<String, Client>,
    others: Traffic,
    halved_at: Option<Instant>,
}

#[derive(Default)]
struct Client {
    traffic: Traffic,
    weight: u64,
}

impl Clients {
    pub(super) fn busiest(&self) -> Vec<(String, Traffic)> {
        let named = self.by_id.iter().map(|(id, it)| (id.clone(), it.traffic));
        named.chain([(OTHERS.to_owned(), self.others)]).collect()
    }

    pub(super) fn add(&mut self, id: &str, traffic: Traffic, now: Instant) {
        self.age(now);
        let id = shown_id(id);
        if id == OTHERS {
            return self.others.add(traffic);
        }
        let weight = traffic.requests * REQUEST_WEIGHT + traffic.request_bytes + traffic.response_bytes;
        if self.by_id.len() >= CLIENTS_MAX
            && !self.by_id.contains_key(&id)
            && let Some((lightest_id, lightest)) = self.by_id.iter_mut().min_by_key(|(_, it)| it.weight)
        {
            if lightest.weight >= weight {
                lightest.weight -= weight;
                return self.others.add(traffic);
            }
            let replaced = lightest_id.clone();
            self.by_id.remove(&replaced);
        }
        let client = self.by_id.entry(id).or_default();
        client.traffic.add(traffic);
        client.weight += weight;
    }

    fn age(&mut self, now: Instant) {
        let elapsed = now.duration_since(*self.halved_at.get_or_insert(now));
        let halvings = u32::try_from(elapsed.as_secs() / WEIGHT_HALF_LIFE.as_secs()).unwrap_or(u32::MAX);
        if halvings > 0 {
            self.halved_at = Some(now);
            for client in self.by_id.values_mut() {
                client.weight = client.weight.checked_shr(halvings).unwrap_or(0);
            }
        }
    }
}

/// The id as logs and metrics show it: of bounded length, and without control characters.
pub(super) fn shown_id(id: &str) -> String {
    id[..id.floor_char_boundary(ID_BYTES_MAX)].replace(char::is_control, "?")
}
