//! One partition as a queue. Its workers stall, vanish and repeat acknowledgements. Its leader changes, and the old one goes on for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use coordinator::Token;
use coordinator::share::requests::{StateRequest, outcome};
use coordinator::share::{FIRST_STATE_EPOCH, Limits, LogBatch, NO_START, SharePartition, ShareShard, Wanted};
use metadata::Entropy;
use model::{ErrorCode, Monotonic, Offset};
use protocol::Text;
use protocol::share::AcknowledgeType::{self, Accept, Reject, Release, Renew};

use super::fault;
use super::hosted::{Hosted, Topics, id_of};
use crate::world::World;

const TOPICS: Topics = Topics([1, 0, 0]);
const UPDATES_PER_SNAPSHOT: usize = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Queue {
    coordinator: Hosted<ShareShard>,
    limits: Limits,
    starts_at_end: bool,
    log: Vec<LogBatch>,
    /// The last one is the partition's real leader.
    leaders: Vec<Leader>,
    /// What the workers have yet to acknowledge, and to which leader epoch.
    jobs: Vec<(i32, Text, Range<i64>)>,
    first_delivered: i64,
    /// The records that a worker has accepted, or that are in the dead-letter topic.
    done: BTreeSet<i64>,
    /// The records whose acceptance was confirmed, and in which leader epoch.
    confirmed: BTreeMap<i64, i32>,
    pub(super) delivered: u64,
}

#[derive(Default)]
struct Leader {
    epoch: i32,
    share: Option<SharePartition>,
    /// Its request, when it was sent, and the version and start offset that it stores.
    awaited: Option<(Token, Monotonic, (u64, i64))>,
    /// The checker's own account of the locks.
    locks: BTreeMap<i64, (Text, Monotonic)>,
    unconfirmed: Vec<(u64, Range<i64>)>,
}

impl Queue {
    pub(super) fn new(world: &mut World) -> Self {
        let random = &mut world.random;
        Queue {
            coordinator: Hosted::new(ShareShard::new(UPDATES_PER_SNAPSHOT)),
            limits: Limits {
                deliveries_max: random.pick(&[2, 3, 5]),
                locks_max: random.pick(&[8, 100]),
                lock_duration: Duration::from_secs(2),
                has_dead_letter_topic: true,
            },
            starts_at_end: random.percent(50),
            log: Vec::new(),
            leaders: vec![Leader::default()],
            jobs: Vec::new(),
            first_delivered: i64::MAX,
            done: BTreeSet::new(),
            confirmed: BTreeMap::new(),
            delivered: 0,
        }
    }

    pub(super) fn step(&mut self, world: &mut World) {
        self.disturb(world);
        self.coordinator.step(world, &TOPICS);
        for mut leader in std::mem::take(&mut self.leaders) {
            if self.store(world, &mut leader) != Err(ErrorCode::FencedLeaderEpoch) {
                self.expire(world, &mut leader);
                self.acknowledge(world, &mut leader);
                self.fetch(world, &mut leader);
                self.leaders.push(leader);
            }
        }
    }

    pub(super) fn is_drained(&self) -> bool {
        let share = self.leaders.last().and_then(|it| it.share.as_ref());
        share.is_some_and(|it| it.start() == self.log_end() && it.unsaved().is_none())
    }

    pub(super) fn check_outcomes(&self) {
        let first = if self.starts_at_end { self.first_delivered } else { 0 };
        for offset in self
            .log
            .iter()
            .filter(|it| !it.is_hidden)
            .flat_map(|it| it.offsets.clone())
        {
            assert!(
                offset < first || self.done.contains(&offset),
                "record {offset} was neither accepted nor dead-lettered"
            );
        }
    }

    fn disturb(&mut self, world: &mut World) {
        if fault(world, 200) {
            let start = self.log_end() + world.random.pick(&[0, 0, 0, 3]);
            self.log.push(LogBatch {
                offsets: start..start + world.random.pick(&[1, 2, 7]),
                is_hidden: world.random.percent(15),
            });
        }
        if fault(world, 20) {
            let epoch = self.leaders.last().map_or(0, |it| it.epoch + 1);
            self.leaders.retain(|_| world.random.percent(50));
            self.leaders.push(Leader {
                epoch,
                ..Leader::default()
            });
        }
        if fault(world, 20) {
            let end = Offset::new(self.coordinator.log.all.len() as i64);
            self.coordinator.input(world, |shard, now, effects| {
                shard.checkpoint(end, &TOPICS, now, effects)
            });
        }
        if fault(world, 20) {
            let unneeded = self.coordinator.runner.shard().unneeded_before().get() as usize;
            self.coordinator.log.all[..unneeded].fill(Vec::new());
            self.coordinator.fail_over(world, ShareShard::new(UPDATES_PER_SNAPSHOT));
        }
        if world.random.percent(if self.delivered == 0 { 30 } else { 1 }) {
            self.send(
                world,
                &StateRequest::Initialize {
                    state_epoch: FIRST_STATE_EPOCH,
                    start: NO_START,
                },
            );
        }
    }

    /// Loads the state, or stores its changes.
    fn store(&mut self, world: &mut World, leader: &mut Leader) -> Result<(), ErrorCode> {
        let Some((token, _, (version, start))) = leader.awaited.filter(|it| world.now.since(it.1) < REQUEST_TIMEOUT)
        else {
            let request = match &leader.share {
                None => Some((
                    (0, 0),
                    StateRequest::Read {
                        leader_epoch: leader.epoch,
                    },
                )),
                Some(share) => share
                    .unsaved()
                    .map(|(version, update)| ((version, update.start), StateRequest::Write(update))),
            };
            leader.awaited = request.map(|(stores, request)| (self.send(world, &request), world.now, stores));
            return Ok(());
        };
        let Some(response) = self.coordinator.receive(token, world.now) else {
            return Ok(());
        };
        leader.awaited = None;
        let (stored, first) = (outcome(&response)?, if self.starts_at_end { self.log_end() } else { 0 });
        match &mut leader.share {
            None => leader.share = Some(SharePartition::load(&stored, leader.epoch, first, self.limits)),
            Some(share) => share.saved(version, start),
        }
        self.confirmed.extend(
            leader
                .unconfirmed
                .extract_if(.., |it| it.0 <= version)
                .flat_map(|it| it.1)
                .map(|it| (it, leader.epoch)),
        );
        Ok(())
    }

    /// Ends locks, and writes dead letters.
    fn expire(&mut self, world: &mut World, leader: &mut Leader) {
        let Some(share) = &mut leader.share else { return };
        let disconnected = fault(world, 20).then(|| worker(world));
        let ends = |member: &Text, until: Monotonic| until <= world.now || disconnected.as_ref() == Some(member);
        share.release(ends);
        leader.locks.retain(|_, it| !ends(&it.0, it.1));
        for letters in Vec::from_iter(share.dead_letters().filter(|_| !fault(world, 700))) {
            assert!(
                letters.is_rejected || letters.deliveries >= self.limits.deliveries_max,
                "{letters:?} had deliveries left"
            );
            self.done.extend(letters.offsets.clone());
            share.archive(&letters);
        }
    }

    fn fetch(&mut self, world: &mut World, leader: &mut Leader) {
        let Some((from, share)) = leader.share.as_mut().and_then(|it| Some((it.next_offset()?, it))) else {
            return;
        };
        let rest = &self.log[self.log.partition_point(|it| it.offsets.end <= from)..];
        let (member, batches) = (worker(world), &rest[..rest.len().min(1 + world.random.below(4))]);
        let wanted = Wanted {
            member: &member,
            records_max: world.random.pick(&[1, 3, 10]),
            completes_batch: world.random.percent(50),
        };
        for acquired in share.acquire(&wanted, from, batches, world.now) {
            world.note(format_args!("leader {} gives {member} {acquired:?}", leader.epoch));
            assert!(
                acquired.deliveries <= self.limits.deliveries_max,
                "{acquired:?} exceeds the limit"
            );
            for offset in acquired.offsets.clone() {
                let other = leader
                    .locks
                    .insert(offset, (member.clone(), world.now.plus(self.limits.lock_duration)));
                assert!(other.is_none(), "record {offset} has two locks: {member} and {other:?}");
                assert!(
                    batches.iter().any(|it| !it.is_hidden && it.offsets.contains(&offset)),
                    "offset {offset} has no record to deliver"
                );
                assert!(
                    self.confirmed.get(&offset).is_none_or(|it| *it > leader.epoch),
                    "record {offset} is delivered after its acceptance was confirmed"
                );
                (self.delivered, self.first_delivered) = (self.delivered + 1, self.first_delivered.min(offset));
            }
            let Range { start, end } = acquired.offsets;
            let halves = [start..start.midpoint(end), start.midpoint(end)..end].into_iter();
            self.jobs.extend(
                halves
                    .filter(|it| !it.is_empty() && !fault(world, 100))
                    .map(|it| (leader.epoch, member.clone(), it)),
            );
        }
    }

    fn acknowledge(&mut self, world: &mut World, leader: &mut Leader) {
        let Some(share) = &mut leader.share else { return };
        for (epoch, member, offsets) in Vec::from_iter(
            self.jobs
                .extract_if(.., |it| it.0 <= leader.epoch && !fault(world, 880)),
        ) {
            let kind: AcknowledgeType = world
                .random
                .pick(&[Accept, Accept, Accept, Accept, Release, Release, Reject, Renew]);
            let open = offsets.start.max(share.start())..offsets.end;
            let holds =
                |mut it: Range<i64>| it.all(|offset| leader.locks.get(&offset).is_some_and(|it| it.0 == member));
            let outcome = share.acknowledge(&member, &[(offsets.clone(), kind)], world.now);
            world.note(format_args!(
                "{member} sends leader {} {kind:?} for {offsets:?}: {outcome:?}",
                leader.epoch
            ));
            assert_eq!(
                outcome.is_ok(),
                holds(if kind == Renew { &offsets } else { &open }.clone()),
                "only the holder of a lock can acknowledge"
            );
            if kind == Renew || fault(world, 200) {
                self.jobs.push((epoch, member.clone(), offsets));
            }
            for offset in open.filter(|_| outcome.is_ok()) {
                leader.locks.remove(&offset);
                leader.locks.extend(
                    (kind == Renew).then(|| (offset, (member.clone(), world.now.plus(self.limits.lock_duration)))),
                );
                leader
                    .unconfirmed
                    .extend((kind == Accept).then(|| (share.version(), offset..offset + 1)));
                self.done.extend((kind == Accept).then_some(offset));
            }
        }
    }

    fn send(&mut self, world: &mut World, request: &StateRequest) -> Token {
        self.coordinator
            .send(world, 0, request.to_wire(&("workers".into(), (id_of("a"), 0))))
    }

    fn log_end(&self) -> i64 {
        self.log.last().map_or(0, |it| it.offsets.end)
    }
}

fn worker(world: &mut World) -> Text {
    world.random.pick(&["ann", "bob", "eve"]).into()
}
