//! The variables of a filter. Only the variables and top-level JSON fields that it names are converted.

#![allow(clippy::disallowed_types, reason = "the interpreter takes its maps as `HashMap`")]

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt;

use cel::common::types::{
    CelBool, CelBytes, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelTimestamp, CelUInt,
};
use cel::common::value::Val;
use chrono::DateTime;
use model::record_batch::Record;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// JSON that is nested deeper counts as text.
const JSON_DEPTH_MAX: usize = 32;

type Value = Box<dyn Val>;
pub(super) type Uses = BTreeMap<Variable, Fields>;

/// A record, with its key and value as the reader sees them.
#[derive(Clone, Copy)]
pub struct Subject<'a> {
    pub partition: model::PartitionIndex,
    pub record: &'a Record,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Variable {
    Key,
    KeyJson,
    Value,
    ValueText,
    Headers,
    Partition,
    Offset,
    Timestamp,
    TimestampMs,
    Size,
}

/// The fields of a variable that a filter reads.
#[derive(Default)]
pub(super) struct Fields {
    all: bool,
    names: Vec<String>,
}

static ALL_FIELDS: Fields = Fields {
    all: true,
    names: Vec::new(),
};

impl Fields {
    /// `None` is a use of the whole variable.
    pub(super) fn add(&mut self, name: Option<&str>) {
        self.all |= name.is_none();
        self.names.extend(name.map(str::to_owned));
    }
}

impl Variable {
    pub(super) const ALL: [Self; 10] = [
        Self::Key,
        Self::KeyJson,
        Self::Value,
        Self::ValueText,
        Self::Headers,
        Self::Partition,
        Self::Offset,
        Self::Timestamp,
        Self::TimestampMs,
        Self::Size,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::KeyJson => "key_json",
            Self::Value => "value",
            Self::ValueText => "value_text",
            Self::Headers => "headers",
            Self::Partition => "partition",
            Self::Offset => "offset",
            Self::Timestamp => "timestamp",
            Self::TimestampMs => "timestamp_ms",
            Self::Size => "size",
        }
    }

    pub(super) fn of(self, subject: Subject<'_>, fields: &Fields) -> Result<Value, String> {
        let (record, integer) = (subject.record, |number: i64| Box::new(CelInt::from(number)));
        Ok(match self {
            Self::Key => text(subject.key),
            Self::KeyJson => json_or_text(subject.key, fields),
            Self::Value => json_or_text(subject.value, fields),
            Self::ValueText => text(subject.value),
            Self::Headers => {
                let name = |bytes: &[u8]| CelMapKey::from(String::from_utf8_lossy(bytes).into_owned());
                let headers = record
                    .headers
                    .iter()
                    .map(|it| (name(&it.key), text(it.value.as_deref())));
                Box::new(CelMap::from(headers.collect::<HashMap<_, _>>()))
            }
            Self::Partition => integer(subject.partition.get().into()),
            Self::Offset => integer(record.offset.get()),
            Self::Timestamp => {
                let time = DateTime::from_timestamp_millis(record.timestamp.millis());
                Box::new(CelTimestamp::from(
                    time.ok_or("the timestamp is out of range; use timestamp_ms")?
                        .fixed_offset(),
                ))
            }
            Self::TimestampMs => integer(record.timestamp.millis()),
            Self::Size => integer(record.size_bytes() as i64),
        })
    }
}

fn text(bytes: Option<&[u8]>) -> Value {
    match bytes.map(|bytes| String::from_utf8(bytes.to_vec())) {
        Some(Ok(text)) => Box::new(CelString::from(text)),
        Some(Err(error)) => Box::new(CelBytes::from(error.into_bytes())),
        None => Box::new(CelNull),
    }
}

fn json_or_text(bytes: Option<&[u8]>, fields: &Fields) -> Value {
    let parsed = bytes.and_then(|bytes| json(std::str::from_utf8(bytes.trim_ascii()).ok()?, fields, 0).ok());
    parsed.unwrap_or_else(|| text(bytes))
}

/// Integers stay exact over the whole range of 64 bits.
fn json(text: &str, fields: &Fields, depth: usize) -> serde_json::Result<Value> {
    Ok(match text.bytes().next() {
        _ if depth > JSON_DEPTH_MAX => Box::new(CelString::from(text.to_owned())),
        Some(b'{') => {
            let mut parser = serde_json::Deserializer::from_str(text);
            let object = parser.deserialize_map(Object { fields, depth })?;
            parser.end()?;
            object
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(text)?;
            let items = items.iter().map(|item| json(item.get(), &ALL_FIELDS, depth + 1));
            Box::new(CelList::from(items.collect::<Result<Vec<_>, _>>()?))
        }
        Some(b'"') => Box::new(CelString::from(serde_json::from_str::<String>(text)?)),
        _ => match (
            serde_json::from_str::<&RawValue>(text)?.get(),
            text.parse::<i64>(),
            text.parse::<u64>(),
        ) {
            ("null", ..) => Box::new(CelNull),
            ("true" | "false", ..) => Box::new(CelBool::from(text == "true")),
            (_, Ok(number), _) => Box::new(CelInt::from(number)),
            (_, _, Ok(number)) => Box::new(CelUInt::from(number)),
            _ => Box::new(CelDouble::from(text.parse::<f64>().map_err(Error::custom)?)),
        },
    })
}

struct Object<'a> {
    fields: &'a Fields,
    depth: usize,
}

#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Visitor<'de> for Object<'_> {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        let mut map = HashMap::new();
        while let Some((Name(name), item)) = object.next_entry::<Name<'_>, &RawValue>()? {
            if self.fields.all || self.fields.names.iter().any(|it| *it == name) {
                let item = json(item.get(), &ALL_FIELDS, self.depth + 1).map_err(Error::custom)?;
                map.insert(CelMapKey::from(name.into_owned()), item);
            }
        }
        Ok(Box::new(CelMap::from(map)))
    }
}
