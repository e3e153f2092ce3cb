//! Restores the topics that were created with `millstream.restore.from`.
//!
//! ```text
//! plan ─► create the topic ─► each leader fills its partitions ─► the coordinator removes the key ─► clients are served
//! ```
//! A partition counts as restored only when all of it is committed, so no change of leader undoes that.

mod filling;
mod plan;
mod source;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use archive::commands::{Request, Response, RestoreProblem, RestoreProgress};
use archive::{Host, PointId, TopicSource};
use config::{Operation, RESTORE_FROM_KEY, RESTORED_AT_KEY};
use futures_util::future::join_all;
use metadata::Image;
use metadata::image::{ConfigResource, TopicImage};
use model::{Fault, FaultCode, TopicId};
use protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::info;

use super::peers::{coordinator_of, running};
use super::{Archiver, lock};
use crate::components::Components;
use crate::partitions::Partition;
use filling::Filling;
use plan::Plans;

const TICK: Duration = Duration::from_millis(100);
const TOPIC_CONFIG: i8 = 2;

#[derive(Default)]
pub(super) struct Restores {
    /// The topics of which this broker leads partitions.
    led: Mutex<BTreeMap<TopicId, Arc<Filling>>>,
    plans: Plans,
}

impl Archiver {
    /// Keeps a task at each topic that this broker has to fill. Runs until it is dropped.
    pub(super) async fn keep_filling(self: Arc<Self>) {
        let mut tasks: BTreeMap<TopicId, JoinHandle<()>> = BTreeMap::new();
        loop {
            let image = self.broker.view().image;
            let topics = Vec::from_iter(restoring_topics(&image));
            let is_restoring = |id: &TopicId| topics.iter().any(|(topic, _)| topic.id == *id);
            lock(&self.restores.led).retain(|id, _| is_restoring(id));
            tasks.retain(|_, task| !task.is_finished());

            for (topic, source) in &topics {
                let new = || Arc::new(Filling::new(topic.id, source));
                let filling = lock(&self.restores.led).entry(topic.id).or_insert_with(new).clone();
                tasks
                    .entry(topic.id)
                    .or_insert_with(|| tokio::spawn(self.clone().fill_topic(filling)));
            }
            self.pause(&image, topics.is_empty()).await;
        }
    }

    /// While this broker coordinates, it opens each topic whose partitions are all restored. Runs until it is dropped.
    pub(super) async fn keep_finishing(self: Arc<Self>) {
        loop {
            let image = self.broker.view().image;
            let is_idle = restoring_topics(&image).next().is_none();
            let mut progress = Vec::new();
            if !is_idle && coordinator_of(&image) == Some(self.broker.id()) {
                progress = self.gather_progress(&image).await;
            }

            for (topic, _) in restoring_topics(&image) {
                let is_done =
                    |known: &RestoreProgress| known.topic_id == topic.id && known.done.len() == topic.partitions.len();
                if progress.iter().any(is_done) {
                    self.finish_restore(topic).await;
                }
            }
            self.coordinator.with_term(|term| term.restores = progress);
            self.pause(&image, is_idle).await;
        }
    }

    /// What this broker has done for each topic.
    pub(super) fn restore_progress(&self) -> Vec<RestoreProgress> {
        let led = lock(&self.restores.led);
        led.values().map(|filling| filling.progress(&self.broker)).collect()
    }

    async fn pause(&self, image: &Image, is_idle: bool) {
        sleep(TICK).await;
        if is_idle {
            let _ = self
                .broker
                .views()
                .wait_for(|view| view.image.end_offset != image.end_offset)
                .await;
        }
    }

    async fn gather_progress(self: &Arc<Self>, image: &Image) -> Vec<RestoreProgress> {
        let ask = |id| async move { (id, self.send(id, Request::Restores).await) };
        let answers = join_all(running(image).map(|broker| ask(broker.id))).await;

        let mut topics =
            Vec::from_iter(restoring_topics(image).map(|(topic, _)| (topic, RestoreProgress::new(topic.id))));
        for (broker, answer) in answers {
            for (topic, whole) in &mut topics {
                match &answer {
                    Some(Response::Restores(parts)) => parts.iter().for_each(|part| whole.add(part)),
                    Some(Response::NoArchive { .. })
                        if topic
                            .partitions
                            .values()
                            .any(|partition| partition.leader == Some(broker)) =>
                    {
                        whole.problem = Some(RestoreProblem {
                            cause: format!("broker {broker} has no millstream.archive.url"),
                            is_lasting: true,
                        });
                    }
                    _ => {}
                }
            }
        }
        topics.into_iter().map(|(_, whole)| whole).collect()
    }

    /// A failure is retried in the next round.
    async fn finish_restore(&self, topic: &TopicImage) {
        let change = |name: &'static str, operation: Operation, value: String| AlterableConfig {
            name: name.into(),
            config_operation: operation as i8,
            value: Some(value.into()),
            ..Default::default()
        };
        let resource = AlterConfigsResource {
            resource_type: TOPIC_CONFIG,
            resource_name: topic.name.as_str().into(),
            configs: vec![
                // The controller compares the id, because the name may belong to another restore by now.
                change(RESTORE_FROM_KEY, Operation::Delete, topic.id.to_string()),
                change(RESTORED_AT_KEY, Operation::Set, self.host.now().millis().to_string()),
            ],
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };

        if let Ok(protocol::Response::IncrementalAlterConfigs(response)) =
            self.broker.controller().call(request.into()).await
            && response.responses.iter().all(|result| result.error_code == 0)
        {
            info!(topic = %topic.name, "topic restored");
        }
    }
}

/// The points that a sweep must keep.
pub(super) fn points_in_use(image: &Image) -> impl Iterator<Item = PointId> {
    restoring_topics(image).filter_map(|(_, source)| Some(source.parse::<TopicSource>().ok()?.point))
}

/// One for each topic that refuses clients on this broker.
pub(crate) fn restore_faults(components: &Components) -> Vec<Fault> {
    let broker = &components.broker;
    let mut topics: BTreeMap<TopicId, Vec<Arc<Partition>>> = BTreeMap::new();
    for partition in broker
        .partitions()
        .matching(|partition| partition.is_restoring() && partition.is_leader())
    {
        topics.entry(partition.topic_id()).or_default().push(partition);
    }
    let progress = components.archiver().map(|archiver| archiver.restore_progress());

    let fault = |(id, partitions): (TopicId, Vec<Arc<Partition>>)| {
        let own = progress.iter().flatten().find(|known| known.topic_id == id);
        let state = match (own, own.and_then(|own| own.problem.as_ref())) {
            (_, Some(problem)) => format!("is held up: {}", problem.cause),
            (Some(own), None) => format!("has {} MiB left to download", own.remaining_bytes.div_ceil(1 << 20)),
            (None, _) if progress.is_none() => "has no millstream.archive.url".to_owned(),
            (None, _) => "is about to begin".to_owned(),
        };
        let detail = format!(
            "Topic {} refuses clients until it is restored. Broker {} {state}.",
            partitions[0].topic(),
            broker.id()
        );
        let is_stuck = progress.is_none()
            || own
                .and_then(|own| own.problem.as_ref())
                .is_some_and(|problem| problem.is_lasting);
        let remedy = if is_stuck {
            "Remove that cause, or delete the topic to cancel the restore."
        } else {
            "Wait, or delete the topic to cancel the restore."
        };
        Fault::of_cluster(FaultCode::RestoringTopic, detail, remedy)
            .affecting(partitions.iter().map(|partition| partition.topic_partition()).collect())
    };
    topics.into_iter().map(fault).collect()
}

/// Each with the value of its key.
fn restoring_topics(image: &Image) -> impl Iterator<Item = (&TopicImage, &str)> {
    image.topics.iter().filter_map(|topic| {
        let source = image
            .configs
            .get(&ConfigResource::topic(topic.name.as_str()), RESTORE_FROM_KEY)?;
        Some((&**topic, &**source))
    })
}
