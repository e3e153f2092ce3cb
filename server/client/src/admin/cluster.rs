//! Describes the cluster.

use model::BrokerId;
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};

use super::answer_of;
use super::probe::node_from;
use crate::{CallContext, Client, Error, Node, Target};

/// The cluster's id, controller and brokers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cluster {
    pub id: String,
    /// The broker that requests to the controller go to.
    pub controller: Option<BrokerId>,
    /// Sorted by id.
    pub brokers: Vec<Node>,
}

impl Client {
    /// # Errors
    /// An error from the broker or from [`Client::call`].
    pub async fn describe_cluster(&self, context: &CallContext) -> Result<Cluster, Error> {
        let response = self.ask_cluster(context, false).await?;
        let mut brokers: Vec<Node> = response.brokers.iter().filter_map(node_from).collect();
        brokers.sort_by_key(|node| node.id);
        Ok(Cluster {
            id: response.cluster_id.to_string(),
            controller: BrokerId::from_wire(response.controller_id),
            brokers,
        })
    }

    pub(super) async fn ask_cluster(
        &self,
        context: &CallContext,
        include_fenced_brokers: bool,
    ) -> Result<DescribeClusterResponse, Error> {
        let request = DescribeClusterRequest {
            include_fenced_brokers,
            ..Default::default()
        };
        let described = self.administer(context, Target::AnyBroker, request, |response| {
            let response = answer_of!(response, DescribeCluster);
            Error::check(response.error_code, response.error_message.as_deref(), || {
                "describing the cluster".to_owned()
            })?;
            Ok(response)
        });
        match described.await {
            Err(Error::Unsupported(_)) => self.cluster_from_metadata(context).await,
            described => described,
        }
    }

    async fn cluster_from_metadata(&self, context: &CallContext) -> Result<DescribeClusterResponse, Error> {
        let metadata = self.ask_metadata(context, Some(Vec::new()), false).await?;
        let brokers = metadata.brokers.into_iter().map(|broker| DescribeClusterBroker {
            broker_id: broker.node_id,
            host: broker.host,
            port: broker.port,
            rack: broker.rack,
            ..Default::default()
        });
        Ok(DescribeClusterResponse {
            cluster_id: metadata.cluster_id.unwrap_or_default(),
            controller_id: metadata.controller_id,
            brokers: brokers.collect(),
            ..Default::default()
        })
    }
}
