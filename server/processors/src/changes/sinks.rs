//! Applies, pauses and deletes sinks, and lets them skip a record. Each change can be repeated after an interruption.

use std::sync::Arc;

use bytes::Bytes;
use client::CallContext;
use deployment::records::From;
use deployment::running::{TaskPhase, TaskStatus};
use deployment::{Deployment, ProcessorName};
use model::{Offset, PartitionIndex};
use pipeline::file::{FileError, Sink};

use super::deploying::check_transactions;
use super::pipelines::{PlanAction, SinkPlan};
use super::start::first_offsets;
use super::{Writer, topics};
use crate::dead_letters::dismiss_inherited;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

/// One sink as a request gives it.
pub struct SinkText {
    pub name: ProcessorName,
    pub bytes: Bytes,
    /// For a text without `start`. The pipelines of its file may have written records since that file was planned.
    pub start: Option<From>,
}

impl Plugins {
    /// Changes nothing.
    pub async fn plan_sink(self: &Arc<Self>, caller: &CallContext, text: SinkText) -> Result<SinkPlan, Error> {
        let sink = self.parse_sink(text).await?;
        Ok(self.plan_sink_change(caller, &sink).await?.plan)
    }

    /// An existing sink keeps its position, and a paused one stays paused.
    pub async fn apply_sink(self: &Arc<Self>, caller: CallContext, text: SinkText) -> Result<SinkPlan, Error> {
        let sink = self.parse_sink(text).await?;
        let plugins = self.clone();

        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let change = writer
                .keep_turn_during(plugins.plan_sink_change(&caller, &sink))
                .await?;
            writer.store_sink(&change.plan, change.deployment).await?;
            Ok(change.plan)
        })
        .await
    }

    /// Resuming begins a new version, so that stopped tasks go on and dead letters can be redriven once more.
    pub async fn set_sink_paused(&self, name: &ProcessorName, paused: bool) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        let mut next = Deployment::clone(&self.find_sink(name)?.deployment);
        if paused && next.paused {
            return Ok(());
        }

        next.paused = paused;
        next.version = next.version.saturating_add(u64::from(!paused));
        writer.write_processor(name, Some(&next)).await
    }

    /// Gives up on the first unfinished record of a partition, or on its deleted records. Without a partition, only one may be held up.
    pub async fn skip_in_sink(
        &self,
        name: &ProcessorName,
        partition: Option<PartitionIndex>,
        offset: Option<Offset>,
    ) -> Result<(PartitionIndex, Offset), Error> {
        let mut writer = Writer::begin(self).await?;
        let deployed = self.find_sink(name)?;
        let mut next = Deployment::clone(&deployed.deployment);
        let status = self.sink_statuses(vec![deployed]).await.remove(0);

        let is_meant = |task: &&TaskStatus| match partition {
            Some(partition) => task.partition == partition && task.position < task.end_offset,
            None => is_held_up(task),
        };
        let meant = status
            .tasks
            .iter()
            .filter(is_meant)
            .filter_map(|task| Some((task.partition, task.position?)));
        let refused = |problem: String| Error::new(Refusal::NothingToSkip, format!("sink {name} {problem}"));
        let (partition, first) = match Vec::from_iter(meant)[..] {
            [] => return Err(refused("has no record that holds it up".to_owned())),
            [only] => only,
            _ => return Err(refused("is held up in several partitions; name one".to_owned())),
        };
        if offset.is_some_and(|offset| offset != first) {
            return Err(refused(format!("is at offset {first} of partition {partition}")));
        }

        if let Some(sink) = &mut next.sink {
            sink.skipped.insert(partition.get(), first.get());
        }
        writer.write_processor(name, Some(&next)).await?;
        Ok((partition, first))
    }

    /// Deletes its position too. Its dead letters stay, because they may be the only sign of what was not delivered.
    pub async fn delete_sink(self: &Arc<Self>, name: ProcessorName) -> Result<(), Error> {
        let plugins = self.clone();
        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            plugins.find_sink(&name)?;
            topics::check_deletion_enabled(&plugins).await?;

            writer.change_processor(&name, None, false).await?;
            topics::delete(&mut writer, &name.changelog_topic()).await
        })
        .await
    }

    async fn parse_sink(&self, text: SinkText) -> Result<Sink, Error> {
        let is_new = self.find_sink(&text.name).is_err();
        let mut sink = self
            .parse_in_turn(move || Sink::parse(text.name.as_str(), &text.bytes))
            .await?;
        sink.start = sink.start.or(text.start.filter(|_| is_new));
        Ok(sink)
    }

    /// One text is parsed at a time, because a large one takes much memory.
    pub(super) async fn parse_in_turn<T: Send + 'static>(
        &self,
        parse: impl FnOnce() -> Result<T, Vec<FileError>> + Send + 'static,
    ) -> Result<T, Error> {
        let turn = self.parsing.clone().lock_owned().await;
        let parsing = blocking(move || {
            let _turn = turn;
            parse()
        });
        parsing.await?.map_err(Error::InvalidPipeline)
    }
}

impl Writer<'_> {
    async fn store_sink(&mut self, plan: &SinkPlan, mut deployment: Deployment) -> Result<(), Error> {
        let plugins = self.plugins;
        let name = &plan.name;
        let changelog = name.changelog_topic();
        let is_new = plan.action == PlanAction::Create;
        if plan.action == PlanAction::None {
            return Ok(());
        }

        if is_new {
            check_transactions(plugins, name).await?;
            topics::delete(self, &changelog).await?;
            // With any other start it may never read their originals, so only a redrive delivers them.
            if deployment.from == From::Earliest {
                dismiss_inherited(plugins, &plugins.context, self, name).await?;
            }
            deployment.first_offsets = first_offsets(self, &deployment).await?;
        }

        for topic in &plan.create_topics {
            self.confirm_turn().await?;
            if topic.name == changelog {
                deployment.changelog_id = Some(topics::create_anew(self, topic).await?.to_string());
            } else {
                topics::create(self, topic).await?;
            }
        }
        self.change_processor(name, Some(&deployment), is_new).await
    }
}

fn is_held_up(task: &TaskStatus) -> bool {
    let is_failing = task.sink.as_ref().is_some_and(|sink| sink.failing > 0);
    task.position < task.end_offset && (is_failing || matches!(task.phase, TaskPhase::Stopped { .. }))
}
