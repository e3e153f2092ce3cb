//! Tells the task of a stage about a request to close the windows, and how far the other tasks are. See [`deployment::closing`].

use std::time::Duration;

use client::{Isolation, Start};
use deployment::closing::{Clearance, ClosingId, ClosingRequest};
use model::{Monotonic, Offset};
use streams::Task;
use streams::task::ClosingOrder;

use super::run::Job;

/// How often a task looks at the progress of the others.
const SURVEY_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// Each task reads the status of all, so the interval grows with their number.
const SURVEY_INTERVAL_PER_TASK: Duration = Duration::from_millis(4);

#[derive(Default)]
pub(super) struct ClosingWatch {
    /// The generation of the deployments that `request` is from.
    generation: Option<u64>,
    request: Option<ClosingRequest>,
    order: Option<ClosingOrder>,
    /// When a task that is closing must call [`Job::follow_closing`] again.
    pub(super) surveys_at: Monotonic,
}

impl ClosingWatch {
    fn request_id(&self) -> Option<ClosingId> {
        self.request.as_ref().map(|request| request.id)
    }
}

impl Job {
    /// Returns whether the task has a new order to act on.
    pub(super) async fn follow_closing(&mut self, task: &mut Task) -> bool {
        if self.deployment.stage.is_none() {
            return false;
        }

        let known_id = self.closing.request_id();
        let generation = *self.parts.deployments.generations().borrow();
        if self.closing.generation.replace(generation) != Some(generation) {
            self.closing.request = self.closing_request();
        }

        let now = client::clock::monotonic();
        let is_survey_due = task.is_closing() && now >= self.closing.surveys_at;
        if self.closing.request_id() == known_id && !is_survey_due {
            return false;
        }

        let stages = self.closing.request.iter().flat_map(|request| &request.stages);
        let tasks: usize = stages.map(|stage| stage.ends.len()).sum();
        let interval = SURVEY_INTERVAL_PER_TASK * u32::try_from(tasks).unwrap_or(u32::MAX);
        self.closing.surveys_at = now.plus(interval.max(SURVEY_INTERVAL_MIN));
        self.closing.order = self.closing_order().await;
        task.set_closing_order(self.closing.order)
    }

    /// Returns when the pipeline has another request than the one that the task follows.
    pub(super) async fn next_closing_request(&self) {
        let mut generations = self.parts.deployments.generations();
        let mut generation = *generations.borrow_and_update();
        while self.closing.generation == Some(generation)
            || self.closing_request().map(|request| request.id) == self.closing.request_id()
        {
            // The job keeps the deployments, which have the sender, so the wait cannot fail.
            let _ = generations.changed().await;
            generation = *generations.borrow_and_update();
        }
    }

    fn closing_request(&self) -> Option<ClosingRequest> {
        self.pipeline()?.record.unfinished_closing().cloned()
    }

    async fn closing_order(&self) -> Option<ClosingOrder> {
        let request = self.closing.request.as_ref()?;
        let (stage, fixed_end) = request.part_of(&self.name, self.partition())?;
        let clearance = self.parts.deployments.survey_closing(request).clearance(stage);

        let earlier = self.closing.order.filter(|order| order.id == request.id);
        let mut end = fixed_end.or(earlier.and_then(|order| order.end));
        if end.is_none() && clearance == Clearance::Read {
            end = self.input_end().await;
        }

        Some(ClosingOrder {
            id: request.id,
            end,
            clearance,
        })
    }

    /// After a failure, the next survey tries again. The task's fetches report the cause.
    async fn input_end(&self) -> Option<Offset> {
        let client = &self.parts.client;
        let end = client.position(
            &self.parts.context,
            &self.inputs.partitions[0],
            Start::Latest,
            Isolation::ReadUncommitted,
        );
        end.await.ok()
    }
}
