//! Values that have a registered schema. A task decodes them to JSON, and keeps their stored bytes for the records that it passes on.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use model::Offset;
use serde::{Deserialize, Serialize};

use crate::batch::{Batch, BatchBuilder, Row};
use crate::output::Header;

/// It names the schema of a value that has no prefix.
pub const SCHEMA_HEADER: &str = "__value_schema_id";
/// The same for a key.
pub const KEY_SCHEMA_HEADER: &str = "__key_schema_id";
/// A few bytes can decode to megabytes, so decoding stops after this many.
pub const DECODED_BYTES_MAX: usize = 16 << 20;

/// How a processor gets the values of its inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InputFormat {
    #[default]
    Bytes,
    /// A value that names a schema is JSON in the plain form.
    Schema,
}

/// The schema that encodes the results. Its id is fixed, so that a replay writes the same bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputSchema {
    pub subject: String,
    /// 0 until the deployment has looked it up.
    pub id: i32,
}

/// Takes a value and its [`SCHEMA_HEADER`], and appends its JSON. `None` leaves the value as it is.
pub type Decode<'a> = dyn FnMut(&[u8], Option<&[u8]>, &mut Vec<u8>) -> Option<Result<(), String>> + 'a;

/// The schemas that a task can use.
pub trait Decoder: Send + Sync {
    /// The result remembers the schemas that it has looked up, so use one for many values.
    /// With `only`, it may leave out the other top-level fields.
    fn begin<'a>(&'a self, only: Option<&'a [String]>) -> Box<Decode<'a>>;

    /// The decoder for the keys of the same topic.
    fn of_keys(&self) -> Option<Arc<dyn Decoder>> {
        None
    }

    /// One that also converts the decimals and times of Kafka Connect.
    fn with_connect_types(&self) -> Option<Arc<dyn Decoder>> {
        None
    }
}

/// A version of a subject, as a module sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registered {
    pub id: u32,
    pub subject: String,
    pub version: u32,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    pub format: String,
    pub text: String,
}

/// What a module asks of the registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Inquiry {
    Id(u32),
    Latest(String),
    Register {
        subject: String,
        format: String,
        text: String,
    },
}

/// The version, or why the module gets none.
pub type Reply = Result<Registered, String>;

/// The registry behind the WIT interface `schemas`.
pub trait Catalog: Send + Sync + std::fmt::Debug {
    /// It may block.
    ///
    /// # Errors
    /// If the registry cannot be read. The module must not take that for an answer.
    fn ask(&self, inquiry: &Inquiry) -> Result<Reply, String>;
}

/// What a batch keeps of the rows that it was decoded from.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Originals {
    rows: Batch,
    /// Why a row could not be decoded.
    flaws: BTreeMap<Offset, String>,
}

/// What the serdes of a topic have made of a row.
#[derive(Debug)]
pub struct Readable {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// Why the task must reject the row.
    pub flaw: Option<String>,
}

impl InputFormat {
    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == InputFormat::default()
    }
}

impl OutputSchema {
    #[must_use]
    pub fn latest_of(subject: String) -> Self {
        OutputSchema { subject, id: 0 }
    }
}

impl Batch {
    /// The rows from `start` on, with JSON for their values. It has at least one of them, and ends early if they get too large.
    /// `None` if no row can name a schema.
    #[must_use]
    pub fn decoded(&self, start: Offset, decoder: &dyn Decoder, only: Option<&[String]>) -> Option<Batch> {
        let wanted = || self.rows().skip_while(|row| row.offset() < start);
        wanted().find(Row::may_name_schema)?;
        let (mut decode, mut json, mut flaws) = (decoder.begin(only), Vec::new(), BTreeMap::new());
        let mut builder = BatchBuilder::new(self.input(), self.partition(), self.row(0).offset());
        builder.reserve(self.len(), 0);
        for row in wanted() {
            json.clear();
            let outcome = row.value().and_then(|it| decode(it, row.schema_header(), &mut json));
            let is_decoded = outcome == Some(Ok(()));
            flaws.extend(outcome.and_then(Result::err).map(|reason| (row.offset(), reason)));
            let value = if is_decoded { Some(&json[..]) } else { row.value() };
            let headers = row
                .headers()
                .filter(|it| !is_decoded || it.0 != SCHEMA_HEADER.as_bytes());
            let pushed = builder.push(row.offset(), row.timestamp(), row.key(), value, headers);
            if pushed.is_err() || builder.arena_bytes() > DECODED_BYTES_MAX {
                break;
            }
        }
        if let Some(earlier) = &self.originals {
            flaws.extend(earlier.flaws.clone());
        }
        let (rows, mut decoded) = (self.clone(), builder.finish().with_arrivals(self.arrivals().clone()));
        decoded.originals = Some(Arc::new(Originals { rows, flaws }));
        Some(decoded)
    }

    /// The rows from index `first` on, with other keys and values. These count as stored, so a task passes them on as they are: the
    /// bytes of a serde mean nothing in another topic. It has at least one row, and ends early if they get too large.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn with_readable(&self, first: usize, readable: impl Iterator<Item = Readable>) -> Batch {
        let mut builder = BatchBuilder::new(self.input(), self.partition(), self.row(first).offset());
        let mut flaws = BTreeMap::new();

        for (
            row,
            Readable {
                mut key,
                mut value,
                mut flaw,
            },
        ) in self.rows().skip(first).zip(readable)
        {
            if key.iter().chain(&value).map(Bytes::len).sum::<usize>() > DECODED_BYTES_MAX {
                key = row.shared_key();
                value = row.shared_value();
                flaw = Some(format!("the decoded record has more than {DECODED_BYTES_MAX} bytes"));
            }
            if let Some(mut reason) = flaw {
                crate::error::shorten(&mut reason);
                flaws.insert(row.offset(), reason);
            }

            let pushed = builder.push(
                row.offset(),
                row.timestamp(),
                key.as_deref(),
                value.as_deref(),
                row.headers(),
            );
            if pushed.is_err() || builder.arena_bytes() > DECODED_BYTES_MAX {
                break;
            }
        }

        let mut batch = builder.finish().with_arrivals(self.arrivals().clone());
        if !flaws.is_empty() {
            let rows = batch.clone();
            batch.originals = Some(Arc::new(Originals { rows, flaws }));
        }
        batch
    }

    /// The index of the first row from `start` on that could not be decoded, and the reason.
    #[must_use]
    pub fn next_flaw(&self, start: usize) -> Option<(usize, &str)> {
        let originals = self.originals.as_deref()?;
        let (offset, reason) = originals.flaws.range(self.row(start).offset()..).next()?;
        Some((self.find(*offset)?.index(), reason))
    }

    fn find(&self, offset: Offset) -> Option<Row<'_>> {
        let delta = u32::try_from(offset.get() - self.columns().base_offset).ok()?;
        Some(self.row(self.columns().offset_deltas.binary_search(&delta).ok()?))
    }
}

impl<'a> Row<'a> {
    /// The row as its topic has it.
    #[inline]
    #[must_use]
    pub fn stored(&self) -> Row<'a> {
        let originals = self.batch.originals.as_deref();
        originals.and_then(|it| it.rows.find(self.offset())).unwrap_or(*self)
    }

    #[inline]
    #[must_use]
    pub fn schema_header(&self) -> Option<&'a [u8]> {
        self.headers().filter(|it| it.0 == SCHEMA_HEADER.as_bytes()).last()?.1
    }

    #[inline]
    #[must_use]
    pub fn may_name_schema(&self) -> bool {
        matches!(self.value(), Some([0 | 1, ..])) || self.schema_header().is_some()
    }

    /// Whether these are the row's own bytes, as after a filter. An equal copy does not count: a step that rewrites values would
    /// otherwise write some of them as JSON, and some as they were stored.
    #[inline]
    #[must_use]
    pub fn has_forwarded(&self, value: Option<&[u8]>) -> bool {
        self.value()
            .zip(value)
            .is_some_and(|(own, other)| std::ptr::eq(own, other))
    }

    /// Gives a record that forwards this row the stored value again, with the header that names its schema.
    #[inline]
    pub fn restore(&self, value: &mut Option<Bytes>, headers: &mut Vec<Header>) {
        if self.batch.originals.is_some() && self.has_forwarded(value.as_deref()) {
            let stored = self.stored();
            *value = stored.shared_value();
            let removed = stored.schema_header().filter(|_| self.schema_header().is_none());
            headers.extend(removed.map(|it| Header {
                name: SCHEMA_HEADER.into(),
                value: Some(Bytes::copy_from_slice(it)),
            }));
        }
    }

    /// Removes the header that a record with another value has inherited from this row. Readers would decode it by the wrong schema.
    #[inline]
    pub fn disown(&self, value: Option<&[u8]>, headers: &mut Vec<Header>) {
        if let Some(own) = self.schema_header().filter(|_| value != self.value()) {
            headers.retain(|it| it.name != SCHEMA_HEADER || it.value.as_deref() != Some(own));
        }
    }
}
