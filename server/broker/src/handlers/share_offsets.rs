//! DescribeShareGroupOffsets 0–1, AlterShareGroupOffsets 0 and DeleteShareGroupOffsets 0. The group's coordinator answers them, with the
//! help of the share coordinators and the partitions' leaders. Version 1 adds the lag (KIP-1226).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::share::requests::StateRequest;
use coordinator::share::{NO_START, StoredState};
use coordinator::{PartitionId, TopicLookup};
use metadata::image::FeaturesImage;
use model::{BrokerId, ErrorCode, PartitionIndex, Uuid};
use network::{Answer, RequestContext};
use protocol::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequest;
use protocol::messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponse;
use protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as AskedGroup;
use protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as Group,
    DescribeShareGroupOffsetsResponsePartition as Row, DescribeShareGroupOffsetsResponseTopic as Topic,
};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest};
use protocol::share::{CLOSING_EPOCH, InFlight, SESSIONLESS_TAG};
use protocol::{ApiKey, Request, Response, Text};
use security::{Operation, Resource};

use super::refuse;
use crate::components::Components;
use crate::coordinators::Extras;
use crate::peers::AskBroker;

pub(crate) const VERSIONS: [(ApiKey, RangeInclusive<i16>); 3] = [
    (ApiKey::DescribeShareGroupOffsets, 0..=1),
    (ApiKey::AlterShareGroupOffsets, 0..=0),
    (ApiKey::DeleteShareGroupOffsets, 0..=0),
];
const LEADER_WAIT_MAX: Duration = Duration::from_secs(2);
/// The timestamps with which ListOffsets returns the two ends of a log.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

pub(crate) async fn handle(components: &Arc<Components>, context: &RequestContext, request: Request) -> Answer {
    if let Err(reason) = components.broker.view().image.check_enabled(FeaturesImage::SHARE) {
        return refuse(&request, context, ErrorCode::UnsupportedVersion, &reason);
    }
    let group_id = match &request {
        Request::AlterShareGroupOffsets(it) => &it.group_id,
        Request::DeleteShareGroupOffsets(it) => &it.group_id,
        Request::DescribeShareGroupOffsets(request) => return describe(components, context, &request.groups).await,
        _ => return Answer::Close,
    };
    let changed = change(components, context, &request, group_id).await;
    components.queues.doubt(group_id);
    changed.map_or_else(|code| refuse(&request, context, code, code.name()), Answer::now)
}

async fn change(
    components: &Components,
    context: &RequestContext,
    request: &Request,
    group_id: &Text,
) -> Result<Response, ErrorCode> {
    let coordinators = &components.coordinators;
    let turn = coordinators.share_turn(group_id).await;
    if let Request::AlterShareGroupOffsets(_) = request {
        // An interrupted deletion must not take the new offsets.
        coordinators.do_share_work(group_id, &turn).await?;
    }
    let mut response = coordinators.groups.call(context, request, Extras::default()).await;
    match (request, &mut response) {
        (Request::AlterShareGroupOffsets(request), Response::AlterShareGroupOffsets(response))
            if response.error_code == 0 =>
        {
            set_offsets(components, request, response).await?;
        }
        (_, Response::DeleteShareGroupOffsets(response)) if response.error_code == 0 => {}
        _ => return Ok(response),
    }
    coordinators.do_share_work(group_id, &turn).await.map(|()| response)
}

/// The response has a row for each of the request, in the same order.
async fn set_offsets(
    components: &Components,
    request: &AlterShareGroupOffsetsRequest,
    response: &mut AlterShareGroupOffsetsResponse,
) -> Result<(), ErrorCode> {
    let state_epoch = components.coordinators.share_topics(&request.group_id)?.epoch;
    let (mut requests, mut rows) = (Vec::new(), Vec::new());
    for (asked, topic) in request.topics.iter().zip(&mut response.responses) {
        for (asked, row) in asked
            .partitions
            .iter()
            .zip(&mut topic.partitions)
            .filter(|it| it.1.error_code == 0)
        {
            let key = (request.group_id.clone(), (topic.topic_id, row.partition_index));
            requests.push((
                key,
                StateRequest::Initialize {
                    state_epoch,
                    start: asked.start_offset,
                },
            ));
            rows.push(row);
        }
    }
    let outcomes = components.coordinators.share_states(&requests).await;
    for (row, outcome) in rows.into_iter().zip(outcomes) {
        row.error_code = outcome.err().unwrap_or(ErrorCode::None).code();
    }
    Ok(())
}

async fn describe(components: &Arc<Components>, context: &RequestContext, groups: &[AskedGroup]) -> Answer {
    let mut response = DescribeShareGroupOffsetsResponse::default();
    for asked in groups {
        let mut group = Group {
            group_id: asked.group_id.clone(),
            ..Default::default()
        };
        match empty_rows(components, context, asked) {
            Ok(topics) => group.topics = topics,
            Err(code) => group.error_code = code.code(),
        }
        for topic in group.topics.iter_mut().filter(|it| !it.topic_id.is_zero()) {
            fill(components, &asked.group_id, topic).await;
        }
        response.groups.push(group);
    }
    Answer::now(response)
}

/// A topic that is unknown or denied has no id. A partition that was added to a topic starts at 0, although the group has yet to notice it.
fn empty_rows(components: &Components, context: &RequestContext, asked: &AskedGroup) -> Result<Vec<Topic>, ErrorCode> {
    let view = components.broker.view();
    let authorizer = components.broker.authorizer();
    let mut known = components.coordinators.share_topics(&asked.group_id)?.topics;
    known.retain(|(id, name, indexes)| {
        view.name(*id).is_some()
            && !indexes.is_empty()
            && authorizer.allows(&context.caller, Operation::Describe, Resource::Topic(name))
    });
    let wanted: Vec<(_, Vec<i32>)> = match &asked.topics {
        Some(topics) => topics
            .iter()
            .map(|it| (&it.topic_name, it.partitions.clone()))
            .collect(),
        None => known
            .iter()
            .map(|it| (&it.1, (0..view.partitions(&it.1)).collect()))
            .collect(),
    };
    let topics = wanted.into_iter().map(|(name, indexes)| {
        let denial = authorizer
            .check(&context.caller, Operation::Describe, Resource::Topic(name))
            .err()
            .map(|it| it.code);
        let id = view.id(name).filter(|_| denial.is_none());
        let initialized = known.iter().find(|it| Some(it.0) == id).map(|it| &it.2);
        let rows = indexes.iter().map(|&partition_index| {
            let unknown = (id.is_some() && !view.has_partition(name, partition_index))
                .then_some(ErrorCode::UnknownTopicOrPartition);
            let is_added =
                unknown.is_none() && initialized.is_some_and(|it| it.binary_search(&partition_index).is_err());
            Row {
                partition_index,
                start_offset: if is_added { 0 } else { NO_START },
                error_code: denial.or(unknown).map_or(0, ErrorCode::code),
                ..Default::default()
            }
        });
        Topic {
            topic_name: name.clone(),
            topic_id: id.unwrap_or(Uuid::ZERO),
            partitions: rows.collect(),
            ..Default::default()
        }
    });
    Ok(topics.collect())
}

async fn fill(components: &Arc<Components>, group_id: &Text, topic: &mut Topic) {
    let id = topic.topic_id;
    let name = &topic.topic_name;
    let view = components.broker.view();
    let rows = Vec::from_iter(topic.partitions.iter_mut().filter(|it| it.error_code == 0));
    let requests = Vec::from_iter(
        rows.iter()
            .map(|it| ((group_id.clone(), (id, it.partition_index)), StateRequest::Summary)),
    );
    let outcomes = components.coordinators.share_states(&requests).await;
    let mut by_leader = BTreeMap::<_, Vec<(&mut Row, StoredState)>>::new();
    for (row, outcome) in rows.into_iter().zip(outcomes) {
        let leader =
            PartitionIndex::from_wire(row.partition_index).and_then(|it| view.image.topics.partition(name, it)?.leader);
        match outcome {
            Err(code) => row.error_code = code.code(),
            Ok(mut state) => {
                if state.start == NO_START && row.start_offset != NO_START {
                    (state.start, state.finished) = (row.start_offset, 0);
                }
                (row.start_offset, row.leader_epoch) = (state.start, state.leader_epoch);
                if let Some(leader) = leader.filter(|_| state.start != NO_START && state.finished >= 0) {
                    by_leader.entry(leader).or_default().push((row, state));
                }
            }
        }
    }
    for (leader, rows) in by_leader {
        let indexes = Vec::from_iter(rows.iter().map(|it| it.0.partition_index));
        let (starts, ends, in_flight) = tokio::join!(
            list_offsets(components, leader, name, &indexes, EARLIEST),
            list_offsets(components, leader, name, &indexes, LATEST),
            in_flight(components, leader, group_id, id, &indexes),
        );
        for (row, state) in rows {
            let in_flight = in_flight.get(&(id, row.partition_index));
            if let Some((log_start, end)) = starts.get(&row.partition_index).zip(ends.get(&row.partition_index)) {
                // Retention may have deleted records that the group has not finished. Only those in flight still count.
                row.lag = end
                    .saturating_sub(state.start)
                    .saturating_sub(state.finished.into())
                    .min((end - log_start).saturating_add(in_flight.map_or(0, |it| it.deleted)))
                    .max(0);
            }
            in_flight
                .into_iter()
                .for_each(|it| it.add_to(&mut row.unknown_tagged_fields));
        }
    }
}

async fn list_offsets(
    components: &Arc<Components>,
    leader: BrokerId,
    name: &Text,
    indexes: &[i32],
    timestamp: i64,
) -> BTreeMap<i32, i64> {
    let partitions = indexes
        .iter()
        .map(|&partition_index| ListOffsetsPartition {
            partition_index,
            timestamp,
            ..Default::default()
        })
        .collect();
    let topics = vec![ListOffsetsTopic {
        name: name.clone(),
        partitions,
        ..Default::default()
    }];
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics,
        ..Default::default()
    };
    let Some(Response::ListOffsets(response)) = components.clone().ask(leader, request.into(), LEADER_WAIT_MAX).await
    else {
        return BTreeMap::new();
    };
    let rows = response.topics.iter().flat_map(|it| &it.partitions);
    rows.filter(|it| it.error_code == 0)
        .map(|it| (it.partition_index, it.offset))
        .collect()
}

/// A request that acknowledges nothing returns the counts.
async fn in_flight(
    components: &Arc<Components>,
    leader: BrokerId,
    group_id: &Text,
    topic_id: Uuid,
    indexes: &[i32],
) -> BTreeMap<PartitionId, InFlight> {
    let partitions = indexes
        .iter()
        .map(|&partition_index| AcknowledgePartition {
            partition_index,
            ..Default::default()
        })
        .collect();
    let mut request = ShareAcknowledgeRequest {
        group_id: Some(group_id.clone()),
        member_id: Some(client::NODE_CLIENT_ID.into()),
        share_session_epoch: CLOSING_EPOCH,
        topics: vec![AcknowledgeTopic {
            topic_id,
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    };
    request.unknown_tagged_fields.push(SESSIONLESS_TAG, Bytes::new());
    let Some(Response::ShareAcknowledge(response)) =
        components.clone().ask(leader, request.into(), LEADER_WAIT_MAX).await
    else {
        return BTreeMap::new();
    };
    let rows = response.responses.iter().flat_map(|it| &it.partitions);
    rows.filter_map(|it| Some(((topic_id, it.partition_index), InFlight::of(&it.unknown_tagged_fields)?)))
        .collect()
}
