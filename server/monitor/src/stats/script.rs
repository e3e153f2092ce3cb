//! Feeds the statistics with samples that a test describes.

#![allow(clippy::unwrap_used, reason = "only tests compile this module")]

use client::Node;
use client::admin::{
    BrokerState, GroupDescription, GroupKind, GroupMemberDescription, GroupSample, LogDirectory, PartitionState,
    ReplicaLog,
};
use model::{BrokerId, GroupId, Offset, PartitionIndex, TopicName, TopicPartition, Uuid};

use super::faults::Fault;
use super::groups::GroupFigures;
use super::meter::DAY_MS;
use super::series::{COARSE, Series};
use super::*;

pub const START: i64 = 20_000 * DAY_MS - 1;
pub const STEP_MS: i64 = 10_000;
pub const BROKER: BrokerId = BrokerId::new(1);

/// One broker, on which group `g` reads topic `t`.
#[derive(Default)]
pub struct Script {
    pub stats: Stats,
    pub elapsed_ms: i64,
    pub topic_id: Uuid,
    pub start: i64,
    pub end: i64,
    pub committed: i64,
    pub members: usize,
    pub free_bytes: u64,
    pub is_down: bool,
}

pub fn partition() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex::new(0),
    }
}

impl Script {
    pub fn new() -> Self {
        let mut script = Script {
            members: 3,
            free_bytes: 100_000_000_000,
            ..Script::default()
        };
        script.observe(&script.sample());
        script
    }

    /// Writes and reads so many records a second.
    pub fn run(&mut self, length_ms: i64, written: i64, read: i64) {
        for _ in 0..length_ms / STEP_MS {
            self.elapsed_ms += STEP_MS;
            self.end += written * STEP_MS / 1000;
            self.committed += read * STEP_MS / 1000;
            self.observe(&self.sample());
        }
    }

    pub fn observe(&mut self, sample: &ClusterSample) {
        let clock = Monotonic::from_millis(self.elapsed_ms as u64);
        self.stats.observe(sample, Some(&[]), START + self.elapsed_ms, clock);
    }

    pub fn restart(&mut self) {
        self.stats = serde_json::from_slice(&serde_json::to_vec(&self.stats).unwrap()).unwrap();
    }

    pub fn sample(&self) -> ClusterSample {
        let mut sample = ClusterSample::default();
        let disk = LogDirectory {
            path: "/data".into(),
            offline: false,
            total_bytes: Some(1 << 40),
            usable_bytes: Some(self.free_bytes),
        };
        let node = Node {
            id: BROKER,
            host: "h".into(),
            port: 1,
            rack: None,
        };
        sample.state.brokers.insert(
            BROKER,
            BrokerState {
                node,
                fenced: false,
                directories: (!self.is_down).then(|| vec![disk]),
            },
        );
        sample.state.topic_ids.insert(partition().topic, self.topic_id);
        let mut state = PartitionState {
            leader: Some(BROKER),
            ..PartitionState::default()
        };
        if !self.is_down {
            state.logs.insert(
                BROKER,
                ReplicaLog {
                    size_bytes: 5_000_000,
                    lag: 0,
                },
            );
            sample.starts.insert(partition(), Offset::new(self.start));
            sample.ends.insert(partition(), Offset::new(self.end));
            sample.groups.extend([self.group_sample("g")]);
            sample.has_all_groups = true;
        }
        sample.state.partitions.insert(partition(), state);
        sample
    }

    pub fn group_sample(&self, name: &str) -> (GroupId, GroupSample) {
        let id = GroupId::new(name).unwrap();
        let members = (0..self.members).map(|number| GroupMemberDescription {
            id: number.to_string(),
            instance_id: None,
            client_id: String::new(),
            client_host: String::new(),
            assignment: [].into(),
        });
        let description = GroupDescription {
            id: id.clone(),
            kind: GroupKind::Classic,
            state: "Stable".into(),
            protocol_type: String::new(),
            assignor: String::new(),
            coordinator: None,
            members: members.collect(),
        };
        (
            id,
            GroupSample {
                description,
                committed: vec![(
                    partition(),
                    client::admin::Commit {
                        offset: Offset::new(self.committed),
                        epoch: None,
                    },
                )],
            },
        )
    }

    pub fn topic(&self) -> &topics::Topic {
        &self.stats.topics.by_name["t"]
    }

    pub fn group(&mut self) -> &mut GroupFigures {
        &mut self.stats.groups.by_name.get_mut("g").unwrap().current
    }

    pub fn fault(&self, code: &str) -> Option<Fault> {
        let faults = self.stats.faults.with_groups(&self.stats.groups, self.stats.sampled_at);
        faults.into_iter().find(|it| it.code == code)
    }

    /// One word for each step since the first known one.
    pub fn shown(&self, series: &Series) -> String {
        let points = series
            .points(self.stats.axis(COARSE, HistoryRange::TenMinutes, HistoryRange::Day))
            .0;
        let words = points
            .into_iter()
            .skip_while(Option::is_none)
            .map(|it| it.map_or("-".to_owned(), |it| it.to_string()));
        words.collect::<Vec<_>>().join(" ")
    }
}
