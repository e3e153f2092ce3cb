//! A leader's part in transactions: verified writes, markers and committed reads.

use metadata::Entropy;
use model::record_batch::BatchHeader;
use model::{BrokerId, ErrorCode, Offset, PartitionIndex};
use protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use replication::{Marker, Produced, VerificationGuard, WaiterId};
use storage::Origin;

use super::{BrokerHalf, Hosted, Step};
use crate::batches::visible_records;
use crate::scenario::{GROUPS_PARTITION, TOPIC, TRANSACTIONS_PARTITION};
use crate::surroundings::Surroundings;
use crate::transactions::messages::{Answer, Ask, Asker, Payload, Reply, Ticket, Write};

/// The answer to a request, or `None` if it follows later.
pub(super) type Handled = Result<Option<Reply>, ErrorCode>;

/// A write that waits for the coordinator's verdict.
pub(super) struct Verification {
    ticket: Ticket,
    write: Write,
    guard: VerificationGuard,
}

impl BrokerHalf {
    pub(crate) fn on_ask(&mut self, ticket: Ticket, ask: Ask, around: &mut Surroundings) -> Step {
        let handled = match ask {
            Ask::Coordinator {
                request,
                version,
                connection,
            } => self.call_transactions(ticket, &request, version, connection, around),
            Ask::Write(write) => self.verify(ticket, write, around),
            Ask::Marker(index, marker) => self.append_marker(ticket, index, &marker, around),
            Ask::Read(index, from) => self.read(index, from, around),
        };
        self.finish(ticket, handled, around);
        self.carry_out(around)
    }

    pub(crate) fn on_answer(&mut self, number: u64, answer: Answer, around: &mut Surroundings) -> Step {
        match self.verifications.remove(&number) {
            Some(Verification { ticket, write, guard }) => {
                let handled = answer.and_then(|_| self.append(ticket, &write, Some(guard), around));
                self.finish(ticket, handled, around);
            }
            None if self.on_marker_answered(number, &answer, around) => {}
            None => return Ok(()),
        }
        self.carry_out(around)
    }

    pub(crate) fn leads(&self, index: PartitionIndex) -> bool {
        let mut hosted = self.hosted.iter();
        hosted.any(|(key, it)| key.1 == index && it.replica.is_leader())
    }

    pub(super) fn led(&mut self, index: PartitionIndex) -> Result<&mut Hosted, ErrorCode> {
        let mut hosted = self.hosted.iter_mut();
        let led = hosted.find(|(key, it)| key.1 == index && it.replica.is_leader());
        led.map(|(_, it)| it).ok_or(ErrorCode::NotLeaderOrFollower)
    }

    fn leader_of(&self, index: PartitionIndex) -> Option<BrokerId> {
        self.image.topics.partition(TOPIC, index)?.leader
    }

    fn finish(&self, ticket: Ticket, handled: Handled, around: &mut Surroundings) {
        if let Some(answer) = handled.transpose() {
            around.answer(self.process.node, ticket, answer);
        }
    }

    fn verify(&mut self, ticket: Ticket, write: Write, around: &mut Surroundings) -> Handled {
        if write.connection.is_some_and(|it| it.process != self.process) {
            return Err(ErrorCode::NetworkException);
        }
        let replica = &self.led(write.partition)?.replica;
        let Some(guard) = replica.begin_verification(&header_of(&write))? else {
            return self.append(ticket, &write, None, around);
        };
        let request = AddPartitionsToTxnRequest {
            transactions: vec![AddPartitionsToTxnTransaction {
                transactional_id: write.id.into(),
                producer_id: write.producer.id.get(),
                producer_epoch: write.producer.epoch.get(),
                verify_only: !write.adds,
                topics: vec![AddPartitionsToTxnTopic {
                    name: TOPIC.into(),
                    partitions: vec![write.partition.get()],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let ask = Ask::Coordinator {
            request: request.into(),
            version: 5,
            connection: None,
        };
        let number = around.ask(Asker::Broker(self.process), self.leader_of(TRANSACTIONS_PARTITION), ask);
        self.verifications.insert(number, Verification { ticket, write, guard });
        Ok(None)
    }

    fn append(
        &mut self,
        ticket: Ticket,
        write: &Write,
        guard: Option<VerificationGuard>,
        around: &mut Surroundings,
    ) -> Handled {
        let hosted = self.led(write.partition)?;
        hosted.check_in_sync()?;
        hosted.replica.check_verified(&header_of(write), guard)?;
        let batch = match &write.payload {
            Payload::Batch(batch) => batch[..].into(),
            Payload::Offset { offset, transaction } => {
                return self.commit_in_transaction(ticket, write, *offset, *transaction, around);
            }
        };
        let (produced, now) = ([Produced { batch, wait: true }], around.world.moment().wall);
        let mut outcomes = (hosted.replica).append_all(&produced, Origin::Client, now, &mut hosted.effects)?;
        let (appended, waiter) = outcomes.remove(0).map_err(|it| it.error_code())?;
        Ok(hosted.reply_after(waiter, ticket, Reply::Appended(appended.first_offset)))
    }

    fn append_marker(
        &mut self,
        ticket: Ticket,
        index: PartitionIndex,
        marker: &Marker,
        around: &mut Surroundings,
    ) -> Handled {
        if index == GROUPS_PARTITION && self.coordinator.is_none() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let (hosted, now) = (self.led(index)?, around.world.moment().wall);
        hosted.check_in_sync()?;
        around.checkers.on_marker_arrived(index, &hosted.replica, marker);
        let (appended, waiter) = hosted.replica.append_marker(marker, now, &mut hosted.effects)?;
        let reply = hosted.reply_after(waiter, ticket, Reply::Done);
        if let Some(appended) = appended.filter(|_| index == GROUPS_PARTITION) {
            self.note_marker(marker, appended.last_offset.plus(1), around);
        }
        Ok(reply)
    }

    fn read(&mut self, index: PartitionIndex, from: Option<Offset>, around: &mut Surroundings) -> Handled {
        let replica = &self.led(index)?.replica;
        let (start, stable) = (replica.log().log_start_offset(), replica.last_stable_offset());
        let from = from.unwrap_or(start);
        if from < start {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let max_bytes = around.world.random.pick(&[300, 1 << 16]);
        let records = visible_records(replica, from, max_bytes).or(Err(ErrorCode::KafkaStorageError))?;
        around.checkers.on_committed_read(index, replica, from, &records);
        Ok(Some(Reply::Records(records, stable)))
    }

    /// Makes a committed read on a replica, which need not lead, from any offset.
    pub(super) fn probe(index: PartitionIndex, hosted: &mut Hosted, around: &mut Surroundings) -> Step {
        // The tick may have moved the high watermark.
        let Hosted { replica, checked, .. } = hosted;
        around.checkers.after_replica_step(index, replica, checked)?;
        let random = &mut around.world.random;
        let (start, stable) = (replica.log().log_start_offset(), replica.last_stable_offset());
        let length_max = stable.since(start).clamp(0, random.pick(&[20, 20, 20, i64::MAX]));
        let from = stable.plus(-(random.below(length_max as usize + 1) as i64));
        let records = visible_records(replica, from, random.pick(&[100, 500, 1 << 16]))?;
        around.checkers.on_committed_read(index, replica, from, &records);
        Ok(())
    }
}

impl Hosted {
    pub(super) fn check_in_sync(&self) -> Result<(), ErrorCode> {
        let is_enough = self.replica.state().has_enough_in_sync();
        is_enough.then_some(()).ok_or(ErrorCode::NotEnoughReplicas)
    }

    /// Returns the reply if it need not wait.
    fn reply_after(&mut self, waiter: Option<WaiterId>, ticket: Ticket, reply: Reply) -> Option<Reply> {
        let Some(waiter) = waiter else { return Some(reply) };
        self.replies.insert(waiter, (ticket, reply));
        None
    }
}

fn header_of(write: &Write) -> BatchHeader {
    match &write.payload {
        Payload::Batch(batch) => BatchHeader::parse(batch).expect("the batch is valid"),
        Payload::Offset { .. } => BatchHeader {
            producer_id: write.producer.id.get(),
            producer_epoch: write.producer.epoch.get(),
            base_sequence: -1,
            ..BatchHeader::default()
        },
    }
}
