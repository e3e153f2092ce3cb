//! Moves partitions between the node's log directories (KIP-113). One thread copies one log at a time, oldest request
//! first.
//!
//! - Data is copied at `replica.alter.log.dirs.io.max.bytes.per.second` without holding the partition lock. Compaction
//!   pauses during the copy, but retention continues.
//! - When the copy has nearly caught up, the rest is copied and the log is replaced under the partition lock. Producers
//!   block during this step.
//! - If a disk fails or fills up, the move is cancelled and logged, and the partition stays in its directory.
//! - A move that waits for the cleaner, or for the controller to record the previous move, yields to other moves.
//! - The thread stops before the logs are closed. Unfinished moves start over at the next startup.
//!
//! After a crash, marker files identify the current log.

use std::sync::Arc;
use std::time::{Duration, Instant};

use model::causes::describe;
use storage::Disk;
use storage::relocation::{CopyError, Copying, ExchangeError};
use tracing::{debug, info, warn};

use crate::assignments::Assignments;
use crate::background::Background;
use crate::budget::Budget;
use crate::node::Broker;
use crate::partitions::{LogDisk, MoveError, Partition, RequestedMove};

/// The maximum bytes copied per step.
const PIECE_BYTES_MAX: usize = 1 << 20;
/// The minimum bytes copied per step, regardless of the rate.
const PIECE_BYTES_MIN: usize = 4 << 10;
/// The maximum rate, regardless of the configuration. It leaves disk bandwidth for other work.
const BYTES_PER_SECOND_MAX: f64 = 256.0 * 1024.0 * 1024.0;
/// The maximum unsynced bytes in the copy of a segment.
const UNSYNCED_BYTES_MAX: usize = 16 << 20;
/// The lag in bytes at which the mover tries to replace the log.
const CLOSE_BYTES: u64 = 512 << 10;
/// The maximum bytes copied while producers are blocked. Larger than [`CLOSE_BYTES`], because records keep arriving
/// during the last sync.
const HELD_BYTES_MAX: u64 = 16 << 20;
/// The minimum free space to leave on the target disk.
const ROOM_BYTES_MIN: u64 = 64 << 20;
/// The delay before a waiting move is checked again.
const WAIT: Duration = Duration::from_millis(50);
/// The interval at which an idle mover checks for work without being woken.
const IDLE_WAIT: Duration = Duration::from_secs(1);

/// The mover thread and its rate limit.
pub(crate) struct Mover {
    broker: Arc<Broker>,
    assignments: Arc<Assignments>,
    thread: Background,
    budget: Budget,
}

/// The result of one attempt at a move.
enum Turn {
    Moved,
    /// The move must wait.
    NotYet,
    /// The node is shutting down.
    Stopped,
}

impl Mover {
    pub(crate) fn new(broker: Arc<Broker>, assignments: Arc<Assignments>) -> Arc<Self> {
        Arc::new(Mover {
            broker,
            assignments,
            thread: Background::new("mover"),
            budget: Budget::default(),
        })
    }

    pub(crate) fn start(self: &Arc<Self>) {
        let mover = self.clone();
        self.thread.start(move || run(&mover));
    }

    /// Signals that there is work.
    pub(crate) fn wake(&self) {
        self.thread.wake();
    }

    /// Stops and joins the thread, interrupting any running copy.
    pub(crate) fn stop(&self) {
        self.thread.stop();
    }
}

fn run(mover: &Mover) {
    let (broker, directories) = (&mover.broker, mover.broker.directories());
    loop {
        directories.discard_abandoned();
        let Some(moving) = directories.next_move() else {
            if mover.thread.idle(IDLE_WAIT) {
                return;
            }
            continue;
        };
        let Some(partition) = broker
            .partitions()
            .get(moving.topic_id, moving.topic_partition.partition)
        else {
            directories.give_up(&moving);
            continue;
        };
        partition.cleaning_state().moving = true;
        let turn = take_turn(mover, &partition, &moving);
        partition.cleaning_state().moving = false;
        let (topic, index, target) = (
            &moving.topic_partition.topic,
            moving.topic_partition.partition,
            moving.future.parent(),
        );
        let target = target.map(|path| path.display().to_string()).unwrap_or_default();
        match turn {
            Ok(Turn::Moved) => info!(%topic, partition = %index, directory = target, "the log has moved"),
            Ok(Turn::NotYet) => directories.postpone(&moving),
            Ok(Turn::Stopped) => return,
            Err(MoveError::GivenUp) => {
                debug!(%topic, partition = %index, directory = target, "log move cancelled");
                directories.give_up(&moving);
            }
            Err(error) => {
                let error = describe(&error);
                warn!(%topic, partition = %index, directory = target, error, "log move failed; the log stays in its current directory");
                directories.give_up(&moving);
            }
        }
        if mover.thread.pause(Duration::ZERO) {
            return;
        }
    }
}

fn take_turn(mover: &Mover, partition: &Arc<Partition>, moving: &RequestedMove) -> Result<Turn, MoveError> {
    let broker = &mover.broker;
    if partition.cleaning_state().busy || !is_known_to_controller(broker, moving) {
        return Ok(match mover.thread.pause(WAIT) {
            true => Turn::Stopped,
            false => Turn::NotYet,
        });
    }
    let Some(disk) = broker.directories().target_disk(moving) else {
        return Err(MoveError::DirectoryFailed);
    };
    let future = moving.future.clone();
    let copy_to = disk.clone();
    let mut copying = partition.with_replica(|replica| Copying::begin(replica.log(), copy_to, future));
    loop {
        if !catch_up(mover, partition, moving, (&mut copying, &disk))? {
            return Ok(Turn::Stopped);
        }
        let (directories, now) = (broker.directories(), broker.clock().now());
        let exchanged =
            partition.replace_log(|replica| directories.exchange(moving, &mut copying, replica, HELD_BYTES_MAX, now));
        match exchanged {
            None => return Err(MoveError::GivenUp),
            // More records arrived in the meantime.
            Some(Err(MoveError::Exchange(ExchangeError::Copy(CopyError::Behind(_))))) => {}
            Some(Err(error)) => return Err(error),
            Some(Ok(())) => {
                if let Some(directory) = directories.current_directory(&moving.topic_partition) {
                    let index = moving.topic_partition.partition;
                    mover.assignments.tell(moving.topic_id, index, directory);
                }
                return Ok(Turn::Moved);
            }
        }
    }
}

/// Whether the controller has recorded the log's current directory. Recovery relies on that assignment if a directory
/// is missing after a crash, so it must be recorded before the next move.
fn is_known_to_controller(broker: &Broker, moving: &RequestedMove) -> bool {
    let image = broker.view().image;
    let topic = image.topics.by_id(moving.topic_id);
    let partition = topic.and_then(|topic| topic.partitions.get(&moving.topic_partition.partition));
    let known = partition.map(|partition| partition.directory_of(broker.id()));
    known.is_some() && known == broker.directories().current_directory(&moving.topic_partition)
}

/// Copies until the copy has nearly caught up, then syncs it. Returns false if the thread must stop.
fn catch_up(
    mover: &Mover,
    partition: &Partition,
    moving: &RequestedMove,
    (copying, disk): (&mut Copying<LogDisk>, &LogDisk),
) -> Result<bool, MoveError> {
    let broker = &mover.broker;
    let mut unsynced = 0;
    loop {
        if !broker.directories().is_wanted(moving) {
            return Err(MoveError::GivenUp);
        }
        if !partition.is_writable() {
            return Err(MoveError::DirectoryFailed);
        }
        let rate = broker.settings().log.move_bytes_per_second;
        let rate = rate.map_or(BYTES_PER_SECOND_MAX, |rate| rate.min(BYTES_PER_SECOND_MAX));
        let piece = (rate as usize).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX);
        let room = disk.room(disk.directory()).map_err(CopyError::from)?;
        if !disk.accepts_new_data() || room.available_bytes < ROOM_BYTES_MIN + piece as u64 {
            return Err(MoveError::NoRoom);
        }
        let progress = copying.step(piece)?;
        moving.note(&progress);
        unsynced += progress.copied;
        let is_close = progress.behind <= CLOSE_BYTES;
        if is_close || unsynced >= UNSYNCED_BYTES_MAX {
            copying.sync().map_err(CopyError::from)?;
            unsynced = 0;
        }
        let wait = mover.budget.spend(progress.copied, rate, Instant::now());
        if mover.thread.pause(wait) {
            return Ok(false);
        }
        if is_close {
            return Ok(true);
        }
    }
}
