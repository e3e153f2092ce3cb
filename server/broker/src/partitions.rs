//! The partitions stored on this node, indexed by topic name and topic id.
//!
//! This module does not handle requests. Lookups are frequent and changes are rare, so the map uses a read-write lock.
//! The lock is never held during slow operations.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock};

use model::{ErrorCode, PartitionIndex, TopicName, Uuid};

use crate::errors::Refusal;

mod fetch_wait;
mod loading;
mod partition;
mod queue;
mod sync_threads;
mod traffic;
mod wake_relay;

pub(crate) use fetch_wait::FetchWait;
pub use loading::{DirectoryFigures, LogDirectories, LogDirectoriesError};
pub(crate) use loading::{DirectoryState, FailedDirectory, FutureState, MoveError, Placement, RequestedMove, shown};
pub(crate) use partition::{Committed, FollowerFetch, FoundOffset, Isolation, Partition, Slice, Throttles, Watcher};
pub(crate) use queue::{Listeners, PartitionQueue, Queues};
pub use traffic::TopicFigures;

/// Further topics share one set of metrics.
const NAMED_TOPICS_MAX: usize = 5000;

/// The disk type of a log directory.
pub type LogDisk = storage::GuardedDisk<storage::RealDisk>;

/// How a request identifies a topic.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TopicKey<'a> {
    Name(&'a str),
    Id(Uuid),
}

/// The partitions of one topic.
struct Topic {
    id: Uuid,
    partitions: BTreeMap<PartitionIndex, Arc<Partition>>,
    /// Whether it has metrics of its own. This never changes, because a counter must not fall.
    is_named: bool,
    /// The traffic of the replicas that are no longer here.
    departed: TopicFigures,
}

impl Topic {
    fn traffic(&self) -> TopicFigures {
        let mut sum = self.departed;
        self.partitions.values().for_each(|it| sum.add(it.traffic.figures()));
        sum
    }
}

#[derive(Default)]
struct Topics {
    by_name: BTreeMap<TopicName, Topic>,
    names: BTreeMap<Uuid, TopicName>,
    /// Replicas that this node could not open, for example on a full disk. They are retried periodically.
    /// Also includes partitions that are leaderless because their directory is offline.
    unopened: BTreeSet<(Uuid, PartitionIndex)>,
    named_count: usize,
    /// The traffic of the deleted topics that were not named.
    deleted_unnamed: Option<TopicFigures>,
}

impl Topics {
    fn topic(&mut self, name: TopicName, id: Uuid) -> &mut Topic {
        self.names.insert(id, name.clone());
        self.by_name.entry(name).or_insert_with(|| {
            let is_named = self.named_count < NAMED_TOPICS_MAX;
            self.named_count += usize::from(is_named);
            Topic {
                id,
                partitions: BTreeMap::new(),
                is_named,
                departed: TopicFigures::default(),
            }
        })
    }

    fn find(&self, topic: Option<&Topic>, partition: i32) -> Result<Arc<Partition>, Refusal> {
        let index = PartitionIndex::from_wire(partition);
        let (Some(topic), Some(index)) = (topic, index) else {
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        };
        match topic.partitions.get(&index) {
            Some(found) => Ok(found.clone()),
            None if self.unopened.contains(&(topic.id, index)) => Err(ErrorCode::KafkaStorageError.into()),
            None => Err(ErrorCode::UnknownTopicOrPartition.into()),
        }
    }
}

/// All partitions of this node.
#[derive(Default)]
pub(crate) struct Partitions {
    topics: RwLock<Topics>,
    queues: Arc<Queues>,
}

impl Partitions {
    pub(crate) fn queues(&self) -> &Arc<Queues> {
        &self.queues
    }

    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if this node has no such partition. KAFKA_STORAGE_ERROR if it could not open the log.
    pub(crate) fn by_name(&self, topic: &str, partition: i32) -> Result<Arc<Partition>, Refusal> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        topics.find(topics.by_name.get(topic), partition)
    }

    /// # Errors
    /// The errors of [`Partitions::by_name`], or UNKNOWN_TOPIC_ID if no topic has the id.
    pub(crate) fn by_id(&self, topic: Uuid, partition: i32) -> Result<Arc<Partition>, Refusal> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        let name = topics.names.get(&topic).ok_or(ErrorCode::UnknownTopicId)?;
        topics.find(topics.by_name.get(name), partition)
    }

    pub(crate) fn add(&self, partition: Arc<Partition>) {
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        let (name, id) = (partition.topic().clone(), partition.topic_id());
        topics.unopened.remove(&(id, partition.index()));
        topics.topic(name, id).partitions.insert(partition.index(), partition);
    }

    /// Records that the log of a partition could not be opened.
    pub(crate) fn note_unopened(&self, topic: &TopicName, id: Uuid, index: PartitionIndex) {
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        topics.topic(topic.clone(), id);
        topics.unopened.insert((id, index));
    }

    /// Removes a replica that was moved to another broker.
    pub(crate) fn remove(&self, id: Uuid, index: PartitionIndex) -> Option<Arc<Partition>> {
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        topics.unopened.remove(&(id, index));
        let name = topics.names.get(&id)?.clone();
        let topic = topics.by_name.get_mut(&name)?;
        let partition = topic.partitions.remove(&index)?;
        topic.departed.add(partition.traffic.figures());
        Some(partition)
    }

    pub(crate) fn unopened(&self) -> Vec<(Uuid, PartitionIndex)> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        topics.unopened.iter().copied().collect()
    }

    pub(crate) fn has_unopened(&self) -> bool {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        !topics.unopened.is_empty()
    }

    /// Removes a topic. Its partitions stay alive while references to them exist.
    pub(crate) fn remove_topic(&self, id: Uuid) -> Vec<Arc<Partition>> {
        let mut topics = self.topics.write().unwrap_or_else(PoisonError::into_inner);
        topics.unopened.retain(|(topic, _)| *topic != id);
        let Some(name) = topics.names.remove(&id) else {
            return Vec::new();
        };
        // A topic of the same name with another id may have been added already.
        match topics.by_name.get(&name) {
            Some(topic) if topic.id == id => {}
            _ => return Vec::new(),
        }
        let topic = topics.by_name.remove(&name);
        match &topic {
            Some(topic) if topic.is_named => topics.named_count -= 1,
            Some(topic) => topics.deleted_unnamed.get_or_insert_default().add(topic.traffic()),
            None => {}
        }
        topic
            .map(|topic| topic.partitions.into_values().collect())
            .unwrap_or_default()
    }

    pub(crate) fn get(&self, id: Uuid, index: PartitionIndex) -> Option<Arc<Partition>> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        let topic = topics.names.get(&id).and_then(|name| topics.by_name.get(name));
        topic.and_then(|topic| topic.partitions.get(&index)).cloned()
    }

    pub(crate) fn topic(&self, name: &TopicName) -> Vec<Arc<Partition>> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        topics
            .by_name
            .get(name)
            .map(|topic| topic.partitions.values().cloned().collect())
            .unwrap_or_default()
    }

    /// The figures by topic. `None` stands for all topics beyond [`NAMED_TOPICS_MAX`].
    pub(crate) fn figures(&self) -> BTreeMap<Option<TopicName>, TopicFigures> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        let mut figures: BTreeMap<_, _> = topics.deleted_unnamed.map(|it| (None, it)).into_iter().collect();
        for (name, topic) in &topics.by_name {
            let sum: &mut TopicFigures = figures.entry(topic.is_named.then(|| name.clone())).or_default();
            sum.add(topic.traffic());
            sum.size_bytes += topic
                .partitions
                .values()
                .map(|it| it.reader().size_bytes())
                .sum::<u64>();
        }
        figures
    }

    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.matching(|_| true)
    }

    /// Like [`Partitions::matching`], if only a partition with other replicas or in recovery can match. A single node seldom has one.
    pub(crate) fn matching_in_replication(&self, is_wanted: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        if !self.queues.has_had_replication() {
            return Vec::new();
        }
        self.matching(is_wanted)
    }

    /// For periodic checks, which usually find nothing. `is_wanted` must take no lock.
    pub(crate) fn matching(&self, is_wanted: impl Fn(&Partition) -> bool) -> Vec<Arc<Partition>> {
        let topics = self.topics.read().unwrap_or_else(PoisonError::into_inner);
        topics
            .by_name
            .values()
            .flat_map(|topic| topic.partitions.values())
            .filter(|it| is_wanted(it))
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_could_not_be_opened_is_a_storage_error_until_its_topic_is_gone() {
        let partitions = Partitions::default();
        let (topic, id) = (TopicName::new("t").unwrap(), Uuid::from_bytes([7; 16]));
        let code = |partition| partitions.by_name("t", partition).err().map(|refusal| refusal.code);
        assert_eq!(code(0), Some(ErrorCode::UnknownTopicOrPartition));
        partitions.note_unopened(&topic, id, PartitionIndex::new(0));
        assert_eq!(code(0), Some(ErrorCode::KafkaStorageError));
        assert_eq!(code(1), Some(ErrorCode::UnknownTopicOrPartition));
        let by_id = partitions.by_id(id, 0).err().map(|refusal| refusal.code);
        assert_eq!(by_id, Some(ErrorCode::KafkaStorageError));
        assert_eq!(partitions.unopened(), [(id, PartitionIndex::new(0))]);
        assert!(partitions.remove_topic(id).is_empty());
        assert_eq!(code(0), Some(ErrorCode::UnknownTopicOrPartition));
        assert!(!partitions.has_unopened());
    }

    #[test]
    fn topics_beyond_the_limit_share_figures_that_never_fall() {
        let partitions = Partitions::default();
        let name = |number: usize| TopicName::new(&format!("t{number}")).unwrap();
        let id = |number: usize| Uuid::from_bytes((number as u128 + 2).to_be_bytes());
        let add = |number| {
            let mut topics = partitions.topics.write().unwrap();
            topics.topic(name(number), id(number)).departed.written_records = 1;
        };
        (0..NAMED_TOPICS_MAX + 2).for_each(add);
        partitions.remove_topic(id(0));
        partitions.remove_topic(id(NAMED_TOPICS_MAX));
        add(NAMED_TOPICS_MAX + 2);
        let figures = partitions.figures();
        assert_eq!(
            (figures.len(), figures[&None].written_records),
            (NAMED_TOPICS_MAX + 1, 2)
        );
        let is_named = |number| figures.contains_key(&Some(name(number)));
        assert_eq!(
            [0, NAMED_TOPICS_MAX + 1, NAMED_TOPICS_MAX + 2].map(is_named),
            [false, false, true]
        );
    }
}
