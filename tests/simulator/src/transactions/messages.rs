//! The requests of transactions and their answers, and their way through the network.

use std::time::Duration;

use bytes::Bytes;
use coordinator::Producer;
use model::{BrokerId, ErrorCode, Offset, PartitionIndex};
use protocol::{Request, Response};
use replication::Marker;

use crate::batches::Record;
use crate::event::{Event, Input, ProcessId};
use crate::surroundings::Surroundings;

/// Shorter than many delays, so that requests arrive after their senders have given up.
const TIMEOUT: Duration = Duration::from_millis(600);
/// A leader waits for a verification for longer than its producer does.
const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "few are in flight at a time")]
pub(crate) enum Ask {
    /// InitProducerId, AddPartitionsToTxn or EndTxn.
    Coordinator {
        request: Request,
        version: i16,
        connection: Option<Connection>,
    },
    Write(Write),
    Marker(PartitionIndex, Marker),
    /// A committed read, from the log start offset if there is no offset.
    Read(PartitionIndex, Option<Offset>),
}

/// A Produce or TxnOffsetCommit request.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) id: &'static str,
    pub(crate) producer: Producer,
    pub(crate) partition: PartitionIndex,
    /// Whether the leader adds the partition to the transaction.
    pub(crate) adds: bool,
    /// Of a TxnOffsetCommit in the older protocol.
    pub(crate) connection: Option<Connection>,
    pub(crate) payload: Payload,
}

#[derive(Clone, Debug)]
pub(crate) enum Payload {
    Batch(Bytes),
    Offset { offset: Offset, transaction: usize },
}

/// A connection delivers a request at most once, and only to the process that has accepted it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connection {
    pub(crate) process: ProcessId,
    pub(crate) number: u64,
}

pub(crate) type Answer = Result<Reply, ErrorCode>;

#[derive(Clone, Debug)]
pub(crate) enum Reply {
    Done,
    Producer(Producer),
    Appended(Offset),
    /// The visible records, and the last stable offset.
    Records(Vec<Record>, Offset),
}

/// Where the answer to a request goes. The first answer counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ticket {
    pub(crate) asker: Asker,
    pub(crate) number: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Asker {
    Broker(ProcessId),
    /// An instance, and the node that it runs on.
    Producer(u64, Option<BrokerId>),
}

impl Ticket {
    fn node(self) -> Option<BrokerId> {
        match self.asker {
            Asker::Broker(process) => Some(process.node),
            Asker::Producer(_, node) => node,
        }
    }

    fn event(self, answer: Answer) -> Event {
        match self.asker {
            Asker::Broker(process) => Event::Input(process, Input::Answer(self.number, answer)),
            Asker::Producer(instance, _) => Event::Producer(instance, Some((self.number, answer))),
        }
    }
}

impl Surroundings {
    /// Sends a request and returns its number. It times out if there is no node to send it to.
    pub(crate) fn ask(&mut self, asker: Asker, to: Option<BrokerId>, ask: Ask) -> u64 {
        let number = self.network.next_number();
        let (ticket, world) = (Ticket { asker, number }, &mut self.world);
        world.note(format_args!("{ticket:?} asks {to:?}: {ask:?}"));
        let timeout = match (asker, &ask) {
            (Asker::Broker(_), Ask::Coordinator { .. }) => VERIFICATION_TIMEOUT,
            _ => TIMEOUT,
        };
        world.schedule(timeout, ticket.event(Err(ErrorCode::RequestTimedOut)));
        let Some(to) = to else { return number };
        let copies_max = match ask {
            Ask::Coordinator {
                connection: Some(_), ..
            }
            | Ask::Write(Write {
                connection: Some(_), ..
            }) => 1,
            _ => 2,
        };
        for delay in self.network.arrivals(world, ticket.node(), Some(to)).take(copies_max) {
            world.schedule(delay, Event::Ask(to, ticket, Box::new(ask.clone())));
        }
        number
    }

    pub(crate) fn answer(&mut self, from: BrokerId, ticket: Ticket, answer: Answer) {
        let world = &mut self.world;
        world.note(format_args!("  broker {from} answers {ticket:?}: {answer:?}"));
        if let Some(delay) = self.network.arrivals(world, Some(from), ticket.node()).next() {
            world.schedule(delay, ticket.event(answer));
        }
    }
}

/// Reduces a coordinator's response about one partition.
pub(crate) fn answer_of(response: &Response) -> Answer {
    let (code, producer) = match response {
        Response::InitProducerId(it) => (it.error_code, Producer::from_wire(it.producer_id, it.producer_epoch)),
        Response::EndTxn(it) => (it.error_code, Producer::from_wire(it.producer_id, it.producer_epoch)),
        Response::TxnOffsetCommit(it) => (it.topics[0].partitions[0].error_code, None),
        Response::AddPartitionsToTxn(it) => {
            let topics = it.results_by_transaction.iter().flat_map(|it| &it.topic_results);
            let topic = topics.chain(&it.results_by_topic_v3_and_below).next();
            let code = topic.map_or(it.error_code, |it| it.results_by_partition[0].partition_error_code);
            (code, None)
        }
        _ => panic!("unexpected response: {response:?}"),
    };
    match ErrorCode::from_code(code).expect("the code is known") {
        ErrorCode::None => Ok(producer.map_or(Reply::Done, Reply::Producer)),
        code => Err(code),
    }
}
