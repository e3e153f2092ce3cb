//! Plans partition moves.
//!
//! A plan copies only what it must: replicas stay unless they are surplus or drained. Each free choice goes to another
//! rack first, then to the broker with the fewest replicas of the topic, then to the one with the fewest of all.

use std::collections::{BTreeMap, BTreeSet};

use client::Error;
use client::admin::{ClusterState, Move, PartitionState, Selection, except, refusal};
use model::{BrokerId, ErrorCode, TopicName, TopicPartition};

/// How often each choice is made. A later pass sees the choices for all other partitions and corrects early ones.
const PASSES: usize = 4;

/// Where partitions should go.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Destination {
    Replicas(Vec<BrokerId>),
    ReplicationFactor(usize),
}

/// One partition's choice: it keeps `kept`, and takes from `candidates` until it has `factor` replicas.
struct Choice<'a> {
    name: &'a TopicPartition,
    partition: &'a PartitionState,
    kept: Vec<BrokerId>,
    candidates: Vec<BrokerId>,
    factor: usize,
}

/// Counts for each broker, by topic and in total.
#[derive(Default)]
struct Tally<'a>(BTreeMap<(BrokerId, Option<&'a TopicName>), i64>);

impl<'a> Tally<'a> {
    fn add(&mut self, topic: &'a TopicName, ids: impl IntoIterator<Item = BrokerId>, amount: i64) {
        for key in ids.into_iter().flat_map(|id| [(id, Some(topic)), (id, None)]) {
            *self.0.entry(key).or_default() += amount;
        }
    }

    fn of(&self, topic: &'a TopicName, id: BrokerId) -> [i64; 2] {
        [(id, Some(topic)), (id, None)].map(|key| self.0.get(&key).copied().unwrap_or(0))
    }
}

/// The moves that bring the selected partitions to `destination`, with those that are on their way already.
pub(super) fn plan_move(
    state: &ClusterState,
    selection: &Selection,
    destination: &Destination,
) -> Result<Vec<Move>, Error> {
    let selected = state.select(selection)?.into_iter();
    let what = || format!("moving topic {}", selection.topic);

    let factor = match destination {
        Destination::ReplicationFactor(factor) => *factor,
        Destination::Replicas(replicas) => {
            if let Some(reason) = mistake_in(state, replicas) {
                return Err(refusal(ErrorCode::InvalidReplicaAssignment, what(), &reason));
            }
            let moves = selected.filter_map(|(name, partition)| move_to(name, partition, replicas.clone()));
            return Ok(moves.collect());
        }
    };

    let mut choices = Vec::new();
    for (name, partition) in selected {
        let (kept, candidates) = match partition.target() {
            current if factor < current.len() => (Vec::new(), current),
            current => (current.clone(), open_brokers(state, &current)),
        };
        let available = kept.len() + candidates.len();
        if !(1..=available).contains(&factor) {
            let reason = format!("cannot place {factor} replicas on {available} available broker(s)");
            return Err(refusal(ErrorCode::InvalidReplicationFactor, what(), &reason));
        }

        choices.push(Choice {
            name,
            partition,
            kept,
            candidates,
            factor,
        });
    }
    Ok(resolve(state, &choices))
}

/// Why these brokers cannot be the replicas of a partition.
fn mistake_in(state: &ClusterState, replicas: &[BrokerId]) -> Option<String> {
    if let Some(id) = replicas.iter().find(|id| !state.brokers.contains_key(id)) {
        return Some(format!("broker {id} is not registered"));
    }

    let distinct: BTreeSet<&BrokerId> = replicas.iter().collect();
    if replicas.is_empty() || distinct.len() != replicas.len() {
        return Some("name at least one broker, and each only once".to_owned());
    }
    None
}

/// The moves that take all replicas off `broker`. With `may_reduce`, a replica that no broker can take is dropped.
pub(super) fn plan_drain(state: &ClusterState, broker: BrokerId, may_reduce: bool) -> Result<Vec<Move>, Error> {
    let mut choices = Vec::new();
    for (name, partition) in &state.partitions {
        if !partition.replicas.contains(&broker) {
            continue;
        }

        let current = partition.target();
        let kept = except(&current, &[broker]);
        let candidates = except(&open_brokers(state, &current), &[broker]);
        let factor = current.len().min(kept.len() + candidates.len());
        if factor == 0 || (factor < current.len() && !may_reduce) {
            let remedy = match factor {
                0 => "add, start or undrain a broker",
                _ => "add a broker, or reduce replication with --reduce-replication",
            };
            let reason = format!("no other running broker can take its replica of {name}; {remedy}");
            return Err(refusal(
                ErrorCode::InvalidReplicationFactor,
                format!("draining broker {broker}"),
                &reason,
            ));
        }

        choices.push(Choice {
            name,
            partition,
            kept,
            candidates,
            factor,
        });
    }
    Ok(resolve(state, &choices))
}

/// The brokers that can take a new replica beside `current`.
fn open_brokers(state: &ClusterState, current: &[BrokerId]) -> Vec<BrokerId> {
    let ids = state.brokers.keys().copied();
    ids.filter(|id| state.is_running(*id) && !state.is_cordoned(*id) && !current.contains(id))
        .collect()
}

fn resolve(state: &ClusterState, choices: &[Choice<'_>]) -> Vec<Move> {
    let mut replicas = Tally::default();
    let mut leaders = Tally::default();
    for (name, partition) in &state.partitions {
        replicas.add(&name.topic, partition.target(), 1);
        leaders.add(&name.topic, partition.target().first().copied(), 1);
    }

    let mut targets: Vec<Vec<BrokerId>> = choices.iter().map(|choice| choice.partition.target()).collect();
    for _ in 0..PASSES {
        for (choice, target) in choices.iter().zip(&mut targets) {
            let topic = &choice.name.topic;
            let first = target.first().copied();
            replicas.add(topic, target.iter().copied(), -1);
            leaders.add(topic, first, -1);

            *target = choose(state, choice, &replicas);
            let preferred = (0..target.len()).min_by_key(|at| {
                let [in_topic, in_total] = leaders.of(topic, target[*at]);
                (in_topic, Some(target[*at]) != first, in_total)
            });
            if let Some(at) = preferred {
                target[..=at].rotate_right(1);
            }

            replicas.add(topic, target.iter().copied(), 1);
            leaders.add(topic, target.first().copied(), 1);
        }
    }

    let moves = choices.iter().zip(targets);
    moves
        .filter_map(|(choice, to)| move_to(choice.name, choice.partition, to))
        .collect()
}

fn choose<'a>(state: &ClusterState, choice: &Choice<'a>, replicas: &Tally<'a>) -> Vec<BrokerId> {
    let rack = |id: &BrokerId| state.brokers.get(id).and_then(|broker| broker.node.rack.as_deref());
    let mut chosen = choice.kept.clone();
    for _ in chosen.len()..choice.factor {
        let best = except(&choice.candidates, &chosen).into_iter().min_by_key(|id| {
            let on_rack = chosen.iter().filter(|other| rack(other) == rack(id)).count();
            // A smaller replication factor drops the replicas that are behind or being drained first.
            let is_unwanted = (!choice.partition.in_sync.contains(id), state.is_cordoned(*id));
            (is_unwanted, on_rack, replicas.of(&choice.name.topic, *id))
        });
        chosen.extend(best);
    }
    chosen
}

fn move_to(name: &TopicPartition, partition: &PartitionState, to: Vec<BrokerId>) -> Option<Move> {
    (partition.is_moving() || partition.replicas != to).then(|| Move {
        partition: name.clone(),
        from: partition.original(),
        to,
    })
}

#[cfg(test)]
mod tests {
    use client::admin::fixture::{cluster, ids};

    use super::*;

    fn plan(state: &ClusterState, destination: &Destination) -> Result<Vec<Move>, Error> {
        plan_move(
            state,
            &Selection {
                topic: TopicName::new("t").unwrap(),
                partitions: Vec::new(),
            },
            destination,
        )
    }

    /// Completes a change of the replication factor and returns the number of replicas copied.
    fn set_factor(state: &mut ClusterState, factor: usize) -> usize {
        let moves = plan(state, &Destination::ReplicationFactor(factor)).unwrap();
        for planned in &moves {
            let partition = state.partitions.get_mut(&planned.partition).unwrap();
            (partition.replicas, partition.in_sync) = (planned.to.clone(), planned.to.clone());
        }
        moves
            .iter()
            .map(|planned| except(&planned.to, &planned.from).len())
            .sum()
    }

    #[test]
    fn a_new_factor_spreads_replicas_and_leaders_and_copies_no_more_than_it_adds() {
        let mut state = cluster("aaa", &[&[1][..]; 12]);
        for (factor, copied) in [(3, 24), (2, 0), (1, 0), (2, 12)] {
            assert_eq!(set_factor(&mut state, factor), copied);
            let loads: Vec<_> = state
                .loads()
                .values()
                .map(|load| (load.replicas, load.preferred_leaders))
                .collect();
            assert_eq!(loads, [(4 * factor, 4); 3], "factor {factor}");
        }
        assert_eq!(plan(&state, &Destination::ReplicationFactor(2)).unwrap(), []);
    }

    #[test]
    fn new_replicas_go_to_other_racks() {
        let mut state = cluster("aabbcc", &[&[1], &[2], &[3], &[4], &[5], &[6]]);
        set_factor(&mut state, 3);
        for partition in state.partitions.values() {
            let racks: BTreeSet<_> = partition
                .replicas
                .iter()
                .map(|id| &state.brokers[id].node.rack)
                .collect();
            assert_eq!(racks.len(), 3);
        }
        assert!(state.loads().values().all(|load| load.replicas == 3));
    }

    #[test]
    fn a_smaller_factor_keeps_the_replicas_that_are_in_sync() {
        let mut state = cluster("aaa", &[&[1, 2, 3]]);
        state.partitions.values_mut().next().unwrap().in_sync = ids(&[3]);
        assert_eq!(
            plan(&state, &Destination::ReplicationFactor(1)).unwrap()[0].to,
            ids(&[3])
        );
    }

    #[test]
    fn a_drain_replaces_one_replica_and_reduces_replication_only_if_allowed() {
        let mut state = cluster("aaaa", &[&[1, 2], &[3, 4]]);
        let drain = |state: &ClusterState, may_reduce| {
            let moves = plan_drain(state, BrokerId::new(2), may_reduce).ok()?;
            Some(moves.into_iter().map(|planned| planned.to).collect::<Vec<_>>())
        };
        state.brokers.get_mut(&BrokerId::new(3)).unwrap().fenced = true;
        assert_eq!(drain(&state, false), Some(vec![ids(&[1, 4])]));
        state.settings.entry(BrokerId::new(4)).or_default().cordoned = true;
        assert_eq!(
            (drain(&state, false), drain(&state, true)),
            (None, Some(vec![ids(&[1])]))
        );
        assert!(plan_drain(&cluster("a", &[&[1]]), BrokerId::new(1), true).is_err());
    }

    #[test]
    fn impossible_destinations_are_refused() {
        let state = cluster("aa", &[&[1]]);
        for factor in [0, 3] {
            let error = plan(&state, &Destination::ReplicationFactor(factor)).unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidReplicationFactor);
        }
        for replicas in [&[][..], &[1, 1], &[7]] {
            let error = plan(&state, &Destination::Replicas(ids(replicas))).unwrap_err();
            assert_eq!(error.code(), ErrorCode::InvalidReplicaAssignment);
        }
    }
}
