//! Takes a broker out of service: drains it, then unregisters it.
//!
//! A drained broker is cordoned (KIP-1066). The cluster metadata keeps that, so no controller gives it replicas again.

use model::{BrokerId, ErrorCode};
use protocol::messages::unregister_broker_request::UnregisterBrokerRequest;

use super::answer_of;
use super::configs::{ConfigChange, ConfigResource};
use super::moves::MoveOptions;
use super::plan::Move;
use super::state::{ClusterState, refusal};
use super::survey::CORDONED;
use crate::{CallContext, Client, Error, Target};

impl Client {
    /// Cordons a broker, which may be down, and starts moving its replicas to the others. With `may_reduce`, a replica
    /// that no other broker can take is dropped.
    ///
    /// # Errors
    /// If the broker is unknown, a replica has nowhere to go or a move is refused. The cordon is undone then, or the
    /// error says how to undo it. Moves that have started continue.
    pub async fn drain(
        &self,
        context: &CallContext,
        id: BrokerId,
        may_reduce: bool,
        options: MoveOptions,
    ) -> Result<Vec<Move>, Error> {
        let state = self.planning_state(context).await?;
        let moves = state.plan_drain(id, may_reduce)?;
        // A broker that was unregistered too early still has replicas to replace.
        if moves.is_empty() {
            state.broker(id)?;
        }
        if options.validate_only || !state.brokers.contains_key(&id) {
            self.start_moves(context, &state, &moves, options).await?;
            return Ok(moves);
        }
        let start = async {
            self.cordon(context, &state, id, true).await?;
            // Partitions may have been placed on it in the meantime.
            let state = self.planning_state(context).await?;
            let moves = state.plan_drain(id, may_reduce)?;
            self.start_moves(context, &state, &moves, options).await?;
            Ok(moves)
        };
        match start.await {
            Ok(moves) => Ok(moves),
            Err(error) => Err(self.abandon_drain(context, &state, id, error).await),
        }
    }

    /// Undoes the cordon of a drain that failed to start, or adds to `error` how to do that.
    async fn abandon_drain(&self, context: &CallContext, before: &ClusterState, id: BrokerId, error: Error) -> Error {
        // The cordon of an earlier drain must stay. A broker that is down does not report whether it has one.
        let was_open = before.settings.get(&id).is_some_and(|settings| !settings.cordoned);
        if was_open && !error.leaves_outcome_open() && self.cordon(context, before, id, false).await.is_ok() {
            return error;
        }
        let cause = error.message().map_or_else(|| error.to_string(), str::to_owned);
        let reason = format!(
            "{}; the broker may still be cordoned: drain it again, or run `millstream cluster undrain {id}`",
            cause.trim_end_matches('.')
        );
        refusal(error.code(), format!("draining broker {id}"), &reason)
    }

    /// Lets a drained broker take new replicas again. Moves that are under way continue.
    ///
    /// # Errors
    /// If the broker is unknown, or an error from [`Client::call`].
    pub async fn undrain(&self, context: &CallContext, id: BrokerId) -> Result<(), Error> {
        let state = self.planning_state(context).await?;
        state.broker(id)?;
        self.cordon(context, &state, id, false).await
    }

    /// Removes a broker from the cluster.
    ///
    /// # Errors
    /// If the broker is unknown, still runs or still has replicas.
    pub async fn unregister_broker(&self, context: &CallContext, id: BrokerId) -> Result<(), Error> {
        let state = self.planning_state(context).await?;
        let what = || format!("unregistering broker {id}");
        let is_fenced = state.broker(id)?.fenced;
        if state.loads().contains_key(&id) {
            return Err(refusal(
                ErrorCode::PolicyViolation,
                what(),
                "it still has replicas; drain it first",
            ));
        }
        if !is_fenced {
            return Err(refusal(
                ErrorCode::PolicyViolation,
                what(),
                "it is running; stop it first",
            ));
        }
        // A later broker with this id must not inherit the cordon.
        self.cordon(context, &state, id, false).await?;
        let request = UnregisterBrokerRequest {
            broker_id: id.get(),
            ..Default::default()
        };
        self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, UnregisterBroker);
            Error::check(response.error_code, response.error_message.as_deref(), what)
        })
        .await
    }

    async fn cordon(
        &self,
        context: &CallContext,
        state: &ClusterState,
        id: BrokerId,
        cordoned: bool,
    ) -> Result<(), Error> {
        let change = match cordoned {
            true => ConfigChange::Set(CORDONED.to_owned(), "*".to_owned()),
            false => ConfigChange::Unset(CORDONED.to_owned()),
        };
        let is_running = state.is_running(id);
        let target = if is_running {
            Target::Broker(id)
        } else {
            Target::AnyBroker
        };
        match self
            .alter_configs_at(context, target, &ConfigResource::Broker(id), &[change], false)
            .await
        {
            // Kafka changes a broker's configuration only through that broker.
            Err(error) if !is_running && error.code() == ErrorCode::InvalidRequest => Ok(()),
            done => done,
        }
    }
}
