//! Topics and partitions, with their replicas, in-sync replicas and leaders.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use model::{BrokerId, DirectoryId, LeaderEpoch, PartitionIndex, TopicId, TopicName};
use protocol::internal_records::metadata::{
    ClearElrRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
};

use super::{ClusterImage, ReplayError, broker_ids, wire_ids};

/// Counts changes to a partition's state. Each proposed change names the epoch that it is based on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct PartitionEpoch(i32);

impl PartitionEpoch {
    #[must_use]
    pub const fn get(self) -> i32 {
        self.0
    }
}

impl fmt::Debug for PartitionEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Whether the leader may have lost records that were committed (KIP-704).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LeaderRecoveryState {
    #[default]
    Recovered = 0,
    /// Elected uncleanly and not yet back to normal.
    Recovering = 1,
}

impl LeaderRecoveryState {
    /// Returns `None` for an unknown value.
    #[must_use]
    pub const fn from_wire(value: i8) -> Option<Self> {
        match value {
            0 => Some(LeaderRecoveryState::Recovered),
            1 => Some(LeaderRecoveryState::Recovering),
            _ => None,
        }
    }

    #[must_use]
    pub const fn wire(self) -> i8 {
        self as i8
    }
}

/// The state of one partition. The first replica is the preferred leader.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PartitionImage {
    pub replicas: Vec<BrokerId>,
    /// The log directory of each replica, in the order of `replicas`.
    pub directories: Vec<DirectoryId>,
    pub in_sync_replicas: Vec<BrokerId>,
    pub removing_replicas: Vec<BrokerId>,
    pub adding_replicas: Vec<BrokerId>,
    /// Out-of-sync replicas that have all committed records (KIP-966).
    pub eligible_leader_replicas: Vec<BrokerId>,
    /// The replicas that would be eligible if they had not crashed (KIP-966). While the partition has no leader, the
    /// last leader comes first. Kafka 4 lists only that one.
    pub last_known_eligible: Vec<BrokerId>,
    pub leader: Option<BrokerId>,
    pub leader_recovery_state: LeaderRecoveryState,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// No later election was unclean. After a snapshot it is the epoch at that time, because any election may have been.
    pub last_unclean_election: ElectionEpoch,
    /// The last election of a replica that was neither in sync nor eligible.
    pub last_comparison: ElectionEpoch,
}

/// The leader epoch that an election began. Snapshots have no field for it, so nodes that have loaded
/// different snapshots can disagree. It therefore takes no part in comparing images.
#[derive(Clone, Copy, Eq, Debug, Default)]
pub struct ElectionEpoch(pub Option<LeaderEpoch>);

impl PartialEq for ElectionEpoch {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl PartitionImage {
    fn from_record(record: &PartitionRecord) -> Result<Self, ReplayError> {
        let replicas = broker_ids(&record.replicas)?;
        let directories = match record.directories.as_slice() {
            // Records from before directories had ids.
            [] => vec![DirectoryId::ZERO; replicas.len()],
            directories => directories.to_vec(),
        };
        let leader_epoch = LeaderEpoch::from_wire(record.leader_epoch)
            .ok_or(ReplayError::value("PartitionRecord.LeaderEpoch", record.leader_epoch))?;
        let partition = PartitionImage {
            replicas,
            directories,
            in_sync_replicas: broker_ids(&record.isr)?,
            removing_replicas: broker_ids(&record.removing_replicas)?,
            adding_replicas: broker_ids(&record.adding_replicas)?,
            eligible_leader_replicas: broker_ids(record.eligible_leader_replicas.as_deref().unwrap_or_default())?,
            last_known_eligible: broker_ids(record.last_known_elr.as_deref().unwrap_or_default())?,
            leader: leader(record.leader)?,
            leader_recovery_state: recovery_state(record.leader_recovery_state)?,
            leader_epoch,
            partition_epoch: PartitionEpoch(record.partition_epoch),
            last_unclean_election: ElectionEpoch(Some(leader_epoch).filter(|epoch| *epoch > LeaderEpoch::ZERO)),
            last_comparison: ElectionEpoch::default(),
        };
        partition.check(record.topic_id, record.partition_id)
    }

    /// Returns the record that recreates the current state.
    #[must_use]
    pub fn to_record(&self, topic_id: TopicId, partition: PartitionIndex) -> PartitionRecord {
        let unless_empty = |ids: &[BrokerId]| (!ids.is_empty()).then(|| wire_ids(ids));
        PartitionRecord {
            partition_id: partition.get(),
            topic_id,
            replicas: wire_ids(&self.replicas),
            isr: wire_ids(&self.in_sync_replicas),
            removing_replicas: wire_ids(&self.removing_replicas),
            adding_replicas: wire_ids(&self.adding_replicas),
            leader: self.leader.map_or(-1, BrokerId::get),
            leader_recovery_state: self.leader_recovery_state.wire(),
            leader_epoch: self.leader_epoch.get(),
            partition_epoch: self.partition_epoch.get(),
            directories: self.directories.clone(),
            eligible_leader_replicas: unless_empty(&self.eligible_leader_replicas),
            last_known_elr: unless_empty(&self.last_known_eligible),
            ..PartitionRecord::default()
        }
    }

    /// Applies a change record. Absent fields keep their values. The partition epoch always increases, and the leader
    /// epoch increases if the record sets the leader.
    pub(crate) fn changed_by(&self, record: &PartitionChangeRecord) -> Result<Self, ReplayError> {
        let mut next = self.clone();
        let set = |target: &mut Vec<BrokerId>, ids: &Option<Vec<i32>>| {
            if let Some(ids) = ids {
                *target = broker_ids(ids)?;
            }
            Ok::<(), ReplayError>(())
        };
        if let Some(replicas) = &record.replicas {
            next.replicas = broker_ids(replicas)?;
            next.directories = next
                .replicas
                .iter()
                .map(|replica| self.directory_of(*replica))
                .collect();
        }
        set(&mut next.in_sync_replicas, &record.isr)?;
        set(&mut next.removing_replicas, &record.removing_replicas)?;
        set(&mut next.adding_replicas, &record.adding_replicas)?;
        set(&mut next.eligible_leader_replicas, &record.eligible_leader_replicas)?;
        set(&mut next.last_known_eligible, &record.last_known_elr)?;
        if let Some(directories) = &record.directories {
            next.directories.clone_from(directories);
        }
        if record.leader != NO_LEADER_CHANGE {
            next.leader = leader(record.leader)?;
            next.leader_epoch = self.leader_epoch.next().ok_or(ReplayError::value(
                "PartitionRecord.LeaderEpoch",
                self.leader_epoch.get(),
            ))?;
        }
        if record.leader_recovery_state != -1 {
            next.leader_recovery_state = recovery_state(record.leader_recovery_state)?;
        }
        if next.leader_recovery_state == LeaderRecoveryState::Recovering && next.leader != self.leader {
            next.last_unclean_election = ElectionEpoch(Some(next.leader_epoch));
        }
        let was_trusted =
            |id: BrokerId| self.in_sync_replicas.contains(&id) || self.eligible_leader_replicas.contains(&id);
        if self.leader.is_none() && next.leader.is_some_and(|id| !was_trusted(id)) {
            next.last_comparison = ElectionEpoch(Some(next.leader_epoch));
        }
        next.partition_epoch = PartitionEpoch(self.partition_epoch.0.wrapping_add(1));
        next.check(record.topic_id, record.partition_id)
    }

    /// Returns a replica's log directory, or [`DirectoryId::ONE`] if it is unassigned.
    #[must_use]
    pub fn directory_of(&self, replica: BrokerId) -> DirectoryId {
        let place = self.replicas.iter().position(|known| *known == replica);
        place
            .and_then(|place| self.directories.get(place).copied())
            .unwrap_or(DirectoryId::ONE)
    }

    #[must_use]
    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    /// Whether the first replica leads.
    #[must_use]
    pub fn has_preferred_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.replicas.first().copied()
    }

    /// The number of replicas once a reassignment has completed.
    #[must_use]
    pub fn replication_factor(&self) -> usize {
        self.replicas.len().saturating_sub(self.removing_replicas.len())
    }

    /// Whether `replica` opens its log, or creates it. Without a leader it does so only to report the log for an election,
    /// in which a replica whose disk is gone takes no part.
    #[must_use]
    pub fn needs_open_log(&self, replica: BrokerId, cluster: &ClusterImage) -> bool {
        self.leader.is_some()
            || (self.replicas.len() > 1 && cluster.has_online_directory(replica, self.directory_of(replica)))
    }

    /// The leader epoch that `replica` must remember before it takes part in commits, if it is in sync. The first epoch is left
    /// out, so that creating a topic takes no sync.
    #[must_use]
    pub fn in_sync_epoch(&self, replica: BrokerId) -> Option<LeaderEpoch> {
        let is_in_sync = self.replicas.len() > 1 && self.leader.is_some() && self.in_sync_replicas.contains(&replica);
        Some(self.leader_epoch).filter(|epoch| is_in_sync && *epoch > LeaderEpoch::ZERO)
    }

    /// Whether an election could count on `replica` for the committed records.
    pub(crate) fn relies_on(&self, replica: BrokerId) -> bool {
        let sets = [
            &self.in_sync_replicas,
            &self.eligible_leader_replicas,
            &self.last_known_eligible,
        ];
        sets.iter().any(|set| set.contains(&replica))
    }

    fn check(self, topic_id: TopicId, partition: i32) -> Result<Self, ReplayError> {
        if self.directories.len() == self.replicas.len() {
            Ok(self)
        } else {
            Err(ReplayError::Directories {
                topic_id,
                partition,
                directories: self.directories.len(),
                replicas: self.replicas.len(),
            })
        }
    }
}

/// A replica assigned to this directory is not elected. It leaves the in-sync and the eligible replicas.
pub const LOST_DIRECTORY: DirectoryId = DirectoryId::from_bytes(2u128.to_be_bytes());

/// The value in a change record that keeps the leader and its epoch.
pub(crate) const NO_LEADER_CHANGE: i32 = -2;

fn leader(id: i32) -> Result<Option<BrokerId>, ReplayError> {
    match id {
        -1 => Ok(None),
        id => BrokerId::from_wire(id).map(Some).ok_or(ReplayError::BrokerId(id)),
    }
}

fn recovery_state(value: i8) -> Result<LeaderRecoveryState, ReplayError> {
    LeaderRecoveryState::from_wire(value).ok_or(ReplayError::value("PartitionRecord.LeaderRecoveryState", value))
}

/// A topic and its partitions, numbered from 0 without gaps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicImage {
    pub name: TopicName,
    pub id: TopicId,
    pub partitions: BTreeMap<PartitionIndex, Arc<PartitionImage>>,
}

impl TopicImage {
    /// Looks up a partition by its number in a request.
    pub(crate) fn find(&self, index: i32) -> Option<(PartitionIndex, &PartitionImage)> {
        let index = PartitionIndex::from_wire(index)?;
        Some((index, self.partitions.get(&index)?))
    }
}

/// How many deletions of topics an image remembers.
const DELETIONS_MAX: usize = 10_000;

/// All topics, by name and by id.
#[derive(Clone, Default)]
pub struct TopicsImage {
    by_id: BTreeMap<TopicId, Arc<TopicImage>>,
    ids: BTreeMap<TopicName, TopicId>,
    /// The latest deletions that were replayed. Snapshots do not have them, so they are not part of the image's value.
    deleted: Arc<VecDeque<TopicId>>,
}

impl PartialEq for TopicsImage {
    fn eq(&self, other: &Self) -> bool {
        self.by_id == other.by_id
    }
}

impl fmt::Debug for TopicsImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl TopicsImage {
    /// Whether this node has replayed the deletion of the topic. That a topic is missing proves nothing, because the
    /// metadata may come from a backup.
    #[must_use]
    pub fn is_recorded_as_deleted(&self, id: TopicId) -> bool {
        self.deleted.contains(&id) && !self.by_id.contains_key(&id)
    }

    #[must_use]
    pub fn by_id(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        self.by_id.get(&id)
    }

    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_id.get(self.ids.get(name)?)
    }

    #[must_use]
    pub fn partition(&self, name: &str, partition: PartitionIndex) -> Option<&Arc<PartitionImage>> {
        self.by_name(name)?.partitions.get(&partition)
    }

    /// In the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.ids.values().filter_map(|id| self.by_id.get(id))
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub(super) fn create(&mut self, record: &TopicRecord) -> Result<(), ReplayError> {
        let name = TopicName::new(&record.name).map_err(|_| ReplayError::TopicName(record.name.to_string()))?;
        let known = self.ids.get(&name).copied();
        if let Some(known) = known.or_else(|| self.by_id.contains_key(&record.topic_id).then_some(record.topic_id)) {
            return Err(ReplayError::TopicExists {
                name: name.to_string(),
                known,
                new: record.topic_id,
            });
        }
        self.ids.insert(name.clone(), record.topic_id);
        let topic = TopicImage {
            name,
            id: record.topic_id,
            partitions: BTreeMap::new(),
        };
        self.by_id.insert(record.topic_id, Arc::new(topic));
        Ok(())
    }

    pub(super) fn remove(&mut self, record: &RemoveTopicRecord) -> Result<TopicName, ReplayError> {
        let topic = self
            .by_id
            .remove(&record.topic_id)
            .ok_or(ReplayError::UnknownTopicId(record.topic_id))?;
        self.ids.remove(&topic.name);
        let deleted = Arc::make_mut(&mut self.deleted);
        deleted.truncate(DELETIONS_MAX - 1);
        deleted.push_front(topic.id);
        Ok(topic.name.clone())
    }

    pub(super) fn set_partition(&mut self, record: &PartitionRecord) -> Result<(), ReplayError> {
        let partition = PartitionImage::from_record(record)?;
        let index = PartitionIndex::from_wire(record.partition_id)
            .ok_or(ReplayError::value("PartitionRecord.PartitionId", record.partition_id))?;
        let topic = self.topic_mut(record.topic_id)?;
        topic.partitions.insert(index, Arc::new(partition));
        Ok(())
    }

    pub(super) fn change_partition(&mut self, record: &PartitionChangeRecord) -> Result<(), ReplayError> {
        let unknown = ReplayError::UnknownPartition {
            topic_id: record.topic_id,
            partition: record.partition_id,
        };
        let Some(index) = PartitionIndex::from_wire(record.partition_id) else {
            return Err(unknown);
        };
        let topic = self.topic_mut(record.topic_id)?;
        let partition = topic.partitions.get_mut(&index).ok_or(unknown)?;
        *partition = Arc::new(partition.changed_by(record)?);
        Ok(())
    }

    /// Clears the eligible and last known leaders of one topic, or of all topics if the name is empty.
    pub(super) fn clear_elr(&mut self, record: &ClearElrRecord) -> Result<(), ReplayError> {
        let ids: Vec<TopicId> = if record.topic_name.is_empty() {
            self.by_id.keys().copied().collect()
        } else {
            let id = self.ids.get(&*record.topic_name).copied();
            vec![id.ok_or_else(|| ReplayError::UnknownTopic(record.topic_name.to_string()))?]
        };
        for id in ids {
            let topic = self.topic_mut(id)?;
            for partition in topic.partitions.values_mut() {
                if partition.eligible_leader_replicas.is_empty() && partition.last_known_eligible.is_empty() {
                    continue;
                }
                let partition = Arc::make_mut(partition);
                partition.eligible_leader_replicas.clear();
                partition.last_known_eligible.clear();
                partition.partition_epoch = PartitionEpoch(partition.partition_epoch.0.wrapping_add(1));
            }
        }
        Ok(())
    }

    fn topic_mut(&mut self, id: TopicId) -> Result<&mut TopicImage, ReplayError> {
        self.by_id
            .get_mut(&id)
            .map(Arc::make_mut)
            .ok_or(ReplayError::UnknownTopicId(id))
    }
}
