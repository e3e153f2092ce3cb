//! Halts a pipeline that takes keys for text, if they turn out to have a schema.
//!
//! A plan refuses that too. But a serializer registers its schema with its first record, which often comes after the pipeline.

use std::time::Duration;

use model::TopicName;
use pipeline::file::Pipeline;
use registry::Wanted;
use schemas::Part;
use schemas::store::{Code, Deleted, Which};

use super::halt::Halt;
use super::rows::Step;
use super::run::Job;
use crate::schema_use::may_name_schema;

/// Binary keys can look as if they named a schema. The registry is asked about them this often.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl Job {
    pub(super) async fn check_key_schemas(&mut self, steps: &[Step]) -> Result<(), Halt> {
        let now = client::clock::monotonic();
        let Some(stage) = &self.deployment.stage else {
            return Ok(());
        };
        if self.stage.key_uses.is_none() {
            let parsed = self
                .pipeline()
                .and_then(|it| Pipeline::parse(&stage.pipeline, it.record.text.as_bytes()).ok());
            self.stage.key_uses = parsed.map(|it| it.key_uses());
        }
        let uses = self.stage.key_uses.as_deref().unwrap_or_default();
        let is_due = |topic: &TopicName| {
            uses.iter().any(|it| it.topic == *topic) && self.stage.checks_keys_at.get(topic).is_none_or(|at| *at <= now)
        };
        let tables = self
            .stage
            .tables
            .iter()
            .filter(|it| is_due(&it.topic) && it.may_have_key_schemas());
        let mut topics = Vec::from_iter(tables.map(|it| it.topic.clone()));
        if !stage.is_repartitioned()
            && is_due(&self.deployment.input)
            && steps[0]
                .batch
                .rows()
                .any(|row| may_name_schema(row.key(), row.headers().map(|it| it.0)))
        {
            topics.push(self.deployment.input.clone());
        }
        for used in uses.iter().filter(|it| topics.contains(&it.topic)) {
            let subject = Part::Key.subject(used.topic.as_str());
            match self
                .parts
                .registry
                .load(&[Wanted::Version(subject.clone(), Which::Latest)])
                .await
            {
                Ok(store) if store.versions(&subject, Deleted::Hidden).is_ok() => {
                    return Err(Halt::Again(used.error(&subject).to_string()));
                }
                // A worker without a registry knows no schemas.
                Err(error) if error.code != Code::NotPermitted => return Err(Halt::Again(error.to_string())),
                _ => {}
            }
        }
        for topic in topics {
            self.stage.checks_keys_at.insert(topic, now.plus(CHECK_INTERVAL));
        }
        Ok(())
    }
}
