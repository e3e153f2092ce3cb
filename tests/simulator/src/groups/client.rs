//! A member of a consumer group or a share group. It takes new partitions at once, and gives up old ones slowly.

use std::collections::BTreeSet;

use coordinator::{PartitionId, Token};
use model::{ErrorCode, Monotonic};
use protocol::messages::consumer_group_heartbeat_request::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use protocol::messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest;
use protocol::{Request, Response, Text};

use super::classic_client::Phase;
use super::hosted::SESSION_TIMEOUT;

pub(super) const CONSUMER_GROUP: &str = "consumers";
pub(super) const SHARE_GROUP: &str = "workers";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Protocol {
    #[default]
    Consumer,
    Classic,
    Share,
}

#[derive(Default)]
pub(super) struct Client {
    pub(super) protocol: Protocol,
    pub(super) id: Text,
    pub(super) instance_id: Option<Text>,
    /// The letters of its topics.
    pub(super) topics: &'static str,
    pub(super) uses_pattern: bool,
    pub(super) epoch: i32,
    pub(super) phase: Phase,
    pub(super) assignment: BTreeSet<PartitionId>,
    pub(super) owned: BTreeSet<PartitionId>,
    /// What it has last told the coordinator that it owns. `None` if it must tell it again.
    pub(super) reported: Option<BTreeSet<PartitionId>>,
    /// The last request has been answered, so the next can leave out what is the same.
    pub(super) is_known: bool,
    /// No timeout of the coordinator can end before this. Afterwards, the member must assume that it has been removed.
    pub(super) safe_until: Option<Monotonic>,
    pub(super) connection: u64,
    /// Its request, and when it was sent.
    pub(super) awaited: Option<(Token, Monotonic)>,
    pub(super) acts_at: Monotonic,
}

impl Client {
    pub(super) fn topic_names(&self) -> Vec<Text> {
        self.topics.chars().map(|it| it.to_string().into()).collect()
    }

    pub(super) fn request(&mut self) -> Request {
        let (is_full, member_id, member_epoch) = (
            !std::mem::replace(&mut self.is_known, true),
            self.id.clone(),
            self.epoch,
        );
        let names = is_full.then(|| self.topic_names());
        let reports = self.reported.replace(self.owned.clone()).as_ref() != Some(&self.owned) || is_full;
        let owned = self.owned.iter().map(|it| TopicPartitions {
            topic_id: it.0,
            partitions: vec![it.1],
            ..Default::default()
        });
        match self.protocol {
            Protocol::Classic => self.classic_request(),
            Protocol::Share => Request::from(ShareGroupHeartbeatRequest {
                group_id: SHARE_GROUP.into(),
                member_id,
                member_epoch,
                subscribed_topic_names: names,
                ..Default::default()
            }),
            Protocol::Consumer => Request::from(ConsumerGroupHeartbeatRequest {
                group_id: CONSUMER_GROUP.into(),
                member_id,
                member_epoch,
                instance_id: self.instance_id.clone(),
                rebalance_timeout_ms: if is_full {
                    SESSION_TIMEOUT.as_millis() as i32
                } else {
                    -1
                },
                subscribed_topic_names: names.filter(|_| !self.uses_pattern),
                subscribed_topic_regex: (is_full && self.uses_pattern).then(|| self.topics.into()),
                topic_partitions: reports.then(|| owned.collect()),
                ..Default::default()
            }),
        }
    }

    pub(super) fn on_heartbeat(&mut self, response: Response, sent_at: Monotonic) {
        macro_rules! parts {
            ($it:ident) => {{
                let rows = $it.assignment.map(|it| it.topic_partitions);
                let all = rows.map(|rows| {
                    rows.iter()
                        .flat_map(|row| row.partitions.iter().map(|it| (row.topic_id, *it)))
                        .collect()
                });
                ($it.error_code, $it.member_epoch, all)
            }};
        }
        let (code, epoch, assignment): (_, _, Option<BTreeSet<_>>) = match response {
            Response::ConsumerGroupHeartbeat(it) => parts!(it),
            Response::ShareGroupHeartbeat(it) => parts!(it),
            other => panic!("{other:?} answers no heartbeat"),
        };
        match ErrorCode::from_code(code) {
            Some(ErrorCode::None) => {}
            Some(
                ErrorCode::UnknownMemberId
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::FencedInstanceId
                | ErrorCode::GroupIdNotFound,
            ) => return self.lose(),
            Some(ErrorCode::CoordinatorNotAvailable | ErrorCode::UnreleasedInstanceId) => return self.is_known = false,
            other => panic!("a valid heartbeat fails with {other:?}"),
        }
        self.enter(epoch);
        if self
            .reported
            .as_ref()
            .is_some_and(|it| it.is_subset(assignment.as_ref().unwrap_or(&self.assignment)))
        {
            self.safe_until = Some(sent_at.plus(SESSION_TIMEOUT));
        }
        if let Some(assignment) = assignment {
            self.owned.extend(&assignment);
            (self.assignment, self.reported) = (assignment, None);
        }
    }

    pub(super) fn enter(&mut self, epoch: i32) {
        assert!(
            epoch >= self.epoch,
            "the epoch of member {} goes back from {} to {epoch}",
            self.id,
            self.epoch
        );
        self.epoch = epoch;
    }

    /// Gives up everything, and joins again on a new connection.
    pub(super) fn lose(&mut self) {
        (self.epoch, self.phase, self.safe_until, self.is_known, self.awaited) = Default::default();
        (self.assignment, self.owned) = Default::default();
        self.connection += 1;
    }
}
