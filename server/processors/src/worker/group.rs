//! A worker's part in the group of workers: it joins, sends heartbeats, and as the leader shares out the tasks.
//!
//! Tasks go on during a rebalance, and heartbeats with them. A task that moves may run twice for a moment, until its new
//! worker has fenced the old one.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use client::group_member::Membership;
use client::{CallContext, Client, Error, GroupMemberOptions};
use deployment::assignment::{Assignment, TaskCounts, WorkerIdentity};
use deployment::placement::Placement;
use deployment::records::{decode_value, encode_value};
use model::causes::describe;
use model::{ErrorCode, GroupId, LeaderEpoch};
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

use super::WorkerError;
use super::placement::GroupPlacement;
use crate::plugins::Plugins;

pub(super) const GROUP: &str = "millstream-workers";
/// Not `consumer`, so that Kafka's tools do not take the assignment for partitions, and no consumer can join.
const PROTOCOL: &str = "millstream";
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(30);
/// A worker learns of a rebalance from a heartbeat, and a deployment waits for that.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
const HEARTBEAT_WAIT_MAX: Duration = Duration::from_secs(5);

pub(super) struct Group {
    client: Client,
    context: CallContext,
    options: GroupMemberOptions,
    placement: Arc<GroupPlacement>,
    /// Empty until the runtime has started.
    plugins: Arc<OnceLock<Arc<Plugins>>>,
}

struct Joined {
    membership: Membership,
    assignment: Assignment,
    is_leader: bool,
}

impl Group {
    pub(super) fn new(client: Client, placement: Arc<GroupPlacement>, plugins: Arc<OnceLock<Arc<Plugins>>>) -> Self {
        let id = GroupId::new(GROUP).expect("the name is valid");
        Group {
            client,
            context: CallContext::node(),
            options: GroupMemberOptions {
                session_timeout: SESSION_TIMEOUT,
                rebalance_timeout: REBALANCE_TIMEOUT,
                ..GroupMemberOptions::new(id, Default::default())
            },
            placement,
            plugins,
        }
    }

    /// Joins each generation. `member_id` outlasts the call, for [`Group::leave`].
    pub(super) async fn take_part(&self, identity: &WorkerIdentity, member_id: &mut String) -> WorkerError {
        let mut current: Option<Membership> = None;
        loop {
            let joined = tokio::select! {
                joined = self.join(identity, member_id, current.is_some()) => joined,
                never = self.keep_confirming(current.as_ref()) => match never {},
            };
            let ended = match joined {
                Ok(joined) if !joined.assignment.workers.contains(identity) => {
                    return WorkerError::DuplicateId(self.placement.node());
                }
                Ok(joined) => {
                    info!(
                        group_id = GROUP,
                        workers = joined.assignment.workers.len(),
                        "joined the group of workers"
                    );
                    let (counts, assignment) = (joined.assignment.task_counts(), Arc::new(joined.assignment));
                    self.placement.change(|state| state.assignment = assignment);
                    let membership = current.insert(joined.membership);
                    self.stay(membership, joined.is_leader.then_some(counts)).await
                }
                Err(error) => Err(error),
            };
            let Err(error) = ended else { continue };
            match error.code() {
                ErrorCode::RebalanceInProgress => continue,
                code @ (ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound | ErrorCode::IllegalGeneration) => {
                    info!(group_id = GROUP, %code, "the group has gone on without this worker; joining again");
                    self.placement.end_membership();
                    current = None;
                    if code != ErrorCode::IllegalGeneration {
                        member_id.clear();
                    }
                }
                _ => self.placement.note_error(&describe(&error)),
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    pub(super) async fn leave(&self, member_id: &str) {
        if member_id.is_empty() {
            return;
        }
        let leaving = self
            .client
            .remove_group_member(&self.context, &self.options.group, member_id);
        if let Err(error) = leaving.await {
            debug!(group_id = GROUP, %error, "cannot leave the group; the session will expire");
        }
    }

    async fn join(&self, identity: &WorkerIdentity, member_id: &mut String, has_stayed: bool) -> Result<Joined, Error> {
        let last = self.placement.state().assignment;
        let candidate = encode_value(&last.candidate(identity.clone(), has_stayed, self.reported_epoch()));
        let mut is_leader = false;
        let assign = |members: Vec<Bytes>| {
            is_leader = true;
            let candidates = members.iter().filter_map(|it| decode_value(it).ok()).collect();
            encode_value(&Assignment::new(candidates, self.wanted()))
        };
        let (membership, assignment) = self
            .client
            .join_with_protocol(&self.context, &self.options, PROTOCOL, &candidate, member_id, assign)
            .await?;
        let assignment = decode_value::<Assignment>(&assignment).ok();
        let assignment = assignment.filter(|it| it.workers.iter().any(|worker| worker.id == identity.id));
        let unknown = || {
            Error::Invalid(format!(
                "the leader of group {GROUP} is no worker of a compatible version"
            ))
        };
        Ok(Joined {
            membership,
            assignment: assignment.ok_or_else(unknown)?,
            is_leader,
        })
    }

    /// Returns when the generation has ended. The leader, which has `shared` these tasks, ends it when others are wanted.
    async fn stay(&self, membership: &Membership, shared: Option<TaskCounts>) -> Result<(), Error> {
        loop {
            match self.confirm(membership).await {
                Ok(()) => {}
                Err(error) if error.is_retriable() && !error.ends_generation() => {
                    self.placement.note_error(&describe(&error));
                }
                Err(error) => return Err(error),
            }
            if let Some(shared) = &shared
                && self.wanted().is_some_and(|wanted| wanted != *shared)
            {
                return Ok(());
            }
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    /// A rebalance waits a whole session for a dead worker. The others must not lose their membership meanwhile.
    async fn keep_confirming(&self, membership: Option<&Membership>) -> Infallible {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            if let Some(membership) = membership {
                // The join reports the errors that matter.
                let _ = self.confirm(membership).await;
            }
        }
    }

    async fn confirm(&self, membership: &Membership) -> Result<(), Error> {
        let sent_at = Instant::now();
        let answer = membership
            .heartbeat(&self.client, &self.context, HEARTBEAT_WAIT_MAX)
            .await;
        let code = answer.as_ref().err().map(Error::code);
        if matches!(code, None | Some(ErrorCode::RebalanceInProgress)) {
            self.placement.confirm_membership(sent_at + SESSION_TIMEOUT);
        }
        answer
    }

    /// `None` until this worker has read the deployments.
    fn wanted(&self) -> Option<TaskCounts> {
        let (processors, layout) = (self.plugins.get()?.deployments.all()?, self.placement.layout());
        let counts = processors.iter().filter_map(|it| {
            let input = layout.topic(it.deployed.deployment.input.as_str())?;
            Some((it.deployed.name.to_string(), input.partitions))
        });
        Some(counts.collect())
    }

    fn reported_epoch(&self) -> Option<LeaderEpoch> {
        let reports = self.plugins.get()?.reports.known.borrow();
        reports.values().map(|it| it.assignment.leader_epoch).max()
    }
}
