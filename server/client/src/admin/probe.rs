//! Single requests to a node that may be dead or frozen.
//!
//! A probe has its own connection and a short deadline. A forwarded request that waits for a controller therefore
//! delays no other request, and an unresponsive node delays nothing for long.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use network::{CallError, Peer};
use protocol::messages::describe_cluster_response::DescribeClusterBroker;
use protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::{Request, Response, Text};
use tokio::time::timeout;

use super::configs::ConfigResource;
use crate::call::{Route, version_max};
use crate::{CallContext, Client, Node};

pub(super) const PROBE_WAIT_MAX: Duration = Duration::from_secs(2);

/// The non-empty configuration values of a resource, by key.
pub(super) type Values = BTreeMap<String, String>;

/// Why a probe has no response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unanswered {
    /// The node runs, but lacks the API.
    Unsupported,
    Failed,
}

impl Client {
    /// Returns `None` if the node does not answer in time.
    pub(super) async fn probe(&self, context: &CallContext, route: &Route, request: Request) -> Option<Response> {
        Session::new(self, context, route.clone()).ask(request).await
    }

    pub(super) fn route_to(&self, broker: &Node) -> Route {
        if self.local_id() == Some(broker.id) {
            Route::Local
        } else {
            Route::Remote(broker.address())
        }
    }
}

/// Consecutive probes of one node on one connection. After a failure, the others fail at once.
pub(super) struct Session {
    client: Client,
    context: CallContext,
    route: Route,
    peer: Option<Peer>,
    has_failed: bool,
}

impl Session {
    pub(super) fn new(client: &Client, context: &CallContext, route: Route) -> Self {
        Session {
            client: client.clone(),
            context: context.clone(),
            route,
            peer: None,
            has_failed: false,
        }
    }

    pub(super) async fn ask(&mut self, request: Request) -> Option<Response> {
        self.try_ask(request).await.ok()
    }

    pub(super) async fn try_ask(&mut self, request: Request) -> Result<Response, Unanswered> {
        if self.has_failed {
            return Err(Unanswered::Failed);
        }
        let answer = self.exchange(request).await;
        self.has_failed = matches!(answer, Err(Unanswered::Failed));
        answer
    }

    async fn exchange(&mut self, request: Request) -> Result<Response, Unanswered> {
        let Route::Remote(address) = &self.route else {
            // An in-process request may never wait, and a series of them must not hold the thread.
            tokio::task::yield_now().await;
            return self
                .client
                .exchange(&self.context, &self.route, request, PROBE_WAIT_MAX)
                .await
                .map_err(|_| Unanswered::Failed);
        };
        self.client
            .check_outgoing(&self.context, &request)
            .map_err(|_| Unanswered::Failed)?;
        let call = async {
            let peer = match &mut self.peer {
                Some(peer) => peer,
                none => none.insert(self.client.connector().peer(address).await?),
            };
            let version_max = version_max(request.api_key());
            peer.call(request, version_max, PROBE_WAIT_MAX).await
        };
        let mut answer = timeout(PROBE_WAIT_MAX, call).await.map_err(|_| Unanswered::Failed)?;
        answer
            .iter_mut()
            .for_each(|it| self.client.filter_incoming(&self.context, it));
        answer.map_err(|error| {
            tracing::debug!(%error, "probe failed");
            match error {
                CallError::Unsupported { .. } | CallError::TooOld { .. } => Unanswered::Unsupported,
                _ => Unanswered::Failed,
            }
        })
    }
}

/// A request for some keys of several resources.
pub(super) fn values_request(resources: impl IntoIterator<Item = ConfigResource>, keys: &[&str]) -> Request {
    let resources = resources.into_iter().map(|resource| {
        let (resource_type, resource_name) = resource.wire();
        DescribeConfigsResource {
            resource_type,
            resource_name,
            configuration_keys: Some(keys.iter().map(|key| Text::from(*key)).collect()),
            ..Default::default()
        }
    });
    DescribeConfigsRequest {
        resources: resources.collect(),
        ..Default::default()
    }
    .into()
}

/// The values in the response to [`values_request`], by resource name. Resources with an error are left out.
pub(super) fn values_from(response: Response) -> BTreeMap<String, Values> {
    let Response::DescribeConfigs(response) = response else {
        return BTreeMap::new();
    };
    let rows = response.results.iter().filter(|row| row.error_code == 0).map(|row| {
        let values = row
            .configs
            .iter()
            .filter_map(|it| Some((it.name.to_string(), it.value.as_deref()?.trim().to_owned())));
        (
            row.resource_name.to_string(),
            values.filter(|(_, value)| !value.is_empty()).collect(),
        )
    });
    rows.collect()
}

pub(super) fn node_from(row: &DescribeClusterBroker) -> Option<Node> {
    Some(Node {
        id: BrokerId::from_wire(row.broker_id)?,
        host: row.host.to_string(),
        port: u16::try_from(row.port).ok()?,
        rack: row.rack.as_ref().map(ToString::to_string),
    })
}

pub(super) fn partition_from(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition {
        topic: TopicName::new(topic).ok()?,
        partition: PartitionIndex::from_wire(index)?,
    })
}
