//! Applies metadata updates: opens and deletes partitions, updates leadership and settings, and then publishes the new
//! image to the handlers.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use metadata::config_keys::{BrokerSettings, TopicSettings};
use metadata::image::{ConfigResource, ConfigResourceType, Image, LeaderRecoveryState, PartitionImage, TopicImage};
use metadata::{Delta, TopicDelta};
use model::{DirectoryId, LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use replication::Replica;
use storage::PartitionLog;
use tracing::{debug, error, info, warn};

use crate::coordinators::OFFSETS_TOPIC;
use crate::errors::describe;
use crate::node::{Broker, View, texts};
use crate::partitions::{LogDirectoriesError, LogDisk, Partition, PartitionParts, Placement};
use crate::settings::log_options;

/// The maximum number of recovery threads per directory, regardless of the configuration.
const RECOVERY_THREADS_MAX: usize = 64;
/// The maximum number of logs synced in parallel after a crash.
const SYNC_THREADS_MAX: usize = 64;

/// Applies one metadata update. May block on the disk, because it opens logs.
pub(crate) fn apply(broker: &Arc<Broker>, delta: &Delta, image: Arc<Image>) {
    let view = View { image: image.clone() };
    let broker_changed = delta
        .configs
        .iter()
        .any(|resource| resource.kind == ConfigResourceType::Broker);
    if broker_changed {
        refresh_settings(broker, &view);
    }
    let mut gone = Vec::new();
    // Apply deletions first, because a topic may have been recreated with the same name.
    for (id, topic) in delta.topics.iter().filter(|(_, topic)| topic.removed) {
        remove_topic(broker, *id, topic, &mut gone);
    }
    let mut led = PartitionsToLead::default();
    for (id, topic) in delta.topics.iter().filter(|(_, topic)| !topic.removed) {
        if let Some(known) = image.topics.by_id(*id) {
            lead_partitions(broker, &image, known, &topic.partitions, &mut led);
        }
    }
    let recovered = led.open(broker, &image);
    refresh_topics(broker, &image, &delta.configs, broker_changed);
    broker.set_view(view);
    broker.recovered().add(recovered);
    broker.assignments().release();
    // Until the broker has caught up, a topic that is missing from the image may still exist.
    let has_caught_up = broker.epoch() >= 0 && broker.metadata_offset() >= broker.epoch();
    if has_caught_up {
        let now = broker.clock().monotonic();
        broker.directories().release_move_sources(&image, broker.id(), now);
    }
    if !gone.is_empty() {
        broker.groups().topics_deleted(&gone);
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

fn remove_topic(broker: &Arc<Broker>, id: TopicId, topic: &TopicDelta, gone: &mut Vec<String>) {
    if topic.name.as_str() == OFFSETS_TOPIC {
        broker.groups().stop_all();
    }
    for partition in broker.partitions().remove_topic(id) {
        partition.delete();
    }
    // Partitions that this node does not lead also have a directory.
    let before = broker.view();
    let known = before.image.topics.by_id(id);
    let partitions = known.iter().flat_map(|known| &known.partitions);
    let ours = partitions.filter(|(_, partition)| partition.replicas.contains(&broker.id()));
    let places: Vec<TopicPartition> = ours
        .map(|(index, _)| TopicPartition {
            topic: topic.name.clone(),
            partition: *index,
        })
        .collect();
    if let Err(error) = broker.directories().forget(&places, id) {
        warn!(topic = %topic.name, error = describe(&error), "cannot remove stale checkpoint entries for a deleted topic");
    }
    for place in &places {
        if let Err(error) = broker.directories().delete(place, id, broker.clock().monotonic()) {
            error!(partition = %place, error = describe(&error), "cannot delete the log");
        }
    }
    gone.push(topic.name.as_str().to_owned());
}

/// A partition that this node must lead and whose log is not open.
struct Unopened<'i> {
    topic: &'i TopicImage,
    index: PartitionIndex,
    partition: &'i PartitionImage,
    /// The topic's settings.
    settings: Arc<TopicSettings>,
}

/// The partitions that a metadata update assigns to this node as leader.
#[derive(Default)]
struct PartitionsToLead<'i> {
    unopened: Vec<Unopened<'i>>,
    /// The partitions led after an unclean election.
    recovered: Vec<(TopicId, PartitionIndex)>,
}

impl PartitionsToLead<'_> {
    /// Opens the logs in parallel, because each may have gigabytes to recover after a crash. Returns the partitions led
    /// after an unclean election.
    fn open(self, broker: &Arc<Broker>, image: &Image) -> Vec<(TopicId, PartitionIndex)> {
        let PartitionsToLead {
            unopened,
            mut recovered,
        } = self;
        let per_directory = broker.settings().log.recovery_threads.min(RECOVERY_THREADS_MAX);
        let logs = in_parallel(
            unopened.iter().collect(),
            per_directory * broker.directories().count(),
            |unopened| open_log(broker, image, unopened),
        );
        // Recovery needs CPU, but a sync only waits for the disk, which handles many in parallel.
        let unsynced = logs.iter().flatten().filter(|log| !log.is_synced()).count();
        let opened: Vec<_> = unopened.iter().map(|it| it.partition).zip(logs).collect();
        let replicas = in_parallel(opened, unsynced.min(SYNC_THREADS_MAX), |(partition, log)| {
            lead(log?, partition)
        });
        for (unopened, replica) in unopened.iter().zip(replicas) {
            let Unopened {
                topic,
                index,
                partition,
                ..
            } = unopened;
            match replica.and_then(|replica| run(broker, unopened, replica)) {
                Ok(()) if partition.leader_recovery_state == LeaderRecoveryState::Recovering => {
                    recovered.push((topic.id, *index));
                }
                Ok(()) => {}
                Err(error) => {
                    error!(topic = %topic.name, partition = %index, error = describe(&error), "cannot open the log");
                    broker.partitions().note_unopened(&topic.name, topic.id, *index);
                }
            }
        }
        recovered
    }
}

/// Applies `act` to each item on up to `threads` threads and returns the results in order.
fn in_parallel<T: Send, R: Send>(items: Vec<T>, threads: usize, act: impl Fn(T) -> R + Sync) -> Vec<R> {
    let threads = threads.min(items.len());
    if threads <= 1 {
        return items.into_iter().map(act).collect();
    }
    let left = Mutex::new(items.into_iter().enumerate());
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || {
        let mut done = Vec::new();
        while let Some((at, item)) = next() {
            done.push((at, act(item)));
        }
        done
    };
    let mut done: Vec<(usize, R)> = std::thread::scope(|scope| {
        // Use fewer threads if the system cannot start more.
        let worker = || {
            std::thread::Builder::new()
                .name("recovery".to_owned())
                .spawn_scoped(scope, work)
                .ok()
        };
        let workers: Vec<_> = (1..threads).map_while(|_| worker()).collect();
        let mut done = work();
        for worker in workers {
            match worker.join() {
                Ok(part) => done.extend(part),
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        done
    });
    done.sort_unstable_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, result)| result).collect()
}

fn lead_partitions<'i>(
    broker: &Arc<Broker>,
    image: &Image,
    topic: &'i Arc<TopicImage>,
    changed: &BTreeSet<PartitionIndex>,
    led: &mut PartitionsToLead<'i>,
) {
    let mut settings = None;
    for index in changed {
        let Some(partition) = topic.partitions.get(index) else {
            continue;
        };
        if !partition.replicas.contains(&broker.id()) {
            continue;
        }
        if partition.leader != Some(broker.id()) {
            if topic.name.as_str() == OFFSETS_TOPIC {
                broker.groups().stop(*index);
            }
            if partition.leader.is_none() {
                look_for_leaderless(broker, topic, *index, partition);
            }
            continue;
        }
        if let Some(running) = broker.partitions().get(topic.id, *index) {
            running.set_leadership(
                partition.leader_epoch,
                partition.replicas.len(),
                partition.in_sync_replicas.len(),
            );
            if topic.name.as_str() == OFFSETS_TOPIC {
                // The partition may have been leaderless in between, which stopped its coordinator.
                broker.groups().start(running);
            }
        } else {
            let settings = settings.get_or_insert_with(|| settings_of(broker, image, topic));
            led.unopened.push(Unopened {
                topic,
                index: *index,
                partition,
                settings: settings.clone(),
            });
            continue;
        }
        if partition.leader_recovery_state == LeaderRecoveryState::Recovering {
            led.recovered.push((topic.id, *index));
        }
    }
}

/// Locates the log of a leaderless local partition. Its directory may be offline, or the log may be in another
/// directory.
fn look_for_leaderless(broker: &Arc<Broker>, topic: &TopicImage, index: PartitionIndex, partition: &PartitionImage) {
    if broker.partitions().get(topic.id, index).is_some() {
        return;
    }
    let assigned = partition.directory_of(broker.id());
    if !broker.directories().has_only(assigned) {
        let place = TopicPartition {
            topic: topic.name.clone(),
            partition: index,
        };
        match broker.directories().directory_of(&place, topic.id) {
            Ok(Some(found)) if found != assigned => broker.assignments().add(topic.id, index, found),
            Ok(Some(_)) => {}
            Ok(None) => warn!(
                topic = %topic.name,
                partition = %index,
                directory = %assigned,
                "cannot open the log: it is not in any online log directory"
            ),
            Err(error) => {
                error!(topic = %topic.name, partition = %index, error = describe(&error), "cannot locate the log");
            }
        }
    }
    broker.partitions().note_unopened(&topic.name, topic.id, index);
}

/// Retries the logs that failed to open, because the disk may have free space now. `attempt` counts from 1. Failures
/// are logged at growing intervals, so that a persistent failure does not flood the node's log.
pub(crate) fn open_unopened(broker: &Arc<Broker>, attempt: u32) {
    let image = broker.view().image;
    let mut failed = None;
    for (id, index) in broker.partitions().unopened() {
        let topic = image.topics.by_id(id);
        let known = topic.and_then(|topic| Some((topic, topic.partitions.get(&index)?)));
        if known.is_some_and(|(_, partition)| partition.leader.is_none()) {
            continue;
        }
        let Some((topic, partition)) = known.filter(|(_, partition)| partition.leader == Some(broker.id())) else {
            broker.partitions().forget_unopened(id, index);
            continue;
        };
        let unopened = Unopened {
            topic,
            index,
            partition,
            settings: settings_of(broker, &image, topic),
        };
        let opened = open_log(broker, &image, &unopened);
        let replica = opened.and_then(|log| lead(log, partition));
        match replica.and_then(|replica| run(broker, &unopened, replica)) {
            Ok(()) => {
                info!(topic = %topic.name, partition = %index, "log opened on retry");
                broker.recovered().add([(id, index)]);
            }
            Err(error) => failed = Some(error),
        }
    }
    broker.assignments().release();
    if let Some(error) = failed.filter(|_| attempt.is_power_of_two()) {
        let logs = broker.partitions().unopened().len();
        warn!(
            logs,
            error = describe(&error),
            "still cannot open some logs that this broker leads"
        );
    }
}

/// Opens the log of a partition that this node must lead. Blocks on the disk.
fn open_log(
    broker: &Broker,
    image: &Image,
    unopened: &Unopened<'_>,
) -> Result<PartitionLog<LogDisk>, LogDirectoriesError> {
    let Unopened {
        topic,
        index,
        partition,
        ref settings,
    } = *unopened;
    let options = log_options(settings, &broker.settings(), jitter(topic.id, index));
    let now = broker.clock().now();
    let directories = broker.directories();
    let place = TopicPartition {
        topic: topic.name.clone(),
        partition: index,
    };
    let log = match directories.open_settled(&place, topic.id, &options, now)? {
        Some(log) => log,
        None => {
            directories.refuse_foreign(&place, image)?;
            let placement = placement(partition.directory_of(broker.id()), partition);
            directories.open(&topic.name, topic.id, index, placement, options, now)?
        }
    };
    if let Some(last) = log.producers().active().map(|producer| producer.id).max() {
        broker.producer_ids().note_used(last);
    }
    Ok(log)
}

/// Syncs the log and creates its leader replica.
fn lead(log: PartitionLog<LogDisk>, partition: &PartitionImage) -> Result<Replica<LogDisk>, LogDirectoriesError> {
    Ok(Replica::lead(log, partition.leader_epoch)?)
}

/// Starts serving a partition whose log is open.
fn run(broker: &Arc<Broker>, unopened: &Unopened<'_>, replica: Replica<LogDisk>) -> Result<(), LogDirectoriesError> {
    let Unopened {
        topic,
        index,
        partition,
        ref settings,
    } = *unopened;
    let assigned = partition.directory_of(broker.id());
    let running = Partition::new(PartitionParts {
        topic: topic.name.clone(),
        topic_id: topic.id,
        index,
        replica,
        in_sync_replicas: partition.in_sync_replicas.len(),
        replicas: partition.replicas.len(),
        in_sync_replicas_min: settings.min_insync_replicas as usize,
        flusher: broker.flusher().clone(),
    });
    broker.partitions().add(running.clone());
    if let Err(error) = broker.directories().resume_move(&running.place(), topic.id) {
        warn!(topic = %topic.name, partition = %index, error = describe(&error), "cannot resume the log move");
    }
    if let Some(current_directory) = broker.directories().directory_of(&running.place(), topic.id)?
        && current_directory != assigned
    {
        broker.assignments().add(topic.id, index, current_directory);
    }
    if topic.name.as_str() == OFFSETS_TOPIC {
        broker.groups().start(running);
    }
    Ok(())
}

fn settings_of(broker: &Broker, image: &Image, topic: &TopicImage) -> Arc<TopicSettings> {
    let overrides = image.configs.of(&ConfigResource::topic(topic.name.as_str()));
    Arc::new(broker.topic_settings(overrides))
}

fn placement(assigned: DirectoryId, partition: &PartitionImage) -> Placement {
    match assigned {
        id if !id.is_reserved() => Placement::At(id),
        // Every broker restart triggers new leader elections, so epoch 0 means a new partition.
        _ if partition.leader_epoch == LeaderEpoch::new(0) => Placement::Anywhere,
        _ => Placement::WhereItWas,
    }
}

/// Reconfigures the topics whose configuration changed, or all topics if the broker configuration changed.
fn refresh_topics(broker: &Arc<Broker>, image: &Image, changed: &BTreeSet<ConfigResource>, all: bool) {
    for topic in image.topics.iter() {
        let resource = ConfigResource::topic(topic.name.as_str());
        if !all && !changed.contains(&resource) {
            continue;
        }
        let settings = broker.topic_settings(image.configs.of(&resource));
        let node = broker.settings();
        for partition in broker.partitions().topic(&topic.name) {
            let options = log_options(&settings, &node, jitter(topic.id, partition.index()));
            partition.set_in_sync_replicas_min(settings.min_insync_replicas as usize);
            partition.reconfigure(options);
        }
        debug!(topic = %topic.name, overrides = ?texts(image.configs.of(&resource)), "topic reconfigured");
    }
}

/// Returns a pseudo-random number in `0.0..1.0` that is constant for a partition.
fn jitter(topic: TopicId, partition: PartitionIndex) -> f64 {
    let mixed = topic
        .as_bytes()
        .iter()
        .fold(u64::from(partition.get().unsigned_abs()), |mixed, byte| {
            (mixed ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
    f64::from(u32::try_from(mixed >> 32).unwrap_or(0)) / (f64::from(u32::MAX) + 1.0)
}
