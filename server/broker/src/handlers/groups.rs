//! The classic group protocol and offset APIs, handled by the group coordinators: JoinGroup 0–9, SyncGroup 0–5,
//! Heartbeat 0–4, LeaveGroup 0–5, OffsetCommit 2–10, OffsetFetch 1–10, OffsetDelete 0, DescribeGroups 0–6, ListGroups
//! 0–5, DeleteGroups 0–3.

use std::ops::RangeInclusive;
use std::sync::Arc;

use coordinator::TopicLookup;
use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::{ApiKey, Request, Response};
use security::Resource;

use crate::coordinators::Extras;
use crate::workers::Workers;

pub(crate) const VERSIONS: [(ApiKey, RangeInclusive<i16>); 10] = [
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

pub(crate) async fn handle(workers: &Arc<Workers>, context: &RequestContext, request: Request) -> Answer {
    let wants_operations = matches!(&request, Request::DescribeGroups(it) if it.include_authorized_operations);
    let mut response = workers
        .coordinators
        .groups
        .call(context, &request, Extras::default())
        .await;
    let broker = &workers.broker;
    let (authorizer, names) = (broker.authorizer(), |id| broker.view().name(id));
    authorizer.refuse_named_offsets(&context.caller, &request, &mut response, &names);
    authorizer.filter(&context.caller, &mut response, &names);
    if wants_operations && let Response::DescribeGroups(described) = &mut response {
        for group in &mut described.groups {
            if group.error_code == ErrorCode::None.code() {
                group.authorized_operations = authorizer.operations(&context.caller, Resource::Group(&group.group_id));
            }
        }
    }
    Answer::now(response)
}
