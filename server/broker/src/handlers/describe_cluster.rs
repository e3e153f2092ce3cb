//! DescribeCluster, versions 0–2: returns the cluster id and the brokers. From version 2, a request can include fenced
//! brokers (KIP-1073).

use std::ops::RangeInclusive;
use std::sync::Arc;

use client::admin::FORWARDING_KEY_TAG;
use model::{BrokerId, ErrorCode};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};
use security::{ForwardingKeys, Operation, Resource};

use crate::node::Broker;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=2;
/// The only endpoint type that this listener describes. The controller listener describes controllers (KIP-919).
const ENDPOINT_TYPE_BROKERS: i8 = 1;

pub(crate) fn handle(broker: &Arc<Broker>, context: &RequestContext, request: &DescribeClusterRequest) -> Answer {
    if request.endpoint_type != ENDPOINT_TYPE_BROKERS {
        let code = match request.endpoint_type {
            2 => ErrorCode::MismatchedEndpointType,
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
