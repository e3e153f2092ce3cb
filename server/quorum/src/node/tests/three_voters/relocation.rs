//! A quorum's disks on other addresses. The original may still run, so nothing may be sent to the old ones.

use super::*;

const NEW_PORTS: [u16; 3] = [11, 12, 13];

fn relocated_options(index: usize) -> NodeOptions {
    let mut options = voter_options(index);
    options.endpoints[0].port = NEW_PORTS[index];
    for ((_, address), port) in options.listed_voters.iter_mut().zip(NEW_PORTS) {
        address.port = port;
    }
    options
}

/// Node 0 has led the original. No node runs.
fn backup() -> Voters {
    let mut voters = Voters::found();
    voters.ports = NEW_PORTS;
    for index in 0..3 {
        voters.stopped.insert(index, NodeError::Recovered);
    }
    voters
}

fn recorded_ports(node: &Node<SimDisk>) -> Vec<u16> {
    let voters = node.log().voters().iter();
    voters.map(|voter| voter.endpoints[0].port).collect()
}

#[test]
fn a_copy_stays_apart_in_any_order_of_starts_and_restarts() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        // The restarts fall before, within and after the first election.
        for pause_ms in (0..4000).step_by(370) {
            let mut voters = backup();
            for index in order {
                voters.start(index, relocated_options(index));
                voters.run(pause_ms);
                voters.restart(order[0]);
                voters.run(pause_ms);
            }

            voters.run(8000);
            voters.assert_whole();
            assert_eq!(voters.strangers, BTreeSet::new(), "{order:?} {pause_ms}");
            for node in &voters.nodes {
                assert_eq!(recorded_ports(node), NEW_PORTS, "{order:?} {pause_ms}");
            }
        }
    }
}

#[test]
fn a_copy_without_the_other_addresses_changes_nothing_and_says_why() {
    let mut voters = backup();
    let end = voters.nodes[0].log().end();
    for index in 0..3 {
        let mut options = relocated_options(index);
        options.bootstrap_servers = options.listed_voters.drain(..).map(|(_, address)| address).collect();
        voters.start(index, options);
    }

    voters.run(10_000);
    assert_eq!(voters.leader(), None);
    assert_eq!(voters.nodes[0].log().end(), end);
    assert_eq!(voters.strangers, BTreeSet::new());

    let reason = crate::waiting::Failures::default().explain(&voters.nodes[0]).unwrap();
    assert!(
        reason.contains("(2, 3)") && reason.contains("cluster recover"),
        "{reason}"
    );
}

#[test]
fn a_broker_of_a_copy_follows_the_leader_of_the_copy() {
    let mut voters = backup();
    let mut options = relocated_options(2);
    options.endpoints.clear();
    options.bootstrap_servers = options.listed_voters.drain(..2).map(|(_, address)| address).collect();
    options.listed_voters.clear();

    voters.start(2, options);
    voters.run(5000);
    for index in 0..2 {
        voters.start(index, relocated_options(index));
    }

    voters.run(8000);
    let leader = &voters.nodes[voters.leader().unwrap()];
    assert_eq!(voters.nodes[2].raft().leader(), leader.raft().leader());
    assert!(voters.nodes[2].raft().has_caught_up());
    assert_eq!(voters.strangers, BTreeSet::new());
}

#[test]
fn one_voter_moves_while_the_others_go_on() {
    let mut voters = Voters::found();
    let epoch = voters.nodes[0].raft().epoch();
    let mut options = voter_options(2);
    options.endpoints[0].port = NEW_PORTS[2];

    voters.ports[2] = NEW_PORTS[2];
    voters.start(2, options);
    voters.run(3000);

    voters.assert_whole();
    assert_eq!(voters.nodes[0].raft().epoch(), epoch);
    assert_eq!(recorded_ports(&voters.nodes[0]), [1, 2, NEW_PORTS[2]]);
}
