//! The APIs of groups and their offsets that the group coordinators handle.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use coordinator::TopicLookup;
use metadata::image::FeaturesImage;
use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::messages::delete_share_group_offsets_request::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use protocol::{ApiKey, Request, Response, Text};
use security::Resource;

use crate::components::Components;
use crate::coordinators::Extras;
use crate::node::Broker;
use crate::peers::own_context;

pub(crate) const VERSIONS: [(ApiKey, RangeInclusive<i16>); 14] = [
    (ApiKey::ConsumerGroupHeartbeat, 0..=1),
    (ApiKey::ConsumerGroupDescribe, 0..=1),
    (ApiKey::ShareGroupHeartbeat, 1..=1),
    (ApiKey::ShareGroupDescribe, 1..=1),
    (ApiKey::OffsetCommit, 2..=10),
    (ApiKey::OffsetFetch, 1..=10),
    (ApiKey::JoinGroup, 0..=9),
    (ApiKey::Heartbeat, 0..=4),
    (ApiKey::LeaveGroup, 0..=5),
    (ApiKey::SyncGroup, 0..=5),
    (ApiKey::DescribeGroups, 0..=6),
    (ApiKey::ListGroups, 0..=5),
    (ApiKey::DeleteGroups, 0..=3),
    (ApiKey::OffsetDelete, 0..=0),
];

/// A member's heartbeat waits this long for another request that initializes the group's partitions.
const TURN_WAIT_MAX: Duration = Duration::from_secs(2);

pub(crate) async fn handle(components: &Arc<Components>, context: &RequestContext, request: Request) -> Answer {
    let broker = &components.broker;
    let coordinators = &components.coordinators;
    if let Err(reason) = check_enabled(broker, &request) {
        return super::refuse(&request, context, ErrorCode::UnsupportedVersion, &reason);
    }
    if let Request::DeleteGroups(it) = &request {
        for group_id in &it.groups_names {
            Box::pin(delete_share_state(components, group_id)).await;
        }
    }
    let mut response = coordinators.groups.call(context, &request, Extras::default()).await;
    if let Request::ShareGroupHeartbeat(it) = &request
        && coordinators.has_share_work(&it.group_id)
        && let Ok(turn) = tokio::time::timeout(TURN_WAIT_MAX, coordinators.share_turn(&it.group_id)).await
    {
        let outcome = Box::pin(coordinators.do_share_work(&it.group_id, &turn)).await;
        components
            .queues
            .note_initialization(&it.group_id, outcome, broker.clock().monotonic());
    }
    let (authorizer, names) = (broker.authorizer(), |id| broker.view().name(id));
    authorizer.refuse_named_offsets(&context.caller, &request, &mut response, &names);
    authorizer.filter(&context.caller, &mut response, &names);
    macro_rules! add_operations {
        ($($api:ident),+) => {
            match (&request, &mut response) {
                $((Request::$api(request), Response::$api(response)) if request.include_authorized_operations => {
                    for group in response.groups.iter_mut().filter(|it| it.error_code == ErrorCode::None.code()) {
                        group.authorized_operations = authorizer.operations(&context.caller, Resource::Group(&group.group_id));
                    }
                })+
                _ => {}
            }
        };
    }
    add_operations!(DescribeGroups, ConsumerGroupDescribe, ShareGroupDescribe);
    Answer::now(response)
}

fn check_enabled(broker: &Broker, request: &Request) -> Result<(), String> {
    match request {
        Request::ConsumerGroupHeartbeat(_) if !broker.settings().consumer_groups.is_enabled => {
            Err("group.coordinator.rebalance.protocols does not include consumer".to_owned())
        }
        Request::ConsumerGroupHeartbeat(_) => broker.view().image.check_enabled(FeaturesImage::GROUP),
        Request::ShareGroupHeartbeat(_) => broker.view().image.check_enabled(FeaturesImage::SHARE),
        _ => Ok(()),
    }
}

/// The coordinator refuses to delete a share group that has members or state, so it reports any failure of this.
async fn delete_share_state(components: &Components, group_id: &Text) {
    let coordinators = &components.coordinators;
    let known = coordinators.share_topics(group_id).unwrap_or_default().topics;
    let topics = Vec::from_iter(known.into_iter().map(|it| DeleteShareGroupOffsetsRequestTopic {
        topic_name: it.1,
        ..Default::default()
    }));
    if topics.is_empty() {
        return;
    }
    let request = DeleteShareGroupOffsetsRequest {
        group_id: group_id.clone(),
        topics,
        ..Default::default()
    }
    .into();
    let turn = coordinators.share_turn(group_id).await;
    let response = coordinators
        .groups
        .call(&own_context(&request), &request, Extras::default())
        .await;
    if matches!(response, Response::DeleteShareGroupOffsets(it) if it.error_code == ErrorCode::None.code()) {
        let _reported_later = coordinators.do_share_work(group_id, &turn).await;
        components.queues.doubt(group_id);
    }
}
