//! Connections from this broker to other brokers, on the inter-broker listener.

use std::sync::Arc;
use std::time::Duration;

use config::Address;
use futures_util::future::BoxFuture;
use metadata::image::{ConfigResourceType, Endpoint};
use model::{BrokerId, ErrorCode};
use network::{CallError, Connector, Lane, Peer, Pool, RequestContext};
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::FetchResponse;
use protocol::{ApiKey, Request, Response};
use tokio::time::timeout;

use crate::node::Broker;

/// The replica id with which a request may read from any replica, up to its log end.
pub(crate) const DEBUGGING_REPLICA_ID: i32 = -2;
/// A new attempt gets through a healed network sooner than the retransmissions of an old one.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(2);
const FIRST_FETCH_WITH_REPLICA_STATE: i16 = 15;

/// Sends a request of this node to a broker, which may be this one.
pub(crate) trait AskBroker: Send + Sync {
    /// `None` if there is no response.
    fn ask(self: Arc<Self>, broker: BrokerId, request: Request, wait: Duration)
    -> BoxFuture<'static, Option<Response>>;
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("the broker has not registered a listener named {0} (inter.broker.listener.name)")]
    NoListener(String),
    #[error("the broker does not respond")]
    Silent,
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the broker refused the request: {0}")]
    Refused(ErrorCode),
}

/// Pooled connections. Each request has its own, because that of a transaction waits for a commit.
pub(crate) struct Peers {
    broker: Arc<Broker>,
    pool: Pool,
}

impl Peers {
    pub(crate) fn new(broker: Arc<Broker>, purpose: &str) -> Self {
        let pool = Pool::eager(connector(&broker, purpose));
        Peers { broker, pool }
    }

    pub(crate) async fn call(&self, to: BrokerId, request: Request, wait: Duration) -> Result<Response, PeerError> {
        let address = address_of(&self.broker, to)?;
        Ok(self
            .pool
            .call(&address, Lane::Exclusive, request, i16::MAX, wait)
            .await?)
    }
}

/// Whether the node with this id responds at `address`. After a restart, another node may have been given that address.
///
/// A node describes no configuration but its own, so only a description is proof. An authorization error could come from any node.
pub async fn is_node_at(connector: &Connector, address: &str, id: BrokerId, wait: Duration) -> bool {
    let resource = DescribeConfigsResource {
        resource_type: ConfigResourceType::Broker.wire(),
        resource_name: id.to_string().into(),
        configuration_keys: Some(vec!["node.id".into()]),
        ..Default::default()
    };
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };

    let call = async {
        connector
            .peer(address)
            .await?
            .call(request.into(), i16::MAX, wait)
            .await
    };
    let Ok(Ok(Response::DescribeConfigs(response))) = timeout(wait, call).await else {
        return false;
    };
    let result = response.results.first();
    result.is_some_and(|result| result.error_code == ErrorCode::None.code())
}

/// For a request that this broker makes to itself.
pub(crate) fn own_context(request: &Request) -> RequestContext {
    RequestContext {
        caller: security::CallContext::node(),
        listener: "".into(),
        connection: 0,
        client_id: None,
        correlation_id: 0,
        api_version: *request.api_key().versions().end(),
    }
}

/// Connects to broker `to`. `purpose` ends the client id.
pub(crate) async fn connect(broker: &Broker, to: BrokerId, purpose: &str) -> Result<Peer, PeerError> {
    let connected = timeout(
        CONNECT_WAIT_MAX,
        connector(broker, purpose).peer(&address_of(broker, to)?),
    )
    .await;
    Ok(connected.map_err(|_| PeerError::Silent)??)
}

fn connector(broker: &Broker, purpose: &str) -> Connector {
    broker.connector.named(&format!("broker-{}-{purpose}", broker.id()))
}

fn address_of(broker: &Broker, to: BrokerId) -> Result<String, PeerError> {
    let (settings, image) = (broker.settings(), broker.view().image);
    let listener = &settings.listeners.inter_broker_name;
    let endpoint = image.cluster.broker(to).and_then(|it| it.endpoint(listener));
    endpoint
        .map(address)
        .ok_or_else(|| PeerError::NoListener(listener.clone()))
}

pub(crate) fn address(endpoint: &Endpoint) -> String {
    let (host, port) = (endpoint.host.to_string(), endpoint.port);
    Address { host, port }.to_string()
}

/// Sends a fetch whose sender is named in `replica_state`.
pub(crate) async fn fetch(peer: &Peer, mut request: FetchRequest, wait: Duration) -> Result<FetchResponse, PeerError> {
    let version = peer.version(ApiKey::Fetch, i16::MAX)?;
    if version < FIRST_FETCH_WITH_REPLICA_STATE {
        request.replica_id = std::mem::take(&mut request.replica_state).replica_id;
    }
    match peer.call_version(request.into(), version, wait).await? {
        Response::Fetch(response) => Ok(response),
        _ => Err(PeerError::Refused(ErrorCode::UnknownServerError)),
    }
}
