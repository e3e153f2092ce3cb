//! What a process asks of its surroundings for backups, and how the answers reach it.
//!
//! A message between brokers arrives at most once, as on a connection.

use std::time::Duration;

use archive::messages::{Ask, Reply};
use archive::{PointId, StoreError};
use model::BrokerId;

use super::bucket::{Request, Response};
use crate::event::{Event, Input, ProcessId};
use crate::surroundings::Surroundings;
use crate::world::World;

/// This is longer than a hold, so a late message can meet an expired one.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) enum Call {
    Bucket(Request),
    Broker(BrokerId, Ask),
    Sleep(Duration),
}

#[derive(Debug)]
pub(crate) enum Answer {
    Bucket(Result<Response, StoreError>),
    Broker(Reply),
    /// A sleep has ended, or a broker has not replied in time.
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

impl Surroundings {
    pub(crate) fn call(&mut self, caller: Caller, call: Call) {
        let world = &mut self.world;
        match call {
            Call::Bucket(request) => self.bucket.send(world, caller, request),
            Call::Sleep(wait) => caller.answer(world, wait, Answer::Elapsed),
            Call::Broker(to, ask) => {
                world.note(format_args!("{caller:?} asks broker {to}: {ask:?}"));
                if let Ask::Hold(point) = ask {
                    self.checkers.one_instant.on_begun(point);
                }

                caller.answer(world, ASK_TIMEOUT, Answer::Elapsed);
                if let Some(delay) = self.network.arrival(world, caller.process.node, to) {
                    world.schedule(delay, Event::BackupAsk(to, caller, Box::new(ask)));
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
