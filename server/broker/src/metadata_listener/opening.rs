//! Opens the logs of the replicas that the metadata assigns to this broker.

use std::sync::{Arc, Mutex, PoisonError};

use config::TopicSettings;
use metadata::image::{ConfigResource, Image, LOST_DIRECTORY, PartitionImage, TopicImage};
use model::causes::describe;
use model::{LeaderEpoch, PartitionIndex, TopicPartition};
use replication::Replica;
use storage::{LogOptions, PartitionLog};
use tracing::{error, warn};

use crate::components::Components;
use crate::node::Broker;
use crate::partitions::{LogDirectoriesError, LogDisk, Partition, Placement};
use crate::settings::replica_log_options;

/// The maximum number of recovery threads per directory, regardless of the configuration.
const RECOVERY_THREADS_MAX: usize = 64;
/// The maximum number of logs synced in parallel after a crash.
const SYNC_THREADS_MAX: usize = 64;

/// A partition that has a replica on this broker.
pub(super) struct Assigned<'i> {
    pub(super) topic: &'i TopicImage,
    pub(super) index: PartitionIndex,
    pub(super) partition: &'i PartitionImage,
    pub(super) settings: Arc<TopicSettings>,
}

impl Assigned<'_> {
    pub(super) fn name(&self) -> TopicPartition {
        self.topic.name.partition(self.index)
    }

    pub(super) fn log_options(&self, broker: &Broker) -> LogOptions {
        replica_log_options(self.topic, self.index, &self.settings, &broker.settings())
    }
}

/// Opens the logs in parallel, because each may have gigabytes to recover after a crash. Returns idle replicas, in order.
pub(super) fn open(
    components: &Components,
    image: &Image,
    assigned: &[Assigned<'_>],
) -> Vec<Result<Arc<Partition>, LogDirectoriesError>> {
    let broker = &components.broker;
    let threads = broker.settings().log.recovery_threads.min(RECOVERY_THREADS_MAX) * broker.directories().count();
    let logs = in_parallel(assigned.iter().collect(), threads, |assigned| {
        open_log(components, image, assigned)
    });
    // Recovery needs CPU, but a sync only waits for the disk, which handles many in parallel.
    let unsynced = logs.iter().flatten().filter(|log| !log.is_synced()).count();
    in_parallel(
        assigned.iter().zip(logs).collect(),
        unsynced.min(SYNC_THREADS_MAX),
        |(assigned, log)| {
            let high_watermark = broker.directories().high_watermark_of(&assigned.name());
            let replica = Replica::open(broker.id(), log?, high_watermark)?;
            let (topic, queues) = (assigned.topic, broker.partitions().queues().clone());
            Ok(Partition::new(
                topic.name.clone(),
                (topic.id, assigned.index),
                replica,
                queues,
            ))
        },
    )
}

fn open_log(
    components: &Components,
    image: &Image,
    assigned: &Assigned<'_>,
) -> Result<PartitionLog<LogDisk>, LogDirectoriesError> {
    let broker = &components.broker;
    let topic = assigned.topic;
    let name = assigned.name();
    let (directories, options, now) = (broker.directories(), assigned.log_options(broker), broker.clock().now());
    let log = match directories.open_settled(&name, topic.id, &options, now)? {
        Some(log) => log,
        None => {
            directories.refuse_foreign(&name, image)?;
            // An empty log must not stand in for a deleted one while the controller could elect it. The other replicas
            // would truncate to match it.
            let recorded = assigned.partition.directory_of(broker.id());
            if assigned.partition.replicas.len() > 1 && directories.has_lost(&name, topic.id, recorded)? {
                components.assignments.add(topic.id, assigned.index, LOST_DIRECTORY);
                return Err(LogDirectoriesError::Deleted);
            }
            let placement = placement(broker, assigned.partition);
            directories.open(&topic.name, topic.id, assigned.index, placement, options, now)?
        }
    };
    // On a replicated partition, the ids also come from the blocks of other brokers, which may be later than this one's.
    if let (Some(last), [_]) = (
        log.producers().active().map(|producer| producer.id).max(),
        &assigned.partition.replicas[..],
    ) {
        components.producer_ids.note_used(last);
    }
    Ok(log)
}

fn placement(broker: &Broker, partition: &PartitionImage) -> Placement {
    let assigned = partition.directory_of(broker.id());
    let is_in_sync = partition.in_sync_replicas.contains(&broker.id());
    if !assigned.is_reserved() {
        // A follower whose disk was replaced starts again from an empty log.
        let is_replaced = !is_in_sync && !broker.directories().ids().contains(&assigned);
        return if is_replaced {
            Placement::WhereItWas
        } else {
            Placement::At(assigned)
        };
    }
    // A restart takes a broker out of the in-sync replicas or raises the leader epoch.
    let is_new = is_in_sync && partition.leader_epoch == LeaderEpoch::ZERO;
    match is_new || partition.adding_replicas.contains(&broker.id()) {
        true => Placement::Anywhere,
        false => Placement::WhereItWas,
    }
}

/// Locates the log of a leaderless local partition. Its directory may be offline, or the log may be in another
/// directory.
pub(super) fn look_for_leaderless(components: &Components, image: &Image, leaderless: &Assigned<'_>) {
    let broker = &components.broker;
    let topic = leaderless.topic;
    let index = leaderless.index;
    let assigned = leaderless.partition.directory_of(broker.id());
    if !broker.directories().has_only(assigned) {
        match broker.directories().directory_of(&leaderless.name(), topic.id) {
            Ok(Some(found)) if found != assigned => components.assignments.add(topic.id, index, found),
            Ok(Some(_)) => {}
            Ok(None) if may_restart_empty(broker, image, leaderless) => {
                warn!(topic = %topic.name, partition = %index, "the only replica is lost; the partition starts again empty");
                if let Some(directory) = broker.directories().ids().first() {
                    components.assignments.add(topic.id, index, *directory);
                }
            }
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

/// Whether the operator has given up the records of a partition whose only replica was on a replaced disk. This takes a
/// setting on the topic itself, because a directory may also be missing by mistake.
fn may_restart_empty(broker: &Broker, image: &Image, assigned: &Assigned<'_>) -> bool {
    let topic = ConfigResource::topic(assigned.topic.name.as_str());
    let unclean = image.configs.get(&topic, "unclean.leader.election.enable");
    unclean.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        && assigned.partition.replicas.len() == 1
        && broker
            .directories()
            .is_replaced(assigned.partition.directory_of(broker.id()))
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
