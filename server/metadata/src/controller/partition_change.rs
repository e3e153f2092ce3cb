//! Computes a partition's next state: replicas, leader, in-sync and eligible leader replicas (KIP-455, KIP-704,
//! KIP-966). Every decision about a partition passes through here.
//!
//! The high watermark stands still while the in-sync replicas are below the minimum. A replica that leaves them then
//! has all committed records and stays *eligible*. The leader is the first available replica among:
//!
//! 1. The current leader, then the in-sync replicas in replica order.
//! 2. The eligible replicas in replica order.
//! 3. The replica with the most complete log, by the rules of [`super::log_comparison`].
//!
//! If the logs cannot be compared, Kafka's rules take the place of the third. Both elections are unclean:
//!
//! 3. The last leader, if no in-sync or eligible replica is left to wait for.
//! 4. The last leader, then all replicas, if unclean elections are allowed.
//!
//! A replica whose directory is not registered is on a failed or replaced disk. It never leads.

use model::{BrokerId, DirectoryId, PartitionIndex, TopicId};
use protocol::internal_records::metadata::{MetadataRecord, PartitionChangeRecord};

use super::Controller;
use super::config_layers::ElectionSettings;
use super::log_comparison::{Answer, Candidate, Comparison, ReportedLogs, compare};
use crate::image::{Image, LeaderRecoveryState, PartitionImage, TopicImage, wire_ids};

/// A change to one partition that is being decided.
pub(super) struct PartitionChange<'a> {
    image: &'a Image,
    reported_logs: &'a ReportedLogs,
    topic_id: TopicId,
    index: PartitionIndex,
    current: &'a PartitionImage,
    /// The requested state. [`PartitionChange::decide`] derives the leader and the eligible replicas.
    pub(super) next: PartitionImage,
    pub(super) settings: ElectionSettings,
    /// A broker that the same batch unfences.
    pub(super) arriving: Option<BrokerId>,
    leaving: Option<(BrokerId, ReplicaLog)>,
}

/// What is known about the log of a replica that leaves the in-sync replicas.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplicaLog {
    Intact,
    /// The broker did not stop cleanly. The replica is not eligible, but it is a witness when logs are compared.
    Crashed,
    /// It may have lost records, so the replica is neither.
    Suspect,
}

impl Controller {
    /// Begins a change to a partition of `topic`. `defaults` come from [`Controller::election_defaults`].
    pub(super) fn change_of<'a>(
        &'a self,
        topic: &TopicImage,
        (index, current): (PartitionIndex, &'a PartitionImage),
        defaults: ElectionSettings,
    ) -> PartitionChange<'a> {
        PartitionChange {
            image: self.image(),
            reported_logs: &self.reported_logs,
            topic_id: topic.id,
            index,
            current,
            next: current.clone(),
            settings: self.election_settings(topic, defaults),
            arriving: None,
            leaving: None,
        }
    }

    /// Begins a change to each partition that `concerned` selects.
    pub(super) fn changes_where<'a>(
        &'a self,
        concerned: impl Fn(&PartitionImage) -> bool + Copy + 'a,
    ) -> impl Iterator<Item = PartitionChange<'a>> {
        let defaults = self.election_defaults();
        self.image().topics.iter().flat_map(move |topic| {
            let selected = topic
                .partitions
                .iter()
                .filter(move |(_, partition)| concerned(partition));
            selected.map(move |(index, partition)| self.change_of(topic, (*index, partition), defaults))
        })
    }
}

impl PartitionChange<'_> {
    /// Takes `broker` out of the in-sync replicas and out of this election.
    pub(super) fn without(mut self, broker: BrokerId, log: ReplicaLog) -> Self {
        self.next.in_sync_replicas.retain(|id| *id != broker);
        self.leaving = Some((broker, log));
        self
    }

    /// Makes the first replica the leader, if it is in sync and available.
    pub(super) fn with_preferred_leader(mut self) -> Self {
        let first = self.next.replicas.first().copied();
        let preferred = first.filter(|id| self.next.in_sync_replicas.contains(id) && self.is_available(*id));
        self.next.leader = preferred.or(self.next.leader);
        self
    }

    pub(super) fn set_directory(&mut self, replica: BrokerId, directory: DirectoryId) {
        let mut assigned = self.next.replicas.iter().zip(&mut self.next.directories);
        if let Some((_, assigned)) = assigned.find(|(id, _)| **id == replica) {
            *assigned = directory;
        }
    }

    /// Starts a reassignment to `target`, in place of one that is under way.
    pub(super) fn reassign(&mut self, target: &[BrokerId]) {
        let current = self.current;
        let original = except(&current.replicas, &current.adding_replicas);
        let mut removing = except(&current.replicas, target);
        removing.retain(|id| original.contains(id) || current.relies_on(*id));
        removing.sort_unstable();
        self.set_replicas([target, &removing].concat());
        self.next.adding_replicas = except(target, &original);
        self.next.adding_replicas.sort_unstable();
        self.next.removing_replicas = removing;
    }

    /// Returns to the replicas from before the reassignment.
    pub(super) fn cancel_reassignment(&mut self) {
        self.set_replicas(except(&self.next.replicas, &self.next.adding_replicas));
    }

    /// The record of the change; `None` if nothing changes.
    pub(super) fn into_record(mut self) -> Option<MetadataRecord> {
        self.decide().map(Into::into)
    }

    /// Completes [`PartitionChange::next`], except for its epochs, and returns the record that leads there.
    pub(super) fn decide(&mut self) -> Option<PartitionChangeRecord> {
        self.complete_reassignment();
        self.update_eligible();
        self.update_witnesses();
        self.elect();
        if self.next.leader.is_some() {
            let witnesses = self.next.last_known_eligible.iter().copied();
            let still_needed = witnesses.filter(|id| !self.has_minimum(&self.next) && self.is_outside(*id));
            self.next.last_known_eligible = still_needed.collect();
        } else if self.next.in_sync_replicas.is_empty() && !self.image.features.has_eligible_leader_replicas() {
            // Nothing else records which replica has all committed records.
            self.next.in_sync_replicas.clone_from(&self.current.in_sync_replicas);
        }
        (self.next != *self.current).then(|| self.record())
    }

    /// Replaces the replicas and ends any reassignment.
    fn set_replicas(&mut self, replicas: Vec<BrokerId>) {
        let (cluster, next) = (&self.image.cluster, &mut self.next);
        let directory = |id: &BrokerId| match next.replicas.contains(id) {
            true => next.directory_of(*id),
            false => cluster.default_directory(*id),
        };
        next.directories = replicas.iter().map(directory).collect();
        next.in_sync_replicas.retain(|id| replicas.contains(id));
        next.replicas = replicas;
        next.adding_replicas.clear();
        next.removing_replicas.clear();
    }

    /// Drops the old replicas once the new ones are in sync. Completion leaves as many in-sync replicas as there are
    /// without the new ones, unless the target is smaller than that.
    fn complete_reassignment(&mut self) {
        let next = &self.next;
        if !next.is_reassigning() {
            return;
        }
        let target = except(&next.replicas, &next.removing_replicas);
        let staying = except(&next.in_sync_replicas, &next.removing_replicas);
        let before = except(&next.in_sync_replicas, &next.adding_replicas);
        if next.adding_replicas.iter().all(|id| staying.contains(id))
            && staying.len() >= before.len().min(target.len())
            && staying.iter().any(|id| self.is_available(*id))
        {
            self.set_replicas(target);
        }
    }

    /// Whether a leader can commit. Leaders use the same minimum. Replicas that are being added do not raise it.
    fn has_minimum(&self, partition: &PartitionImage) -> bool {
        let established = partition.replicas.len().saturating_sub(partition.adding_replicas.len());
        partition.in_sync_replicas.len() >= self.settings.min_in_sync_replicas.min(established)
    }

    /// Whether the replica has its disk, and is neither in sync nor eligible.
    fn is_outside(&self, id: BrokerId) -> bool {
        let next = &self.next;
        self.has_directory(id) && !next.in_sync_replicas.contains(&id) && !next.eligible_leader_replicas.contains(&id)
    }

    fn update_eligible(&mut self) {
        if self.has_minimum(&self.next) || !self.image.features.has_eligible_leader_replicas() {
            self.next.eligible_leader_replicas.clear();
            return;
        }
        let (current, next) = (self.current, &mut self.next);
        let mut eligible = [&current.eligible_leader_replicas[..], &current.in_sync_replicas].concat();
        eligible.retain(|id| next.replicas.contains(id) && !next.in_sync_replicas.contains(id));
        eligible.retain(|id| {
            self.leaving
                .is_none_or(|(leaving, log)| leaving != *id || log == ReplicaLog::Intact)
        });
        if eligible != current.eligible_leader_replicas {
            eligible.sort_unstable();
        }
        next.eligible_leader_replicas = eligible;
    }

    /// Remembers a replica that only its crash keeps from being eligible. The last leader stays first in any case.
    fn update_witnesses(&mut self) {
        let current = self.current;
        let mut witnesses = current.last_known_eligible.clone();
        let last_leader = witnesses.first().copied().filter(|_| current.leader.is_none());
        // A Kafka controller does not clear the list when commits resume.
        if self.has_minimum(current) || self.has_minimum(&self.next) {
            witnesses = Vec::from_iter(last_leader);
        }
        match self.leaving {
            Some((id, ReplicaLog::Suspect)) if Some(id) != last_leader => witnesses.retain(|other| *other != id),
            Some((id, ReplicaLog::Crashed))
                if current.relies_on(id)
                    && !witnesses.contains(&id)
                    && !self.has_minimum(&self.next)
                    && self.image.features.has_eligible_leader_replicas() =>
            {
                witnesses.push(id);
            }
            _ => {}
        }
        witnesses.retain(|id| self.next.replicas.contains(id));
        self.next.last_known_eligible = witnesses;
    }

    fn elect(&mut self) {
        if let Some(leader) = self.first_available(&self.next.in_sync_replicas) {
            self.next.leader = Some(leader);
            return;
        }
        if let Some(leader) = self.first_available(&self.next.eligible_leader_replicas) {
            return self.elect_complete(leader);
        }
        if let Some(last) = self.next.leader.take()
            && self.image.features.has_eligible_leader_replicas()
        {
            self.next.last_known_eligible.retain(|id| *id != last);
            self.next.last_known_eligible.insert(0, last);
        }
        let unclean = match self.compare_logs() {
            // The best log may be on a broker that is not unfenced yet. The election waits for it.
            Comparison::Complete { leader, incomplete } if self.is_available(leader) => {
                self.next.last_known_eligible.retain(|id| !incomplete.contains(id));
                return self.elect_complete(leader);
            }
            Comparison::Best(best) if self.settings.unclean_allowed => best.filter(|id| self.is_available(*id)),
            Comparison::Impossible => self.candidate_without_comparison(),
            Comparison::Complete { .. } | Comparison::Best(_) | Comparison::AwaitsReport(_) => None,
        };
        if let Some(leader) = unclean {
            self.next.leader = Some(leader);
            self.next.in_sync_replicas = vec![leader];
            self.next.eligible_leader_replicas.clear();
            self.next.last_known_eligible.clear();
            self.next.leader_recovery_state = LeaderRecoveryState::Recovering;
        }
    }

    /// Elects a replica that is out of sync, but has all committed records.
    fn elect_complete(&mut self, leader: BrokerId) {
        self.next.leader = Some(leader);
        self.next.in_sync_replicas = vec![leader];
        self.update_eligible();
    }

    pub(super) fn compare_logs(&self) -> Comparison {
        let (next, key) = (&self.next, (self.topic_id, self.index));
        if next.replicas.len() == 1 {
            return Comparison::Impossible;
        }
        let candidates = next.replicas.iter().filter(|id| self.has_directory(**id)).map(|&id| {
            let answer = match self.reported_logs.answer(self.image, id, key, self.current) {
                // The broker may be restarting. Maintenance looks again once this change is applied.
                Answer::Log(_) | Answer::Absent if self.leaving.is_some_and(|(leaving, _)| leaving == id) => {
                    Answer::Pending
                }
                answer => answer,
            };
            Candidate {
                id,
                answer,
                is_witness: next.last_known_eligible.contains(&id),
                is_eligible: next.eligible_leader_replicas.contains(&id),
                is_new: next.adding_replicas.contains(&id) && !next.relies_on(id),
            }
        });
        compare(&candidates.collect::<Vec<_>>())
    }

    fn candidate_without_comparison(&self) -> Option<BrokerId> {
        let next = &self.next;
        let last_leader = match (&next.last_known_eligible[..], &next.replicas[..]) {
            ([last, ..], _) | ([], [last]) => self.first_available(&[*last]),
            _ => None,
        };
        if self.settings.unclean_allowed {
            return last_leader.or_else(|| self.first_available(&next.replicas));
        }
        let may_return = next.eligible_leader_replicas.iter().any(|id| self.has_directory(*id));
        last_leader.filter(|_| next.in_sync_replicas.is_empty() && !may_return)
    }

    /// The leader if it is among `candidates` and available, otherwise the first such replica.
    fn first_available(&self, candidates: &[BrokerId]) -> Option<BrokerId> {
        let mut in_order = self.next.leader.iter().chain(&self.next.replicas).copied();
        in_order.find(|id| candidates.contains(id) && self.is_available(*id))
    }

    fn is_available(&self, replica: BrokerId) -> bool {
        self.leaving.is_none_or(|(leaving, _)| leaving != replica)
            && (self.arriving == Some(replica) || self.image.cluster.is_active(replica))
            && self.has_directory(replica)
    }

    fn has_directory(&self, replica: BrokerId) -> bool {
        self.image
            .cluster
            .has_online_directory(replica, self.next.directory_of(replica))
    }

    fn record(&self) -> PartitionChangeRecord {
        type Field = fn(&PartitionImage) -> &[BrokerId];
        let (current, next) = (self.current, &self.next);
        let changed = |field: Field| (field(current) != field(next)).then(|| wire_ids(field(next)));
        let shrinks = |field: Field| field(current).iter().any(|id| !field(next).contains(id));
        let version = self.image.features.metadata_version_or_latest();
        let mut record = PartitionChangeRecord {
            partition_id: self.index.get(),
            topic_id: self.topic_id,
            replicas: changed(|it| &it.replicas),
            isr: changed(|it| &it.in_sync_replicas),
            adding_replicas: changed(|it| &it.adding_replicas),
            removing_replicas: changed(|it| &it.removing_replicas),
            eligible_leader_replicas: changed(|it| &it.eligible_leader_replicas),
            last_known_elr: changed(|it| &it.last_known_eligible),
            ..PartitionChangeRecord::default()
        };
        if version.has_directories() && (record.replicas.is_some() || next.directories != current.directories) {
            record.directories = Some(next.directories.clone());
        }
        // Naming the same leader again raises its epoch, which fences the fetches of a removed replica.
        if next.leader != current.leader
            || shrinks(|it| &it.replicas)
            || (version.raises_leader_epoch_on_shrink() && shrinks(|it| &it.in_sync_replicas))
        {
            record.leader = next.leader.map_or(-1, BrokerId::get);
        }
        if next.leader_recovery_state != current.leader_recovery_state {
            record.leader_recovery_state = next.leader_recovery_state.wire();
        }
        record
    }
}

fn except(ids: &[BrokerId], excluded: &[BrokerId]) -> Vec<BrokerId> {
    ids.iter().copied().filter(|id| !excluded.contains(id)).collect()
}
