//! Drives real replicas, fetch sessions and coordinators as the broker's tasks do in the server.

mod archiving;
mod clients;
mod coordinating;
mod fetching;
mod lifecycle;
mod transacting;
mod transaction_coordinator;
mod upkeep;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::image::PartitionImage;
use metadata::{Entropy, Image};
use model::{BrokerId, Monotonic, Offset, PartitionIndex, TopicName, TopicPartition, Uuid};
use protocol::{Request, Response};
use replication::alter_partition::Proposals;
use replication::{Effect, Fetcher, PartitionKey, PartitionState, Replica, WaiterId};
use storage::{LogDirectory, PartitionLog, SimDisk, SyncHandle};

use crate::backups::messages::Answer;
use crate::event::{BrokerCall, BrokerInput, Event, Input, Part, ProcessId, Sender};
use crate::scenario::{LAG_MAX, LOG_DIRECTORY, Scenario, TOPIC};
use crate::surroundings::Surroundings;
use crate::transactions::messages::{Reply, Ticket};
use crate::workload::Write;
use crate::world::World;

const TICK_INTERVAL: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1500);

/// A step fails only if the disk does.
pub(crate) type Step = anyhow::Result<()>;

struct Hosted {
    replica: Replica<SimDisk>,
    effects: Vec<Effect>,
    /// The sync that is running. It reaches the disk when it ends.
    sync: Option<SyncHandle<SimDisk>>,
    /// The writes that wait for their commit, with their first offsets.
    waiting: BTreeMap<WaiterId, (Write, Offset)>,
    /// The same for the requests of transactions.
    replies: BTreeMap<WaiterId, (Ticket, Reply)>,
    /// The offset up to which the checkers have read this log.
    checked: Offset,
}

pub(crate) struct BrokerHalf {
    process: ProcessId,
    scenario: Scenario,
    incarnation: Uuid,
    directory: LogDirectory<SimDisk>,
    /// The active controller, as the node's quorum half knows it.
    pub(crate) controller: Option<BrokerId>,
    pub(crate) wants_shutdown: bool,
    image: Arc<Image>,
    /// A newer image that the broker has not got round to.
    next_image: Option<Arc<Image>>,
    hosted: BTreeMap<PartitionKey, Hosted>,
    fetchers: BTreeMap<BrokerId, Fetcher>,
    sessions: BTreeMap<BrokerId, fetching::Session>,
    /// The proposals in flight.
    proposals: Proposals,
    coordinator: Option<coordinating::Coordinator>,
    transactions: Option<transaction_coordinator::TransactionCoordinator>,
    /// By the number of the request to the transaction coordinator.
    verifications: BTreeMap<u64, transacting::Verification>,
    /// The broker asks to stay fenced until this time, as if it were opening its logs.
    pub(crate) ready_at: Monotonic,
    /// No repair starts before this time.
    repairs_from: Monotonic,
    pub(crate) has_cleaner: bool,
    /// The controller does not fence the broker before this time, unless its process ends.
    lease_until: Monotonic,
    archiver: Option<archiving::Archiver>,
}

impl BrokerHalf {
    pub(crate) fn open(
        process: ProcessId,
        scenario: Scenario,
        incarnation: Uuid,
        disk: SimDisk,
        world: &mut World,
    ) -> anyhow::Result<Self> {
        let archiver = |options| archiving::Archiver::new(process, options, world.random.next_u64());
        Ok(BrokerHalf {
            process,
            scenario,
            incarnation,
            directory: LogDirectory::open(disk, Path::new(LOG_DIRECTORY), Uuid::ZERO)?,
            controller: None,
            wants_shutdown: false,
            image: Arc::default(),
            next_image: None,
            hosted: BTreeMap::new(),
            fetchers: BTreeMap::new(),
            sessions: BTreeMap::new(),
            proposals: Proposals::new(),
            coordinator: None,
            transactions: None,
            verifications: BTreeMap::new(),
            ready_at: Monotonic::default(),
            repairs_from: Monotonic::default(),
            has_cleaner: true,
            lease_until: Monotonic::default(),
            archiver: scenario.backups.map(archiver),
        })
    }

    /// Brokers apply metadata at different times, and skip images when they are slow.
    pub(crate) fn on_image(&mut self, image: Arc<Image>, world: &mut World) {
        if self.next_image.replace(image).is_none() {
            let delay = world.disk_delay() * 3;
            self.later(delay, BrokerInput::ApplyImage, world);
        }
    }

    pub(crate) fn on_input(&mut self, input: BrokerInput, around: &mut Surroundings) -> Step {
        match input {
            BrokerInput::Tick => {
                self.later(TICK_INTERVAL, BrokerInput::Tick, &mut around.world);
                for hosted in self.hosted.values_mut() {
                    hosted.replica.on_tick(LAG_MAX, around.world.now, &mut hosted.effects);
                }
                // The server loads a coordinator again if it does not learn the outcome of a write.
                if around.network.transaction_trouble > 0 && around.world.random.percent(5) {
                    self.transactions = None;
                }
                self.keep_session(around);
                self.keep_logs(around)?;
                self.keep_archive(around)?;
            }
            BrokerInput::Client => self.act_as_client(around)?,
            BrokerInput::Wake => {}
            BrokerInput::ApplyImage => self.apply_image(around)?,
            BrokerInput::Synced(key) => {
                if let Some(hosted) = self.hosted.get_mut(&key)
                    && let Some(sync) = hosted.sync.take()
                {
                    hosted.replica.synced(sync.run(), &mut hosted.effects)?;
                }
            }
            BrokerInput::Fetch(leader) => self.send_fetch(leader, around),
            BrokerInput::FetchWaitOver(follower, call) => self.serve(follower, Some(call), around),
        }
        self.carry_out(around)
    }

    pub(crate) fn on_response(
        &mut self,
        call: BrokerCall,
        response: Option<Response>,
        around: &mut Surroundings,
    ) -> Step {
        match call {
            // The broker acts on what the metadata log shows.
            BrokerCall::Lifecycle => {}
            BrokerCall::Heartbeat(sent) => self.on_heartbeat_answered(sent, response),
            BrokerCall::DescribeQuorum(number) => {
                self.answer_archiver(number, Answer::of_controller(response), around)?
            }
            BrokerCall::AlterPartition => self.on_proposals_answered(response),
            BrokerCall::Fetch(leader) => self.on_fetched(leader, response, around)?,
        }
        self.carry_out(around)
    }

    /// Whether this is the moment to kill a leader. The last one ends once it has committed the records of earlier epochs, and
    /// the others while they have uncommitted records.
    pub(crate) fn is_doomed(&self, around: &mut Surroundings) -> bool {
        let first = self.hosted.iter().find(|((_, index), _)| index.get() == 0);
        let Some(replica) = first.map(|(_, it)| &it.replica).filter(|it| it.is_leader()) else {
            return false;
        };
        let is_committed = replica.high_watermark() == replica.log().log_end_offset();
        match around.doomed_leaders {
            0 => false,
            1 => is_committed,
            _ => !is_committed && around.world.random.percent(30),
        }
    }

    /// The broker epoch, once the image has this process's registration.
    fn epoch(&self) -> Option<i64> {
        let registration = self.image.cluster.broker(self.process.node)?;
        (registration.incarnation_id == self.incarnation).then(|| registration.epoch.get())
    }

    fn apply_image(&mut self, around: &mut Surroundings) -> Step {
        let (image, id) = (self.next_image.take().expect("an image is waiting"), self.process.node);
        // A delayed registration of an earlier process has replaced this one. The server exits too.
        if self.epoch().is_some() && self.epoch() != image.cluster.broker(id).map(|it| it.epoch.get()) {
            around.world.schedule(Duration::ZERO, Event::Exit(self.process));
            return Ok(());
        }
        self.image = image;
        let Some(topic) = self.epoch().and(self.image.topics.by_name(TOPIC).cloned()) else {
            return Ok(());
        };
        for (index, partition) in &topic.partitions {
            let key = (topic.id, *index);
            if partition.replicas.contains(&self.process.node) {
                self.assign(key, partition, around)?;
            } else if self.hosted.remove(&key).is_some() {
                self.follow(key, None, &mut around.world);
                around.readers.remove(&(*index, self.process.node));
                self.directory.forget(&[name_of(*index)])?;
                self.directory
                    .delete_partition(&name_of(*index), around.world.random.uuid())?;
            }
        }
        Ok(())
    }

    fn assign(&mut self, key: PartitionKey, partition: &PartitionImage, around: &mut Surroundings) -> Step {
        let world = &mut around.world;
        if !self.hosted.contains_key(&key) && partition.needs_open_log(self.process.node, &self.image.cluster) {
            let name = name_of(key.1);
            let path = self.directory.create_partition(&name, key.0)?;
            let (disk, start) = (self.directory.disk().clone(), self.directory.start_of(&name));
            let (log, _) = PartitionLog::open(
                disk,
                &path,
                self.scenario.log_options(key.1),
                start,
                world.moment().wall,
            )?;
            let hosted = Hosted {
                replica: Replica::open(self.process.node, log, self.directory.high_watermark_of(&name))?,
                effects: Vec::new(),
                sync: None,
                waiting: BTreeMap::new(),
                replies: BTreeMap::new(),
                checked: Offset::ZERO,
            };
            self.hosted.insert(key, hosted);
        }
        let Some(Hosted { replica, effects, .. }) = self.hosted.get_mut(&key) else {
            return Ok(());
        };
        let (before, state) = (
            replica.state(),
            PartitionState::of(partition, self.scenario.in_sync_min),
        );
        if *before != state {
            let (name, epoch) = (name_of(key.1), partition.in_sync_epoch(self.process.node));
            self.directory.write_in_sync_epochs(epoch.map(|epoch| (&name, epoch)))?;
            world.note(format_args!(
                "  broker {}, partition {}: {state:?}",
                self.process.node, key.1
            ));
            let is_new_epoch = (before.leader, before.leader_epoch) != (state.leader, state.leader_epoch);
            replica.on_state(state, world.now, effects);
            if replica.is_leader() {
                let epoch = replica.state().leader_epoch;
                let log_end = replica.log().log_end_offset();
                around.checkers.one_history.on_elected(key.1, epoch, log_end);
            }
            if is_new_epoch {
                self.follow(key, partition.leader.filter(|it| *it != self.process.node), world);
            }
        }
        Ok(())
    }

    /// Checks the replicas and executes their effects, until there are no more.
    fn carry_out(&mut self, around: &mut Surroundings) -> Step {
        loop {
            let (mut effects, mut read) = (Vec::new(), Ok(()));
            for (key, hosted) in &mut self.hosted {
                read = read.and(
                    around
                        .checkers
                        .after_replica_step(key.1, &hosted.replica, &mut hosted.checked),
                );
                effects.extend(hosted.effects.drain(..).map(|effect| (*key, effect)));
            }
            read?;
            anyhow::ensure!(!self.directory.disk().has_crashed(), "the power has failed");
            if effects.is_empty() {
                self.send_proposals(around);
                self.coordinate(around)?;
                self.coordinate_transactions(around)?;
                if self.hosted.values().all(|it| it.effects.is_empty()) {
                    return Ok(());
                }
            }
            for (key, effect) in effects {
                self.execute(key, effect, around);
            }
        }
    }

    fn execute(&mut self, key: PartitionKey, effect: Effect, around: &mut Surroundings) {
        let hosted = self.hosted.get_mut(&key).expect("effects come from hosted replicas");
        match effect {
            Effect::Sync | Effect::SyncSoon => {
                if let Some(sync) = hosted.replica.begin_sync() {
                    hosted.sync = Some(sync);
                    let delay = around.world.disk_delay();
                    self.later(delay, BrokerInput::Synced(key), &mut around.world);
                }
            }
            Effect::Reached(waiter) => {
                if let Some((write, offset)) = hosted.waiting.remove(&waiter) {
                    around.acknowledge(write, offset);
                }
                if let Some((ticket, reply)) = hosted.replies.remove(&waiter) {
                    around.answer(self.process.node, ticket, Ok(reply));
                }
            }
            Effect::Failed(waiter, code) => {
                hosted.waiting.remove(&waiter);
                if let Some((ticket, _)) = hosted.replies.remove(&waiter) {
                    around.answer(self.process.node, ticket, Err(code));
                }
            }
            Effect::WakeFollowers => self.wake_followers(key, around),
            // Proposals are collected after every step.
            Effect::Propose => {}
        }
    }

    fn later(&self, delay: Duration, input: BrokerInput, world: &mut World) {
        world.schedule(delay, Event::Input(self.process, Input::Broker(input)));
    }

    fn send(&self, call: BrokerCall, to: BrokerId, request: impl Into<Request>, around: &mut Surroundings) {
        let sender = Sender::Process(self.process, Part::Broker(call));
        around
            .network
            .send(&mut around.world, sender, to, Box::new(request.into()), REQUEST_TIMEOUT);
    }
}

fn name_of(partition: PartitionIndex) -> TopicPartition {
    TopicPartition {
        topic: TopicName::new(TOPIC).expect("the name is valid"),
        partition,
    }
}
