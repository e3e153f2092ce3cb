//! Sends a member's heartbeats in the background. The task ends when the generation ends or the poll interval is
//! exceeded.

use std::time::Duration;

use model::{ErrorCode, TopicName};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::GroupMemberOptions;
use super::membership::Membership;
use crate::{CallContext, Client, Error};

/// The reason why a member's generation ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum GenerationEnd {
    /// The group is rebalancing. Offsets can still be committed.
    Rebalance,
    /// The member is no longer part of the group's generation.
    Expelled(ErrorCode),
}

/// The heartbeat task of one generation. It stops when dropped.
pub(super) struct Heartbeat {
    over: mpsc::Receiver<Result<GenerationEnd, Error>>,
    asked: watch::Sender<Instant>,
    task: JoinHandle<()>,
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Heartbeat {
    pub(super) fn start(
        client: &Client,
        context: &CallContext,
        options: &GroupMemberOptions,
        membership: &Membership,
    ) -> Self {
        let (asked, last_asked) = watch::channel(Instant::now());
        let (sender, over) = mpsc::channel(1);
        let beat = HeartbeatTask {
            client: client.clone(),
            context: context.clone(),
            options: options.clone(),
            membership: membership.clone(),
            last_asked,
        };
        let task = tokio::spawn(async move {
            let ended = beat.run().await;
            // The receiver may already be dropped.
            let _ = sender.send(ended).await;
        });
        Heartbeat { over, asked, task }
    }

    /// Records that the application polled.
    pub(super) fn asked(&self) {
        self.asked.send_replace(Instant::now());
    }

    /// Waits for the end of the generation.
    pub(super) async fn next(&mut self) -> Result<GenerationEnd, Error> {
        match self.over.recv().await {
            Some(ended) => ended,
            // The result was already returned. The member must rejoin.
            None => Ok(GenerationEnd::Expelled(ErrorCode::IllegalGeneration)),
        }
    }
}

struct HeartbeatTask {
    client: Client,
    context: CallContext,
    options: GroupMemberOptions,
    membership: Membership,
    last_asked: watch::Receiver<Instant>,
}

impl HeartbeatTask {
    async fn run(self) -> Result<GenerationEnd, Error> {
        let mut ticks = interval(self.options.heartbeat_interval.max(Duration::from_millis(1)));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.tick().await;

        // One topic for each heartbeat, so that slow answers cannot end the session.
        let mut topics = self.membership.partition_counts.iter().cycle();
        loop {
            ticks.tick().await;
            if self.last_asked.borrow().elapsed() > self.options.rebalance_timeout {
                return self.leave().await;
            }
            let wait = self.options.session_timeout;
            match self.membership.heartbeat(&self.client, &self.context, wait).await {
                Ok(()) if self.has_unassigned_partitions(topics.next()).await => return Ok(GenerationEnd::Rebalance),
                Ok(()) => {}
                Err(error) => match error.code() {
                    ErrorCode::RebalanceInProgress => return Ok(GenerationEnd::Rebalance),
                    code @ (ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) => {
                        return Ok(GenerationEnd::Expelled(code));
                    }
                    // A session spans several heartbeats, so one failure is tolerated.
                    _ if error.is_retriable() => {}
                    _ => return Err(error),
                },
            }
        }
    }

    /// The coordinator does not notice that a topic has grown. The group's leader must join again.
    async fn has_unassigned_partitions(&self, assigned: Option<(&TopicName, &i32)>) -> bool {
        let Some((name, count)) = assigned else { return false };
        let count = usize::try_from(*count).unwrap_or_default();

        self.client.grown_topic(&self.context, name, count).await.is_some()
    }

    async fn leave(&self) -> Result<GenerationEnd, Error> {
        let group = &self.options.group;
        let member_id = &self.membership.member_id;
        tracing::warn!(group_id = %group, %member_id, "poll interval exceeded, leaving the group");
        let left = self.client.remove_group_member(&self.context, group, member_id).await;
        match left {
            Err(error) if error.code() != ErrorCode::UnknownMemberId => Err(error),
            _ => Ok(GenerationEnd::Expelled(ErrorCode::UnknownMemberId)),
        }
    }
}
