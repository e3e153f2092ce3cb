//! Takes a broker out of service: cordons it, and unregisters it once it is drained.
//!
//! A drained broker is cordoned (KIP-1066). The cluster metadata keeps that, so no controller gives it replicas again.

use model::{BrokerId, ErrorCode};
use protocol::messages::unregister_broker_request::UnregisterBrokerRequest;

use super::answer_of;
use super::configs::{ConfigChange, ConfigResource};
use super::state::{ClusterState, refusal};
use super::survey::CORDONED;
use crate::{CallContext, Client, Error, Target};

impl Client {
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

    /// Sets or removes the cordon of a broker, which may be down.
    ///
    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn cordon(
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
