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
//! intent and starts over. Step 2 can take minutes, so [other changes go on](table_replay) meanwhile.

mod candidate;
mod closing;
mod earlier_rows;
mod file_plan;
mod inherited_orders;
mod plan;
mod plugin_plan;
mod request;
mod schema_plan;
mod sink_plan;
mod sink_target;
mod source_plan;
mod table_replay;
mod task_ends;
mod topic_plan;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client::CallContext;
use deployment::pipeline::{DeployedPipeline, Intent, PipelineName, StoredPipeline};
use deployment::records::From;
use deployment::report::ReportKey;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use model::causes::describe;
use plugin::Digest;
use tracing::warn;

use self::candidate::{Candidate, Prepared};
use self::plan::{Change, Planner};
use self::request::{Replay, Request};
use self::task_ends::{not_paused, still_runs};
use super::deploying::check_transactions;
use super::start::{await_start, first_offsets};
use super::{ProcessorChange, Writer, topics};
use crate::dead_letters::dismiss_inherited;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::scripts::{NewScript, Scripts};

pub use self::file_plan::{FilePlan, PipelineFile, TopicChange};
pub use self::plan::{Plan, PlanAction};
pub use self::sink_plan::SinkPlan;
pub(crate) use self::table_replay::TABLE_REPLAYS_MAX;
pub use source_plan::SourcePlan;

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
        Planner::new(self, caller).preview(candidate).await
    }

    /// Returns once no task runs an earlier version. The state is discarded only if it cannot be kept, and `may_replay` is set.
    pub async fn apply_pipeline(
        self: &Arc<Self>,
        caller: CallContext,
        text: PipelineText,
        may_replay: bool,
    ) -> Result<Plan, Error> {
        let name = text.name.clone();
        let prepared = Prepared::parse(self, text.clone()).await?;
        let prepared = prepared.with_scripts(self, &caller).await?;
        let request = Request {
            plugins: self.clone(),
            caller,
            text,
            replay: if may_replay { Replay::IfNeeded } else { Replay::Never },
        };

        let applying = self.detach_with(|slot| async move {
            let writer = Writer::begin(&request.plugins).await?;
            request.carry_out(writer, prepared, slot).await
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
        self.detach_with(|slot| async move {
            let mut writer = Writer::begin(&plugins).await?;
            let record = plugins.find_pipeline(&name)?.record;
            let text = PipelineText {
                name,
                bytes: Bytes::from(record.text.clone()),
                is_json: record.is_json,
                modules: BTreeMap::new(),
                script_lines: Vec::new(),
            };
            let prepared = writer.keep_turn_during(Prepared::parse(&plugins, text.clone())).await?;
            let request = Request {
                plugins: plugins.clone(),
                caller,
                text,
                replay: Replay::Always,
            };
            request.carry_out(writer, prepared, slot).await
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
                at_work_until_ms: None,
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

    /// A pause returns once the tasks have finished their steps, and committed.
    pub async fn set_pipeline_paused(&self, name: &PipelineName, paused: bool) -> Result<(), Error> {
        self.store_pause(name, paused).await?;

        if paused && let Some(task) = self.await_pause(name).await {
            return Err(not_paused(&task));
        }
        Ok(())
    }

    async fn store_pause(&self, name: &PipelineName, paused: bool) -> Result<(), Error> {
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

    /// Refuses a processor that is part of a pipeline, or would get in the way of one, of a sink or of a source.
    pub(super) fn check_outside_pipelines(&self, name: &ProcessorName, next: Option<&Deployment>) -> Result<(), Error> {
        if self.find_sink(name).is_ok() {
            let detail =
                format!("the name {name} belongs to a sink; change it with `millstream apply` or `millstream sink`");
            return Err(Error::new(Refusal::NameInUse, detail));
        }
        if self.find_source(name).is_ok() {
            return Err(Error::new(
                Refusal::NameInUse,
                format!("the name {name} belongs to a source"),
            ));
        }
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
}

impl Writer<'_> {
    /// Stores the scripts, and then either the whole change or its intent.
    async fn begin_change(&mut self, change: &Change, scripts: &Scripts) -> Result<(), Error> {
        let name = &change.plan.name;
        let missing = self.missing_scripts(scripts);

        let stored = self.store_change(change, &missing).await;
        if stored.is_err()
            && let Err(cause) = self.take_back_scripts(name, &missing).await
        {
            warn!(pipeline = %name, error = describe(&cause), "cannot delete the scripts of a failed change");
        }
        stored
    }

    /// `earlier` is the pipeline's record from before the change began.
    async fn finish_change(&mut self, change: &Change, earlier: Option<&StoredPipeline>) -> Result<(), Error> {
        if matches!(change.plan.action, PlanAction::Create | PlanAction::Replay) {
            let topics = earlier.map(|record| record.topics.clone());
            self.start_over(change, topics.unwrap_or_default()).await?;
        }
        if let Some(earlier) = earlier {
            self.delete_unused_scripts(earlier).await;
        }
        Ok(())
    }

    async fn store_change(&mut self, change: &Change, scripts: &[NewScript]) -> Result<(), Error> {
        self.store_scripts(scripts).await?;

        match change.plan.action {
            PlanAction::None => Ok(()),
            PlanAction::Update => self.store_stages(change, None).await,
            PlanAction::Create => self.store_intent(change, Intent::Create).await,
            PlanAction::Replay => self.store_intent(change, Intent::Replay).await,
        }
    }

    async fn store_intent(&mut self, change: &Change, intent: Intent) -> Result<(), Error> {
        let (plugins, name) = (self.plugins, &change.plan.name);
        // Whatever the guarantee, this is a first use of transactions. The cluster then refuses brokers of earlier releases.
        if let Some((first, _)) = change.stages.first() {
            check_transactions(plugins, first).await?;
        }
        let mut record = change.record.clone();
        record.unfinished = Some(intent);
        record.at_work_until_ms = change.earlier_rows.is_some().then(table_replay::at_work_until_ms);

        if let Some(earlier) = plugins.pipeline(name) {
            if intent == Intent::Replay {
                let reading = inherited_orders::of_replay(plugins, &earlier, &change.record);
                record.inherited_orders = self.keep_turn_during(reading).await;
            }

            // If this change fails, the next one must find the earlier topics and scripts to delete them.
            record.topics.extend_from_slice(&earlier.record.topics);
            record.former_lookups.clone_from(&earlier.record.former_lookups);
            let mut modules = earlier.record.modules.clone();
            modules.append(&mut record.modules);
            record.modules = modules;
        }
        record.topics.sort();
        record.topics.dedup();

        // Nothing but its end keeps an earlier task from writing to a new repartition topic.
        if let Some(task) = self.stop_stages(name, &record).await? {
            return Err(still_runs(&task, "the pipeline is stopped; repeat the request"));
        }
        Ok(())
    }

    async fn start_over(&mut self, change: &Change, mut earlier_topics: Vec<TopicName>) -> Result<(), Error> {
        let plugins = self.plugins;
        let name = &change.plan.name;
        let intent = plugins.find_pipeline(name)?.record;

        earlier_topics.retain(|topic| !change.keeps_dead_letters_in(topic));
        self.delete_stages(name, &intent, &earlier_topics).await?;
        for (stage, deployment) in &change.stages {
            if change.start_of(deployment) != From::Latest {
                dismiss_inherited(plugins, &plugins.context, self, stage).await?;
            }
        }
        self.store_stages(change, Some(&intent)).await?;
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

    /// With the `intent` of a creation or a replay, the stages start without state.
    async fn store_stages(&mut self, change: &Change, intent: Option<&StoredPipeline>) -> Result<(), Error> {
        let is_fresh = intent.is_some();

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

        let mut record = change.record.clone();
        if let Some(intent) = intent {
            record.inherited_orders.clone_from(&intent.inherited_orders);
        }
        self.write_pipeline(&change.plan.name, Some(&record), &stages).await
    }
}

fn check_finished(pipeline: &DeployedPipeline) -> Result<(), Error> {
    let name = &pipeline.name;
    let Some(fault) = pipeline.record.unfinished_change(name, client::clock::now()) else {
        return Ok(());
    };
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
