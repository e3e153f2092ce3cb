//! Evens out a cluster on request, and describes what healing and balancing would do.

use api::cluster::{BalancingMoves, ClusterBalance, PlannedMove};
use balancer::{Limits, Obstacle, Partition, plan_balance, plan_healing};
use client::admin::{ClusterState, Move, MoveOptions, refusal};
use client::{CallContext, Client, Error};
use model::{BrokerId, ErrorCode, Fault, TopicName};

use crate::cluster_documents::{cluster_health, numbers, partition_moves};

/// For a cluster whose brokers have no `millstream.balance.max.disk.percent`. It is that key's default.
const DISK_PERCENT_MAX: u8 = 80;
const MOVES_LISTED_MAX: usize = 100;

/// What [`balance`] has started, and what it has left.
pub struct Balanced {
    pub moves: Vec<Move>,
    /// Why the cluster will still be uneven after the moves.
    pub obstacles: Vec<Fault>,
    /// How many partitions could not be considered, because they are moving or have a replica out of sync.
    pub unsettled: usize,
}

impl Balanced {
    #[must_use]
    pub fn document(&self) -> BalancingMoves {
        BalancingMoves {
            moves: partition_moves(&self.moves).moves,
            obstacles: cluster_health(self.obstacles.clone()).faults,
            unsettled_partitions: self.unsettled,
        }
    }
}

/// Starts all moves that make the cluster even. Without a throttle in `options`, they have the rate of balancing if the
/// brokers know one. The rights of `planner` serve to read the cluster and to turn that rate on.
///
/// # Errors
/// If a broker with replicas is down, or the brokers' settings cannot be read. If the controller refuses a move, others may have started.
pub async fn balance(
    client: &Client,
    context: &CallContext,
    planner: &CallContext,
    options: MoveOptions,
) -> Result<Balanced, Error> {
    let state = client.planning_state(planner).await?;
    // The plan would ignore cordons and the limits of disks and rate.
    let mut running = state.brokers.keys().filter(|id| state.is_running(**id));
    if let Some(id) = running.find(|id| {
        state
            .settings
            .get(id)
            .is_none_or(|settings| settings.listeners.is_empty())
    }) {
        let reason =
            format!("cannot read the settings of broker {id}; this needs the right DescribeConfigs on the cluster");
        return Err(refusal(
            ErrorCode::ClusterAuthorizationFailed,
            "balancing the cluster".to_owned(),
            &reason,
        ));
    }

    let cluster = state.for_balancer();
    if let Some(id) = cluster.missing_brokers().first() {
        let reason = format!("broker {id} is down and has replicas; start it, or run `millstream cluster drain {id}`");
        return Err(refusal(
            ErrorCode::PolicyViolation,
            "balancing the cluster".to_owned(),
            &reason,
        ));
    }

    let plan = plan_balance(&cluster, limits(&state));
    let moves: Vec<Move> = plan.moves.iter().map(Move::from).collect();
    if options == MoveOptions::default() && state.balance_keys().is_some() {
        client.start_balancing(context, planner, &moves).await?;
    } else {
        client.start_moves(context, &state, &moves, options).await?;
    }

    Ok(Balanced {
        moves,
        obstacles: plan.obstacles.iter().map(Obstacle::fault).collect(),
        unsettled: cluster
            .partitions
            .values()
            .filter(|partition| !partition.is_settled())
            .count(),
    })
}

/// The plan from here on. A broker that is down counts as dead, because only the planner knows for how long it has been.
#[must_use]
pub fn cluster_balance(state: &ClusterState, is_visible: impl Fn(&TopicName) -> bool) -> ClusterBalance {
    let cluster = state.for_balancer();
    let missing = cluster.missing_brokers();
    let plan = if missing.is_empty() {
        plan_balance(&cluster, limits(state))
    } else {
        plan_healing(&cluster, &missing, limits(state))
    };

    let visible = plan.moves.iter().filter(|planned| is_visible(&planned.partition.topic));
    let listed = visible.take(MOVES_LISTED_MAX).map(|planned| PlannedMove {
        topic: planned.partition.topic.to_string(),
        partition: planned.partition.partition.get(),
        original_replicas: numbers(&planned.from),
        target_replicas: numbers(&planned.to),
        reason: planned.reason.name().to_owned(),
        size_bytes: planned.size_bytes,
    });

    let keys = state.balance_keys();
    let running = || cluster.partitions.values().filter(|partition| partition.is_moving());
    ClusterBalance {
        mode: keys.map_or("off", |keys| &keys.mode).to_owned(),
        dead_after_ms: keys.map(|keys| keys.dead_after_ms),
        bytes_per_second: keys.map(|keys| keys.bytes_per_second),
        down_brokers: missing.into_iter().map(BrokerId::get).collect(),
        running_moves: running().count(),
        running_bytes: running().map(Partition::remaining_bytes).fold(0, u64::saturating_add),
        planned_moves: plan.moves.len(),
        planned_bytes: plan
            .moves
            .iter()
            .map(|planned| planned.size_bytes)
            .fold(0, u64::saturating_add),
        plan: listed.collect(),
        obstacles: cluster_health(plan.obstacles.iter().map(Obstacle::fault).collect()).faults,
    }
}

fn limits(state: &ClusterState) -> Limits {
    Limits {
        disk_percent_max: state
            .balance_keys()
            .map_or(DISK_PERCENT_MAX, |keys| keys.disk_percent_max),
        copies_max: None,
    }
}
