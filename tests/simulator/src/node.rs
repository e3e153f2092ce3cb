//! One machine: its disk and the process that may be running on it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use metadata::Entropy;
use model::{BrokerId, Monotonic};
use quorum::{FormatRequest, NodeError};
use raft::{Address, ReplicaKey, VoterEndpoint};
use storage::{Disk, SimDisk};

use crate::event::{Event, Input, Part, ProcessId, QuorumInput};
use crate::quorum_half::{QuorumHalf, Surroundings};
use crate::scenario::{CLUSTER_ID, LISTENER, LOG_DIRECTORY, Scenario, address_of};
use crate::world::World;

pub(crate) struct Node {
    pub(crate) key: ReplicaKey,
    pub(crate) disk: SimDisk,
    pub(crate) process: Option<Process>,
    /// A machine with power refuses connections when no process runs. One without is silent.
    pub(crate) has_power: bool,
    runs: u32,
}

pub(crate) struct Process {
    pub(crate) id: ProcessId,
    pub(crate) quorum: QuorumHalf,
    /// The process handles no input before this time.
    pub(crate) paused_until: Monotonic,
}

impl Process {
    fn handle(&mut self, input: Input, around: &mut Surroundings) -> Result<(), NodeError> {
        match input {
            Input::Request(call, request) => self.quorum.on_request(call, *request, around),
            Input::Response(Part::Quorum(id), outcome) => {
                self.quorum
                    .node
                    .on_response(id, outcome.map(|it| *it), around.world.moment())
            }
            Input::Quorum(input) => self.quorum.on_input(&input, &mut around.world),
        }
    }

    fn flush(&mut self, around: &mut Surroundings) {
        for (_delta, image) in self.quorum.flush(around) {
            around.checkers.committed_prefix.on_image(self.id.node, &image);
        }
    }
}

impl Node {
    /// Creates a machine with a formatted disk.
    pub(crate) fn new(id: BrokerId, scenario: &Scenario, world: &mut World) -> Self {
        let disk = SimDisk::new(world.random.next_u64());
        disk.reorder_on_crash(world.random.percent(50));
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
            runs: 0,
        }
    }

    pub(crate) fn quorum(&self) -> Option<&quorum::Node<SimDisk>> {
        self.process.as_ref().map(|process| &process.quorum.node)
    }

    pub(crate) fn start(&mut self, scenario: &Scenario, around: &mut Surroundings) {
        if self.process.is_some() {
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
        let options = scenario.options(self.key, world.random.uuid());
        let opened = QuorumHalf::open(id, self.disk.clone(), options, world).map(|quorum| {
            self.process = Some(Process {
                id,
                quorum,
                paused_until: world.now,
            });
            world.schedule(Duration::ZERO, Event::Input(id, Input::Quorum(QuorumInput::Tick)));
        });
        self.check(opened, world);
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
        if handled.is_ok() && !self.disk.has_crashed() {
            process.flush(around);
        }
        self.check(handled, &mut around.world);
    }

    /// A process may fail only because the power did.
    fn check(&mut self, result: Result<(), NodeError>, world: &mut World) {
        if self.disk.has_crashed() {
            self.lose_power(world);
        } else if let Err(error) = result {
            panic!("node {} failed: {error:?}", self.key.id);
        }
    }

    /// Completes a clean shutdown.
    pub(crate) fn exit(&mut self, id: ProcessId, around: &mut Surroundings) {
        if let Some(process) = self.process.take_if(|process| process.id == id) {
            self.check(process.quorum.stop(&around.world), &mut around.world);
            self.kill(around);
        }
    }

    /// Ends the process. Its unsynced writes stay in the page cache.
    pub(crate) fn kill(&mut self, around: &mut Surroundings) {
        self.process = None;
        around.network.reset(&mut around.world, self.key.id);
        self.start_later(&mut around.world);
    }

    pub(crate) fn lose_power(&mut self, world: &mut World) {
        world.note(format_args!("node {} loses power", self.key.id));
        self.process = None;
        self.has_power = false;
        self.disk.restart();
        self.start_later(world);
    }

    pub(crate) fn replace_disk(&mut self, scenario: &Scenario, around: &mut Surroundings) {
        self.kill(around);
        *self = Node {
            runs: self.runs,
            ..Node::new(self.key.id, scenario, &mut around.world)
        };
    }

    fn start_later(&self, world: &mut World) {
        let range = if world.random.percent(50) { 1..100 } else { 100..6000 };
        let delay = world.random.millis(range);
        world.schedule(delay, Event::Start(self.key.id));
    }
}
