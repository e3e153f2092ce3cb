//! Scripts of requests, commits and markers for one shard.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use model::{ErrorCode, LeaderEpoch, Monotonic, Offset, ProducerId, Timestamp, Uuid};
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::messages::end_txn_request::EndTxnRequest;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::{Request, Response};

use super::state::LAST_EPOCH;
use super::*;
use crate::{Call, Effect, Now, Record, Shard, Token, TopicLookup};
use ErrorCode::{ConcurrentTransactions, InvalidTxnState, ProducerFenced};

const TIMEOUT_MS: u64 = 60_000;
/// A producer's id and epoch.
type Id = (i64, i16);
/// An error, or the producer that the response names.
type Answer = Result<Id, ErrorCode>;
const NOBODY: Id = (-1, -1);

struct FourPartitions;

impl TopicLookup for FourPartitions {
    fn id(&self, _: &str) -> Option<Uuid> {
        None
    }

    fn name(&self, _: Uuid) -> Option<String> {
        None
    }

    fn partitions(&self, _: &str) -> i32 {
        4
    }
}

struct World {
    shard: TransactionShard,
    log: Vec<Record>,
    commits: bool,
    is_log_full: bool,
    answers: BTreeMap<u64, Answer>,
    markers: Vec<Markers>,
    connection: u64,
    requests: u64,
    now_ms: u64,
    /// How far the wall clock is ahead.
    skew_ms: i64,
}

impl World {
    fn new() -> Self {
        let mut world = World {
            shard: TransactionShard::new(TransactionConfig::default(), LeaderEpoch::ZERO, Offset::ZERO),
            log: Vec::new(),
            commits: true,
            is_log_full: false,
            answers: BTreeMap::new(),
            markers: Vec::new(),
            connection: 1,
            requests: 0,
            now_ms: 0,
            skew_ms: 1 << 40,
        };
        world.input(Shard::loaded);
        world
    }

    /// A world whose producer has added partitions 0 and 1.
    fn ongoing() -> (Self, Id) {
        let mut world = World::new();
        let producer = world.call(5, init(NOBODY)).unwrap();
        world.call(3, add(producer, &[0, 1])).unwrap();
        (world, producer)
    }

    fn end(&self) -> Offset {
        Offset::new(self.log.len() as i64)
    }

    fn input(&mut self, input: impl FnOnce(&mut TransactionShard, Now, &mut Vec<Effect>)) {
        let now = Now {
            wall: Timestamp::from_millis(self.now_ms as i64 + self.skew_ms),
            monotonic: Monotonic::from_millis(self.now_ms),
        };
        let mut effects = Vec::new();
        input(&mut self.shard, now, &mut effects);
        self.carry_out(effects);
    }

    fn carry_out(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Append { write, .. } if self.is_log_full => {
                    self.input(|shard, now, effects| {
                        shard.append_failed(write, ErrorCode::NotEnoughReplicas, now, effects)
                    });
                }
                Effect::Append { write, records, .. } => {
                    self.log.extend(records);
                    self.shard.appended(write, self.end());
                    if self.commits {
                        self.commit();
                    }
                }
                Effect::SendMarkers(markers) => self.markers.push(markers),
                Effect::Respond { token, response } => {
                    assert!(self.answers.insert(token.0, answer(response)).is_none())
                }
            }
        }
    }

    fn commit(&mut self) {
        let end = self.end();
        self.input(|shard, now, effects| shard.committed(end, now, effects));
    }

    fn send(&mut self, version: i16, request: Request) -> u64 {
        self.requests += 1;
        let token = Token(self.requests);
        let call = Call {
            request: &request,
            version,
            client_id: "",
            client_address: Ipv4Addr::LOCALHOST.into(),
            connection: self.connection,
            new_producer_id: Some(ProducerId::new(self.requests as i64)),
            may_describe: &|_| true,
            heartbeat: None,
            entropy: [0; 16],
            topics: &FourPartitions,
        };
        self.input(|shard, now, effects| shard.handle(token, call, now, effects));
        token.0
    }

    fn call(&mut self, version: i16, request: Request) -> Answer {
        let token = self.send(version, request);
        self.answers[&token]
    }

    /// Ends the only attempt, with all its markers written.
    fn write_markers(&mut self) -> Markers {
        assert_eq!(self.markers.len(), 1);
        let sent = self.markers.remove(0);
        self.input(|shard, now, effects| shard.markers_sent(&sent, &sent.partitions, now, effects));
        sent
    }

    fn pass(&mut self, millis: u64) {
        let end = Monotonic::from_millis(self.now_ms + millis);
        while let Some(next) = self.shard.next_deadline().filter(|next| *next <= end) {
            self.now_ms = self.now_ms.max(next.since_start().as_millis() as u64);
            self.input(Shard::on_tick);
        }
        self.now_ms = end.since_start().as_millis() as u64;
    }

    fn fail_over(&mut self) {
        let epoch = self.shard.coordinator_epoch.next().unwrap();
        self.connection += 1;
        let shard = TransactionShard::new(TransactionConfig::default(), epoch, self.end());
        self.shard = shard.with_next_connection(self.connection);
        for record in &self.log {
            self.shard.replay(record).unwrap();
        }
        self.markers.clear();
        self.input(Shard::loaded);
        self.pass(0);
    }

    fn status(&self) -> Option<&'static str> {
        self.shard.transactions.get("t").map(|it| it.status.name())
    }
}

fn answer(response: Response) -> Answer {
    let (code, id) = match response {
        Response::InitProducerId(it) => (it.error_code, (it.producer_id, it.producer_epoch)),
        Response::EndTxn(it) => (it.error_code, (it.producer_id, it.producer_epoch)),
        Response::AddPartitionsToTxn(it) => {
            let topics = it.results_by_transaction.first();
            let topics = topics.map_or(&it.results_by_topic_v3_and_below, |it| &it.topic_results);
            (topics[0].results_by_partition[0].partition_error_code, NOBODY)
        }
        other => panic!("{other:?}"),
    };
    match ErrorCode::from_code(code).unwrap() {
        ErrorCode::None => Ok(id),
        code => Err(code),
    }
}

fn init((producer_id, producer_epoch): Id) -> Request {
    Request::from(InitProducerIdRequest {
        transactional_id: Some("t".into()),
        transaction_timeout_ms: TIMEOUT_MS as i32,
        producer_id,
        producer_epoch,
        ..Default::default()
    })
}

fn topics(partitions: &[i32]) -> Vec<AddPartitionsToTxnTopic> {
    vec![AddPartitionsToTxnTopic {
        name: "orders".into(),
        partitions: partitions.to_vec(),
        ..Default::default()
    }]
}

fn add(producer: Id, partitions: &[i32]) -> Request {
    Request::from(AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "t".into(),
        v3_and_below_producer_id: producer.0,
        v3_and_below_producer_epoch: producer.1,
        v3_and_below_topics: topics(partitions),
        ..Default::default()
    })
}

fn verify((producer_id, producer_epoch): Id, partition: i32) -> Request {
    Request::from(AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: "t".into(),
            producer_id,
            producer_epoch,
            verify_only: true,
            topics: topics(&[partition]),
            ..Default::default()
        }],
        ..Default::default()
    })
}

fn end((producer_id, producer_epoch): Id, committed: bool) -> Request {
    Request::from(EndTxnRequest {
        transactional_id: "t".into(),
        producer_id,
        producer_epoch,
        committed,
        ..Default::default()
    })
}

#[test]
fn neither_the_response_nor_the_markers_leave_before_the_decision_is_committed() {
    let (mut world, producer) = World::ongoing();
    world.commits = false;
    let (first, retry) = (world.send(5, end(producer, true)), world.send(5, end(producer, true)));
    world.pass(2 * TIMEOUT_MS);
    assert!(world.markers.is_empty() && !world.answers.contains_key(&first) && !world.answers.contains_key(&retry));
    world.commit();
    assert_eq!([world.answers[&first], world.answers[&retry]], [Ok((producer.0, 1)); 2]);
    let sent = world.write_markers();
    assert_eq!(
        (
            sent.commits,
            sent.raises_epoch,
            sent.producer.epoch.get(),
            sent.partitions.len()
        ),
        (true, true, 1, 2)
    );
    assert_eq!(world.status(), Some("CompleteCommit"));
}

#[test]
fn markers_are_sent_until_each_partition_has_one_and_again_by_a_new_coordinator() {
    let (mut world, producer) = World::ongoing();
    world.call(3, end(producer, true)).unwrap();
    let sent = world.markers.remove(0);
    let settled = Partitions::from([("orders".into(), 0)]);
    world.input(|shard, now, effects| shard.markers_sent(&sent, &settled, now, effects));
    world.pass(1000);
    assert_eq!(world.markers[0].partitions, Partitions::from([("orders".into(), 1)]));
    world.fail_over();
    // The old coordinator's attempt completes nothing.
    world.input(|shard, now, effects| shard.markers_sent(&sent, &sent.partitions, now, effects));
    assert_eq!(world.status(), Some("PrepareCommit"));
    let again = world.write_markers();
    assert_eq!(
        (again.commits, again.coordinator_epoch.get(), again.partitions),
        (true, 1, sent.partitions)
    );
    assert_eq!(world.call(3, end(producer, true)), Ok(producer));
    assert_eq!(world.call(3, end(producer, false)), Err(InvalidTxnState));
}

#[test]
fn the_next_transaction_waits_for_the_markers_but_not_for_ever() {
    let (mut world, producer) = World::ongoing();
    let next = world.call(5, end(producer, true)).unwrap();
    let impatient = world.send(3, add(next, &[2]));
    world.pass(1000);
    assert_eq!(world.answers[&impatient], Err(ConcurrentTransactions));
    let (waiting, records) = (world.send(3, add(next, &[3])), world.log.len());
    let first = world.write_markers();
    assert_eq!((world.answers[&waiting], world.log.len()), (Ok(NOBODY), records + 1));
    world.call(5, end(next, false)).unwrap();
    let second = world.write_markers();
    assert_eq!(second.partitions, Partitions::from([("orders".into(), 3)]));
    assert!(second.decision > first.decision);
}

#[test]
fn a_commit_that_overtakes_its_records_can_be_repeated_after_them() {
    let (mut world, producer) = World::ongoing();
    let next = world.call(5, end(producer, true)).unwrap();
    world.write_markers();
    assert_eq!(world.call(5, end(next, true)), Err(ConcurrentTransactions));
    world.call(3, add(next, &[0])).unwrap();
    let last = world.call(5, end(next, true)).unwrap();
    world.write_markers();
    for expected in [ConcurrentTransactions, InvalidTxnState] {
        assert_eq!(world.call(5, end(last, true)), Err(expected));
    }
}

#[test]
fn a_late_end_does_not_reach_the_next_transaction() {
    let (mut world, producer) = World::ongoing();
    let next = world.call(5, end(producer, true)).unwrap();
    world.write_markers();
    world.call(3, add(next, &[0])).unwrap();
    assert_eq!(world.call(5, end(producer, true)), Err(ProducerFenced));

    let (mut world, producer) = World::ongoing();
    world.connection = 2;
    world.call(3, end(producer, true)).unwrap();
    world.write_markers();
    world.call(3, add(producer, &[0])).unwrap();
    world.connection = 1;
    assert_eq!(world.call(3, end(producer, true)), Err(STALE_CONNECTION));
    assert_eq!(world.status(), Some("Ongoing"));
    world.connection = 3;
    assert_eq!(world.call(3, end(producer, true)), Ok(producer));
}

#[test]
fn a_late_end_cannot_end_a_transaction_that_a_late_addition_began() {
    let (mut world, producer) = World::ongoing();
    world.connection = 2;
    world.call(3, end(producer, true)).unwrap();
    world.write_markers();
    for connection in [1, 2, 1] {
        world.connection = connection;
        world.call(3, add(producer, &[0])).unwrap();
    }
    assert_eq!(world.call(3, end(producer, true)), Err(STALE_CONNECTION));
    world.connection = 2;
    assert_eq!(world.call(3, end(producer, true)), Ok(producer));
}

#[test]
fn a_late_end_cannot_end_a_transaction_that_began_at_another_coordinator() {
    let (mut world, producer) = World::ongoing();
    world.fail_over();
    world.connection = 1;
    assert_eq!(world.call(3, end(producer, true)), Err(STALE_CONNECTION));
    for connection in [2, 0] {
        let (mut world, producer) = World::ongoing();
        world.fail_over();
        world.connection = connection;
        assert_eq!(world.call(3, end(producer, true)), Ok(producer), "{connection}");
    }
}

#[test]
fn a_new_producer_starts_after_the_abort_and_the_old_one_cannot_return() {
    let (mut world, old) = World::ongoing();
    let waiting = world.send(5, init(NOBODY));
    assert!(!world.answers.contains_key(&waiting));
    assert!(!world.write_markers().commits);
    let new = world.answers[&waiting].unwrap();
    world.call(3, add(new, &[0])).unwrap();
    for (version, request) in [
        (5, init(old)),
        (5, end(old, false)),
        (3, end(old, true)),
        (3, add(old, &[0])),
    ] {
        assert_eq!(world.call(version, request), Err(ProducerFenced));
    }
    assert_eq!(world.call(1, end(old, true)), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(world.status(), Some("Ongoing"));
}

#[test]
fn a_transaction_times_out_whatever_the_clock_of_a_new_coordinator_says() {
    for (skew_ms, left_ms) in [(0, TIMEOUT_MS - 1000), (-(1 << 30), TIMEOUT_MS)] {
        let (mut world, producer) = World::ongoing();
        world.pass(1000);
        world.skew_ms += skew_ms;
        world.fail_over();
        world.pass(left_ms - 1);
        assert_eq!(world.status(), Some("Ongoing"));
        world.pass(1);
        assert!(!world.write_markers().commits);
        world.fail_over();
        assert_eq!(world.call(5, end(producer, true)), Err(InvalidTxnState));
        assert_eq!(world.call(5, end(producer, false)), Ok((producer.0, 1)));
    }
}

#[test]
fn a_write_that_fails_is_undone_and_the_coordinators_own_are_repeated() {
    let (mut world, producer) = World::ongoing();
    world.is_log_full = true;
    assert_eq!(
        world.call(5, end(producer, true)),
        Err(ErrorCode::CoordinatorNotAvailable)
    );
    world.pass(2 * TIMEOUT_MS);
    assert_eq!((world.status(), world.markers.len()), (Some("Ongoing"), 0));
    world.is_log_full = false;
    world.pass(1000);
    world.is_log_full = true;
    let prepared = world.end();
    world.write_markers();
    world.pass(1000);
    assert_eq!(world.end(), prepared);
    world.is_log_full = false;
    world.pass(1000);
    assert_eq!(world.end(), prepared.plus(1));
    world.fail_over();
    assert_eq!((world.status(), world.markers.len()), (Some("CompleteAbort"), 0));
}

#[test]
fn only_added_partitions_pass_verification() {
    let (mut world, producer) = World::ongoing();
    assert_eq!(
        world.call(3, add(producer, &[2, 9])),
        Err(ErrorCode::OperationNotAttempted)
    );
    assert_eq!(world.call(5, verify(producer, 1)), Ok(NOBODY));
    assert_eq!(world.call(5, verify(producer, 2)), Err(ErrorCode::TransactionAbortable));
    world.call(3, end(producer, false)).unwrap();
    let late = world.send(5, verify(producer, 1));
    world.write_markers();
    assert_eq!(world.answers[&late], Err(ErrorCode::TransactionAbortable));
}

#[test]
fn a_producer_gets_a_new_id_when_its_epochs_run_out() {
    let in_last_epoch = || {
        let (mut world, (id, _)) = World::ongoing();
        world.shard.transactions.get_mut("t").unwrap().producer.epoch = LAST_EPOCH;
        (world, (id, LAST_EPOCH.get()))
    };
    let (mut world, old) = in_last_epoch();
    let new = world.call(5, end(old, true)).unwrap();
    assert!(new.0 != old.0 && new.1 == 0);
    world.fail_over();
    assert_eq!(world.call(5, end(old, true)), Ok(new));
    assert_eq!(
        world.write_markers().producer,
        crate::Producer::from_wire(old.0, i16::MAX).unwrap()
    );
    world.pass(1000);
    world.fail_over();
    assert_eq!(world.call(5, end(old, true)), Ok(new));
    assert_eq!(world.call(3, add(new, &[0])), Ok(NOBODY));

    let (mut world, old) = in_last_epoch();
    world.pass(TIMEOUT_MS);
    world.write_markers();
    assert_eq!(world.call(5, end(old, false)), Err(ProducerFenced));
    let new = world.call(5, init(old)).unwrap();
    assert!(new.0 != old.0 && new.1 == 0);
    assert_eq!(world.call(5, init(old)), Ok(new));
}

#[test]
fn an_id_expires_only_after_its_transaction_is_complete() {
    const EIGHT_DAYS_MS: u64 = 8 * 24 * 3_600_000;
    let (mut world, _) = World::ongoing();
    world.pass(EIGHT_DAYS_MS);
    assert_eq!(world.status(), Some("PrepareAbort"));
    world.write_markers();
    world.pass(EIGHT_DAYS_MS);
    world.fail_over();
    assert_eq!(world.status(), None);
}

#[test]
fn a_completion_is_stored_late_unless_the_next_transaction_replaces_it() {
    let (mut world, producer) = World::ongoing();
    let commit = |world: &mut World| {
        world.call(3, end(producer, true)).unwrap();
        world.write_markers();
        world.log.len()
    };
    let before = commit(&mut world);
    world.call(3, add(producer, &[0])).unwrap();
    world.pass(1000);
    assert_eq!(world.log.len(), before + 1);

    commit(&mut world);
    world.fail_over();
    assert_eq!(world.status(), Some("PrepareCommit"));
    assert!(world.write_markers().commits);
    world.pass(1000);
    world.fail_over();
    assert_eq!((world.status(), world.markers.len()), (Some("CompleteCommit"), 0));
}
