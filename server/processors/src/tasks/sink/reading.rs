//! Fetches the committed records of a sink's input, and decodes them with the serdes and schemas of its topic.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{BatchProducers, FetchLimits, Fetched, Isolation, Start};
use connector::Readable;
use deployment::sink::Target;
use deployment::typed_keys::to_plain;
use model::record_batch::{Record, RecordHeader};
use model::{LeaderEpoch, Offset};
use plugin::schemas::{DECODED_BYTES_MAX, Decode, Decoder};
use schemas::Part;
use security::quotas::QuotaKind;
use tokio::time::sleep;

use super::super::halt::Halt;
use super::Subject;
use super::restore::again;
use crate::schema_use::TopicSchemas;

const FETCH_WAIT: Duration = Duration::from_secs(5);
/// What a fetch takes in memory for each of its records, beside the bytes.
const RECORD_OVERHEAD_BYTES: usize = 256;

/// Where to read, and how much.
#[derive(Clone, Copy)]
pub(super) struct Fetch {
    pub(super) position: Offset,
    /// The latest leader epoch before the position.
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) records_max: usize,
    pub(super) bytes_max: usize,
}

/// A record of the input. Its bytes are parts of its fetch, and hold on to all of that.
pub(super) struct Input {
    pub(super) stored: Record,
    pub(super) epoch: Option<LeaderEpoch>,
    /// After a key serde, it is [typed](deployment::typed_keys).
    pub(super) key: Option<Bytes>,
    pub(super) has_typed_key: bool,
    /// `Err` has the reason for its dead letter.
    pub(super) content: Result<Content, String>,
}

/// A key and a value after the serdes of their topic. A value with a schema is JSON.
pub(super) struct Content {
    pub(super) key: Option<Bytes>,
    /// Set if the key has a schema.
    pub(super) key_json: Option<Bytes>,
    pub(super) value: Option<Bytes>,
}

pub(super) enum Read<T> {
    Records {
        prepared: T,
        next: Offset,
        epoch: Option<LeaderEpoch>,
    },
    /// The records from the position up to this offset are deleted.
    Deleted(Offset),
}

/// A record with its key and its value after the topic's serdes.
struct Decoded {
    stored: Record,
    key: Option<Bytes>,
    value: Option<Bytes>,
    misfit: Option<String>,
}

/// Applies the schemas to one fetch.
struct Decoding {
    skipped_offset: Option<i64>,
    schemas: TopicSchemas,
    batches: BatchProducers,
    has_typed_keys: bool,
}

impl Input {
    pub(super) fn size_bytes(&self) -> usize {
        let decoded = self.content.as_ref().ok().and_then(|content| content.value.as_ref());
        RECORD_OVERHEAD_BYTES + self.stored.size_bytes().max(decoded.map_or(0, Bytes::len))
    }
}

impl Content {
    pub(super) fn readable(&self) -> Readable<'_> {
        Readable {
            key: self.key.as_deref(),
            key_json: self.key_json.as_deref(),
            value: self.value.as_deref(),
        }
    }
}

impl Subject {
    /// Waits a few seconds for records. `prepare` runs on the pool, unless there are none.
    pub(super) async fn read<T: Send + 'static>(
        self: Arc<Self>,
        fetch: Fetch,
        prepare: impl FnOnce(Vec<Input>) -> T + Send + 'static,
    ) -> Result<Read<T>, Halt> {
        match self.read_stored(fetch).await? {
            Read::Records { prepared, epoch, .. } => {
                let (prepared, next) = self.decode(prepared, prepare).await?;
                Ok(Read::Records { prepared, next, epoch })
            }
            Read::Deleted(log_start) => Ok(Read::Deleted(log_start)),
        }
    }

    /// The first half of [`Subject::read`].
    pub(super) async fn read_stored(&self, fetch: Fetch) -> Result<Read<Fetched>, Halt> {
        let position = fetch.position;
        let mut fetched = match self.fetch(fetch).await {
            Ok(fetched) => fetched,
            Err(client::Error::OutOfRange {
                truncated_to: Some(end),
                ..
            }) => return Err(self.truncated_input(end)),
            Err(client::Error::OutOfRange { log_start, .. }) if position < log_start => {
                return Ok(Read::Deleted(log_start));
            }
            Err(client::Error::OutOfRange { .. }) => {
                return Err(Halt::Again(format!(
                    "waiting for {} to reach offset {position}",
                    self.input
                )));
            }
            Err(error) => {
                // The error of a fetch names neither the owner nor the right.
                self.check_rights()?;
                return Err(again(error));
            }
        };
        self.entry.set_end(0, fetched.high_watermark);

        fetched.records.retain(|record| !self.skipped_copies.contains(record));
        Ok(Read::Records {
            next: fetched.next,
            epoch: fetched.epoch,
            prepared: fetched,
        })
    }

    /// The second half. Also returns the offset after the records that `prepare` has got, which may not be all.
    pub(super) async fn decode<T: Send + 'static>(
        &self,
        mut fetched: Fetched,
        prepare: impl FnOnce(Vec<Input>) -> T + Send + 'static,
    ) -> Result<(T, Offset), Halt> {
        if fetched.records.is_empty() {
            return Ok((prepare(Vec::new()), fetched.next));
        }

        let (records, has_typed_keys) = self.apply_serdes(&mut fetched).await?;
        let decoding = Decoding {
            skipped_offset: self.skipped_offset(),
            schemas: self.learn_schemas(&records).await?,
            batches: fetched.producers,
            has_typed_keys,
        };
        let preparing = self.parts.on_pool(move || {
            let (inputs, left_out) = decoding.inputs(records);
            (prepare(inputs), left_out)
        });

        let (prepared, left_out) = preparing.await?;
        Ok((prepared, left_out.unwrap_or(fetched.next)))
    }

    /// The records count for the owner's quota, as those of a processor do.
    async fn fetch(&self, fetch: Fetch) -> Result<Fetched, client::Error> {
        const KIND: QuotaKind = QuotaKind::FetchedBytes;
        let client = &self.parts.client;
        let client_id = format!("sink:{}", self.name);
        let budget = client
            .quotas()
            .and_then(|quotas| quotas.budget(KIND, &self.owner.principal.name, &client_id));
        if let Some(delay) = budget
            .as_ref()
            .map(|budget| budget.delay())
            .filter(|delay| !delay.is_zero())
        {
            self.entry.note_quota(KIND.key());
            sleep(delay).await;
        }

        let limits = FetchLimits {
            records_max: fetch.records_max,
            bytes_max: fetch.bytes_max,
            wait: FETCH_WAIT,
            isolation: Isolation::ReadCommitted,
            wants_arrivals: matches!(self.sink.target, Target::Files(_)),
            wants_producers: true,
        };
        let fetched = client
            .fetch_step(
                &self.owner,
                &self.input,
                Start::Resume(fetch.position, fetch.epoch),
                &limits,
            )
            .await?;
        if let Some(budget) = budget {
            budget.charge(fetched.records.iter().map(Record::size_bytes).sum());
        }
        Ok(fetched)
    }

    /// It can shorten the fetch. Also returns whether the keys are typed.
    async fn apply_serdes(&self, fetched: &mut Fetched) -> Result<(Vec<Decoded>, bool), Halt> {
        let coders = &self.parts.coders;
        let serdes = coders.serdes(&self.input.topic);
        let has_typed_keys = serdes.key.is_some();

        let stored = fetched.records.clone();
        let mut misfits = coders
            .decode_fetched(&serdes, fetched, has_typed_keys)
            .await?
            .into_iter();

        let records = stored
            .into_iter()
            .zip(fetched.records.drain(..))
            .map(|(stored, decoded)| Decoded {
                stored,
                key: decoded.key,
                value: decoded.value,
                misfit: misfits.next().flatten().map(|misfit| misfit.to_string()),
            });
        Ok((records.collect(), has_typed_keys))
    }

    /// Waits until the registry has the schemas that the records name.
    async fn learn_schemas(&self, records: &[Decoded]) -> Result<TopicSchemas, Halt> {
        let mut schemas = TopicSchemas::new(&self.parts.registry, &self.parts.client, &self.owner, &self.input.topic);
        // A field that is left out would keep its old value in the row.
        schemas.shows_unset_fields = self.deployment.upserts();
        let values = records
            .iter()
            .map(|record| (record.value.as_deref(), record.schema_header(Part::Value)));
        schemas
            .learn(Vec::from_iter(values).into_iter())
            .await
            .map_err(Halt::Again)?;

        let keys = Vec::from_iter(
            records
                .iter()
                .map(|record| (record.key.as_deref(), record.schema_header(Part::Key))),
        );
        let mut asks_at = client::clock::monotonic();
        schemas
            .keys()
            .learn_keys(keys.into_iter(), &mut asks_at)
            .await
            .map_err(Halt::Again)?;
        Ok(schemas)
    }
}

impl Decoded {
    fn schema_header(&self, part: Part) -> Option<&[u8]> {
        let header = self.stored.headers.iter().rfind(|header| header.key == part.header())?;
        header.value.as_deref()
    }

    /// The JSON of a key or a value that has a schema.
    fn json(&self, part: Part, decode: &mut Decode<'_>) -> Result<Option<Bytes>, String> {
        let bytes = if part == Part::Key { &self.key } else { &self.value };
        let mut json = Vec::new();
        let decoded = bytes
            .as_ref()
            .and_then(|bytes| decode(bytes, self.schema_header(part), &mut json));
        Ok(decoded.transpose()?.map(|()| json.into()))
    }
}

impl Decoding {
    /// Ends early if the decoded records get too large, and then also returns the offset of the next one.
    fn inputs(&self, records: Vec<Decoded>) -> (Vec<Input>, Option<Offset>) {
        let key_schemas = self.schemas.keys();
        let mut decode_key = key_schemas.begin(None);
        let mut decode_value = self.schemas.begin(None);
        let mut inputs = Vec::with_capacity(records.len());
        let mut size_bytes = 0;

        for record in records {
            let offset = record.stored.offset;
            if size_bytes >= DECODED_BYTES_MAX {
                return (inputs, Some(offset));
            }

            let content = self.content(&record, &mut *decode_key, &mut *decode_value);
            let parts = content.iter().flat_map(|content| [&content.key_json, &content.value]);
            size_bytes += RECORD_OVERHEAD_BYTES + parts.flatten().map(Bytes::len).sum::<usize>();
            inputs.push(Input {
                stored: record.stored,
                epoch: self.batches.leader_epoch_at(offset),
                key: record.key,
                has_typed_key: self.has_typed_keys,
                content,
            });
        }
        (inputs, None)
    }

    fn content(
        &self,
        record: &Decoded,
        decode_key: &mut Decode<'_>,
        decode_value: &mut Decode<'_>,
    ) -> Result<Content, String> {
        if self.skipped_offset == Some(record.stored.offset.get()) {
            return Err("an operator has skipped the record".to_owned());
        }
        if let Some(misfit) = &record.misfit {
            return Err(misfit.clone());
        }

        let key = record.key.clone();
        Ok(Content {
            key: if self.has_typed_keys { key.map(to_plain) } else { key },
            key_json: record.json(Part::Key, decode_key)?,
            value: record.json(Part::Value, decode_value)?.or_else(|| record.value.clone()),
        })
    }
}

/// The record without a hold on its fetch.
pub(super) fn copied(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let headers = record.headers.iter().map(|header| RecordHeader {
        key: Bytes::copy_from_slice(&header.key),
        value: copy(&header.value),
    });

    Record {
        key: copy(&record.key),
        value: copy(&record.value),
        headers: headers.collect(),
        ..*record
    }
}
