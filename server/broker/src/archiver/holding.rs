//! This broker's part in a point: it holds the high watermarks, pins the logs, and later uploads them.
//!
//! A hold ends after [`HOLD_MAX`] whatever the coordinator does, and also if a partition's lock is stuck behind its disk.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use archive::messages::{Ask, Led, Reply, Report};
use archive::{Cut, HOLD_MAX, PieceId, PointId};
use model::causes::describe;
use model::{ErrorCode, Offset};
use storage::PinnedLog;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::{Archiver, lock};
use crate::partitions::{LogDisk, Partition};

/// Pinned logs keep deleted segments on the disk, so they are dropped if the coordinator does not go on.
const UPLOAD_ORDER_WAIT_MAX: Duration = Duration::from_secs(15);
/// How long a question about an upload waits for its end.
const POLL_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Holding {
    current: Mutex<Option<Arc<Hold>>>,
    pub(super) longest_micros: AtomicU64,
}

pub(super) struct Hold {
    pub(super) point: PointId,
    began: Instant,
    partitions: Vec<Arc<Partition>>,
    /// No partition is held from now on. A partition's lock orders this against holding it.
    is_over: AtomicBool,
    /// A later point has replaced this one.
    pub(super) is_replaced: AtomicBool,
    stage: Mutex<Stage>,
}

enum Stage {
    Holding,
    Held(Vec<Pinned>),
    Released(Vec<Pinned>),
    /// Has the final reply once there is one.
    Uploading(watch::Receiver<Option<Reply>>),
    Abandoned,
}

struct Pinned {
    partition: Arc<Partition>,
    led: Led,
    log: Option<PinnedLog<LogDisk>>,
}

impl Holding {
    /// Whether pinned logs wait for their upload.
    pub(super) fn is_busy(&self) -> bool {
        lock(&self.current)
            .as_ref()
            .is_some_and(|hold| match &*lock(&hold.stage) {
                Stage::Uploading(reply) => reply.borrow().is_none() && reply.has_changed().is_ok(),
                Stage::Abandoned => false,
                _ => true,
            })
    }

    fn find(&self, point: PointId) -> Result<Arc<Hold>, String> {
        let current = lock(&self.current).clone().filter(|hold| hold.point == point);
        current.ok_or_else(|| "it has restarted, or has begun another point".to_owned())
    }
}

impl Archiver {
    pub(super) async fn answer_coordinator(self: &Arc<Self>, newest: Option<PointId>, ask: Ask) -> Reply {
        let reply = match ask {
            Ask::Prepare => self.prepare(newest).await,
            Ask::Hold(point) => self.hold(point).await,
            Ask::Release(point) => self.release(point).await,
            Ask::Upload {
                point,
                metadata_offset,
                damaged,
            } => self.upload(point, metadata_offset, damaged).await,
        };
        reply.unwrap_or_else(Reply::Refused)
    }

    async fn prepare(&self, newest: Option<PointId>) -> Result<Reply, String> {
        if !self.is_enabled() {
            return Err("millstream.backup.enable is false there".to_owned());
        }
        self.check_lease()?;

        let claimed = self.claim().await;
        self.uploads.on_prepare(claimed.is_ok(), newest);
        claimed.map(|()| Reply::Ready).map_err(|error| describe(&error))
    }

    async fn hold(self: &Arc<Self>, point: PointId) -> Result<Reply, String> {
        let hold = Arc::new(Hold {
            point,
            began: Instant::now(),
            partitions: self.broker.partitions().matching(Partition::is_leader),
            is_over: AtomicBool::new(false),
            is_replaced: AtomicBool::new(false),
            stage: Mutex::new(Stage::Holding),
        });

        {
            let mut current = lock(&self.holding.current);
            if let Some(earlier) = &*current {
                // A repeated request would pin the logs at another instant. An earlier hold ends by itself in a moment.
                if earlier.point == point || !earlier.is_over.load(Ordering::Acquire) {
                    return Err("it is holding for another attempt".to_owned());
                }
                earlier.is_replaced.store(true, Ordering::Release);
            }
            *current = Some(hold.clone());
        }

        tokio::spawn(self.clone().expire(hold.clone()));
        spawn_blocking(move || hold.pin_all()).await.map_err(|_| stopping())?
    }

    async fn expire(self: Arc<Self>, hold: Arc<Hold>) {
        sleep(HOLD_MAX).await;
        if !hold.is_over.swap(true, Ordering::AcqRel) {
            *lock(&hold.stage) = Stage::Abandoned;
            let _ = spawn_blocking(move || self.release_all(&hold)).await;
            return;
        }

        sleep(UPLOAD_ORDER_WAIT_MAX).await;
        let mut stage = lock(&hold.stage);
        if !matches!(*stage, Stage::Uploading(_)) {
            *stage = Stage::Abandoned;
        }
    }

    async fn release(self: &Arc<Self>, point: PointId) -> Result<Reply, String> {
        let hold = self.holding.find(point)?;
        if hold.is_over.swap(true, Ordering::AcqRel) {
            return Err(expired());
        }

        let archiver = self.clone();
        let released = spawn_blocking(move || {
            // Before the release, so that no request of the next moment can change the leaders.
            let leading = archiver.broker.partitions().matching(Partition::is_leader);
            let stage = std::mem::replace(&mut *lock(&hold.stage), Stage::Abandoned);
            let was_held = archiver.release_all(&hold);

            let Stage::Held(pinned) = stage else {
                return Err(expired());
            };
            let is_same = |(one, other): (&Arc<Partition>, &Arc<Partition>)| Arc::ptr_eq(one, other);
            if !was_held || leading.len() != hold.partitions.len() || !leading.iter().zip(&hold.partitions).all(is_same)
            {
                return Err("the leader of a partition has changed meanwhile".to_owned());
            }
            archiver.check_lease()?;

            let report = Report {
                metadata_offset: archiver.broker.view().image.end_offset,
                led: pinned.iter().map(|pinned| pinned.led.clone()).collect(),
            };
            *lock(&hold.stage) = Stage::Released(pinned);
            Ok(Reply::Released(report))
        });
        released.await.map_err(|_| stopping())?
    }

    /// Returns whether all partitions were still held.
    fn release_all(&self, hold: &Hold) -> bool {
        let mut was_held = true;
        for partition in &hold.partitions {
            was_held &= partition.drive(|replica, effects| replica.release(effects));
        }

        let micros = u64::try_from(hold.began.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.holding.longest_micros.fetch_max(micros, Ordering::Relaxed);
        was_held
    }

    async fn upload(
        self: &Arc<Self>,
        point: PointId,
        metadata_offset: Offset,
        damaged: BTreeSet<PieceId>,
    ) -> Result<Reply, String> {
        let hold = self.holding.find(point)?;
        let mut reply = {
            let mut stage = lock(&hold.stage);
            let reply = match std::mem::replace(&mut *stage, Stage::Abandoned) {
                Stage::Uploading(reply) => reply,
                Stage::Released(pinned) => {
                    let cuts = pinned.into_iter().filter_map(|pinned| pinned.into_cut(metadata_offset));
                    let (sender, reply) = watch::channel(None);
                    let uploading = self.clone().upload_point(hold.clone(), cuts.collect(), damaged);
                    self.threads.spawn(async move { sender.send(Some(uploading.await)) });
                    reply
                }
                _ => return Err("it has waited too long for the order to upload".to_owned()),
            };
            *stage = Stage::Uploading(reply.clone());
            reply
        };

        match timeout(POLL_WAIT_MAX, reply.wait_for(Option::is_some)).await {
            Ok(Ok(over)) => Ok(over.clone().expect("it has waited for a reply")),
            Ok(Err(_)) => Err("its upload has died; its server log says why".to_owned()),
            Err(_) => Ok(Reply::Uploading),
        }
    }

    /// Without a lease, other brokers may have taken over its partitions unknown to it.
    fn check_lease(&self) -> Result<(), String> {
        if !self.broker.has_lease() {
            return Err("it has lost contact with the controller".to_owned());
        }
        Ok(())
    }
}

impl Hold {
    fn pin_all(&self) -> Result<Reply, String> {
        let pinned = self.partitions.iter().map(|partition| self.pin(partition));
        let pinned: Option<Vec<Pinned>> = pinned.collect();

        let mut stage = lock(&self.stage);
        match (pinned, &*stage) {
            (Some(pinned), Stage::Holding) => *stage = Stage::Held(pinned),
            _ => return Err(expired()),
        }
        Ok(Reply::Ready)
    }

    /// `None` if the hold is over.
    fn pin(&self, partition: &Arc<Partition>) -> Option<Pinned> {
        let (leader_epoch, log) = partition.with_replica(|replica| {
            if self.is_over.load(Ordering::Acquire) {
                return None;
            }
            replica.hold();
            Some((replica.state().leader_epoch, replica.pin_committed()))
        })?;

        let problem = log.as_ref().err().map(|code| match code {
            ErrorCode::OffsetNotAvailable => "its leader does not know yet which records are committed",
            ErrorCode::KafkaStorageError => "its log is offline",
            _ => "its leader has changed",
        });
        Some(Pinned {
            partition: partition.clone(),
            led: Led {
                topic_id: partition.topic_id(),
                partition: partition.index(),
                leader_epoch,
                problem: problem.map(str::to_owned),
            },
            log: log.ok(),
        })
    }
}

impl Pinned {
    fn into_cut(self, metadata_offset: Offset) -> Option<(Arc<Partition>, Cut<LogDisk>)> {
        let cut = Cut {
            topic: self.partition.topic().clone(),
            key: self.led.key(),
            leader_epoch: self.led.leader_epoch,
            metadata_offset,
            log: self.log?,
        };
        Some((self.partition, cut))
    }
}

fn expired() -> String {
    format!(
        "the brokers took more than {} ms to agree on an instant",
        HOLD_MAX.as_millis()
    )
}

fn stopping() -> String {
    "it is stopping".to_owned()
}
