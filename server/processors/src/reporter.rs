//! Publishes the status of this broker's tasks, once the cluster has several brokers.
//!
//! It writes the difference between the tasks and what the topic holds for this broker. Idle tasks therefore cause no
//! writes, and reports that the topic has lost are written again.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use client::admin::NewTopic;
use client::{CallContext, Client, ProduceRecord, Producer, ProducerOptions};
use deployment::placement::Placement;
use deployment::report::{TASKS_TOPIC, TaskReport};
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::layout_watch::await_layout;
use crate::reports::Reports;
use crate::tasks::TaskBoard;
use crate::topic_limits;

/// How often changed counts are reported. A change of phase is reported at once.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum wait for written reports to be read back. After it, they are written again.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(5);
/// Reports can be written again, so the topic prefers availability. Small segments keep it quick to read at startup.
pub(crate) const TOPIC_CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact"),
    ("min.insync.replicas", "1"),
    ("segment.bytes", "4194304"),
    ("unclean.leader.election.enable", "true"),
];

pub(crate) struct Reporter {
    pub(crate) placement: Arc<dyn Placement>,
    pub(crate) client: Client,
    pub(crate) context: CallContext,
    pub(crate) board: Arc<TaskBoard>,
    pub(crate) reports: Arc<Reports>,
}

impl Reporter {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let producer = Producer::new(self.client.clone(), self.context.clone(), ProducerOptions::default());
        let mut changes = self.board.changes();
        loop {
            await_layout(&*self.placement, |it| it.has_several_nodes().then_some(())).await;
            changes.mark_unchanged();
            if let Err(error) = self.publish(&producer).await {
                warn!(topic = TASKS_TOPIC, %error, "cannot report the status of tasks; will retry");
                sleep(RETRY_INTERVAL).await;
            }
            // Both a change and the timeout start the next round.
            let _ = timeout(REPORT_INTERVAL, changes.changed()).await;
        }
    }

    async fn publish(&self, producer: &Producer) -> Result<(), Box<dyn Error + Send + Sync>> {
        let records = self.differences();
        if records.is_empty() {
            return Ok(());
        }
        let topic = TopicName::new(TASKS_TOPIC).expect("internal topic names are valid");
        if self.placement.layout().topic(TASKS_TOPIC).is_none() {
            self.create(&topic).await?;
        }
        let mut last = Offset::ZERO;
        for outcome in producer.send(&topic, records).await? {
            last = outcome?.offset;
        }
        timeout(FOLLOW_WAIT_MAX, self.reports.progress.catch_up(last.plus(1))).await?;
        Ok(())
    }

    /// New and changed reports, and tombstones for tasks that have left this broker or whose broker was removed.
    fn differences(&self) -> Vec<ProduceRecord> {
        let layout = self.placement.layout();
        // A worker without its group does not know which others have joined.
        let (nodes, knows_all, own) = (layout.nodes(), layout.fault().is_none(), self.board.reports());
        let known = self.reports.known.borrow();
        let changed = own.iter().filter(|(key, report)| known.get(key) != Some(report));
        let gone = known.keys().filter(|key| {
            let is_ours =
                key.broker == self.placement.node() || (knows_all && nodes.iter().all(|it| it.id != key.broker));
            is_ours && !own.contains_key(key)
        });
        let records = changed.map(|(key, _)| key).chain(gone).map(|key| ProduceRecord {
            partition: Some(PartitionIndex::new(0)),
            key: Some(key.encode()),
            value: own.get(key).map(TaskReport::encode),
            ..ProduceRecord::default()
        });
        records.collect()
    }

    async fn create(&self, name: &TopicName) -> Result<(), client::Error> {
        let mut topic = NewTopic {
            partitions: Some(1),
            configs: TOPIC_CONFIGS
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..NewTopic::named(name.clone())
        };
        let mut created = topic_limits::create(&self.client, &self.context, &topic).await;
        if created
            .as_ref()
            .is_err_and(|error| error.code() == ErrorCode::InvalidReplicationFactor)
        {
            // The configured factor exceeds the number of brokers. The controller adds replicas as far as it can.
            topic.replication_factor = Some(1);
            created = topic_limits::create(&self.client, &self.context, &topic).await;
        }
        match created {
            Err(error) if error.code() != ErrorCode::TopicAlreadyExists => Err(error),
            _ => Ok(()),
        }
    }
}
