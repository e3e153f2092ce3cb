//! Applies, replays, pauses and deletes pipelines.
//!
//! A change that keeps the state is one batch with the pipeline's record and the stages that differ. Any other has these steps:
//!
//! ```text
//!                                              create   replay   delete
//! 1. store the intent, and pause all stages      x        x        x
//! 2. for a table, delete its rows in `to`                 x
//! 3. delete the stages, then their topics                 x        x
//! 4. create the topics                           x        x
//! 5. store the stages, and clear the intent      x        x
//! ```
//! No stage runs between the first and the last step, and each step can be repeated. After a crash, the next change finds the
//! intent and starts over.

mod candidate;
mod closing;
mod earlier_rows;
mod file_plan;
mod plan;
mod plugin_plan;
mod schema_plan;
mod topic_plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::CallContext;
use deployment::pipeline::{DeployedPipeline, Intent, PipelineName, StoredPipeline};
use deployment::records::From;
use deployment::report::ReportKey;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use model::causes::describe;
use plugin::Digest;
use tokio::time::{Instant, sleep};
use tracing::warn;

use self::candidate::{Candidate, Prepared};
use self::plan::{Change, Planner};
use super::deploying::check_transactions;
use super::start::{await_start, first_offsets};
use super::{ProcessorChange, Writer, topics};
use crate::dead_letters::dismiss_inherited;
use crate::error::{Error, Refusal};
use crate::owner;
use crate::plugins::Plugins;
use crate::scripts::{NewScript, Scripts};

pub use self::file_plan::{FilePlan, PipelineFile, TopicChange};
pub use self::plan::{Plan, PlanAction};

/// How long a request waits for the tasks of an earlier version to end.
const REPLACEMENT_WAIT_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// One pipeline as a request gives it.
#[derive(Clone)]
pub struct PipelineText {
    pub name: PipelineName,
    pub bytes: Bytes,
    pub is_json: bool,
    /// For the paths in the text. Any other keeps the module that it has in the stored pipeline.
    pub modules: BTreeMap<String, Digest>,
    /// Empty, or the line in which each script begins in the file from which the text was cut.
    pub script_lines: Vec<usize>,
}

impl Plugins {
    /// Changes nothing.
    pub async fn plan_pipeline(self: &Arc<Self>, caller: &CallContext, text: PipelineText) -> Result<Plan, Error> {
        let prepared = Prepared::parse(self, text).await?.with_scripts(self, caller).await?;
        let candidate = Candidate::compile(self, caller, prepared).await?;
        Ok(Planner::new(self, caller).plan(candidate, false).await?.plan)
    }

    /// Returns once no task runs an earlier version. The state is discarded only if it cannot be kept, and `may_replay` is set.
    pub async fn apply_pipeline(
        self: &Arc<Self>,
        caller: CallContext,
        text: PipelineText,
        may_replay: bool,
    ) -> Result<Plan, Error> {
        let name = text.name.clone();
        let prepared = Prepared::parse(self, text).await?.with_scripts(self, &caller).await?;

        let plugins = self.clone();
        let applying = self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let candidate = writer
                .keep_turn_during(Candidate::compile(&plugins, &caller, prepared))
                .await?;
            let scripts = candidate.scripts.clone();
            let mut planner = Planner::new(&plugins, &caller);
            let change = writer.keep_turn_during(planner.plan(candidate, false)).await?;
            if change.plan.needs_replay && !may_replay {
                let Plan { name, loses_state, .. } = &change.plan;
                let reasons = loses_state.join("; ");
                let detail =
                    format!("pipeline {name} cannot keep its state: {reasons}; apply it with a replay to discard it");
                return Err(Error::new(Refusal::NeedsReplay, detail));
            }
            writer.carry_out(change, &scripts).await
        });
        let plan = applying.await?;
        // Before a new start, the earlier tasks have ended.
        if matches!(plan.action, PlanAction::Update | PlanAction::None)
            && let Some(task) = self.await_replacement(&name).await
        {
            return Err(still_runs(
                &task,
                "the change is stored; repeat the request to wait again",
            ));
        }
        Ok(plan)
    }

    /// Discards the state and reads the input again, also if the pipeline was paused.
    pub async fn replay_pipeline(self: &Arc<Self>, caller: CallContext, name: PipelineName) -> Result<Plan, Error> {
        let plugins = self.clone();
        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let record = plugins.find_pipeline(&name)?.record;
            let text = PipelineText {
                name,
                bytes: Bytes::from(record.text.clone()),
                is_json: record.is_json,
                modules: BTreeMap::new(),
                script_lines: Vec::new(),
            };
            let prepared = writer.keep_turn_during(Prepared::parse(&plugins, text)).await?;
            let candidate = writer
                .keep_turn_during(Candidate::compile(&plugins, &caller, prepared))
                .await?;
            let scripts = candidate.scripts.clone();
            let mut planner = Planner::new(&plugins, &caller);
            let change = writer.keep_turn_during(planner.plan(candidate, true)).await?;
            writer.carry_out(change, &scripts).await
        })
        .await
    }

    /// Deletes the stages and the internal topics, and keeps the outputs.
    pub async fn delete_pipeline(self: &Arc<Self>, name: PipelineName) -> Result<(), Error> {
        let plugins = self.clone();
        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let intent = StoredPipeline {
                unfinished: Some(Intent::Delete),
                closing: None,
                ..StoredPipeline::clone(&plugins.find_pipeline(&name)?.record)
            };
            topics::check_deletion_enabled(&plugins).await?;
            // A task that hangs must not prevent this. It cannot commit without its changelog.
            writer.stop_stages(&name, &intent).await?;
            writer.delete_stages(&name, &intent, &intent.topics).await?;
            writer.write_pipeline(&name, None, &[]).await?;
            writer.delete_unused_scripts(&intent).await;
            Ok(())
        })
        .await
    }

    pub async fn set_pipeline_paused(&self, name: &PipelineName, paused: bool) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let current = self.find_pipeline(name)?;
        check_finished(&current)?;
        // Resume always writes the records, because that restarts stopped tasks.
        if paused && current.record.paused {
            return Ok(());
        }
        let record = StoredPipeline {
            paused,
            closing: current.record.closing.clone().filter(|_| !paused),
            ..StoredPipeline::clone(&current.record)
        };
        let stages = changed_stages(&current, |stage| stage.paused = paused);
        writer.write_pipeline(name, Some(&record), &stages).await
    }

    /// Refuses a processor that is part of a pipeline, or would get in the way of one.
    pub(super) fn check_outside_pipelines(&self, name: &ProcessorName, next: Option<&Deployment>) -> Result<(), Error> {
        let owner = PipelineName::before_dot(name.as_str());
        if let Some(pipeline) = owner.filter(|it| self.pipeline(it).is_some()) {
            let detail = format!(
                "the name {name} belongs to pipeline {pipeline}; change the pipeline with `millstream apply` or `millstream pipeline`"
            );
            return Err(Error::new(Refusal::InPipeline, detail));
        }
        for (field, topic) in next.into_iter().flat_map(Deployment::written_topics) {
            if let Some(pipeline) = self.pipeline_of_topic(topic) {
                let reason = format!("topic {topic} belongs to pipeline {pipeline} and is deleted with it");
                return Err(Error::field(field, reason));
            }
        }
        Ok(())
    }

    /// Returns a task that has not taken up its stage's latest record in time.
    async fn await_replacement(&self, name: &PipelineName) -> Option<ReportKey> {
        let until = Instant::now() + REPLACEMENT_WAIT_MAX;
        loop {
            let task = self.outdated_tasks(&[self.pipeline(name)?]).pop()?;
            if Instant::now() >= until {
                return Some(task);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Writer<'_> {
    async fn carry_out(&mut self, change: Change, scripts: &Scripts) -> Result<Plan, Error> {
        let name = &change.plan.name;
        let earlier = self.plugins.pipeline(name);
        let missing = self.missing_scripts(scripts);

        if let Err(error) = self.store_change(&change, &missing).await {
            if let Err(cause) = self.take_back_scripts(name, &missing).await {
                warn!(pipeline = %name, error = describe(&cause), "cannot delete the scripts of a failed change");
            }
            return Err(error);
        }

        if let Some(earlier) = earlier {
            self.delete_unused_scripts(&earlier.record).await;
        }
        Ok(change.plan)
    }

    async fn store_change(&mut self, change: &Change, scripts: &[NewScript]) -> Result<(), Error> {
        self.store_scripts(scripts).await?;

        match change.plan.action {
            PlanAction::None => Ok(()),
            PlanAction::Update => self.store_stages(change, false).await,
            PlanAction::Create => self.start_over(change, Intent::Create).await,
            PlanAction::Replay => self.start_over(change, Intent::Replay).await,
        }
    }

    async fn start_over(&mut self, change: &Change, intent: Intent) -> Result<(), Error> {
        let (plugins, name) = (self.plugins, &change.plan.name);
        // Whatever the guarantee, this is a first use of transactions. The cluster then refuses brokers of earlier releases.
        if let Some((first, _)) = change.stages.first() {
            check_transactions(plugins, first).await?;
        }
        let mut earlier_topics = plugins
            .pipeline(name)
            .map(|it| it.record.topics.clone())
            .unwrap_or_default();
        let mut record = change.record.clone();
        record.unfinished = Some(intent);
        record.topics.extend_from_slice(&earlier_topics);
        record.topics.sort();
        record.topics.dedup();

        // If this change fails, the next one must find the earlier scripts to delete them.
        if let Some(earlier) = plugins.pipeline(name) {
            let mut modules = earlier.record.modules.clone();
            modules.append(&mut record.modules);
            record.modules = modules;
        }

        // Nothing but its end keeps an earlier task from writing to a new repartition topic.
        if let Some(task) = self.stop_stages(name, &record).await? {
            return Err(still_runs(&task, "the pipeline is stopped; repeat the request"));
        }
        // The paused stages still end the transactions of their predecessors, and show a repeat how the rows were written.
        if let Some((rows, (_, stage))) = change.earlier_rows.as_ref().zip(change.stages.last()) {
            rows.delete(self, &owner::of(stage)).await?;
        }
        earlier_topics.retain(|topic| !change.keeps_dead_letters_in(topic));
        self.delete_stages(name, &record, &earlier_topics).await?;
        for (stage, deployment) in &change.stages {
            if change.start_of(deployment) != From::Latest {
                dismiss_inherited(plugins, &plugins.context, self, stage).await?;
            }
        }
        self.store_stages(change, true).await?;
        for (stage, deployment) in &change.stages {
            if deployment.from == From::Latest {
                await_start(self, stage).await;
            }
        }
        Ok(())
    }

    /// Stores the intent. Returns a task that may still run.
    async fn stop_stages(&mut self, name: &PipelineName, intent: &StoredPipeline) -> Result<Option<ReportKey>, Error> {
        let plugins = self.plugins;
        // A new version replaces each task, so its report proves that the earlier one has ended.
        let stop = |stage: &mut Deployment| (stage.paused, stage.version) = (true, stage.version.saturating_add(1));
        let stages = plugins
            .pipeline(name)
            .map(|it| changed_stages(&it, stop))
            .unwrap_or_default();
        self.write_pipeline(name, Some(intent), &stages).await?;
        Ok(self.keep_turn_during(plugins.await_replacement(name)).await)
    }

    /// The stages go first. Even a paused task would begin a new changelog with its earlier settings.
    async fn delete_stages(
        &mut self,
        name: &PipelineName,
        intent: &StoredPipeline,
        own_topics: &[TopicName],
    ) -> Result<(), Error> {
        let stages = self.plugins.pipeline(name).map(|it| it.stages).unwrap_or_default();
        let deletions: Vec<ProcessorChange> = stages.into_iter().map(|it| (it.name, None)).collect();
        if !deletions.is_empty() {
            self.note_changes(&deletions, false).await?;
            self.write_pipeline(name, Some(intent), &deletions).await?;
        }
        for topic in own_topics {
            topics::delete(self, topic).await?;
        }
        Ok(())
    }

    async fn store_stages(&mut self, change: &Change, is_fresh: bool) -> Result<(), Error> {
        // The ids come from the controller, because a broker that is behind may still show the topics of the last run.
        let mut ids = BTreeMap::new();
        for topic in &change.plan.create_topics {
            self.confirm_turn().await?;
            if is_fresh && change.record.topics.contains(&topic.name) && !change.keeps_dead_letters_in(&topic.name) {
                ids.insert(&topic.name, topics::create_anew(self, topic).await?);
            } else {
                topics::create(self, topic).await?;
            }
        }
        let (mut stages, mut noted) = (Vec::new(), Vec::new());
        for (name, deployment) in &change.stages {
            let (mut stored, mut as_noted) = (deployment.clone(), deployment.clone());
            if is_fresh {
                as_noted.from = change.start_of(deployment);
                stored.first_offsets = first_offsets(self, deployment).await?;
                stored.changelog_id = ids.get(&name.changelog_topic()).map(ToString::to_string);
            }
            noted.push((name.clone(), Some(as_noted)));
            stages.push((name.clone(), Some(stored)));
        }
        self.note_changes(&noted, is_fresh).await?;
        self.write_pipeline(&change.plan.name, Some(&change.record), &stages)
            .await
    }
}

fn check_finished(pipeline: &DeployedPipeline) -> Result<(), Error> {
    let Some(intent) = pipeline.record.unfinished else {
        return Ok(());
    };
    let name = &pipeline.name;
    let fault = intent.fault(name);
    let detail = format!("pipeline {name} {}. {} {}", fault.condition, fault.detail, fault.remedy);
    Err(Error::new(Refusal::UnfinishedChange, detail))
}

fn changed_stages(pipeline: &DeployedPipeline, change: impl Fn(&mut Deployment)) -> Vec<ProcessorChange> {
    let changed = pipeline.stages.iter().map(|stage| {
        let mut deployment = Deployment::clone(&stage.deployment);
        change(&mut deployment);
        (stage.name.clone(), Some(deployment))
    });
    changed.collect()
}

fn still_runs(task: &ReportKey, outcome: &str) -> Error {
    let detail = format!(
        "after {} s, node {} may still run an earlier version of {} on partition {}; {outcome}",
        REPLACEMENT_WAIT_MAX.as_secs(),
        task.broker,
        task.name,
        task.partition
    );
    Error::new(Refusal::NotFollowed, detail)
}
