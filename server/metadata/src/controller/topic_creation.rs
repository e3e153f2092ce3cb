//! CreateTopics: creates each topic atomically with its configuration and partitions.
//!
//! All records of a request form one batch. Each topic record is followed by its config and partition records. The
//! order of checks and the error messages match Kafka 4.4.0.

use std::collections::{BTreeMap, BTreeSet};

use config::{ConfigEntry, Configs, Described, RESTORE_FROM_KEY, check_topic, describe};
use model::{BrokerId, ErrorCode, TopicName, TopicNameError};
use protocol::internal_records::metadata::{MetadataRecord, TopicRecord};
use protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult, CreateTopicsResponse};

use super::partition_creation::placed;
use super::{Controller, OpContext, Outcome, PARTITIONS_PER_REQUEST_MAX, Refusal, check_batch, duplicates};
use crate::image::ConfigResource;
use crate::image::FeaturesImage;
use crate::placement::UsableBroker;

/// The name reserved for the metadata log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The records and response entry of a new topic.
struct NewTopic {
    records: Vec<MetadataRecord>,
    result: CreatableTopicResult,
}

impl Controller {
    /// # Errors
    /// If the request exceeds a size limit. Errors for individual items are in the response.
    pub fn create_topics(
        &self,
        request: &CreateTopicsRequest,
        context: &mut OpContext<'_>,
    ) -> Result<Outcome<CreateTopicsResponse>, Refusal> {
        self.check_partition_total(request)?;
        let mut outcome = Outcome::of(CreateTopicsResponse::default());
        let repeated = duplicates(request.topics.iter().map(|topic| &topic.name));
        let mut brokers = self.usable_brokers(self.image().topics.iter().map(AsRef::as_ref));
        let mut seen = BTreeSet::new();
        for topic in &request.topics {
            if !seen.insert(&topic.name) {
                continue;
            }
            let created = if repeated.contains(&topic.name) {
                Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name."))
            } else {
                self.check_case(&topic.name, &outcome.response.topics)
                    .and_then(|()| self.create_topic(topic, &mut brokers, context))
            };
            let result = match created {
                Ok(new) => {
                    outcome.records.extend(new.records);
                    new.result
                }
                Err(refusal) => CreatableTopicResult {
                    name: topic.name.clone(),
                    error_code: refusal.code.code(),
                    error_message: refusal.message.map(Into::into),
                    ..CreatableTopicResult::default()
                },
            };
            outcome.response.topics.push(result);
        }
        check_batch(&outcome.records)?;
        if request.validate_only {
            outcome.records.clear();
        }
        Ok(outcome)
    }

    fn check_partition_total(&self, request: &CreateTopicsRequest) -> Result<(), Refusal> {
        let partitions = request
            .topics
            .iter()
            .map(|topic| match (topic.assignments.len(), topic.num_partitions) {
                (0, -1) => usize::try_from(self.options.default_partitions).unwrap_or(0),
                (0, count) => usize::try_from(count).unwrap_or(0),
                (assignments, _) => assignments,
            });
        if partitions.sum::<usize>() > PARTITIONS_PER_REQUEST_MAX {
            let message = "Excessively large number of partitions per request.";
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        Ok(())
    }

    fn create_topic(
        &self,
        topic: &CreatableTopic,
        brokers: &mut [UsableBroker],
        context: &mut OpContext<'_>,
    ) -> Result<NewTopic, Refusal> {
        self.check_name(&topic.name)?;
        let internal = super::complete_internal_topic(topic, self.image(), || self.own_layers());
        let topic = internal.as_ref().unwrap_or(topic);
        let configs = self.check_configs(topic)?;
        let assignments = self.assignments(topic, brokers, context)?;
        let topic_id = context.entropy.uuid();
        let replication_factor = assignments.first().map_or(0, Vec::len);
        let partitions = self.partition_records(topic_id, 0, assignments)?;
        let result = CreatableTopicResult {
            name: topic.name.clone(),
            topic_id,
            error_message: None,
            num_partitions: i32::try_from(partitions.len()).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(replication_factor).unwrap_or(i16::MAX),
            configs: Some(self.described(&configs)),
            ..CreatableTopicResult::default()
        };
        let record = TopicRecord {
            name: topic.name.clone(),
            topic_id,
            ..TopicRecord::default()
        };
        let mut records = vec![MetadataRecord::from(record)];
        let resource = ConfigResource::topic(&topic.name);
        for config in &topic.configs {
            records.push(resource.record(config.name.clone(), config.value.clone()));
        }
        records.extend(partitions);
        Ok(NewTopic { records, result })
    }

    fn check_name(&self, name: &str) -> Result<(), Refusal> {
        if name == METADATA_TOPIC {
            let message = format!("Creation of internal topic {METADATA_TOPIC} is prohibited.");
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        if self.image().topics.by_name(name).is_some() {
            let message = format!("Topic '{name}' already exists.");
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, message));
        }
        let invalid = |what: String| {
            Refusal::new(
                ErrorCode::InvalidTopicException,
                format!("Topic name is invalid: {what}"),
            )
        };
        let name = TopicName::new(name).map_err(|error| {
            invalid(match error {
                TopicNameError::Empty => "the empty string is not allowed".to_owned(),
                TopicNameError::Dots => format!("'{name}' is not allowed"),
                TopicNameError::TooLong(_) => {
                    let most = TopicName::LENGTH_MAX;
                    format!("the length of '{name}' is longer than the max allowed length {most}")
                }
                TopicNameError::Character(_) => {
                    format!("'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'")
                }
            })
        })?;
        if name.as_str().contains(['.', '_']) {
            let form = name.collision_form();
            let mut topics = self.image().topics.iter();
            if let Some(other) = topics.find(|topic| topic.name.collision_form() == form) {
                let message = format!("Topic '{name}' collides with existing topic: {}", other.name);
                return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
            }
        }
        Ok(())
    }

    /// `earlier` has the results of the preceding topics in the request.
    fn check_case(&self, name: &str, earlier: &[CreatableTopicResult]) -> Result<(), Refusal> {
        if !self.options.file_names_ignore_case {
            return Ok(());
        }

        let existing = self.image().topics.iter().map(|topic| topic.name.as_str());
        let created = earlier
            .iter()
            .filter(|result| result.error_code == ErrorCode::None.code());
        let mut names = existing
            .chain(created.map(|result| &*result.name))
            .chain([METADATA_TOPIC]);

        match names.find(|other| *other != name && other.eq_ignore_ascii_case(name)) {
            Some(other) => {
                let message = format!("Topic '{name}' collides with topic '{other}': the file system ignores case.");
                Err(Refusal::new(ErrorCode::InvalidTopicException, message))
            }
            None => Ok(()),
        }
    }

    fn check_configs(&self, topic: &CreatableTopic) -> Result<Configs, Refusal> {
        let nulls = topic.configs.iter().filter(|config| config.value.is_none());
        let nulls: Vec<&str> = nulls.map(|config| &*config.name).collect();
        if !nulls.is_empty() {
            let message = format!("Null value not supported for topic configs: {}", nulls.join(","));
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        let values = topic
            .configs
            .iter()
            .filter_map(|config| Some((config.name.to_string(), config.value.as_ref()?.to_string())));
        let values: Configs = values.collect();
        let checked = check_topic(&values, &self.own_layers());
        checked.map_err(|error| Refusal::new(error.code(), error.to_string()))?;
        if values.contains_key(RESTORE_FROM_KEY) {
            self.check_restore(&topic.name)?;
        }
        Ok(values)
    }

    /// A broker that does not know the key would serve the topic while it is incomplete.
    fn check_restore(&self, name: &str) -> Result<(), Refusal> {
        let mut brokers = self.image().cluster.brokers.values();
        let message = match brokers.find(|broker| !broker.lists(FeaturesImage::PLUGIN)) {
            Some(broker) => format!(
                "Cannot restore a topic while broker {} runs Apache Kafka or a release before 0.4.0.",
                broker.id
            ),
            None if name.starts_with("__") => {
                "The name of a restored topic cannot begin with two underscores.".to_owned()
            }
            None => return Ok(()),
        };
        Err(Refusal::new(ErrorCode::InvalidConfig, message))
    }

    fn assignments(
        &self,
        topic: &CreatableTopic,
        brokers: &mut [UsableBroker],
        context: &mut OpContext<'_>,
    ) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        if !topic.assignments.is_empty() {
            return self.manual_assignments(topic);
        }
        let replication_factor = match topic.replication_factor {
            -1 => self.options.default_replication_factor,
            given => given,
        };
        let replication_factor = usize::try_from(replication_factor).ok().filter(|factor| *factor > 0);
        let Some(replication_factor) = replication_factor else {
            let message = "Replication factor must be larger than 0, or -1 to use the default value.";
            return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
        };
        let partitions = match topic.num_partitions {
            -1 => self.options.default_partitions,
            given => given,
        };
        let Some(partitions) = usize::try_from(partitions).ok().filter(|partitions| *partitions > 0) else {
            let message = "Number of partitions was set to an invalid non-positive value.";
            return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
        };
        placed(brokers, partitions, replication_factor, context.entropy)
    }

    fn manual_assignments(&self, topic: &CreatableTopic) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        let unset = |what: &str| {
            let message = format!("A manual partition assignment was specified, but {what} was not set to -1.");
            Err(Refusal::new(ErrorCode::InvalidRequest, message))
        };
        if topic.replication_factor != -1 {
            return unset("replication factor");
        }
        if topic.num_partitions != -1 {
            return unset("numPartitions");
        }
        let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        let mut assignments = BTreeMap::new();
        let mut replication_factor = None;
        for assignment in &topic.assignments {
            let index = assignment.partition_index;
            if assignments.contains_key(&index) {
                return refuse(format!(
                    "Found multiple manual partition assignments for partition {index}"
                ));
            }
            let position = usize::try_from(index).unwrap_or(0);
            let replicas = self.manual_assignment(position, &assignment.broker_ids, replication_factor)?;
            replication_factor = Some(replicas.len());
            assignments.insert(index, replicas);
        }
        let consecutive = (0..)
            .zip(assignments.keys())
            .all(|(expected, index)| expected == *index);
        if !consecutive {
            return refuse("partitions should be a consecutive 0-based integer sequence".to_owned());
        }
        Ok(assignments.into_values().collect())
    }

    fn described(&self, configs: &Configs) -> Vec<CreatableTopicConfigs> {
        let described = |entry: ConfigEntry| CreatableTopicConfigs {
            name: entry.name.into(),
            value: entry.value.filter(|_| !entry.is_sensitive).map(Into::into),
            read_only: entry.read_only,
            config_source: entry.source.code(),
            is_sensitive: entry.is_sensitive,
            ..CreatableTopicConfigs::default()
        };
        let entries = describe(Described::Topic(configs), &self.own_layers(), None);
        entries.into_iter().map(described).collect()
    }
}
