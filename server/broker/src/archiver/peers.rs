//! The other brokers, as the coordinator and those who forward to it reach them.

use std::sync::Arc;
use std::time::Duration;

use archive::commands::{Request, Response};
use archive::messages::{Ask, Reply};
use archive::{Cluster, HOLD_MAX, Leadership, Metadata, PointId};
use client::admin::{BACKUP_TAG, backup_request, quorum_request};
use metadata::Image;
use metadata::image::{BrokerRegistration, FeaturesImage};
use model::{BrokerId, Offset};
use tokio::time::timeout;

use super::Archiver;

/// For requests that may wait for the bucket.
pub(super) const ANSWER_WAIT_MAX: Duration = Duration::from_secs(10);
/// The report of many partitions may take longer than the hold.
const RELEASE_WAIT_MAX: Duration = Duration::from_secs(2);
const METADATA_WAIT_MAX: Duration = Duration::from_secs(5);

/// The brokers during one attempt at a point.
pub(super) struct Brokers {
    pub(super) archiver: Arc<Archiver>,
    pub(super) newest: Option<PointId>,
}

impl Cluster for Brokers {
    async fn ask(&self, brokers: &[BrokerId], ask: Ask) -> Vec<Option<Reply>> {
        let wait = match ask {
            Ask::Hold(_) => HOLD_MAX,
            Ask::Release(_) => RELEASE_WAIT_MAX,
            Ask::Prepare | Ask::Upload { .. } => ANSWER_WAIT_MAX,
        };
        let request = Request::Point {
            url: self.archiver.host.url().to_owned(),
            newest: self.newest,
            ask,
        };

        let spawn = |broker: &BrokerId| {
            let archiver = self.archiver.clone();
            let broker = *broker;
            let request = request.clone();
            tokio::spawn(timeout(wait, async move { archiver.send(broker, request).await }))
        };
        let mut replies = Vec::new();
        for asked in Vec::from_iter(brokers.iter().map(spawn)) {
            let response = asked.await.ok().and_then(Result::ok).flatten();
            replies.push(response.map(|response| match response {
                Response::Point(reply) => reply,
                Response::NoArchive { .. } => Reply::Refused("it has no millstream.archive.url".to_owned()),
                Response::Refused(reason) | Response::Unavailable(reason) => Reply::Refused(reason),
                Response::Status(_) | Response::Restores(_) | Response::Plan(_) => {
                    Reply::Refused("it does not understand the request".to_owned())
                }
            }));
        }
        replies
    }

    async fn committed_metadata(&self) -> Option<Offset> {
        let asked = self.archiver.broker.controller().call(quorum_request());
        let Ok(Ok(protocol::Response::DescribeQuorum(response))) = timeout(METADATA_WAIT_MAX, asked).await else {
            return None;
        };
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        Offset::from_wire(partitions.find(|partition| partition.error_code == 0)?.high_watermark)
    }

    async fn metadata(&self, offset: Offset) -> Option<Metadata> {
        let mut views = self.archiver.broker.views();
        let reached = timeout(
            METADATA_WAIT_MAX,
            views.wait_for(|view| view.image.end_offset >= offset),
        );
        let image = reached.await.ok()?.ok()?.image.clone();

        let partitions = image.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|(index, partition)| {
                let leadership = Leadership {
                    topic: topic.name.clone(),
                    leader: partition.leader,
                    leader_epoch: partition.leader_epoch,
                };
                ((topic.id, *index), leadership)
            })
        });
        let encode = self.archiver.encode_snapshot;
        Some(Metadata {
            offset: image.end_offset,
            brokers: running(&image).map(|broker| broker.id).collect(),
            partitions: partitions.collect(),
            encode: Box::new(move || encode(&image)),
        })
    }
}

impl Archiver {
    /// `None` if the broker does not answer.
    pub(super) async fn send(self: &Arc<Self>, to: BrokerId, request: Request) -> Option<Response> {
        if to == self.broker.id() {
            return Some(Box::pin(self.answer_node(request)).await);
        }

        let field = serde_json::to_vec(&request).expect("a request has only text keys");
        let request = backup_request(field.into()).into();
        let protocol::Response::DescribeLogDirs(response) = self.peers.call(to, request, ANSWER_WAIT_MAX).await.ok()?
        else {
            return None;
        };

        let field = response.unknown_tagged_fields.get(BACKUP_TAG);
        let answer = field.and_then(|field| serde_json::from_slice(field).ok());
        Some(answer.unwrap_or_else(|| {
            Response::Refused(
                "it is of an earlier release, or does not have the other brokers in super.users".to_owned(),
            )
        }))
    }
}

pub(super) fn coordinator_of(image: &Image) -> Option<BrokerId> {
    running(image)
        .find(|broker| can_back_up(broker))
        .map(|broker| broker.id)
}

/// A running broker of Apache Kafka or of an earlier release.
pub(super) fn foreign_broker(image: &Image) -> Option<BrokerId> {
    running(image)
        .find(|broker| !can_back_up(broker))
        .map(|broker| broker.id)
}

pub(super) fn running(image: &Image) -> impl Iterator<Item = &BrokerRegistration> {
    image
        .cluster
        .brokers
        .values()
        .map(AsRef::as_ref)
        .filter(|broker| !broker.fenced)
}

/// Backups came in the same release as this feature.
fn can_back_up(broker: &BrokerRegistration) -> bool {
    broker.lists(FeaturesImage::PLUGIN)
}
