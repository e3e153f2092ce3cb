//! Starts and replaces the transactional producers and the instances of an exactly-once processor. One that has been
//! replaced goes on until it learns that it is fenced.

pub(crate) mod messages;
pub(crate) mod processor;
mod producer;

use std::collections::BTreeMap;

use model::BrokerId;

use crate::event::Event;
use crate::node::Node;
use crate::surroundings::Surroundings;
use messages::Answer;
use producer::{Producer, Protocol};

/// The transactional ids. Each is also the name of the group whose offset it commits.
pub(crate) const IDS: [&str; 3] = ["new", "old", PROCESSOR];
pub(crate) const PROCESSOR: &str = "processor";
const INSTANCES_MAX: usize = 12;

#[derive(Default)]
pub(crate) struct Producers {
    running: BTreeMap<u64, Producer>,
}

impl Producers {
    /// Starts the instances that are missing, and schedules the next check.
    pub(crate) fn supervise(&mut self, nodes: &BTreeMap<BrokerId, Node>, around: &mut Surroundings) {
        let delay = around.world.random.millis(50..700);
        around.world.schedule(delay, Event::Supervise);
        if around.checkers.image.topics.is_empty() {
            return;
        }
        for (id, protocol) in IDS.into_iter().zip([Protocol::V2, Protocol::Old]) {
            let is_replaced = !around.world.is_healed && around.world.random.percent(4);
            if is_replaced || self.running.values().all(|it| it.id != id) {
                self.start(Producer::new(id, protocol, None), around);
            }
        }
        for process in nodes.values().filter_map(|it| it.process.as_ref()) {
            let home = Some(process.id);
            if process.broker.leads(processor::INPUT) && self.running.values().all(|it| it.home != home) {
                self.start(Producer::new(PROCESSOR, Protocol::V2, home), around);
            }
        }
    }

    /// Gives an instance the answer to its request `number`, or wakes it if there is none.
    pub(crate) fn handle(
        &mut self,
        instance: u64,
        answer: Option<(u64, Answer)>,
        nodes: &BTreeMap<BrokerId, Node>,
        around: &mut Surroundings,
    ) {
        let Some(producer) = self.running.get_mut(&instance) else {
            return;
        };
        let is_killed = producer
            .home
            .is_some_and(|home| nodes[&home.node].process.as_ref().is_none_or(|it| it.id != home));
        match answer {
            _ if is_killed || around.checkers.complete_leader.has_lost_records => producer.has_ended = true,
            Some((number, answer)) => producer.on_answer(instance, number, answer, around),
            None => producer.act(instance, nodes, around),
        }
        if producer.has_ended {
            self.running.remove(&instance);
        }
    }

    fn start(&mut self, producer: Producer, around: &mut Surroundings) {
        if self.running.len() < INSTANCES_MAX {
            let instance = around.network.next_number();
            self.running.insert(instance, producer);
            around
                .world
                .schedule(Default::default(), Event::Producer(instance, None));
        }
    }
}
