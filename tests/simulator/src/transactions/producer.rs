//! One instance of a transactional producer. It has one request in flight, and follows the retry rules of Kafka's clients.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use metadata::Entropy;
use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
use model::{BrokerId, ErrorCode, Offset, PartitionIndex, Sequence};
use protocol::Request;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::messages::end_txn_request::EndTxnRequest;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;

use super::messages::{Answer, Ask, Asker, Connection, Payload, Reply, Write};
use super::processor::{CHANGELOG, CLAIM_KEY, Count, INPUT, STATE_KEY};
use crate::batches::TRANSACTION_HEADER;
use crate::event::{Event, ProcessId};
use crate::node::Node;
use crate::scenario::{GROUPS_PARTITION, TOPIC, TRANSACTIONS_PARTITION};
use crate::surroundings::Surroundings;
use crate::workload::KEYS;

const TRANSACTION_TIMEOUT_MS: i32 = 2000;
/// How long a producer that goes silent waits, in milliseconds.
const SILENCE: Range<u64> = 1500..3500;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    /// Leaders add the partitions, and each end raises the epoch.
    V2,
    Old,
}

/// Keys and values.
type Rows = Vec<(Option<Vec<u8>>, Option<Vec<u8>>)>;

enum Step {
    Init,
    Add(PartitionIndex),
    Produce(PartitionIndex, Rows),
    CommitOffset(Offset),
    End { commits: bool },
    Restore,
    ReadInput,
}

pub(super) struct Producer {
    pub(super) id: &'static str,
    /// The process in which a processor runs.
    pub(super) home: Option<ProcessId>,
    pub(super) has_ended: bool,
    protocol: Protocol,
    identity: Option<coordinator::Producer>,
    sequences: BTreeMap<PartitionIndex, i32>,
    /// The first step is repeated until it succeeds or is given up.
    steps: VecDeque<Step>,
    /// The checkers' number of the current transaction.
    transaction: usize,
    awaited: Option<u64>,
    /// A leader is looked up again only after an error.
    leaders: BTreeMap<PartitionIndex, BrokerId>,
    connections: BTreeMap<BrokerId, Connection>,
    last_appended: Option<Offset>,
    /// A processor's state, once it is restored.
    count: Option<Count>,
}

impl Producer {
    pub(super) fn new(id: &'static str, protocol: Protocol, home: Option<ProcessId>) -> Self {
        Producer {
            id,
            home,
            has_ended: false,
            protocol,
            identity: None,
            sequences: BTreeMap::new(),
            steps: [Step::Init].into(),
            transaction: 0,
            awaited: None,
            leaders: BTreeMap::new(),
            connections: BTreeMap::new(),
            last_appended: None,
            count: None,
        }
    }

    /// Sends the next request.
    pub(super) fn act(&mut self, instance: u64, nodes: &BTreeMap<BrokerId, Node>, around: &mut Surroundings) {
        if around.is_quiet || around.has_one_key {
            return wake(instance, 200..400, around);
        }
        if self.steps.is_empty() {
            self.plan(around);
        }
        let partition = self.steps[0].partition();
        let known = around.checkers.image.topics.partition(TOPIC, partition);
        if let Some(leader) = known.and_then(|it| it.leader) {
            self.leaders.entry(partition).or_insert(leader);
        }
        let (mut to, mut ask) = (self.leaders.get(&partition).copied(), self.request(around));
        if let Ask::Coordinator { connection, .. }
        | Ask::Write(Write {
            connection,
            payload: Payload::Offset { .. },
            ..
        }) = &mut ask
            && self.protocol == Protocol::Old
        {
            *connection = to.and_then(|to| self.connect(&nodes[&to], around));
            to = connection.map(|it| it.process.node);
        }
        let asker = Asker::Producer(instance, self.home.map(|it| it.node));
        self.awaited = Some(around.ask(asker, to, ask));
    }

    pub(super) fn on_answer(&mut self, instance: u64, number: u64, answer: Answer, around: &mut Surroundings) {
        if self.awaited.take_if(|it| *it == number).is_none() {
            return;
        }
        let has_failed = answer.is_err();
        match answer {
            Ok(reply) => self.on_success(reply, around),
            Err(code) => self.on_error(code, around),
        }
        let (is_healed, random) = (around.world.is_healed, &mut around.world.random);
        let pause = match self.steps.front() {
            _ if has_failed => 10..300,
            None if self.home.is_some() => 100..1000,
            // Late requests do harm only if they meet an open transaction.
            None if random.percent(20) => 100..1500,
            Some(Step::Init) if random.percent(50) => 100..1500,
            Some(Step::End { .. }) if !is_healed && random.percent(4) => SILENCE,
            Some(Step::End { .. } | Step::Produce(..)) if random.percent(40) => 20..500,
            _ => 0..4,
        };
        wake(instance, pause, around);
    }

    fn plan(&mut self, around: &mut Surroundings) {
        match (self.home, self.count, self.last_appended) {
            (Some(_), Some(_), _) => self.steps.push_back(Step::ReadInput),
            (Some(_), None, Some(_)) => self.steps.push_back(Step::Restore),
            (Some(_), None, None) => {
                let claim = Step::Produce(CHANGELOG, vec![(Some(CLAIM_KEY.to_vec()), Some(Vec::new()))]);
                self.begin(vec![claim], true, around);
            }
            (None, ..) => {
                let (random, mut writes) = (&mut around.world.random, Vec::new());
                for _ in 0..=random.below(3) {
                    let partition = random.pick(&[INPUT, CHANGELOG]);
                    let rows = (0..=random.below(2)).map(|_| {
                        let (key, value) = (vec![random.below(KEYS) as u8], random.next_u64().to_be_bytes());
                        (Some(key), random.percent(70).then(|| value.to_vec()))
                    });
                    writes.push(Step::Produce(partition, rows.collect()));
                }
                if random.percent(30) {
                    writes.push(Step::CommitOffset(Offset::new(random.below(1000) as i64)));
                }
                let commits = random.percent(65);
                self.begin(writes, commits, around);
            }
        }
    }

    fn begin(&mut self, writes: Vec<Step>, commits: bool, around: &mut Surroundings) {
        self.transaction = around.checkers.transactions.begin();
        let mut added = Vec::new();
        for write in writes {
            if self.protocol == Protocol::Old && !added.contains(&write.partition()) {
                added.push(write.partition());
                self.steps.push_back(Step::Add(write.partition()));
            }
            self.steps.push_back(write);
        }
        self.steps.push_back(Step::End { commits });
    }

    fn connect(&mut self, node: &Node, around: &mut Surroundings) -> Option<Connection> {
        let (process, number) = (node.process.as_ref()?.id, around.network.next_number());
        let connection = self.connections.entry(process.node);
        Some(*connection.or_insert(Connection { process, number }))
    }

    fn request(&self, around: &mut Surroundings) -> Ask {
        let (producer_id, producer_epoch) = self.identity.map_or((-1, -1), |it| (it.id.get(), it.epoch.get()));
        let coordinator = |request: Request| Ask::Coordinator {
            request,
            version: if self.protocol == Protocol::V2 { 5 } else { 3 },
            connection: None,
        };
        let write = |partition, payload| {
            Ask::Write(Write {
                id: self.id,
                producer: self.identity.expect("the producer is initialized"),
                partition,
                adds: self.protocol == Protocol::V2,
                connection: None,
                payload,
            })
        };
        match &self.steps[0] {
            Step::Init => coordinator(Request::from(InitProducerIdRequest {
                transactional_id: Some(self.id.into()),
                transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
                producer_id,
                producer_epoch,
                ..Default::default()
            })),
            Step::Add(partition) => coordinator(Request::from(AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: self.id.into(),
                v3_and_below_producer_id: producer_id,
                v3_and_below_producer_epoch: producer_epoch,
                v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                    name: TOPIC.into(),
                    partitions: vec![partition.get()],
                    ..Default::default()
                }],
                ..Default::default()
            })),
            Step::End { commits } => {
                around.checkers.transactions.on_end_sent(self.transaction, *commits);
                if *commits {
                    around.checkers.on_commit_asked(producer_id, self.transaction);
                }
                coordinator(Request::from(EndTxnRequest {
                    transactional_id: self.id.into(),
                    producer_id,
                    producer_epoch,
                    committed: *commits,
                    ..Default::default()
                }))
            }
            Step::Produce(partition, rows) => write(*partition, self.batch(*partition, rows, around)),
            Step::CommitOffset(offset) => {
                let (offset, transaction) = (*offset, self.transaction);
                write(GROUPS_PARTITION, Payload::Offset { offset, transaction })
            }
            Step::Restore => Ask::Read(CHANGELOG, None),
            Step::ReadInput => Ask::Read(INPUT, self.count.map(|it| it.position)),
        }
    }

    fn batch(&self, partition: PartitionIndex, rows: &Rows, around: &Surroundings) -> Payload {
        let mut batch = BatchBuilder::new(BatchOptions {
            producer: self.identity.map(|it| BatchProducer {
                id: it.id,
                epoch: it.epoch,
                base_sequence: Sequence::from_wire(self.sequences.get(&partition).copied().unwrap_or(0)),
            }),
            transactional: true,
            ..BatchOptions::default()
        });
        let (now, number) = (around.world.moment().wall, self.transaction.to_be_bytes());
        let headers = [(TRANSACTION_HEADER, Some(&number[..]))];
        for (key, value) in rows {
            let headers = if batch.is_empty() { &headers[..] } else { &[] };
            let appended = batch.append(now, key.as_deref(), value.as_deref(), headers);
            appended.expect("the record is small");
        }
        Payload::Batch(batch.build().expect("the batch has records"))
    }

    fn on_success(&mut self, reply: Reply, around: &mut Surroundings) {
        let commits = &mut around.checkers.acknowledged_commits;
        match (self.steps.pop_front().expect("a step is in flight"), reply) {
            (Step::Init, Reply::Producer(identity)) => self.continue_as(identity),
            (Step::Add(_), _) => {}
            (Step::CommitOffset(_), _) => commits.on_offset_written(self.transaction),
            (Step::Produce(partition, rows), Reply::Appended(offset)) => {
                commits.on_batch_written(self.transaction, partition, offset);
                *self.sequences.entry(partition).or_default() += rows.len() as i32;
                self.last_appended = Some(offset);
            }
            (Step::End { commits }, Reply::Producer(identity)) => {
                around.checkers.on_end_acknowledged(self.id, self.transaction, commits);
                // A processor's state has the changes of the aborted transaction.
                self.has_ended = self.home.is_some() && !commits;
                if self.protocol == Protocol::V2 {
                    self.continue_as(identity);
                }
            }
            (Step::Restore, Reply::Records(records, stable)) => {
                self.count = (Some(stable) > self.last_appended).then(|| Count::restore(&records));
            }
            (Step::ReadInput, Reply::Records(records, _)) => {
                let count = self.count.as_mut().expect("the state is restored");
                let results = Rows::from_iter(count.process(&records).iter().map(|it| (None, Some(it.to_bytes()))));
                if !results.is_empty() {
                    let writes = vec![
                        Step::Produce(INPUT, results),
                        Step::Produce(CHANGELOG, vec![(Some(STATE_KEY.to_vec()), Some(count.to_bytes()))]),
                        Step::CommitOffset(count.position),
                    ];
                    self.begin(writes, true, around);
                }
            }
            (_, reply) => panic!("unexpected reply: {reply:?}"),
        }
    }

    fn continue_as(&mut self, identity: coordinator::Producer) {
        self.identity = Some(identity);
        self.sequences.clear();
    }

    fn on_error(&mut self, code: ErrorCode, around: &mut Surroundings) {
        let step = &self.steps[0];
        let leader = self.leaders.remove(&step.partition());
        let is_unanswered = matches!(code, ErrorCode::RequestTimedOut | ErrorCode::NetworkException);
        if let Some(leader) =
            leader.filter(|_| is_unanswered && [TRANSACTIONS_PARTITION, GROUPS_PARTITION].contains(&step.partition()))
        {
            self.connections.remove(&leader);
        }
        let may_give_up = matches!(step, Step::Produce(..) | Step::CommitOffset(_));
        let gives_up = may_give_up && around.world.random.percent(if is_unanswered { 40 } else { 10 });
        if !gives_up && (code.is_retriable() || code == ErrorCode::ConcurrentTransactions) {
            return;
        }
        match step {
            Step::Produce(..) | Step::CommitOffset(_) => {
                self.steps = [Step::End { commits: false }].into();
                // The batch may still arrive, so its sequence and its epoch must not be used again.
                self.steps
                    .extend((self.protocol == Protocol::Old).then_some(Step::Init));
            }
            // The transaction may have timed out. A producer that has been replaced gets no new epoch.
            Step::Add(_) | Step::End { .. } if self.home.is_none() => self.steps = [Step::Init].into(),
            _ => self.has_ended = true,
        }
    }
}

impl Step {
    /// The partition whose leader gets the request.
    fn partition(&self) -> PartitionIndex {
        match self {
            Step::Init | Step::Add(_) | Step::End { .. } => TRANSACTIONS_PARTITION,
            Step::Produce(partition, _) => *partition,
            Step::CommitOffset(_) => GROUPS_PARTITION,
            Step::Restore => CHANGELOG,
            Step::ReadInput => INPUT,
        }
    }
}

fn wake(instance: u64, pause_ms: Range<u64>, around: &mut Surroundings) {
    let pause = around.world.random.millis(pause_ms);
    around.world.schedule(pause, Event::Producer(instance, None));
}
