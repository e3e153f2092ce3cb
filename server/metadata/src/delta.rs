//! Replays metadata records into the next image and tracks the changes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, ControllerEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use protocol::internal_records::metadata::MetadataRecord;

use crate::image::{ConfigResource, ConfigResourceType, Image, ReplayError};

/// The entities that changed between two images. The values are in the images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delta {
    pub features: bool,
    pub brokers: BTreeSet<BrokerId>,
    pub topics: BTreeMap<TopicId, TopicDelta>,
    pub configs: BTreeSet<ConfigResource>,
    /// Controller registrations, producer ids, client quotas or security metadata.
    pub others: bool,
}

/// The changes to one topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDelta {
    pub name: TopicName,
    pub created: bool,
    /// The topic is not in the new image. If it was created since the old one too, it is in neither.
    pub removed: bool,
    /// New or changed partitions; those of a removed topic are not listed.
    pub partitions: BTreeSet<PartitionIndex>,
}

impl Delta {
    /// Everything in `image`: the delta from an empty one.
    #[must_use]
    pub fn of_everything(image: &Image) -> Delta {
        let topics = image.topics.iter().map(|topic| {
            let delta = TopicDelta {
                name: topic.name.clone(),
                created: true,
                removed: false,
                partitions: topic.partitions.keys().copied().collect(),
            };
            (topic.id, delta)
        });
        Delta {
            features: true,
            brokers: image.cluster.brokers.keys().copied().collect(),
            topics: topics.collect(),
            configs: image.configs.iter().map(|(resource, _)| resource.clone()).collect(),
            others: true,
        }
    }

    /// What differs between two images, for a node that replaces its state with a snapshot.
    #[must_use]
    pub fn between(old: &Image, new: &Image) -> Delta {
        let mut topics = BTreeMap::new();
        for topic in old.topics.iter().chain(new.topics.iter()) {
            let (before, after) = (old.topics.by_id(topic.id), new.topics.by_id(topic.id));
            if before != after {
                topics.entry(topic.id).or_insert_with(|| TopicDelta {
                    name: topic.name.clone(),
                    created: before.is_none(),
                    removed: after.is_none(),
                    partitions: match (before, after) {
                        (_, None) => BTreeSet::new(),
                        (None, Some(after)) => after.partitions.keys().copied().collect(),
                        (Some(before), Some(after)) => differing(&before.partitions, &after.partitions),
                    },
                });
            }
        }
        let resources = old
            .configs
            .iter()
            .chain(new.configs.iter())
            .map(|(resource, _)| resource);
        Delta {
            features: old.features != new.features,
            brokers: differing(&old.cluster.brokers, &new.cluster.brokers),
            topics,
            configs: resources
                .filter(|it| old.configs.of(it) != new.configs.of(it))
                .cloned()
                .collect(),
            others: old.cluster.controllers != new.cluster.controllers
                || old.next_producer_id != new.next_producer_id
                || old.client_quotas != new.client_quotas
                || old.security != new.security,
        }
    }

    /// Whether only the offset moved.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Delta::default()
    }

    /// Merges the following delta into this one.
    pub fn absorb(&mut self, later: Delta) {
        self.features |= later.features;
        self.brokers.extend(later.brokers);
        for (id, topic) in later.topics {
            match self.topics.entry(id) {
                Entry::Vacant(entry) => {
                    entry.insert(topic);
                }
                Entry::Occupied(mut entry) => {
                    let known = entry.get_mut();
                    known.removed |= topic.removed;
                    known.partitions.extend(topic.partitions);
                    if known.removed {
                        known.partitions.clear();
                    }
                }
            }
        }
        self.configs.extend(later.configs);
        self.others |= later.others;
    }

    /// Notes what `record` is about to change in `image`.
    fn note(&mut self, record: &MetadataRecord, image: &Image) {
        match record {
            MetadataRecord::RegisterBroker(record) => self.note_broker(record.broker_id),
            MetadataRecord::UnregisterBroker(record) => self.note_broker(record.broker_id),
            MetadataRecord::BrokerRegistrationChange(record) => self.note_broker(record.broker_id),
            MetadataRecord::FenceBroker(record) => self.note_broker(record.id),
            MetadataRecord::UnfenceBroker(record) => self.note_broker(record.id),
            MetadataRecord::Topic(record) => self.note_creation(record.topic_id, &record.name),
            MetadataRecord::Partition(record) => {
                self.note_partition(record.topic_id, record.partition_id, image);
            }
            MetadataRecord::PartitionChange(record) => {
                self.note_partition(record.topic_id, record.partition_id, image);
            }
            MetadataRecord::RemoveTopic(record) => self.note_removal(record.topic_id, image),
            MetadataRecord::ClearElr(record) => self.note_cleared_elr(&record.topic_name, image),
            MetadataRecord::Config(record) => {
                self.configs.extend(
                    ConfigResourceType::from_wire(record.resource_type).map(|kind| ConfigResource {
                        kind,
                        name: record.resource_name.clone(),
                    }),
                );
            }
            MetadataRecord::FeatureLevel(_) => self.features = true,
            MetadataRecord::RegisterController(_)
            | MetadataRecord::UnregisterController(_)
            | MetadataRecord::ProducerIds(_)
            | MetadataRecord::ClientQuota(_)
            | MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::RemoveDelegationToken(_) => self.others = true,
            MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => {}
        }
    }

    fn note_broker(&mut self, id: i32) {
        self.brokers.extend(BrokerId::from_wire(id));
    }

    fn note_creation(&mut self, id: TopicId, name: &str) {
        if let Ok(name) = TopicName::new(name) {
            let delta = TopicDelta {
                name,
                created: true,
                removed: false,
                partitions: BTreeSet::new(),
            };
            self.topics.insert(id, delta);
        }
    }

    fn topic(&mut self, id: TopicId, image: &Image) -> Option<&mut TopicDelta> {
        let name = image.topics.by_id(id)?.name.clone();
        Some(self.topics.entry(id).or_insert(TopicDelta {
            name,
            created: false,
            removed: false,
            partitions: BTreeSet::new(),
        }))
    }

    fn note_partition(&mut self, id: TopicId, partition: i32, image: &Image) {
        if let Some(topic) = self.topic(id, image) {
            topic.partitions.extend(PartitionIndex::from_wire(partition));
        }
    }

    fn note_removal(&mut self, id: TopicId, image: &Image) {
        if let Some(topic) = self.topic(id, image) {
            topic.removed = true;
            topic.partitions.clear();
            let name = topic.name.clone();
            let resource = ConfigResource::topic(name.as_str());
            if !image.configs.of(&resource).is_empty() {
                self.configs.insert(resource);
            }
        }
    }

    fn note_cleared_elr(&mut self, name: &str, image: &Image) {
        for topic in image
            .topics
            .iter()
            .filter(|topic| name.is_empty() || topic.name.as_str() == name)
        {
            let changed = topic.partitions.iter().filter(|(_, partition)| {
                !partition.eligible_leader_replicas.is_empty() || !partition.last_known_eligible.is_empty()
            });
            let changed: Vec<PartitionIndex> = changed.map(|(index, _)| *index).collect();
            if !changed.is_empty()
                && let Some(delta) = self.topic(topic.id, image)
            {
                delta.partitions.extend(changed);
            }
        }
    }
}

/// The keys that are in only one map, or have different values.
fn differing<K: Copy + Ord, V: PartialEq>(old: &BTreeMap<K, V>, new: &BTreeMap<K, V>) -> BTreeSet<K> {
    let keys = old.keys().chain(new.keys()).copied();
    keys.filter(|key| old.get(key) != new.get(key)).collect()
}

/// Replays the metadata log. Images are published only outside transactions, so partial transactions are never visible.
#[derive(Clone, Debug, Default)]
pub struct Replay {
    image: Image,
    delta: Delta,
    open: Option<OpenTransaction>,
}

/// The state before the open transaction began.
#[derive(Clone, Debug)]
struct OpenTransaction {
    name: Option<String>,
    image: Image,
    delta: Delta,
}

impl Replay {
    /// Starts from `image` and marks all its contents as changed.
    #[must_use]
    pub fn from_image(image: Image) -> Self {
        Replay {
            delta: Delta::of_everything(&image),
            image,
            open: None,
        }
    }

    /// The state after all records so far, those of an open transaction included.
    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// Returns the latest state without the open transaction, which a new controller aborts.
    #[must_use]
    pub fn settled(&self) -> Image {
        let Some(open) = &self.open else {
            return self.image.clone();
        };
        Image {
            end_offset: self.image.end_offset,
            epoch: self.image.epoch,
            last_timestamp: self.image.last_timestamp,
            ..open.image.clone()
        }
    }

    /// The name of the transaction that is open, if one is.
    #[must_use]
    pub fn open_transaction(&self) -> Option<&str> {
        let open = self.open.as_ref()?;
        Some(open.name.as_deref().unwrap_or_default())
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// If the record is inconsistent with the image. The replay must then be discarded.
    pub fn record(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        match record {
            MetadataRecord::BeginTransaction(_) if self.open.is_some() => return Err(ReplayError::NestedTransaction),
            MetadataRecord::BeginTransaction(begin) => {
                self.open = Some(OpenTransaction {
                    name: begin.name.as_ref().map(|name| name.to_string()),
                    image: self.image.clone(),
                    delta: self.delta.clone(),
                });
            }
            MetadataRecord::EndTransaction(_) => {
                self.open.take().ok_or(ReplayError::NoTransaction)?;
            }
            MetadataRecord::AbortTransaction(_) => {
                let before = self.open.take().ok_or(ReplayError::NoTransaction)?;
                self.image = before.image;
                self.delta = before.delta;
            }
            _ => {
                self.delta.note(record, &self.image);
                self.image.replay(record)?;
            }
        }
        Ok(())
    }

    /// Records the end of a batch, including a control batch.
    pub fn batch_ended(&mut self, end_offset: Offset, epoch: ControllerEpoch, timestamp: Timestamp) {
        self.image.end_offset = end_offset;
        self.image.epoch = epoch;
        self.image.last_timestamp = timestamp;
    }

    /// Returns the changes since the last call and the resulting image, or `None` while a transaction is open.
    pub fn take(&mut self) -> Option<(Delta, Image)> {
        if self.open.is_some() {
            return None;
        }
        Some((std::mem::take(&mut self.delta), self.image.clone()))
    }
}

#[cfg(test)]
mod tests;
