//! Assigns the replicas of new partitions to brokers.
//!
//! Each replica goes to the broker with the fewest replicas from this call, on a rack that the partition does not use
//! yet. The replica whose broker leads the fewest partitions becomes the leader. Counts differ by at most one where
//! racks allow it. Ties are broken randomly, so that two brokers do not share all their partitions. What does
//! not divide evenly goes to the brokers that had the least before, so that many small topics spread evenly too.

use std::collections::BTreeMap;

use model::BrokerId;
use protocol::Text;

use crate::Entropy;

/// A broker that can take replicas.
#[derive(Clone, Debug)]
pub struct UsableBroker {
    pub id: BrokerId,
    pub rack: Option<Text>,
    /// Fenced brokers take replicas when there are too few others, but lead nothing.
    pub fenced: bool,
    /// Whether all its directories are cordoned, so that it gets no new replicas.
    pub cordoned: bool,
    /// How many replicas it has, and how many of them are preferred leaders.
    pub replicas: usize,
    pub leads: usize,
}

impl UsableBroker {
    pub(crate) fn count_replica(&mut self, is_preferred: bool) {
        self.replicas += 1;
        self.leads += usize::from(is_preferred);
    }
}

/// Why replicas cannot be placed; the wording is that of Kafka 4.4.0.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    #[error("All brokers are currently fenced, or have all their log directories cordoned.")]
    NoUnfencedBroker,
    #[error(
        "The target replication factor of {wanted} cannot be reached because only {available} broker(s) are \
         registered or some brokers have all their log directories cordoned."
    )]
    TooFewBrokers { wanted: usize, available: usize },
}

/// A broker with the replica and leader counts assigned in this call.
struct Candidate<'a> {
    broker: &'a UsableBroker,
    replicas: usize,
    leads: usize,
}

/// The replicas of `count` partitions, the preferred leader first. They are added to the counts of `brokers`.
///
/// # Errors
/// If there are fewer brokers than replicas, or none that could lead.
pub fn place(
    brokers: &mut [UsableBroker],
    count: usize,
    replication_factor: usize,
    entropy: &mut dyn Entropy,
) -> Result<Vec<Vec<BrokerId>>, PlacementError> {
    let usable = brokers.iter().filter(|broker| !broker.cordoned);
    let mut candidates: Vec<Candidate<'_>> = usable
        .map(|broker| Candidate {
            broker,
            replicas: 0,
            leads: 0,
        })
        .collect();
    if candidates.iter().all(|candidate| candidate.broker.fenced) {
        return Err(PlacementError::NoUnfencedBroker);
    }
    if candidates.len() < replication_factor {
        return Err(PlacementError::TooFewBrokers {
            wanted: replication_factor,
            available: candidates.len(),
        });
    }
    let mut placed = Vec::with_capacity(count);
    for remaining in (0..count).rev() {
        shuffle(&mut candidates, entropy);
        // Only the last round decides who gets one more. A fixed order in all rounds would pair the same brokers.
        if remaining * replication_factor < candidates.len() {
            candidates.sort_by_key(|candidate| candidate.broker.replicas);
        }
        placed.push(place_one(&mut candidates, replication_factor, entropy));
    }
    even_out_leaders(&mut placed, &candidates);
    stagger_successors(&mut placed);
    for (place, id) in placed.iter().flat_map(|replicas| replicas.iter().enumerate()) {
        if let Some(broker) = brokers.iter_mut().find(|broker| broker.id == *id) {
            broker.count_replica(place == 0);
        }
    }
    Ok(placed)
}

/// Adds replicas to the existing partitions of one topic, by the same rules.
pub(crate) struct Growth {
    brokers: Vec<UsableBroker>,
}

impl Growth {
    /// The counts of `brokers` are those of the topic.
    pub(crate) fn new(mut brokers: Vec<UsableBroker>, entropy: &mut dyn Entropy) -> Self {
        shuffle(&mut brokers, entropy);
        Growth { brokers }
    }

    /// Returns `current` with up to `factor` replicas, or `None` if no active broker can take one.
    pub(crate) fn extend(
        &mut self,
        current: &[BrokerId],
        factor: usize,
        is_excluded: impl Fn(BrokerId) -> bool,
    ) -> Option<Vec<BrokerId>> {
        let mut replicas = current.to_vec();
        while replicas.len() < factor {
            let on_rack = |rack: &Option<Text>| {
                self.brokers
                    .iter()
                    .filter(|it| it.rack == *rack && replicas.contains(&it.id))
                    .count()
            };
            let free = self.brokers.iter().enumerate();
            let free =
                free.filter(|(_, it)| !(it.fenced || it.cordoned || replicas.contains(&it.id) || is_excluded(it.id)));
            let Some((best, _)) = free.min_by_key(|(_, it)| (on_rack(&it.rack), it.replicas)) else {
                break;
            };
            self.brokers[best].count_replica(false);
            replicas.push(self.brokers[best].id);
        }
        (replicas.len() > current.len()).then(|| self.with_even_leader(replicas))
    }

    /// Puts the replica first whose broker is preferred for the fewest other partitions.
    fn with_even_leader(&mut self, mut replicas: Vec<BrokerId>) -> Vec<BrokerId> {
        let position = |id: &BrokerId| self.brokers.iter().position(|broker| broker.id == *id);
        let positions: Vec<Option<usize>> = replicas.iter().map(position).collect();
        if let Some(Some(first)) = positions.first() {
            self.brokers[*first].leads -= 1;
        }
        let known = positions
            .into_iter()
            .enumerate()
            .filter_map(|(place, at)| Some((place, at?)));
        if let Some((place, at)) = known.min_by_key(|(_, at)| self.brokers[*at].leads) {
            self.brokers[at].leads += 1;
            replicas[..=place].rotate_right(1);
        }
        replicas
    }
}

/// Moves leadership to followers whose brokers lead at least two fewer partitions. Each step reduces the sum of the
/// squared counts, so the loop terminates.
fn even_out_leaders(placed: &mut [Vec<BrokerId>], candidates: &[Candidate<'_>]) {
    let unfenced = candidates.iter().filter(|candidate| !candidate.broker.fenced);
    let mut leads: BTreeMap<BrokerId, usize> = unfenced
        .map(|candidate| (candidate.broker.id, candidate.leads))
        .collect();
    let mut changed = true;
    while changed {
        changed = false;
        for replicas in placed.iter_mut() {
            let Some(current) = replicas.first().and_then(|leader| leads.get(leader)).copied() else {
                continue;
            };
            let others = replicas.iter().enumerate().skip(1);
            let counts = others.filter_map(|(place, id)| Some((*leads.get(id)?, place)));
            let Some((least, place)) = counts.min() else { continue };
            if least + 1 < current {
                *leads.entry(replicas[0]).or_default() -= 1;
                *leads.entry(replicas[place]).or_default() += 1;
                replicas.swap(0, place);
                changed = true;
            }
        }
    }
}

/// Selects one partition's replicas. The order of `candidates` breaks ties.
fn place_one(candidates: &mut [Candidate<'_>], replication_factor: usize, entropy: &mut dyn Entropy) -> Vec<BrokerId> {
    let mut chosen: Vec<usize> = Vec::with_capacity(replication_factor);
    let mut racks: BTreeMap<Option<&Text>, usize> = BTreeMap::new();
    while chosen.len() < replication_factor {
        let free = (0..candidates.len()).filter(|at| !chosen.contains(at));
        let best = free.min_by_key(|at| {
            let candidate = &candidates[*at];
            let on_rack = racks.get(&candidate.broker.rack.as_ref()).copied().unwrap_or(0);
            (candidate.broker.fenced, on_rack, candidate.replicas)
        });
        let Some(best) = best else { break };
        *racks.entry(candidates[best].broker.rack.as_ref()).or_default() += 1;
        candidates[best].replicas += 1;
        chosen.push(best);
    }
    // The second replica takes over from a failed leader, so the order must not favour a broker.
    shuffle(&mut chosen, entropy);
    let leader = chosen.iter().enumerate().min_by_key(|(_, at)| {
        let candidate = &candidates[**at];
        (candidate.broker.fenced, candidate.leads, candidate.broker.leads)
    });
    if let Some((place, at)) = leader.map(|(place, at)| (place, *at)) {
        candidates[at].leads += 1;
        chosen[..=place].rotate_right(1);
    }
    chosen.iter().map(|at| candidates[*at].broker.id).collect()
}

/// The Fisher–Yates shuffle.
fn shuffle<T>(items: &mut [T], entropy: &mut dyn Entropy) {
    for last in (1..items.len()).rev() {
        items.swap(last, entropy.below(last + 1));
    }
}

/// Spreads the second replicas of each leader, so that its partitions fail over to different brokers.
fn stagger_successors(placed: &mut [Vec<BrokerId>]) {
    let mut uses: BTreeMap<(BrokerId, BrokerId), usize> = BTreeMap::new();
    for replicas in placed.iter_mut().filter(|replicas| replicas.len() > 2) {
        let leader = replicas[0];
        replicas[1..].sort_by_key(|id| uses.get(&(leader, *id)).copied());
        *uses.entry((leader, replicas[1])).or_default() += 1;
    }
}

#[cfg(test)]
mod tests;
