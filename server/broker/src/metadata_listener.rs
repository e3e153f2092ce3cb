//! Applies metadata updates: deletes and opens replicas, sets their roles and settings, and then publishes the new image
//! to the handlers.
//!
//! Replicas run only once the image has this process's registration. An earlier image may name this broker as the leader
//! of a log that has since lost records, and the registration is what removes it from the in-sync replicas.

mod opening;
mod removal;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::BrokerSettings;
use metadata::Delta;
use metadata::image::{ConfigResourceType, Image, LOST_DIRECTORY, PartitionImage, TopicImage};
use model::causes::describe;
use model::{BrokerId, PartitionIndex, TopicPartition, Uuid};
use replication::{PartitionKey, PartitionState};
use tracing::{error, info, warn};

use crate::components::Components;
use crate::node::Broker;
use crate::partitions::{LogDirectoriesError, Partition, Throttles};
use crate::view::View;
use opening::Assigned;
use removal::remove_replicas;

/// Applies one metadata update. May block on the disk, because it opens logs. Returns true for the first image that has
/// the registration.
pub(crate) fn apply(components: &Components, incarnation: Uuid, delta: &Delta, image: Arc<Image>) -> bool {
    let broker = &components.broker;
    let (before, view) = (broker.view().image, View { image: image.clone() });
    let epoch_in = |image: &Image| {
        let registration = image.cluster.broker(broker.id());
        registration
            .filter(|it| it.incarnation_id == incarnation)
            .map(|it| it.epoch.get())
    };
    let (was_registered, epoch) = (epoch_in(&before).is_some(), epoch_in(&image));
    let fetchers = broker.settings().replication.fetchers;
    let broker_changed = delta
        .configs
        .iter()
        .any(|resource| resource.kind == ConfigResourceType::Broker);
    if broker_changed {
        refresh_settings(broker, &view);
    }
    // Apply deletions first, because a topic may have been recreated with the same name.
    for old in delta.topics.keys().filter_map(|id| before.topics.by_id(*id)) {
        match image.topics.by_id(old.id) {
            None => {
                remove_replicas(components, old, |_| true);
                broker.partitions().remove_topic(old.id);
            }
            Some(new) if was_registered => remove_replicas(components, old, |index| {
                new.partitions
                    .get(&index)
                    .is_some_and(|it| !it.replicas.contains(&broker.id()))
            }),
            Some(_) => {}
        }
    }
    let mut update = Update::new(components, &image);
    if let Some(epoch) = epoch {
        broker.set_epoch(epoch);
        update.restarts_fetchers = fetchers != broker.settings().replication.fetchers;
        let changed = delta
            .topics
            .iter()
            .filter_map(|(id, it)| Some((image.topics.by_id(*id)?, it)));
        let changed = changed.flat_map(|(topic, it)| it.partitions.iter().map(|index| (&**topic, *index)));
        checkpoint_in_sync_epochs(broker, changed);
        update.visit_changes(delta, broker_changed || !was_registered);
        for (assigned, error) in update.open() {
            error!(topic = %assigned.topic.name, partition = %assigned.index, error = describe(&error), "cannot open the log");
        }
    }
    broker.set_view(view);
    update.finish();
    if epoch.is_some() && !delta.is_empty() {
        broker
            .directories()
            .release_move_sources(&image, broker.id(), broker.clock().monotonic());
    }
    let removed = delta.topics.values().filter(|topic| topic.removed);
    let gone: Vec<String> = removed.map(|topic| topic.name.as_str().to_owned()).collect();
    if !gone.is_empty() {
        components.coordinators.topics_deleted(&gone);
    }
    epoch.is_some() && !was_registered
}

/// Health reports a failure, and tries again ([`crate::file_watch`]).
fn checkpoint_in_sync_epochs<'a>(broker: &Broker, changed: impl Iterator<Item = (&'a TopicImage, PartitionIndex)>) {
    let epochs = Vec::from_iter(changed.filter_map(|(topic, partition)| {
        let epoch = topic.partitions.get(&partition)?.in_sync_epoch(broker.id())?;
        let topic = topic.name.clone();
        Some((TopicPartition { topic, partition }, epoch))
    }));
    if epochs.is_empty() {
        return;
    }
    for (directory, error) in broker.directories().write_in_sync_epochs(&epochs) {
        warn!(directory = %directory.display(), %error, "cannot checkpoint the epochs in which the replicas are in sync");
    }
}

/// Retries the logs that failed to open, because the disk may have free space now. `attempt` counts from 1. Failures
/// are logged at growing intervals, so that a persistent failure does not flood the node's log.
pub(crate) fn open_unopened(components: &Components, attempt: u32) {
    let image = components.broker.view().image;
    let mut update = Update::new(components, &image);
    for (id, index) in components.broker.partitions().unopened() {
        let is_needed = |topic: &&Arc<TopicImage>| {
            let partition = topic.partitions.get(&index);
            partition.is_some_and(|partition| partition.needs_open_log(components.broker.id(), &image.cluster))
        };
        if let Some(topic) = image.topics.by_id(id).filter(is_needed) {
            update.visit(topic, [index], false);
        }
    }
    let tried = update.unopened.len();
    let failed = update.open();
    update.finish();
    if failed.len() < tried {
        info!(logs = tried - failed.len(), "logs opened on retry");
    }
    if let Some((_, error)) = failed.last().filter(|_| attempt.is_power_of_two()) {
        warn!(
            logs = failed.len(),
            error = describe(error),
            "still cannot open some logs of this broker"
        );
    }
}

/// Applies changes to the broker's dynamic configuration.
fn refresh_settings(broker: &Arc<Broker>, view: &View) {
    match BrokerSettings::resolve(&broker.configs(view)) {
        Ok(settings) => broker.set_settings(settings),
        // The controller has validated the values. If this node still cannot use them, it keeps its current settings.
        Err(error) => warn!(
            error = describe(&error),
            "cannot apply the dynamic broker configuration"
        ),
    }
}

/// Brings this broker's replicas in line with one image.
struct Update<'a> {
    components: &'a Components,
    image: &'a Image,
    unopened: Vec<Assigned<'a>>,
    /// The partitions whose fetch position must be renewed, with the broker to fetch from.
    leaders: Vec<(PartitionKey, Option<BrokerId>)>,
    /// `num.replica.fetchers` has changed.
    restarts_fetchers: bool,
}

impl<'a> Update<'a> {
    fn new(components: &'a Components, image: &'a Image) -> Self {
        Update {
            components,
            image,
            unopened: Vec::new(),
            leaders: Vec::new(),
            restarts_fetchers: false,
        }
    }

    /// Visits the partitions whose state or settings have changed, or all of them.
    fn visit_changes(&mut self, delta: &Delta, all: bool) {
        let topics = &self.image.topics;
        let configured = delta.configs.iter().filter(|it| it.kind == ConfigResourceType::Topic);
        let whole: BTreeSet<Uuid> = if all {
            topics.iter().map(|topic| topic.id).collect()
        } else {
            configured
                .filter_map(|resource| Some(topics.by_name(&resource.name)?.id))
                .collect()
        };
        for topic in whole.iter().filter_map(|id| topics.by_id(*id)) {
            self.visit(topic, topic.partitions.keys().copied(), true);
        }
        for (id, changes) in delta.topics.iter().filter(|(id, _)| !whole.contains(id)) {
            if let Some(topic) = topics.by_id(*id) {
                self.visit(topic, changes.partitions.iter().copied(), false);
            }
        }
    }

    fn visit(&mut self, topic: &'a TopicImage, indexes: impl IntoIterator<Item = PartitionIndex>, reconfigure: bool) {
        let broker = &self.components.broker;
        let mut settings = None;
        for index in indexes {
            let Some(partition) = topic
                .partitions
                .get(&index)
                .filter(|it| it.replicas.contains(&broker.id()))
            else {
                continue;
            };
            let resolve = || Arc::new(broker.topic_settings(self.image, topic.name.as_str()));
            let settings = settings.get_or_insert_with(resolve).clone();
            let assigned = Assigned {
                topic,
                index,
                partition,
                settings,
            };
            match broker.partitions().get(topic.id, index) {
                Some(running) if running.is_unlinked() && is_given_up(partition, broker.id()) => {
                    // The log is opened again as after a restart, and refilled from the leader.
                    self.assign(&running, &assigned);
                    broker.partitions().remove(topic.id, index);
                    running.delete();
                    self.unopened.push(assigned);
                }
                Some(running) => {
                    if reconfigure {
                        running.reconfigure(assigned.log_options(broker));
                        running.set_throttles(throttles(broker, &assigned));
                        running.set_schema_validation(assigned.settings.schema_validation);
                        running.set_restoring(assigned.settings.is_restoring);
                    }
                    self.assign(&running, &assigned);
                }
                None if partition.needs_open_log(broker.id(), &self.image.cluster) => self.unopened.push(assigned),
                None => opening::look_for_leaderless(self.components, self.image, &assigned),
            }
        }
    }

    /// Opens and starts the visited replicas that are not running. Returns those that fail.
    fn open(&mut self) -> Vec<(Assigned<'a>, LogDirectoriesError)> {
        let broker = &self.components.broker;
        let unopened = std::mem::take(&mut self.unopened);
        let mut failed = Vec::new();
        if unopened.is_empty() {
            return failed;
        }
        let opened = opening::open(self.components, self.image, &unopened);
        checkpoint_in_sync_epochs(broker, unopened.iter().map(|it| (it.topic, it.index)));
        for (opened, assigned) in opened.into_iter().zip(unopened) {
            let Assigned { topic, index, .. } = assigned;
            match opened {
                Ok(running) => {
                    running.set_throttles(throttles(broker, &assigned));
                    running.set_schema_validation(assigned.settings.schema_validation);
                    running.set_restoring(assigned.settings.is_restoring);
                    broker.partitions().add(running.clone());
                    self.assign(&running, &assigned);
                    if let Err(error) = broker.directories().resume_move(&assigned.name(), topic.id) {
                        warn!(topic = %topic.name, partition = %index, error = describe(&error), "cannot resume the log move");
                    }
                }
                Err(error) => {
                    broker.partitions().note_unopened(&topic.name, topic.id, index);
                    failed.push((assigned, error));
                }
            }
        }
        failed
    }

    /// Gives a running replica its role.
    fn assign(&mut self, running: &Arc<Partition>, assigned: &Assigned<'_>) {
        let components = self.components;
        let broker = &self.components.broker;
        let partition = assigned.partition;
        let leads = partition.leader == Some(broker.id());
        if !leads {
            components.coordinators.stop(&assigned.topic.name, assigned.index);
        }
        let state = PartitionState::of(partition, assigned.settings.min_insync_replicas as usize);
        let before = running.assign(state, broker.clock().monotonic());
        let has_left = before.in_sync.contains(&broker.id()) && !running.is_in_sync();
        if leads {
            components.coordinators.start(running, &assigned.settings);
        }
        if (before.leader, before.leader_epoch) != (partition.leader, partition.leader_epoch)
            || self.restarts_fetchers
            || has_left
        {
            self.leaders.push((running.key(), partition.leader.filter(|_| !leads)));
        }
        let (old, new) = (&before.in_sync, &partition.in_sync_replicas);
        if leads && !old.is_empty() && old.len() != new.len() {
            let counter = if new.len() < old.len() {
                &components.in_sync_shrinks
            } else {
                &components.in_sync_expansions
            };
            counter.fetch_add(1, Ordering::Relaxed);
            info!(topic = %assigned.topic.name, partition = %assigned.index, ?old, ?new, "in-sync replicas changed");
        }
        // The controller elects no replica whose recorded directory is gone. A refilled log therefore reports its new
        // directory only when it is in sync.
        let recorded = partition.directory_of(broker.id());
        let has_joined = new.contains(&broker.id()) && !old.contains(&broker.id());
        let is_due = match recorded {
            // If all replicas withdrew at the same time, the last one must return without a leader.
            LOST_DIRECTORY => running.is_in_sync() || partition.last_known_eligible.first() == Some(&broker.id()),
            recorded => recorded.is_reserved(),
        };
        if (has_joined || is_due)
            && let Some(directory) = broker.directories().current_directory(&assigned.name())
            && directory != recorded
        {
            components.assignments.add(assigned.topic.id, assigned.index, directory);
        }
    }

    /// Starts the work that needs the image to be published.
    fn finish(self) {
        self.components.fetchers.follow(self.leaders);
        self.components.assignments.release();
    }
}

/// Whether the partition continues elsewhere, and the controller no longer counts on this broker's records.
fn is_given_up(partition: &PartitionImage, broker: BrokerId) -> bool {
    partition.leader.is_some()
        && !partition.in_sync_replicas.contains(&broker)
        && partition.directory_of(broker) == LOST_DIRECTORY
}

fn throttles(broker: &Broker, assigned: &Assigned<'_>) -> Throttles {
    let Assigned { settings, index, .. } = assigned;
    Throttles {
        as_leader: settings.leader_throttled_replicas.contains(*index, broker.id()),
        as_follower: settings.follower_throttled_replicas.contains(*index, broker.id()),
    }
}
