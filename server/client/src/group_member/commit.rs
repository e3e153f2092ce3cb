//! Commits offsets as a member of a group, or as a consumer that assigns its own partitions.

use std::collections::BTreeMap;

use model::{GroupId, LeaderEpoch, Offset, TopicPartition};
use protocol::Text;

use super::membership::Membership;
use crate::admin::{answer_of, commit_request};
use crate::{CallContext, Client, Error, Target};

/// Offsets to commit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Commit {
    /// The next offset to read in each partition.
    pub offsets: BTreeMap<TopicPartition, Offset>,
    /// The leader epoch of some of the offsets. It shows a later reader whether the log has been truncated since.
    pub epochs: BTreeMap<TopicPartition, LeaderEpoch>,
    /// Text to store beside some of the offsets.
    pub metadata: BTreeMap<TopicPartition, String>,
}

impl Client {
    /// Commits offsets. Without a `membership`, the group must be empty.
    ///
    /// # Errors
    /// The first error of any partition, or an error from [`Client::call`]. Other partitions may be committed.
    pub async fn commit_offsets(
        &self,
        context: &CallContext,
        group: &GroupId,
        membership: Option<&Membership>,
        commit: &Commit,
    ) -> Result<(), Error> {
        let mut request = commit_request(group, &commit.offsets);
        if let Some(membership) = membership {
            membership.sign(&mut request);
        }
        // The request lists the partitions in the order of the map.
        let rows = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for (row, partition) in rows.zip(commit.offsets.keys()) {
            row.committed_leader_epoch = commit.epochs.get(partition).map_or(-1, |epoch| epoch.get());
            if let Some(metadata) = commit.metadata.get(partition) {
                row.committed_metadata = Some(Text::from(metadata));
            }
        }
        self.administer(context, Target::CoordinatorOf(group.clone()), request, |response| {
            let response = answer_of!(response, OffsetCommit);
            let mut rows = response.topics.iter().flat_map(|topic| &topic.partitions);
            rows.try_for_each(|row| {
                Error::check(row.error_code, None, || format!("committing offsets of group {group}"))
            })
        })
        .await
    }
}
