//! Applies the serdes and partitioners of the topics that a task reads and writes.
//!
//! Each step uses the bindings of its moment, as a request does. The task waits while a plugin cannot run. State and repartition
//! topics hold decoded records, so only the [form of their keys](typed_keys) depends on a binding.

use std::sync::Arc;

use client::{FetchLimits, ProduceRecord, Start};
use deployment::operation::Kind;
use deployment::{Deployment, ProcessorName, typed_keys};
use model::causes::describe;
use model::record_batch::Record;
use model::{Offset, TopicName};
use plugin::schemas::{Decoder, SCHEMA_HEADER};
use streams::{DeadLetter, DeadLetterSource};

use super::halt::Halt;
use super::rows::Step;
use super::run::Job;
use crate::changes::Shadow;
use crate::coders::records::{Draft, Serdes};
use crate::coders::{Bound, PluginUnavailable, Role};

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

    /// A pipeline without state follows the bindings at each start.
    pub(super) fn choose_key_form(&mut self) {
        self.stage.has_typed_keys = match &self.deployment.stage {
            Some(stage) if stage.feeds_state() => stage.stores_typed_keys,
            Some(_) => self.needs_typed_keys(),
            None => false,
        };
    }

    pub(super) fn writes_through_plugins(&self, topic: &TopicName) -> bool {
        !self.serdes_of(topic).is_empty()
            || self.partitioner_of(topic).is_some()
            || (self.deployment.applies_plugins_of(topic) && self.writes_typed_keys())
    }

    /// A decoded step may end earlier.
    pub(super) async fn decode_by_serdes(
        &self,
        steps: Arc<Vec<Step>>,
        positions: &[Offset],
    ) -> Result<Arc<Vec<Step>>, Halt> {
        if !self.inputs.partitions.iter().any(|input| self.decodes(&input.topic)) {
            return Ok(steps);
        }

        let mut decoded = Vec::new();
        for step in steps.iter() {
            let input = step.batch.input();
            let serdes = self.serdes_of(self.deployment.input_at(input));
            let start = positions[input as usize];
            let is_typed = self.stage.has_typed_keys || (self.deployment.stage.is_none() && serdes.key.is_some());
            let batch = self
                .parts
                .coders
                .decode_batch(&serdes, &step.batch, start, is_typed)
                .await?;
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

        let is_typed = self.writes_typed_keys();
        if serdes.key.is_some() && !is_typed {
            self.check_keys_are_strings(topic, &records)?;
        }
        for record in &mut records {
            record.key = serdes.written_key(record.key.take(), is_typed);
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
        for (input, partition) in (0_u32..).zip(&self.inputs.partitions) {
            if letters.is_empty() || !self.decodes(&partition.topic) {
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

    fn decodes(&self, input: &TopicName) -> bool {
        !self.serdes_of(input).is_empty() || (self.stage.has_typed_keys && self.deployment.applies_plugins_of(input))
    }

    /// Outside a pipeline, keys stay as a key serde has decoded them. A rekey makes text.
    fn writes_typed_keys(&self) -> bool {
        if self.deployment.stage.is_some() {
            return self.stage.has_typed_keys;
        }
        !matches!(self.deployment.operation.kind(), Kind::Rekey) && self.serdes_of(&self.deployment.input).key.is_some()
    }

    fn needs_typed_keys(&self) -> bool {
        let deployed = self.pipeline().map(|pipeline| pipeline.stages).unwrap_or_default();
        let mut stages: Vec<&Deployment> = deployed.iter().map(|stage| &*stage.deployment).collect();
        // The stored pipeline may be newer than this task.
        stages.push(&self.deployment);

        typed_keys::are_needed(&stages, &|topic| {
            self.parts.coders.bound(topic, Role::KeySerde).is_some()
        })
    }

    /// A stage that began before a key serde was bound does not know whether its key `42` was a number.
    fn check_keys_are_strings(&self, topic: &TopicName, records: &[ProduceRecord]) -> Result<(), Halt> {
        let Some(stage) = &self.deployment.stage else {
            return Ok(());
        };
        let mut keys = records.iter().filter_map(|record| record.key.as_deref());
        if keys.all(|key| typed_keys::quoted(key).is_none()) || !self.needs_typed_keys() {
            return Ok(());
        }

        Err(Halt::Again(if stage.feeds_state() {
            format!(
                "the key serde of topic {topic} must know whether a key is a string or a number, and the state was built without \
                 that; replay pipeline {}, or remove the serde",
                stage.pipeline
            )
        } else {
            format!("the task starts again to give the key serde of topic {topic} the types of its keys")
        }))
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
