//! BrokerRegistration: adds a broker to the cluster, fenced until it has caught up (KIP-631, KIP-858, KIP-966).
//!
//! The broker epoch is the end offset of the metadata log. A repeated request from the same incarnation keeps its epoch
//! and fencing state. Another incarnation is rejected while the first sends heartbeats. UnregisterBroker removes a broker for good.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{BrokerId, DirectoryId, ErrorCode, Monotonic};
use protocol::internal_records::metadata::{RegisterBrokerRecord, UnregisterBrokerRecord, register_broker_record};
use protocol::messages::broker_registration_request::BrokerRegistrationRequest;
use protocol::messages::broker_registration_response::BrokerRegistrationResponse;
use protocol::messages::unregister_broker_request::UnregisterBrokerRequest;
use protocol::messages::unregister_broker_response::UnregisterBrokerResponse;

use super::partition_change::ReplicaLog;
use super::{Controller, OpContext, Outcome, Refusal};
use crate::image::BrokerRegistration;

/// A third of the default session timeout. A broker with the default interval has missed a heartbeat by then.
const SILENCE: Duration = Duration::from_secs(3);

impl Controller {
    /// # Errors
    /// If the broker belongs to another cluster, its id is in use, it does not support the features that the cluster
    /// uses, or it must wait for other brokers.
    pub fn register_broker(
        &mut self,
        request: &BrokerRegistrationRequest,
        context: &OpContext<'_>,
    ) -> Result<Outcome<BrokerRegistrationResponse>, Refusal> {
        if *request.cluster_id != *self.options.cluster_id {
            let message = format!(
                "Expected cluster ID {}, but got cluster ID {}",
                self.options.cluster_id, request.cluster_id
            );
            return Err(Refusal::new(ErrorCode::InconsistentClusterId, message));
        }
        let Some(id) = BrokerId::from_wire(request.broker_id) else {
            let message = format!("broker id {} is negative", request.broker_id);
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        };
        if self.is_restart_from_before_activation(id, request, context.now) {
            self.note_restart(id, context.now);
        }
        if self.must_wait_its_turn(id, context.now) || self.may_meet_original(id, request, context.now) {
            let message = "Other brokers have not contacted this controller yet. Try again.";
            return Err(Refusal::new(ErrorCode::RequestTimedOut, message));
        }
        let existing = self.image().cluster.broker(id);
        let same = existing.filter(|broker| broker.incarnation_id == request.incarnation_id);
        if let Some(existing) = existing
            && same.is_none()
            && !self.may_replace(existing, request, context.now)
        {
            let message = "Another broker is registered with that broker id. If the broker was recently restarted this \
                           should self-resolve once the heartbeat manager expires the broker's session.";
            return Err(Refusal::new(ErrorCode::DuplicateBrokerRegistration, message));
        }
        if request.is_migrating_zk_broker {
            let message = "Controller does not support registering ZK brokers.";
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        }
        self.check_directories(id, &request.log_dirs)?;
        self.check_supports_features(request)?;
        let mut record = registration_record(request);
        self.check_takes_markers(&record)?;
        let mut records = Vec::new();
        match same {
            Some(same) => {
                record.broker_epoch = same.epoch.get();
                record.fenced = same.fenced;
                record.in_controlled_shutdown = same.in_controlled_shutdown;
            }
            None => {
                record.broker_epoch = self.image().end_offset.get();
                if let Some(existing) = existing {
                    let clean = existing.epoch.get() == request.previous_broker_epoch;
                    records = self.restart_records(existing, &request.log_dirs, clean);
                }
            }
        }
        let broker_epoch = record.broker_epoch;
        records.push(record.into());
        Ok(Outcome {
            records,
            response: BrokerRegistrationResponse {
                broker_epoch,
                ..BrokerRegistrationResponse::default()
            },
        })
    }

    /// The broker stays in the replica lists, so a new broker with its id takes its place.
    ///
    /// # Errors
    /// If the broker is not registered.
    pub fn unregister_broker(
        &self,
        request: &UnregisterBrokerRequest,
    ) -> Result<Outcome<UnregisterBrokerResponse>, Refusal> {
        let Some(broker) = BrokerId::from_wire(request.broker_id).and_then(|id| self.image().cluster.broker(id)) else {
            let message = format!("Broker ID {} is not currently registered", request.broker_id);
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        };
        let mut records = self.records_without(broker.id, ReplicaLog::Suspect);
        records.push(
            UnregisterBrokerRecord {
                broker_id: broker.id.get(),
                broker_epoch: broker.epoch.get(),
                ..UnregisterBrokerRecord::default()
            }
            .into(),
        );
        Ok(Outcome {
            records,
            response: UnregisterBrokerResponse::default(),
        })
    }

    fn is_restart_from_before_activation(
        &self,
        id: BrokerId,
        request: &BrokerRegistrationRequest,
        now: Monotonic,
    ) -> bool {
        self.image().cluster.broker(id).is_some_and(|existing| {
            existing.incarnation_id != request.incarnation_id
                && existing.directories.iter().any(|id| request.log_dirs.contains(id))
                && self.heartbeats.session(existing, now).is_some_and(|it| it.is_inherited)
        })
    }

    /// Whether a broker at new addresses could be part of a cluster's copy, and be sent to the original. The copy's metadata has the
    /// original's brokers as leaders until they are fenced. Those send no heartbeat to the copy's controller.
    fn may_meet_original(&self, id: BrokerId, request: &BrokerRegistrationRequest, now: Monotonic) -> bool {
        let cluster = &self.image().cluster;
        let is_unheard = |other: &BrokerRegistration| {
            let session = self.heartbeats.session(other, now);
            other.id != id && !other.fenced && session.is_none_or(|session| session.is_inherited)
        };

        cluster.broker(id).is_some_and(|existing| has_moved(existing, request))
            && cluster.brokers.values().any(|other| is_unheard(other))
    }

    /// Whether the process behind `existing` is gone, so that another incarnation may have its id.
    fn may_replace(&self, existing: &BrokerRegistration, request: &BrokerRegistrationRequest, now: Monotonic) -> bool {
        let Some(session) = self.heartbeats.session(existing, now) else {
            return true;
        };
        // A delayed request of the previous process must not displace its successor.
        if session.predecessor == Some(request.incarnation_id) {
            return false;
        }
        let has_stopped = existing.in_controlled_shutdown || existing.epoch.get() == request.previous_broker_epoch;
        let is_local = session.is_inherited && self.options.local_broker == Some(existing.id);
        let same_addresses = !existing.endpoints.is_empty() && !has_moved(existing, request);
        let same_disk = existing.directories.iter().any(|id| request.log_dirs.contains(id));
        // A restart and a copy on another machine have the same addresses, and a cloned disk has the same directory ids.
        // Only the heartbeats of the original tell them apart.
        let is_silent = now.since(session.last_contact) >= self.silence_min() || (same_disk && session.is_inherited);
        has_stopped || is_local || (same_addresses && is_silent)
    }

    /// The time without a heartbeat after which a broker has evidently missed one.
    fn silence_min(&self) -> Duration {
        let interval = self.options.static_configs.get("broker.heartbeat.interval.ms");
        let interval = interval.and_then(|text| text.trim().parse::<u32>().ok());
        let two_intervals = Duration::from_millis(2 * u64::from(interval.unwrap_or_default()));
        two_intervals.max(SILENCE).min(self.options.session_timeout / 3)
    }

    fn check_directories(&self, id: BrokerId, directories: &[DirectoryId]) -> Result<(), Refusal> {
        let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidRegistration, message));
        if directories.is_empty() {
            return refuse("No directories specified in request".to_owned());
        }
        if directories.iter().any(DirectoryId::is_reserved) {
            return refuse("Reserved directory ID in request".to_owned());
        }
        let set: BTreeSet<&DirectoryId> = directories.iter().collect();
        if set.len() != directories.len() {
            return refuse("Duplicate directory ID in request".to_owned());
        }
        let others = self.image().cluster.brokers.values().filter(|broker| broker.id != id);
        let shared = |broker: &BrokerRegistration| broker.directories.iter().copied().find(|id| set.contains(id));
        for other in others {
            if let Some(directory) = shared(other) {
                return refuse(format!(
                    "Broker {} is already registered with directory {directory}",
                    other.id
                ));
            }
        }
        Ok(())
    }
}

fn has_moved(existing: &BrokerRegistration, request: &BrokerRegistrationRequest) -> bool {
    existing.endpoints.iter().any(|known| {
        let mut listeners = request.listeners.iter();
        !listeners.any(|listener| listener.host == known.host && listener.port == known.port)
    })
}

fn registration_record(request: &BrokerRegistrationRequest) -> RegisterBrokerRecord {
    let end_points = request
        .listeners
        .iter()
        .map(|listener| register_broker_record::BrokerEndpoint {
            name: listener.name.clone(),
            host: listener.host.clone(),
            port: listener.port,
            security_protocol: listener.security_protocol,
            ..Default::default()
        });
    let features = request
        .features
        .iter()
        .map(|feature| register_broker_record::BrokerFeature {
            name: feature.name.clone(),
            min_supported_version: feature.min_supported_version,
            max_supported_version: feature.max_supported_version,
            ..Default::default()
        });
    RegisterBrokerRecord {
        broker_id: request.broker_id,
        incarnation_id: request.incarnation_id,
        end_points: end_points.collect(),
        features: features.collect(),
        rack: request.rack.clone(),
        log_dirs: request.log_dirs.clone(),
        ..RegisterBrokerRecord::default()
    }
}
