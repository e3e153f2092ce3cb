//! One machine: its disk and the process that may be running on it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use metadata::Entropy;
use model::{BrokerId, Monotonic};
use protocol::Request;
use quorum::FormatRequest;
use raft::{Address, ReplicaKey, VoterEndpoint};
use storage::{Disk, SimDisk};

use crate::broker_half::{BrokerHalf, Step};
use crate::event::{BrokerInput, Event, Input, Part, ProcessId, QuorumInput};
use crate::quorum_half::QuorumHalf;
use crate::scenario::{CLUSTER_ID, LISTENER, LOG_DIRECTORY, Scenario, address_of};
use crate::snapshot::Snapshot;
use crate::surroundings::Surroundings;
use crate::world::World;

pub(crate) struct Node {
    pub(crate) key: ReplicaKey,
    pub(crate) disk: SimDisk,
    pub(crate) process: Option<Process>,
    /// A machine with power refuses connections when no process runs. One without is silent.
    pub(crate) has_power: bool,
    snapshot: Option<Snapshot>,
    runs: u32,
}

pub(crate) struct Process {
    pub(crate) id: ProcessId,
    pub(crate) quorum: QuorumHalf,
    pub(crate) broker: BrokerHalf,
    /// The process handles no input before this time.
    pub(crate) paused_until: Monotonic,
}

impl Process {
    fn handle(&mut self, input: Input, around: &mut Surroundings) -> Step {
        match input {
            Input::Broker(input) => return self.broker.on_input(input, around),
            Input::Backup(input) => return self.broker.on_backup(input, around),
            Input::Ask(ticket, ask) => return self.broker.on_ask(ticket, *ask, around),
            Input::Answer(number, answer) => return self.broker.on_answer(number, answer, around),
            Input::Response(Part::Broker(call), outcome) => {
                return self.broker.on_response(call, outcome.ok().map(|it| *it), around);
            }
            Input::Request(call, request) => match *request {
                // Only a broker's fetch has a broker epoch.
                Request::Fetch(fetch) if fetch.replica_state.replica_epoch >= 0 => {
                    if around.unheard.contains(&BrokerId::new(fetch.replica_state.replica_id)) {
                        return Ok(());
                    }
                    return self.broker.on_fetch(call, &fetch, around);
                }
                request => self.quorum.on_request(call, request, around)?,
            },
            Input::Response(Part::Quorum(id), outcome) => {
                self.quorum
                    .node
                    .on_response(id, outcome.map(|it| *it), around.world.moment())?
            }
            Input::Quorum(input) => self.quorum.on_input(&input, &mut around.world)?,
        }
        anyhow::ensure!(!self.quorum.disk.has_crashed(), "the power has failed");
        for (delta, image) in self.quorum.flush(around) {
            around.checkers.on_image(self.id.node, &delta, &image, &around.readers);
            self.broker.on_image(image, &mut around.world);
        }
        self.broker.controller = self.quorum.node.raft().leader().map(|(id, _)| id);
        Ok(())
    }
}

impl Node {
    /// Creates a machine with a formatted disk.
    pub(crate) fn new(id: BrokerId, scenario: &Scenario, world: &mut World) -> Self {
        let disk = SimDisk::new(world.random.next_u64());
        // A leader that commits alone keeps the corrupt range that reordered writes leave.
        disk.reorder_on_crash(scenario.in_sync_min > 1 && world.random.percent(50));
        let Address { host, port } = address_of(id);
        let is_only_founder = scenario.founders == 1 && id.get() == 1;
        let request = FormatRequest {
            cluster_id: CLUSTER_ID,
            node_id: id,
            log_directories: &[PathBuf::from(LOG_DIRECTORY)],
            metadata_directory: Path::new(LOG_DIRECTORY),
            controller_endpoints: is_only_founder.then(|| {
                vec![VoterEndpoint {
                    name: LISTENER.into(),
                    host,
                    port,
                }]
            }),
            now: world.moment().wall,
        };
        let formatted = quorum::format(&disk, &request, &mut world.random).expect("a new disk has no faults");
        disk.sync_directory(Path::new("/")).expect("a new disk has no faults");
        Node {
            key: ReplicaKey {
                id,
                directory: formatted.directory_ids[0],
            },
            disk,
            process: None,
            has_power: true,
            snapshot: None,
            runs: 0,
        }
    }

    pub(crate) fn quorum(&self) -> Option<&quorum::Node<SimDisk>> {
        self.process.as_ref().map(|process| &process.quorum.node)
    }

    pub(crate) fn start(&mut self, scenario: &Scenario, around: &mut Surroundings) {
        if self.process.is_some() || around.dead == Some(self.key.id) {
            return;
        }
        let world = &mut around.world;
        world.note(format_args!("node {} starts", self.key.id));
        self.has_power = true;
        self.runs += 1;
        let id = ProcessId {
            node: self.key.id,
            run: self.runs,
        };
        let opened = self.open(id, scenario, world);
        self.check(opened, around);
    }

    fn open(&mut self, id: ProcessId, scenario: &Scenario, world: &mut World) -> Step {
        let incarnation = world.random.uuid();
        let mut broker = BrokerHalf::open(id, *scenario, incarnation, self.disk.clone(), world)?;
        broker.ready_at = world.now.plus(world.random.millis(0..1500));
        self.process = Some(Process {
            id,
            broker,
            quorum: QuorumHalf::open(id, self.disk.clone(), scenario.options(self.key, incarnation), world)?,
            paused_until: world.now,
        });
        for input in [
            Input::Quorum(QuorumInput::Tick),
            Input::Broker(BrokerInput::Tick),
            Input::Broker(BrokerInput::Client),
        ] {
            world.schedule(Duration::ZERO, Event::Input(id, input));
        }
        Ok(())
    }

    pub(crate) fn handle(&mut self, id: ProcessId, input: Input, around: &mut Surroundings) {
        let Some(process) = self.process.as_mut().filter(|process| process.id == id) else {
            return;
        };
        let pause = process.paused_until.since(around.world.now);
        if !pause.is_zero() {
            return around.world.schedule(pause, Event::Input(id, input));
        }
        let handled = process.handle(input, around);
        let is_doomed = handled.is_ok() && process.broker.is_doomed(around);
        self.check(handled, around);
        if is_doomed {
            around
                .world
                .note(format_args!("node {} is killed as a leader", self.key.id));
            around.doomed_leaders -= 1;
            if self.snapshot.is_none() || around.doomed_leaders == 2 {
                self.take_snapshot(around);
            }
            self.kill(around);
        }
    }

    /// A process may fail only because the power did.
    fn check(&mut self, result: Step, around: &mut Surroundings) {
        if self.disk.has_crashed() {
            self.lose_power(around);
        } else if let Err(error) = result {
            panic!("node {} failed: {error:#}", self.key.id);
        }
    }

    /// Completes a clean shutdown.
    pub(crate) fn exit(&mut self, id: ProcessId, around: &mut Surroundings) {
        if let Some(process) = self.process.take_if(|process| process.id == id) {
            let stopped = process.quorum.stop(&around.world).map_err(Into::into);
            self.check(stopped.and_then(|()| process.broker.stop(around)), around);
            self.kill(around);
        }
    }

    /// Ends the process. Its unsynced writes stay in the page cache.
    pub(crate) fn kill(&mut self, around: &mut Surroundings) {
        self.process = None;
        around.readers.retain(|(_, node), _| *node != self.key.id);
        around.network.reset(&mut around.world, self.key.id);
        self.start_later(&mut around.world);
    }

    pub(crate) fn lose_power(&mut self, around: &mut Surroundings) {
        around.readers.retain(|(_, node), _| *node != self.key.id);
        let world = &mut around.world;
        world.note(format_args!("node {} loses power", self.key.id));
        self.process = None;
        self.has_power = false;
        self.disk.restart();
        self.start_later(world);
    }

    pub(crate) fn replace_disk(&mut self, scenario: &Scenario, around: &mut Surroundings) {
        around.checkers.complete_leader.has_lost_disk = true;
        self.kill(around);
        *self = Node {
            runs: self.runs,
            ..Node::new(self.key.id, scenario, &mut around.world)
        };
    }

    pub(crate) fn take_snapshot(&mut self, around: &mut Surroundings) {
        let taken = Snapshot::take(&self.disk).map(|snapshot| self.snapshot = Some(snapshot));
        self.check(taken.map_err(Into::into), around);
    }

    /// Replaces the node's partitions with those of its last snapshot, if it has one.
    pub(crate) fn restore_snapshot(&mut self, around: &mut Surroundings) {
        let Some(snapshot) = self.snapshot.take() else { return };
        around
            .world
            .note(format_args!("node {} is restored from a snapshot", self.key.id));
        around.checkers.complete_leader.has_lost_disk = true;
        self.kill(around);
        self.disk.crash_at_call(u64::MAX);
        snapshot.restore(&self.disk).expect("the disk has no faults");
    }

    fn start_later(&self, world: &mut World) {
        let range = if world.random.percent(50) { 1..100 } else { 100..6000 };
        let delay = world.random.millis(range);
        world.schedule(delay, Event::Start(self.key.id));
    }
}
