//! Finds a topic in the backup points, and tells a client how to create it again. The client does that with its own rights.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use archive::commands::{Response, RestorePlan, RestoreRequest};
use archive::{At, ChoiceError, Contents, Point, TopicSource};
use config::{RESTORE_FROM_KEY, RESTORED_AT_KEY, RESTORED_IDS_KEY};
use metadata::Image;
use metadata::image::{ConfigResource, TopicImage, texts};
use model::Timestamp;
use model::causes::describe;
use tokio::sync::watch;
use tokio::time::timeout;

use super::source::{RestoreError, check_whole, logs_of};
use crate::archiver::{Archiver, lock};

/// A further request displaces the oldest.
const PLANS_MAX: usize = 16;
/// How long a request waits for its plan. The client then asks again.
const POLL_WAIT_MAX: Duration = Duration::from_secs(1);
/// They describe a move or a restore of the original.
const DROPPED_KEYS: [&str; 5] = [
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    RESTORE_FROM_KEY,
    RESTORED_AT_KEY,
    RESTORED_IDS_KEY,
];

/// The latest requests, each with its answer once there is one.
#[derive(Default)]
pub(super) struct Plans(Mutex<VecDeque<(RestoreRequest, watch::Receiver<Option<Response>>)>>);

impl Archiver {
    pub(in crate::archiver) async fn answer_plan(self: &Arc<Self>, request: RestoreRequest) -> Response {
        let mut answer = {
            let mut plans = lock(&self.restores.plans.0);
            let known = plans.iter().find(|(known, _)| *known == request);
            known.map(|(_, answer)| answer.clone()).unwrap_or_else(|| {
                let answer = self.start_plan(request.clone());
                plans.truncate(PLANS_MAX - 1);
                plans.push_front((request, answer.clone()));
                answer
            })
        };

        match timeout(POLL_WAIT_MAX, answer.wait_for(Option::is_some)).await {
            Ok(Ok(over)) => over.clone().expect("it has waited for an answer"),
            Ok(Err(_)) => Response::Refused("the search has died; the server log says why".to_owned()),
            Err(_) => Response::Plan(None),
        }
    }

    fn start_plan(self: &Arc<Self>, request: RestoreRequest) -> watch::Receiver<Option<Response>> {
        let (sender, answer) = watch::channel(None);
        let archiver = self.clone();
        self.threads.spawn(async move {
            let response = match archiver.plan(&request).await {
                Ok(plan) => Response::Plan(Some(Box::new(plan))),
                Err(error) => Response::Refused(describe(&error)),
            };
            sender.send_replace(Some(response));
        });
        answer
    }

    /// A deleted topic is missing from the newest points, so the search goes back until one has it.
    async fn plan(&self, request: &RestoreRequest) -> Result<RestorePlan, RestoreError> {
        let listing = self.list().await?;
        let at = request
            .point
            .map(At::Point)
            .or(request.time_ms.map(|ms| At::Time(Timestamp::from_millis(ms))));
        archive::choose(&listing.points, at, true)?;

        let mut passed_over: Option<ChoiceError> = None;
        for point in listing
            .points
            .iter()
            .rev()
            .filter(|point| at.is_none_or(|at| at.admits(point.id)))
        {
            let source = TopicSource {
                wants_offsets: request.wants_offsets,
                allows_partial: request.allows_partial,
                ..TopicSource::new(point.id, request.topic.clone())?
            };
            let image = self.image_of(point).await?;
            let Some(topic) = image.topics.by_name(request.topic.as_str()) else {
                continue;
            };
            // A topic that was being restored lacks records.
            if image
                .configs
                .get(&ConfigResource::topic(topic.name.as_str()), RESTORE_FROM_KEY)
                .is_some()
            {
                continue;
            }

            match check_whole(&source, point) {
                Ok(()) => {
                    let mut plan = self.plan_from(point, &source, &image, topic).await?;
                    plan.passed_over = passed_over.map(|partial| partial.to_string());
                    if at.is_none() {
                        self.check_namesake(&listing.points, topic, &plan).await?;
                    }
                    return Ok(plan);
                }
                Err(partial) => passed_over = passed_over.or(Some(partial)),
            }
        }
        Err(passed_over.map_or_else(|| RestoreError::NoTopic(request.topic.clone()), RestoreError::from))
    }

    /// After a deletion by mistake, a producer often creates the topic again. The newest point then has the wrong one.
    async fn check_namesake(
        &self,
        points: &[Point],
        topic: &TopicImage,
        plan: &RestorePlan,
    ) -> Result<(), RestoreError> {
        let mut seen = BTreeSet::from([topic.id]);
        for point in points.iter().rev().filter(|point| point.id < plan.point) {
            // A damaged point must not keep a sound one from being used.
            let Ok(image) = self.image_of(point).await else {
                continue;
            };
            let is_other = image
                .topics
                .by_name(topic.name.as_str())
                .is_some_and(|other| seen.insert(other.id));

            if is_other
                && let Ok(contents) = archive::read_contents(&self.host, point).await
                && archived_bytes(&contents, topic) > plan.size_bytes
            {
                return Err(RestoreError::Ambiguous {
                    earlier: point.id,
                    later: plan.point,
                });
            }
        }
        Ok(())
    }

    pub(super) async fn image_of(&self, point: &Point) -> Result<Image, RestoreError> {
        let snapshot = archive::read_metadata(&self.host, point).await?;
        (self.decode_snapshot)(&snapshot).map_err(RestoreError::Metadata)
    }

    async fn plan_from(
        &self,
        point: &Point,
        source: &TopicSource,
        image: &Image,
        topic: &TopicImage,
    ) -> Result<RestorePlan, RestoreError> {
        let contents = archive::read_contents(&self.host, point).await?;

        // A partition that was moving has more replicas for a while, and the cluster may have shrunk since.
        let replicas = topic
            .partitions
            .values()
            .map(|partition| partition.replicas.len() - partition.adding_replicas.len());
        let brokers = self.broker.view().image.cluster.brokers.len();
        let replication_factor = replicas.max().unwrap_or(1).min(brokers).max(1);

        let mut configs = texts(image.configs.of(&ConfigResource::topic(topic.name.as_str())));
        configs.retain(|key, _| !DROPPED_KEYS.contains(&key.as_str()));
        configs.insert(RESTORE_FROM_KEY.to_owned(), source.to_string());

        let mut offsets = BTreeMap::new();
        if source.wants_offsets {
            offsets = self.group_offsets(&contents, &topic.name).await?;
        }
        Ok(RestorePlan {
            point: point.id,
            partitions: topic.partitions.len(),
            replication_factor,
            size_bytes: archived_bytes(&contents, topic),
            configs,
            groups: offsets.into_keys().collect(),
            passed_over: None,
        })
    }
}

fn archived_bytes(contents: &Contents, topic: &TopicImage) -> u64 {
    logs_of(contents, topic.name.as_str())
        .iter()
        .map(|log| log.size_bytes())
        .sum()
}
