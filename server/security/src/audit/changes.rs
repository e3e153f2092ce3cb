//! What each administrative request changes, for its audit events. No detail has a configuration's value or a credential.

use protocol::{Request, Text};
use serde_json::{Value, json};

use crate::acl::{Acl, OPERATIONS, PREFIXED, RESOURCE_TYPES, name_of};
use crate::apis::{TopicNames, config_resource};
use crate::authorizer::Resource::{self, Cluster, Group, Topic};

/// Calls `each` for every resource that the request changes.
#[rustfmt::skip]
pub(crate) fn changes(request: &Request, names: TopicNames<'_>, each: &mut dyn FnMut(Resource<'_>, Value)) {
    match request {
        Request::CreateTopics(it) if !it.validate_only => it.topics.iter().for_each(|it| each(Topic(&it.name), Value::Null)),
        Request::CreatePartitions(it) if !it.validate_only => {
            it.topics.iter().for_each(|it| each(Topic(&it.name), json!({"partitions": it.count})));
        }
        Request::DeleteTopics(it) => {
            let others = it.topics.iter().filter_map(|it| it.name.clone().or_else(|| names(it.topic_id).map(Text::from)));
            it.topic_names.iter().cloned().chain(others).for_each(|name| each(Topic(&name), Value::Null));
        }
        Request::DeleteRecords(it) => for topic in &it.topics {
            topic.partitions.iter().for_each(|it| each(Topic(&topic.name), json!({"partition": it.partition_index, "before": it.offset})));
        },
        Request::IncrementalAlterConfigs(it) if !it.validate_only => for resource in &it.resources {
            let keys = Vec::from_iter(resource.configs.iter().map(|it| &*it.name));
            each(config_resource(resource.resource_type, &resource.resource_name), json!({"name": &*resource.resource_name, "keys": keys}));
        },
        Request::AlterConfigs(it) if !it.validate_only => for resource in &it.resources {
            let keys = Vec::from_iter(resource.configs.iter().map(|it| &*it.name));
            each(config_resource(resource.resource_type, &resource.resource_name), json!({"name": &*resource.resource_name, "keys": keys, "others": "deleted"}));
        },
        Request::DeleteGroups(it) => it.groups_names.iter().for_each(|id| each(Group(id), Value::Null)),
        Request::OffsetDelete(it) => it.topics.iter().for_each(|topic| each(Group(&it.group_id), json!({"topic": &*topic.name}))),
        Request::AlterShareGroupOffsets(it) => it.topics.iter().for_each(|topic| each(Group(&it.group_id), json!({"topic": &*topic.topic_name}))),
        Request::DeleteShareGroupOffsets(it) => it.topics.iter().for_each(|topic| each(Group(&it.group_id), json!({"topic": &*topic.topic_name}))),

        Request::CreateAcls(it) => for it in &it.creations {
            let acl = Acl {
                resource_type: it.resource_type, name: it.resource_name.clone(), pattern_type: it.resource_pattern_type,
                principal: it.principal.clone(), host: it.host.clone(), operation: it.operation, permission: it.permission_type,
            };
            each(Resource::named(acl.resource_type, &pattern(&acl.name, acl.pattern_type)), acl.document());
        },
        // A null matches every value.
        Request::DeleteAcls(it) => it.filters.iter().for_each(|it| each(it.resource_name_filter.as_ref().map(|name| pattern(name, it.pattern_type_filter)).as_deref().map_or(Cluster, |name| Resource::named(it.resource_type_filter, name)), json!({
            "principal": it.principal_filter.as_deref(), "operation": name_of(&OPERATIONS, it.operation), "host": it.host_filter.as_deref(),
            "resource_type": name_of(&RESOURCE_TYPES, it.resource_type_filter), "name": it.resource_name_filter.as_deref(),
        }))),
        Request::AlterUserScramCredentials(it) => {
            it.upsertions.iter().for_each(|it| each(Cluster, json!({"user": &*it.name, "password": "set"})));
            it.deletions.iter().for_each(|it| each(Cluster, json!({"user": &*it.name, "password": "deleted"})));
        }
        Request::AlterClientQuotas(it) if !it.validate_only => for entry in &it.entries {
            let entity = entry.entity.iter().map(|it| (&*it.entity_type, it.entity_name.as_deref()));
            let values = entry.ops.iter().map(|it| (&*it.key, (!it.remove).then_some(it.value)));
            each(Cluster, json!({"entity": Value::from_iter(entity), "quotas": Value::from_iter(values)}));
        },

        Request::AlterPartitionReassignments(it) => it.topics.iter().for_each(|it| each(Topic(&it.name), Value::Null)),
        Request::UnregisterBroker(it) => each(Cluster, json!({"node": it.broker_id})),
        Request::UnregisterController(it) => each(Cluster, json!({"node": it.controller_id})),
        Request::AddRaftVoter(it) => each(Cluster, json!({"node": it.voter_id})),
        Request::RemoveRaftVoter(it) => each(Cluster, json!({"node": it.voter_id})),
        Request::UpdateFeatures(it) if !it.validate_only => each(Cluster, Value::Null),
        Request::AlterReplicaLogDirs(_) | Request::ElectLeaders(_) => each(Cluster, Value::Null),
        _ => {}
    }
}

fn pattern(name: &str, pattern_type: i8) -> String {
    format!("{name}{}", if pattern_type == PREFIXED { "*" } else { "" })
}
