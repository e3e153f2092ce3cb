//! What a task does differently on a worker. Apache Kafka ignores the condition of an append, so only the transactional id
//! can fence an earlier task. On a broker, nothing here has an effect.
//!
//! Invariants:
//! - A task takes over the id before it restores, and each of its commits is a transaction. A commit therefore succeeds only if
//!   no other task has restored since, whichever of them the group has chosen.
//! - A task takes over the id only while the group confirms that it is this worker's. A stale worker fences the right one at
//!   most once, with a request that was already under way.

use deployment::records::Guarantee;
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{LeaderEpoch, TopicName, TopicPartition};

use super::halt::Halt;
use super::parts::TaskParts;

const POLICY_KEY: &str = "cleanup.policy";

impl TaskParts {
    /// The deployment that tasks follow. A worker pays for a transaction at each commit anyway. With the results in it, a stale
    /// worker cannot write old ones after newer ones.
    pub(super) fn effective(&self, deployment: &Deployment) -> Deployment {
        let mut deployment = deployment.clone();
        if self.placement.is_worker() {
            deployment.guarantee = Guarantee::ExactlyOnce;
        }
        deployment
    }

    /// Call it before each restore. Returns the epoch for the task's commits, which is the one that a broker would write, so that
    /// Millstream brokers can take the state over. An epoch of the group would fence them for good.
    pub(super) async fn prepare_on_worker(
        &self,
        input: &TopicPartition,
        changelog: &TopicName,
    ) -> Result<Option<LeaderEpoch>, Halt> {
        if !self.placement.is_worker() {
            return Ok(None);
        }

        let partition = self.placement.layout().partition(input.topic.as_str(), input.partition);
        let partition = partition.ok_or_else(|| Halt::Again(format!("topic {} does not exist", input.topic)))?;
        self.check_compacted(changelog).await?;
        Ok(Some(partition.leader_epoch))
    }

    /// Kafka creates a deleted changelog again, with its defaults, when any client asks for it.
    async fn check_compacted(&self, topic: &TopicName) -> Result<(), Halt> {
        let found = self
            .client
            .topic_values(&self.context, std::slice::from_ref(topic), &[POLICY_KEY])
            .await;
        let found = found.map_err(|error| Halt::Again(describe(&error)))?;
        match found.get(topic.as_str()).and_then(|values| values.get(POLICY_KEY)) {
            Some(policy) if policy != "compact" => Err(Halt::Stop(format!(
                "topic {topic} has {POLICY_KEY}={policy}, which loses state: set it to compact, then resume the processor, \
                 or replay it if the topic was deleted"
            ))),
            _ => Ok(()),
        }
    }

    /// Call it right before taking over the transactional id.
    pub(super) fn check_assigned(&self, name: &ProcessorName, input: &TopicPartition) -> Result<(), Halt> {
        if !self.placement.is_worker() {
            return Ok(());
        }
        let tasks = self.placement.layout().tasks(name, input.topic.as_str());
        let task = tasks.iter().find(|(partition, _)| *partition == input.partition);
        if task.is_some_and(|(_, task)| task.leader == Some(self.placement.node())) {
            return Ok(());
        }
        Err(Halt::Again("the task no longer belongs to this worker".to_owned()))
    }
}
