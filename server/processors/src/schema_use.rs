//! Decodes the inputs of a processor, and encodes its results, with the schemas of the node's registry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{CallContext, Client};
use deployment::Deployment;
use model::TopicName;
use model::record_batch::Record;
use plugin::Header;
use plugin::schemas::{Decode, Decoder, InputFormat, OutputSchema, SCHEMA_HEADER};
use registry::{Registry, Wanted};
use schemas::store::{Code, DEFAULT_CONTEXT, Deleted, Source, Store, Version, Which, topic_of};
use schemas::{Framed, Part, Schema, SchemaKey, Style};
use security::{Authorizer, Operation, Resource};

use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

/// How many schemas one batch remembers.
const REMEMBERED_MAX: usize = 64;
/// How often a worker asks whether the schema of its results still exists.
const DOUBT_INTERVAL: Duration = Duration::from_secs(5);

/// The schemas that somebody may use for the values of one topic.
#[derive(Clone)]
pub(crate) struct TopicSchemas {
    registry: Arc<Registry>,
    authorizer: Authorizer,
    user: CallContext,
    subject: String,
    /// Without it, a value with an unknown id may count as other bytes that look like one.
    pub(crate) requires_schema: bool,
}

/// Writes JSON in the schema that a deployment has pinned.
pub(crate) struct Encoder {
    pinned: OutputSchema,
    schema: Arc<Schema>,
    /// For a forwarded value.
    inputs: TopicSchemas,
    doubted: Mutex<Instant>,
}

impl TopicSchemas {
    pub(crate) fn new(registry: &Arc<Registry>, client: &Client, user: &CallContext, topic: &TopicName) -> Self {
        TopicSchemas {
            registry: registry.clone(),
            authorizer: client.authorizer().clone(),
            user: user.clone(),
            subject: Part::Value.subject(topic.as_str()),
            requires_schema: false,
        }
    }

    /// Waits until the registry has every schema that these values name, each with its header.
    ///
    /// # Errors
    /// If one is unknown, and the registry cannot be read or may have lost it.
    pub(crate) async fn learn<'a>(
        &self,
        values: impl Iterator<Item = (Option<&'a [u8]>, Option<&'a [u8]>)>,
    ) -> Result<(), String> {
        let mut last = None;
        let keys = values.filter_map(|(value, header)| Some(Framed::of(value?, header)?.key));
        // A right can come with a registration that this node has not seen yet.
        let is_unknown = |key: &SchemaKey| {
            self.registry
                .knowing(*key, &self.subject)
                .is_none_or(|it| self.permitted(&it, *key).is_none())
        };
        let unknown = BTreeSet::from_iter(keys.filter(|key| last.replace(*key) != Some(*key)).filter(is_unknown));
        if unknown.is_empty() {
            return Ok(());
        }
        let wanted = Vec::from_iter(unknown.iter().map(|key| Wanted::Schema(*key, self.subject.clone())));
        match self.registry.load(&wanted).await {
            // A pipeline on a worker without a registry sees other bytes.
            Err(error) if error.code == Code::NotPermitted && !self.requires_schema => Ok(()),
            Err(error) => Err(error.to_string()),
            // The records are good, and their schema can be restored.
            Ok(store) => unknown
                .iter()
                .try_for_each(|key| self.registry.check_not_lost(&store, *key, &self.subject)),
        }
    }

    /// Puts what the header says before the value, where a prefix would be.
    pub(crate) fn with_prefix(&self, value: &[u8], header: &[u8]) -> Option<Bytes> {
        let key = Framed::of(value, Some(header))?.key;
        self.registry.store().holders(key, &self.subject).next()?;
        Some([header, value].concat().into())
    }

    fn permitted<'a>(&self, store: &'a Store, key: SchemaKey) -> Option<&'a Version> {
        let may_see = |subject: &str| {
            self.authorizer
                .allows(&self.user, Operation::Describe, Resource::Topic(topic_of(subject)))
        };
        store
            .holders(key, &self.subject)
            .find(|it| store.is_needed_by(it, may_see))
    }

    /// It may parse the schema, which takes a while.
    fn find(&self, key: SchemaKey) -> Option<Result<Arc<Schema>, String>> {
        let source = {
            let store = self.registry.store();
            if store.holders(key, &self.subject).next().is_none() {
                // Other bytes can look like an id, but hardly like one that was given out, or in a topic that has a subject.
                let was_given =
                    matches!(key, SchemaKey::Id(id) if (1..=store.highest_id(DEFAULT_CONTEXT)).contains(&id));
                let is_expected =
                    self.requires_schema || was_given || store.versions(&self.subject, Deleted::Included).is_ok();
                return is_expected.then(|| Err(format!("the value names {key}, which is not registered")));
            }
            self.permitted(&store, key).map(|it| store.source(it))
        };
        let denied = || {
            format!(
                "{} lacks the right Describe on the topic of a subject that has {key}",
                self.user.principal
            )
        };
        Some(
            source
                .ok_or_else(denied)
                .and_then(|it| it.schema().map_err(|error| error.to_string())),
        )
    }
}

impl Decoder for TopicSchemas {
    fn begin<'a>(&'a self, only: Option<&'a [String]>) -> Box<Decode<'a>> {
        let mut known = BTreeMap::new();
        Box::new(move |value, header, json| {
            let data = Framed::of(value, header)?;
            if known.len() > REMEMBERED_MAX {
                known.clear();
            }
            let misfit = |error| format!("the value does not fit {}: {error}", data.key);
            Some(
                match known.entry(data.key).or_insert_with(|| self.find(data.key)).as_ref()? {
                    Ok(schema) => schema.decode(&data, Style::Plain, only, json).map_err(misfit),
                    Err(reason) => Err(reason.clone()),
                },
            )
        })
    }
}

impl Encoder {
    /// # Errors
    /// If the registry cannot be read, or no longer has the schema.
    pub(crate) async fn new(pinned: &OutputSchema, inputs: TopicSchemas) -> Result<Self, String> {
        let (OutputSchema { subject, id }, registry) = (pinned, &inputs.registry);
        let find = |store: &Store| {
            let mut versions = store.holders(SchemaKey::Id(*id), subject);
            versions.find(|it| *it.subject == **subject).map(|it| store.source(it))
        };
        let known = registry.known().and_then(|it| find(&it));
        let source = match known {
            Some(source) => Some(source),
            None => {
                let wanted = [
                    Wanted::Schema(SchemaKey::Id(*id), subject.clone()),
                    Wanted::Subject(subject.clone()),
                ];
                find(&*registry.load(&wanted).await.map_err(|error| error.to_string())?)
            }
        };
        let source = source.ok_or_else(|| gone(pinned))?;
        let schema = parsed(source).await.map_err(|error| error.to_string())?;
        Ok(Encoder {
            pinned: pinned.clone(),
            schema,
            inputs,
            doubted: Mutex::new(Instant::now()),
        })
    }

    /// # Errors
    /// If the schema has been deleted for good, so that nobody could read further results.
    pub(crate) fn check(&self) -> Result<(), String> {
        let (OutputSchema { subject, id }, registry) = (&self.pinned, &self.inputs.registry);
        let mut doubted = self.doubted.lock().unwrap_or_else(PoisonError::into_inner);
        if doubted.elapsed() > DOUBT_INTERVAL {
            *doubted = Instant::now();
            registry.doubt(*id, subject.clone());
        }
        let is_kept = |store: &Store| {
            store
                .holders(SchemaKey::Id(*id), subject)
                .any(|it| *it.subject == **subject)
        };
        registry
            .known()
            .is_some_and(|it| is_kept(&it))
            .then_some(())
            .ok_or_else(|| gone(&self.pinned))
    }

    /// The result encodes one value after another, and leaves one that it refuses as it is. A forwarded value keeps its bytes if the
    /// subject has its schema.
    pub(crate) fn begin(&self) -> impl FnMut(&mut Option<Bytes>, &mut Vec<Header>) -> Result<(), String> {
        let (OutputSchema { subject, id }, mut writers) = (&self.pinned, BTreeMap::new());
        move |value, headers| {
            let Some(bytes) = value.as_deref() else { return Ok(()) };
            let header = headers
                .iter()
                .rfind(|it| it.name == SCHEMA_HEADER)
                .and_then(|it| it.value.as_deref());
            let is_of_subject = |key| {
                self.inputs
                    .registry
                    .store()
                    .holders(key, subject)
                    .any(|it| *it.subject == **subject)
            };
            let data = Framed::of(bytes, header);
            if data.as_ref().is_some_and(|it| is_of_subject(it.key)) {
                return Ok(());
            }
            if writers.len() > REMEMBERED_MAX {
                writers.clear();
            }
            let writer = data.as_ref().and_then(|it| {
                writers
                    .entry(it.key)
                    .or_insert_with(|| self.inputs.find(it.key))
                    .clone()
            });
            let misfit = |cause: &dyn std::fmt::Display| {
                format!("the result does not fit schema {id} of subject {subject}: {cause}")
            };
            let encoded = match writer.transpose()?.zip(data) {
                Some((writer, data)) => self.schema.convert(*id, &writer, &data),
                None => self.schema.encode(
                    *id,
                    std::str::from_utf8(bytes).map_err(|_| misfit(&"it is not JSON"))?,
                    None,
                    Style::Plain,
                ),
            };
            *value = Some(encoded.map_err(|error| misfit(&error))?.into());
            headers.retain(|it| it.name != SCHEMA_HEADER);
            Ok(())
        }
    }
}

impl Plugins {
    /// Checks that the cluster can do what the deployment asks of schemas, and fixes the id of its output's schema.
    pub(crate) async fn pin_schema(&self, deployment: &mut Deployment) -> Result<(), Error> {
        let field = match (&deployment.output_schema, deployment.input_format) {
            (Some(_), _) => "output_subject",
            (None, InputFormat::Schema) => "input_format",
            (None, InputFormat::Bytes) => return Ok(()),
        };
        if let Err(reason) = self.placement.layout().check_releases() {
            let detail = format!("`{field}` cannot be used beside a broker of an earlier release: {reason}");
            return Err(Error::new(Refusal::OutdatedBrokers, detail));
        }
        let subject = deployment.output_schema.as_ref().map_or_else(
            || Part::Value.subject(deployment.input.as_str()),
            |it| it.subject.clone(),
        );
        let store = self
            .registry
            .load(&[Wanted::Version(subject, Which::Latest)])
            .await
            .map_err(|error| refusal(field, &error))?;
        if let Some(output) = deployment.output_schema.as_mut().filter(|it| it.id == 0) {
            let latest = store.version(&output.subject, Which::Latest, Deleted::Hidden);
            let latest = latest.map_err(|error| refusal(field, &error))?;
            (output.subject, output.id) = (latest.subject.to_string(), latest.id);
        }
        Ok(())
    }
}

fn gone(OutputSchema { subject, id }: &OutputSchema) -> String {
    format!("subject {subject} no longer has schema {id}; deploy again to use its latest schema")
}

pub(crate) fn value_and_header(record: &Record) -> (Option<&[u8]>, Option<&[u8]>) {
    let header = record.headers.iter().rfind(|it| it.key == SCHEMA_HEADER);
    (record.value.as_deref(), header.and_then(|it| it.value.as_deref()))
}

/// Parsing can take a while, so it does not run on an async thread.
pub(crate) async fn parsed(source: Source) -> Result<Arc<Schema>, Error> {
    blocking(move || source.schema())
        .await?
        .map_err(|error| refusal("schema", &error))
}

pub(crate) fn refusal(field: &'static str, error: &schemas::store::Error) -> Error {
    match error.code {
        Code::Timeout => Error::new(Refusal::NotReady, error.to_string()),
        _ => Error::field(field, error.to_string()),
    }
}

#[inline]
pub(crate) fn may_name_schema<'a>(key: Option<&[u8]>, mut header_names: impl Iterator<Item = &'a [u8]>) -> bool {
    // A small 64-bit number looks like the id 0, which no schema has.
    let has_prefix = |key| Framed::of(key, None).is_some_and(|it| it.key != SchemaKey::Id(0));
    key.is_some_and(|key| has_prefix(key) || header_names.any(|it| it == Part::Key.header()))
}
