//! The components that work on a broker's partitions. They know the [`Broker`], and it does not know them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use deployment::write_rules::WriteRules;
use model::{ErrorCode, Fault, PartitionIndex, ProducerId, TopicName};

use crate::archiver::Archiver;
use crate::assignments::Assignments;
use crate::cleaner::{Cleaner, CleanerFigures};
use crate::cleaning_state::CompactionProgress;
use crate::consumer_sessions::ConsumerSessions;
use crate::coordinators::Coordinators;
use crate::follower_sessions::FollowerSessions;
use crate::mover::Mover;
use crate::node::Broker;
use crate::partitions::{DirectoryFigures, TopicFigures};
use crate::producer_ids::ProducerIds;
use crate::producer_order::ProducerOrder;
use crate::queues::ShareQueues;
use crate::repairer::Repairer;
use crate::replica_fetchers::ReplicaFetchers;
use crate::scrubber::{DamageFigures, Scrubber};
use crate::validation::BatchValidator;
use crate::validators::Validators;

/// A broker with all its components. Handlers get it whole, and each component gets only what it uses.
pub struct Components {
    pub(crate) broker: Arc<Broker>,
    pub(crate) coordinators: Arc<Coordinators>,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) producer_order: ProducerOrder,
    pub(crate) validator: BatchValidator,
    pub(crate) topic_validators: Validators,
    pub(crate) sessions: FollowerSessions,
    pub(crate) consumer_sessions: ConsumerSessions,
    pub(crate) queues: Arc<ShareQueues>,
    pub(crate) fetchers: ReplicaFetchers,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) cleaner: Arc<Cleaner>,
    pub(crate) scrubber: Arc<Scrubber>,
    pub(crate) repairer: Arc<Repairer>,
    pub(crate) mover: Arc<Mover>,
    /// Set if the node has an archive.
    pub(crate) archiver: OnceLock<Weak<Archiver>>,
    /// The number of segments that the last retention check kept because of future timestamps.
    pub(crate) future_segments: Arc<AtomicU64>,
    pub(crate) in_sync_shrinks: AtomicU64,
    pub(crate) in_sync_expansions: AtomicU64,
}

/// Replication metrics of one broker: current values, and totals since the node started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicationFigures {
    pub replicas: usize,
    pub leaders: usize,
    /// Counted on the leader, like the next field and the changes of the in-sync replicas.
    pub under_replicated: usize,
    pub under_min_in_sync: usize,
    /// The partitions of the whole cluster that have no leader.
    pub leaderless: usize,
    /// The most committed records that any follower on this broker lacks.
    pub lag_max: i64,
    pub in_sync_shrinks: u64,
    pub in_sync_expansions: u64,
    pub sent_bytes: u64,
    pub received_bytes: u64,
    pub truncations: u64,
    pub repaired_segments: u64,
}

impl Components {
    /// Starts no thread or task.
    pub(crate) fn new(broker: Arc<Broker>) -> Arc<Self> {
        let assignments = Arc::<Assignments>::default();
        Arc::new(Components {
            coordinators: Arc::new(Coordinators::new(broker.clone())),
            producer_ids: ProducerIds::default(),
            producer_order: ProducerOrder::default(),
            validator: BatchValidator::default(),
            topic_validators: Validators::default(),
            sessions: FollowerSessions::default(),
            consumer_sessions: ConsumerSessions::default(),
            queues: Arc::default(),
            fetchers: ReplicaFetchers::new(broker.clone()),
            cleaner: Cleaner::new(broker.clone()),
            scrubber: Scrubber::new(broker.clone()),
            repairer: Repairer::new(broker.clone()),
            mover: Mover::new(broker.clone(), assignments.clone()),
            assignments,
            archiver: OnceLock::new(),
            future_segments: Arc::default(),
            in_sync_shrinks: AtomicU64::new(0),
            in_sync_expansions: AtomicU64::new(0),
            broker,
        })
    }

    /// Enforces `rules` on writes, and adds `faults` to the broker's health. Only the first call has an effect.
    pub fn attach_plugins(&self, rules: Arc<dyn WriteRules>, faults: impl Fn() -> Vec<Fault> + Send + Sync + 'static) {
        self.topic_validators.attach(rules);
        self.broker.faults().watch(faults);
    }

    /// Until then, topics with schema validation take no records.
    pub fn attach_registry(&self, registry: Arc<registry::Registry>) {
        self.topic_validators.attach_registry(registry);
    }

    pub(crate) fn archiver(&self) -> Option<Arc<Archiver>> {
        self.archiver.get()?.upgrade()
    }

    pub(crate) async fn new_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        let broker = &self.broker;
        self.producer_ids
            .next(broker.controller(), broker.id().get(), broker.epoch())
            .await
    }

    /// Stops everything that writes to the logs. Blocks until the threads have ended.
    pub(crate) fn stop(&self) {
        self.fetchers.stop();
        self.mover.stop();
        self.repairer.stop();
        self.cleaner.stop();
        self.scrubber.stop();
        self.coordinators.stop_all();
    }

    #[must_use]
    pub fn replication_figures(&self) -> ReplicationFigures {
        let (received_bytes, truncations) = self.fetchers.totals();
        let image = self.broker.view().image;
        let all = image.topics.iter().flat_map(|topic| topic.partitions.values());
        let mut figures = ReplicationFigures {
            leaderless: all.filter(|partition| partition.leader.is_none()).count(),
            in_sync_shrinks: self.in_sync_shrinks.load(Ordering::Relaxed),
            in_sync_expansions: self.in_sync_expansions.load(Ordering::Relaxed),
            sent_bytes: self.sessions.sent_bytes.load(Ordering::Relaxed),
            received_bytes,
            truncations,
            repaired_segments: self.repairer.repaired_segments(),
            ..ReplicationFigures::default()
        };
        for partition in self.broker.partitions().all() {
            let assignment = partition.assignment();
            figures.replicas += 1;
            if partition.is_leader() {
                figures.leaders += 1;
                figures.under_replicated += usize::from(assignment.in_sync.len() < assignment.replicas.len());
                figures.under_min_in_sync += usize::from(!assignment.has_enough_in_sync());
            } else {
                figures.lag_max = figures.lag_max.max(partition.lag());
            }
        }
        figures
    }

    /// Returns the traffic and size of each topic on this broker. `None` stands for the topics beyond a limit.
    #[must_use]
    pub fn topic_figures(&self) -> BTreeMap<Option<TopicName>, TopicFigures> {
        self.broker.partitions().figures()
    }

    /// Returns the corruption and scrubber metrics.
    #[must_use]
    pub fn damage_figures(&self) -> DamageFigures {
        self.scrubber.figures()
    }

    /// Returns the number of segments retained because of future timestamps, and how far the wall clock is ahead of the
    /// trusted time.
    #[must_use]
    pub fn retention_figures(&self) -> (u64, Duration) {
        (
            self.future_segments.load(Ordering::Relaxed),
            self.broker.clock().doubted(),
        )
    }

    /// Returns the disk metrics of the log directories since the node started.
    #[must_use]
    pub fn directory_figures(&self) -> DirectoryFigures {
        self.broker.directories().figures()
    }

    /// Returns the number of replicas on this broker whose logs are not open.
    #[must_use]
    pub fn unopened_partitions(&self) -> usize {
        self.broker.partitions().unopened().len()
    }

    /// Returns the compaction metrics since the node started.
    #[must_use]
    pub fn cleaner_figures(&self) -> CleanerFigures {
        self.cleaner.figures()
    }

    /// Returns the compaction progress of this broker's replicas of a topic. Partitions without compaction are omitted.
    /// May block on the disk.
    #[must_use]
    pub fn compaction(&self, topic: &TopicName) -> BTreeMap<PartitionIndex, CompactionProgress> {
        self.cleaner.progress(topic)
    }
}
