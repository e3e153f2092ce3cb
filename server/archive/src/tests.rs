//! Tests of the procedures on a store in memory. The simulator covers their interleavings.

mod formats;
mod leader;
mod memory;
mod owners;
mod points;
mod sweeps;
mod uploads;

use std::collections::BTreeSet;
use std::time::Duration;

use model::{BrokerId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicName, Uuid};

use crate::archived_log::PieceFile;
use crate::messages::{Ask, Led, Reply, Report};
use crate::*;
use leader::{Leader, restored, values};
use memory::{Fault, Memory, begin, finish};

const START: Timestamp = Timestamp::from_millis(1_800_000_000_000);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const KEY: PartitionKey = (Uuid::from_bytes([7; 16]), PartitionIndex::new(0));
const BROKER: BrokerId = BrokerId::new(1);
const METADATA_OFFSET: Offset = Offset::new(40);

fn topic() -> TopicName {
    TopicName::new("orders").unwrap()
}

/// A cluster whose only broker has uploaded its only partition already.
struct OneBroker<'a> {
    host: &'a Memory,
    log: ArchivedLog,
    /// What the metadata says. The broker leads in epoch 0.
    leadership: Leadership,
    problem: Option<String>,
    committed_metadata: Option<Offset>,
}

impl<'a> OneBroker<'a> {
    fn new(host: &'a Memory, log: &ArchivedLog) -> Self {
        OneBroker {
            host,
            log: log.clone(),
            leadership: Leadership {
                topic: topic(),
                leader: Some(BROKER),
                leader_epoch: LeaderEpoch::new(0),
            },
            problem: None,
            committed_metadata: Some(METADATA_OFFSET),
        }
    }
}

impl Cluster for OneBroker<'_> {
    async fn ask(&self, _: &[BrokerId], ask: Ask) -> Vec<Option<Reply>> {
        let reply = match ask {
            Ask::Prepare | Ask::Hold(_) => Reply::Ready,
            Ask::Release(_) => Reply::Released(Report {
                metadata_offset: METADATA_OFFSET,
                led: vec![Led {
                    topic_id: KEY.0,
                    partition: KEY.1,
                    leader_epoch: LeaderEpoch::new(0),
                    problem: self.problem.clone(),
                }],
            }),
            Ask::Upload { point, .. } => {
                let logs = Vec::from_iter(self.problem.is_none().then(|| self.log.clone()));
                let part = write_part(self.host, point, "broker-1".to_owned(), &logs).await;
                Reply::Uploaded {
                    part: part.unwrap(),
                    failed: Vec::new(),
                }
            }
        };
        vec![Some(reply)]
    }

    async fn committed_metadata(&self) -> Option<Offset> {
        self.committed_metadata
    }

    async fn metadata(&self, offset: Offset) -> Option<Metadata> {
        (offset <= METADATA_OFFSET).then(|| Metadata {
            offset: METADATA_OFFSET,
            brokers: vec![BROKER],
            partitions: [(KEY, self.leadership.clone())].into(),
            encode: Box::new(|| Ok("snapshot".into())),
        })
    }
}

fn point_of(host: &Memory, log: &ArchivedLog) -> Point {
    finish(take_point(host, &OneBroker::new(host, log), Attempt::default())).unwrap()
}

/// A point without objects, at a time after [`START`].
fn point_at(after: Duration, is_partial: bool) -> Point {
    let gap = Gap {
        topic: topic(),
        partition: KEY.1,
        reason: "it has no leader".to_owned(),
    };
    Point {
        id: PointId::new(time_at(after), 0x5c1e_09af << 32),
        cluster_id: "cluster".to_owned(),
        topics: 1,
        partitions: 1,
        metadata: Part {
            file: "metadata.checkpoint".to_owned(),
            checksum: 11,
            log_bytes: 0,
        },
        parts: Vec::new(),
        gaps: Vec::from_iter(is_partial.then_some(gap)),
    }
}

fn time_at(after: Duration) -> Timestamp {
    Timestamp::from_millis(START.millis() + after.as_millis() as i64)
}

/// Runs a pass of the sweep, which must be due.
fn sweep(sweeper: &mut Sweeper, host: &Memory) -> Swept {
    let topics = BTreeSet::from([KEY.0]);
    finish(sweeper.sweep(host, (METADATA_OFFSET, &topics)))
        .unwrap()
        .unwrap()
}

/// Runs as many passes as an object without a name needs to go. Returns how many objects each has deleted.
fn sweep_thrice(host: &Memory) -> [usize; 3] {
    let mut sweeper = Sweeper::default();
    [(); 3].map(|()| {
        host.advance(HOUR);
        sweep(&mut sweeper, host).deleted_objects
    })
}

fn listed(host: &Memory) -> ArchivedLog {
    let (manifest, _) = finish(manifest::read(host, KEY)).unwrap().unwrap();
    manifest.unwrap().log
}

fn records_name(piece: &Piece) -> String {
    piece.name(KEY, PieceFile::Records)
}

fn bounds(log: &ArchivedLog) -> Vec<(i64, i64)> {
    let bounds = log.pieces.iter().map(|piece| (piece.base.get(), piece.end.get()));
    bounds.collect()
}
