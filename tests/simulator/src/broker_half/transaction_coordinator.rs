//! The transaction coordinator, which is loaded again in each epoch of its partition's leader, and sends markers.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use coordinator::transaction::{Markers, Partitions, TransactionConfig, is_marker_settled};
use coordinator::{Call, Effect, Loader, Now, Runner, Shard, Token, TransactionShard};
use model::{ErrorCode, LeaderEpoch, Monotonic, Offset, PartitionIndex, ProducerId};
use protocol::{Request, Text};
use replication::{Marker, MarkerCondition};

use super::coordinating::OneTopic;
use super::transacting::Handled;
use super::{BrokerHalf, Step};
use crate::batches::for_each_batch;
use crate::event::BrokerInput;
use crate::scenario::{TOPIC, TRANSACTIONS_PARTITION};
use crate::surroundings::Surroundings;
use crate::transactions::messages::{Answer, Ask, Asker, Connection, Ticket, answer_of};
use crate::workload::PRODUCERS;

pub(super) struct TransactionCoordinator {
    runner: Runner<TransactionShard>,
    epoch: LeaderEpoch,
    high_watermark: Offset,
    /// The deadline for which a wake-up is scheduled.
    wakes_at: Option<Monotonic>,
    callers: BTreeMap<Token, Ticket>,
    attempts: Vec<Attempt>,
}

/// The markers of one transaction on their way.
struct Attempt {
    markers: Markers,
    /// The partition of each request that has no answer yet.
    awaited: BTreeMap<u64, (Text, i32)>,
    settled: Partitions,
}

impl BrokerHalf {
    /// Loads or drops the coordinator, and tells it about the high watermark and the time.
    pub(super) fn coordinate_transactions(&mut self, around: &mut Surroundings) -> Step {
        let Ok(hosted) = self.led(TRANSACTIONS_PARTITION) else {
            self.transactions = None;
            return Ok(());
        };
        let (high_watermark, epoch) = (hosted.replica.high_watermark(), hosted.replica.state().leader_epoch);
        self.transactions.take_if(|it| it.epoch != epoch);
        let Some(coordinator) = &mut self.transactions else {
            return self.load_transactions(around);
        };
        let is_due = coordinator.wakes_at.is_some_and(|at| at <= around.world.now);
        if std::mem::replace(&mut coordinator.high_watermark, high_watermark) != high_watermark {
            self.step(around, |shard, now, effects| {
                shard.committed(high_watermark, now, effects)
            });
        }
        if is_due {
            self.step(around, TransactionShard::on_tick);
        }
        Ok(())
    }

    pub(super) fn call_transactions(
        &mut self,
        ticket: Ticket,
        request: &Request,
        version: i16,
        connection: Option<Connection>,
        around: &mut Surroundings,
    ) -> Handled {
        if connection.is_some_and(|it| it.process != self.process) {
            return Err(ErrorCode::NetworkException);
        }
        let coordinator = self.transactions.as_mut().ok_or(ErrorCode::NotCoordinator)?;
        let number = around.network.next_number();
        coordinator.callers.insert(Token(number), ticket);
        let call = Call {
            request,
            version,
            client_id: "",
            client_address: Ipv4Addr::LOCALHOST.into(),
            connection: connection.map_or(0, |it| it.number),
            new_producer_id: Some(ProducerId::new(PRODUCERS as i64 + number as i64)),
            may_describe: &|_| true,
            heartbeat: None,
            entropy: [0; 16],
            topics: &OneTopic,
        };
        self.step(around, |shard, now, effects| {
            shard.handle(Token(number), call, now, effects)
        });
        Ok(None)
    }

    /// Returns whether the answer was awaited.
    pub(super) fn on_marker_answered(&mut self, number: u64, answer: &Answer, around: &mut Surroundings) -> bool {
        let Some(TransactionCoordinator { attempts, .. }) = &mut self.transactions else {
            return false;
        };
        let Some(at) = attempts.iter().position(|it| it.awaited.contains_key(&number)) else {
            return false;
        };
        let partition = attempts[at].awaited.remove(&number);
        if is_marker_settled(answer.as_ref().err().copied().unwrap_or(ErrorCode::None)) {
            attempts[at].settled.extend(partition);
        }
        if attempts[at].awaited.is_empty() {
            let Attempt { markers, settled, .. } = attempts.remove(at);
            self.step(around, |shard, now, effects| {
                shard.markers_sent(&markers, &settled, now, effects)
            });
        }
        true
    }

    fn load_transactions(&mut self, around: &mut Surroundings) -> Step {
        let replica = &self.led(TRANSACTIONS_PARTITION).map_err(anyhow::Error::msg)?.replica;
        let (end, epoch) = (replica.log().log_end_offset(), replica.state().leader_epoch);
        if replica.latest_offset() != Ok(end) {
            return Ok(());
        }
        let next_connection = around.network.next_number();
        let shard = TransactionShard::new(TransactionConfig::default(), epoch, end);
        let mut loader = Loader::new(shard.with_next_connection(next_connection));
        for_each_batch(replica.log(), Offset::ZERO..end, |batch| Ok(loader.replay(batch)?))?;
        self.transactions = Some(TransactionCoordinator {
            runner: loader.finish(),
            epoch,
            high_watermark: end,
            wakes_at: None,
            callers: BTreeMap::new(),
            attempts: Vec::new(),
        });
        self.step(around, TransactionShard::loaded);
        Ok(())
    }

    fn step(&mut self, around: &mut Surroundings, input: impl FnOnce(&mut TransactionShard, Now, &mut Vec<Effect>)) {
        let mut coordinator = self.transactions.take().expect("the coordinator is loaded");
        let (node, now) = (self.process.node, around.world.clocks());
        let log = self.led(TRANSACTIONS_PARTITION).expect("a coordinator leads");
        let respond = |token, response| {
            let ticket = coordinator.callers.remove(&token).expect("a token gets one response");
            around.answer(node, ticket, answer_of(&response));
        };
        let stepped = (coordinator.runner).step(log, now, |shard, effects| input(shard, now, effects), respond);
        for markers in stepped.expect("each write is one batch") {
            coordinator.attempts.push(self.send_markers(markers, around));
        }
        let deadline = coordinator.runner.shard().next_deadline();
        if std::mem::replace(&mut coordinator.wakes_at, deadline) != deadline
            && let Some(deadline) = deadline
        {
            self.later(deadline.since(now.monotonic), BrokerInput::Wake, &mut around.world);
        }
        self.transactions = Some(coordinator);
    }

    fn send_markers(&self, markers: Markers, around: &mut Surroundings) -> Attempt {
        around.checkers.on_markers_sent(&markers);
        around.checkers.restored_transactions.on_markers_sent(&markers);
        let mut awaited = BTreeMap::new();
        for name in &markers.partitions {
            let index = PartitionIndex::new(name.1);
            let partition = self.image.topics.partition(TOPIC, index).expect("the topic exists");
            let marker = Marker {
                producer_id: markers.producer.id,
                producer_epoch: markers.producer.epoch,
                commits: markers.commits,
                coordinator_epoch: markers.coordinator_epoch.get(),
                raises_epoch: markers.raises_epoch,
                condition: MarkerCondition::Decided {
                    leader_epoch: partition.leader_epoch,
                    decision: markers.decision,
                },
            };
            let number = around.ask(
                Asker::Broker(self.process),
                partition.leader,
                Ask::Marker(index, marker),
            );
            awaited.insert(number, name.clone());
        }
        Attempt {
            markers,
            awaited,
            settled: Partitions::new(),
        }
    }
}
