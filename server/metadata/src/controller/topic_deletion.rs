//! DeleteTopics: deletes topics and their configuration. Version 6 adds deletion by id.

use std::collections::BTreeSet;

use model::{ErrorCode, TopicId};
use protocol::Text;
use protocol::internal_records::metadata::RemoveTopicRecord;
use protocol::messages::delete_topics_request::{DeleteTopicState, DeleteTopicsRequest};
use protocol::messages::delete_topics_response::{DeletableTopicResult, DeleteTopicsResponse};

use super::{Controller, Outcome, Refusal, check_batch, duplicates};

/// The last version with a plain list of topic names.
const LAST_VERSION_OF_NAMES: i16 = 5;
/// Older clients do not know TOPIC_DELETION_DISABLED (KIP-322).
const FIRST_WITH_DELETION_DISABLED: i16 = 3;

impl Controller {
    /// # Errors
    /// If topics cannot be deleted at all, or the request asks for too much at once.
    pub fn delete_topics(
        &self,
        request: &DeleteTopicsRequest,
        version: i16,
    ) -> Result<Outcome<DeleteTopicsResponse>, Refusal> {
        if !self.options.topic_deletion_enabled {
            return Err(Refusal::bare(if version < FIRST_WITH_DELETION_DISABLED {
                ErrorCode::InvalidRequest
            } else {
                ErrorCode::TopicDeletionDisabled
            }));
        }
        let by_name = |name: &Text| DeleteTopicState {
            name: Some(name.clone()),
            ..DeleteTopicState::default()
        };
        let topics: Vec<DeleteTopicState> = if version <= LAST_VERSION_OF_NAMES {
            request.topic_names.iter().map(by_name).collect()
        } else {
            request.topics.clone()
        };
        let mut outcome = Outcome::of(DeleteTopicsResponse::default());
        let mut removed = BTreeSet::new();
        let names = duplicates(topics.iter().filter_map(|topic| topic.name.as_ref()));
        let ids = duplicates(topics.iter().map(|topic| topic.topic_id));
        for topic in &topics {
            let is_repeated = topic
                .name
                .as_ref()
                .map_or(ids.contains(&topic.topic_id), |name| names.contains(name));
            let decided = self.find(topic, is_repeated).and_then(|(name, id)| {
                let duplicate = Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic id.");
                if removed.insert(id) {
                    Ok((name, id))
                } else {
                    Err(duplicate)
                }
            });
            let result = match decided {
                Ok((name, topic_id)) => {
                    let record = RemoveTopicRecord {
                        topic_id,
                        ..RemoveTopicRecord::default()
                    };
                    outcome.records.push(record.into());
                    DeletableTopicResult {
                        name: Some(name),
                        topic_id,
                        ..DeletableTopicResult::default()
                    }
                }
                Err(refusal) => DeletableTopicResult {
                    name: topic.name.clone(),
                    topic_id: topic.topic_id,
                    error_code: refusal.code.code(),
                    error_message: refusal.message.map(Into::into),
                    ..DeletableTopicResult::default()
                },
            };
            outcome.response.responses.push(result);
        }
        check_batch(&outcome.records)?;
        Ok(outcome)
    }

    fn find(&self, topic: &DeleteTopicState, is_repeated: bool) -> Result<(Text, TopicId), Refusal> {
        let invalid = |message: &str| Refusal::new(ErrorCode::InvalidRequest, message);
        let topics = &self.image().topics;
        let known = match (&topic.name, topic.topic_id.is_zero()) {
            (Some(_), false) => Err(invalid("You may not specify both topic name and topic id.")),
            (None, true) => Err(invalid("Neither topic name nor id were specified.")),
            (Some(_), true) if is_repeated => Err(invalid("Duplicate topic name.")),
            (None, false) if is_repeated => Err(invalid("Duplicate topic id.")),
            (Some(name), true) => topics
                .by_name(name)
                .ok_or(Refusal::bare(ErrorCode::UnknownTopicOrPartition)),
            (None, false) => topics
                .by_id(topic.topic_id)
                .ok_or(Refusal::bare(ErrorCode::UnknownTopicId)),
        }?;
        Ok((known.name.as_str().into(), known.id))
    }
}
