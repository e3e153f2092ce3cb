//! What the controller does without a request: elections for partitions that have no leader, more replicas and
//! a higher minimum for internal topics, and the periodic return of leadership to preferred replicas.

use std::collections::BTreeSet;
use std::time::Duration;

use config::{BrokerConfigs, Configs};
use model::{BrokerId, Monotonic, PartitionIndex, TopicId};
use protocol::internal_records::metadata::MetadataRecord;

use super::internal_topics::grows;
use super::partition_change::PartitionChange;
use super::{Controller, Entropy, OpContext};
use crate::image::CORDONED_DIRECTORIES;
use crate::image::{Image, TopicImage};
use crate::placement::Growth;

/// The most partitions that one call changes. The next call continues.
const CHANGES_MAX: usize = 1000;

/// When maintenance is due. This state is not persisted.
pub(super) struct Maintenance {
    /// Whether the metadata changed since a search last found nothing to repair.
    has_changes: bool,
    /// `None` if leaders are not rebalanced.
    rebalance_interval: Option<Duration>,
    rebalanced_at: Monotonic,
    /// The replicas of internal topics that an operator removed. They are not added again.
    vacated: BTreeSet<(TopicId, PartitionIndex, BrokerId)>,
}

impl Maintenance {
    pub(super) fn new(static_configs: &Configs, now: Monotonic) -> Self {
        let layers = BrokerConfigs::from_static(static_configs.clone());
        let value = |key| layers.broker_value(key).unwrap_or_default();
        let is_enabled = value("auto.leader.rebalance.enable")
            .trim()
            .eq_ignore_ascii_case("true");
        let seconds = value("leader.imbalance.check.interval.seconds").trim().parse().ok();
        Maintenance {
            has_changes: true,
            rebalance_interval: seconds.filter(|_| is_enabled).map(Duration::from_secs),
            rebalanced_at: now,
            vacated: BTreeSet::new(),
        }
    }

    /// Notes a record that is about to be applied to `image`.
    pub(super) fn note(&mut self, record: &MetadataRecord, image: &Image) {
        match record {
            MetadataRecord::NoOp(_) => return,
            MetadataRecord::PartitionChange(change) => {
                if let Some(replicas) = &change.replicas
                    && let Some(topic) = image.topics.by_id(change.topic_id)
                    && grows(topic.name.as_str())
                    && let Some((index, partition)) = topic.find(change.partition_id)
                {
                    let removed = partition.replicas.iter().filter(|id| !replicas.contains(&id.get()));
                    self.vacated.extend(removed.map(|id| (topic.id, index, *id)));
                }
            }
            MetadataRecord::RemoveTopic(removed) => self.vacated.retain(|(id, ..)| *id != removed.topic_id),
            MetadataRecord::UnregisterBroker(gone) => self.vacated.retain(|(.., id)| id.get() != gone.broker_id),
            MetadataRecord::Config(config) if &*config.name == CORDONED_DIRECTORIES => {
                self.vacated
                    .retain(|(.., id)| config.resource_name.parse() != Ok(id.get()));
            }
            _ => {}
        }
        self.has_changes = true;
    }

    /// Makes the next call search again, after a rollback or a report.
    pub(super) fn invalidate(&mut self) {
        self.has_changes = true;
    }
}

impl Controller {
    /// Returns the next batch of maintenance. Call it on every tick, and replay its records before the next call.
    pub fn maintain(&mut self, context: &mut OpContext<'_>) -> Vec<MetadataRecord> {
        let (cluster, heartbeats) = (&self.replay.image().cluster, &self.heartbeats);
        let has_session = |id| {
            let session = cluster.broker(id).and_then(|it| heartbeats.session(it, context.now));
            session.is_some() || heartbeats.is_starting(id, context.now)
        };
        self.maintenance.has_changes |= self.reported_logs.retain(has_session);
        if self.maintenance.has_changes {
            // Elections concern partitions without a leader, and growth those with one, so none changes twice.
            let mut records = self.elections();
            for (topic, factor) in self.internal_replication_targets() {
                records.extend(self.grow(topic, factor, context.entropy));
            }
            records.truncate(CHANGES_MAX);
            if records.is_empty() {
                records = self.protect_grown_topics();
            }
            if !records.is_empty() {
                return records;
            }
            self.maintenance.has_changes = false;
        }
        let elapsed = context.now.since(self.maintenance.rebalanced_at);
        if self
            .maintenance
            .rebalance_interval
            .is_none_or(|interval| elapsed < interval)
        {
            return Vec::new();
        }
        let displaced = self.changes_where(|partition| partition.leader.is_some() && !partition.has_preferred_leader());
        let elections = displaced.filter_map(|change| change.with_preferred_leader().into_record());
        let records: Vec<MetadataRecord> = elections.take(CHANGES_MAX).collect();
        if records.len() < CHANGES_MAX {
            self.maintenance.rebalanced_at = context.now;
        }
        records
    }

    fn elections(&self) -> Vec<MetadataRecord> {
        let leaderless = self.changes_where(|partition| partition.leader.is_none());
        leaderless
            .filter_map(PartitionChange::into_record)
            .take(CHANGES_MAX)
            .collect()
    }

    /// Starts reassignments that bring the partitions of `topic` up to `factor` replicas.
    fn grow(&self, topic: &TopicImage, factor: usize, entropy: &mut dyn Entropy) -> Vec<MetadataRecord> {
        let factor = factor.min(self.image().cluster.brokers.len());
        let partitions = topic.partitions.iter();
        let mut short = partitions
            .filter(|(_, it)| it.replicas.len() < factor && it.leader.is_some() && it.removing_replicas.is_empty())
            .peekable();
        if short.peek().is_none() {
            return Vec::new();
        }
        let defaults = self.election_defaults();
        let mut growth = Growth::new(self.usable_brokers([topic]), entropy);
        let grown = short.filter_map(|(index, partition)| {
            let is_vacated = |id| self.maintenance.vacated.contains(&(topic.id, *index, id));
            let target = growth.extend(&partition.replicas, factor, is_vacated)?;
            let mut change = self.change_of(topic, (*index, partition), defaults);
            change.reassign(&target);
            change.into_record()
        });
        grown.collect()
    }
}
