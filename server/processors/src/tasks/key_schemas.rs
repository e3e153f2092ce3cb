//! Halts a pipeline that takes keys for text, if they turn out to have a schema.
//!
//! A plan refuses that too. But a serializer registers its schema with its first record, which often comes after the pipeline.

use std::time::Duration;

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

        let input = &self.deployment.input;
        let mut uses = self.stage.key_uses.iter().flatten();
        let Some(used) = uses.find(|used| used.topic == *input) else {
            return Ok(());
        };
        let mut rows = steps[0].batch.rows();
        if now < self.stage.checks_keys_at
            || !rows.any(|row| may_name_schema(row.key(), row.headers().map(|(name, _)| name)))
        {
            return Ok(());
        }

        let subject = Part::Key.subject(input.as_str());
        let wanted = [Wanted::Version(subject.clone(), Which::Latest)];
        match self.parts.registry.load(&wanted).await {
            Ok(store) if store.versions(&subject, Deleted::Hidden).is_ok() => {
                return Err(Halt::Again(used.error(&subject).to_string()));
            }
            // A worker without a registry knows no schemas.
            Err(error) if error.code != Code::NotPermitted => return Err(Halt::Again(error.to_string())),
            _ => {}
        }

        self.stage.checks_keys_at = now.plus(CHECK_INTERVAL);
        Ok(())
    }
}
