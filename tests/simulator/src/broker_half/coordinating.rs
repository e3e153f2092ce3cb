//! The group coordinator, which moves with the leader of its partition, and a consumer that commits rising offsets.

use std::net::Ipv4Addr;

use bytes::Bytes;
use coordinator::group::{GroupCall, GroupConfig, GroupRequest, GroupResponse, TopicLookup};
use coordinator::{Effect, GroupShard, Now, Record, Shard, Token};
use model::record_batch::{BatchBuilder, BatchOptions, DecompressionLimit, RecordReader};
use model::{Offset, Uuid};
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_fetch_request::OffsetFetchRequest;
use replication::{Produced, Replica};
use storage::{Origin, SimDisk};

use super::{BrokerHalf, Step};
use crate::batches::for_each_batch;
use crate::scenario::{GROUPS_PARTITION, TOPIC};
use crate::surroundings::Surroundings;
use crate::world::World;

const GROUP: &str = "readers";

pub(super) struct Coordinator {
    shard: GroupShard,
}

struct OneTopic;

impl TopicLookup for OneTopic {
    fn id(&self, _: &str) -> Option<Uuid> {
        Some(Uuid::from_bytes([1; 16]))
    }

    fn has_partition(&self, _: &str, _: i32) -> bool {
        true
    }

    fn name(&self, _: Uuid) -> Option<String> {
        Some(TOPIC.to_owned())
    }
}

impl BrokerHalf {
    /// Loads or drops the coordinator, and answers the commits that the high watermark has passed.
    pub(super) fn coordinate(&mut self, around: &mut Surroundings) -> Step {
        let led = self
            .hosted
            .iter()
            .find(|(key, it)| key.1 == GROUPS_PARTITION && it.replica.is_leader());
        let Some(replica) = led.map(|(_, hosted)| &hosted.replica) else {
            self.coordinator = None;
            return Ok(());
        };
        if let Some(coordinator) = &mut self.coordinator {
            let mut effects = Vec::new();
            coordinator
                .shard
                .committed(replica.high_watermark(), now(&around.world), &mut effects);
            for effect in effects {
                if let Effect::Respond {
                    token,
                    response: GroupResponse::OffsetCommit(response),
                } = effect
                {
                    assert_eq!(response.topics[0].partitions[0].error_code, 0);
                    around
                        .checkers
                        .group_offset
                        .on_acknowledged(token.0 as i64, replica.state().leader_epoch);
                }
            }
        } else if replica.latest_offset().is_ok() {
            let mut coordinator = Coordinator::load(replica, &around.world)?;
            if !around.checkers.complete_leader.has_lost_records {
                around
                    .checkers
                    .group_offset
                    .on_loaded(coordinator.offset(&around.world), replica.state().leader_epoch);
            }
            self.coordinator = Some(coordinator);
        }
        Ok(())
    }

    /// Commits the next offset.
    pub(super) fn commit_offset(&mut self, around: &mut Surroundings) -> Step {
        let hosted = self.hosted.iter_mut().find(|(key, _)| key.1 == GROUPS_PARTITION);
        let (Some(coordinator), Some((_, hosted))) = (&mut self.coordinator, hosted) else {
            return Ok(());
        };
        let (committed_offset, wall) = (around.workload.next_group_offset(), around.world.moment().wall);
        let partitions = vec![OffsetCommitRequestPartition {
            committed_offset,
            ..Default::default()
        }];
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            topics: vec![OffsetCommitRequestTopic {
                name: TOPIC.into(),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };
        for effect in coordinator.call(Token(committed_offset as u64), &request.into(), &around.world) {
            let Effect::Append { write, records } = effect else {
                panic!("a commit was answered before it was written: {effect:?}");
            };
            let mut batch = BatchBuilder::new(BatchOptions::default());
            for record in &records {
                batch.append(wall, Some(&record.key), record.value.as_deref(), &[])?;
            }
            let batch = batch.build()?;
            let produced = Produced {
                batch: batch[..].into(),
                wait: false,
            };
            let outcomes = hosted
                .replica
                .append_all(&[produced], Origin::Coordinator, wall, &mut hosted.effects);
            let (appended, _) = outcomes.map_err(anyhow::Error::msg)?.remove(0)?;
            coordinator.shard.appended(write, appended.last_offset.plus(1));
        }
        Ok(())
    }
}

impl Coordinator {
    fn load(replica: &Replica<SimDisk>, world: &World) -> anyhow::Result<Self> {
        let mut shard = GroupShard::new(GroupConfig::default());
        for_each_batch(replica.log(), Offset::ZERO..replica.high_watermark(), |batch| {
            let mut records = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
            while let Some(record) = records.next_record()? {
                shard.replay(&Record {
                    key: Bytes::copy_from_slice(record.key.unwrap_or_default()),
                    value: record.value.map(Bytes::copy_from_slice),
                })?;
            }
            Ok(())
        })?;
        shard.loaded(now(world), &mut Vec::new());
        Ok(Coordinator { shard })
    }

    fn offset(&mut self, world: &World) -> i64 {
        let request = OffsetFetchRequest {
            group_id: GROUP.into(),
            topics: None,
            ..Default::default()
        };
        match self.call(Token(0), &request.into(), world).pop() {
            Some(Effect::Respond {
                response: GroupResponse::OffsetFetch(response),
                ..
            }) => response
                .topics
                .first()
                .map_or(0, |topic| topic.partitions[0].committed_offset),
            other => panic!("OffsetFetch was not answered: {other:?}"),
        }
    }

    fn call(&mut self, token: Token, request: &GroupRequest, world: &World) -> Vec<Effect<GroupResponse>> {
        let call = GroupCall {
            request,
            version: 7,
            client_id: "",
            client_address: Ipv4Addr::LOCALHOST.into(),
            entropy: [0; 16],
            topics: &OneTopic,
        };
        let mut effects = Vec::new();
        self.shard.handle(token, call, now(world), &mut effects);
        effects
    }
}

fn now(world: &World) -> Now {
    Now {
        wall: world.moment().wall,
        monotonic: world.now,
    }
}
