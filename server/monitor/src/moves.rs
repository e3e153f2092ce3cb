//! Plans moves of replicas from the state of a cluster, and starts them through [`client`].

mod balance;
mod plan;

use client::admin::{ClusterState, Move, MoveOptions, Selection, refusal};
use client::{CallContext, Client, Error};
use model::BrokerId;

pub use balance::{Balanced, balance, cluster_balance};
pub use plan::Destination;

/// Starts moving partitions and returns the moves. Repeating the call is safe.
///
/// # Errors
/// If a partition is unknown or the destination is impossible. If the controller refuses a move, others may have
/// started.
pub async fn move_partitions(
    client: &Client,
    context: &CallContext,
    selection: &Selection,
    destination: &Destination,
    options: MoveOptions,
) -> Result<Vec<Move>, Error> {
    let state = client.planning_state(context).await?;
    let moves = plan::plan_move(&state, selection, destination)?;
    client.start_moves(context, &state, &moves, options).await?;
    Ok(moves)
}

/// Cordons a broker, which may be down, and starts moving its replicas to the others. With `may_reduce`, a replica
/// that no other broker can take is dropped.
///
/// # Errors
/// If the broker is unknown, a replica has nowhere to go or a move is refused. The cordon is undone then, or the
/// error says how to undo it. Moves that have started continue.
pub async fn drain(
    client: &Client,
    context: &CallContext,
    id: BrokerId,
    may_reduce: bool,
    options: MoveOptions,
) -> Result<Vec<Move>, Error> {
    let state = client.planning_state(context).await?;
    let moves = plan::plan_drain(&state, id, may_reduce)?;

    // A broker that was unregistered too early still has replicas to replace.
    if moves.is_empty() {
        state.broker(id)?;
    }
    if options.validate_only || !state.brokers.contains_key(&id) {
        client.start_moves(context, &state, &moves, options).await?;
        return Ok(moves);
    }

    let start = async {
        client.cordon(context, &state, id, true).await?;
        // Partitions may have been placed on it in the meantime.
        let state = client.planning_state(context).await?;
        let moves = plan::plan_drain(&state, id, may_reduce)?;
        client.start_moves(context, &state, &moves, options).await?;
        Ok(moves)
    };
    match start.await {
        Ok(moves) => Ok(moves),
        Err(error) => Err(abandon_drain(client, context, &state, id, error).await),
    }
}

/// Undoes the cordon of a drain that failed to start, or adds to `error` how to do that.
async fn abandon_drain(
    client: &Client,
    context: &CallContext,
    before: &ClusterState,
    id: BrokerId,
    error: Error,
) -> Error {
    // The cordon of an earlier drain must stay. A broker that is down does not report whether it has one.
    let was_open = before.settings.get(&id).is_some_and(|settings| !settings.cordoned);
    if was_open && !error.leaves_outcome_open() && client.cordon(context, before, id, false).await.is_ok() {
        return error;
    }

    let cause = error.message().map_or_else(|| error.to_string(), str::to_owned);
    let reason = format!(
        "{}; the broker may still be cordoned: drain it again, or run `millstream cluster undrain {id}`",
        cause.trim_end_matches('.')
    );
    refusal(error.code(), format!("draining broker {id}"), &reason)
}
