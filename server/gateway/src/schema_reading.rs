//! Decodes the keys or values that name a registered schema.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::TopicName;
use model::record_batch::{Record, RecordHeader};
use registry::{Registry, Wanted};
use schemas::store::{Code, Deleted, Source, Version, Which};
use schemas::{Framed, Part, Schema, SchemaKey, Style};
use serde_json::value::RawValue;

use crate::format::{Format, RecordSchema, Rendered};
use crate::problem::Problem;
use crate::schema_access::SchemaUser;

/// The different schemas in one page of records.
const SCHEMAS_MAX: usize = 1000;
/// A zero and the id.
pub(crate) const ID_PREFIX_BYTES: usize = 5;
/// A few bytes can decode to megabytes.
const PAGE_BYTES_MAX: usize = 64 << 20;

/// How records are decoded.
#[derive(Clone, Copy)]
pub struct Decoding {
    pub style: Style,
    /// A record is left alone unless its JSON would be encoded to the same bytes.
    pub is_exact: bool,
}

/// The schemas that one part of some records names.
pub(crate) struct Decoders {
    part: Part,
    /// Without an entry, the bytes only look like a schema's id.
    by_key: BTreeMap<SchemaKey, Result<(Version, Arc<Schema>), String>>,
}

impl Decoders {
    /// A serde's bytes can begin like the id of any schema, as a small number does. With `has_serde`, only the ids of the topic's own
    /// subject count, and schemas that a header names.
    ///
    /// # Errors
    /// If an id is not known, and the registry cannot be read.
    pub(crate) async fn find(
        registry: &Registry,
        user: &SchemaUser,
        topic: &TopicName,
        part: Part,
        has_serde: bool,
        records: &[Record],
    ) -> Result<Self, Problem> {
        let (mut keys, mut has_header) = (BTreeSet::new(), false);
        let mut in_headers = BTreeSet::new();
        let mut last_id = None;
        for record in records {
            // Most records begin with the same id as the one before.
            let prefix = stored(record, part).and_then(<[u8]>::first_chunk::<ID_PREFIX_BYTES>);
            let id = prefix.filter(|it| it[0] == 0 && record.headers.is_empty());
            if std::mem::replace(&mut last_id, id) == id && id.is_some() {
                continue;
            }
            let key = framed(record, part).map(|data| data.key);
            keys.extend(key);
            if schema_header(&record.headers, part).is_some() {
                has_header = true;
                in_headers.extend(key);
            }
        }
        let subject = part.subject(topic.as_str());
        let may_be_serdes = |key: &SchemaKey| has_serde && !in_headers.contains(key);
        let is_settled = |key: &SchemaKey| {
            registry
                .knowing(*key, &subject)
                .is_some_and(|store| user.find_settled(&store, *key, &subject).is_some())
        };
        if !keys.iter().all(is_settled) {
            let named = keys
                .iter()
                .take(SCHEMAS_MAX)
                .map(|key| Wanted::Schema(*key, subject.clone()));
            let wanted = Vec::from_iter(named.chain([Wanted::Version(subject.clone(), Which::Latest)]));
            match registry.load(&wanted).await.map(drop) {
                // A worker without a registry can still show the bytes.
                Err(error) if error.code == Code::NotPermitted => {
                    keys.retain(|key| !may_be_serdes(key));
                    let by_key = keys.into_iter().map(|key| (key, Err(error.to_string())));
                    return Ok(Decoders {
                        part,
                        by_key: by_key.collect(),
                    });
                }
                caught_up => caught_up?,
            }
        }
        let sources = {
            let (store, mut known) = (registry.store(), 0);
            let expects_schemas = has_header || store.versions(&subject, Deleted::Included).is_ok();
            let not_lost = |key| registry.check_not_lost(&store, key, &subject);
            let named = keys.into_iter().filter(|key| {
                if may_be_serdes(key) {
                    return store.holders(*key, &subject).any(|holder| *holder.subject == *subject);
                }
                expects_schemas || not_lost(*key).is_err() || store.holders(*key, &subject).next().is_some()
            });
            Vec::from_iter(named.map(|key| {
                let version = user
                    .find(&store, key, &subject)
                    .map_err(|problem| not_lost(key).err().unwrap_or_else(|| problem.detail().to_owned()));
                known += usize::from(version.is_ok());
                let too_many = || format!("the page has more than {SCHEMAS_MAX} schemas; ask for fewer records");
                (
                    key,
                    version.and_then(|it| (known <= SCHEMAS_MAX).then(|| store.source(it)).ok_or_else(too_many)),
                )
            }))
        };
        let mut by_key = BTreeMap::new();
        for (key, source) in sources {
            let found = match source {
                Ok(source) => {
                    let version = source.version.clone();
                    parsed(source)
                        .await
                        .map(|it| (version, it))
                        .map_err(|problem| problem.detail().to_owned())
                }
                Err(reason) => Err(reason),
            };
            by_key.insert(key, found);
        }
        Ok(Decoders { part, by_key })
    }

    /// Replaces `out` with the plain form. `None` if the record names no schema. With `only`, other fields may be left out.
    pub(crate) fn decode(
        &self,
        record: &Record,
        only: Option<&[String]>,
        out: &mut Vec<u8>,
    ) -> Option<Result<(), String>> {
        let data = framed(record, self.part)?;
        out.clear();
        Some(match self.by_key.get(&data.key)? {
            Ok((_, schema)) => schema
                .decode(&data, Style::Plain, only, out)
                .map_err(|error| misfit(&data, &error)),
            Err(reason) => Err(reason.clone()),
        })
    }

    /// `None` for each record that names no schema.
    pub(crate) async fn render(self, records: Vec<Record>, how: Decoding) -> Result<Vec<Option<Rendered>>, Problem> {
        if self.by_key.is_empty() {
            return Ok(records.iter().map(|_| None).collect());
        }
        let render = move || {
            let mut bytes = 0;
            records
                .iter()
                .map(|record| self.render_one(record, how, &mut bytes))
                .collect()
        };
        Ok(tokio::task::spawn_blocking(render).await?)
    }

    fn render_one(&self, record: &Record, how: Decoding, page_bytes: &mut usize) -> Option<Rendered> {
        let (stored, data) = (stored(record, self.part)?, framed(record, self.part)?);
        let decoded = self
            .by_key
            .get(&data.key)?
            .as_ref()
            .map_err(String::clone)
            .and_then(|(version, schema)| {
                if *page_bytes > PAGE_BYTES_MAX {
                    return Err(format!(
                        "the page decodes to more than {} MiB; ask for fewer records",
                        PAGE_BYTES_MAX >> 20
                    ));
                }
                let mut json = Vec::new();
                let decoded = schema.decode(&data, how.style, None, &mut json);
                *page_bytes += json.len();
                decoded.map_err(|error| misfit(&data, &error))?;
                let json = String::from_utf8(json)
                    .ok()
                    .and_then(|it| RawValue::from_string(it).ok());
                Ok((version, schema, json.ok_or("the decoded value is not JSON")?))
            });
        let (version, schema, json) = match decoded {
            Ok(decoded) => decoded,
            Err(_) if how.is_exact => return Some(Format::Base64.show(Some(stored)).labelled(Format::Base64)),
            Err(reason) if *page_bytes > PAGE_BYTES_MAX => return Some(Rendered::unchecked(stored, reason)),
            Err(reason) => return Some(Rendered::bytes(stored, reason)),
        };
        let message = schema.message_of(&data);
        // JSON's null would be written as a tombstone, and a line has no room for a line break.
        let is_same = || {
            let again = schema.encode(version.id, json.get(), message.as_deref(), how.style);
            json.get() != "null" && !json.get().contains(['\n', '\r']) && again.is_ok_and(|it| it == stored)
        };
        if how.is_exact && !is_same() {
            return Some(Format::Base64.show(Some(stored)).labelled(Format::Base64));
        }
        let named = RecordSchema {
            id: Some(version.id),
            subject: Some(version.subject.to_string()),
            version: Some(version.number),
            message,
        };
        Some(Rendered {
            schema: Some(named.into()),
            ..Rendered::json(json).labelled(Format::Schema)
        })
    }
}

/// Parsing can take a while, so it does not run on an async thread.
pub async fn parsed(source: Source) -> Result<Arc<Schema>, Problem> {
    match source.known() {
        Some(known) => Ok(known?),
        None => Ok(tokio::task::spawn_blocking(move || source.schema()).await??),
    }
}

fn misfit(data: &Framed<'_>, error: &schemas::ValueError) -> String {
    format!("the bytes do not fit {}: {error}", data.key)
}

fn stored(record: &Record, part: Part) -> Option<&[u8]> {
    if part == Part::Key {
        record.key.as_deref()
    } else {
        record.value.as_deref()
    }
}

pub(crate) fn schema_header(headers: &[RecordHeader], part: Part) -> Option<&[u8]> {
    headers
        .iter()
        .rfind(|header| header.key == part.header())?
        .value
        .as_deref()
}

#[inline(always)]
fn framed(record: &Record, part: Part) -> Option<Framed<'_>> {
    Framed::of(stored(record, part)?, schema_header(&record.headers, part))
}
