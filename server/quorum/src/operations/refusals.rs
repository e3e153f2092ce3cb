//! Builds the error responses of the APIs that have an error code for each item.

use model::Uuid;
use protocol::messages::create_partitions_response::{CreatePartitionsResponse, CreatePartitionsTopicResult};
use protocol::messages::create_topics_response::{CreatableTopicResult, CreateTopicsResponse};
use protocol::messages::delete_topics_response::{DeletableTopicResult, DeleteTopicsResponse};
use protocol::messages::elect_leaders_response::{ElectLeadersResponse, PartitionResult, ReplicaElectionResult};
use protocol::messages::incremental_alter_configs_response::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
};
use protocol::{Request, Response, Text};

/// A refusal in the protocol's types, with the version of the response.
pub(super) struct WireRefusal {
    pub(super) code: i16,
    pub(super) message: Option<Text>,
    pub(super) version: i16,
}

pub(super) fn create_topics(request: &Request, refusal: WireRefusal) -> Option<Response> {
    let Request::CreateTopics(request) = request else {
        return None;
    };
    let results = request.topics.iter().map(|topic| CreatableTopicResult {
        name: topic.name.clone(),
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        ..Default::default()
    });
    Some(Response::from(CreateTopicsResponse {
        topics: results.collect(),
        ..Default::default()
    }))
}

pub(super) fn delete_topics(request: &Request, refusal: WireRefusal) -> Option<Response> {
    let Request::DeleteTopics(request) = request else {
        return None;
    };
    let by_name = request.topic_names.iter().map(|name| (Some(name.clone()), Uuid::ZERO));
    let by_state = request.topics.iter().map(|topic| (topic.name.clone(), topic.topic_id));
    let results = by_name.chain(by_state).map(|(name, topic_id)| DeletableTopicResult {
        name,
        topic_id,
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        ..Default::default()
    });
    Some(Response::from(DeleteTopicsResponse {
        responses: results.collect(),
        ..Default::default()
    }))
}

pub(super) fn create_partitions(request: &Request, refusal: WireRefusal) -> Option<Response> {
    let Request::CreatePartitions(request) = request else {
        return None;
    };
    let results = request.topics.iter().map(|topic| CreatePartitionsTopicResult {
        name: topic.name.clone(),
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        ..Default::default()
    });
    Some(Response::from(CreatePartitionsResponse {
        results: results.collect(),
        ..Default::default()
    }))
}

pub(super) fn incremental_alter_configs(request: &Request, refusal: WireRefusal) -> Option<Response> {
    let Request::IncrementalAlterConfigs(request) = request else {
        return None;
    };
    let results = request.resources.iter().map(|resource| AlterConfigsResourceResponse {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        ..Default::default()
    });
    Some(Response::from(IncrementalAlterConfigsResponse {
        responses: results.collect(),
        ..Default::default()
    }))
}

pub(super) fn elect_leaders(request: &Request, refusal: WireRefusal) -> Option<Response> {
    let Request::ElectLeaders(request) = request else {
        return None;
    };
    let partition = |index: &i32| PartitionResult {
        partition_id: *index,
        error_code: refusal.code,
        error_message: refusal.message.clone(),
        ..Default::default()
    };
    let results = request
        .topic_partitions
        .iter()
        .flatten()
        .map(|topic| ReplicaElectionResult {
            topic: topic.topic.clone(),
            partition_result: topic.partitions.iter().map(partition).collect(),
            ..Default::default()
        });
    Some(Response::from(ElectLeadersResponse {
        // Version 0 has no code for the whole request.
        error_code: if refusal.version == 0 { 0 } else { refusal.code },
        replica_election_results: results.collect(),
        ..Default::default()
    }))
}
