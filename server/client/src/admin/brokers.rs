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
    /// If the broker is unknown or a replica has nowhere to go. Nothing has changed then.
    pub async fn drain(
        &self,
        context: &CallContext,
        id: BrokerId,
        may_reduce: bool,
        options: MoveOptions,
    ) -> Result<Vec<Move>, Error> {
        let mut state = self.planning_state(context).await?;
        let mut moves = state.plan_drain(id, may_reduce)?;
        // A broker that was unregistered too early still has replicas to replace.
        if moves.is_empty() {
            state.broker(id)?;
        }
        if !options.validate_only && state.brokers.contains_key(&id) {
            self.cordon(context, &state, id, true).await?;
            // Partitions may have been placed on it in the meantime.
            state = self.planning_state(context).await?;
            moves = state.plan_drain(id, may_reduce)?;
        }
        self.start_moves(context, &state, &moves, options).await?;
        Ok(moves)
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
