//! DescribeTopicPartitions, version 0: returns topics sorted by name, with their eligible leader replicas (KIP-966).
//! Each page has a limited number of partitions.
//!
//! The cursor names the first partition of the next page. Topics that sort before it are left out. Unlike in Metadata,
//! a partition without a leader has no error code.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use metadata::image::{PartitionImage, TopicImage};
use model::{BrokerId, ErrorCode, TopicName};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::describe_topic_partitions_request::DescribeTopicPartitionsRequest;
use protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponse, DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
};
use security::{Operation, Resource};

use crate::node::Broker;
use crate::view::View;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=0;

pub(crate) fn handle(
    broker: &Arc<Broker>,
    context: &RequestContext,
    request: &DescribeTopicPartitionsRequest,
) -> Answer {
    let view = broker.view();
    let (authorizer, caller) = (broker.authorizer(), &context.caller);
    let is_visible = |name: &str| match request.topics.is_empty() {
        true => authorizer.allows(caller, Operation::Describe, Resource::Topic(name)),
        false => authorizer
            .check(caller, Operation::Describe, Resource::Topic(name))
            .is_ok(),
    };
    let operations = |name: &str| authorizer.operations(caller, Resource::Topic(name));
    let names: BTreeSet<Text> = if request.topics.is_empty() {
        view.image
            .topics
            .iter()
            .map(|topic| Text::from(topic.name.as_str()))
            .filter(|name| is_visible(name))
            .collect()
    } else {
        request.topics.iter().map(|topic| topic.name.clone()).collect()
    };
    if let Some(cursor) = &request.cursor
        && (cursor.partition_index < 0 || !(request.topics.is_empty() || names.contains(&cursor.topic_name)))
    {
        return Answer::now(invalid_request(request));
    }
    let (from_topic, from_partition) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.clone(), cursor.partition_index),
        None => (Text::default(), 0),
    };
    let page = usize::try_from(request.response_partition_limit).unwrap_or(0).max(1);
    let mut room = page.min(broker.settings().fetch.request_partitions_max);
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.iter().filter(|name| ***name >= *from_topic) {
        if room == 0 {
            response.next_cursor = Some(Cursor {
                topic_name: name.clone(),
                ..Default::default()
            });
            break;
        }
        let first = if *name == from_topic { from_partition } else { 0 };
        let Some(topic) = view.image.topics.by_name(name).filter(|_| is_visible(name)) else {
            let mut refused = refuse(name, is_visible(name));
            if is_visible(name) {
                refused.topic_authorized_operations = operations(name);
            }
            response.topics.push(refused);
            continue;
        };
        let (mut rendered, next) = render(&view, context, topic, first, room);
        rendered.topic_authorized_operations = operations(name);
        room -= rendered.partitions.len();
        response.topics.push(rendered);
        if let Some(partition_index) = next {
            response.next_cursor = Some(Cursor {
                topic_name: name.clone(),
                partition_index,
                ..Default::default()
            });
            break;
        }
    }
    Answer::now(response)
}

fn invalid_request(request: &DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.iter().map(|topic| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::InvalidRequest.code(),
        name: Some(topic.name.clone()),
        ..Default::default()
    });
    DescribeTopicPartitionsResponse {
        topics: topics.collect(),
        ..Default::default()
    }
}

fn refuse(name: &Text, is_visible: bool) -> DescribeTopicPartitionsResponseTopic {
    let code = match TopicName::new(name) {
        _ if !is_visible => ErrorCode::TopicAuthorizationFailed,
        Ok(_) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    DescribeTopicPartitionsResponseTopic {
        error_code: code.code(),
        name: Some(name.clone()),
        ..Default::default()
    }
}

/// Returns at most `room` partitions starting at `first`, and the index of the first partition that did not fit.
fn render(
    view: &View,
    context: &RequestContext,
    topic: &TopicImage,
    first: i32,
    room: usize,
) -> (DescribeTopicPartitionsResponseTopic, Option<i32>) {
    let mut left = topic.partitions.iter().filter(|(index, _)| index.get() >= first);
    let partitions = left
        .by_ref()
        .take(room)
        .map(|(index, partition)| render_partition(view, context, index.get(), partition))
        .collect();
    let rendered = DescribeTopicPartitionsResponseTopic {
        name: Some(Text::from(topic.name.as_str())),
        topic_id: topic.id,
        is_internal: crate::internal_topics::is_marked_internal(&topic.name),
        partitions,
        ..Default::default()
    };
    (rendered, left.next().map(|(index, _)| index.get()))
}

fn render_partition(
    view: &View,
    context: &RequestContext,
    partition_index: i32,
    partition: &PartitionImage,
) -> DescribeTopicPartitionsResponsePartition {
    let leader = partition.leader.filter(|it| view.is_reachable(*it, &context.listener));
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|broker| broker.get()).collect::<Vec<i32>>();
    DescribeTopicPartitionsResponsePartition {
        partition_index,
        leader_id: leader.map_or(-1, BrokerId::get),
        leader_epoch: partition.leader_epoch.get(),
        replica_nodes: ids(&partition.replicas),
        isr_nodes: ids(&partition.in_sync_replicas),
        eligible_leader_replicas: Some(ids(&partition.eligible_leader_replicas)),
        last_known_elr: Some(ids(&partition.last_known_eligible)),
        offline_replicas: view.offline_replicas(partition, &context.listener),
        ..Default::default()
    }
}
