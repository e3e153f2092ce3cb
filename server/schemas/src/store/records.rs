//! The records of `_schemas`. They are the JSON of Confluent's registry, so either registry can take over from the other.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Version;
use super::content::{Content, Metadata, Reference, nullable};
use super::names::{DEFAULT_CONTEXT, in_context};
use crate::schema::Format;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub key: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

/// The empty name is the default context.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Key {
    Schema(String, i32),
    Config(String),
    Mode(String),
    /// Soft-deletes the versions up to that in its value.
    DeleteSubject(String),
    /// Removes the soft-deleted versions.
    ClearSubject(String),
    Context(String),
    /// Keeps a context's highest id after its schema is gone. To Confluent's registry, it is a `Noop`.
    HighestId(String),
    Noop,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct WrittenKey {
    keytype: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<String>,
    #[serde(skip_deserializing)]
    magic: u8,
    #[serde(skip_serializing_if = "Option::is_none")]
    highest_id_of: Option<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaValue {
    #[serde(skip_deserializing)]
    subject: String,
    #[serde(skip_deserializing)]
    version: i32,
    pub(super) id: i32,
    #[serde(default, deserialize_with = "nullable")]
    schema_type: Format,
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "Vec::is_empty")]
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Value>,
    schema: String,
    #[serde(default)]
    pub(super) deleted: bool,
}

/// The value of a key that may name a subject.
#[derive(Serialize)]
struct Scoped<'a, T> {
    #[serde(skip_serializing_if = "str::is_empty")]
    subject: &'a str,
    #[serde(flatten)]
    rest: T,
}

impl Key {
    /// The order of the members and the `magic` vary between writers.
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        let key: WrittenKey = read(bytes)?;
        let subject = in_context(DEFAULT_CONTEXT, key.subject.as_deref().unwrap_or_default());
        Some(match key.keytype.as_str() {
            "SCHEMA" if !subject.is_empty() => Key::Schema(subject, key.version?),
            "CONFIG" => Key::Config(subject),
            "MODE" => Key::Mode(subject),
            "DELETE_SUBJECT" => Key::DeleteSubject(subject),
            "CLEAR_SUBJECT" => Key::ClearSubject(subject),
            "CONTEXT" => Key::Context(key.context?),
            "NOOP" => key.highest_id_of.map_or(Key::Noop, Key::HighestId),
            _ => return None,
        })
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let of = |keytype: &str, subject: &str| WrittenKey {
            keytype: keytype.to_owned(),
            subject: (!subject.is_empty()).then(|| subject.to_owned()),
            ..WrittenKey::default()
        };
        written(&match self {
            Key::Schema(subject, version) => WrittenKey {
                version: Some(*version),
                magic: 1,
                ..of("SCHEMA", subject)
            },
            Key::Config(scope) => of("CONFIG", scope),
            Key::Mode(scope) => of("MODE", scope),
            Key::DeleteSubject(subject) => of("DELETE_SUBJECT", subject),
            Key::ClearSubject(scope) => of("CLEAR_SUBJECT", scope),
            Key::Context(name) => WrittenKey {
                tenant: Some("default".to_owned()),
                context: Some(name.clone()),
                ..of("CONTEXT", "")
            },
            Key::HighestId(name) => WrittenKey {
                highest_id_of: Some(name.clone()),
                ..of("NOOP", "")
            },
            Key::Noop => of("NOOP", ""),
        })
    }

    /// The value repeats the key's subject.
    pub(super) fn with(&self, rest: impl Serialize) -> Record {
        let subject = match self {
            Key::Config(it) | Key::Mode(it) | Key::DeleteSubject(it) | Key::ClearSubject(it) => it,
            _ => "",
        };
        Record {
            key: self.bytes(),
            value: Some(written(&Scoped { subject, rest })),
        }
    }
}

impl Record {
    pub(super) fn of_version(version: &Version) -> Self {
        let content = Content::clone(&version.content);
        let value = SchemaValue {
            subject: version.subject.to_string(),
            version: version.number,
            id: version.id,
            schema_type: content.format,
            references: content.references,
            metadata: content.metadata.map(|it| *it),
            rule_set: content.rule_set.map(|it| *it),
            schema: content.text,
            deleted: version.is_deleted,
        };
        Record {
            key: version.key().bytes(),
            value: Some(written(&value)),
        }
    }

    pub(super) fn of_context(name: &str) -> Self {
        let value = format!(r#"{{"tenant":"default","context":{}}}"#, json!(name));
        Record {
            key: Key::Context(name.to_owned()).bytes(),
            value: Some(value.into_bytes()),
        }
    }
}

impl SchemaValue {
    pub(super) fn into_content(mut self) -> Content {
        self.schema.shrink_to_fit();
        Content::new(
            self.schema_type,
            self.schema,
            self.references,
            self.metadata,
            self.rule_set,
        )
    }
}

pub(super) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes).ok()
}

pub(super) fn member<T: DeserializeOwned>(bytes: &[u8], name: &str) -> Option<T> {
    T::deserialize(read::<Value>(bytes)?.get(name)?).ok()
}

fn written(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("a record is plain data")
}
