//! Fetches the committed records of a sink's input, and turns each into its message.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{BatchProducers, FetchLimits, Fetched, Isolation, Start};
use connector::{Ending, Mapping, Message, Readable, message_id};
use deployment::dead_letter::RedriveTarget;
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
const FETCH_BYTES_MAX: usize = 256 << 10;
const FETCH_RECORDS_MAX: usize = 2_000;
/// What a record takes beside its bytes, while a task holds it.
const RECORD_OVERHEAD_BYTES: usize = 512;

/// A record on its way. It has copies of its bytes, because a part of a fetch would hold on to all of it.
pub(super) struct Item {
    pub(super) stored: Record,
    /// `Err` if it needs no request.
    pub(super) message: Result<Arc<Message>, Ending>,
    /// The key for its result. After a key serde, it is [typed](deployment::typed_keys).
    pub(super) key: Option<Bytes>,
    pub(super) has_typed_key: bool,
}

pub(super) enum Read {
    Items {
        items: Vec<Item>,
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

/// Makes the items of one fetch.
struct Preparation {
    subject: Arc<Subject>,
    mapping: Arc<Mapping>,
    schemas: TopicSchemas,
    batches: BatchProducers,
    has_typed_keys: bool,
}

impl Item {
    pub(super) fn size_bytes(&self) -> usize {
        let decoded_bytes = self.message.as_ref().map_or(0, |message| {
            let is_shared = message.value.as_ref().map(|value| value.as_ptr())
                == self.stored.value.as_ref().map(|value| value.as_ptr());
            message.path.len() + message.value.as_ref().filter(|_| !is_shared).map_or(0, Bytes::len)
        });
        RECORD_OVERHEAD_BYTES + self.stored.size_bytes() + decoded_bytes
    }
}

impl Subject {
    pub(super) async fn read(
        self: Arc<Self>,
        mapping: Arc<Mapping>,
        position: Offset,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Read, Halt> {
        let mut fetched = match self.fetch(position, epoch).await {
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
            Err(error) => return Err(again(error)),
        };
        self.entry.set_end(0, fetched.high_watermark);

        let target = RedriveTarget {
            input: self.input_id,
            changelog: self.changelog_id,
        };
        fetched.records.retain(|record| !target.ignores(record));
        let epoch = fetched.epoch;
        if fetched.records.is_empty() {
            let items = Vec::new();
            let next = fetched.next;
            return Ok(Read::Items { items, next, epoch });
        }

        let (records, has_typed_keys) = self.apply_serdes(&mut fetched).await?;
        let preparation = Preparation {
            subject: self.clone(),
            mapping,
            schemas: self.learn_schemas(&records).await?,
            batches: fetched.producers,
            has_typed_keys,
        };
        let (items, left_out) = self.parts.on_pool(move || preparation.items(records)).await?;
        let next = left_out.unwrap_or(fetched.next);
        Ok(Read::Items { items, next, epoch })
    }

    /// The records count for the owner's quota, as those of a processor do.
    async fn fetch(&self, position: Offset, epoch: Option<LeaderEpoch>) -> Result<Fetched, client::Error> {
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
            records_max: FETCH_RECORDS_MAX,
            bytes_max: FETCH_BYTES_MAX,
            wait: FETCH_WAIT,
            isolation: Isolation::ReadCommitted,
            wants_arrivals: false,
            wants_producers: true,
        };
        let fetched = client
            .fetch_step(&self.owner, &self.input, Start::Resume(position, epoch), &limits)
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

        fetched.records = fetched.records.iter().map(copied).collect();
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
        let schemas = TopicSchemas::new(&self.parts.registry, &self.parts.client, &self.owner, &self.input.topic);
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

impl Preparation {
    /// Ends early if the decoded records get too large, and then also returns the offset of the next one.
    fn items(&self, records: Vec<Decoded>) -> (Vec<Item>, Option<Offset>) {
        let key_schemas = self.schemas.keys();
        let mut decode_key = key_schemas.begin(None);
        let mut decode_value = self.schemas.begin(None);
        let mut items = Vec::with_capacity(records.len());
        let mut size_bytes = 0;

        for record in records {
            if size_bytes >= DECODED_BYTES_MAX {
                return (items, Some(record.stored.offset));
            }

            let item = Item {
                message: self
                    .message(&record, &mut *decode_key, &mut *decode_value)
                    .map(Arc::new),
                stored: record.stored,
                key: record.key,
                has_typed_key: self.has_typed_keys,
            };
            size_bytes += item.size_bytes();
            items.push(item);
        }
        (items, None)
    }

    fn message(
        &self,
        record: &Decoded,
        decode_key: &mut Decode<'_>,
        decode_value: &mut Decode<'_>,
    ) -> Result<Message, Ending> {
        let Subject {
            sink, input, input_id, ..
        } = &*self.subject;
        let Record { offset, timestamp, .. } = record.stored;
        if self.subject.skipped_offset() == Some(offset.get()) {
            return Err(Ending::Rejected("an operator has skipped the record".to_owned()));
        }
        if let Some(misfit) = &record.misfit {
            return Err(Ending::Rejected(misfit.clone()));
        }
        // A tombstone has no field for a reply, so it passes on as it is.
        if sink.http.reply_as.is_some() && record.value.is_none() {
            return Err(Ending::Delivered(None));
        }

        let key = record
            .key
            .clone()
            .map(|key| if self.has_typed_keys { to_plain(key) } else { key });
        let key_json = record.json(Part::Key, decode_key).map_err(Ending::Rejected)?;
        let value = record
            .json(Part::Value, decode_value)
            .map_err(Ending::Rejected)?
            .or_else(|| record.value.clone());
        let readable = Readable {
            key: key.as_deref(),
            key_json: key_json.as_deref(),
            value: value.as_deref(),
        };
        let path = self.mapping.path(input, &record.stored, &readable);

        Ok(Message {
            id: message_id(*input_id, input, self.batches.leader_epoch_at(offset), offset),
            method: sink.http.method,
            path: path.map_err(|error| Ending::Rejected(error.to_string()))?,
            source: input.clone(),
            offset,
            timestamp,
            key: key_json.or(key),
            value,
        })
    }
}

fn copied(record: &Record) -> Record {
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
