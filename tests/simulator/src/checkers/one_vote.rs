//! A replica votes for at most one candidate in an epoch, and the vote is on its disk before anybody learns of it.

use std::collections::BTreeMap;
use std::path::Path;

use protocol::{Request, Response};
use raft::{QuorumState, ReplicaKey};
use storage::SimDisk;
use storage::disk::read_small_file;

use crate::scenario::LOG_DIRECTORY;

/// The candidate by voter and epoch.
#[derive(Default)]
pub(crate) struct OneVote(BTreeMap<(ReplicaKey, i32), i32>);

impl OneVote {
    pub(crate) fn on_response(&mut self, voter: ReplicaKey, request: &Request, response: &Response, disk: &SimDisk) {
        if let Response::Vote(response) = response
            && response.topics.iter().any(|topic| topic.partitions[0].vote_granted)
        {
            if let Request::Vote(request) = request {
                let asked = request.topics[0].partitions[0].voter_directory_id;
                assert_eq!(
                    asked, voter.directory,
                    "node {} voted in place of its lost disk",
                    voter.id
                );
            }
            self.on_vote(voter, request, disk);
        }
    }

    /// `voter` has granted `request`, or sent it as the candidate.
    pub(crate) fn on_vote(&mut self, voter: ReplicaKey, request: &Request, disk: &SimDisk) {
        let Request::Vote(request) = request else { return };
        let vote = &request.topics[0].partitions[0];
        if vote.pre_vote {
            return;
        }
        let (id, epoch, candidate) = (voter.id, vote.replica_epoch, vote.replica_id);
        assert_eq!(
            *self.0.entry((voter, epoch)).or_insert(candidate),
            candidate,
            "node {id} voted twice in epoch {epoch}"
        );
        let path = Path::new(LOG_DIRECTORY).join("__cluster_metadata-0/quorum-state");
        let bytes = read_small_file(disk, &path, 1 << 10).unwrap_or_default();
        let saved = QuorumState::parse(&String::from_utf8_lossy(&bytes)).unwrap_or_default();
        let is_saved = saved.epoch.get() > epoch
            || saved.epoch.get() == epoch && saved.voted.is_some_and(|(id, _)| id.get() == candidate);
        assert!(
            is_saved || disk.has_crashed(),
            "the vote of node {id} in epoch {epoch} is not on disk"
        );
    }
}
