//! Executes the effects of the Raft core on the log and the controller.

use std::sync::Arc;

use metadata::{Controller, Delta, Image, Replay};
use model::{ControllerEpoch, Offset};
use protocol::internal_records::control::ControlRecord;
use raft::{Effect, Exclusion, Identity, Log, Raft, RequestId, SendError, SnapshotId, Step};
use storage::Disk;
use storage::disk::is_full;
use tracing::{error, info};

use super::active::Active;
use super::output::{NodeError, Output};
use super::{Node, Role};
use crate::metadata_log::MetadataLogError;
use crate::moment::Moment;
use crate::operations::{disk_refused, not_controller};
use crate::snapshot_file::Contents;

impl<D: Disk> Node<D> {
    /// Gives the core one input and executes its effects. Returns whether there were any.
    pub(super) fn step(
        &mut self,
        now: Moment,
        input: impl FnOnce(&mut Raft, &mut Step<'_>),
    ) -> Result<bool, NodeError> {
        let mut effects = Vec::new();
        input(
            &mut self.raft,
            &mut Step {
                now: now.monotonic,
                log: &self.log,
                effects: &mut effects,
            },
        );
        let has_effects = !effects.is_empty();
        let mut unsent = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send { id, .. } if self.unsaved.is_some() => unsent.push(id),
                effect => self.execute(effect, now)?,
            }
        }
        for id in unsent {
            self.report_lost(id, now)?;
        }
        Ok(has_effects)
    }

    fn report_lost(&mut self, id: RequestId, now: Moment) -> Result<bool, NodeError> {
        self.step(now, |raft, step| raft.on_response(id, Err(SendError::Lost), step))
    }

    /// Does everything that is possible without another input.
    pub(super) fn proceed(&mut self, now: Moment) -> Result<(), NodeError> {
        loop {
            if let Role::Active(active) = &mut self.role {
                active.respond(self.high_watermark, &mut self.outputs);
                if let Err(error) = active.write(&mut self.log) {
                    active.refuse_after(self.log.end().offset, &disk_refused(), &mut self.outputs);
                    if active.needs_activation() {
                        self.step(now, Raft::resign)?;
                    }
                    self.write_failed(error, now)?;
                }
            }
            if !self.step(now, Raft::poll)? {
                return Ok(());
            }
        }
    }

    fn execute(&mut self, effect: Effect, now: Moment) -> Result<(), NodeError> {
        match effect {
            Effect::SaveQuorumState(state) => self.save(state)?,
            Effect::SaveIdentity(identity) => self.save_identity(identity)?,
            Effect::Send { id, to, request } => self.outputs.push(Output::Send { id, to, request }),
            Effect::Respond { call, response } => self.outputs.push(Output::Respond {
                call,
                response: self.unsaved.is_none().then_some(response),
            }),
            Effect::AppendControl(records) => self.append_control(records, now)?,
            Effect::AppendFetched(bytes) => {
                let appended = self.log.append_fetched(&bytes, self.raft.epoch(), now.wall);
                appended.or_else(|error| self.write_failed(error, now))?;
            }
            Effect::Truncate(offset) => {
                self.check_uncommitted(offset)?;
                match self
                    .log
                    .check_space()
                    .and_then(|()| self.log.truncate(offset, now.wall))
                {
                    Ok(()) => info!(%offset, "truncated the metadata log to where it matches the leader's"),
                    Err(error) => self.fetch_again_later(error, now)?,
                }
            }
            Effect::WriteSnapshot {
                id,
                position,
                bytes,
                is_last,
            } => match self.log.receive_snapshot(id, position, &bytes, is_last) {
                Ok(Some(contents)) => self.install_snapshot(id, position + bytes.len() as u64, contents, now)?,
                Ok(None) => {}
                Err(error) => self.write_failed(error.into(), now)?,
            },
            Effect::Found(voters) => {
                info!(
                    voters = voters.len(),
                    "founding the cluster: all listed voters are empty"
                );
                self.log.found(voters, now.wall)?;
            }
            Effect::AdvanceHighWatermark(offset) => self.commit(offset, now)?,
            Effect::Lead { epoch } => self.activate(epoch, now)?,
            Effect::Resign { epoch } => self.deactivate(epoch),
            Effect::Exclude(exclusion) => {
                let cluster_id = self.options.controller.cluster_id.clone();
                return Err(match exclusion {
                    Exclusion::OtherCluster(address) => NodeError::WrongCluster { cluster_id, address },
                    Exclusion::OtherFounding(address) => NodeError::OtherFounding { cluster_id, address },
                    Exclusion::Recovered => NodeError::Recovered,
                    Exclusion::RecoveredFromFork => NodeError::OtherHistory,
                    Exclusion::Forked(offset) => self.diverged(offset),
                });
            }
        }
        Ok(())
    }

    fn append_control(&mut self, records: Vec<ControlRecord>, now: Moment) -> Result<(), NodeError> {
        if let Role::Active(active) = &mut self.role {
            active.append_control(records, now);
            return Ok(());
        }
        if self.unsaved.is_some() {
            return self.step(now, Raft::resign).map(drop);
        }
        match self.log.append_control(self.raft.epoch(), &records, now.wall) {
            Ok(_) => Ok(()),
            Err(error) if self.can_wait_out(&error) => {
                self.step(now, Raft::resign)?;
                self.write_failed(error, now)
            }
            // The epoch cannot begin, and no other node can take over.
            Err(error) if self.log.voters().is_only(self.raft.node()) => Err(error.into()),
            Err(error) => self.write_failed(error, now),
        }
    }

    /// The log could not be truncated. If the disk is only full, the leader's next response asks for it again.
    fn fetch_again_later(&mut self, error: MetadataLogError, now: Moment) -> Result<(), NodeError> {
        if self.can_wait_out(&error) {
            self.write_failed(error, now)
        } else {
            Err(error.into())
        }
    }

    /// A full disk or a corrupt response may pass. A failed disk stops the node.
    fn write_failed(&mut self, error: MetadataLogError, now: Moment) -> Result<(), NodeError> {
        if self.log.is_offline() {
            return Err(error.into());
        }
        self.full_at = error.is_disk_full().then(|| self.log.end());
        error!(
            error = &error as &dyn std::error::Error,
            "cannot append to the metadata log"
        );
        self.step(now, Raft::on_write_failed).map(drop)
    }

    /// Committed records are never given up, whatever a leader says.
    fn check_uncommitted(&self, offset: Offset) -> Result<(), NodeError> {
        match offset < self.high_watermark.max(self.log.committed_offset()) {
            true => Err(self.diverged(offset)),
            false => Ok(()),
        }
    }

    /// Remembers that the cluster has two histories, so that no recovery mixes their partitions.
    fn diverged(&self, offset: Offset) -> NodeError {
        let identity = Identity {
            has_met_fork: true,
            ..self.raft.identity()
        };
        match self.log.save_identity(&identity) {
            Ok(()) => NodeError::Diverged(offset),
            Err(error) => error.into(),
        }
    }

    pub(super) fn save_committed_offset(&mut self, now: Moment) -> Result<(), NodeError> {
        // No other node can make the only voter truncate.
        if self.log.voters().is_only(self.raft.node()) {
            return Ok(());
        }
        match self.log.save_committed_offset(now.monotonic) {
            Err(error) if !is_full(&error) => {
                Err(MetadataLogError::io("cannot write the committed offset")(error).into())
            }
            _ => Ok(()),
        }
    }

    fn install_snapshot(
        &mut self,
        id: SnapshotId,
        size_bytes: u64,
        contents: Contents,
        now: Moment,
    ) -> Result<(), NodeError> {
        self.check_uncommitted(id.end_offset)?;
        if let Err(error) = self.log.check_space() {
            return self.fetch_again_later(error, now);
        }
        let image = self.log.install_snapshot(id, size_bytes, contents, now.wall)?.settled();
        info!(%id, "replaced the metadata log with the leader's snapshot");
        self.role = standby(&image);
        self.high_watermark = id.end_offset;
        self.publish(Delta::between(&self.latest, &image), Arc::new(image));
        Ok(())
    }

    fn commit(&mut self, offset: Offset, now: Moment) -> Result<(), NodeError> {
        self.high_watermark = self.high_watermark.max(offset);
        let committed = match &mut self.role {
            Role::Active(active) => active.take_committed(offset),
            Role::Standby(replay) => {
                self.log.replay(replay, offset)?;
                replay.take().map(|(delta, image)| (delta, Arc::new(image)))
            }
        };
        if let Some((delta, image)) = committed {
            if !delta.is_empty() {
                self.log.note_committed(image.end_offset);
                self.save_committed_offset(now)?;
            }
            self.publish(delta, image);
        }
        Ok(())
    }

    fn publish(&mut self, delta: Delta, image: Arc<Image>) {
        let previous = std::mem::replace(&mut self.latest, image.clone());
        let is_usable = |image: &Image| image.features.metadata_version().is_some();
        if is_usable(&image) && image.end_offset > previous.end_offset {
            let delta = if is_usable(&previous) {
                delta
            } else {
                Delta::of_everything(&image)
            };
            self.outputs.push(Output::Committed(delta, image));
        }
    }

    fn activate(&mut self, epoch: ControllerEpoch, now: Moment) -> Result<(), NodeError> {
        let Role::Standby(replay) = &mut self.role else {
            unreachable!("a leader resigns before it leads again")
        };
        info!(epoch = epoch.get(), "became leader of the controller quorum");
        assert_eq!(
            replay.image().end_offset,
            self.log.end().offset,
            "the whole log is replayed"
        );
        let mut options = self.options.controller.clone();
        options.kraft_version = self.log.history().kraft_version().level();
        // The broker of this process is alive. One with its id from an earlier process is not.
        let own = options
            .local_broker
            .take()
            .and_then(|id| replay.image().cluster.broker(id));
        let earlier = own
            .filter(|it| it.incarnation_id != self.options.incarnation_id)
            .map(|it| (it.id, it.epoch));
        let before = Replay::clone(replay);
        let controller = Controller::new(options, *std::mem::take(replay), now.monotonic);
        let mut active = Active::new(controller, epoch, &self.bootstrap, &self.options, now)?;
        // The lost nodes leave the in-sync replicas before this node's broker restarts, so that it remains eligible.
        for id in std::mem::take(&mut self.lost_voters) {
            if let Some(broker) = before.image().cluster.broker(id) {
                active.controller.end_session(id, broker.epoch);
                active.fence_stale_brokers(now);
            }
        }
        for (id, broker_epoch) in self.dead_brokers.clone().into_iter().chain(earlier) {
            active.controller.end_session(id, broker_epoch);
        }
        if let Some((id, _)) = earlier {
            active.controller.note_restart(id, now.monotonic);
        }
        if !self.dead_brokers.is_empty() {
            active.fence_stale_brokers(now);
        }
        self.role = Role::Active(Box::new(active));
        self.before_activation = before;
        Ok(())
    }

    /// Returns to the committed state. The next leader decides whether the records after it are kept.
    fn deactivate(&mut self, epoch: ControllerEpoch) {
        info!(epoch = epoch.get(), "resigned as leader of the controller quorum");
        if let Role::Active(active) = &mut self.role {
            active.respond(self.high_watermark, &mut self.outputs);
            active.refuse_after(self.high_watermark, &not_controller(), &mut self.outputs);
            // If the controller took over in the middle of a transaction, there may be no committed image since.
            let before = std::mem::take(&mut self.before_activation);
            let has_image = self.latest.end_offset >= before.image().end_offset;
            self.role = if has_image {
                standby(&self.latest)
            } else {
                Role::Standby(Box::new(before))
            };
        }
    }
}

/// The standby role after an image that has been published.
fn standby(image: &Image) -> Role {
    let mut replay = Replay::from_image(image.clone());
    replay.take();
    Role::Standby(Box::new(replay))
}
