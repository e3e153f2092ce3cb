//! Drives a real quorum node as its thread does in the server, with simulated time, syncs and requests.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metadata::{Delta, Image};
use model::Monotonic;
use protocol::Request;
use protocol::messages::api_versions_response::{ApiVersionsResponse, SupportedFeatureKey};
use quorum::{Call, NodeError, NodeOptions, Output, SnapshotJob};
use raft::{CallId, SendError};
use storage::{SimDisk, SyncHandle};

use crate::checkers::stopped_broker;
use crate::event::{Event, Input, Part, ProcessId, QuorumInput, Sender};
use crate::scenario::{LOG_DIRECTORY, node_at};
use crate::surroundings::Surroundings;
use crate::world::World;

pub(crate) struct QuorumHalf {
    pub(crate) node: quorum::Node<SimDisk>,
    process: ProcessId,
    pub(crate) disk: SimDisk,
    request_timeout: Duration,
    /// The sync and the snapshot that are running. They reach the disk when they end.
    sync: Option<SyncHandle<SimDisk>>,
    snapshot: Option<SnapshotJob<SimDisk>>,
    /// The time of the earliest scheduled tick.
    tick_at: Option<Monotonic>,
    /// The vote requests that have no response yet.
    votes: BTreeMap<CallId, Request>,
}

impl QuorumHalf {
    pub(crate) fn open(
        process: ProcessId,
        disk: SimDisk,
        options: NodeOptions,
        world: &World,
    ) -> Result<Self, NodeError> {
        Ok(QuorumHalf {
            request_timeout: options.tuning.request_timeout,
            node: quorum::Node::open(disk.clone(), Path::new(LOG_DIRECTORY), options, world.moment())?,
            process,
            disk,
            sync: None,
            snapshot: None,
            tick_at: None,
            votes: BTreeMap::new(),
        })
    }

    pub(crate) fn on_request(
        &mut self,
        id: CallId,
        request: Request,
        around: &mut Surroundings,
    ) -> Result<(), NodeError> {
        let world = &mut around.world;
        match request {
            // In the server, the listener answers this without the node.
            Request::ApiVersions(_) => {
                let feature = SupportedFeatureKey {
                    name: "kraft.version".into(),
                    max_version: 1,
                    ..Default::default()
                };
                let response = ApiVersionsResponse {
                    supported_features: vec![feature],
                    ..Default::default()
                };
                around.network.respond(world, id, Ok(Box::new(response.into())));
                return Ok(());
            }
            Request::Vote(_) => drop(self.votes.insert(id, request.clone())),
            _ => {}
        }
        let heartbeat = match &request {
            Request::BrokerHeartbeat(heartbeat) if heartbeat.want_shut_down => Some(heartbeat.clone()),
            _ => None,
        };
        let call = Call {
            id,
            version: *request.versions().end(),
            request,
        };
        self.node.on_request(call, world.moment(), &mut world.random)?;
        if let Some((controller, heartbeat)) = self.node.controller().zip(heartbeat) {
            stopped_broker::check(controller, &heartbeat);
        }
        Ok(())
    }

    pub(crate) fn on_input(&mut self, input: &QuorumInput, world: &mut World) -> Result<(), NodeError> {
        let now = world.moment();
        match input {
            QuorumInput::Tick => {
                self.tick_at.take_if(|at| *at <= world.now);
                if self.node.wake_at() <= world.now {
                    self.node.tick(now, &mut world.random)?;
                }
            }
            QuorumInput::Synced => self
                .node
                .synced(self.sync.take().expect("a sync is running").run(), now)?,
            QuorumInput::SnapshotWritten => {
                let job = self.snapshot.take().expect("a snapshot is being written");
                self.node.snapshot_done(job.run(), now);
            }
            QuorumInput::Shutdown => self.node.begin_shutdown(now)?,
        }
        Ok(())
    }

    /// Carries out the node's outputs and schedules its work. Returns the committed metadata, in order.
    pub(crate) fn flush(&mut self, around: &mut Surroundings) -> Vec<(Delta, Arc<Image>)> {
        let Surroundings {
            world,
            network,
            checkers,
            ..
        } = around;
        let (raft, log) = (self.node.raft(), self.node.log());
        let key = raft.node();
        world.note(format_args!(
            "  node {}: {:?} in epoch {}, {} voters, {:?}, committed {}",
            key.id,
            raft.role(),
            raft.epoch(),
            log.voters().len(),
            log.end(),
            self.node.high_watermark()
        ));
        checkers.after_step(self.process, &self.node, world.now);
        let mut committed = Vec::new();
        for output in self.node.take_outputs() {
            match output {
                Output::Committed(delta, image) => committed.push((delta, image)),
                Output::Respond { call, response } => {
                    if let (Some(request), Some(response)) = (self.votes.remove(&call), &response) {
                        checkers.one_vote.on_response(key, &request, response, &self.disk);
                    }
                    network.respond(world, call, response.ok_or(SendError::Lost));
                }
                Output::Send { id, to, request } => {
                    checkers.one_vote.on_vote(key, &request, &self.disk);
                    let sender = Sender::Process(self.process, Part::Quorum(id));
                    network.send(world, sender, node_at(&to), request, self.request_timeout);
                }
            }
        }
        self.schedule_work(world);
        committed
    }

    fn schedule_work(&mut self, world: &mut World) {
        let process = self.process;
        let event = |input| Event::Input(process, Input::Quorum(input));
        if let Some(sync) = self.node.begin_sync() {
            self.sync = Some(sync);
            let delay = world.disk_delay();
            world.schedule(delay, event(QuorumInput::Synced));
        }
        if let Some(job) = self.node.begin_snapshot(world.moment()) {
            self.snapshot = Some(job);
            let delay = world.disk_delay();
            world.schedule(delay, event(QuorumInput::SnapshotWritten));
        }
        let wake_at = self.node.wake_at();
        if self.tick_at.is_none_or(|at| wake_at < at) {
            self.tick_at = Some(wake_at);
            world.schedule(wake_at.since(world.now), event(QuorumInput::Tick));
        }
    }

    pub(crate) fn stop(mut self, world: &World) -> Result<(), NodeError> {
        if let Some(sync) = self.sync {
            self.node.synced(sync.run(), world.moment())?;
        }
        self.node.stop(world.moment())
    }
}
