//! Share sessions: the partitions that each member fetches from this broker. Its locks end with its session or its connection.

use std::collections::BTreeMap;

use coordinator::PartitionId;
use model::{ErrorCode, Monotonic};
use network::RequestContext;
use protocol::Text;
use protocol::messages::share_fetch_request::ShareFetchRequest;
use protocol::share::{CLOSING_EPOCH, OPENING_EPOCH};
use security::{CallContext, Operation, Principal, Resource};

use super::{ShareQueues, lock};
use crate::node::Broker;

const PARTITIONS_PER_SESSION_MAX: usize = 20_000;
/// The partitions of all sessions.
const PARTITIONS_MAX: usize = 2_000_000;

/// The group, the member and its user. Member ids are no secret.
type SessionKey = (Text, Text, Principal);
pub(super) type Sessions = BTreeMap<SessionKey, Session>;
/// Each partition with the time at which it was added.
pub(crate) type SessionPartitions = BTreeMap<PartitionId, Monotonic>;

pub(super) struct Session {
    caller: CallContext,
    next_epoch: i32,
    connection: u64,
    partitions: SessionPartitions,
}

impl ShareQueues {
    /// Checks the request's epoch, and returns the partitions to fetch. Only a fetch adds its partitions to the session.
    pub(crate) fn continue_session(
        &self,
        broker: &Broker,
        context: &RequestContext,
        key: &SessionKey,
        request: &ShareFetchRequest,
        is_fetch: bool,
    ) -> Result<SessionPartitions, ErrorCode> {
        let (mut sessions, connection) = (lock(&self.sessions), context.connection);
        if request.share_session_epoch == OPENING_EPOCH {
            if !is_fetch {
                return Err(ErrorCode::InvalidShareSessionEpoch);
            }
            if !sessions.contains_key(key) && sessions.len() >= broker.settings().share_groups.sessions_max {
                return Err(ErrorCode::ShareSessionLimitReached);
            }
            let session = Session {
                caller: context.caller.clone(),
                next_epoch: OPENING_EPOCH,
                connection,
                partitions: SessionPartitions::new(),
            };
            sessions.insert(key.clone(), session);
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

    pub(crate) fn close_session(&self, broker: &Broker, key: &SessionKey, caller: &CallContext) {
        lock(&self.sessions).remove(key);
        self.release(broker, key, caller);
    }

    pub(crate) fn close_connection(&self, broker: &Broker, connection: u64) {
        let closed = Vec::from_iter(lock(&self.sessions).extract_if(.., |_, it| it.connection == connection));
        closed.iter().for_each(|it| self.release(broker, &it.0, &it.1.caller));
    }

    /// A release uses up a delivery, so it needs the same right as an acknowledgement.
    fn release(&self, broker: &Broker, (group_id, member_id, _): &SessionKey, caller: &CallContext) {
        let limits = super::queue::limits(&broker.group_options(group_id));
        for queue in self.of_group(group_id) {
            let topic = Resource::Topic(queue.partition.topic().as_str());
            if !broker.authorizer().allows(caller, Operation::Read, topic) {
                continue;
            }
            queue.change(|it| {
                it.limits = limits;
                it.release(|holder, _| holder == member_id);
            });
        }
    }
}
