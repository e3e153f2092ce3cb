//! Applies and deletes sources. Each change can be repeated after an interruption.

use std::sync::Arc;

use bytes::Bytes;
use client::CallContext;
use deployment::ProcessorName;
use pipeline::file::Source;

use super::pipelines::{PlanAction, SourcePlan};
use super::{Writer, topics};
use crate::error::Error;
use crate::plugins::Plugins;

impl Plugins {
    /// Changes nothing.
    pub async fn plan_source(
        self: &Arc<Self>,
        caller: &CallContext,
        name: ProcessorName,
        text: Bytes,
    ) -> Result<SourcePlan, Error> {
        let source = self.parse_source(name, text).await?;
        self.plan_source_change(caller, &source).await
    }

    pub async fn apply_source(
        self: &Arc<Self>,
        caller: CallContext,
        name: ProcessorName,
        text: Bytes,
    ) -> Result<SourcePlan, Error> {
        let source = self.parse_source(name, text).await?;
        let plugins = self.clone();

        self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let plan = writer
                .keep_turn_during(plugins.plan_source_change(&caller, &source))
                .await?;
            for topic in &plan.create_topics {
                writer.confirm_turn().await?;
                topics::create(&writer, topic).await?;
            }

            if plan.action != PlanAction::None {
                writer.write_source(&plan.name, Some(&plan.source)).await?;
            }
            Ok(plan)
        })
        .await
    }

    /// Its topic and its dead letters stay.
    pub async fn delete_source(&self, name: &ProcessorName) -> Result<(), Error> {
        let mut writer = Writer::begin(self).await?;
        self.find_source(name)?;
        writer.write_source(name, None).await
    }

    async fn parse_source(&self, name: ProcessorName, text: Bytes) -> Result<Source, Error> {
        self.parse_in_turn(move || Source::parse(name.as_str(), &text)).await
    }
}
