//! IncrementalAlterConfigs and AlterConfigs: dynamic configuration of topics, brokers, groups and client metrics (KIP-339, KIP-133).
//!
//! Each resource changes atomically. Lists support append and subtract. While eligible leader replicas are enabled,
//! `min.insync.replicas` must stay set for the cluster and cannot be set per broker (KIP-966).

use config::{
    AlterError, BrokerConfigs, Change, Changed, Configs, Operation, RESTORE_FROM_KEY, Target, alter, replace,
};
use model::ErrorCode;
use protocol::Text;
use protocol::internal_records::metadata::{ClearElrRecord, MetadataRecord, PartitionChangeRecord};
use protocol::messages::alter_configs_request::AlterConfigsRequest;
use protocol::messages::alter_configs_response::{self, AlterConfigsResponse};
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, IncrementalAlterConfigsRequest};
use protocol::messages::incremental_alter_configs_response::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
};

use super::internal_topics::check_cleanup_policy;
use super::{Controller, Outcome, Refusal, check_batch, duplicates};
use crate::image::{ConfigResource, ConfigResourceType, wire_ids};

pub(super) const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";
/// Kafka limits values to a 16-bit length, although the log format allows 32 bits.
const VALUE_BYTES_MAX: usize = 32_767;

type Decided = Result<Vec<MetadataRecord>, Refusal>;
/// Takes the current values of a resource, and returns those that change.
type Edit<'a> = dyn Fn(Target, &Configs, &BrokerConfigs) -> Result<Vec<Changed>, AlterError> + 'a;

impl Controller {
    /// # Errors
    /// If the request exceeds a size limit. Errors for individual items are in the response.
    pub fn incremental_alter_configs(
        &self,
        request: &IncrementalAlterConfigsRequest,
    ) -> Result<Outcome<IncrementalAlterConfigsResponse>, Refusal> {
        let resources = Vec::from_iter(request.resources.iter().map(|it| (it.resource_type, &it.resource_name)));
        self.alter_each(&resources, request.validate_only, &|index, resource| {
            self.alter_keys(resource, &request.resources[index])
        })
    }

    /// Replaces all values of each resource, so a key that the request omits goes back to its default.
    ///
    /// # Errors
    /// As for [`Controller::incremental_alter_configs`].
    pub fn alter_configs(&self, request: &AlterConfigsRequest) -> Result<Outcome<AlterConfigsResponse>, Refusal> {
        let resources = Vec::from_iter(request.resources.iter().map(|it| (it.resource_type, &it.resource_name)));
        let Outcome { records, response } =
            self.alter_each(&resources, request.validate_only, &|index, resource| {
                let values = Vec::from_iter(
                    request.resources[index]
                        .configs
                        .iter()
                        .map(|it| (&*it.name, it.value.as_deref())),
                );
                self.alter_resource(resource, &|target, current, layers| {
                    replace(target, current, &values, layers)
                })
            })?;
        let responses = response
            .responses
            .into_iter()
            .map(|it| alter_configs_response::AlterConfigsResourceResponse {
                error_code: it.error_code,
                error_message: it.error_message,
                resource_type: it.resource_type,
                resource_name: it.resource_name,
                ..Default::default()
            });
        let response = AlterConfigsResponse {
            responses: responses.collect(),
            ..Default::default()
        };
        Ok(Outcome { records, response })
    }

    fn alter_each(
        &self,
        resources: &[(i8, &Text)],
        validate_only: bool,
        decide: &dyn Fn(usize, ConfigResource) -> Decided,
    ) -> Result<Outcome<IncrementalAlterConfigsResponse>, Refusal> {
        let mut outcome = Outcome::of(IncrementalAlterConfigsResponse::default());
        let repeated = duplicates(resources.iter().copied());
        for (index, &(resource_type, name)) in resources.iter().enumerate() {
            let decided = if repeated.contains(&(resource_type, name)) {
                Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    "Each resource must appear at most once.",
                ))
            } else {
                self.resource(resource_type, name).and_then(|it| decide(index, it))
            };
            let refusal = match decided {
                Ok(records) => {
                    outcome.records.extend(records);
                    Refusal::bare(ErrorCode::None)
                }
                Err(refusal) => refusal,
            };
            outcome.response.responses.push(AlterConfigsResourceResponse {
                error_code: refusal.code.code(),
                error_message: refusal.message.map(Into::into),
                resource_type,
                resource_name: name.clone(),
                ..AlterConfigsResourceResponse::default()
            });
        }
        check_batch(&outcome.records)?;
        if validate_only {
            outcome.records.clear();
        }
        Ok(outcome)
    }

    fn alter_keys(&self, resource: ConfigResource, request: &AlterConfigsResource) -> Decided {
        let mut changes = Vec::with_capacity(request.configs.len());
        for config in &request.configs {
            let Some(operation) = Operation::from_code(config.config_operation) else {
                let message = format!("unknown config operation {}", config.config_operation);
                return Err(Refusal::new(ErrorCode::InvalidRequest, message));
            };
            changes.push(Change {
                name: &config.name,
                operation,
                value: config.value.as_deref(),
            });
        }
        self.check_end_of_restore(&resource, &changes)?;
        self.alter_resource(resource, &|target, current, layers| {
            alter(target, current, &changes, layers)
        })
    }

    /// Without its key, a topic serves clients. The broker that has found it whole names its id in the deletion.
    fn check_end_of_restore(&self, resource: &ConfigResource, changes: &[Change<'_>]) -> Result<(), Refusal> {
        let deletion = changes
            .iter()
            .find(|change| change.name == RESTORE_FROM_KEY && change.operation == Operation::Delete);
        let topic = self.image().topics.by_name(&resource.name);
        let is_restoring = self.image().configs.get(resource, RESTORE_FROM_KEY).is_some();

        match deletion.zip(topic) {
            Some((deletion, topic)) if is_restoring && deletion.value != Some(&topic.id.to_string()) => {
                let message =
                    format!("{RESTORE_FROM_KEY} goes by itself when the topic is restored; delete the topic to cancel");
                Err(Refusal::new(ErrorCode::InvalidConfig, message))
            }
            _ => Ok(()),
        }
    }

    fn alter_resource(&self, resource: ConfigResource, edit: &Edit<'_>) -> Decided {
        let (target, layers) = match (resource.kind, resource.name.is_empty()) {
            (ConfigResourceType::Topic, _) => (Target::Topic, self.own_layers()),
            (ConfigResourceType::Broker, true) => (Target::BrokerDefaults, self.own_layers()),
            (ConfigResourceType::Broker, false) if *resource.name == self.options.node_id.to_string() => {
                (Target::Broker, self.own_layers())
            }
            (ConfigResourceType::Broker, false) => (Target::OtherBroker, self.broker_layers(&resource.name)),
            (ConfigResourceType::ClientMetrics, _) => (Target::ClientMetrics, self.own_layers()),
            (ConfigResourceType::Group, _) => (Target::Group, self.own_layers()),
        };
        let altered = target
            .check_name(&resource.name)
            .and_then(|()| edit(target, &self.configs_of(&resource), &layers));
        let altered = altered.map_err(|error| Refusal::new(error.code(), error.to_string()))?;
        let mut records = Vec::with_capacity(altered.len());
        for (name, value) in altered {
            if value.as_ref().is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
                let message = "The configuration value cannot be added because it exceeds the maximum value size of \
                               32767 bytes.";
                return Err(Refusal::new(ErrorCode::InvalidConfig, message));
            }
            self.check_eligible_leader_replicas(&resource, &name, value.is_some())?;
            check_cleanup_policy(&resource, &name, value.as_deref())?;
            records.push(resource.record(name.into(), value.map(Text::from)));
        }
        Ok(self.with_eligible_cleared(&resource, records))
    }

    /// Adds to the config `records` of a resource what a new `min.insync.replicas` among them requires.
    pub(super) fn with_eligible_cleared(
        &self,
        resource: &ConfigResource,
        mut records: Vec<MetadataRecord>,
    ) -> Vec<MetadataRecord> {
        if self.image().features.has_eligible_leader_replicas()
            && let Some(clear) = clear_eligible(resource, &records)
        {
            let restored = self.restore_leaderless(&clear);
            records.push(clear.into());
            records.extend(restored);
        }
        records
    }

    /// Undoes `clear` for partitions without a leader. They commit nothing under the new minimum, so their eligible
    /// replicas stay valid. Without these, only an unclean election could bring them back.
    fn restore_leaderless(&self, clear: &ClearElrRecord) -> Vec<MetadataRecord> {
        let topics = &self.image().topics;
        let cleared = topics
            .by_name(&clear.topic_name)
            .map_or_else(|| topics.iter().collect(), |topic| vec![topic]);
        let mut records = Vec::new();
        for topic in cleared {
            for (index, partition) in topic.partitions.iter().filter(|(_, it)| it.leader.is_none()) {
                records.push(MetadataRecord::from(PartitionChangeRecord {
                    partition_id: index.get(),
                    topic_id: topic.id,
                    eligible_leader_replicas: Some(wire_ids(&partition.eligible_leader_replicas)),
                    last_known_elr: Some(wire_ids(&partition.last_known_eligible)),
                    ..PartitionChangeRecord::default()
                }));
            }
        }
        records
    }

    fn resource(&self, resource_type: i8, name: &Text) -> Result<ConfigResource, Refusal> {
        let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        let Some(kind) = ConfigResourceType::from_wire(resource_type) else {
            return invalid(format!("Unknown resource type {resource_type}."));
        };
        match kind {
            ConfigResourceType::Topic if name.is_empty() => {
                return invalid("Default topic resources are not allowed.".to_owned());
            }
            ConfigResourceType::Topic if self.image().topics.by_name(name).is_none() => {
                let message = format!("The topic '{name}' does not exist.");
                return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
            }
            ConfigResourceType::Broker if !name.is_empty() => {
                let id = name.parse().ok().and_then(model::BrokerId::from_wire);
                let Some(id) = id else {
                    return invalid(format!("Node id must be an integer, but it is: {name}"));
                };
                let cluster = &self.image().cluster;
                if cluster.broker(id).is_none() && !cluster.controllers.contains_key(&id) {
                    let message = format!("No node with id {id} found.");
                    return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
                }
            }
            _ => {}
        }
        Ok(ConfigResource {
            kind,
            name: name.clone(),
        })
    }

    fn check_eligible_leader_replicas(
        &self,
        resource: &ConfigResource,
        key: &str,
        is_set: bool,
    ) -> Result<(), Refusal> {
        let concerned = resource.kind == ConfigResourceType::Broker
            && key == MIN_IN_SYNC_REPLICAS
            && self.image().features.has_eligible_leader_replicas();
        let message = match (resource.name.is_empty(), is_set) {
            _ if !concerned => return Ok(()),
            (true, true) => return Ok(()),
            (true, false) => "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
            (false, _) => "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        };
        Err(Refusal::new(ErrorCode::InvalidConfig, message))
    }
}

/// Changing `min.insync.replicas` invalidates the eligible leader replicas, so this clears them for one topic or for
/// all.
fn clear_eligible(resource: &ConfigResource, records: &[MetadataRecord]) -> Option<ClearElrRecord> {
    let changes_minimum = records.iter().any(|record| match record {
        MetadataRecord::Config(config) => &*config.name == MIN_IN_SYNC_REPLICAS,
        _ => false,
    });
    let topic_name = match resource.kind {
        ConfigResourceType::Topic => resource.name.clone(),
        ConfigResourceType::Broker => Text::new(),
        _ => return None,
    };
    changes_minimum.then(|| ClearElrRecord {
        topic_name,
        ..ClearElrRecord::default()
    })
}
