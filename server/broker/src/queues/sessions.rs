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
        let now = broker.clock().monotonic();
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
        if session.partitions.len() > PARTITIONS_PER_SESSION_MAX {
            sessions.remove(key);
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        Ok(session.partitions.clone())
    }

    pub(crate) fn close_session(&self, key: &(Text, Text)) {
        lock(&self.sessions).remove(key);
        self.release(key);
    }

    pub(crate) fn close_connection(&self, connection: u64) {
        let closed = Vec::from_iter(lock(&self.sessions).extract_if(.., |_, it| it.connection == connection));
        closed.iter().for_each(|it| self.release(&it.0));
    }

    fn release(&self, (group_id, member_id): &(Text, Text)) {
        for queue in self.of_group(group_id) {
            queue.change(|it| it.release(|holder, _| holder == member_id));
        }
    }
}
