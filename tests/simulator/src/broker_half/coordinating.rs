//! The group coordinator, which moves with the leader of its partition, and a consumer that commits rising offsets.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use bytes::Bytes;
use coordinator::group::GroupConfig;
use coordinator::{Call, Effect, GroupShard, Loader, Log, Now, Runner, Shard, Token, TopicLookup};
use model::{ErrorCode, Offset, Timestamp, Uuid};
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestTopic};
use protocol::messages::offset_fetch_response::OffsetFetchResponsePartition;
use protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::{Request, Response};
use replication::{Marker, Produced};
use storage::Origin;

use super::transacting::Handled;
use super::{BrokerHalf, Hosted, Step};
use crate::batches::for_each_batch;
use crate::scenario::{GROUPS_PARTITION, TOPIC};
use crate::surroundings::Surroundings;
use crate::transactions::IDS;
use crate::transactions::messages::{Ticket, Write, answer_of};

const GROUP: &str = "readers";

/// The tokens of transactions start here. Those below are the consumer's offsets.
const TRANSACTION_TOKENS: u64 = 1 << 32;

pub(super) struct Coordinator {
    runner: Runner<GroupShard>,
    high_watermark: Offset,
    callers: BTreeMap<Token, Ticket>,
}

pub(super) struct OneTopic;

impl TopicLookup for OneTopic {
    fn id(&self, _: &str) -> Option<Uuid> {
        Some(Uuid::from_bytes([1; 16]))
    }

    fn partitions(&self, _: &str) -> i32 {
        i32::MAX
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
        self.check_in_sync()?;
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
        if let Some(coordinator) = &mut self.coordinator {
            if std::mem::replace(&mut coordinator.high_watermark, high_watermark) == high_watermark {
                return Ok(());
            }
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
            self.coordinator = Some(Coordinator {
                runner: loader.finish(),
                high_watermark,
                callers: BTreeMap::new(),
            });
            self.input(around, GroupShard::loaded)?;
            let offset = self.fetch_offset(GROUP, false, around)?.committed_offset.max(0);
            if !around.checkers.complete_leader.has_lost_records {
                around.checkers.group_offset.on_loaded(offset, epoch);
            }
        } else {
            return Ok(());
        }
        match self.scenario.transacts {
            true => self.check_transactional_offset(high_watermark, around),
            false => Ok(()),
        }
    }

    /// Writes an offset whose metadata is the number of its transaction. The transaction is verified.
    pub(super) fn commit_in_transaction(
        &mut self,
        ticket: Ticket,
        write: &Write,
        offset: Offset,
        transaction: usize,
        around: &mut Surroundings,
    ) -> Handled {
        let coordinator = self.coordinator.as_mut().ok_or(ErrorCode::NotCoordinator)?;
        let token = Token(TRANSACTION_TOKENS + around.network.next_number());
        coordinator.callers.insert(token, ticket);
        let request = TxnOffsetCommitRequest {
            transactional_id: write.id.into(),
            group_id: write.id.into(),
            producer_id: write.producer.id.get(),
            producer_epoch: write.producer.epoch.get(),
            topics: vec![TxnOffsetCommitRequestTopic {
                name: TOPIC.into(),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset: offset.get(),
                    committed_metadata: Some(transaction.to_string().into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let connection = write.connection.map_or(0, |it| it.number);
        self.call(around, token, &request.into(), connection)
            .expect("the write is one batch");
        Ok(None)
    }

    pub(super) fn note_marker(&mut self, marker: &Marker, end: Offset, around: &mut Surroundings) {
        let noted = self.input(around, |shard, _, _| {
            shard.marker_appended(marker.producer_id, marker.commits, end)
        });
        noted.expect("nothing is written");
    }

    fn check_transactional_offset(&mut self, high_watermark: Offset, around: &mut Surroundings) -> Step {
        let (id, require_stable) = (around.world.random.pick(&IDS), around.world.random.percent(50));
        let fetched = self.fetch_offset(id, require_stable, around)?;
        if fetched.error_code != ErrorCode::UnstableOffsetCommit.code() {
            let transaction = fetched.metadata.and_then(|it| it.parse().ok());
            let is_current = high_watermark == around.checkers.records(GROUPS_PARTITION).end;
            around
                .checkers
                .on_offset_fetched(id, transaction, require_stable && is_current);
        }
        Ok(())
    }

    fn fetch_offset(
        &mut self,
        group: &'static str,
        require_stable: bool,
        around: &mut Surroundings,
    ) -> anyhow::Result<OffsetFetchResponsePartition> {
        let request = OffsetFetchRequest {
            group_id: group.into(),
            topics: Some(vec![OffsetFetchRequestTopic {
                name: TOPIC.into(),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            require_stable,
            ..Default::default()
        };
        let Some((_, Response::OffsetFetch(mut response))) = self.call(around, Token(0), &request.into(), 0)?.pop()
        else {
            panic!("OffsetFetch was not answered");
        };
        Ok(response.topics.remove(0).partitions.remove(0))
    }

    /// Commits the next offset.
    pub(super) fn commit_offset(&mut self, around: &mut Surroundings) -> Step {
        if self.coordinator.is_none() || self.led(GROUPS_PARTITION).and_then(|it| it.check_in_sync()).is_err() {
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
        let answered = self.call(around, Token(committed_offset as u64), &request.into(), 0)?;
        anyhow::ensure!(answered.is_empty(), "a commit was not written: {answered:?}");
        Ok(())
    }

    fn call(
        &mut self,
        around: &mut Surroundings,
        token: Token,
        request: &Request,
        connection: u64,
    ) -> anyhow::Result<Vec<(Token, Response)>> {
        let call = Call {
            request,
            version: if matches!(request, Request::TxnOffsetCommit(_)) {
                3
            } else {
                7
            },
            client_id: "",
            client_address: Ipv4Addr::LOCALHOST.into(),
            connection,
            new_producer_id: None,
            may_describe: &|_| true,
            heartbeat: None,
            entropy: [0; 16],
            topics: &OneTopic,
        };
        self.input(around, |shard, now, effects| shard.handle(token, call, now, effects))
    }

    fn input(
        &mut self,
        around: &mut Surroundings,
        input: impl FnOnce(&mut GroupShard, Now, &mut Vec<Effect>),
    ) -> anyhow::Result<Vec<(Token, Response)>> {
        let now = around.world.clocks();
        let (hosted, mut responses) = (
            self.hosted.iter_mut().find(|(key, _)| key.1 == GROUPS_PARTITION),
            Vec::new(),
        );
        if let (Some(Coordinator { runner, callers, .. }), Some((_, log))) = (&mut self.coordinator, hosted) {
            let respond = |token, response| match callers.remove(&token) {
                Some(ticket) => around.answer(self.process.node, ticket, answer_of(&response)),
                None => responses.push((token, response)),
            };
            runner.step(log, now, |shard, effects| input(shard, now, effects), respond)?;
        }
        Ok(responses)
    }
}
