//! The state that handlers and components share: identity, settings, the view of the cluster and the partitions.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use config::{BrokerConfigs, BrokerSettings, Configs, GroupOptions, TopicSettings};
use metadata::image::{ConfigResource, ConfigResourceType, Image, texts};
use model::{BrokerId, ErrorCode, LeaderEpoch, Monotonic, PartitionIndex, TopicId, TopicName};
use network::Connector;
use network::quotas::Quotas;
use security::Authorizer;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use crate::clock::Clock;
use crate::controller_client::ControllerClient;
use crate::errors::Refusal;
use crate::faults::Faults;
use crate::partitions::{LogDirectories, Partition, Partitions, TopicKey};
use crate::view::View;

/// Within how many fetch waits a live follower reports every partition.
const FETCH_WAITS_PER_REPORT: u32 = 4;

/// How long a request for offsets waits for the sync of acknowledged records.
const SYNC_WAIT_MAX: Duration = Duration::from_secs(5);

/// The dependencies of a broker.
pub struct BrokerParts {
    pub cluster_id: String,
    pub clock: Clock,
    /// The values from the configuration file, the environment and the command line.
    pub static_configs: Configs,
    pub settings: BrokerSettings,
    pub controller: ControllerClient,
    pub authorizer: Authorizer,
    /// TLS and the login for connections to other brokers.
    pub connector: Connector,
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
    authorizer: Authorizer,
    pub(crate) quotas: Quotas,
    pub(crate) connector: Connector,
    /// See [`security::ForwardingKeys`].
    pub(crate) forwarding_secret: [u8; 32],
    directories: Arc<LogDirectories>,
    partitions: Partitions,
    faults: Faults,
    lease_end: ArcSwap<Monotonic>,
    /// Set once, when the controller has registered this incarnation.
    epoch: AtomicI64,
    view: watch::Sender<View>,
}

impl Broker {
    pub(crate) fn new(parts: BrokerParts) -> Arc<Self> {
        Arc::new(Broker {
            id: parts.settings.node_id,
            cluster_id: parts.cluster_id,
            clock: parts.clock,
            static_configs: parts.static_configs,
            settings: ArcSwap::from_pointee(parts.settings),
            controller: parts.controller,
            authorizer: parts.authorizer,
            connector: parts.connector,
            quotas: Quotas::default(),
            forwarding_secret: tls::random(),
            directories: parts.directories,
            partitions: Partitions::default(),
            faults: Faults::default(),
            lease_end: ArcSwap::default(),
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

    pub(crate) fn authorizer(&self) -> &Authorizer {
        &self.authorizer
    }

    pub(crate) fn directories(&self) -> &LogDirectories {
        &self.directories
    }

    pub(crate) fn partitions(&self) -> &Partitions {
        &self.partitions
    }

    pub(crate) fn faults(&self) -> &Faults {
        &self.faults
    }

    /// Returns this broker's replica of a partition, in any role.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER if only other brokers have one. Otherwise as [`Partitions::by_id`].
    pub(crate) fn replica(&self, topic: TopicKey<'_>, index: i32) -> Result<Arc<Partition>, Refusal> {
        let found = match topic {
            TopicKey::Name(name) => self.partitions.by_name(name, index),
            TopicKey::Id(id) => self.partitions.by_id(id, index),
        };
        found.map_err(|refusal| {
            let image = self.view().image;
            let known = match topic {
                TopicKey::Name(name) => image.topics.by_name(name),
                TopicKey::Id(id) => image.topics.by_id(id),
            };
            let Some(known) = known else { return refusal };
            let is_unopened = refusal.code == ErrorCode::KafkaStorageError;
            match PartitionIndex::from_wire(index).and_then(|index| known.partitions.get(&index)) {
                Some(it) if is_unopened && (it.leader == Some(self.id) || it.replicas == [self.id]) => refusal,
                Some(_) => ErrorCode::NotLeaderOrFollower.into(),
                None => ErrorCode::UnknownTopicOrPartition.into(),
            }
        })
    }

    /// Returns a partition that this broker leads. `epoch` is the leader epoch that the client knows.
    pub(crate) fn leader(
        &self,
        topic: TopicKey<'_>,
        index: i32,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Arc<Partition>, Refusal> {
        let partition = self.replica(topic, index)?;
        self.check_leads(&partition, epoch)?;
        Ok(partition)
    }

    /// Checks that this broker may answer as the leader. Without a lease it may have been replaced unknowingly, so it
    /// continues only while its followers do. This sends clients on sooner. Commits do not depend on it.
    pub(crate) fn check_leads(&self, partition: &Partition, epoch: Option<LeaderEpoch>) -> Result<(), ErrorCode> {
        if partition.is_offline() && !partition.is_deleted() {
            return Err(ErrorCode::KafkaStorageError);
        }
        partition.assignment().check_leader_epoch(epoch)?;
        // Clients retry this error by themselves, so they wait for a restore.
        if !partition.is_leader() || partition.is_deleted() || partition.is_restoring() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if !partition.is_replicated() || self.has_lease() {
            return Ok(());
        }
        let period = self.settings().replication.fetch_wait_max * FETCH_WAITS_PER_REPORT;
        partition.check_followed(period.max(Duration::from_secs(1)), self.clock.monotonic())
    }

    /// Syncs the records that these partitions have acknowledged with acks=1 and can commit alone. A client that has just
    /// written them then finds their offsets.
    pub(crate) async fn commit_acknowledged(&self, partitions: Vec<(&str, i32)>) {
        let partitions = partitions.into_iter();
        let waits: Vec<_> = partitions
            .filter_map(|(topic, index)| self.partitions.by_name(topic, index).ok()?.wait_for_acknowledged())
            .collect();
        let deadline = Instant::now() + SYNC_WAIT_MAX;
        for committed in waits {
            // After a failure, the request is answered from what is committed.
            let _ = timeout_at(deadline, committed).await;
        }
    }

    /// Whether the controller still keeps this broker's session.
    pub(crate) fn has_lease(&self) -> bool {
        self.clock.monotonic() < **self.lease_end.load()
    }

    /// The time since it sent the last heartbeat that the controller has accepted.
    pub(crate) fn unheard_for(&self) -> std::time::Duration {
        let session_timeout = self.settings().heartbeat.session_timeout;
        self.clock
            .monotonic()
            .plus(session_timeout)
            .since(**self.lease_end.load())
    }

    /// Records that the controller has accepted a heartbeat sent at `sent_at`, and so keeps this broker's session.
    pub(crate) fn renew_lease(&self, sent_at: Monotonic) {
        self.lease_end
            .store(Arc::new(sent_at.plus(self.settings().heartbeat.session_timeout)));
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

    /// A topic's id and partition count in the metadata that this broker has applied.
    #[must_use]
    pub fn id_and_partitions(&self, topic: &TopicName) -> Option<(TopicId, usize)> {
        let view = self.view.borrow();
        let topic = view.image.topics.by_name(topic.as_str())?;
        Some((topic.id, topic.partitions.len()))
    }

    pub(crate) fn set_view(&self, view: View) {
        if !Arc::ptr_eq(&self.view.borrow().image.client_quotas, &view.image.client_quotas) {
            self.quotas.set_table(view.image.client_quotas.table());
        }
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
        view.image
            .configs
            .broker_layers(self.id.to_string().into(), &self.static_configs)
    }

    /// Returns the effective settings of a topic in `image`.
    pub(crate) fn topic_settings(&self, image: &Image, topic: &str) -> TopicSettings {
        let overrides = image.configs.of(&ConfigResource::topic(topic));
        TopicSettings::resolve(&texts(overrides), &self.settings.load())
    }

    pub(crate) fn group_options(&self, group_id: &protocol::Text) -> GroupOptions {
        let resource = ConfigResource {
            kind: ConfigResourceType::Group,
            name: group_id.clone(),
        };
        GroupOptions::resolve(&texts(self.view().image.configs.of(&resource)), &self.settings.load())
    }

    /// Schedules files removed from a log of `topic` to be unlinked after its `file.delete.delay.ms`.
    pub(crate) fn unlink_later(&self, topic: &TopicName, files: Vec<PathBuf>) {
        let settings = self.topic_settings(&self.view().image, topic.as_str());
        let due = self.clock.monotonic().plus(settings.file_delete_delay);
        self.directories.unlink_at(due, files);
    }
}
