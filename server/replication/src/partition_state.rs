//! What the controller has decided about a partition.

use metadata::image::{LOST_DIRECTORY, LeaderRecoveryState, PartitionImage};
use model::{BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId};

/// Identifies a partition. A topic that is deleted and created again has other keys.
pub type PartitionKey = (TopicId, PartitionIndex);

/// The leader and replicas of a partition at one offset of the metadata log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PartitionState {
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: i32,
    pub replicas: Vec<BrokerId>,
    pub in_sync: Vec<BrokerId>,
    /// The replicas that a reassignment is adding.
    pub adding: Vec<BrokerId>,
    /// The replicas that are out of sync, but that the controller may elect as having all committed records (KIP-966).
    pub eligible: Vec<BrokerId>,
    /// How many replicas must be in sync for a commit.
    pub in_sync_min: usize,
    /// The leader was elected uncleanly and has not yet reported its recovery (KIP-704).
    pub is_recovering: bool,
    /// The leader epoch of the latest election that may have been unclean.
    pub unclean_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the latest election that compared logs, if this broker knows of one.
    pub compared_epoch: Option<LeaderEpoch>,
}

impl PartitionState {
    /// `configured_min` is the topic's `min.insync.replicas` in the same image. As in Kafka, it never requires more
    /// replicas than the partition has, and those that a reassignment is adding do not count.
    #[must_use]
    pub fn of(partition: &PartitionImage, configured_min: usize) -> Self {
        let established = partition.replicas.len().saturating_sub(partition.adding_replicas.len());
        // A Kafka controller may keep a lost replica in the list, but does not elect it.
        let mut eligible = partition.eligible_leader_replicas.clone();
        eligible.retain(|id| partition.directory_of(*id) != LOST_DIRECTORY);
        PartitionState {
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch.get(),
            replicas: partition.replicas.clone(),
            in_sync: partition.in_sync_replicas.clone(),
            adding: partition.adding_replicas.clone(),
            eligible,
            in_sync_min: configured_min.min(established),
            is_recovering: partition.leader_recovery_state == LeaderRecoveryState::Recovering,
            unclean_epoch: partition.last_unclean_election.0,
            compared_epoch: partition.last_comparison.0,
        }
    }

    /// # Errors
    /// FENCED_LEADER_EPOCH if the caller's epoch is older than the current one. UNKNOWN_LEADER_EPOCH if it is newer
    /// (KIP-320).
    pub fn check_leader_epoch(&self, known: Option<LeaderEpoch>) -> Result<(), ErrorCode> {
        match known {
            Some(epoch) if epoch < self.leader_epoch => Err(ErrorCode::FencedLeaderEpoch),
            Some(epoch) if epoch > self.leader_epoch => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// Whether enough replicas are in sync to commit records.
    #[must_use]
    pub fn has_enough_in_sync(&self) -> bool {
        self.in_sync.len() >= self.in_sync_min
    }
}

/// Groups entries for a request or response. They must be sorted by topic.
pub(crate) fn by_topic<T>(entries: impl IntoIterator<Item = (TopicId, T)>) -> impl Iterator<Item = (TopicId, Vec<T>)> {
    let mut topics: Vec<(TopicId, Vec<T>)> = Vec::new();
    for (topic, entry) in entries {
        match topics.last_mut() {
            Some((last, entries)) if *last == topic => entries.push(entry),
            _ => topics.push((topic, vec![entry])),
        }
    }
    topics.into_iter()
}
