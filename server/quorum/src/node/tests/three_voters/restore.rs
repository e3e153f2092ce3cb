//! A quorum that is founded on the metadata of a backup.

use config::RESTORED_AT_KEY;
use metadata::image::ConfigResource;

use super::*;
use crate::restore::LocalNode;
use crate::restore::tests::{founding_on, original_records};

/// No node runs.
fn stopped() -> Voters {
    let mut voters = Voters::found();
    for index in 0..3 {
        voters.stopped.insert(index, NodeError::Recovered);
    }
    voters
}

fn restore_and_start(voters: &mut Voters, index: usize, seed: &str, lists_voters: bool) {
    let mut options = voter_options(index);
    if !lists_voters {
        options.bootstrap_servers = options.listed_voters.drain(..).map(|(_, address)| address).collect();
    }
    let raft = options.raft();
    let node = LocalNode {
        id: raft.node.key.id,
        endpoints: raft.node.endpoints,
        listed_voters: Vec::from_iter(
            raft.listed_voters
                .iter()
                .map(|voter| (voter.key.id, voter.endpoints[0].clone())),
        ),
        names_other_controllers: true,
    };

    let founding = founding_on(original_records(), seed, None);
    let seat = founding.seat_of(node).unwrap();
    voters.disks[index] = empty_disk(index as u64);
    let place = (&*directory(), options.directory_id);
    founding
        .write(&voters.disks[index], place, raft.node.key.id, &seat)
        .unwrap();
    voters.start(index, options);
}

#[test]
fn all_restored_controllers_become_voters_in_any_order_of_starts() {
    for lists_voters in [true, false] {
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            for pause_ms in [0, 700, 8000] {
                let mut voters = stopped();
                for index in order {
                    restore_and_start(&mut voters, index, "seed", lists_voters);
                    voters.run(pause_ms);
                    voters.restart(order[0]);
                }

                voters.run(15_000);
                voters.assert_whole();
                assert_eq!(voters.strangers, BTreeSet::new());
                for node in &voters.nodes {
                    let restored_at = node
                        .latest
                        .configs
                        .get(&ConfigResource::topic("orders"), RESTORED_AT_KEY);
                    let restored_at = Timestamp::from_millis(restored_at.unwrap().parse().unwrap());
                    assert!((at(0).wall..at(voters.millis).wall).contains(&restored_at));
                }
            }
        }
    }
}

#[test]
fn a_node_of_another_restore_is_refused() {
    let mut voters = stopped();
    for (index, seed) in ["one", "one", "another"].into_iter().enumerate() {
        restore_and_start(&mut voters, index, seed, true);
    }

    voters.run(15_000);
    assert!(voters.leader().is_some_and(|leader| leader < 2));
    assert_eq!(Vec::from_iter(voters.stopped.keys()), [&2]);
    assert!(matches!(voters.stopped[&2], NodeError::OtherFounding { .. }));
}

#[test]
fn a_restored_node_is_refused_by_the_original() {
    let mut voters = Voters::found();
    restore_and_start(&mut voters, 2, "seed", true);

    voters.run(15_000);
    assert_eq!(voters.leader(), Some(0));
    assert!(matches!(voters.stopped[&2], NodeError::OtherFounding { .. }));
}
