//! Updates partition state when a broker is fenced, shuts down or is unfenced.
//!
//! The record order matches Kafka. Fencing changes the partitions first. Unfencing changes the registration first.

use std::time::Duration;

use model::{BrokerId, DirectoryId, Monotonic};
use protocol::internal_records::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

use super::partition_change::ReplicaLog;
use super::{Controller, Outcome};
use crate::LogReports;
use crate::image::{BrokerEpoch, BrokerRegistration, LOST_DIRECTORY};

/// The longest that a restarted broker waits for others to be fenced. It gives up its registration after a minute.
const TURN_WAIT_MAX: Duration = Duration::from_secs(30);

impl Controller {
    /// Ends the session of a broker whose process is known to have died. [`Controller::fence_stale_broker`] then fences
    /// it, and another incarnation may register. A later heartbeat starts a new session.
    pub fn end_session(&mut self, broker: BrokerId, epoch: BrokerEpoch) {
        self.heartbeats.end(broker, epoch);
        if self.image().cluster.broker(broker).is_some_and(|it| it.epoch == epoch) {
            self.reported_logs.forget(broker);
            self.maintenance.invalidate();
        }
    }

    /// Notes that a broker whose session this controller has inherited runs again on the same disk. Elections that compare
    /// logs wait for it.
    pub fn note_restart(&mut self, broker: BrokerId, now: Monotonic) {
        self.heartbeats.restarted.insert(broker, now);
        self.reported_logs.set(broker, Some(LogReports::default()));
    }

    /// Whether a restarted broker must stay in sync until silent brokers have answered or are fenced.
    ///
    /// After a crash of all nodes, those that return would otherwise leave the in-sync replicas first. If the dead ones are
    /// enough to commit, only they would be known to have all records, and the partition would wait for them.
    pub(super) fn must_wait_its_turn(&self, broker: BrokerId, now: Monotonic) -> bool {
        let is_awaited = |id: &&BrokerId| self.heartbeats.is_awaited(**id, TURN_WAIT_MAX, now);
        let has_restarted = |id: &BrokerId| self.heartbeats.restarted.contains_key(id);
        let mut changes = self.changes_where(|partition| partition.in_sync_replicas.contains(&broker));
        has_restarted(&broker)
            && changes.any(|change| {
                let in_sync = &change.next.in_sync_replicas;
                in_sync.iter().filter(is_awaited).count() >= change.settings.min_in_sync_replicas.max(1)
                    && in_sync.iter().all(|id| is_awaited(&id) || has_restarted(id))
            })
    }

    /// Fences one broker whose session has expired. Call repeatedly until it returns `None`.
    #[must_use]
    pub fn fence_stale_broker(&self, now: Monotonic) -> Option<Outcome<BrokerId>> {
        let brokers = self.image().cluster.brokers.values();
        let mut unfenced = brokers.filter(|broker| !broker.fenced);
        let stale = unfenced.find(|broker| {
            self.heartbeats.session(broker, now).is_none() && !self.must_wait_its_turn(broker.id, now)
        })?;
        Some(Outcome {
            records: self.fencing_records(stale),
            response: stale.id,
        })
    }

    pub(super) fn fencing_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = self.records_without(broker.id, ReplicaLog::Intact);
        records.push(registration_change(broker, |change| change.fenced = 1));
        records
    }

    pub(super) fn unfencing_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = vec![registration_change(broker, |change| change.fenced = -1)];
        for mut change in self.changes_where(|it| it.leader.is_none() && it.replicas.contains(&broker.id)) {
            change.arriving = Some(broker.id);
            records.extend(change.into_record());
        }
        records
    }

    pub(super) fn controlled_shutdown_records(&self, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
        let mut records = vec![registration_change(broker, |change| change.in_controlled_shutdown = 1)];
        records.extend(self.records_without(broker.id, ReplicaLog::Intact));
        records
    }

    /// Removes a broker that restarts with `directories` from all in-sync replicas. A replica stays eligible only if
    /// the shutdown was clean and its directory is still there (KIP-966).
    pub(super) fn restart_records(
        &self,
        previous: &BrokerRegistration,
        directories: &[DirectoryId],
        clean: bool,
    ) -> Vec<MetadataRecord> {
        let id = previous.id;
        let lost = previous.directories.iter().find(|it| !directories.contains(it));
        let hosted = self.changes_where(|partition| partition.replicas.contains(&id));
        let changes = hosted.filter_map(|mut change| {
            // A replica that never reported its directory may have been in the lost one. It must report before it leads.
            if let Some(lost) = lost
                && change.next.replicas.len() > 1
                && change.next.directory_of(id).is_reserved()
            {
                change.set_directory(id, *lost);
            }
            let directory = change.next.directory_of(id);
            let is_unassigned = directory.is_reserved() && directory != LOST_DIRECTORY;
            let log = match (is_unassigned || directories.contains(&directory), clean) {
                (true, true) => ReplicaLog::Intact,
                (true, false) => ReplicaLog::Crashed,
                (false, _) => ReplicaLog::Suspect,
            };
            change.without(id, log).into_record()
        });
        changes.collect()
    }

    /// Removes a broker from all in-sync replicas and moves its leaderships.
    pub(super) fn records_without(&self, broker: BrokerId, log: ReplicaLog) -> Vec<MetadataRecord> {
        let changes = self.changes_where(|partition| partition.relies_on(broker));
        changes
            .filter_map(|change| change.without(broker, log).into_record())
            .collect()
    }

    pub(super) fn leads_something(&self, broker: BrokerId) -> bool {
        let topics = &self.image().topics;
        let mut partitions = topics.iter().flat_map(|topic| topic.partitions.values());
        partitions.any(|partition| partition.leader == Some(broker))
    }
}

pub(super) fn registration_change(
    broker: &BrokerRegistration,
    set: impl FnOnce(&mut BrokerRegistrationChangeRecord),
) -> MetadataRecord {
    let mut change = BrokerRegistrationChangeRecord {
        broker_id: broker.id.get(),
        broker_epoch: broker.epoch.get(),
        ..BrokerRegistrationChangeRecord::default()
    };
    set(&mut change);
    change.into()
}
