//! Voters that lose their disk or their log, and quorums that are founded again or recovered.

use raft::{Identity, Mark};
use storage::disk::{read_small_file, replace_file};

use super::*;
use crate::identity_file::{self, IDENTITY_FILE};

impl Voters {
    /// Starts a node again on its disk. The requests that it had received get no response.
    pub(super) fn restart(&mut self, index: usize) {
        let options = self.nodes[index].options.clone();
        self.start(index, options);
    }

    pub(super) fn start(&mut self, index: usize, options: NodeOptions) {
        for call in &mut self.calls {
            if let Some((sender, id)) = call.take()
                && sender != index
                && !self.stopped.contains_key(&sender)
            {
                let lost = self.nodes[sender].on_response(id, Err(SendError::Lost), at(self.millis));
                lost.unwrap();
            }
        }
        self.stopped.remove(&index);
        self.disks[index].restart();
        self.nodes[index] = open(&self.disks[index], options, at(self.millis)).unwrap();
    }

    fn replace_disk(&mut self, index: usize) {
        self.disks[index] = empty_disk(self.millis);
        let mut options = voter_options(index);
        options.directory_id = Seeded(self.millis + index as u64).uuid();
        self.start(index, options);
    }

    fn assert_no_leader_until_reunited(&mut self) {
        self.run(10_000);
        assert_eq!(self.leader(), None);
        self.isolated = None;
        self.run(15_000);
        self.assert_whole();
    }

    /// Asserts that all three nodes vote, follow one leader and have one mark.
    pub(super) fn assert_whole(&self) {
        assert!(self.stopped.is_empty(), "{:?}", self.stopped);
        let leader = &self.nodes[self.leader().unwrap()];
        assert!(leader.raft().identity().mark.is_some());
        for (node, disk) in self.nodes.iter().zip(&self.disks) {
            let (raft, stored) = (node.raft(), identity_file::read(disk, &directory()).unwrap());
            assert!(leader.log().voters().is_voter(raft.node()) && !raft.lacks_vote(node.log()));
            assert_eq!(raft.leader(), leader.raft().leader());
            assert_eq!(stored.mark, leader.raft().identity().mark);
            assert!(!stored.is_reclaiming_vote);
        }
    }
}

#[test]
fn all_disks_can_be_replaced_in_turn() {
    let mut voters = Voters::found();
    for index in [2, 0, 1] {
        voters.replace_disk(index);
        voters.run(10_000);
        voters.assert_whole();
    }
}

#[test]
fn a_restart_between_the_removal_and_the_addition_does_not_lose_the_vote() {
    let mut voters = Voters::found();
    voters.replace_disk(2);
    for _ in 0..1000 {
        if voters.nodes[0].log().voters().len() == 3 {
            voters.run(STEP_MS);
        }
    }
    assert!(voters.nodes[2].raft().lacks_vote(voters.nodes[2].log()));
    voters.restart(2);
    voters.run(10_000);
    voters.assert_whole();
}

#[test]
fn a_node_refuses_another_founding_and_changes_nothing() {
    let old = Voters::found();
    let mut voters = Voters::found();
    (0..3).for_each(|index| voters.replace_disk(index));
    voters.run(5000);
    let (end, identity) = (old.nodes[2].log().end(), old.nodes[2].raft().identity());
    voters.disks[2] = old.disks[2].clone();
    voters.start(2, voter_options(2));
    voters.run(10_000);
    assert!(matches!(voters.stopped[&2], NodeError::OtherFounding { .. }));
    assert_eq!(voters.stopped.len(), 1);
    assert_eq!(voters.nodes[2].log().end(), end);
    assert_eq!(identity_file::read(&voters.disks[2], &directory()).unwrap(), identity);
}

#[test]
fn a_rolling_upgrade_ends_with_one_mark_also_if_two_leaders_chose_one() {
    let mut voters = Voters::found();
    let other = Identity {
        mark: Some(Mark {
            id: Uuid::from_bytes([9; 16]),
            recovery: None,
        }),
        ..Identity::default()
    };
    identity_file::write(&voters.disks[0], &directory(), &other).unwrap();
    for disk in &voters.disks[1..] {
        disk.remove_file(&directory().join(IDENTITY_FILE)).unwrap();
    }
    (0..3).for_each(|index| voters.restart(index));
    voters.isolated = Some(0);
    voters.run(10_000);
    voters.isolated = None;
    voters.run(10_000);
    voters.assert_whole();
    assert_ne!(voters.nodes[0].raft().identity(), other);
}

#[test]
fn a_leader_that_has_missed_the_first_mark_chooses_the_same() {
    let mut voters = Voters::found();
    for index in 1..3 {
        voters.disks[index]
            .remove_file(&directory().join(IDENTITY_FILE))
            .unwrap();
        voters.disks[index].sync_directory(&directory()).unwrap();
        voters.restart(index);
    }
    voters.isolated = Some(0);
    voters.run(10_000);
    let [first, second] = [0, 1].map(|index| voters.nodes[index].raft().identity().mark);
    assert_eq!(first, second);
}

/// Makes a node the only voter, while it is cut off.
fn recover(voters: &mut Voters, index: usize) {
    let (disk, now) = (voters.disks[index].clone(), at(voters.millis).wall);
    disk.restart();
    let survivor = crate::Survivor::open(disk, &directory(), now).unwrap();
    let mark_id = Uuid::from_bytes([9; 16]);
    survivor
        .recover(voter_options(index).raft().node, mark_id, now)
        .unwrap();
    voters.restart(index);
    assert!(voters.nodes[index].is_active());
}

#[test]
fn old_voters_follow_a_recovered_quorum_that_has_all_their_records() {
    let mut voters = Voters::found();
    voters.run(200);
    assert_eq!(voters.nodes[0].log().end(), voters.nodes[2].log().end());
    recover(&mut voters, 2);
    (0..2).for_each(|index| voters.restart(index));
    voters.run(10_000);
    assert!(voters.stopped.is_empty(), "{:?}", voters.stopped);
    for node in &voters.nodes {
        assert!(node.log().voters().is_only(voters.nodes[2].raft().node()));
        assert_eq!(node.raft().identity(), voters.nodes[2].raft().identity());
    }
}

#[test]
fn old_voters_that_went_on_stop_at_the_first_contact_with_a_recovered_quorum() {
    for is_marked in [true, false] {
        let mut voters = Voters::found();
        voters.isolated = Some(2);
        if !is_marked {
            voters.disks[2].remove_file(&directory().join(IDENTITY_FILE)).unwrap();
        }
        recover(&mut voters, 2);
        voters.run(5000);
        let epoch = voters.nodes[2].raft().epoch();
        voters.isolated = None;
        voters.run(10_000);
        assert!(matches!(voters.stopped[&0], NodeError::Recovered));
        assert!(matches!(voters.stopped[&1], NodeError::Recovered));
        assert_eq!(voters.nodes[2].raft().epoch(), epoch);
    }
}

/// Corrupts the first batch of a node's log, which keeps it from starting, and discards the log.
fn lose_log(voters: &mut Voters, index: usize) {
    let disk = voters.disks[index].clone();
    let path = metadata_directory(&directory()).join("00000000000000000000.log");
    assert!(disk.flip_bit(&path, 70, 0));
    disk.restart();
    let opened = open(&disk, voter_options(index), at(voters.millis));
    assert!(matches!(opened, Err(NodeError::Log(error)) if error.is_data_loss()));
    crate::discard_log(&disk, &directory(), Seeded(index as u64).uuid()).unwrap();
    voters.restart(index);
}

#[test]
fn a_voter_that_lost_its_log_votes_only_after_it_has_copied_it() {
    let mut voters = Voters::found();
    voters.isolated = Some(0);
    lose_log(&mut voters, 2);
    voters.assert_no_leader_until_reunited();
}

#[test]
fn a_voter_whose_log_directory_was_emptied_does_not_vote() {
    let mut voters = Voters::found();
    voters.isolated = Some(0);
    let (disk, folder) = (voters.disks[2].clone(), metadata_directory(&directory()));
    for entry in disk.list(&folder).unwrap() {
        disk.remove_file(&folder.join(entry.name)).unwrap();
    }
    disk.sync_directory(&folder).unwrap();
    let mut options = voter_options(2);
    options.incarnation_id = Uuid::from_bytes([9; 16]);
    voters.start(2, options);
    voters.assert_no_leader_until_reunited();
}

#[test]
fn voters_that_all_lost_their_logs_found_no_new_cluster() {
    let mut voters = Voters::found();
    (0..3).for_each(|index| lose_log(&mut voters, index));
    voters.run(10_000);
    assert!(voters.nodes.iter().all(|node| node.log().voters().is_empty()));
}

/// Copies a node's identity and metadata log to a new disk.
fn snapshot_of(disk: &SimDisk) -> SimDisk {
    let copy = empty_disk(7);
    for folder in [directory(), metadata_directory(&directory())] {
        for entry in disk.list(&folder).unwrap().iter().filter(|it| !it.is_directory) {
            let path = folder.join(&entry.name);
            replace_file(&copy, &path, &read_small_file(disk, &path, usize::MAX).unwrap()).unwrap();
        }
    }
    copy
}

#[test]
fn the_latest_of_three_snapshots_leads_although_its_node_starts_last() {
    for (latest, delay_ms) in (0..3).flat_map(|latest| [0, 2000, 4500].map(|delay_ms| (latest, delay_ms))) {
        let mut voters = Voters::found();
        let mut snapshots = BTreeMap::new();
        for (broker, index) in (1..).zip([latest + 1, latest + 2, latest].map(|index| index % 3)) {
            let (leader, now) = (voters.leader().unwrap(), at(voters.millis));
            voters.calls[0] = None;
            let mut registration = register(broker);
            registration.broker_id = broker.into();
            registration.log_dirs = vec![Uuid::from_bytes([100 + broker; 16])];
            submit(&mut voters.nodes[leader], registration, now).unwrap();
            voters.run(2000);
            snapshots.insert(index, snapshot_of(&voters.disks[index]));
        }

        voters.disks = snapshots.into_values().collect();
        (0..3).for_each(|index| voters.restart(index));
        voters.isolated = Some(latest);
        voters.run(delay_ms);
        voters.isolated = None;
        voters.run(5000);

        assert!(voters.stopped.is_empty(), "{latest} {delay_ms}: {:?}", voters.stopped);
        assert_eq!(voters.leader(), Some(latest));
        assert!(voters.nodes.iter().all(|node| node.image().cluster.brokers.len() == 3));
    }
}

#[test]
fn only_the_first_election_after_a_start_waits_for_an_absent_voter() {
    let mut voters = Voters::found();
    (0..3).for_each(|index| voters.restart(index));
    voters.isolated = Some(0);
    voters.run(5000);
    assert_eq!(voters.leader(), None);
    voters.run(4000);
    let leader = voters.leader().unwrap();

    voters.isolated = None;
    voters.run(3000);
    voters.isolated = Some(leader);
    voters.run(4500);
    assert!(voters.leader().is_some_and(|next| next != leader));
}

#[test]
fn a_node_keeps_its_log_if_a_snapshot_and_a_stale_voter_have_gone_on_without_it() {
    let (intact, restored, stale) = (0, 1, 2);
    for repeats_epoch in [false, true] {
        let mut voters = Voters::found();
        let snapshot = snapshot_of(&voters.disks[restored]);
        voters.isolated = Some(stale);
        if repeats_epoch {
            voters.nodes[intact].begin_shutdown(at(voters.millis)).unwrap();
        }
        voters.run(5000);
        let (leader, now) = (voters.leader().unwrap(), at(voters.millis));
        voters.calls[0] = None;
        submit(&mut voters.nodes[leader], register(1), now).unwrap();
        voters.run(2000);
        let registered = voters.nodes[intact].image().end_offset;
        assert_eq!(voters.nodes[intact].image().cluster.brokers.len(), 1);

        (voters.disks[restored], voters.isolated) = (snapshot, Some(intact));
        (0..3).for_each(|index| voters.restart(index));
        voters.run(20_000);
        assert!(voters.nodes[stale].log().end().offset > registered);
        let end = voters.nodes[intact].log().end();
        assert_eq!(end.epoch == voters.nodes[stale].log().end().epoch, repeats_epoch);
        voters.isolated = None;
        voters.run(5000);
        assert!(matches!(voters.stopped[&intact], NodeError::Diverged(_)));
        assert_eq!((voters.stopped.len(), voters.nodes[intact].log().end()), (1, end));

        // If the operator keeps that log, the others must not join it with their partitions, not even without their metadata.
        recover(&mut voters, intact);
        crate::discard_log(&voters.disks[stale], &directory(), Seeded(1).uuid()).unwrap();
        voters.restart(stale);
        voters.run(15_000);
        for index in [restored, stale] {
            assert!(
                matches!(voters.stopped.get(&index), Some(NodeError::OtherHistory)),
                "{:?}",
                voters.stopped
            );
        }
    }
}
