//! Metadata, versions 0–13: returns the live brokers and the requested topics with their partition leaders.
//!
//! - Version 0 requests all topics with an empty list, later versions with null. Topics have ids from version 10
//!   (KIP-516) and can be requested by id alone from version 12.
//! - A missing topic is created if both `auto.create.topics.enable` and the request allow it. The response is still
//!   UNKNOWN_TOPIC_OR_PARTITION, and the client retries.
//! - The reported controller is a live broker, which forwards requests to the real controller (KIP-590).

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use metadata::image::{PartitionImage, TopicImage};
use model::{BrokerId, ErrorCode, LeaderEpoch, TopicName};
use network::{Answer, RequestContext};
use protocol::Text;
use protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use protocol::messages::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use security::{Operation, Resource};

use crate::node::Broker;
use crate::topic_creation::create_missing_topics;
use crate::view::View;

pub(crate) const VERSIONS: RangeInclusive<i16> = 0..=13;
const FIRST_WITH_AUTO_CREATION_FLAG: i16 = 4;
const FIRST_WITH_LISTENER_NOT_FOUND: i16 = 6;
const FIRST_WITH_NULL_NAMES: i16 = 12;
/// The response value if the client did not request the authorized operations (KIP-430).
const OPERATIONS_NOT_ASKED: i32 = i32::MIN;

pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: MetadataRequest) -> Answer {
    let version = context.api_version;
    let requested = request.topics.as_deref().unwrap_or_default();
    let by_id = requested.iter().any(|asked| !asked.topic_id.is_zero());
    // Versions 10 and 11 have the fields for a look-up by id, but Kafka does not allow their use.
    if version < FIRST_WITH_NULL_NAMES && (by_id || requested.iter().any(|asked| asked.name.is_none())) {
        let topics = requested
            .iter()
            .map(|asked| refuse(version, asked, ErrorCode::InvalidRequest));
        return Answer::now(MetadataResponse {
            topics: topics.collect(),
            ..MetadataResponse::default()
        });
    }
    let view = broker.view();
    let all = match &request.topics {
        None => true,
        Some(topics) => version == 0 && topics.is_empty(),
    };
    let mut topics = Vec::new();
    let mut missing = Vec::new();
    let may_create = version < FIRST_WITH_AUTO_CREATION_FLAG || request.allow_auto_topic_creation;
    let creates = may_create && broker.settings().auto_create_topics;
    let (authorizer, caller) = (broker.authorizer(), &context.caller);
    let may = |operation, name: &str| authorizer.check(caller, operation, Resource::Topic(name)).is_ok();
    if all {
        let visible = view
            .image
            .topics
            .iter()
            .filter(|it| authorizer.allows(caller, Operation::Describe, Resource::Topic(it.name.as_str())));
        topics.extend(visible.map(|topic| render_topic(&view, context, topic)));
    } else {
        let mut seen = BTreeSet::new();
        for asked in requested {
            // As in Kafka, each topic is answered once, and a request with ids is answered for the ids only.
            if (by_id && asked.topic_id.is_zero()) || !seen.insert((asked.topic_id, &asked.name)) {
                continue;
            }
            let found = find(&view, asked);
            let name = found
                .as_ref()
                .map_or(asked.name.as_deref(), |it| Some(it.name.as_str()));
            match found {
                _ if name.is_some_and(|it| !may(Operation::Describe, it)) => {
                    topics.push(refuse(version, asked, ErrorCode::TopicAuthorizationFailed));
                }
                Ok(topic) => topics.push(render_topic(&view, context, topic)),
                Err((_, Some(name))) if creates && !may(Operation::Create, name.as_str()) => {
                    topics.push(refuse(version, asked, ErrorCode::TopicAuthorizationFailed));
                }
                Err((code, name)) => {
                    missing.extend(name);
                    topics.push(refuse(version, asked, code));
                }
            }
        }
    }
    for topic in &mut topics {
        let is_denied = topic.error_code == ErrorCode::TopicAuthorizationFailed.code();
        if let Some(name) = topic
            .name
            .as_deref()
            .filter(|_| request.include_topic_authorized_operations && !is_denied)
        {
            topic.topic_authorized_operations = broker.authorizer().operations(&context.caller, Resource::Topic(name));
        }
    }
    if creates && !missing.is_empty() {
        create_missing_topics(broker, missing).await;
    }
    let controller = view.live_brokers().map(|registration| registration.id).min();
    Answer::now(MetadataResponse {
        brokers: brokers(&view, broker.id(), context),
        cluster_id: Some(Text::from(broker.cluster_id())),
        controller_id: controller.map_or(-1, BrokerId::get),
        topics,
        cluster_authorized_operations: if request.include_cluster_authorized_operations {
            broker.authorizer().operations(&context.caller, Resource::Cluster)
        } else {
            OPERATIONS_NOT_ASKED
        },
        ..MetadataResponse::default()
    })
}

/// Lists this broker if all are fenced, as when the last one shuts down. librdkafka forgets every broker after an empty
/// list and never connects again.
fn brokers(view: &View, own: BrokerId, context: &RequestContext) -> Vec<MetadataResponseBroker> {
    let last_resort = view
        .image
        .cluster
        .broker(own)
        .filter(|_| view.live_brokers().next().is_none());
    view.live_brokers()
        .chain(last_resort)
        .filter_map(|registration| {
            let endpoint = registration.endpoint(&context.listener)?;
            Some(MetadataResponseBroker {
                node_id: registration.id.get(),
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: registration.rack.clone(),
                ..Default::default()
            })
        })
        .collect()
}

/// Finds a requested topic, by id if one is given. The error includes the topic name if the topic could be created.
fn find<'a>(view: &'a View, asked: &MetadataRequestTopic) -> Result<&'a TopicImage, (ErrorCode, Option<TopicName>)> {
    if !asked.topic_id.is_zero() {
        let found = view.image.topics.by_id(asked.topic_id).map(AsRef::as_ref);
        return found.ok_or((ErrorCode::UnknownTopicId, None));
    }
    let name = asked.name.as_deref().unwrap_or_default();
    if let Some(topic) = view.image.topics.by_name(name) {
        return Ok(topic);
    }
    match TopicName::new(name) {
        Ok(name) => Err((ErrorCode::UnknownTopicOrPartition, Some(name))),
        Err(_) => Err((ErrorCode::InvalidTopicException, None)),
    }
}

fn refuse(version: i16, asked: &MetadataRequestTopic, code: ErrorCode) -> MetadataResponseTopic {
    let name = asked.name.as_deref().and_then(|name| TopicName::new(name).ok());
    let by_id = !asked.topic_id.is_zero();
    MetadataResponseTopic {
        error_code: code.code(),
        name: if by_id && version >= FIRST_WITH_NULL_NAMES {
            None
        } else {
            asked.name.clone().or(Some(Text::new()))
        },
        topic_id: asked.topic_id,
        is_internal: code == ErrorCode::UnknownTopicOrPartition
            && name.is_some_and(|name| crate::internal_topics::is_marked_internal(&name)),
        topic_authorized_operations: OPERATIONS_NOT_ASKED,
        ..Default::default()
    }
}

fn render_topic(view: &View, context: &RequestContext, topic: &TopicImage) -> MetadataResponseTopic {
    MetadataResponseTopic {
        name: Some(Text::from(topic.name.as_str())),
        topic_id: topic.id,
        is_internal: crate::internal_topics::is_marked_internal(&topic.name),
        partitions: topic
            .partitions
            .iter()
            .map(|(index, partition)| render_partition(view, context, index.get(), partition))
            .collect(),
        topic_authorized_operations: OPERATIONS_NOT_ASKED,
        ..Default::default()
    }
}

fn render_partition(
    view: &View,
    context: &RequestContext,
    partition_index: i32,
    partition: &PartitionImage,
) -> MetadataResponsePartition {
    let leader = partition.leader.filter(|it| view.is_reachable(*it, &context.listener));
    let registration = partition.leader.and_then(|leader| view.image.cluster.broker(leader));
    let lacks_listener = registration.is_some_and(|it| it.endpoint(&context.listener).is_none());
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|broker| broker.get()).collect::<Vec<i32>>();
    MetadataResponsePartition {
        error_code: if leader.is_some() {
            ErrorCode::None
        } else if lacks_listener && context.api_version >= FIRST_WITH_LISTENER_NOT_FOUND {
            ErrorCode::ListenerNotFound
        } else {
            ErrorCode::LeaderNotAvailable
        }
        .code(),
        partition_index,
        leader_id: leader.map_or(-1, BrokerId::get),
        leader_epoch: LeaderEpoch::get(partition.leader_epoch),
        replica_nodes: ids(&partition.replicas),
        isr_nodes: ids(&partition.in_sync_replicas),
        offline_replicas: view.offline_replicas(partition, &context.listener),
        ..Default::default()
    }
}
