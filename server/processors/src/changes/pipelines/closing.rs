//! Stores a request to close the windows of a pipeline, and waits for its results. The tasks do the work: see [`deployment::closing`].
//!
//! A backlog can take any time, so a wait ends only when tasks stop making progress. No wait holds the turn for changes.

use std::collections::BTreeSet;
use std::time::Duration;

use deployment::closing::{ClosingId, ClosingProgress, ClosingRequest, StageEnds};
use deployment::pipeline::{DeployedPipeline, PipelineName, StoredPipeline};
use deployment::running::{Deployed, TaskPhase, TaskStatus};
use model::causes::describe;
use model::{Offset, Timestamp};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::check_finished;
use crate::changes::Writer;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::tasks::{await_results, high_watermarks, processors_upstream};

/// Longer than a failover takes.
const STANDSTILL_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Plugins {
    /// Returns once the results of all records that the inputs hold now are committed. The texts are warnings.
    pub async fn close_pipeline_windows(&self, name: &PipelineName) -> Result<Vec<String>, Error> {
        let pipeline = self.running_pipeline(name)?;
        if pipeline.record.unfinished_closing().is_some() {
            self.await_closing(name).await?;
        }

        let processors = self.processors();
        let upstream = pipeline
            .stages
            .first()
            .map(|stage| processors_upstream(stage, &processors));
        let upstream = upstream.unwrap_or_default();
        for processor in &upstream {
            self.await_upstream(name, processor).await?;
        }

        self.request_closing(name).await?;
        let id = self.await_closing(name).await?;
        if let Err(error) = self.finish_closing(name, id).await {
            warn!(pipeline = %name, error = describe(&error), "cannot record that the windows are closed");
        }

        let held: BTreeSet<String> = upstream.iter().filter_map(|source| self.held_results(source)).collect();
        let status = self.pipeline_status(name).await?;
        Ok(held.into_iter().chain(status.omissions()).collect())
    }

    async fn request_closing(&self, name: &PipelineName) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let pipeline = self.running_pipeline(name)?;
        let stages = self.stage_ends(&pipeline).await?;

        // Without new records, a repeat must not fire the timers that a module has set since.
        let mut record = StoredPipeline::clone(&pipeline.record);
        if record.closing.as_ref().is_some_and(|last| last.stages == stages) {
            return Ok(());
        }

        record.closing = Some(ClosingRequest {
            id: ClosingId(writer.deployments_end.get().unsigned_abs()),
            stages,
            is_finished: false,
        });
        writer.write_pipeline(name, Some(&record), &[]).await
    }

    /// High watermarks, because committed records can lie behind an open transaction.
    async fn stage_ends(&self, pipeline: &DeployedPipeline) -> Result<Vec<StageEnds>, Error> {
        let deployments = || pipeline.stages.iter().map(|stage| &*stage.deployment);
        let inputs = deployments().map(|stage| stage.input.clone()).collect();
        let found = high_watermarks(&self.client, &*self.placement, inputs).await;

        let mut stages = Vec::new();
        for Deployed { name, deployment, .. } in &pipeline.stages {
            let input = &deployment.input;
            let ends: Option<Vec<Offset>> = found.get(input).into_iter().flatten().copied().collect();
            let Some(ends) = ends.filter(|ends| !ends.is_empty()) else {
                let detail = format!("a partition of {input} is unavailable, so no window was closed; try again");
                return Err(Error::new(Refusal::OffsetNotAvailable, detail));
            };
            stages.push(StageEnds::new(name, deployment, &ends, deployments()));
        }
        Ok(stages)
    }

    /// Follows the pipeline's latest request, which covers the records of all earlier ones.
    async fn await_closing(&self, name: &PipelineName) -> Result<ClosingId, Error> {
        let mut standstill = Standstill::new();
        loop {
            let pipeline = self.running_pipeline(name)?;
            let Some(request) = &pipeline.record.closing else {
                let detail = format!("pipeline {name} was changed before all windows had closed; repeat the request");
                return Err(Error::new(Refusal::ConcurrentChange, detail));
            };
            if request.is_finished || self.deployments.survey_closing(request).is_complete() {
                return Ok(request.id);
            }

            let tasks = Vec::from_iter(pipeline.stages.iter().flat_map(|stage| self.deployments.tasks(stage)));
            if standstill.is_too_long(&tasks) {
                let detail = format!(
                    "pipeline {name} has made no progress for {} s, and closes its windows when it continues; see \
                     `millstream pipeline status {name}`, and repeat the request to wait again",
                    STANDSTILL_MAX.as_secs()
                );
                return Err(Error::new(Refusal::NoProgress, detail));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn finish_closing(&self, name: &PipelineName, id: ClosingId) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let mut record = StoredPipeline::clone(&self.find_pipeline(name)?.record);
        match &mut record.closing {
            Some(request) if request.id == id && !request.is_finished => request.is_finished = true,
            _ => return Ok(()),
        }
        writer.write_pipeline(name, Some(&record), &[]).await
    }

    /// The records that are still on their way would be late.
    async fn await_upstream(&self, name: &PipelineName, source: &Deployed) -> Result<(), Error> {
        let mut results = std::pin::pin!(await_results(&self.client, &*self.placement, &self.deployments, source));
        let mut standstill = Standstill::new();
        let (refusal, condition) = loop {
            if tokio::time::timeout(POLL_INTERVAL, &mut results).await.is_ok() {
                return Ok(());
            }

            let tasks = self.deployments.tasks(source);
            // A task shows as paused for a moment after a resume, so its record decides.
            let is_halted = self
                .status(&source.name)
                .is_none_or(|status| status.deployed.deployment.paused || status.is_stalled());
            if is_halted && tasks.iter().any(has_lag) {
                break (Refusal::NotRunning, "is paused or has failed; resume it");
            }
            if standstill.is_too_long(&tasks) {
                break (
                    Refusal::NoProgress,
                    "makes no progress; see its status, or close its windows first",
                );
            }
        };

        let detail = format!(
            "no window was closed, because pipeline {name} needs the results of {}, which {condition}",
            shown(source)
        );
        Err(Error::new(refusal, detail))
    }

    fn held_results(&self, source: &Deployed) -> Option<String> {
        self.status(&source.name)?.has_waiting_results().then(|| {
            format!(
                "{} still holds back results, which can be late in this pipeline; close windows upstream first",
                shown(source)
            )
        })
    }

    /// The errors omit the reasons of tasks, because those can quote records.
    fn running_pipeline(&self, name: &PipelineName) -> Result<DeployedPipeline, Error> {
        let pipeline = self.find_pipeline(name)?;
        check_finished(&pipeline)?;
        if pipeline.record.paused {
            let detail = format!("pipeline {name} is paused; run `millstream pipeline resume {name}` first");
            return Err(Error::new(Refusal::NotRunning, detail));
        }

        for stage in &pipeline.stages {
            let status = self.status_of(stage.clone());
            if status.is_stalled() {
                let detail = format!(
                    "pipeline {name} cannot close its windows, because {} has failed; see `millstream pipeline status {name}`",
                    stage.name
                );
                return Err(Error::new(Refusal::NotRunning, detail));
            }
            if let Some(task) = status.tasks.iter().find(|task| is_on_earlier_release(task)) {
                let detail = format!(
                    "node {} runs a task of pipeline {name}, and its release cannot close windows; upgrade it first",
                    task.broker
                );
                return Err(Error::new(Refusal::OutdatedBrokers, detail));
            }
        }
        Ok(pipeline)
    }
}

/// Measures for how long some tasks have done nothing.
struct Standstill {
    work: Vec<Work>,
    since: Instant,
}

/// The parts of a task's status that change while it works.
#[derive(PartialEq, Eq)]
struct Work {
    positions: [Option<Offset>; 2],
    restore: Option<(Offset, Offset)>,
    closed_time: Option<Timestamp>,
    passed_records: u64,
    closing: Option<ClosingProgress>,
}

impl Standstill {
    fn new() -> Self {
        Standstill {
            work: Vec::new(),
            since: Instant::now(),
        }
    }

    fn is_too_long(&mut self, tasks: &[TaskStatus]) -> bool {
        let work = Vec::from_iter(tasks.iter().map(Work::of));
        if work != self.work {
            self.work = work;
            self.since = Instant::now();
        }
        self.since.elapsed() >= STANDSTILL_MAX
    }
}

impl Work {
    fn of(task: &TaskStatus) -> Self {
        let steps = task.stage.iter().flat_map(|stage| &stage.steps);
        Work {
            positions: [task.position, task.right_position],
            restore: task.restore,
            closed_time: task.closed_time,
            passed_records: steps.map(|step| step.passed).fold(0, u64::wrapping_add),
            closing: task.tally.closing,
        }
    }
}

fn has_lag(task: &TaskStatus) -> bool {
    task.position < task.end_offset || task.right_position < task.right_end_offset
}

fn is_on_earlier_release(task: &TaskStatus) -> bool {
    task.phase == TaskPhase::Running && task.stage.as_ref().is_some_and(|stage| !stage.can_close_windows)
}

fn shown(source: &Deployed) -> String {
    match source.deployment.pipeline() {
        Some(pipeline) => format!("pipeline {pipeline}"),
        None => format!("processor {}", source.name),
    }
}
