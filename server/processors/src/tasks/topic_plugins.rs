//! Applies the serdes and partitioners of the topics that a task reads and writes.
//!
//! Each step uses the bindings of its moment, as a request does. The task waits while a plugin cannot run. State and repartition
//! topics hold decoded records, so they do not depend on a binding.

use std::sync::Arc;

use client::{FetchLimits, ProduceRecord, Start};
use model::causes::describe;
use model::record_batch::Record;
use model::{Offset, TopicName};
use pipeline::run::KeySerdeCheck;
use plugin::ProcessorName;
use plugin::schemas::{Decoder, SCHEMA_HEADER};
use streams::{DeadLetter, DeadLetterSource};

use super::rows::Step;
use super::run::{Halt, Job};
use super::stage::writers;
use crate::changes::Shadow;
use crate::coders::records::{Draft, Serdes};
use crate::coders::{Bound, PluginUnavailable, Role};

/// More than a pipeline has. It ends the search if stored stages form a cycle.
const UPSTREAM_STAGES_MAX: usize = 1024;

impl From<PluginUnavailable> for Halt {
    fn from(error: PluginUnavailable) -> Self {
        Halt::Again(error.to_string())
    }
}

impl Job {
    pub(super) fn serdes_of(&self, topic: &TopicName) -> Serdes {
        if self.deployment.applies_plugins_of(topic) {
            self.parts.coders.serdes(&self.model_of(topic))
        } else {
            Serdes::default()
        }
    }

    /// Keys pass through repartition topics as they were decoded, so the input of the first stage counts.
    pub(super) fn key_serde_check(&self) -> Option<KeySerdeCheck> {
        if self.deployment.topic_plugins != Some(true) {
            return None;
        }

        let deployments = self.parts.deployments.clone();
        let coders = self.parts.coders.clone();
        let own = self.deployment.clone();
        Some(Arc::new(move || {
            let stages = std::iter::successors(Some(own.clone()), |stage| {
                let writer = writers(stage).first()?;
                Some(deployments.processor(&writer.processor)?.deployed.deployment)
            });
            let first = stages.take(UPSTREAM_STAGES_MAX).last();
            first.is_some_and(|stage| coders.bound(&stage.input, Role::KeySerde).is_some())
        }))
    }

    pub(super) fn writes_through_plugins(&self, topic: &TopicName) -> bool {
        !self.serdes_of(topic).is_empty() || self.partitioner_of(topic).is_some()
    }

    /// A decoded step may end earlier.
    pub(super) async fn decode_by_serdes(
        &self,
        steps: Arc<Vec<Step>>,
        positions: &[Offset],
    ) -> Result<Arc<Vec<Step>>, Halt> {
        if self.inputs.iter().all(|input| self.serdes_of(&input.topic).is_empty()) {
            return Ok(steps);
        }

        let mut decoded = Vec::new();
        for step in steps.iter() {
            let input = step.batch.input();
            let serdes = self.serdes_of(self.deployment.input_at(input));
            let start = positions[input as usize];
            let batch = self.parts.coders.decode_batch(&serdes, &step.batch, start).await?;
            decoded.push(step.with_batch(batch));
        }
        Ok(Arc::new(decoded))
    }

    /// Returns a draft for each record. With `has_schema`, the values are encoded already and bypass the serde, as over HTTP.
    pub(super) async fn apply_plugins(
        &self,
        topic: &TopicName,
        mut records: Vec<ProduceRecord>,
        has_schema: bool,
    ) -> Result<Vec<Draft>, Halt> {
        let mut serdes = self.serdes_of(topic);
        if has_schema {
            serdes.value = None;
        }
        if serdes.value.is_some() {
            let schemas = self.schemas_of(&self.deployment.input);
            records = self.on_pool(move || without_schemas(records, &schemas)).await?;
        }

        let parts = &self.parts;
        let mut drafts: Vec<Draft> = records.into_iter().map(Draft::new).collect();
        parts.coders.encode_drafts(&serdes, &mut drafts).await?;

        if let Some(bound) = self.partitioner_of(topic) {
            let described = parts.client.topic(&parts.context, topic).await;
            let described = described.map_err(|error| Halt::Again(describe(&error)))?;
            parts.coders.place_drafts(&bound, &described, &mut drafts).await?;
        }
        Ok(drafts)
    }

    /// Gives dead letters the bytes that their input has, because a redrive writes them there again. It reads them once more: a
    /// join can reject a record long after its step, and encoding need not give the same bytes.
    pub(super) async fn restore_stored(&self, letters: &mut [DeadLetter]) -> Result<(), Halt> {
        let limits = FetchLimits::default();
        for (input, partition) in (0_u32..).zip(&self.inputs) {
            if letters.is_empty() || self.serdes_of(&partition.topic).is_empty() {
                continue;
            }

            let mut records: Vec<Record> = Vec::new();
            for letter in letters.iter_mut() {
                let offset = match letter.source {
                    DeadLetterSource::Row(offset) if letter.input == input => offset,
                    _ => continue,
                };

                if record_at(&records, offset).is_none() {
                    let fetching = self
                        .parts
                        .client
                        .fetch(&self.owner, partition, Start::Offset(offset), &limits);
                    records = match fetching.await {
                        Ok(fetched) => fetched.records,
                        Err(client::Error::OutOfRange { .. }) => Vec::new(),
                        Err(error) => return Err(Halt::Again(describe(&error))),
                    };
                }

                if let Some(record) = record_at(&records, offset) {
                    // A record shares its memory with a whole fetch.
                    letter.key = record.key.as_deref().map(bytes::Bytes::copy_from_slice);
                    letter.value = record.value.as_deref().map(bytes::Bytes::copy_from_slice);
                } else {
                    // The input has deleted it. A redrive skips results, so the decoded form does not get there.
                    letter.source = DeadLetterSource::Result(Some(offset));
                }
            }
        }
        Ok(())
    }

    fn partitioner_of(&self, topic: &TopicName) -> Option<Bound> {
        if !self.deployment.applies_plugins_of(topic) {
            return None;
        }
        self.parts.coders.bound(&self.model_of(topic), Role::Partitioner)
    }

    /// The topic whose plugins count. A shadow writes with those of its processor's outputs, so that the results can be compared.
    fn model_of(&self, topic: &TopicName) -> TopicName {
        let of_primary = Shadow::primary_of(&self.name, &self.deployment).and_then(|name| {
            let primary = self.parts.deployments.processor(&ProcessorName::new(name).ok()?)?;
            let index = self.deployment.outputs().position(|output| output == topic)?;
            primary.deployed.deployment.outputs().nth(index).cloned()
        });
        of_primary.unwrap_or_else(|| topic.clone())
    }
}

fn record_at(records: &[Record], offset: Offset) -> Option<&Record> {
    records.get(records.binary_search_by_key(&offset, |record| record.offset).ok()?)
}

/// A forwarded value is still in the encoding of its schema, and a serde takes JSON.
fn without_schemas(mut records: Vec<ProduceRecord>, schemas: &dyn Decoder) -> Vec<ProduceRecord> {
    let mut decode = schemas.begin(None);
    for record in &mut records {
        let Some(value) = record.value.as_deref() else { continue };
        let header = record.headers.iter().rfind(|header| header.key == SCHEMA_HEADER);

        let mut json = Vec::new();
        if decode(value, header.and_then(|header| header.value.as_deref()), &mut json) == Some(Ok(())) {
            record.value = Some(json.into());
            record.headers.retain(|header| header.key != SCHEMA_HEADER);
        }
    }
    records
}
