//! DescribeCluster, versions 0–2: returns the cluster id and the brokers. From version 2, a request can include fenced
//! brokers (KIP-1073). With a tagged field of Millstream's own, it lists the controllers instead.

use std::ops::RangeInclusive;
use std::sync::Arc;

use client::admin::{CONTROLLER_LISTENER_TAG, FORWARDING_KEY_TAG};
use model::{BrokerId, ErrorCode};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};
use security::{ForwardingKeys, Operation, Resource};

use crate::node::Broker;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=2;
const ENDPOINT_TYPE_BROKERS: i8 = 1;
/// In Kafka, only a controller listener describes these (KIP-919).
const ENDPOINT_TYPE_CONTROLLERS: i8 = 2;

pub(crate) fn handle(broker: &Arc<Broker>, context: &RequestContext, request: &DescribeClusterRequest) -> Answer {
    if request.endpoint_type == ENDPOINT_TYPE_CONTROLLERS
        && let Some(listener) = request.unknown_tagged_fields.get(CONTROLLER_LISTENER_TAG)
    {
        return Answer::now(controllers(broker, context, listener));
    }
    if request.endpoint_type != ENDPOINT_TYPE_BROKERS {
        let code = match request.endpoint_type {
            ENDPOINT_TYPE_CONTROLLERS => ErrorCode::MismatchedEndpointType,
            _ => ErrorCode::UnsupportedEndpointType,
        };
        return Answer::now(DescribeClusterResponse {
            error_code: code.code(),
            error_message: Some("this listener describes only broker endpoints".into()),
            ..Default::default()
        });
    }
    let view = broker.view();
    let brokers = view
        .image
        .cluster
        .brokers
        .values()
        .filter(|registration| request.include_fenced_brokers || !registration.fenced)
        .filter_map(|registration| {
            let endpoint = registration.endpoint(&context.listener)?;
            Some(DescribeClusterBroker {
                broker_id: registration.id.get(),
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: registration.rack.clone(),
                is_fenced: registration.fenced,
                ..Default::default()
            })
        })
        .collect();
    let (authorizer, caller) = (broker.authorizer(), &context.caller);
    let mut response = DescribeClusterResponse {
        cluster_id: Text::from(broker.cluster_id()),
        controller_id: view.live_brokers().map(|it| it.id).min().map_or(-1, BrokerId::get),
        brokers,
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            authorizer.operations(caller, Resource::Cluster)
        } else {
            i32::MIN
        },
        ..Default::default()
    };
    if request.unknown_tagged_fields.get(FORWARDING_KEY_TAG).is_some()
        && authorizer.grants(caller, Operation::ClusterAction, Resource::Cluster)
    {
        let keys = ForwardingKeys::derive(&broker.forwarding_secret, broker.clock().monotonic().since_start());
        response
            .unknown_tagged_fields
            .push(FORWARDING_KEY_TAG, keys.encode().into());
    }
    Answer::now(response)
}

/// It needs the same right as DescribeQuorum, which shows the addresses of the voters.
fn controllers(broker: &Broker, context: &RequestContext, listener: &[u8]) -> DescribeClusterResponse {
    if let Err(denial) = broker
        .authorizer()
        .check(&context.caller, Operation::Describe, Resource::Cluster)
    {
        return DescribeClusterResponse {
            error_code: denial.code.code(),
            error_message: Some(denial.reason.into()),
            ..Default::default()
        };
    }

    let view = broker.view();
    let controllers = view.image.cluster.controllers.values().filter_map(|controller| {
        let mut endpoints = controller.endpoints.iter();
        let endpoint = endpoints.find(|endpoint| endpoint.name.as_bytes() == listener)?;
        Some(DescribeClusterBroker {
            broker_id: controller.id.get(),
            host: endpoint.host.clone(),
            port: endpoint.port.into(),
            rack: None,
            ..Default::default()
        })
    });
    DescribeClusterResponse {
        endpoint_type: ENDPOINT_TYPE_CONTROLLERS,
        cluster_id: broker.cluster_id().into(),
        brokers: controllers.collect(),
        ..Default::default()
    }
}
