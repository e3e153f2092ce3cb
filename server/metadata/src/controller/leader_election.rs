//! ElectLeaders: preferred and unclean elections at an operator's request (KIP-183, KIP-460).

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;
use protocol::internal_records::metadata::MetadataRecord;
use protocol::messages::elect_leaders_request::ElectLeadersRequest;
use protocol::messages::elect_leaders_response::{ElectLeadersResponse, PartitionResult, ReplicaElectionResult};

use super::config_layers::ElectionSettings;
use super::log_comparison::Comparison;
use super::{Controller, Outcome, Refusal};

#[derive(Clone, Copy)]
enum Election {
    Preferred,
    Unclean,
}

impl Controller {
    /// A request without topics covers all partitions. Its response leaves out those that need no election.
    ///
    /// # Errors
    /// If the election type is unknown. Errors for individual partitions are in the response.
    pub fn elect_leaders(&self, request: &ElectLeadersRequest) -> Result<Outcome<ElectLeadersResponse>, Refusal> {
        let election = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            other => {
                return Err(Refusal::new(
                    ErrorCode::InvalidRequest,
                    format!("Unknown election type {other}"),
                ));
            }
        };
        let defaults = self.election_defaults();
        let mut outcome = Outcome::of(ElectLeadersResponse::default());
        for (topic, partitions) in self.partitions_to_elect(request) {
            let mut partition_result = Vec::new();
            for partition_id in partitions {
                let refusal = match self.elect_one(topic, partition_id, election, defaults) {
                    Ok(record) => {
                        outcome.records.push(record);
                        Refusal::bare(ErrorCode::None)
                    }
                    Err(refusal) => refusal,
                };
                if refusal.code != ErrorCode::ElectionNotNeeded || request.topic_partitions.is_some() {
                    partition_result.push(PartitionResult {
                        partition_id,
                        error_code: refusal.code.code(),
                        error_message: refusal.message.map(Into::into),
                        ..PartitionResult::default()
                    });
                }
            }
            outcome.response.replica_election_results.push(ReplicaElectionResult {
                topic: topic.into(),
                partition_result,
                ..ReplicaElectionResult::default()
            });
        }
        Ok(outcome)
    }

    /// The requested partitions, each once.
    fn partitions_to_elect<'a>(&'a self, request: &'a ElectLeadersRequest) -> BTreeMap<&'a str, BTreeSet<i32>> {
        let mut asked: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        match &request.topic_partitions {
            Some(topics) => {
                for topic in topics {
                    asked.entry(&topic.topic).or_default().extend(&topic.partitions);
                }
            }
            None => {
                for topic in self.image().topics.iter() {
                    asked.insert(
                        topic.name.as_str(),
                        topic.partitions.keys().map(|index| index.get()).collect(),
                    );
                }
            }
        }
        asked
    }

    fn elect_one(
        &self,
        name: &str,
        index: i32,
        election: Election,
        defaults: ElectionSettings,
    ) -> Result<MetadataRecord, Refusal> {
        let unknown = |what: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, format!("No such {what}"));
        let topic = self.image().topics.by_name(name);
        let topic = topic.ok_or_else(|| unknown(format!("topic as {name}")))?;
        let partition = topic
            .find(index)
            .ok_or_else(|| unknown(format!("partition as {name}-{index}")))?;
        let mut change = self.change_of(topic, partition, defaults);
        match election {
            Election::Preferred if !change.next.has_preferred_leader() => {
                change = change.with_preferred_leader();
                let record = change.next.has_preferred_leader().then(|| change.into_record());
                record
                    .flatten()
                    .ok_or(Refusal::bare(ErrorCode::PreferredLeaderNotAvailable))
            }
            Election::Unclean if change.next.leader.is_none() => {
                change.settings.unclean_allowed = true;
                let record = change.decide().filter(|_| change.next.leader.is_some());
                record.map(Into::into).ok_or_else(|| match change.compare_logs() {
                    Comparison::AwaitsReport(broker) => Refusal::new(
                        ErrorCode::LeaderNotAvailable,
                        format!(
                            "Broker {broker} has not yet reported its log, which may be the most complete. Try again."
                        ),
                    ),
                    Comparison::Best(Some(broker)) | Comparison::Complete { leader: broker, .. } => Refusal::new(
                        ErrorCode::LeaderNotAvailable,
                        format!("Broker {broker} has the most complete log, but is starting or stopping. Try again."),
                    ),
                    _ => Refusal::bare(ErrorCode::EligibleLeadersNotAvailable),
                })
            }
            _ => Err(Refusal::bare(ErrorCode::ElectionNotNeeded)),
        }
    }
}
