//! A record as expressions see it, and their variables.

use std::borrow::Cow;
use std::cell::OnceCell;

use model::{Offset, PartitionIndex, Timestamp};

use crate::budget::Budget;
use crate::error::Error;
use crate::json::{Index, Json};
use crate::time;
use crate::value::{Value, last_of_each};

/// A name and a value.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// A key or a value. Its JSON is scanned when an expression first needs it, and only then.
#[derive(Debug)]
pub struct Payload<'a> {
    bytes: Option<&'a [u8]>,
    /// What is read as JSON. It differs from `bytes` for a key that has a schema.
    readable: Option<&'a [u8]>,
    index: OnceCell<Index>,
}

#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    pub key: &'a Payload<'a>,
    pub value: &'a Payload<'a>,
    pub headers: &'a [Header<'a>],
    /// Empty where the variable is refused.
    pub topic: &'a str,
    pub partition: PartitionIndex,
    pub offset: Offset,
    pub timestamp: Timestamp,
    /// The start and the end, if the record is the result of a window.
    pub window: Option<[Timestamp; 2]>,
    /// The size of the record in its topic, if a serde has decoded it since.
    pub stored_bytes: Option<usize>,
}

impl<'a> Payload<'a> {
    #[inline]
    #[must_use]
    pub fn new(bytes: Option<&'a [u8]>) -> Self {
        Payload::decoded(bytes, None)
    }

    /// With `json`, a key that stays as it is stored, and that `key_json` sees decoded.
    #[inline]
    #[must_use]
    pub fn decoded(bytes: Option<&'a [u8]>, json: Option<&'a [u8]>) -> Self {
        Payload {
            bytes,
            readable: json.or(bytes),
            index: OnceCell::new(),
        }
    }

    #[inline]
    #[must_use]
    pub fn bytes(&self) -> Option<&'a [u8]> {
        self.bytes
    }

    /// The JSON of a key that has a schema, and otherwise the bytes.
    #[inline]
    #[must_use]
    pub fn readable(&self) -> Option<&'a [u8]> {
        self.readable
    }

    #[inline]
    pub(crate) fn json(&self) -> Result<Option<Json<'_>>, Error> {
        match self.readable {
            Some(bytes) => self.index.get_or_init(|| Index::of(bytes)).root(bytes),
            None => Ok(None),
        }
    }

    /// The JSON, or else the text or the bytes.
    #[inline]
    pub(crate) fn parsed(&self) -> Result<Value<'_>, Error> {
        match self.json()? {
            Some(json) => Value::of_json(json),
            None => Ok(Value::of_bytes(self.bytes)),
        }
    }
}

impl<'a> Record<'a> {
    /// A record without headers and window, whose position and time are zero.
    #[inline]
    #[must_use]
    pub fn new(key: &'a Payload<'a>, value: &'a Payload<'a>) -> Self {
        Record {
            key,
            value,
            headers: &[],
            topic: "",
            partition: PartitionIndex::new(0),
            offset: Offset::ZERO,
            timestamp: Timestamp::from_millis(0),
            window: None,
            stored_bytes: None,
        }
    }

    /// The size of the key, the value and the headers.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let length = |part: Option<&[u8]>| part.map_or(0, <[u8]>::len);
        let headers: usize = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + length(*value))
            .sum();
        length(self.key.bytes) + length(self.value.bytes) + headers
    }

    #[inline]
    pub(crate) fn read(&self, variable: Variable, budget: &Budget) -> Result<Value<'a>, Error> {
        let (key, value): (&'a Payload<'a>, &'a Payload<'a>) = (self.key, self.value);
        match variable {
            Variable::Value => value.parsed(),
            Variable::ValueText => Ok(Value::of_bytes(value.bytes)),
            Variable::Key => Ok(Value::of_bytes(key.bytes)),
            Variable::KeyJson => key.parsed(),
            Variable::Headers => self.header_map(budget),
            Variable::Topic => Ok(Value::Text(Cow::Borrowed(self.topic))),
            Variable::Partition => Ok(Value::int(self.partition.get().into())),
            Variable::Offset => Ok(Value::int(self.offset.get())),
            Variable::Timestamp => time::of_millis(self.timestamp)
                .map_err(|_| Error::new("the timestamp is out of range; use timestamp_ms")),
            Variable::TimestampMs => Ok(Value::int(self.timestamp.millis())),
            Variable::Size => {
                budget.charge(self.headers.len())?;
                Ok(Value::int(self.stored_bytes.unwrap_or_else(|| self.size_bytes()) as i64))
            }
            Variable::Window => self.window_map(),
        }
    }

    fn header_map(&self, budget: &Budget) -> Result<Value<'a>, Error> {
        let headers = self.headers.iter();
        let fields = headers.map(|&(name, value)| Ok((String::from_utf8_lossy(name), Value::of_bytes(value))));
        Ok(Value::map(last_of_each(fields, budget)?))
    }

    fn window_map(&self) -> Result<Value<'a>, Error> {
        let bounds = self
            .window
            .ok_or_else(|| Error::new("the record has lost the headers of its window"))?;
        let mut entries = Vec::with_capacity(bounds.len());
        for (name, bound) in WINDOW_FIELDS.into_iter().zip(bounds) {
            entries.push((Value::Text(Cow::Borrowed(name)), time::of_millis(bound)?));
        }
        Ok(Value::map(entries))
    }
}

pub(crate) const WINDOW_FIELDS: [&str; 2] = ["start", "end"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Variable {
    Key,
    KeyJson,
    Value,
    ValueText,
    Headers,
    Topic,
    Partition,
    Offset,
    Timestamp,
    TimestampMs,
    Size,
    Window,
}

impl Variable {
    /// Whether only the steps of a pipeline can have it.
    pub(crate) fn is_of_pipelines(self) -> bool {
        matches!(self, Variable::Topic | Variable::Window)
    }
}

pub(crate) const VARIABLES: [(&str, Variable); 12] = [
    ("key", Variable::Key),
    ("key_json", Variable::KeyJson),
    ("value", Variable::Value),
    ("value_text", Variable::ValueText),
    ("headers", Variable::Headers),
    ("topic", Variable::Topic),
    ("partition", Variable::Partition),
    ("offset", Variable::Offset),
    ("timestamp", Variable::Timestamp),
    ("timestamp_ms", Variable::TimestampMs),
    ("size", Variable::Size),
    ("window", Variable::Window),
];
