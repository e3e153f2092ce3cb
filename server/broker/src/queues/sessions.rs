//! Share sessions: the partitions that each member fetches from this broker. Its locks end with its session or its connection.

use std::collections::BTreeMap;

use coordinator::PartitionId;
use model::{ErrorCode, Monotonic};
use protocol::Text;
use protocol::messages::share_fetch_request::ShareFetchRequest;
use protocol::share::{CLOSING_EPOCH, OPENING_EPOCH};

use super::{ShareQueues, lock};
use crate::node::Broker;

const PARTITIONS_PER_SESSION_MAX: usize = 20_000;
/// The partitions of all sessions.
const PARTITIONS_MAX: usize = 2_000_000;

/// By group and member.
pub(super) type Sessions = BTreeMap<(Text, Text), Session>;
/// Each partition with the time at which it was added.
pub(crate) type SessionPartitions = BTreeMap<PartitionId, Monotonic>;

#[derive(Default)]
pub(super) struct Session {
    next_epoch: i32,
    connection: u64,
    partitions: SessionPartitions,
}

impl ShareQueues {
    /// Checks the request's epoch, and returns the partitions to fetch. Only a fetch adds its partitions to the session.
    pub(crate) fn continue_session(
        &self,
        broker: &Broker,
        connection: u64,
        key: &(Text, Text),
        request: &ShareFetchRequest,
        is_fetch: bool,
    ) -> Result<SessionPartitions, ErrorCode> {
        let mut sessions = lock(&self.sessions);
        if request.share_session_epoch == OPENING_EPOCH {
            if !is_fetch {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            if !sessions.contains_key(key) && sessions.len() >= broker.settings().share_groups.sessions_max {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
            sessions.insert(key.clone(), Session::default());
        }
        let session = sessions.get_mut(key).ok_or(ErrorCode::ShareSessionNotFound)?;
        match request.share_session_epoch {
            CLOSING_EPOCH => return Ok(SessionPartitions::new()),
            epoch if epoch != session.next_epoch => return Err(ErrorCode::InvalidShareSessionEpoch),
            epoch => (session.next_epoch, session.connection) = (epoch.checked_add(1).unwrap_or(1), connection),
        }
        if !is_fetch {
            return Ok(SessionPartitions::new());
        }
        let (now, before) = (broker.clock().monotonic(), session.partitions.len());
        for topic in &request.topics {
            for it in &topic.partitions {
                session
                    .partitions
                    .entry((topic.topic_id, it.partition_index))
                    .or_insert(now);
            }
        }
        for topic in &request.forgotten_topics_data {
            for index in &topic.partitions {
                session.partitions.remove(&(topic.topic_id, *index));
            }
        }
        let partitions = session.partitions.clone();
        let total = || sessions.values().map(|it| it.partitions.len()).sum::<usize>();
        if partitions.len() > PARTITIONS_PER_SESSION_MAX || (partitions.len() > before && total() > PARTITIONS_MAX) {
            sessions.remove(key);
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        Ok(partitions)
    }

    pub(crate) fn close_session(&self, broker: &Broker, key: &(Text, Text)) {
        lock(&self.sessions).remove(key);
        self.release(broker, key);
    }

    pub(crate) fn close_connection(&self, broker: &Broker, connection: u64) {
        let closed = Vec::from_iter(lock(&self.sessions).extract_if(.., |_, it| it.connection == connection));
        closed.iter().for_each(|it| self.release(broker, &it.0));
    }

    fn release(&self, broker: &Broker, (group_id, member_id): &(Text, Text)) {
        let limits = super::queue::limits(&broker.group_options(group_id));
        for queue in self.of_group(group_id) {
            queue.change(|it| {
                it.limits = limits;
                it.release(|holder, _| holder == member_id);
            });
        }
    }
}
