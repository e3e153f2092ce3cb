//! Closes the windows of a trial as nodes do it, so that records can follow.

use deployment::closing::{Clearance, ClosingId, ClosingRequest, StageEnds};
use model::Offset;

use super::PipelineTrial;
use crate::task::{ClosingOrder, Task};
use crate::trial::TrialError;

impl PipelineTrial<'_> {
    /// Asks the tasks to close the windows of the records so far. They do it in their next steps.
    pub fn request_closing(&mut self) {
        let mut stages = Vec::new();
        for (name, deployment) in &self.stages {
            let ends = self.topics.ends(vec![deployment.input.clone()]);
            let ends: Vec<Offset> = ends.into_values().flatten().flatten().collect();
            let pipeline = self.stages.iter().map(|(_, stage)| stage);
            stages.push(StageEnds::new(name, deployment, &ends, pipeline));
        }

        self.closing = Some(ClosingRequest {
            id: ClosingId(self.closing.as_ref().map_or(0, |earlier| earlier.id.0 + 1)),
            stages,
            is_finished: false,
        });
    }

    /// Gives one task its current order. Returns whether that has changed.
    pub(super) fn follow_closing(&mut self, index: usize) -> Result<bool, TrialError> {
        let run = &self.runs[index];
        let (name, deployment) = &self.stages[run.stage];
        let Some(request) = &self.closing else { return Ok(false) };
        let Some((stage, mut end)) = request.part_of(name, run.partition) else {
            return Ok(false);
        };

        let survey = request.survey(|processor| {
            let runs = self.runs.iter().filter(|run| self.stages[run.stage].0 == *processor);
            runs.filter_map(|run| Some((run.partition, run.task.tally().closing?)))
                .collect()
        });
        let clearance = survey.clearance(stage);
        if end.is_none() && clearance == Clearance::Read {
            end = Some(self.topics.log(&deployment.input, run.partition)?.end());
        }

        let order = ClosingOrder {
            id: request.id,
            end,
            clearance,
        };
        let has_changed = self.runs[index].task.set_closing_order(Some(order));
        if has_changed {
            self.call(index, Task::resume)?;
        }
        Ok(has_changed)
    }
}
