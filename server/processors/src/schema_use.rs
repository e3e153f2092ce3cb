//! Decodes the inputs of a processor, and encodes its results, with the schemas of the node's registry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{CallContext, Client};
use deployment::Deployment;
use model::record_batch::Record;
use model::{Monotonic, TopicName};
use plugin::Header;
use plugin::schemas::{Decode, Decoder, InputFormat, OutputSchema, SCHEMA_HEADER};
use registry::{Registry, Wanted};
use schemas::store::{Code, DEFAULT_CONTEXT, Deleted, Source, Store, Version, Which, topic_of};
use schemas::{ChangedNames, Framed, Part, Schema, SchemaKey, Style};
use security::{Authorizer, Operation, Resource};

use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;

/// How many schemas one batch remembers.
const REMEMBERED_MAX: usize = 64;
/// How many unknown schemas one batch of waiting records notes.
const MISSED_MAX: usize = 1_024;
/// How often a worker asks whether the schema of its results still exists.
const DOUBT_INTERVAL: Duration = Duration::from_secs(5);
/// How often the registry is asked about binary keys that look as if they named a schema.
const KEY_SUBJECT_INTERVAL: Duration = Duration::from_secs(5);
/// How many of a subject's latest versions are compared to find its changed fields.
const COMPARED_VERSIONS_MAX: usize = 256;

/// The schemas that somebody may use for the values or the keys of one topic.
#[derive(Clone)]
pub(crate) struct TopicSchemas {
    topic: TopicName,
    part: Part,
    registry: Arc<Registry>,
    authorizer: Authorizer,
    user: CallContext,
    subject: String,
    /// Without it, a value with an unknown id may count as other bytes that look like one.
    pub(crate) requires_schema: bool,
    /// See [`Schema::decode_connect`].
    pub(crate) converts_connect_types: bool,
    /// See [`Schema::decode_with_nulls`].
    pub(crate) shows_unset_fields: bool,
    /// It decodes for all who may read the topic, so it uses only the schemas of the topic's own subjects.
    pub(crate) is_shared: bool,
    pub(crate) readers: Vec<ReaderSchema>,
    /// Set if it decodes values that were not [learnt](TopicSchemas::learn) first.
    pub(crate) missed: Option<Arc<MissedSchemas>>,
}

/// The schemas that a decoder has needed before this node had asked for them, each with the subject of its topic.
///
/// A record that waits in a `delay` keeps its stored bytes. After a restart, it can leave before any new one names its schema.
#[derive(Default)]
pub(crate) struct MissedSchemas(Mutex<BTreeSet<(SchemaKey, String)>>);

/// The version by which a pipeline sees all records of a subject. See [`Schema::decode_version`].
#[derive(Clone)]
pub(crate) struct ReaderSchema {
    subject: String,
    schema: Arc<Schema>,
}

/// How the data of one schema is decoded.
struct Decoding {
    writer: Arc<Schema>,
    reader: Option<Arc<Schema>>,
}

/// Writes JSON in the schema that a deployment has pinned.
pub(crate) struct Encoder {
    pinned: OutputSchema,
    schema: Arc<Schema>,
    /// For a forwarded value.
    inputs: TopicSchemas,
    /// The subjects of all values that a result can be made of.
    input_subjects: Vec<String>,
    doubted: Mutex<Instant>,
}

impl TopicSchemas {
    pub(crate) fn new(registry: &Arc<Registry>, client: &Client, user: &CallContext, topic: &TopicName) -> Self {
        TopicSchemas {
            topic: topic.clone(),
            part: Part::Value,
            registry: registry.clone(),
            authorizer: client.authorizer().clone(),
            user: user.clone(),
            subject: Part::Value.subject(topic.as_str()),
            requires_schema: false,
            converts_connect_types: false,
            shows_unset_fields: false,
            is_shared: false,
            readers: Vec::new(),
            missed: None,
        }
    }

    /// Binary keys can look as if they named a schema, so it decodes keys only if the topic has a subject for them.
    pub(crate) fn keys(&self) -> TopicSchemas {
        TopicSchemas {
            part: Part::Key,
            subject: Part::Key.subject(self.topic.as_str()),
            requires_schema: false,
            shows_unset_fields: false,
            readers: Vec::new(),
            ..self.clone()
        }
    }

    /// Like [`TopicSchemas::learn`], for [keys](TopicSchemas::keys). `asks_at` is when to ask again for a subject that did not exist.
    /// Returns whether some keys seem to name a schema, and stay bytes because there is no such subject.
    pub(crate) async fn learn_keys<'a>(
        &self,
        keys: impl Iterator<Item = (Option<&'a [u8]>, Option<&'a [u8]>)>,
        asks_at: &mut Monotonic,
    ) -> Result<bool, String> {
        let named =
            Vec::from_iter(keys.filter(|(key, header)| key.is_some_and(|key| framed_key(key, *header).is_some())));
        if named.is_empty() {
            return Ok(false);
        }
        if !self.finds_subject(asks_at).await? {
            return Ok(true);
        }

        self.learn(named.into_iter()).await?;
        Ok(false)
    }

    /// Asks the registry for a subject that did not exist, unless it is too early for that.
    pub(crate) async fn finds_subject(&self, asks_at: &mut Monotonic) -> Result<bool, String> {
        let now = client::clock::monotonic();
        if !self.has_subject() && now >= *asks_at {
            self.load_subject().await?;
            *asks_at = now.plus(KEY_SUBJECT_INTERVAL);
        }
        Ok(self.has_subject())
    }

    pub(crate) async fn load_subject(&self) -> Result<(), String> {
        load(&self.registry, &[Wanted::Subject(self.subject.clone())]).await
    }

    fn has_subject(&self) -> bool {
        self.registry.store().versions(&self.subject, Deleted::Included).is_ok()
    }

    fn decoding(&self, key: SchemaKey) -> Option<Result<Decoding, String>> {
        if self.part == Part::Key && !self.has_subject() {
            return None;
        }
        if let Some(missed) = &self.missed
            && self.registry.knowing(key, &self.subject).is_none()
        {
            missed.add(key, &self.subject);
        }

        let writer = match self.find(key)? {
            Ok(writer) => writer,
            Err(reason) => return Some(Err(reason)),
        };

        let is_of_subject = |reader: &&ReaderSchema| {
            let store = self.registry.store();
            store
                .holders(key, &self.subject)
                .any(|version| *version.subject == reader.subject)
        };
        let reader = self
            .readers
            .iter()
            .find(is_of_subject)
            .map(|reader| reader.schema.clone());
        let reader = reader.filter(|reader| !Arc::ptr_eq(reader, &writer) && reader.completes(&writer));
        Some(Ok(Decoding { writer, reader }))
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
            if self.is_shared {
                return topic_of(subject) == self.topic.as_str();
            }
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
                return is_expected
                    .then(|| Err(format!("the {} names {key}, which is not registered", self.part.name())));
            }
            self.permitted(&store, key).map(|it| store.source(it))
        };
        let denied = || {
            if self.is_shared {
                return format!("no subject of topic {} has {key}", self.topic);
            }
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
            let data = match self.part {
                Part::Key => framed_key(value, header)?,
                Part::Value => Framed::of(value, header)?,
            };
            if known.len() > REMEMBERED_MAX {
                known.clear();
            }

            let decoded = match known
                .entry(data.key)
                .or_insert_with(|| self.decoding(data.key))
                .as_ref()?
            {
                Err(reason) => return Some(Err(reason.clone())),
                Ok(Decoding { writer, .. }) if self.converts_connect_types => writer.decode_connect(&data, json),
                Ok(Decoding { writer, .. }) if self.shows_unset_fields => writer.decode_with_nulls(&data, json),
                Ok(Decoding {
                    writer,
                    reader: Some(reader),
                }) => reader.decode_version(writer, &data, json),
                Ok(Decoding { writer, reader: None }) => writer.decode(&data, Style::Plain, only, json),
            };
            Some(decoded.map_err(|error| format!("the {} does not fit {}: {error}", self.part.name(), data.key)))
        })
    }

    fn of_keys(&self) -> Option<Arc<dyn Decoder>> {
        Some(Arc::new(self.keys()))
    }

    fn with_connect_types(&self) -> Option<Arc<dyn Decoder>> {
        Some(Arc::new(TopicSchemas {
            converts_connect_types: true,
            ..self.clone()
        }))
    }
}

impl MissedSchemas {
    /// Returns whether the registry has one of them. What was decoded without it is then wrong.
    ///
    /// # Errors
    /// If the registry cannot be read.
    pub(crate) async fn load(&self, registry: &Registry) -> Result<bool, String> {
        let missed = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        if missed.is_empty() {
            return Ok(false);
        }

        let wanted = missed
            .iter()
            .map(|(key, subject)| Wanted::Schema(*key, subject.clone()));
        load(registry, &Vec::from_iter(wanted)).await?;
        Ok(missed
            .iter()
            .any(|(key, subject)| registry.knowing(*key, subject).is_some()))
    }

    fn add(&self, key: SchemaKey, subject: &str) {
        let mut missed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if missed.len() < MISSED_MAX {
            missed.insert((key, subject.to_owned()));
        }
    }
}

impl ReaderSchema {
    /// `None` if the topic's values have no subject, or the registry cannot be read.
    pub(crate) async fn latest(registry: &Registry, topic: &TopicName) -> Option<Self> {
        let subject = Part::Value.subject(topic.as_str());
        let source = {
            let store = registry
                .load(&[Wanted::Version(subject.clone(), Which::Latest)])
                .await
                .ok()?;
            store.source(store.version(&subject, Which::Latest, Deleted::Hidden).ok()?)
        };

        let schema = parsed(source).await.ok()?;
        Some(ReaderSchema { subject, schema })
    }

    /// Leaves out a schema that was deleted for good. The records then keep their own fields.
    ///
    /// # Errors
    /// If the registry cannot be read.
    pub(crate) async fn load_all(registry: &Registry, pinned: &[OutputSchema]) -> Result<Vec<Self>, String> {
        let mut readers = Vec::new();
        for pinned in pinned {
            if let Some(schema) = load_pinned(registry, pinned).await? {
                let subject = pinned.subject.clone();
                readers.push(ReaderSchema { subject, schema });
            }
        }
        Ok(readers)
    }
}

impl Encoder {
    /// # Errors
    /// If the registry cannot be read, or no longer has the schema.
    pub(crate) async fn new(
        pinned: &OutputSchema,
        inputs: TopicSchemas,
        input_subjects: Vec<String>,
    ) -> Result<Self, String> {
        let schema = load_pinned(&inputs.registry, pinned).await?;
        let schema = schema.ok_or_else(|| gone(pinned))?;
        Ok(Encoder {
            pinned: pinned.clone(),
            schema,
            inputs,
            input_subjects,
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

    /// The fields that the versions of the inputs differ in. A result may have them, although the pinned schema does not.
    ///
    /// # Errors
    /// If the registry cannot be read.
    pub(crate) async fn changed_names(&self) -> Result<ChangedNames, String> {
        let registry = &self.inputs.registry;
        let wanted = Vec::from_iter(self.input_subjects.iter().cloned().map(Wanted::Subject));
        load(registry, &wanted).await?;

        let sources_of = |subject: &String| {
            let store = registry.store();
            let versions = store.versions(subject, Deleted::Included).unwrap_or_default();
            let latest = versions.into_iter().rev().take(COMPARED_VERSIONS_MAX);
            Vec::from_iter(latest.map(|version| store.source(version)))
        };
        let subjects = Vec::from_iter(self.input_subjects.iter().map(sources_of));

        let comparing = blocking(move || {
            let mut changed = ChangedNames::default();
            for sources in subjects {
                let versions = Vec::from_iter(sources.iter().filter_map(|source| source.schema().ok()));
                changed.add(&Vec::from_iter(versions.iter().map(|version| &**version)));
            }
            changed
        });
        comparing.await.map_err(|error| error.to_string())
    }

    /// The result encodes one value after another, and leaves one that it refuses as it is. A forwarded value keeps its bytes if the
    /// subject has its schema. With `changed`, it leaves out those of these fields that the schema lacks.
    pub(crate) fn begin(
        &self,
        changed: Option<&ChangedNames>,
    ) -> impl FnMut(&mut Option<Bytes>, &mut Vec<Header>) -> Result<(), String> {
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
            let text = || std::str::from_utf8(bytes).map_err(|_| misfit(&"it is not JSON"));
            let encoded = match (writer.transpose()?.zip(data), changed) {
                (Some((writer, data)), None) => self.schema.convert(*id, &writer, &data),
                (Some((writer, data)), Some(changed)) => {
                    let mut json = Vec::new();
                    let decoded = writer.decode(&data, Style::Plain, None, &mut json);
                    decoded.and_then(|()| {
                        self.schema
                            .encode_without(*id, &String::from_utf8_lossy(&json), changed)
                    })
                }
                (None, None) => self.schema.encode(*id, text()?, None, Style::Plain),
                (None, Some(changed)) => self.schema.encode_without(*id, text()?, changed),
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

/// `None` if the subject no longer has the schema.
async fn load_pinned(registry: &Registry, pinned: &OutputSchema) -> Result<Option<Arc<Schema>>, String> {
    let OutputSchema { subject, id } = pinned;
    let find = |store: &Store| {
        let mut versions = store.holders(SchemaKey::Id(*id), subject);
        versions
            .find(|version| *version.subject == **subject)
            .map(|version| store.source(version))
    };

    let mut source = registry.known().and_then(|store| find(&store));
    if source.is_none() {
        let wanted = [
            Wanted::Schema(SchemaKey::Id(*id), subject.clone()),
            Wanted::Subject(subject.clone()),
        ];
        source = find(&*registry.load(&wanted).await.map_err(|error| error.to_string())?);
    }

    let Some(source) = source else { return Ok(None) };
    parsed(source).await.map(Some).map_err(|error| error.to_string())
}

async fn load(registry: &Registry, wanted: &[Wanted]) -> Result<(), String> {
    match registry.load(wanted).await {
        // A worker without a registry knows no schemas.
        Err(error) if error.code != Code::NotPermitted => Err(error.to_string()),
        _ => Ok(()),
    }
}

/// A small 64-bit number looks like the id 0, which no schema has.
fn framed_key<'a>(key: &'a [u8], header: Option<&'a [u8]>) -> Option<Framed<'a>> {
    Framed::of(key, header).filter(|data| data.key != SchemaKey::Id(0))
}

pub(crate) fn key_and_header(record: &Record) -> (Option<&[u8]>, Option<&[u8]>) {
    let header = record.headers.iter().rfind(|header| header.key == Part::Key.header());
    (record.key.as_deref(), header.and_then(|header| header.value.as_deref()))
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
    key.is_some_and(|key| framed_key(key, None).is_some() || header_names.any(|it| it == Part::Key.header()))
}
