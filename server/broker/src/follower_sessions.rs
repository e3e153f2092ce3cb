//! The fetch sessions of this broker's followers. A request takes its session out and puts it back with the response.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use model::{BrokerId, ErrorCode, Monotonic};
use protocol::messages::fetch_request::FetchRequest;
use replication::FetchSession;

use crate::partitions::PartitionQueue;
use crate::throttles::SharedThrottle;

/// The maximum number of sessions kept for one broker, which needs one for each of its fetchers.
const SESSIONS_PER_BROKER_MAX: usize = 64;
/// A session that is unused for this long is dropped.
const IDLE_MAX: Duration = Duration::from_secs(10);

pub(crate) struct FollowerSession {
    pub(crate) session: FetchSession,
    /// The partitions that have changed since the session read them.
    pub(crate) changed: Arc<PartitionQueue>,
}

#[derive(Default)]
pub(crate) struct FollowerSessions {
    state: Mutex<State>,
    has_request: AtomicBool,
    pub(crate) throttle: SharedThrottle,
    pub(crate) sent_bytes: AtomicU64,
}

#[derive(Default)]
struct State {
    /// Each broker's sessions with the time of their last use, oldest first.
    idle: BTreeMap<BrokerId, Vec<(Monotonic, FollowerSession)>>,
    last_id: i32,
}

impl FollowerSessions {
    /// Returns the session that a request continues, or a new one.
    pub(crate) fn take(&self, follower: BrokerId, request: &FetchRequest) -> Result<FollowerSession, ErrorCode> {
        self.has_request.store(true, Ordering::Relaxed);
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let idle = state.idle.entry(follower).or_default();
        let at = idle.iter().position(|(_, it)| it.session.id() == request.session_id);
        let named = at.map(|at| idle.remove(at).1);
        let id = match request.session_epoch {
            1.. => return named.ok_or(ErrorCode::FetchSessionIdNotFound),
            0 => {
                state.last_id = state.last_id.checked_add(1).unwrap_or(1);
                state.last_id
            }
            _ => 0,
        };
        Ok(FollowerSession {
            session: FetchSession::new(id),
            changed: Arc::default(),
        })
    }

    /// Whether any follower has sent a request since the last call.
    pub(crate) fn take_has_request(&self) -> bool {
        self.has_request.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn put(&self, follower: BrokerId, session: FollowerSession, now: Monotonic) {
        if session.session.id() == 0 {
            return;
        }
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let idle = state.idle.entry(follower).or_default();
        idle.retain(|(used, _)| now.since(*used) < IDLE_MAX);
        if idle.len() == SESSIONS_PER_BROKER_MAX {
            idle.remove(0);
        }
        idle.push((now, session));
    }
}
