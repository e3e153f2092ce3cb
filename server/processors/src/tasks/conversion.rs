//! Decodes the rows of a step before a task gets them, and encodes its results. The task waits while the registry cannot be read.

use std::sync::Arc;

use model::{Offset, TopicName};
use plugin::schemas::InputFormat;
use streams::ResultRow;

use super::halt::Halt;
use super::rows::Step;
use super::run::Job;
use crate::schema_use::{Encoder, TopicSchemas};

impl Job {
    pub(super) fn schemas_of(&self, topic: &TopicName) -> TopicSchemas {
        let mut schemas = TopicSchemas::new(
            &self.parts.registry,
            &self.parts.client,
            &self.owner,
            &self.origin_of(topic),
        );
        schemas.requires_schema = self.deployment.input_format == InputFormat::Schema;
        schemas
    }

    /// `dedupe` passes stored values through a repartition topic. Their ids belong to the context of the pipeline's input.
    fn origin_of(&self, topic: &TopicName) -> TopicName {
        let stage = self
            .deployment
            .stage
            .as_ref()
            .filter(|it| it.is_repartitioned() && *topic == self.deployment.input);
        let pipeline = stage.and_then(|_| self.pipeline());
        pipeline.map_or_else(|| topic.clone(), |it| it.record.from.clone())
    }

    pub(super) async fn load_encoder(&mut self) -> Result<(), Halt> {
        if let Some(pinned) = &self.deployment.output_schema {
            let encoder = Encoder::new(pinned, self.schemas_of(&self.deployment.input)).await;
            self.outputs.encoder = Some(Arc::new(encoder.map_err(Halt::Again)?));
        }
        Ok(())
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
        let encode_all = move || {
            let (mut encode, mut written, mut refused) =
                (encoder.begin(), Vec::with_capacity(results.len()), Vec::new());
            for mut result in results {
                match (result.output == 0).then(|| encode(&mut result.value, &mut result.headers)) {
                    Some(Err(reason)) => refused.push((result, reason)),
                    _ => written.push(result),
                }
            }
            (written, refused)
        };
        self.on_pool(encode_all).await
    }
}
