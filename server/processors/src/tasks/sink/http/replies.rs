//! Writes the results of `reply`: each record with the answer that it has got.

use std::sync::Arc;

use client::{ProduceRecord, Producer};
use connector::{Ending, Mapping};
use deployment::dead_letter::{REDRIVE_OFFSET, REDRIVE_TARGET};
use deployment::table::PIPELINE_HEADER;
use model::Timestamp;
use model::record_batch::Record;
use plugin::schemas::SCHEMA_HEADER;

use super::super::Subject;
use super::item::Item;
use crate::coders::Role;
use crate::coders::records::{Draft, Serdes};
use crate::tasks::commit::{cannot_send, cannot_write, is_caused_by_record};
use crate::tasks::halt::Halt;

/// They describe the input record, and would be untrue of its result.
const DROPPED_HEADERS: [&str; 4] = [SCHEMA_HEADER, REDRIVE_TARGET, REDRIVE_OFFSET, PIPELINE_HEADER];

/// The released records of a commit, by what must be written for them.
#[derive(Default)]
struct Writes {
    /// Each result comes from the record at its index in `sources`.
    results: Vec<Draft>,
    sources: Vec<Record>,
    rejected: Vec<(Record, String)>,
}

impl Subject {
    /// Returns the records that become dead letters, each with the reason.
    pub(super) async fn write_results(
        &self,
        producer: &Producer,
        records: Vec<(Item, Ending)>,
        mapping: &Arc<Mapping>,
    ) -> Result<Vec<(Record, String)>, Halt> {
        let output = &self.deployment.output;
        let serdes = self.parts.coders.serdes(output);
        let sorting = {
            let mapping = mapping.clone();
            let serdes = serdes.clone();
            move || Writes::of(records, &mapping, &serdes)
        };
        let Writes {
            mut results,
            sources,
            mut rejected,
        } = self.parts.on_pool(sorting).await?;
        if results.is_empty() {
            return Ok(rejected);
        }
        self.apply_plugins(&serdes, &mut results).await?;

        let mut accepted = Vec::new();
        let mut records = Vec::new();
        for (Draft { record, misfit }, source) in results.into_iter().zip(sources) {
            match misfit {
                Some(misfit) => rejected.push((source, misfit.to_string())),
                None => {
                    accepted.push(source);
                    records.push(record);
                }
            }
        }

        let outcomes = producer
            .send(output, records)
            .await
            .map_err(|error| cannot_send(output, &error))?;
        for (outcome, source) in outcomes.into_iter().zip(accepted) {
            match outcome {
                Ok(_) => {}
                Err(error) if is_caused_by_record(&error) => {
                    rejected.push((source, format!("topic {output} rejected the result: {error}")))
                }
                Err(error) => return Err(cannot_write(output, error.code, error)),
            }
        }
        Ok(rejected)
    }

    async fn apply_plugins(&self, serdes: &Serdes, results: &mut [Draft]) -> Result<(), Halt> {
        let coders = &self.parts.coders;
        let topic = self.topic(&self.deployment.output).await?;
        coders.encode_drafts(serdes, results).await?;
        if let Some(partitioner) = coders.bound(&topic.name, Role::Partitioner) {
            coders.place_drafts(&partitioner, &topic, results).await?;
        }

        // Results without a key keep their order only if they share a partition.
        for Draft { record, .. } in results.iter_mut().filter(|draft| draft.record.key.is_none()) {
            record.partition.get_or_insert(self.own_partition(&topic));
        }
        Ok(())
    }
}

impl Writes {
    fn of(records: Vec<(Item, Ending)>, mapping: &Mapping, serdes: &Serdes) -> Self {
        let mut writes = Writes::default();
        for (item, ending) in records {
            let value = item.message.as_ref().ok().and_then(|message| message.value.as_deref());
            let value = match ending {
                Ending::Delivered(reply) => {
                    let replied = value.map(|value| mapping.with_reply(value, reply.as_deref()));
                    replied.transpose().map_err(|error| error.to_string())
                }
                Ending::Rejected(reason) => Err(reason),
            };

            match value {
                Ok(value) => {
                    let mut headers = item.stored.headers.clone();
                    headers.retain(|header| DROPPED_HEADERS.iter().all(|name| header.key != *name));
                    writes.results.push(Draft::new(ProduceRecord {
                        partition: None,
                        timestamp: Timestamp::from_wire(item.stored.timestamp.millis()),
                        key: serdes.written_key(item.key, item.has_typed_key),
                        value: value.map(Into::into),
                        headers,
                    }));
                    writes.sources.push(item.stored);
                }
                Err(reason) => writes.rejected.push((item.stored, reason)),
            }
        }
        writes
    }
}
