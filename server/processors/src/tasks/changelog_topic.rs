//! Checks the changelog topic of a task before it restores.

use deployment::Deployment;
use model::causes::describe;
use model::{ErrorCode, TopicId, TopicPartition};

use super::halt::Halt;
use super::parts::TaskParts;

impl TaskParts {
    /// Gives the topic as many partitions as the input has. Returns their number if it has grown. `remedy` is for a lost topic.
    pub(super) async fn prepare_changelog(
        &self,
        deployment: &Deployment,
        changelog: &TopicPartition,
        id: TopicId,
        remedy: &str,
    ) -> Result<Option<u32>, Halt> {
        let layout = self.placement.layout();
        let name = changelog.topic.as_str();

        // A changelog topic created in the meantime belongs to a different task.
        let topic = layout.topic(name).filter(|topic| topic.id == id);
        let topic =
            topic.ok_or_else(|| Halt::Again(format!("topic {name} does not exist; if it was deleted, {remedy}")))?;
        // The task retries, because after a replay this node may still know the earlier topic.
        if !deployment.has_changelog(topic.id) {
            let reason = format!("topic {name} was deleted and created again, so the state is lost; {remedy}");
            return Err(Halt::Again(reason));
        }
        if (changelog.partition.get() as usize) < topic.partitions {
            return Ok(None);
        }

        let count = layout
            .topic(deployment.input.as_str())
            .map_or(0, |input| input.partitions);
        let count = u32::try_from(count).expect("partition counts fit in an int32");
        match self
            .client
            .create_partitions(&self.context, &changelog.topic, count, false)
            .await
        {
            Ok(()) => Ok(Some(count)),
            // Another task of the processor was faster.
            Err(error) if error.code() == ErrorCode::InvalidPartitions => Ok(None),
            Err(error) => Err(Halt::Again(describe(&error))),
        }
    }
}
