//! The groups whose partitions the coordinator assigns: consumer groups (KIP-848) and share groups (KIP-932). Kafka calls them modern.
//!
//! ```text
//!   a member, a subscription ──▶ group epoch ──assignor──▶ target assignment ──heartbeats──▶ each member's epoch
//!   or a topic changes                                                                       and current assignment
//! ```
//!
//! Every change is a record. An [`Update`] applies its records at once, and keeps what they replace in case the append fails. A member
//! gets its response only when all records of its group are committed.

mod assignors;
mod classic_members;
mod consumer_heartbeat;
mod describe;
pub(super) mod group;
mod migration;
mod offsets;
mod reconciliation;
pub(super) mod records;
mod share_heartbeat;
pub(super) mod share_offsets;
mod target;
mod timeouts;
mod update;

use std::time::Duration;

use model::ErrorCode;
use protocol::{Request, Text};

use self::group::Kind;
use self::update::Update;
use super::shard::{Effects, GroupShard, respond};
use crate::shard::{Call, Now, Token};

const JOINING_EPOCH: i32 = 0;
const LEAVING_EPOCH: i32 = -1;
/// A static member leaves with this epoch to keep its partitions.
const RESTARTING_EPOCH: i32 = -2;

/// What the broker adds to a ConsumerGroupHeartbeat or ShareGroupHeartbeat.
#[derive(Clone, Copy)]
pub struct HeartbeatContext<'a> {
    pub heartbeat_interval: Duration,
    pub session_timeout: Duration,
    /// Members that come or go within this time share one new target assignment.
    pub assignment_interval: Duration,
    pub principal: &'a str,
    pub matching: &'a Matching<'a>,
}

/// Finds the topics that match a pattern and that the caller may describe, in ascending order. Fails if the pattern is invalid.
type Matching<'a> = dyn Fn(&str) -> Result<Vec<Text>, String> + 'a;

/// An error code and its message.
struct Refused(ErrorCode, String);

impl From<ErrorCode> for Refused {
    fn from(code: ErrorCode) -> Self {
        Refused(code, code.name().to_owned())
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), Refused> {
    holds
        .then_some(())
        .ok_or_else(|| Refused(ErrorCode::InvalidRequest, otherwise.to_owned()))
}

impl GroupShard {
    /// Handles a request that can change a modern group. Returns false for any other.
    pub(super) fn change_modern(&mut self, token: Token, call: &Call<'_>, now: Now, effects: &mut Effects) -> bool {
        let has_members = |id: &Text| {
            self.modern
                .get(id)
                .is_some_and(|it| it.kind == Kind::Consumer && !it.members.is_empty())
        };
        let (group_id, kind) = match call.request {
            Request::ConsumerGroupHeartbeat(it) => (&it.group_id, Kind::Consumer),
            Request::JoinGroup(it) if has_members(&it.group_id) => (&it.group_id, Kind::Consumer),
            Request::SyncGroup(it) if has_members(&it.group_id) => (&it.group_id, Kind::Consumer),
            Request::Heartbeat(it) if has_members(&it.group_id) => (&it.group_id, Kind::Consumer),
            Request::LeaveGroup(it) if has_members(&it.group_id) => (&it.group_id, Kind::Consumer),
            Request::ShareGroupHeartbeat(it) => (&it.group_id, Kind::Share),
            Request::AlterShareGroupOffsets(it) => (&it.group_id, Kind::Share),
            Request::DeleteShareGroupOffsets(it) => (&it.group_id, Kind::Share),
            _ => return false,
        };
        let mut update = Update::new(self, group_id, kind, now, effects);
        let answer = match (call.request, call.heartbeat) {
            (Request::ConsumerGroupHeartbeat(it), Some(context)) => update.consumer_heartbeat(it, call, context),
            (Request::ShareGroupHeartbeat(it), Some(context)) => update.share_heartbeat(it, call, context),
            (Request::JoinGroup(it), _) => update.classic_join(it, call, token),
            (Request::SyncGroup(it), _) => update.classic_sync(it, call),
            (Request::Heartbeat(it), _) => update.classic_heartbeat(it, call),
            (Request::LeaveGroup(it), _) => Ok(update.classic_leave(it, call.version)),
            (Request::AlterShareGroupOffsets(it), _) => update.alter_share_offsets(it, call.topics),
            (Request::DeleteShareGroupOffsets(it), _) => update.delete_share_offsets(it),
            _ => Err(ErrorCode::UnsupportedVersion.into()),
        };
        match answer {
            Ok(response) => update.finish(Some((token, response))),
            Err(Refused(code, message)) => {
                update.roll_back();
                let refusal = call.request.refusal(call.version, code, Some(&message));
                respond(
                    effects,
                    token,
                    refusal.expect("each API of a coordinator has a refusal"),
                );
            }
        }
        true
    }
}
