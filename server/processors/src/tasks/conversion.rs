//! Decodes the rows of a step before a task gets them, and encodes its results. The task waits while the registry cannot be read.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Offset, TopicName};
use pipeline::run::decodes_keys;
use plugin::schemas::InputFormat;
use schemas::{ChangedNames, Part};
use streams::ResultRow;

use super::halt::Halt;
use super::refused_rows;
use super::rows::Step;
use super::run::Job;
use crate::schema_use::{Encoder, ReaderSchema, TopicSchemas};

impl Job {
    pub(super) fn schemas_of(&self, topic: &TopicName) -> TopicSchemas {
        let mut schemas = TopicSchemas::new(
            &self.parts.registry,
            &self.parts.client,
            &self.owner,
            &self.origin_of(topic),
        );
        schemas.requires_schema = self.deployment.input_format == InputFormat::Schema;
        schemas.readers.clone_from(&self.stage.reader_schemas);
        if self.deployment.stage.as_ref().is_some_and(|stage| stage.delays()) {
            schemas.missed = Some(self.stage.missed_schemas.clone());
        }
        schemas
    }

    /// `dedupe` and `delay` pass stored values through a repartition topic. Their ids belong to the context of the pipeline's input.
    fn origin_of(&self, topic: &TopicName) -> TopicName {
        let stage = self
            .deployment
            .stage
            .as_ref()
            .filter(|it| it.is_repartitioned() && *topic == self.deployment.input);
        let pipeline = stage.and_then(|_| self.pipeline());
        pipeline.map_or_else(|| topic.clone(), |it| it.record.from.clone())
    }

    /// Loads the schemas that the deployment has pinned.
    pub(super) async fn load_schemas(&mut self) -> Result<(), Halt> {
        if let Some(stage) = &self.deployment.stage {
            let readers = ReaderSchema::load_all(&self.parts.registry, &stage.reader_schemas).await;
            self.stage.reader_schemas = readers.map_err(Halt::Again)?;
            self.stage.decodes_keys = decodes_keys(stage);

            // The state has keys that no row may bring again. The first row that has one reports a registry that cannot be read.
            if self.stage.decodes_keys && stage.state.is_some() {
                let _ = self.schemas_of(&self.deployment.input).keys().load_subject().await;
            }
        }

        if let Some(pinned) = &self.deployment.output_schema {
            let encoder = Encoder::new(pinned, self.schemas_of(&self.deployment.input), self.input_subjects()).await;
            self.outputs.encoder = Some(Arc::new(encoder.map_err(Halt::Again)?));
        }
        Ok(())
    }

    fn input_subjects(&self) -> Vec<String> {
        let stages = self.pipeline().map(|pipeline| pipeline.stages).unwrap_or_default();
        let mut subjects = BTreeSet::new();
        for deployment in stages.iter().map(|stage| &stage.deployment).chain([&self.deployment]) {
            let inputs = deployment
                .inputs()
                .filter(|topic| !deployment.repartitions_through(topic));
            let topics = inputs.chain(deployment.lookup_topics());
            subjects.extend(topics.map(|topic| Part::Value.subject(topic.as_str())));
        }
        subjects.into_iter().collect()
    }

    /// Waits until the registry has the schemas of the keys, if a step decodes them.
    pub(super) async fn learn_key_schemas(&mut self, steps: &[Step]) -> Result<(), Halt> {
        if !self.stage.decodes_keys {
            return Ok(());
        }

        let keys = Vec::from_iter(steps[0].batch.rows().map(|row| {
            let header = row.headers().filter(|(name, _)| *name == Part::Key.header()).last();
            (row.key(), header.and_then(|(_, value)| value))
        }));
        let schemas = self.schemas_of(&self.deployment.input).keys();
        let learned = schemas
            .learn_keys(keys.into_iter(), &mut self.stage.asks_for_keys_at)
            .await;
        learned.map(drop).map_err(Halt::Again)
    }

    /// A decoded step may end earlier. The steps of a pipeline decode by themselves, and only need the schemas to be there.
    pub(super) async fn decode(&self, steps: Arc<Vec<Step>>, positions: &[Offset]) -> Result<Arc<Vec<Step>>, Halt> {
        let steps = self.decode_by_serdes(steps, positions).await?;
        let decodes = self.deployment.input_format == InputFormat::Schema;
        if !decodes && self.deployment.stage.is_none() && self.outputs.encoder.is_none() {
            return Ok(steps);
        }
        let mut inputs: Vec<(TopicSchemas, Offset)> = Vec::new();
        for Step { batch, .. } in steps.iter() {
            let schemas = self.schemas_of(self.deployment.input_at(batch.input()));
            let values = (0..batch.len()).map(|index| (batch.row(index).value(), batch.row(index).schema_header()));
            schemas.learn(values).await.map_err(Halt::Again)?;
            inputs.push((schemas, positions[batch.input() as usize]));
        }
        if !decodes {
            return Ok(steps);
        }
        let decode = move || {
            steps
                .iter()
                .zip(&inputs)
                .map(|(step, (schemas, start))| step.decoded(*start, schemas))
                .collect()
        };
        self.on_pool(decode).await.map(Arc::new)
    }

    /// Returns the results to write, and those that do not fit the schema, each with the reason.
    pub(super) async fn encode(
        &self,
        results: Vec<ResultRow>,
    ) -> Result<(Vec<ResultRow>, Vec<(ResultRow, String)>), Halt> {
        let Some(encoder) = self.outputs.encoder.clone().filter(|_| !results.is_empty()) else {
            return Ok((results, Vec::new()));
        };
        encoder.check().map_err(Halt::Again)?;

        let unencoded = Vec::from_iter(results.into_iter().map(|result| (result, None)));
        let first = encoder.clone();
        let mut outcomes = self.on_pool(move || encode_all(&first, unencoded, None)).await?;

        // A new field of an input is the rare case, so only a refusal makes the task look for one.
        if outcomes.iter().any(|(_, refusal)| refusal.is_some()) {
            let changed = encoder.changed_names().await.map_err(Halt::Again)?;
            if !changed.is_empty() {
                outcomes = self
                    .on_pool(move || encode_all(&encoder, outcomes, Some(&changed)))
                    .await?;
            }
        }

        let is_table = self.deployment.writes_table();
        let mut written = Vec::with_capacity(outcomes.len());
        let mut refused = Vec::new();
        for (result, refusal) in outcomes {
            match refusal {
                Some(reason) => {
                    written.extend(refused_rows::deletion(&result).filter(|_| is_table));
                    refused.push((result, reason));
                }
                None => written.push(result),
            }
        }
        Ok((written, refused))
    }
}

/// Each result with the reason why it does not fit the schema.
type Outcomes = Vec<(ResultRow, Option<String>)>;

/// With `changed`, it only tries the refused results again.
fn encode_all(encoder: &Encoder, mut outcomes: Outcomes, changed: Option<&ChangedNames>) -> Outcomes {
    let mut encode = encoder.begin(changed);
    for (result, refusal) in &mut outcomes {
        if result.output == 0 && (changed.is_none() || refusal.is_some()) {
            *refusal = encode(&mut result.value, &mut result.headers).err();
        }
    }
    outcomes
}
