//! Starts, lists, cancels and awaits partition moves, which Kafka calls reassignments (KIP-455).

use std::collections::BTreeSet;
use std::time::Duration;

use model::{BrokerId, ErrorCode, TopicPartition};
use protocol::Response;
use protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;

use super::answer_of;
use super::probe::partition_from;
use super::state::{ClusterState, Selection, except, refusal};
use crate::retry::Retry;
use crate::topic_rows::ids_from;
use crate::{CallContext, Client, Error, Target};

/// The controller takes at most 10,000 changes in one request.
const MOVES_PER_REQUEST_MAX: usize = 2000;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a broker may take to show a move that the controller has completed.
const VISIBLE_WAIT_MAX: Duration = Duration::from_secs(10);

/// A planned or running change of one partition's replicas.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Move {
    pub partition: TopicPartition,
    pub from: Vec<BrokerId>,
    /// The preferred leader comes first.
    pub to: Vec<BrokerId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct MoveOptions {
    /// Each broker's limit for copying, in bytes per second. It stays until [`Client::clear_throttles`].
    pub throttle: Option<u64>,
    /// Only plans the moves.
    pub validate_only: bool,
}

/// Whether the controller accepts a move that changes the number of replicas.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Factor {
    MayChange,
    /// This needs Apache Kafka 4.1, or Millstream.
    Kept,
}

impl Client {
    /// Starts moves that the caller has planned, sorted by partition.
    ///
    /// # Errors
    /// If the controller refuses a move. Others may have started.
    pub async fn start_planned_moves(&self, context: &CallContext, moves: &[Move]) -> Result<(), Error> {
        self.start_reassignments(context, moves, Factor::MayChange).await
    }

    pub(super) async fn start_reassignments(
        &self,
        context: &CallContext,
        moves: &[Move],
        factor: Factor,
    ) -> Result<(), Error> {
        self.reassign(context, moves, factor, |planned| {
            Some(planned.to.iter().map(|id| id.get()).collect())
        })
        .await
    }

    /// Like [`Client::start_planned_moves`], with a throttle. `state` is the one that the moves were planned on.
    ///
    /// # Errors
    /// If the controller refuses the throttle or a move. Other moves may have started.
    pub async fn start_moves(
        &self,
        context: &CallContext,
        state: &ClusterState,
        moves: &[Move],
        options: MoveOptions,
    ) -> Result<(), Error> {
        if options.validate_only || moves.is_empty() {
            return Ok(());
        }
        let start = async {
            if let Some(rate) = options.throttle {
                self.set_throttles(context, state, moves, rate).await?;
            }
            self.start_planned_moves(context, moves).await
        };
        let started = start.await;
        if started.is_err()
            && options.throttle.is_some()
            && let Err(error) = self.clear_throttles(context, Some(moves)).await
        {
            tracing::warn!(%error, "cannot remove the throttle of a refused move");
        }
        started
    }

    /// The moves that are under way, sorted by partition.
    ///
    /// # Errors
    /// If the controller does not answer.
    pub async fn list_moves(&self, context: &CallContext) -> Result<Vec<Move>, Error> {
        let request = ListPartitionReassignmentsRequest::default();
        self.administer(context, Target::AnyBroker, request, moves_from).await
    }

    /// Like [`Client::list_moves`], for the selected partitions or for all.
    ///
    /// # Errors
    /// If a partition is unknown, or the controller does not answer.
    pub async fn selected_moves(
        &self,
        context: &CallContext,
        selection: Option<&Selection>,
    ) -> Result<Vec<Move>, Error> {
        let mut moves = self.list_moves(context).await?;
        if let Some(selection) = selection {
            let state = self.layout(context).await?;
            let selected = state.select(selection)?;
            moves.retain(|it| selected.contains_key(&it.partition));
        }
        Ok(moves)
    }

    /// Cancels the selected moves, or all, removes their throttles and returns them.
    ///
    /// # Errors
    /// INVALID_REPLICA_ASSIGNMENT if only a new replica has a partition's committed records.
    pub async fn cancel_moves(&self, context: &CallContext, selection: Option<&Selection>) -> Result<Vec<Move>, Error> {
        let moves = self.selected_moves(context, selection).await?;
        self.cancel_listed_moves(context, &moves).await?;
        Ok(moves)
    }

    /// Like [`Client::cancel_moves`], for moves from [`Client::list_moves`].
    ///
    /// # Errors
    /// As for [`Client::cancel_moves`].
    pub async fn cancel_listed_moves(&self, context: &CallContext, moves: &[Move]) -> Result<(), Error> {
        self.reassign(context, moves, Factor::MayChange, |_| None).await?;
        self.clear_throttles(context, Some(moves)).await
    }

    /// Waits until `moves` have completed, however long they take. Reports each new count of remaining moves.
    ///
    /// # Errors
    /// If a move was cancelled or given another destination, or the controller does not answer.
    pub async fn await_moves(
        &self,
        context: &CallContext,
        moves: &[Move],
        report: impl Fn(usize),
    ) -> Result<(), Error> {
        let awaited: BTreeSet<&TopicPartition> = moves.iter().map(|planned| &planned.partition).collect();
        let mut reported = 0;
        loop {
            let running = self.list_moves(context).await?;
            let remaining = running.iter().filter(|it| awaited.contains(&it.partition)).count();
            if remaining == 0 {
                break;
            }
            if std::mem::replace(&mut reported, remaining) != remaining {
                report(remaining);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let mut retry = Retry::within(VISIBLE_WAIT_MAX);
        loop {
            let state = self.layout(context).await?;
            let Some(missed) = moves.iter().find(|it| !has_arrived(it, &state)) else {
                return Ok(());
            };
            if !retry.pause().await {
                let what = format!("waiting for the move of {}", missed.partition);
                return Err(refusal(
                    ErrorCode::NoReassignmentInProgress,
                    what,
                    "it was cancelled or replaced",
                ));
            }
        }
    }

    /// What keeps `moves` from making progress, one sentence for each cause.
    ///
    /// # Errors
    /// If no broker answers.
    pub async fn move_obstacles(&self, context: &CallContext, moves: &[Move]) -> Result<BTreeSet<String>, Error> {
        Ok(obstacles(moves, &self.layout(context).await?))
    }

    /// Sends `replicas` for each of `moves`, which are sorted by partition. `None` cancels a move.
    async fn reassign(
        &self,
        context: &CallContext,
        moves: &[Move],
        factor: Factor,
        replicas: fn(&Move) -> Option<Vec<i32>>,
    ) -> Result<(), Error> {
        for batch in moves.chunks(MOVES_PER_REQUEST_MAX) {
            self.administer(
                context,
                Target::AnyBroker,
                request(batch, factor, replicas),
                |response| {
                    let response = answer_of!(response, AlterPartitionReassignments);
                    Error::check(response.error_code, response.error_message.as_deref(), || {
                        "reassigning partitions".to_owned()
                    })?;
                    for topic in &response.responses {
                        // A move may complete just before it is cancelled.
                        let rows = topic.partitions.iter();
                        for row in rows.filter(|row| row.error_code != ErrorCode::NoReassignmentInProgress.code()) {
                            let what = || format!("reassigning {}-{}", topic.name, row.partition_index);
                            Error::check(row.error_code, row.error_message.as_deref(), what)?;
                        }
                    }
                    Ok(())
                },
            )
            .await?;
        }
        Ok(())
    }
}

/// A move copies from the leader to the new replicas, so it stands still if either is missing.
fn obstacles(moves: &[Move], state: &ClusterState) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut offline_topics = BTreeSet::new();

    for moved in moves {
        let Some(partition) = state.partitions.get(&moved.partition) else {
            continue;
        };
        if partition.leader.is_none() && offline_topics.insert(&moved.partition.topic) {
            found.insert(format!(
                "{} is offline, and cannot move until it has a leader; see `millstream cluster health`",
                moved.partition
            ));
        }

        let is_down = |id: &&BrokerId| state.brokers.get(id).is_none_or(|broker| broker.fenced);
        let added = moved.to.iter().filter(|id| !moved.from.contains(id));
        for id in added.filter(|id| !partition.in_sync.contains(id)).filter(is_down) {
            found.insert(format!(
                "broker {id} is down, so the moves to it make no progress; start it, or run `millstream cluster moves --cancel`"
            ));
        }
    }
    found
}

/// The controller may have added further replicas to an internal topic since, and a deleted topic needs no move.
fn has_arrived(it: &Move, state: &ClusterState) -> bool {
    state.partitions.get(&it.partition).is_none_or(|partition| {
        it.to
            .iter()
            .chain(&it.from)
            .all(|id| partition.replicas.contains(id) == it.to.contains(id))
    })
}

fn request(
    moves: &[Move],
    factor: Factor,
    replicas: fn(&Move) -> Option<Vec<i32>>,
) -> AlterPartitionReassignmentsRequest {
    let topics = moves
        .chunk_by(|one, next| one.partition.topic == next.partition.topic)
        .map(|moves| {
            let partitions = moves.iter().map(|it| ReassignablePartition {
                partition_index: it.partition.partition.get(),
                replicas: replicas(it),
                ..Default::default()
            });
            ReassignableTopic {
                name: moves[0].partition.topic.as_str().into(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
    AlterPartitionReassignmentsRequest {
        topics: topics.collect(),
        allow_replication_factor_change: factor == Factor::MayChange,
        ..Default::default()
    }
}

pub(super) fn moves_from(response: Response) -> Result<Vec<Move>, Error> {
    let response = answer_of!(response, ListPartitionReassignments);
    Error::check(response.error_code, response.error_message.as_deref(), || {
        "listing partition moves".to_owned()
    })?;
    let mut moves = Vec::new();
    for topic in &response.topics {
        moves.extend(topic.partitions.iter().filter_map(|row| {
            let replicas = ids_from(&row.replicas);
            Some(Move {
                partition: partition_from(&topic.name, row.partition_index)?,
                from: except(&replicas, &ids_from(&row.adding_replicas)),
                to: except(&replicas, &ids_from(&row.removing_replicas)),
            })
        }));
    }
    moves.sort_by(|one, other| one.partition.cmp(&other.partition));
    Ok(moves)
}
