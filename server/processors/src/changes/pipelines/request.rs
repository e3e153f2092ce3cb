//! Plans and carries out a request to apply or to replay a pipeline.

use std::sync::Arc;

use client::CallContext;

use super::PipelineText;
use super::candidate::{Candidate, Prepared};
use super::plan::{Change, Plan, Planner};
use crate::changes::{DetachedSlot, Writer};
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::scripts::Scripts;

pub(super) struct Request {
    pub(super) plugins: Arc<Plugins>,
    pub(super) caller: CallContext,
    pub(super) text: PipelineText,
    pub(super) replay: Replay,
}

/// When the state is discarded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Replay {
    Never,
    IfNeeded,
    Always,
}

impl Request {
    pub(super) async fn carry_out(
        &self,
        mut writer: Writer<'_>,
        prepared: Prepared,
        slot: DetachedSlot,
    ) -> Result<Plan, Error> {
        let earlier = self.plugins.pipeline(&self.text.name).map(|pipeline| pipeline.record);
        let (change, scripts) = self.plan(&mut writer, prepared).await?;

        if let Some((rows, earlier)) = change.earlier_rows.as_ref().zip(earlier.clone()) {
            drop((writer, slot));
            return Box::pin(self.replay_table(rows, earlier)).await;
        }

        writer.begin_change(&change, &scripts).await?;
        writer.finish_change(&change, earlier.as_deref()).await?;
        Ok(change.plan)
    }

    /// A plan holds only within the turn in which it was made.
    pub(super) async fn plan_again(&self, writer: &mut Writer<'_>) -> Result<(Change, Arc<Scripts>), Error> {
        let parsing = Prepared::parse(&self.plugins, self.text.clone());
        let prepared = writer.keep_turn_during(parsing).await?;
        self.plan(writer, prepared).await
    }

    async fn plan(&self, writer: &mut Writer<'_>, prepared: Prepared) -> Result<(Change, Arc<Scripts>), Error> {
        let Request { plugins, caller, .. } = self;
        let compiling = Candidate::compile(plugins, caller, prepared);
        let candidate = writer.keep_turn_during(compiling).await?;
        let scripts = candidate.scripts.clone();

        let mut planner = Planner::new(plugins, caller);
        let planning = planner.plan(candidate, self.replay == Replay::Always);
        let change = writer.keep_turn_during(planning).await?;
        if change.plan.needs_replay && self.replay == Replay::Never {
            let Plan { name, loses_state, .. } = &change.plan;
            let reasons = loses_state.join("; ");
            let detail =
                format!("pipeline {name} cannot keep its state: {reasons}; apply it with a replay to discard it");
            return Err(Error::new(Refusal::NeedsReplay, detail));
        }
        Ok((change, scripts))
    }
}
