//! Shares out partitions among members, which are numbered from 0.

use std::collections::{BTreeMap, BTreeSet};

use model::Uuid;

use super::group::Partitions;

pub(super) const UNIFORM: &str = "uniform";
const RANGE: &str = "range";
pub(super) const SIMPLE: &str = "simple";
/// With different subscriptions, balancing some topics can unbalance others. Equal subscriptions take one round.
const BALANCING_ROUNDS_MAX: usize = 16;

pub(super) struct Topic {
    pub(super) id: Uuid,
    /// At least one.
    pub(super) partitions: i32,
    /// In ascending order, and never empty.
    pub(super) subscribers: Vec<usize>,
}

/// The topics that have the same subscribers. Partitions sort by index first, so a member gives up some of each topic.
#[derive(Default)]
struct Pool {
    free: Partitions,
    held: BTreeMap<usize, BTreeSet<(i32, Uuid)>>,
}

/// `before` has each member's previous target.
pub(super) fn assign(assignor: &str, topics: &[Topic], before: &[&Partitions]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); before.len()];
    match assignor {
        RANGE => range(topics, &mut targets),
        SIMPLE => simple(topics, &mut targets),
        _ => uniform(topics, before, &mut targets),
    }
    targets
}

/// Each member gets consecutive partitions, and the same ones of topics with equal subscribers and partition counts.
fn range(topics: &[Topic], targets: &mut [Partitions]) {
    for topic in topics {
        let mut left = 0..topic.partitions;
        for (at, member) in topic.subscribers.iter().enumerate() {
            let share = left.len().div_ceil(topic.subscribers.len() - at);
            targets[*member].extend(left.by_ref().take(share).map(|it| (topic.id, it)));
        }
    }
}

/// Each partition gets a member, and each member gets a partition of each of its topics.
fn simple(topics: &[Topic], targets: &mut [Partitions]) {
    let mut dealt = 0;
    for topic in topics {
        let pairs = topic.subscribers.len().max((0..topic.partitions).len());
        for index in (0..topic.partitions).cycle().take(pairs) {
            targets[topic.subscribers[dealt % topic.subscribers.len()]].insert((topic.id, index));
            dealt += 1;
        }
    }
}

/// The members get nearly equal numbers of partitions, and keep as many as they can.
fn uniform(topics: &[Topic], before: &[&Partitions], targets: &mut [Partitions]) {
    // The topics with the fewest subscribers come first, because they leave the least choice.
    let mut pools = BTreeMap::<(usize, &[usize]), Pool>::new();
    let mut loads = vec![0; targets.len()];
    for topic in topics {
        let pool = pools.entry((topic.subscribers.len(), &topic.subscribers)).or_default();
        pool.free.extend((0..topic.partitions).map(|it| (topic.id, it)));
        for &member in &topic.subscribers {
            let held = pool.held.entry(member).or_default();
            for kept in before[member]
                .range((topic.id, 0)..(topic.id, topic.partitions))
                .filter(|it| pool.free.remove(it))
            {
                held.insert((kept.1, kept.0));
                loads[member] += 1;
            }
        }
    }
    pools.values_mut().for_each(|it| it.deal(&mut loads));
    for _ in 0..BALANCING_ROUNDS_MAX {
        if pools.values_mut().map(|it| it.balance(&mut loads)).sum::<usize>() == 0 {
            break;
        }
    }
    for (member, held) in pools.into_values().flat_map(|it| it.held) {
        targets[member].extend(held.into_iter().map(|(index, id)| (id, index)));
    }
}

impl Pool {
    fn by_load(&self, loads: &[usize]) -> BTreeSet<(usize, usize)> {
        self.held.keys().map(|it| (loads[*it], *it)).collect()
    }

    fn give(&mut self, partition: (i32, Uuid), by_load: &mut BTreeSet<(usize, usize)>, loads: &mut [usize]) {
        let (_, member) = by_load.pop_first().expect("a topic has a subscriber");
        self.held.entry(member).or_default().insert(partition);
        loads[member] += 1;
        by_load.insert((loads[member], member));
    }

    fn deal(&mut self, loads: &mut [usize]) {
        let mut by_load = self.by_load(loads);
        for (id, index) in std::mem::take(&mut self.free) {
            self.give((index, id), &mut by_load, loads);
        }
    }

    /// Moves partitions from the members with the most to those with the fewest. Returns how many.
    fn balance(&mut self, loads: &mut [usize]) -> usize {
        let (mut by_load, mut moved) = (self.by_load(loads), 0);
        while let Some((most, member)) = by_load.pop_last()
            && by_load.first().is_some_and(|(fewest, _)| most > fewest + 1)
        {
            if let Some(partition) = self.held.entry(member).or_default().pop_last() {
                self.give(partition, &mut by_load, loads);
                loads[member] -= 1;
                by_load.insert((loads[member], member));
                moved += 1;
            }
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn topics(shapes: impl Iterator<Item = (i32, Vec<usize>)>) -> Vec<Topic> {
        let topic = |(id, (partitions, subscribers))| Topic {
            id: Uuid::from_bytes([id; 16]),
            partitions,
            subscribers,
        };
        (0..).zip(shapes).map(topic).collect()
    }

    fn run(assignor: &str, topics: &[Topic], members: usize, mut before: Vec<Partitions>) -> Vec<Partitions> {
        before.resize(members, Partitions::new());
        assign(assignor, topics, &Vec::from_iter(&before))
    }

    #[test]
    fn range_gives_a_member_the_same_consecutive_partitions_of_each_topic() {
        let targets = run(
            RANGE,
            &topics([5, 5].into_iter().map(|it| (it, vec![0, 1]))),
            2,
            Vec::new(),
        );
        let indexes = Vec::from_iter(targets.iter().map(|it| Vec::from_iter(it.iter().map(|it| it.1))));
        assert_eq!(indexes, [vec![0, 1, 2, 0, 1, 2], vec![3, 4, 3, 4]]);
    }

    proptest! {
        #[test]
        fn a_new_member_of_a_uniform_group_takes_its_share_and_nothing_else_moves(counts in vec(1..30, 1..5), members in 1..12usize) {
            let of = |members: usize| topics(counts.iter().map(|it| (*it, (0..members).collect())));
            let before = run(UNIFORM, &of(members), members, Vec::new());
            let after = run(UNIFORM, &of(members + 1), members + 1, before.clone());
            let share = counts.iter().sum::<i32>() as usize / (members + 1);
            prop_assert_eq!(after[members].len(), share);
            prop_assert!(before.iter().zip(&after).all(|(old, new)| new.is_subset(old) && (share..=share + 1).contains(&new.len())));
        }

        #[test]
        fn each_partition_goes_to_a_subscriber(shapes in vec(vec((1..12, btree_set(0..6usize, 1..6)), 1..5), 2)) {
            let [old, new] = [0, 1].map(|at| topics(shapes[at].iter().map(|it| (it.0, it.1.iter().copied().collect()))));
            for assignor in [UNIFORM, RANGE, SIMPLE] {
                let targets = run(assignor, &new, 6, run(SIMPLE, &old, 6, Vec::new()));
                for (topic, index) in new.iter().flat_map(|topic| (0..topic.partitions).map(move |it| (topic, it))) {
                    let owners = Vec::from_iter((0..6).filter(|it| targets[*it].contains(&(topic.id, index))));
                    prop_assert!(owners.len() == 1 || (assignor == SIMPLE && owners.len() > 1));
                    prop_assert!(owners.iter().all(|it| topic.subscribers.contains(it)));
                    let fewest = topic.subscribers.iter().map(|it| targets[*it].len()).min().unwrap();
                    prop_assert!(assignor != UNIFORM || targets[owners[0]].len() <= fewest + 1);
                    prop_assert!(assignor != SIMPLE || fewest > 0);
                }
            }
        }
    }
}
