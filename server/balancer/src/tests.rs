//! Plans for small clusters, and rounds against a model of the controller.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{BrokerId, Monotonic, PartitionIndex, TopicName, TopicPartition};
use proptest::prelude::*;

use crate::*;

const WHOLE: Limits = Limits {
    disk_percent_max: 80,
    copies_max: None,
};
const HEAL: Settings = Settings {
    mode: Mode::Heal,
    dead_after: Duration::from_secs(1800),
    moves_max: 4,
    disk_percent_max: 80,
};
const EVEN: Settings = Settings {
    mode: Mode::Even,
    ..HEAL
};

fn id(number: i32) -> BrokerId {
    BrokerId::new(number)
}

fn ids<T: FromIterator<BrokerId>>(numbers: &[i32]) -> T {
    numbers.iter().copied().map(id).collect()
}

fn name(topic: &str, index: usize) -> TopicPartition {
    TopicName::new(topic)
        .unwrap()
        .partition(PartitionIndex::new(index as i32))
}

fn minutes(count: u64) -> Monotonic {
    Monotonic::from_millis(count * 60_000)
}

/// A running broker in each of `racks`, numbered from 1, and topic `t` with `replicas`.
fn cluster(racks: &str, replicas: &[&[i32]]) -> Cluster {
    let mut cluster = Cluster::default();
    for (number, rack) in (1..).zip(racks.chars()) {
        let broker = Broker {
            rack: Some(rack.to_string()),
            is_running: true,
            ..Broker::default()
        };
        cluster.brokers.insert(id(number), broker);
    }
    for (index, replicas) in replicas.iter().enumerate() {
        add(&mut cluster, name("t", index), ids(replicas));
    }
    cluster
}

/// Each partition has 100 bytes.
fn add(cluster: &mut Cluster, name: TopicPartition, replicas: Vec<BrokerId>) {
    let in_sync = Vec::from_iter(replicas.iter().copied().filter(|id| cluster.is_running(*id)));
    let partition = Partition {
        has_leader: !in_sync.is_empty(),
        log_bytes: in_sync.iter().map(|id| (*id, 100)).collect(),
        in_sync,
        replicas,
        ..Partition::default()
    };
    cluster.partitions.insert(name, partition);
}

fn stop(cluster: &mut Cluster, broker: BrokerId) {
    cluster.brokers.get_mut(&broker).unwrap().is_running = false;
    for partition in cluster.partitions.values_mut() {
        partition.in_sync.retain(|id| *id != broker);
        partition.has_leader = !partition.in_sync.is_empty();
    }
}

fn begin(cluster: &mut Cluster, index: usize, adding: &[i32], removing: &[i32]) {
    let partition = cluster.partitions.get_mut(&name("t", index)).unwrap();
    partition.adding = ids(adding);
    partition.removing = ids(removing);
    partition.replicas.extend(partition.adding.clone());
}

fn complete(cluster: &mut Cluster, moves: &[Move]) {
    for planned in moves {
        add(cluster, planned.partition.clone(), planned.to.clone());
    }
}

fn set_disk(cluster: &mut Cluster, broker: i32, used_bytes: u64) {
    cluster.brokers.get_mut(&id(broker)).unwrap().disk = Some(Disk {
        total_bytes: 1000,
        used_bytes,
    });
}

/// For each broker, how often it is among the first `places` replicas of the partitions whose topics start with `prefix`.
fn counts(cluster: &Cluster, prefix: &str, places: usize) -> Vec<usize> {
    let mut counts: BTreeMap<BrokerId, usize> = cluster.brokers.keys().map(|id| (*id, 0)).collect();
    for (name, partition) in &cluster.partitions {
        for id in partition.replicas.iter().take(places) {
            *counts.get_mut(id).unwrap() += usize::from(name.topic.as_str().starts_with(prefix));
        }
    }
    counts.into_values().collect()
}

fn copies(moves: &[Move]) -> u64 {
    moves.iter().map(|planned| planned.size_bytes / 100).sum()
}

fn round(planner: &mut Planner, cluster: &Cluster, settings: &Settings, now: Monotonic) -> Round {
    planner.observe(
        cluster.brokers.iter().map(|(id, broker)| (*id, !broker.is_running)),
        now,
    );
    planner.decide(cluster, settings, &BTreeSet::new(), now)
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_with_no_wasted_copy() {
    let mut cluster = cluster("aaaa", &[&[1, 2, 3][..]; 12]);
    for index in 0..400 {
        add(&mut cluster, name("u", index), ids(&[2, 3, 1]));
    }

    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);
    assert_eq!(counts(&cluster, "t", 3), [9; 4]);
    assert_eq!(counts(&cluster, "u", 3), [300; 4]);
    assert_eq!(counts(&cluster, "", 1), [103; 4]);
    assert_eq!(copies(&plan.moves), 309);
    assert_eq!(plan_balance(&cluster, WHOLE), Plan::default());
}

#[test]
fn topics_of_one_partition_are_evened_out_by_their_total() {
    let mut cluster = cluster("aaaa", &[]);
    for number in 0..120 {
        add(&mut cluster, name(&format!("t{number:03}"), 0), ids(&[1 + number / 40]));
    }

    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);
    assert_eq!(counts(&cluster, "", 1), [30; 4]);
    assert_eq!(copies(&plan.moves), 30);
}

#[test]
fn a_plan_for_ten_thousand_partitions_on_twelve_brokers_wastes_no_copy() {
    let mut cluster = cluster("abcabcabcabc", &[]);
    for index in 0..10_008 {
        let first = index as i32 % 3 * 3;
        add(&mut cluster, name("t", index), ids(&[first + 1, first + 2, first + 3]));
    }

    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);
    assert_eq!(counts(&cluster, "", 3), [2502; 12]);
    assert_eq!(copies(&plan.moves), 3 * 2502);
}

#[test]
fn racks_count_more_than_an_even_share() {
    let mut cluster = cluster("aaabc", &[&[1, 2, 3][..]; 6]);
    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);

    assert!(plan.moves.iter().all(|planned| planned.reason == Reason::Racks));
    assert_eq!(counts(&cluster, "", 3), [2, 2, 2, 6, 6]);
}

#[test]
fn leaders_are_evened_out_without_a_copy() {
    let mut cluster = cluster("aaa", &[&[1, 2, 3][..]; 6]);
    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);

    assert_eq!((plan.moves.len(), copies(&plan.moves)), (4, 0));
    assert_eq!(counts(&cluster, "", 1), [2; 3]);
}

#[test]
fn a_cordoned_broker_keeps_its_replicas_and_gets_none() {
    let mut cluster = cluster("aaaa", &[&[1], &[1], &[1], &[2], &[2]]);
    for number in [1, 3] {
        cluster.brokers.get_mut(&id(number)).unwrap().is_cordoned = true;
    }

    let plan = plan_balance(&cluster, WHOLE);
    complete(&mut cluster, &plan.moves);
    assert_eq!(counts(&cluster, "", 1), [3, 1, 0, 1]);
}

#[test]
fn nothing_is_evened_out_in_a_partition_that_lags_or_while_a_broker_is_missing() {
    let mut cluster = cluster("aaaa", &[&[1, 2], &[1, 2], &[3]]);
    for partition in cluster.partitions.values_mut() {
        partition.in_sync.truncate(1);
    }
    assert_eq!(plan_balance(&cluster, WHOLE), Plan::default());

    add(&mut cluster, name("t", 0), ids(&[1, 2]));
    assert_eq!(plan_balance(&cluster, WHOLE).moves.len(), 1);
    stop(&mut cluster, id(3));
    assert_eq!(plan_balance(&cluster, WHOLE), Plan::default());
}

#[test]
fn a_dead_replica_is_replaced_in_a_free_rack_and_the_weakest_partition_comes_first() {
    let mut cluster = cluster("abcac", &[&[1, 2, 3], &[2, 3], &[3]]);
    stop(&mut cluster, id(3));
    let one = Limits {
        copies_max: Some(1),
        ..WHOLE
    };

    assert_eq!(plan_healing(&cluster, &ids(&[3]), one).moves[0].partition, name("t", 1));
    let plan = plan_healing(&cluster, &ids(&[3]), WHOLE);
    assert_eq!(plan.moves.len(), 2, "the offline partition stays");
    assert_eq!(plan.moves[1].partition, name("t", 1));
    assert_eq!(plan.moves[0].to, ids::<Vec<_>>(&[1, 2, 5]));
}

#[test]
fn planned_bytes_and_moves_under_way_count_against_a_disk() {
    let mut cluster = cluster("aaaa", &[&[1, 2, 3][..]; 5]);
    stop(&mut cluster, id(3));
    set_disk(&mut cluster, 4, 500);
    let plan = plan_healing(&cluster, &ids(&[3]), WHOLE);
    assert_eq!(
        (plan.moves.len(), plan.obstacles),
        (3, vec![Obstacle::FullDisks(ids(&[4]))])
    );

    begin(&mut cluster, 0, &[4], &[3]);
    assert_eq!(plan_healing(&cluster, &ids(&[3]), WHOLE).moves.len(), 2);
}

#[test]
fn healing_says_why_it_cannot_go_on() {
    let mut three = cluster("aaa", &[&[1, 2, 3]]);
    stop(&mut three, id(3));
    let plan = plan_healing(&three, &ids(&[3]), WHOLE);
    assert_eq!(plan.obstacles, [Obstacle::NoSpareBroker(vec![name("t", 0)])]);

    let mut five = cluster("aaaaa", &[&[1, 4], &[2, 5]]);
    stop(&mut five, id(4));
    stop(&mut five, id(5));
    let plan = plan_healing(&five, &ids(&[4]), WHOLE);
    assert_eq!(
        (plan.moves, plan.obstacles),
        (vec![], vec![Obstacle::TooManyDown(ids(&[4, 5]))])
    );

    // A broker that was replaced earlier, and never unregistered, does not count.
    add(&mut five, name("t", 1), ids(&[2, 3]));
    assert_eq!(plan_healing(&five, &ids(&[4, 5]), WHOLE).moves.len(), 1);
}

#[test]
fn a_broker_is_dead_only_after_it_has_been_down_without_a_break() {
    let healthy = cluster("aaaa", &[&[1, 2, 3]]);
    let mut damaged = healthy.clone();
    stop(&mut damaged, id(3));

    let mut planner = Planner::default();
    for (minute, cluster, moves) in [
        (0, &damaged, 0),
        (29, &healthy, 0),
        (30, &damaged, 0),
        (59, &damaged, 0),
        (60, &damaged, 1),
    ] {
        assert_eq!(
            round(&mut planner, cluster, &HEAL, minutes(minute)).start.len(),
            moves,
            "minute {minute}"
        );
    }
    assert_eq!(round(&mut Planner::default(), &damaged, &HEAL, minutes(61)).start, []);
}

#[test]
fn the_replicas_of_an_unregistered_broker_are_replaced() {
    let cluster = cluster("aaa", &[&[1, 7]]);
    let mut planner = Planner::default();
    assert_eq!(round(&mut planner, &cluster, &HEAL, minutes(0)).start, []);
    assert_eq!(round(&mut planner, &cluster, &HEAL, minutes(30)).start.len(), 1);
}

#[test]
fn a_move_to_a_dead_broker_is_cancelled_unless_that_drops_a_replica_in_sync() {
    let mut cluster = cluster("aaaaaa", &[&[1, 2], &[1, 2]]);
    begin(&mut cluster, 0, &[5], &[2]);
    begin(&mut cluster, 1, &[4, 5], &[1, 2]);
    cluster.partitions.get_mut(&name("t", 1)).unwrap().in_sync.push(id(4));
    stop(&mut cluster, id(5));

    let mut planner = Planner::default();
    assert_eq!(round(&mut planner, &cluster, &HEAL, minutes(0)), Round::default());
    assert_eq!(round(&mut planner, &cluster, &HEAL, minutes(30)).cancel, [name("t", 0)]);
}

#[test]
fn a_move_holds_up_the_next_ones_only_while_it_makes_progress() {
    let mut cluster = cluster("aaaa", &[&[1, 2, 3][..]; 12]);
    begin(&mut cluster, 0, &[4], &[1]);
    let mut planner = Planner::default();
    for (minute, copied) in [(0, 0), (9, 10), (18, 5)] {
        cluster
            .partitions
            .get_mut(&name("t", 0))
            .unwrap()
            .log_bytes
            .insert(id(4), copied);
        assert_eq!(round(&mut planner, &cluster, &EVEN, minutes(minute)), Round::default());
    }

    let late = round(&mut planner, &cluster, &EVEN, minutes(19));
    assert_eq!(late.obstacles, [Obstacle::StalledMoves(vec![name("t", 0)])]);
    assert_eq!(late.start.len(), 3);

    let moving = cluster.partitions.get_mut(&name("t", 0)).unwrap();
    moving.log_bytes.insert(id(4), 50);
    assert_eq!(round(&mut planner, &cluster, &EVEN, minutes(20)), Round::default());
}

#[test]
fn nothing_moves_by_itself_beside_a_foreign_broker() {
    let foreign: BTreeSet<_> = ids(&[2]);
    let decide = |cluster: &Cluster| Planner::default().decide(cluster, &EVEN, &foreign, minutes(0));

    let uneven = decide(&cluster("aa", &[&[1], &[1]]));
    assert_eq!(
        (uneven.start, uneven.obstacles),
        (vec![], vec![Obstacle::ForeignBrokers(foreign.clone())])
    );
    assert_eq!(decide(&cluster("aa", &[&[1], &[2]])).obstacles, []);
}

fn any_cluster() -> impl Strategy<Value = Cluster> {
    prop_oneof!["a{1,9}", "[abc]{1,9}"].prop_flat_map(|racks| {
        let brokers = Vec::from_iter(1..=racks.len() as i32);
        let replicas = prop::sample::subsequence(brokers, 1..=racks.len().min(3)).prop_shuffle();
        prop::collection::vec((0..6, replicas), 0..60).prop_map(move |partitions| {
            let mut cluster = cluster(&racks, &[]);
            for (index, (topic, replicas)) in partitions.into_iter().enumerate() {
                add(&mut cluster, name(&format!("t{topic}"), index), ids(&replicas));
            }
            cluster
        })
    })
}

fn spread(counts: &[usize]) -> usize {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

proptest! {
    #[test]
    fn one_plan_leaves_nothing_to_do(mut cluster in any_cluster()) {
        let plan = plan_balance(&cluster, WHOLE);
        complete(&mut cluster, &plan.moves);
        prop_assert_eq!(plan_balance(&cluster, WHOLE), Plan::default());

        let racks = |ids: &[BrokerId]| BTreeSet::from_iter(ids.iter().map(|id| cluster.brokers[id].rack.clone())).len();
        let all_racks = racks(&Vec::from_iter(cluster.brokers.keys().copied()));
        for partition in cluster.partitions.values() {
            prop_assert_eq!(racks(&partition.replicas), partition.replicas.len().min(all_racks));
        }
        for prefix in ["", "t0", "t1"].into_iter().filter(|_| all_racks == 1) {
            prop_assert!(spread(&counts(&cluster, prefix, 3)) <= 1);
        }
    }

    #[test]
    fn rounds_end_and_no_move_takes_a_replica_away(mut cluster in any_cluster(), dead in 1..12, moves_max in 1..5_usize) {
        let settings = Settings { moves_max, dead_after: Duration::ZERO, ..EVEN };
        if cluster.brokers.contains_key(&id(dead)) {
            stop(&mut cluster, id(dead));
        }

        let mut planner = Planner::default();
        for minute in 0.. {
            prop_assert!(minute < 500, "balancing does not end");
            let Round { start, obstacles, .. } = round(&mut planner, &cluster, &settings, minutes(minute));
            if start.is_empty() {
                let is_stranded = |partition: &Partition| partition.has_leader && partition.replicas.contains(&id(dead));
                prop_assert!(!cluster.partitions.values().any(is_stranded) || !obstacles.is_empty());
                break;
            }

            prop_assert!(copies(&start) <= moves_max as u64);
            for planned in &start {
                let added = Vec::from_iter(planned.to.iter().filter(|id| !planned.from.contains(id)));
                prop_assert_eq!(BTreeSet::from_iter(&planned.to).len(), planned.from.len());
                prop_assert!(added.len() <= 1 && added.iter().all(|id| cluster.is_running(**id)));
            }
            complete(&mut cluster, &start);
        }
    }
}
