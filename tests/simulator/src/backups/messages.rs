//! What a process asks of its surroundings for backups, and how the answers reach it.
//!
//! A message between brokers arrives at most once, as on a connection.

use std::time::Duration;

use archive::messages::{Ask, Reply};
use archive::{PointId, StoreError};
use model::{BrokerId, Offset};
use protocol::Response as KafkaResponse;
use protocol::messages::describe_quorum_request::{DescribeQuorumRequest, PartitionData, TopicData};

use super::bucket::{Request, Response};
use crate::event::{BrokerCall, Event, Input, Part, ProcessId, Sender};
use crate::surroundings::Surroundings;
use crate::world::World;

/// This is longer than a hold, so a late message can meet an expired one.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
const METADATA_TOPIC: &str = "__cluster_metadata";

pub(crate) enum Call {
    Bucket(Request),
    Broker(BrokerId, Ask),
    /// Asks for the high watermark of the metadata log.
    Controller,
    Sleep(Duration),
}

#[derive(Debug)]
pub(crate) enum Answer {
    Bucket(Result<Response, StoreError>),
    Broker(Reply),
    Controller(Option<Offset>),
    /// A sleep has ended, or a node has not replied in time.
    Elapsed,
}

/// Where the answer to a call goes. The first answer counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) process: ProcessId,
    pub(crate) number: u64,
}

#[derive(Debug)]
pub(crate) enum BackupInput {
    Ask(Caller, Box<Ask>),
    Answer(u64, Box<Answer>),
    HoldExpired(PointId),
}

impl Caller {
    pub(super) fn answer(self, world: &mut World, delay: Duration, answer: Answer) {
        let input = BackupInput::Answer(self.number, Box::new(answer));
        world.schedule(delay, Event::Input(self.process, Input::Backup(input)));
    }
}

impl Answer {
    pub(crate) fn of_controller(response: Option<KafkaResponse>) -> Self {
        let Some(KafkaResponse::DescribeQuorum(response)) = response else {
            return Answer::Elapsed;
        };
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let described = partitions.find(|partition| partition.error_code == 0);
        Answer::Controller(described.and_then(|partition| Offset::from_wire(partition.high_watermark)))
    }
}

impl Surroundings {
    /// `controller` is the active one, as the caller knows it.
    pub(crate) fn call(&mut self, caller: Caller, call: Call, controller: Option<BrokerId>) {
        let world = &mut self.world;
        match call {
            Call::Bucket(request) => self.bucket.send(world, caller, request),
            Call::Sleep(wait) => caller.answer(world, wait, Answer::Elapsed),
            Call::Controller => {
                let Some(controller) = controller else {
                    return caller.answer(world, Duration::ZERO, Answer::Elapsed);
                };
                let sender = Sender::Process(caller.process, Part::Broker(BrokerCall::DescribeQuorum(caller.number)));
                let request = Box::new(describe_quorum().into());
                self.network.send(world, sender, controller, request, ASK_TIMEOUT);
            }
            Call::Broker(to, ask) => {
                world.note(format_args!("{caller:?} asks broker {to}: {ask:?}"));
                let mut skew = Duration::ZERO;
                if let Ask::Hold(point) = ask {
                    self.checkers.one_instant.on_begun(point);
                    skew = hold_skew(world);
                }

                caller.answer(world, ASK_TIMEOUT, Answer::Elapsed);
                if let Some(delay) = self.network.arrival(world, caller.process.node, to) {
                    world.schedule(delay + skew, Event::BackupAsk(to, caller, Box::new(ask)));
                }
            }
        }
    }

    pub(crate) fn reply(&mut self, from: BrokerId, caller: Caller, reply: Reply) {
        let world = &mut self.world;
        world.note(format_args!("  broker {from} answers {caller:?}: {reply:?}"));
        if let Some(delay) = self.network.arrival(world, from, caller.process.node) {
            caller.answer(world, delay, Answer::Broker(reply));
        }
    }
}

/// The brokers begin their holds at different times, so that records are committed in between. Some begin after others have expired.
fn hold_skew(world: &mut World) -> Duration {
    let is_late = !world.is_healed && world.random.percent(8);
    world.random.millis(if is_late { 200..900 } else { 0..180 })
}

fn describe_quorum() -> DescribeQuorumRequest {
    DescribeQuorumRequest {
        topics: vec![TopicData {
            topic_name: METADATA_TOPIC.into(),
            partitions: vec![PartitionData::default()],
            ..Default::default()
        }],
        ..Default::default()
    }
}
