//! Carries requests and responses between nodes. It drops, delays, reorders and duplicates them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::BrokerId;
use protocol::Request;
use raft::{CallId, SendError};

use crate::event::{Event, Outcome, Sender};
use crate::random::Random;
use crate::world::World;

pub(crate) struct Network {
    /// The directions, as sender and receiver, in which nothing arrives.
    pub(crate) cuts: BTreeSet<(BrokerId, BrokerId)>,
    /// The chance in percent of each of a loss, a long delay and a duplicate.
    trouble: usize,
    /// The same for the messages of transactions, which are few. Healing sets it to 0.
    pub(crate) transaction_trouble: usize,
    /// The sender and the receiver of each request that has no outcome yet.
    open: BTreeMap<CallId, (Sender, BrokerId)>,
    sent: u64,
}

impl Network {
    pub(crate) fn new(random: &mut Random) -> Self {
        Network {
            cuts: BTreeSet::new(),
            trouble: random.pick(&[0, 0, 1, 3]),
            transaction_trouble: random.pick(&[0, 5, 12, 25]),
            open: BTreeMap::new(),
            sent: 0,
        }
    }

    pub(crate) fn send(
        &mut self,
        world: &mut World,
        sender: Sender,
        to: BrokerId,
        request: Box<Request>,
        timeout: Duration,
    ) {
        let call = CallId(self.next_number());
        world.note(format_args!(
            "{call:?} {} from {sender:?} to node {to}",
            request.api_key()
        ));
        self.open.insert(call, (sender, to));
        world.schedule(
            timeout,
            Event::Outcome {
                call,
                outcome: Err(SendError::Lost),
            },
        );
        if self.has_trouble(world) || node_of(sender).is_some_and(|from| self.cuts.contains(&(from, to))) {
            return;
        }
        if self.has_trouble(world) {
            let (delay, request) = (world.random.millis(0..3000), request.clone());
            world.schedule(delay, Event::Request { to, call, request });
        }
        let delay = self.delay(world);
        world.schedule(delay, Event::Request { to, call, request });
    }

    pub(crate) fn respond(&self, world: &mut World, call: CallId, outcome: Outcome) {
        let Some((sender, receiver)) = self.open.get(&call).copied() else {
            return;
        };
        if !self.has_trouble(world) && node_of(sender).is_none_or(|to| !self.cuts.contains(&(receiver, to))) {
            let delay = self.delay(world);
            world.schedule(delay, Event::Outcome { call, outcome });
        }
    }

    /// Returns a number above all earlier ones.
    pub(crate) fn next_number(&mut self) -> u64 {
        self.sent += 1;
        self.sent
    }

    /// Returns the delay of each copy of a transaction's message that arrives. No partition cuts off a client outside the nodes.
    pub(crate) fn arrivals(
        &self,
        world: &mut World,
        from: Option<BrokerId>,
        to: Option<BrokerId>,
    ) -> impl Iterator<Item = Duration> + use<> {
        let (chance, random) = (self.transaction_trouble, &mut world.random);
        let is_lost = random.percent(chance / 4) || from.zip(to).is_some_and(|way| self.cuts.contains(&way));
        let range = if random.percent(chance) { 20..2500 } else { 0..6 };
        let copies = [
            Some(random.millis(range)),
            random.percent(chance).then(|| random.millis(0..3000)),
        ];
        copies.into_iter().flatten().filter(move |_| !is_lost)
    }

    /// Returns the delay of a message that is never duplicated, or `None` if it gets lost.
    pub(crate) fn arrival(&self, world: &mut World, from: BrokerId, to: BrokerId) -> Option<Duration> {
        let is_lost = self.has_trouble(world) || self.cuts.contains(&(from, to));
        (!is_lost).then(|| self.delay(world))
    }

    /// Closes the connections to a process that has ended on a running machine.
    pub(crate) fn reset(&self, world: &mut World, node: BrokerId) {
        for (call, _) in self.open.iter().filter(|(_, (_, to))| *to == node) {
            self.respond(world, *call, Err(SendError::Lost));
        }
    }

    /// Returns the sender of a request, unless it has had an outcome already.
    pub(crate) fn close(&mut self, call: CallId) -> Option<Sender> {
        self.open.remove(&call).map(|(sender, _)| sender)
    }

    fn has_trouble(&self, world: &mut World) -> bool {
        !world.is_healed && world.random.percent(self.trouble)
    }

    fn delay(&self, world: &mut World) -> Duration {
        let range = if self.has_trouble(world) { 20..2500 } else { 0..6 };
        world.random.millis(range)
    }
}

fn node_of(sender: Sender) -> Option<BrokerId> {
    match sender {
        Sender::Process(process, _) => Some(process.node),
        Sender::Admin(_) => None,
    }
}
