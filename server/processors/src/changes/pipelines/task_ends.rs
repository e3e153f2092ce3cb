//! Waits until the tasks of a pipeline have followed a stored change, and names one that has not.

use std::time::Duration;

use deployment::pipeline::PipelineName;
use deployment::report::ReportKey;
use deployment::running::TaskPhase;
use tokio::time::{Instant, sleep};

use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

const WAIT_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

impl Plugins {
    /// Returns a task that has not taken up its stage's latest record in time.
    pub(super) async fn await_replacement(&self, name: &PipelineName) -> Option<ReportKey> {
        await_none(|| self.outdated_tasks(&[self.pipeline(name)?]).pop()).await
    }

    /// Returns a task that has not stopped in time, although its stage is paused.
    pub(super) async fn await_pause(&self, name: &PipelineName) -> Option<ReportKey> {
        await_none(|| self.task_before_pause(name)).await
    }

    fn task_before_pause(&self, name: &PipelineName) -> Option<ReportKey> {
        let stages = self.pipeline(name)?.stages;
        stages.iter().filter(|stage| stage.deployment.paused).find_map(|stage| {
            let mut tasks = self.deployments.tasks(stage).into_iter();
            let task = tasks.find(|task| task.phase == TaskPhase::Running)?;
            Some(ReportKey {
                name: stage.name.clone(),
                partition: task.partition,
                broker: task.broker,
            })
        })
    }
}

/// Returns the task that `find` still gives at the end of the wait.
async fn await_none(mut find: impl FnMut() -> Option<ReportKey>) -> Option<ReportKey> {
    let until = Instant::now() + WAIT_MAX;
    loop {
        let task = find()?;
        if Instant::now() >= until {
            return Some(task);
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn still_runs(task: &ReportKey, outcome: &str) -> Error {
    not_followed(task, "may still run an earlier version of", outcome)
}

pub(super) fn not_paused(task: &ReportKey) -> Error {
    let outcome = "the pause is stored; repeat the request to wait again";
    not_followed(task, "has not yet paused", outcome)
}

fn not_followed(task: &ReportKey, condition: &str, outcome: &str) -> Error {
    let detail = format!(
        "after {} s, node {} {condition} {} on partition {}; {outcome}",
        WAIT_MAX.as_secs(),
        task.broker,
        task.name,
        task.partition
    );
    Error::new(Refusal::NotFollowed, detail)
}

#[cfg(test)]
mod tests {
    use deployment::ProcessorName;
    use model::{BrokerId, PartitionIndex};

    use super::*;

    fn task() -> ReportKey {
        ReportKey {
            name: ProcessorName::new("orders.source").unwrap(),
            partition: PartitionIndex::new(3),
            broker: BrokerId::new(2),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_with_the_last_task() {
        let mut running = vec![task(); 4];
        let start = Instant::now();

        assert_eq!(await_none(|| running.pop()).await, None);
        assert_eq!(start.elapsed(), 4 * POLL_INTERVAL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_does_not_pause_is_named_after_the_wait() {
        let start = Instant::now();
        let running = await_none(|| Some(task())).await.unwrap();

        assert_eq!(start.elapsed(), WAIT_MAX);
        assert_eq!(
            not_paused(&running).to_string(),
            "after 15 s, node 2 has not yet paused orders.source on partition 3; the pause is stored; repeat the request to wait \
             again"
        );
    }
}
