//! Encodes the JSON of keys and values by a registered schema.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use client::CallContext;
use model::TopicName;
use registry::Wanted;
use schemas::store::{Candidate, Code, Deleted, Store, Version, Which};
use schemas::{Format, Part, Schema, SchemaKey, Style};
use security::Operation::{Describe, Write};

use crate::format::RecordSchema;
use crate::gateway::Shared;
use crate::problem::{Problem, RecordProblem};
use crate::schema_access::SchemaUser;
use crate::schema_reading::parsed;
use crate::streaming_produce::Drafted;

/// The different schemas of the records that are encoded together.
const SCHEMAS_MAX: usize = 1000;
/// Defaults can make an encoding much larger than its JSON.
const ENCODED_BYTES_MAX: usize = 64 << 20;

/// Which schema a request wants for a key or a value.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Choice {
    pub named: RecordSchema,
    /// The rest is for the REST Proxy. A text is registered if it is new.
    pub text: Option<Arc<str>>,
    pub format: Option<Format>,
    /// What comes before the record's name in the subject, if the strategy uses that name.
    pub subject_prefix: Option<String>,
}

/// A part of the record at this index, which still holds its JSON.
pub struct Pending {
    pub index: usize,
    pub part: Part,
    pub choice: Choice,
}

pub struct Encoder<'a> {
    gateway: &'a Shared,
    user: SchemaUser,
    topic: &'a TopicName,
    style: Style,
}

type Chosen = (Version, Arc<Schema>);

impl<'a> Encoder<'a> {
    pub fn new(gateway: &'a Shared, caller: &CallContext, topic: &'a TopicName, style: Style) -> Self {
        Encoder {
            gateway,
            user: SchemaUser::new(&gateway.client, caller),
            topic,
            style,
        }
    }

    /// A record that cannot be encoded becomes its error. Returns the version that each part has got.
    ///
    /// # Errors
    /// If the registry cannot be read. No record may be written then, or a retry would change their order.
    pub async fn encode(
        &self,
        pending: Vec<Pending>,
        records: &mut [Drafted],
    ) -> Result<Vec<Option<Version>>, Problem> {
        let (mut chosen, mut work) = (BTreeMap::new(), Vec::new());
        for Pending { index, part, choice } in &pending {
            let key = (*part == Part::Key, choice);
            let json = records[*index].as_mut().ok().and_then(|it| half(it, *part).clone());
            if json.is_some() && !chosen.contains_key(&key) {
                let found = match chosen.len() < SCHEMAS_MAX {
                    true => self.choose(*part, choice).await,
                    false => Err(Problem::invalid(format!(
                        "a request can use at most {SCHEMAS_MAX} schemas"
                    ))),
                };
                if let Some(problem) = found.as_ref().err().filter(|it| it.status().is_server_error()) {
                    return Err(problem.clone());
                }
                chosen.insert(key, found);
            }
            work.push(json.map(|json| (json, *part, chosen[&key].clone(), choice.named.message.clone())));
        }
        let (style, mut bytes) = (self.style, 0);
        let encode = move |(json, part, chosen, message): (Bytes, Part, Result<Chosen, Problem>, Option<String>)| {
            let ((version, schema), part) = (chosen?, part.name());
            if bytes > ENCODED_BYTES_MAX {
                return Err(RecordProblem::invalid(format!(
                    "the request encodes to more than {} MiB",
                    ENCODED_BYTES_MAX >> 20
                )));
            }
            let encoded = schema
                .encode(version.id, &String::from_utf8_lossy(&json), message.as_deref(), style)
                .map_err(|error| {
                    let detail = format!(
                        "the {part} does not fit version {} of subject {}: {error}",
                        version.number, version.subject
                    );
                    RecordProblem {
                        field: Some(error.path),
                        ..RecordProblem::refused("invalid_for_schema", detail)
                    }
                })?;
            bytes += encoded.len();
            Ok((version, encoded))
        };
        let encode_all = move || {
            let mut encode = encode;
            Vec::from_iter(work.into_iter().map(|it| it.map(&mut encode)))
        };
        let encoded = pending.iter().zip(tokio::task::spawn_blocking(encode_all).await?);
        let versions = encoded.map(
            |(Pending { index, part, .. }, encoded)| match (&mut records[*index], encoded?) {
                (Ok(record), Ok((version, bytes))) => {
                    *half(record, *part) = Some(bytes.into());
                    // It would name the schema of the record that this one was copied from.
                    record.headers.retain(|it| it.key != part.header());
                    Some(version)
                }
                (record @ Ok(_), Err(problem)) => {
                    *record = Err(problem);
                    None
                }
                (Err(_), _) => None,
            },
        );
        Ok(versions.collect())
    }

    pub async fn choose(&self, part: Part, choice: &Choice) -> Result<Chosen, Problem> {
        let registry = &self.gateway.plugins.registry;
        let usual = choice
            .named
            .subject
            .clone()
            .unwrap_or_else(|| part.subject(self.topic.as_str()));
        let known = choice
            .named
            .id
            .and_then(|id| Some((registry.knowing(SchemaKey::Id(id), &usual)?, id)));
        let known = known.and_then(|(store, id)| self.user.find_settled(&store, SchemaKey::Id(id), &usual).cloned());
        let version = match (known.filter(|it| has_names(it, &choice.named)), &choice.text) {
            (Some(version), _) => version,
            (None, Some(text)) if choice.named.id.is_none() => self.register(usual, text, choice).await?,
            (None, _) => {
                let wanted = match choice.named.id {
                    Some(id) => Wanted::Schema(SchemaKey::Id(id), usual.clone()),
                    None => Wanted::Version(usual.clone(), choice.named.version.map_or(Which::Latest, Which::Number)),
                };
                self.find(&*registry.load(&[wanted]).await?, &usual, choice)?.clone()
            }
        };
        let wanted = choice.format.filter(|it| *it != version.content.format);
        if let Some(wanted) = wanted {
            let detail = format!(
                "schema {} is {}, but the request is for {}",
                version.id,
                version.content.format.name(),
                wanted.name()
            );
            return Err(Problem::unprocessable("wrong_schema", detail));
        }
        let source = registry.store().source(&version);
        Ok((version, parsed(source).await?))
    }

    fn find<'s>(&self, store: &'s Store, subject: &str, choice: &Choice) -> Result<&'s Version, Problem> {
        let (named, subject) = (
            &choice.named,
            &store.alias(subject).unwrap_or_else(|| subject.to_owned()),
        );
        let Some(id) = named.id else {
            if choice.subject_prefix.is_some() && named.subject.is_none() {
                return Err(Problem::unprocessable(
                    "wrong_schema",
                    "a strategy by record name needs `schema` or `schema_id`",
                ));
            }
            self.user.check(Describe, subject)?;
            return Ok(store.version(
                subject,
                named.version.map_or(Which::Latest, Which::Number),
                Deleted::Hidden,
            )?);
        };
        let found = self.user.find(store, SchemaKey::Id(id), subject)?;
        // In a file from another cluster, the id may stand for another schema.
        match named.subject.is_none()
            || store
                .holders(SchemaKey::Id(id), subject)
                .any(|it| *it.subject == **subject)
        {
            true => Ok(found),
            false => Err(Code::IdMismatch
                .because(format!("subject {subject} does not have the schema with the id {id}"))
                .into()),
        }
    }

    async fn register(&self, usual: String, text: &Arc<str>, choice: &Choice) -> Result<Version, Problem> {
        let (registry, schema_type) = (&self.gateway.plugins.registry, choice.format.unwrap_or_default());
        let subject = match choice
            .subject_prefix
            .as_ref()
            .filter(|_| choice.named.subject.is_none())
        {
            Some(prefix) => {
                let text = text.clone();
                let name = registry
                    .examine_subject(usual, move |_, _| {
                        Ok(Schema::parse(schema_type, &text, &[])?.record_name(None))
                    })
                    .await?;
                format!(
                    "{prefix}{}",
                    name.ok_or_else(|| Code::InvalidSchema.because("the schema has no name for a subject"))?
                )
            }
            None => usual,
        };
        let subject = registry.load(&[]).await?.alias(&subject).unwrap_or(subject);
        self.user.check(Write, &subject)?;
        let candidate = Candidate {
            schema: Some(text.to_string()),
            schema_type,
            ..Candidate::default()
        };
        Ok(registry.register(subject, candidate).await?)
    }
}

fn has_names(version: &Version, named: &RecordSchema) -> bool {
    named.subject.as_deref().is_none_or(|it| it == &*version.subject)
}

fn half(record: &mut client::ProduceRecord, part: Part) -> &mut Option<Bytes> {
    match part {
        Part::Key => &mut record.key,
        Part::Value => &mut record.value,
    }
}
