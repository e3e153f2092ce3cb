//! Disk faults in a quorum of three, over a network without delay or loss.

use std::collections::BTreeSet;
use std::io::IoSlice;

use protocol::messages::api_versions_response::{ApiVersionsResponse, SupportedFeatureKey};
use raft::Address;
use storage::disk::{File, OpenMode};

use super::*;

mod identities;
mod relocation;
mod restore;

const STEP_MS: u64 = 10;

struct Voters {
    disks: Vec<SimDisk>,
    nodes: Vec<Node<SimDisk>>,
    /// The sender of each request, unless it has restarted. The position is the call's id.
    calls: Vec<Option<(usize, RequestId)>>,
    /// A node that can neither send nor receive.
    isolated: Option<usize>,
    /// The nodes that have stopped, with their errors.
    stopped: BTreeMap<usize, NodeError>,
    /// The number of messages that each node has sent.
    sent: [usize; 3],
    ports: [u16; 3],
    /// The addresses that got a request, and have none of these nodes.
    strangers: BTreeSet<Address>,
    millis: u64,
}

/// A voter's id and port are its index plus one.
fn voter_options(index: usize) -> NodeOptions {
    let id = index as u8 + 1;
    let mut options = options(Uuid::from_bytes([id; 16]), id);
    options.controller.node_id = BrokerId::new(id.into());
    options.endpoints[0].port = id.into();
    options.log.retention_bytes = 0;
    let listed = |port: u16| {
        (
            BrokerId::new(port.into()),
            Address {
                host: "127.0.0.1".into(),
                port,
            },
        )
    };
    options.listed_voters = (1..=3).map(listed).collect();
    options
}

fn api_versions() -> Response {
    let feature = SupportedFeatureKey {
        name: "kraft.version".into(),
        max_version: 1,
        ..Default::default()
    };
    Response::from(ApiVersionsResponse {
        supported_features: vec![feature],
        ..Default::default()
    })
}

fn empty_disk(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    disk.create_directory(&metadata_directory(&directory())).unwrap();
    for parent in directory().ancestors() {
        disk.sync_directory(parent).unwrap();
    }
    disk
}

impl Voters {
    /// Founds a quorum that node 0 leads.
    fn found() -> Self {
        let disks: Vec<SimDisk> = (0..3).map(empty_disk).collect();
        let start = |(index, disk): (usize, &SimDisk)| open(disk, voter_options(index), at(0)).unwrap();
        let nodes = disks.iter().enumerate().map(start).collect();
        let mut voters = Voters {
            disks,
            nodes,
            calls: Vec::new(),
            isolated: None,
            stopped: BTreeMap::new(),
            sent: [0; 3],
            ports: [1, 2, 3],
            strangers: BTreeSet::new(),
            millis: 0,
        };
        voters.run(3000);
        assert!(voters.nodes[0].is_active());
        voters
    }

    fn run(&mut self, millis: u64) {
        for _ in 0..millis / STEP_MS {
            self.millis += STEP_MS;
            let now = at(self.millis);
            for index in 0..3 {
                if self.stopped.contains_key(&index) {
                    continue;
                }
                let node = &mut self.nodes[index];
                if node.wake_at() <= now.monotonic {
                    node.tick(now, &mut Seeded(self.millis)).unwrap();
                }
                node.settle(now).unwrap();
                for output in node.take_outputs() {
                    self.deliver(index, output, now);
                }
            }
        }
    }

    fn deliver(&mut self, from: usize, output: Output, now: Moment) {
        let is_cut = |to| self.isolated.is_some_and(|it| it == from || it == to) || self.stopped.contains_key(&to);
        let (to, result) = match output {
            Output::Committed(..) => return,
            Output::Send { id, to, request } => {
                self.sent[from] += 1;
                let Some(to) = self.ports.iter().position(|port| *port == to.port) else {
                    self.strangers.insert(to);
                    return self.nodes[from].on_response(id, Err(SendError::Lost), now).unwrap();
                };
                if is_cut(to) {
                    return self.nodes[from].on_response(id, Err(SendError::Lost), now).unwrap();
                }
                // In the server, the listener answers this without the node.
                if matches!(*request, Request::ApiVersions(_)) {
                    return self.nodes[from].on_response(id, Ok(api_versions()), now).unwrap();
                }
                let call = Call {
                    id: CallId(self.calls.len() as u64),
                    version: *request.versions().end(),
                    request: *request,
                };
                self.calls.push(Some((from, id)));
                (to, self.nodes[to].on_request(call, now, &mut Seeded(self.millis)))
            }
            Output::Respond { call, response } => {
                self.sent[from] += usize::from(response.is_some());
                let Some((to, id)) = self.calls[call.0 as usize] else {
                    return;
                };
                let outcome = response.filter(|_| !is_cut(to)).map(|it| *it).ok_or(SendError::Lost);
                (to, self.nodes[to].on_response(id, outcome, now))
            }
        };
        match result {
            Err(
                error @ (NodeError::OtherFounding { .. }
                | NodeError::Recovered
                | NodeError::Diverged(_)
                | NodeError::OtherHistory),
            ) => drop(self.stopped.insert(to, error)),
            result => result.unwrap(),
        }
    }

    fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(Node::is_active)
    }

    /// Frees the disk of a node that is behind, and expects it to catch up in a second of simulated time.
    fn assert_recovers(&mut self, index: usize) {
        let committed = self.nodes[self.leader().unwrap()].high_watermark();
        assert!(self.nodes[index].high_watermark() < committed);
        self.disks[index].set_capacity(None);
        self.run(1000);
        assert!(self.nodes[index].high_watermark() >= committed);
    }
}

#[test]
fn a_leader_with_a_full_disk_makes_way_stays_silent_and_returns() {
    let mut voters = Voters::found();
    voters.disks[0].set_capacity(Some(0));
    voters.run(1000);
    let (leader, sent) = (voters.leader(), voters.sent[0]);
    assert!(matches!(leader, Some(1 | 2)));
    voters.run(10_000);
    assert_eq!(voters.sent[0], sent);
    let reason = crate::waiting::Failures::default().explain(&voters.nodes[0]);
    assert!(reason.unwrap().contains("disk of the metadata log is full"));
    assert_eq!(voters.nodes[0].raft().leader(), voters.nodes[1].raft().leader());
    voters.assert_recovers(0);
    assert_eq!(voters.leader(), leader);
}

#[test]
fn a_vote_that_cannot_be_saved_elects_nobody() {
    let mut voters = Voters::found();
    voters.isolated = Some(0);
    voters.disks[2].set_capacity(Some(0));
    for _ in 0..1000 {
        voters.run(STEP_MS);
        assert!(
            voters.nodes[1..]
                .iter()
                .all(|it| it.raft().role() != raft::RoleName::Leader)
        );
    }
    assert!(voters.nodes[2].unsaved.as_ref().is_some_and(|it| it.voted.is_some()));
    voters.disks[2].set_capacity(None);
    voters.run(3000);
    assert!(voters.leader().is_some());
}

#[test]
fn a_truncation_or_a_snapshot_waits_for_space() {
    for needs_snapshot in [false, true] {
        let mut voters = Voters::found();
        voters.isolated = Some(0);
        voters.run(10_000);
        if needs_snapshot {
            // Retention starts the log at the second of two snapshots.
            for _ in 0..2 {
                let (leader, now) = (voters.leader().unwrap(), at(voters.millis));
                let leader = &mut voters.nodes[leader];
                leader.request_snapshot();
                let done = leader.begin_snapshot(now).unwrap().run();
                leader.snapshot_done(done, now).unwrap();
                voters.run(3000);
            }
        }
        let diverged = voters.nodes[0].log.end();
        let room = voters.disks[0].room(&directory()).unwrap();
        // Enough for `quorum-state` and the snapshot.
        voters.disks[0].set_capacity(Some(room.capacity_bytes - room.available_bytes + 8192));
        voters.isolated = None;
        voters.run(5000);
        assert_eq!((voters.nodes[0].log.end(), &voters.nodes[0].unsaved), (diverged, &None));
        voters.assert_recovers(0);
        assert_eq!(voters.nodes[0].log.start_offset() > Offset::ZERO, needs_snapshot);
    }
}

#[test]
fn a_gap_is_truncated_only_in_a_write_that_was_not_acknowledged() {
    // The gap's position is relative to the start of the write.
    for (is_synced, gap, starts) in [
        (false, 0, true),
        (false, 300, true),
        (false, -60, false),
        (true, 300, false),
    ] {
        let mut voters = Voters::found();
        voters.isolated = Some(2);
        voters.run(10_000);
        let (disk, now) = (voters.disks[2].clone(), at(voters.millis));
        let path = metadata_directory(&directory()).join("00000000000000000000.log");
        let segment = disk.open(&path, OpenMode::ReadWrite).unwrap();
        let position = segment.size_bytes().unwrap().checked_add_signed(gap).unwrap();
        let acknowledged = voters.nodes[2].log.end();
        let batches = voters.nodes[0].log.read(acknowledged.offset, 1 << 20).unwrap();
        voters.nodes[2]
            .log
            .append_fetched(&batches, acknowledged.epoch, now.wall)
            .unwrap();
        if is_synced {
            voters.nodes[2].settle(now).unwrap();
        }
        segment.write_all_at(&[IoSlice::new(&[0; 512])], position).unwrap();
        segment.sync().unwrap();
        disk.restart();
        let opened = open(&disk, voter_options(2), now);
        if !starts {
            assert!(matches!(
                opened,
                Err(NodeError::Log(crate::MetadataLogError::Damaged { .. }))
            ));
            continue;
        }
        voters.nodes[2] = opened.unwrap();
        assert!(voters.nodes[2].log.end() >= acknowledged);
        voters.isolated = None;
        voters.assert_recovers(2);
        disk.restart();
        open(&disk, voter_options(2), now).unwrap();
    }
}
