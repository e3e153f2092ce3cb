//! BrokerHeartbeat: renews a broker's session and moves it toward the state that it requests (KIP-631).
//!
//! ```text
//!            caught up, WantFence=false             WantShutDown, leads partitions
//!  fenced ───────────────────────────────▶ unfenced ─────────────────────────────▶ in controlled shutdown
//!     ▲                                        │                                              │
//!     └──── WantFence, or session expired ─────┘        leads none, other brokers caught up   │
//!     └───────────────────────────────────────────────────────────── may stop, fenced ────────┘
//! ```

use model::{DirectoryId, Offset};
use protocol::internal_records::metadata::MetadataRecord;
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;

use super::broker_fencing::registration_change;
use super::{Controller, OpContext, Outcome, Refusal};
use crate::image::BrokerRegistration;
use crate::{LogReports, MetadataVersion};

/// The state transition caused by a heartbeat.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Stay,
    Unfence,
    Fence,
    BeginShutdown,
    /// The broker may shut down now.
    Stop,
}

impl Controller {
    /// # Errors
    /// If the broker is not registered under that epoch.
    pub fn broker_heartbeat(
        &mut self,
        request: &BrokerHeartbeatRequest,
        context: &OpContext<'_>,
    ) -> Result<Outcome<BrokerHeartbeatResponse>, Refusal> {
        let broker = self.registered(request.broker_id, request.broker_epoch)?.clone();
        if self.reported_logs.set(broker.id, LogReports::of(request)) {
            self.maintenance.invalidate();
        }
        // The registration record is at the epoch's offset or later in the same batch.
        let caught_up = request.current_metadata_offset >= broker.epoch.get();
        let step = match self.next_step(&broker, request, caught_up) {
            // Remove failed directories from the registration first. The next heartbeat then knows which partitions the
            // broker can lead.
            Step::Unfence
                if broker
                    .directories
                    .iter()
                    .any(|id| request.offline_log_dirs.contains(id)) =>
            {
                Step::Stay
            }
            step => step,
        };
        let mut records = match step {
            Step::Stay => Vec::new(),
            Step::Unfence => self.unfencing_records(&broker),
            Step::BeginShutdown => self.controlled_shutdown_records(&broker),
            Step::Fence | Step::Stop if broker.fenced => Vec::new(),
            Step::Fence | Step::Stop => self.fencing_records(&broker),
        };
        self.directory_records(&broker, request, &mut records);
        let log_end = self.image().end_offset;
        let session = self.heartbeats.touch(broker.id, broker.epoch, context.now);
        session.metadata_offset = Offset::from_wire(request.current_metadata_offset).or(session.metadata_offset);
        match step {
            Step::BeginShutdown => {
                session.shutdown_offset = i64::try_from(records.len()).ok().map(|count| log_end.plus(count - 1));
            }
            Step::Stop => self.end_session(broker.id, broker.epoch),
            Step::Stay | Step::Unfence | Step::Fence => {}
        }
        let is_fenced = match step {
            Step::Stay => broker.fenced,
            Step::Unfence | Step::BeginShutdown => false,
            Step::Fence | Step::Stop => true,
        };
        Ok(Outcome {
            records,
            response: BrokerHeartbeatResponse {
                is_caught_up: caught_up,
                is_fenced,
                should_shut_down: step == Step::Stop,
                ..BrokerHeartbeatResponse::default()
            },
        })
    }

    fn next_step(&self, broker: &BrokerRegistration, request: &BrokerHeartbeatRequest, caught_up: bool) -> Step {
        if broker.fenced {
            return match (request.want_shut_down, request.want_fence) {
                (true, _) => Step::Stop,
                // A delayed heartbeat must not bring back a broker that has shut down.
                (false, false) if caught_up && !broker.in_controlled_shutdown => Step::Unfence,
                (false, _) => Step::Stay,
            };
        }
        if broker.in_controlled_shutdown {
            let others_know = self.heartbeats.all_know_of_shutdown(broker.id, self.image());
            return if others_know && !self.leads_something(broker.id) {
                Step::Stop
            } else {
                Step::Stay
            };
        }
        match (request.want_fence, request.want_shut_down) {
            (true, true) => Step::Stop,
            (true, false) => Step::Fence,
            (false, true) if self.leads_something(broker.id) => Step::BeginShutdown,
            (false, true) => Step::Stop,
            (false, false) => Step::Stay,
        }
    }

    /// Removes offline directories from the registration, revokes the broker's leadership of their partitions, and
    /// records cordoned directories.
    fn directory_records(
        &self,
        broker: &BrokerRegistration,
        request: &BrokerHeartbeatRequest,
        records: &mut Vec<MetadataRecord>,
    ) {
        let online = |directory: &DirectoryId| !request.offline_log_dirs.contains(directory);
        let remaining: Vec<DirectoryId> = broker.directories.iter().copied().filter(online).collect();
        // Any earlier records fence the broker or shut it down, which already takes it out of all partitions.
        if remaining.len() < broker.directories.len() && records.is_empty() {
            let failed = broker.directories.iter().copied().filter(|id| !online(id)).collect();
            records.extend(self.directory_failure_records(broker.id, &failed));
        }
        if remaining.len() < broker.directories.len() && !remaining.is_empty() {
            records.push(registration_change(broker, |change| change.log_dirs = remaining));
        }
        let version = self.image().features.metadata_version();
        if let Some(cordoned) = &request.cordoned_log_dirs
            && version.is_some_and(MetadataVersion::has_cordoned_directories)
        {
            let mut cordoned = cordoned.clone();
            cordoned.sort_unstable();
            if broker.cordoned_directories.as_ref() != Some(&cordoned) {
                records.push(registration_change(broker, |change| {
                    change.cordoned_log_dirs = Some(cordoned)
                }));
            }
        }
    }
}
