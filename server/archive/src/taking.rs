//! Takes a point. One broker coordinates that, but two at once would do no harm.
//!
//! ```text
//! broker 1     ├─── holds ──────┼─────┤ uploads …
//! broker 2         ├─── holds ──┼──┤ uploads …
//! coordinator  Hold ── all hold ┤ Release ── checks the leaders ── Upload ── metadata ── complete
//!                          the instant
//! ```
//! At the instant, no broker commits. What any client or task has seen by then is below the held high watermarks, so the point has the
//! cause of everything that it has. That needs every true leader to be among those that hold. So the reports must match metadata that
//! is as new as every broker's and the controller's, and that metadata must have no other running broker. The brokers alone would not
//! do: all that the coordinator knows of can be behind, while others that it has not heard of lead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use model::{BrokerId, LeaderEpoch, Offset, TopicName};

use crate::archived_log::{ArchivedLog, PartitionKey, PieceId};
use crate::document;
use crate::host::{Host, TRIES_MAX, create_once, get, is_overdue, retrying};
use crate::manifest;
use crate::messages::{Ask, Led, Reply, Report};
use crate::point::{COMPLETE, Gap, Part, Point, PointId, write_object, write_part};
use crate::store::StoreError;

/// A broker ends a hold by itself after this time.
pub const HOLD_MAX: Duration = Duration::from_millis(250);
/// The pause between two questions about an upload.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const METADATA: &str = "metadata.checkpoint";
const OFFLINE: &str = "offline";

/// The brokers, as the coordinator sees them.
pub trait Cluster: Sync {
    /// Asks the brokers at the same time. Returns their replies in the same order, `None` where there is none in time.
    fn ask(&self, brokers: &[BrokerId], ask: Ask) -> impl Future<Output = Vec<Option<Reply>>> + Send;

    /// Asks the active controller for the high watermark of the metadata log, with DescribeQuorum. `None` if there is no answer in
    /// time, or the controller does not know it yet.
    fn committed_metadata(&self) -> impl Future<Output = Option<Offset>> + Send;

    /// Waits a bounded time for the coordinator's metadata to reach the offset.
    fn metadata(&self, offset: Offset) -> impl Future<Output = Option<Metadata>> + Send;
}

/// One image of the cluster's metadata.
pub struct Metadata {
    pub offset: Offset,
    /// The brokers that are not fenced.
    pub brokers: Vec<BrokerId>,
    pub partitions: BTreeMap<PartitionKey, Leadership>,
    /// Encodes the image as a snapshot.
    pub encode: Box<dyn FnOnce() -> Result<Bytes, String> + Send + Sync>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Leadership {
    pub topic: TopicName,
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attempt {
    pub cluster_id: String,
    /// Whether a partial point is better than none.
    pub accepts_partial: bool,
    /// The pieces that must be uploaded again.
    pub damaged: BTreeSet<PieceId>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PointError {
    #[error("broker {0} does not answer in time")]
    Silent(BrokerId),
    #[error("broker {0}: {1}")]
    Refused(BrokerId, String),
    #[error("the brokers or the leaders of partitions have changed meanwhile")]
    Changed,
    #[error("the active controller does not answer in time")]
    SilentController,
    #[error("the metadata of the coordinating broker is behind")]
    MetadataBehind,
    #[error("cannot encode the metadata: {0}")]
    Metadata(String),
    #[error("cannot back up {}: {}", .0.name(), .0.reason)]
    Partial(Gap),
    #[error(
        "the coordinating broker cannot find the object {0} that its writer has stored: all brokers must share one archive"
    )]
    Unshared(String),
    #[error("the uploads are not finished yet; they continue, and a later point will use them")]
    Overdue,
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Why the partitions are not of the instant.
type Problems = BTreeMap<PartitionKey, String>;

/// The caller has [claimed](crate::claim) the archive.
///
/// # Errors
/// A sweep removes what a failed attempt leaves. The point may exist although its last request has failed.
pub async fn take_point(host: &impl Host, cluster: &impl Cluster, attempt: Attempt) -> Result<Point, PointError> {
    let before = cluster.metadata(Offset::ZERO).await.ok_or(PointError::MetadataBehind)?;
    let brokers = before.brokers;
    check_ready(&brokers, cluster.ask(&brokers, Ask::Prepare).await)?;

    let id = PointId::new(host.now(), host.random());
    let reports = hold(cluster, &brokers, id).await?;
    let committed = cluster.committed_metadata().await.ok_or(PointError::SilentController)?;
    let applied = reports.values().map(|report| report.metadata_offset);
    let newest = applied.fold(committed, Offset::max);
    let metadata = cluster.metadata(newest).await.ok_or(PointError::MetadataBehind)?;

    let mut problems = check_leaders(&metadata, &reports)?;
    let check_whole = |problems: &Problems| match gaps(&metadata.partitions, problems).into_iter().next() {
        Some(gap) if !attempt.accepts_partial => Err(PointError::Partial(gap)),
        _ => Ok(()),
    };
    check_whole(&problems)?;

    let ask = Ask::Upload {
        point: id,
        metadata_offset: metadata.offset,
        damaged: attempt.damaged.clone(),
    };
    let mut parts = await_uploads(host, cluster, brokers, (id, ask), &mut problems).await?;
    check_whole(&problems)?;
    check_shared(host, id, &parts).await?;
    if !problems.is_empty() {
        parts.push(write_offline(host, id, &metadata.partitions, &problems).await?);
    }

    let snapshot = (metadata.encode)().map_err(PointError::Metadata)?;
    let topics: BTreeSet<_> = metadata.partitions.keys().map(|(topic_id, _)| topic_id).collect();
    let point = Point {
        id,
        cluster_id: attempt.cluster_id,
        topics: topics.len(),
        partitions: metadata.partitions.len(),
        metadata: write_object(host, id, METADATA.to_owned(), snapshot).await?,
        parts,
        gaps: gaps(&metadata.partitions, &problems),
    };
    complete(host, &point).await?;
    Ok(point)
}

async fn hold(
    cluster: &impl Cluster,
    brokers: &[BrokerId],
    id: PointId,
) -> Result<BTreeMap<BrokerId, Report>, PointError> {
    let held = cluster.ask(brokers, Ask::Hold(id)).await;
    // Also after a failure, so that no producer waits for a hold to expire.
    let released = cluster.ask(brokers, Ask::Release(id)).await;
    check_ready(brokers, held)?;

    let report = |(broker, reply): (&BrokerId, _)| match reply {
        Some(Reply::Released(report)) => Ok((*broker, report)),
        other => Err(refusal(*broker, other)),
    };
    brokers.iter().zip(released).map(report).collect()
}

fn check_ready(brokers: &[BrokerId], replies: Vec<Option<Reply>>) -> Result<(), PointError> {
    let mut replies = brokers.iter().zip(replies);
    match replies.find(|(_, reply)| *reply != Some(Reply::Ready)) {
        Some((broker, reply)) => Err(refusal(*broker, reply)),
        None => Ok(()),
    }
}

fn refusal(broker: BrokerId, reply: Option<Reply>) -> PointError {
    match reply {
        Some(Reply::Refused(reason)) => PointError::Refused(broker, reason),
        _ => PointError::Silent(broker),
    }
}

fn check_leaders(metadata: &Metadata, reports: &BTreeMap<BrokerId, Report>) -> Result<Problems, PointError> {
    if metadata.brokers.iter().any(|broker| !reports.contains_key(broker)) {
        return Err(PointError::Changed);
    }

    let mut held: BTreeMap<PartitionKey, &Led> = BTreeMap::new();
    for (broker, report) in reports {
        for led in &report.led {
            let known = metadata.partitions.get(&led.key());
            if known.is_none_or(|known| (known.leader, known.leader_epoch) != (Some(*broker), led.leader_epoch)) {
                return Err(PointError::Changed);
            }
            held.insert(led.key(), led);
        }
    }

    let problem = |(key, known): (&PartitionKey, &Leadership)| {
        let problem = match (held.get(key), known.leader) {
            (Some(led), _) => led.problem.clone()?,
            (None, Some(leader)) => format!("its leader, broker {leader}, has not opened it"),
            (None, None) => "it has no leader".to_owned(),
        };
        Some((*key, problem))
    };
    Ok(metadata.partitions.iter().filter_map(problem).collect())
}

async fn await_uploads(
    host: &impl Host,
    cluster: &impl Cluster,
    mut brokers: Vec<BrokerId>,
    (id, ask): (PointId, Ask),
    problems: &mut Problems,
) -> Result<Vec<Part>, PointError> {
    let mut parts = Vec::new();
    let mut silent_rounds = 0;
    loop {
        let replies = cluster.ask(&brokers, ask.clone()).await;
        silent_rounds = if replies.contains(&None) { silent_rounds + 1 } else { 0 };

        for (broker, reply) in std::mem::take(&mut brokers).into_iter().zip(replies) {
            match reply {
                Some(Reply::Uploaded { part, failed }) => {
                    parts.push(part);
                    problems.extend(
                        failed
                            .into_iter()
                            .map(|led| (led.key(), led.problem.unwrap_or_default())),
                    );
                }
                Some(Reply::Uploading) => brokers.push(broker),
                None if silent_rounds < TRIES_MAX => brokers.push(broker),
                other => return Err(refusal(broker, other)),
            }
        }

        if brokers.is_empty() {
            return Ok(parts);
        }
        if is_overdue(host, id.time) {
            return Err(PointError::Overdue);
        }
        host.sleep(POLL_INTERVAL).await;
    }
}

/// The same URL can name a different directory on each machine.
async fn check_shared(host: &impl Host, id: PointId, parts: &[Part]) -> Result<(), PointError> {
    for part in parts {
        if get(host, &id.name_of(&part.file)).await?.is_none() {
            return Err(PointError::Unshared(part.file.clone()));
        }
    }
    Ok(())
}

/// Lists what the archive has of the partitions that no leader has added.
async fn write_offline(
    host: &impl Host,
    id: PointId,
    partitions: &BTreeMap<PartitionKey, Leadership>,
    problems: &Problems,
) -> Result<Part, StoreError> {
    let mut logs = Vec::new();
    for (key, known) in partitions.iter().filter(|(key, _)| problems.contains_key(key)) {
        logs.push(match manifest::read(host, *key).await? {
            Some((Ok(manifest), _)) => manifest.log.without_holes(),
            _ => ArchivedLog::empty(known.topic.clone(), *key),
        });
    }
    write_part(host, id, OFFLINE.to_owned(), &logs).await
}

fn gaps(partitions: &BTreeMap<PartitionKey, Leadership>, problems: &Problems) -> Vec<Gap> {
    let gap = |(key, reason): (&PartitionKey, &String)| {
        Some(Gap {
            topic: partitions.get(key)?.topic.clone(),
            partition: key.1,
            reason: reason.clone(),
        })
    };
    problems.iter().filter_map(gap).collect()
}

async fn complete(host: &impl Host, point: &Point) -> Result<(), PointError> {
    let name = point.id.name_of(COMPLETE);
    let content = document::encode(point);
    let create_in_time = || async {
        if is_overdue(host, point.id.time) {
            return Ok(());
        }
        create_once(host, &name, &content).await
    };
    let created = retrying(host, create_in_time).await;

    // This process may have stood still since the last check, for so long that a sweep has deleted the point's other objects.
    if is_overdue(host, point.id.time) {
        retrying(host, || host.delete(&name)).await?;
        return Err(PointError::Overdue);
    }
    Ok(created?)
}
