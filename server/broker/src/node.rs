//! The broker state shared by the handlers: its identity, its view of the cluster and its components.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use metadata::config_keys::{BrokerConfigs, BrokerSettings, Configs, TopicSettings};
use metadata::image::{BrokerRegistration, ConfigResource, ConfigResourceType, FeaturesImage, Image, PartitionImage};
use model::{BrokerId, ErrorCode, PartitionIndex, ProducerId, TopicName};
use protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use protocol::{Request, Response, Text};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::assignments::Assignments;
use crate::cleaner::{Cleaner, CleanerFigures, CompactionProgress};
use crate::clock::Clock;
use crate::controller_client::ControllerClient;
use crate::coordinators::{Groups, OFFSETS_TOPIC};
use crate::mover::Mover;
use crate::partitions::{DirectoryFigures, Flusher, LogDirectories, Partitions};
use crate::producer_ids::ProducerIds;
use crate::recovered::Recovered;
use crate::scrubber::{DamageFigures, Scrubber};
use crate::validation::BatchValidator;

/// The timeout for automatic topic creation.
const CREATION_WAIT_MS: i32 = 30_000;
/// The maximum time that a request waits for an automatically created topic to appear on this broker.
const CREATION_FOLLOW_WAIT: Duration = Duration::from_secs(5);

/// A snapshot of the cluster metadata.
#[derive(Clone, Default)]
pub struct View {
    pub image: Arc<Image>,
}

impl View {
    /// The brokers that are not fenced.
    pub(crate) fn live_brokers(&self) -> impl Iterator<Item = &BrokerRegistration> {
        self.image
            .cluster
            .brokers
            .values()
            .map(AsRef::as_ref)
            .filter(|registration| !registration.fenced)
    }

    /// Whether a broker's replica of a partition is in an online log directory.
    pub(crate) fn has_online_replica(&self, broker: BrokerId, partition: &PartitionImage) -> bool {
        let directory = partition.directory_of(broker);
        self.image.cluster.has_online_directory(broker, directory)
    }

    /// Whether this incarnation of a broker is unfenced. Once a broker sees itself unfenced, its logs are open.
    pub(crate) fn shows(&self, id: BrokerId, epoch: i64) -> bool {
        self.live_broker(id)
            .is_some_and(|registration| registration.epoch.get() == epoch)
    }

    pub(crate) fn live_broker(&self, id: BrokerId) -> Option<&BrokerRegistration> {
        self.image
            .cluster
            .broker(id)
            .filter(|registration| !registration.fenced)
    }
}

/// The dependencies of a broker.
pub struct BrokerParts {
    pub cluster_id: String,
    pub clock: Clock,
    /// The values from the configuration file, the environment and the command line.
    pub static_configs: Configs,
    pub settings: BrokerSettings,
    pub controller: ControllerClient,
    pub directories: Arc<LogDirectories>,
}

/// The state that all handlers share.
pub struct Broker {
    id: BrokerId,
    cluster_id: String,
    clock: Clock,
    static_configs: Configs,
    settings: ArcSwap<BrokerSettings>,
    controller: ControllerClient,
    directories: Arc<LogDirectories>,
    partitions: Partitions,
    flusher: Arc<Flusher>,
    groups: Groups,
    producer_ids: ProducerIds,
    recovered: Recovered,
    assignments: Assignments,
    /// The number of segments that the last retention check kept because of future timestamps.
    future_segments: AtomicU64,
    cleaner: Cleaner,
    scrubber: Scrubber,
    mover: Mover,
    validator: BatchValidator,
    /// Set once, when the controller has registered this incarnation.
    epoch: AtomicI64,
    view: watch::Sender<View>,
}

impl Broker {
    pub(crate) fn new(parts: BrokerParts) -> Arc<Self> {
        let BrokerParts {
            cluster_id,
            clock,
            static_configs,
            settings,
            controller,
            directories,
        } = parts;
        Arc::new(Broker {
            id: settings.node_id,
            cluster_id,
            groups: Groups::new(crate::settings::group_config(&settings), clock.clone()),
            clock,
            static_configs,
            settings: ArcSwap::from_pointee(settings),
            controller,
            directories,
            partitions: Partitions::default(),
            flusher: Arc::default(),
            producer_ids: ProducerIds::default(),
            recovered: Recovered::default(),
            assignments: Assignments::default(),
            future_segments: AtomicU64::new(0),
            cleaner: Cleaner::default(),
            scrubber: Scrubber::default(),
            mover: Mover::default(),
            validator: BatchValidator::default(),
            epoch: AtomicI64::new(-1),
            view: watch::Sender::new(View::default()),
        })
    }

    pub(crate) fn id(&self) -> BrokerId {
        self.id
    }

    pub(crate) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    pub(crate) fn settings(&self) -> Arc<BrokerSettings> {
        self.settings.load_full()
    }

    pub(crate) fn set_settings(&self, settings: BrokerSettings) {
        self.settings.store(Arc::new(settings));
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    pub(crate) fn controller(&self) -> &ControllerClient {
        &self.controller
    }

    pub(crate) fn directories(&self) -> &LogDirectories {
        &self.directories
    }

    pub(crate) fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    pub(crate) fn flusher(&self) -> &Arc<Flusher> {
        &self.flusher
    }

    pub(crate) fn groups(&self) -> &Groups {
        &self.groups
    }

    pub(crate) fn recovered(&self) -> &Recovered {
        &self.recovered
    }

    pub(crate) fn assignments(&self) -> &Assignments {
        &self.assignments
    }

    pub(crate) fn cleaner(&self) -> &Cleaner {
        &self.cleaner
    }

    pub(crate) fn mover(&self) -> &Mover {
        &self.mover
    }

    pub(crate) fn validator(&self) -> &BatchValidator {
        &self.validator
    }

    pub(crate) fn scrubber(&self) -> &Scrubber {
        &self.scrubber
    }

    /// Returns the corruption and scrubber metrics.
    #[must_use]
    pub fn damage_figures(&self) -> DamageFigures {
        self.scrubber.figures(self)
    }

    pub(crate) fn future_segments(&self) -> &AtomicU64 {
        &self.future_segments
    }

    /// Returns the number of segments retained because of future timestamps, and how far the wall clock is ahead of the
    /// trusted time.
    #[must_use]
    pub fn retention_figures(&self) -> (u64, Duration) {
        (self.future_segments.load(Ordering::Relaxed), self.clock.doubted())
    }

    /// Returns the disk metrics of the log directories since the node started.
    #[must_use]
    pub fn directory_figures(&self) -> DirectoryFigures {
        self.directories.figures()
    }

    /// Returns the number of partitions that this broker leads but cannot serve because their logs are not open.
    #[must_use]
    pub fn unopened_partitions(&self) -> usize {
        self.partitions.unopened().len()
    }

    /// Returns the compaction metrics since the node started.
    #[must_use]
    pub fn cleaner_figures(&self) -> CleanerFigures {
        self.cleaner.figures(self)
    }

    /// Returns the compaction progress of each partition of a topic that this node leads. Partitions without compaction
    /// are omitted. May block on the disk.
    #[must_use]
    pub fn compaction(&self, topic: &TopicName) -> BTreeMap<PartitionIndex, CompactionProgress> {
        self.cleaner.progress(self, topic)
    }

    /// Returns the name, minimum level and maximum level of each supported feature.
    pub(crate) fn supported_features(&self) -> &'static [(&'static str, i16, i16)] {
        &FeaturesImage::SUPPORTED
    }

    /// The broker epoch; -1 before it is registered.
    pub(crate) fn epoch(&self) -> i64 {
        self.epoch.load(Ordering::Acquire)
    }

    pub(crate) fn set_epoch(&self, epoch: i64) {
        self.epoch.store(epoch, Ordering::Release);
    }

    pub(crate) fn view(&self) -> View {
        self.view.borrow().clone()
    }

    pub(crate) fn set_view(&self, view: View) {
        self.view.send_replace(view);
    }

    /// Subscribes to changes of the view.
    pub(crate) fn views(&self) -> watch::Receiver<View> {
        self.view.subscribe()
    }

    /// The highest metadata offset that this broker has applied, or -1 if there is none.
    pub(crate) fn metadata_offset(&self) -> i64 {
        self.view.borrow().image.end_offset.get() - 1
    }

    /// Waits up to `wait` for the view to satisfy the condition.
    pub(crate) async fn await_view(&self, wait: Duration, wished: impl Fn(&View) -> bool) {
        let mut views = self.view.subscribe();
        let reached = async { views.wait_for(|view| wished(view)).await.is_ok() };
        if tokio::time::timeout(wait, reached).await.is_err() {
            warn!(
                wait_ms = wait.as_millis(),
                "timed out waiting for this broker to apply a metadata change"
            );
        }
    }

    /// The layers of this broker's configuration.
    pub(crate) fn configs(&self, view: &View) -> BrokerConfigs {
        let own = ConfigResource {
            kind: ConfigResourceType::Broker,
            name: Text::from(self.id.to_string()),
        };
        BrokerConfigs {
            static_values: self.static_configs.clone(),
            dynamic_default: texts(view.image.configs.of(&ConfigResource::all_brokers())),
            dynamic_broker: texts(view.image.configs.of(&own)),
        }
    }

    /// Returns the effective settings of a topic with these overrides.
    pub(crate) fn topic_settings(&self, overrides: &BTreeMap<Text, Text>) -> TopicSettings {
        TopicSettings::resolve(&texts(overrides), &self.settings.load())
    }

    /// Schedules files removed from a log of `topic` to be unlinked after its `file.delete.delay.ms`.
    pub(crate) fn unlink_later(&self, topic: &TopicName, files: Vec<PathBuf>) {
        let image = self.view().image;
        let settings = self.topic_settings(image.configs.of(&ConfigResource::topic(topic.as_str())));
        let due = self.clock.monotonic().plus(settings.file_delete_delay);
        self.directories.unlink_at(due, files);
    }

    /// Returns the allocator, which tracks the ids that [`Broker::next_producer_id`] must skip.
    pub(crate) fn producer_ids(&self) -> &ProducerIds {
        &self.producer_ids
    }

    pub(crate) async fn next_producer_id(&self) -> Result<ProducerId, ErrorCode> {
        self.producer_ids
            .next(&self.controller, self.id.get(), self.epoch())
            .await
    }

    /// Asks the controller to create missing topics. Clients see the result when they retry.
    pub(crate) async fn create_missing_topics(&self, names: Vec<TopicName>) {
        self.create_topics(names.iter().map(|name| with_defaults(name.as_str())).collect())
            .await;
    }

    /// Asks the controller to create the offsets topic and waits until it appears on this broker.
    pub(crate) async fn create_offsets_topic(&self) {
        if !self.create_topics(vec![with_defaults(OFFSETS_TOPIC)]).await {
            return;
        }
        let led = |view: &View| {
            let topic = view.image.topics.by_name(OFFSETS_TOPIC);
            topic.is_some_and(|topic| topic.partitions.values().all(|partition| partition.leader.is_some()))
        };
        self.await_view(CREATION_FOLLOW_WAIT, led).await;
    }

    /// Creates topics. Returns whether all of them now exist on the controller.
    async fn create_topics(&self, topics: Vec<CreatableTopic>) -> bool {
        let request = CreateTopicsRequest {
            topics,
            timeout_ms: CREATION_WAIT_MS,
            ..CreateTopicsRequest::default()
        };
        match self.controller.call(Request::from(request)).await {
            Ok(Response::CreateTopics(response)) => {
                for topic in &response.topics {
                    match ErrorCode::from_code(topic.error_code).unwrap_or(ErrorCode::UnknownServerError) {
                        ErrorCode::None => info!(topic = &*topic.name, "topic created automatically"),
                        ErrorCode::TopicAlreadyExists => {}
                        code => warn!(
                            topic = &*topic.name,
                            error = code.name(),
                            reason = topic.error_message.as_deref(),
                            "automatic topic creation failed"
                        ),
                    }
                }
                let created = [ErrorCode::None.code(), ErrorCode::TopicAlreadyExists.code()];
                response.topics.iter().all(|topic| created.contains(&topic.error_code))
            }
            Ok(_) => false,
            Err(error) => {
                warn!(%error, "automatic topic creation failed");
                false
            }
        }
    }
}

/// Leaves all settings to the controller, which also knows those of the internal topics.
fn with_defaults(name: &str) -> CreatableTopic {
    CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        ..CreatableTopic::default()
    }
}

/// Converts a resource's configuration to the form that the key table uses.
pub(crate) fn texts(values: &BTreeMap<Text, Text>) -> Configs {
    values
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect()
}
