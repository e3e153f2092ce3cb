//! The voters of the active controller differ from the committed ones by at most one.

use raft::VoterSet;
use storage::SimDisk;

pub(crate) fn check(node: &quorum::Node<SimDisk>) {
    if node.is_active()
        && let Some(committed) = node.log().history().voters_at(node.high_watermark())
    {
        let only_in = |one: &VoterSet, other: &VoterSet| one.iter().filter(|it| !other.is_voter(it.key)).count();
        let changes = only_in(committed, node.log().voters()) + only_in(node.log().voters(), committed);
        assert!(changes <= 1, "{changes} changes of the voters are uncommitted");
    }
}
