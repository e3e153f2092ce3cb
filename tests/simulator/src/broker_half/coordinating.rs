//! The group coordinator, which moves with the leader of its partition, and a consumer that commits rising offsets.

use std::net::Ipv4Addr;

use bytes::Bytes;
use coordinator::group::GroupConfig;
use coordinator::{Call, Effect, GroupShard, Loader, Log, Now, Runner, Shard, Token, TopicLookup};
use model::{ErrorCode, Offset, Timestamp, Uuid};
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_fetch_request::OffsetFetchRequest;
use protocol::{Request, Response};
use replication::Produced;
use storage::Origin;

use super::{BrokerHalf, Hosted, Step};
use crate::batches::for_each_batch;
use crate::scenario::{GROUPS_PARTITION, TOPIC};
use crate::surroundings::Surroundings;

const GROUP: &str = "readers";

pub(super) type Coordinator = Runner<GroupShard>;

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

impl Log for Hosted {
    fn batch_bytes_max(&self) -> usize {
        usize::MAX
    }

    fn append(&mut self, batch: &Bytes, now: Timestamp) -> Result<Offset, ErrorCode> {
        let produced = Produced {
            batch: batch[..].into(),
            wait: false,
        };
        let mut outcomes = self
            .replica
            .append_all(&[produced], Origin::Coordinator, now, &mut self.effects)?;
        let (appended, _) = outcomes.remove(0).map_err(|_| ErrorCode::KafkaStorageError)?;
        Ok(appended.last_offset.plus(1))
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
        let (high_watermark, epoch) = (replica.high_watermark(), replica.state().leader_epoch);
        if self.coordinator.is_some() {
            for (token, response) in self.input(around, |shard, now, effects| {
                shard.committed(high_watermark, now, effects)
            })? {
                assert!(matches!(response, Response::OffsetCommit(it) if it.topics[0].partitions[0].error_code == 0));
                around.checkers.group_offset.on_acknowledged(token.0 as i64, epoch);
            }
        } else if replica.latest_offset().is_ok() {
            let mut loader = Loader::new(GroupShard::new(GroupConfig::default()));
            for_each_batch(replica.log(), Offset::ZERO..high_watermark, |batch| {
                Ok(loader.replay(batch)?)
            })?;
            self.coordinator = Some(loader.finish());
            self.input(around, GroupShard::loaded)?;
            let request = OffsetFetchRequest {
                group_id: GROUP.into(),
                topics: None,
                ..Default::default()
            };
            let Some((_, Response::OffsetFetch(response))) = self.call(around, Token(0), &request.into())?.pop() else {
                panic!("OffsetFetch was not answered");
            };
            let offset = response
                .topics
                .first()
                .map_or(0, |topic| topic.partitions[0].committed_offset);
            if !around.checkers.complete_leader.has_lost_records {
                around.checkers.group_offset.on_loaded(offset, epoch);
            }
        }
        Ok(())
    }

    /// Commits the next offset.
    pub(super) fn commit_offset(&mut self, around: &mut Surroundings) -> Step {
        if self.coordinator.is_none() {
            return Ok(());
        }
        let committed_offset = around.workload.next_group_offset();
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
        let answered = self.call(around, Token(committed_offset as u64), &request.into())?;
        anyhow::ensure!(answered.is_empty(), "a commit was not written: {answered:?}");
        Ok(())
    }

    fn call(
        &mut self,
        around: &Surroundings,
        token: Token,
        request: &Request,
    ) -> anyhow::Result<Vec<(Token, Response)>> {
        let call = Call {
            request,
            version: 7,
            client_id: "",
            client_address: Ipv4Addr::LOCALHOST.into(),
            connection: 0,
            new_producer_id: None,
            entropy: [0; 16],
            topics: &OneTopic,
        };
        self.input(around, |shard, now, effects| shard.handle(token, call, now, effects))
    }

    fn input(
        &mut self,
        around: &Surroundings,
        input: impl FnOnce(&mut GroupShard, Now, &mut Vec<Effect>),
    ) -> anyhow::Result<Vec<(Token, Response)>> {
        let now = Now {
            wall: around.world.moment().wall,
            monotonic: around.world.now,
        };
        let (hosted, mut responses) = (
            self.hosted.iter_mut().find(|(key, _)| key.1 == GROUPS_PARTITION),
            Vec::new(),
        );
        if let (Some(runner), Some((_, log))) = (&mut self.coordinator, hosted) {
            let respond = |token, response| responses.push((token, response));
            runner.step(log, now, |shard, effects| input(shard, now, effects), respond)?;
        }
        Ok(responses)
    }
}
