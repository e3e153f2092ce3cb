//! The broker's requests to the controller: registration, heartbeats, directories and in-sync replicas.

use metadata::LogReports;
use metadata::image::{FeaturesImage, LOST_DIRECTORY};
use model::{Monotonic, Uuid};
use protocol::Response;
use protocol::messages::assign_replicas_to_dirs_request::{
    AssignReplicasToDirsRequest, DirectoryData, PartitionData, TopicData,
};
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use replication::alter_partition;

use super::{BrokerHalf, name_of};
use crate::checkers::fresh_reports::Report;
use crate::event::BrokerCall;
use crate::scenario::{CLUSTER_ID, SESSION_TIMEOUT, TOPIC, address_of};
use crate::surroundings::Surroundings;

impl BrokerHalf {
    pub(crate) fn keep_session(&self, around: &mut Surroundings) {
        let Some(controller) = self.controller else { return };
        let Some(broker_epoch) = self.epoch() else {
            return self.send(BrokerCall::Lifecycle, controller, self.registration(), around);
        };
        if self.image.cluster.is_active(self.process.node) && !self.wants_shutdown && around.world.random.percent(50) {
            return;
        }
        let mut heartbeat = BrokerHeartbeatRequest {
            broker_id: self.process.node.get(),
            broker_epoch,
            current_metadata_offset: self.image.end_offset.get() - 1,
            want_fence: around.world.now < self.ready_at,
            want_shut_down: self.wants_shutdown,
            ..Default::default()
        };
        let summary = |topic, index| {
            let in_sync_epoch = self.directory.in_sync_epoch_of(&name_of(index));
            let hosted = self.hosted.get(&(topic, index));
            let log = hosted.and_then(|it| it.replica.summary(in_sync_epoch));
            let report = Report {
                broker_epoch,
                log: log.clone(),
            };
            around
                .checkers
                .fresh_reports
                .note(self.process.node, &self.image, index, report);
            log
        };
        LogReports::collect(&self.image, self.process.node, summary).add_to(&mut heartbeat);
        self.send(BrokerCall::Heartbeat(around.world.now), controller, heartbeat, around);
        let directories = [self.directory_id(), LOST_DIRECTORY];
        for request in directories
            .into_iter()
            .filter_map(|id| self.assignments(id, broker_epoch))
        {
            self.send(BrokerCall::Lifecycle, controller, request, around);
        }
    }

    pub(super) fn on_heartbeat_answered(&mut self, sent: Monotonic, response: Option<Response>) {
        if let Some(Response::BrokerHeartbeat(response)) = response
            && response.error_code == 0
            && !response.is_fenced
        {
            self.lease_until = self.lease_until.max(sent.plus(SESSION_TIMEOUT));
        }
    }

    fn directory_id(&self) -> Uuid {
        self.directory.properties().directory_id.expect("the disk is formatted")
    }

    fn registration(&self) -> BrokerRegistrationRequest {
        let address = address_of(self.process.node);
        let features = FeaturesImage::SUPPORTED.map(|(name, min_supported_version, max_supported_version)| Feature {
            name: name.into(),
            min_supported_version,
            max_supported_version,
            ..Default::default()
        });
        BrokerRegistrationRequest {
            broker_id: self.process.node.get(),
            cluster_id: CLUSTER_ID.into(),
            incarnation_id: self.incarnation,
            listeners: vec![Listener {
                name: "PLAINTEXT".into(),
                host: address.host,
                port: address.port,
                ..Default::default()
            }],
            features: features.to_vec(),
            rack: None,
            log_dirs: vec![self.directory_id()],
            previous_broker_epoch: self.directory.previous_broker_epoch().unwrap_or(-1),
            ..Default::default()
        }
    }

    /// Assigns the replicas that must withdraw to the lost directory, and those that may lead again to the real one.
    fn assignments(&self, id: Uuid, broker_epoch: i64) -> Option<AssignReplicasToDirsRequest> {
        let (topic, broker) = (self.image.topics.by_name(TOPIC)?, self.process.node);
        let due = topic.partitions.iter().filter(|(index, it)| {
            if id == LOST_DIRECTORY {
                let hosted = self.hosted.get(&(topic.id, **index));
                return hosted.is_some_and(|it| it.replica.must_withdraw());
            }
            let recorded = it.directory_of(broker);
            let withdrew_last = recorded == LOST_DIRECTORY && it.last_known_eligible.first() == Some(&broker);
            withdrew_last || (it.in_sync_replicas.contains(&broker) && recorded != id)
        });
        let partitions: Vec<_> = due
            .map(|(index, _)| PartitionData {
                partition_index: index.get(),
                ..Default::default()
            })
            .collect();
        (!partitions.is_empty()).then(|| {
            let topics = vec![TopicData {
                topic_id: topic.id,
                partitions,
                ..Default::default()
            }];
            AssignReplicasToDirsRequest {
                broker_id: broker.get(),
                broker_epoch,
                directories: vec![DirectoryData {
                    id,
                    topics,
                    ..Default::default()
                }],
                ..Default::default()
            }
        })
    }

    pub(super) fn send_proposals(&mut self, around: &mut Surroundings) {
        let (Some(controller), Some(epoch), true) = (self.controller, self.epoch(), self.proposals.is_empty()) else {
            return;
        };
        let due = self
            .hosted
            .iter_mut()
            .filter_map(|(key, it)| Some((*key, it.replica.take_proposal()?)));
        self.proposals.extend(due);
        if !self.proposals.is_empty() {
            let request = alter_partition::request(self.process.node, epoch, &self.proposals);
            self.send(BrokerCall::AlterPartition, controller, request, around);
        }
    }

    pub(super) fn on_proposals_answered(&mut self, response: Option<Response>) {
        let response = match &response {
            Some(Response::AlterPartition(response)) => Some(response),
            _ => None,
        };
        for (key, proposal, outcome) in alter_partition::outcomes(std::mem::take(&mut self.proposals), response) {
            if let Some(hosted) = self.hosted.get_mut(&key) {
                hosted
                    .replica
                    .on_proposal_outcome(&proposal, outcome, &mut hosted.effects);
            }
        }
    }
}
