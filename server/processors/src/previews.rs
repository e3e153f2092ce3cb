//! Tries the text of a pipeline on records of its topics, which it reads as the caller. It writes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client, FetchLimits, Start};
use deployment::pipeline::StoredPipeline;
use deployment::stage::StateAction;
use deployment::{Deployment, ProcessorName, typed_keys};
use model::record_batch::Record;
use model::{ErrorCode, Monotonic, PartitionIndex, Timestamp, TopicName};
use pipeline::compile::{Compiled, compile};
use pipeline::file::{FILE_BYTES_MAX, Pipeline};
use pipeline::trial::TopicRecord;
use pipeline::trial::preview::{Preview, Sample, Sources};
use pipeline::yaml;
use plugin::error::lossy;
use plugin::schemas::{Decoder, KEY_SCHEMA_HEADER, SCHEMA_HEADER};
use plugin::{Digest, Header};
use registry::Registry;
use registry::{Inquirer, NodeCatalog};
use security::Operation;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

use crate::coders::Coders;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;
use crate::schema_use::{ReaderSchema, TopicSchemas, key_and_header, value_and_header};
use crate::scripts::Scripts;

pub(crate) const READ_TIME_MAX: Duration = Duration::from_secs(10);
const RUN_TIME_MAX: Duration = Duration::from_secs(10);
/// The name of a pipeline that has none yet. Warnings show it in commands.
const NAME_DEFAULT: &str = "NAME";
/// The latest records of the input that are tried. The newest one always is.
const INPUT_RECORDS_MAX: usize = 100;
const INPUT_BYTES_MAX: usize = 1 << 20;
/// The records from which they are chosen.
const INPUT: Extent = Extent {
    start: Start::Last(INPUT_RECORDS_MAX as u64),
    partitions_max: 8,
    records_max: 8 * INPUT_RECORDS_MAX,
    bytes_max: 8 * INPUT_BYTES_MAX,
};
/// The topics of all lookups and joins share these records and bytes.
const OTHERS: Extent = Extent {
    start: Start::Earliest,
    partitions_max: 64,
    records_max: 50_000,
    bytes_max: 16 << 20,
};
/// The partners of a stream's latest records are at the end of the other stream.
const STREAM_START: Start = Start::Last(1_000);

/// A pipeline to try.
pub struct PipelineDraft {
    pub name: Option<String>,
    pub text: String,
    /// The module for each path in the text.
    pub modules: BTreeMap<String, Digest>,
    /// The pipeline of that name, if the caller may change it. Its secrets stand in for the hidden ones.
    pub stored: Option<Arc<StoredPipeline>>,
    /// Without any, the latest records of `from` are tried.
    pub records: Vec<TopicRecord>,
    /// The topic of each record. The default is the first of `from`.
    pub topics: Vec<Option<String>>,
}

impl Plugins {
    /// `turn` is held until the work has ended. A request that is cancelled ends it early.
    ///
    /// # Errors
    /// If the caller may not read a topic of the pipeline, or a topic or a module cannot be read.
    pub async fn preview_pipeline(
        self: &Arc<Self>,
        caller: &CallContext,
        mut draft: PipelineDraft,
        turn: OwnedMutexGuard<()>,
    ) -> Result<Preview, Error> {
        let plugins = self.clone();
        let mut records = std::mem::take(&mut draft.records);
        let topics = std::mem::take(&mut draft.topics);
        let author = caller.clone();
        let (checked, turn) = blocking(move || (draft.check(&plugins, &author), turn)).await?;
        let CheckedDraft {
            pipeline,
            mut compiled,
            scripts,
            moves_secret,
        } = match checked {
            Ok(checked) => checked,
            Err(Error::InvalidPipeline(errors)) => return Ok(Preview::refused(errors)),
            Err(error) => return Err(error),
        };
        for topic in &compiled.inputs {
            self.client.authorize(caller, Operation::Read, topic)?;
        }

        // With a moved secret no step runs, and the input is shown as it is read.
        let has_typed_keys = !moves_secret && choose_key_form(self, &mut compiled);
        if has_typed_keys {
            for record in &mut records {
                record.key = record.key.take().map(typed_keys::of_string);
            }
        }

        let mut reader = Reader {
            client: &self.client,
            registry: &self.registry,
            coders: Coders::new(self.clone()),
            caller,
            has_typed_keys,
            stages: &compiled.stages,
            with_decoded_keys: BTreeSet::new(),
            until: Instant::now() + READ_TIME_MAX,
            warnings: Vec::new(),
        };
        let input = if records.is_empty() {
            reader.read_input(&pipeline).await?
        } else {
            given_samples(&pipeline, records, topics)?
        };
        if moves_secret {
            let warning = "a preview gives a hidden secret only to the module that has it now; write the value itself to try the steps";
            return Ok(Preview {
                warnings: vec![warning.to_owned()],
                input: input.into_iter().map(|it| it.record).collect(),
                ..Preview::default()
            });
        }
        let others = reader.read_others(&compiled).await?;
        let Reader {
            with_decoded_keys,
            warnings,
            ..
        } = reader;

        let (plugins, request) = (self.clone(), Arc::new(()));
        let waiting = Arc::downgrade(&request);
        let schemas = NodeCatalog::new(&self.registry, pipeline.from(), Inquirer::Trying(caller.clone()));
        let run = move || -> Result<Preview, Error> {
            let _turn = turn;
            let mut sources = Sources {
                input,
                others,
                with_decoded_keys,
                modules: Vec::new(),
                schemas: Some(schemas),
                now: client::clock::now(),
            };
            for digest in compiled.stages.iter().flat_map(|(_, stage)| stage.modules()) {
                sources.modules.push(match scripts.new_module(digest) {
                    Some(module) => module,
                    None => plugins.modules.load(&digest)?,
                });
            }
            let started = std::time::Instant::now();
            let is_overdue = || waiting.strong_count() == 0 || started.elapsed() > RUN_TIME_MAX;
            Ok(Preview::of(&pipeline, &compiled.stages, &sources, &is_overdue))
        };
        let mut preview = blocking(run).await??;
        drop(request);
        preview.warnings.extend(warnings);
        Ok(preview)
    }
}

fn given_samples(
    pipeline: &Pipeline,
    records: Vec<TopicRecord>,
    topics: Vec<Option<String>>,
) -> Result<Vec<Sample>, Error> {
    let mut samples = Sample::numbered(records);
    for (sample, topic) in samples.iter_mut().zip(topics) {
        let Some(topic) = topic else { continue };
        let source = pipeline.sources().position(|source| source.as_str() == topic);
        sample.source = source.ok_or_else(|| Error::field("records", "the `topic` of a record must be in `from`"))?;
    }
    Ok(samples)
}

/// Gives the stages the form of keys that a new pipeline would store. Returns whether those are [typed](typed_keys).
fn choose_key_form(plugins: &Plugins, compiled: &mut Compiled) -> bool {
    for (_, deployment) in &mut compiled.stages {
        deployment.topic_plugins = Some(true);
    }

    let stages: Vec<&Deployment> = compiled.stages.iter().map(|(_, stage)| stage).collect();
    let are_needed = typed_keys::are_needed(&stages, &|topic| {
        plugins
            .topic_plugins(topic)
            .is_some_and(|bound| bound.key_serde.is_some())
    });

    let mut are_stored = false;
    for (_, deployment) in &mut compiled.stages {
        if let Some(stage) = &mut deployment.stage {
            stage.stores_typed_keys = are_needed && stage.feeds_state();
            are_stored |= stage.stores_typed_keys;
        }
    }
    are_stored
}

struct CheckedDraft {
    pipeline: Pipeline,
    compiled: Compiled,
    scripts: Scripts,
    /// Whether a stored secret would reach another module, which could show it in a record.
    moves_secret: bool,
}

impl PipelineDraft {
    fn check(&self, plugins: &Plugins, caller: &CallContext) -> Result<CheckedDraft, Error> {
        let name = self.name.clone().or_else(|| name_in(&self.text));
        let name = name.as_deref().unwrap_or(NAME_DEFAULT);
        let mut pipeline = Pipeline::parse(name, self.text.as_bytes()).map_err(Error::InvalidPipeline)?;
        let scripts = Scripts::load(plugins, caller, &pipeline, &|script| self.modules.get(script).copied())?;

        let digest = |written: &str| {
            let named = scripts.digests.get(written).or(self.modules.get(written));
            written.parse::<Digest>().ok().or(named.copied())
        };
        let module = |written: &str| {
            digest(written).and_then(|digest| plugins.module(&digest).or_else(|| scripts.new_info(digest)))
        };
        let moves_secret = self
            .stored
            .as_ref()
            .is_some_and(|it| moves_secret(name, it, &pipeline, &digest));
        let secrets = self.stored.as_ref().map(|it| it.secrets.clone()).unwrap_or_default();
        pipeline
            .separate_secrets(&secrets, &module)
            .map_err(Error::InvalidPipeline)?;
        let compiled = compile(&pipeline, &module).map_err(Error::InvalidPipeline)?;
        Ok(CheckedDraft {
            pipeline,
            compiled,
            scripts,
            moves_secret,
        })
    }
}

/// Whether `edited` gives a hidden parameter to another module than `stored` does. That module could show its value.
pub(crate) fn moves_secret(
    name: &str,
    stored: &StoredPipeline,
    edited: &Pipeline,
    digest: &dyn Fn(&str) -> Option<Digest>,
) -> bool {
    let stored_digest = |written: &str| stored.modules.get(written)?.parse::<Digest>().ok();
    let entrusted = || Pipeline::parse(name, stored.text.as_bytes()).map(|it| it.hidden_parameters(&stored_digest));
    !stored.secrets.is_empty()
        && !edited
            .hidden_parameters(digest)
            .is_subset(&entrusted().unwrap_or_default())
}

/// The name of the first pipeline, if the text is a whole file.
fn name_in(text: &str) -> Option<String> {
    let text = Some(text).filter(|it| it.len() <= FILE_BYTES_MAX)?;
    let documents = yaml::load(&yaml::decode(text.as_bytes()).ok()?, FILE_BYTES_MAX).ok()?;
    match &documents.first()?.get("pipelines")?.value.value {
        yaml::Value::Map(entries) => Some(entries.first()?.name.clone()),
        _ => None,
    }
}

/// How much of a topic is read.
#[derive(Clone, Copy)]
struct Extent {
    start: Start,
    /// Empty partitions do not count.
    partitions_max: usize,
    records_max: usize,
    bytes_max: usize,
}

/// One partition follows another.
#[derive(Default)]
struct Excerpt {
    samples: Vec<Sample>,
    size_bytes: usize,
    is_partial: bool,
    /// Why the first value that could not be decoded was left as it is.
    flaw: Option<String>,
}

struct Reader<'a> {
    client: &'a Client,
    registry: &'a Arc<Registry>,
    coders: Coders,
    caller: &'a CallContext,
    has_typed_keys: bool,
    stages: &'a [(ProcessorName, Deployment)],
    /// The topics whose keys have a schema. The preview shows those keys as JSON.
    with_decoded_keys: BTreeSet<TopicName>,
    until: Instant,
    warnings: Vec<String>,
}

impl Reader<'_> {
    /// The latest records of each topic in `from`, so that a busy one does not hide the others.
    async fn read_input(&mut self, pipeline: &Pipeline) -> Result<Vec<Sample>, Error> {
        let count = pipeline.sources().count();
        let mut merged = Vec::new();
        for (source, topic) in pipeline.sources().enumerate() {
            let mut samples = latest(self.read(topic, INPUT).await?.samples);
            samples.drain(..samples.len().saturating_sub(INPUT_RECORDS_MAX / count));

            // Each topic keeps its order.
            let mut time = Timestamp::default();
            for sample in samples {
                time = time.max(sample.record.timestamp);
                merged.push((time, Sample { source, ..sample }));
            }
        }

        merged.sort_by_key(|(time, _)| *time);
        Ok(merged.into_iter().map(|(_, sample)| sample).collect())
    }

    async fn read_others(&mut self, compiled: &Compiled) -> Result<BTreeMap<TopicName, Vec<Sample>>, Error> {
        let mut starts: BTreeMap<TopicName, Start> = BTreeMap::new();
        for (_, stage) in &compiled.stages {
            starts.extend(stage.lookup_topics().map(|topic| (topic.clone(), OTHERS.start)));
            let state = stage.stage.as_ref().and_then(|stage| stage.state.as_ref());
            if let Some(StateAction::JoinRows(join)) = state.map(|state| &state.action) {
                starts.insert(join.topic.clone(), OTHERS.start);
            }

            match &stage.operation.join {
                Some(join) if stage.operation.joins_table() => {
                    starts.insert(join.with().clone(), OTHERS.start);
                }
                Some(join) => {
                    starts.entry(join.with().clone()).or_insert(STREAM_START);
                }
                None => {}
            }
        }
        let (count, mut others) = (starts.len(), BTreeMap::new());
        for (topic, start) in starts {
            let extent = Extent {
                start,
                records_max: OTHERS.records_max / count,
                bytes_max: OTHERS.bytes_max / count,
                ..OTHERS
            };
            let excerpt = self.read(&topic, extent).await?;
            if excerpt.is_partial {
                self.warnings.push(format!(
                    "the preview has read only {} records of topic {topic}, so it can miss matches that the pipeline finds",
                    excerpt.samples.len()
                ));
            }
            others.insert(topic, excerpt.samples);
        }
        Ok(others)
    }

    async fn read(&mut self, topic: &TopicName, extent: Extent) -> Result<Excerpt, Error> {
        let mut excerpt = Excerpt::default();
        let ended = timeout_at(self.until, self.fill(topic, extent, &mut excerpt)).await;
        let flaw = excerpt.flaw.take();
        self.warnings.extend(flaw.map(|it| {
            format!("the preview shows the bytes of a record of topic {topic} that the pipeline would reject: {it}")
        }));
        let problem = match ended {
            Ok(Ok(())) if excerpt.samples.is_empty() => "has no records",
            Ok(Ok(())) => return Ok(excerpt),
            Ok(Err(Error::Client(error))) if error.code() == ErrorCode::UnknownTopicOrPartition => "does not exist",
            Ok(Err(error)) => return Err(error),
            Err(_) => "could not be read in time, so the preview lacks some of its records",
        };
        self.warnings.push(format!("topic {topic} {problem}"));
        Ok(excerpt)
    }

    /// A preview shows values as the steps see them. Those beyond `bytes_max` stay as they are, and are not used.
    async fn decode(
        &mut self,
        topic: &TopicName,
        mut records: Vec<Record>,
        bytes_max: usize,
    ) -> Result<(Vec<Record>, Option<String>), Error> {
        let schemas = self.schemas_of(topic).await;
        let learned = schemas.learn(records.iter().map(value_and_header)).await;
        learned.map_err(|reason| Error::new(Refusal::NotReady, reason))?;
        let keys = schemas.keys();
        let learned = keys
            .learn_keys(records.iter().map(key_and_header), &mut Monotonic::default())
            .await;
        learned.map_err(|reason| Error::new(Refusal::NotReady, reason))?;

        let decoding = blocking(move || {
            let (mut decode, mut bytes, mut flaw) = (schemas.begin(None), 0, None);
            let mut decode_key = keys.begin(None);
            let mut has_decoded_keys = false;
            for record in &mut records {
                let mut key_json = Vec::new();
                if let (Some(key), header) = key_and_header(record)
                    && bytes <= bytes_max
                    && decode_key(key, header, &mut key_json) == Some(Ok(()))
                {
                    bytes += key_json.len();
                    has_decoded_keys = true;
                    record.key = Some(key_json.into());
                    record.headers.retain(|header| header.key != KEY_SCHEMA_HEADER);
                }

                let ((value, header), mut json) = (value_and_header(record), Vec::new());
                let decoded = value
                    .filter(|_| bytes <= bytes_max)
                    .and_then(|it| decode(it, header, &mut json));
                if let Some(Err(reason)) = decoded {
                    flaw.get_or_insert(reason);
                } else if decoded.is_some() {
                    bytes += json.len();
                    record.value = Some(json.into());
                    record.headers.retain(|it| it.key != SCHEMA_HEADER);
                }
            }
            (records, flaw, has_decoded_keys)
        });

        let (records, flaw, has_decoded_keys) = decoding.await?;
        if has_decoded_keys {
            self.with_decoded_keys.insert(topic.clone());
        }
        Ok((records, flaw))
    }

    /// As those of the pipeline, if it were applied now.
    async fn schemas_of(&self, topic: &TopicName) -> TopicSchemas {
        let mut schemas = TopicSchemas::new(self.registry, self.client, self.caller, topic);
        schemas.readers.extend(ReaderSchema::latest(self.registry, topic).await);

        for (_, deployment) in self.stages {
            let Some(stage) = &deployment.stage else { continue };
            let reads_events =
                deployment.input == *topic && stage.steps().any(|step| step.action.read_format().is_some());
            let looks_up_events = stage
                .lookup_tables()
                .any(|(table, format)| table == topic && format.is_some());
            schemas.converts_connect_types |= reads_events || looks_up_events;
        }
        schemas
    }

    async fn fill(&mut self, topic: &TopicName, extent: Extent, excerpt: &mut Excerpt) -> Result<(), Error> {
        let described = self.client.describe_topic(self.caller, topic).await?;
        let limits = FetchLimits {
            records_max: extent.records_max + 1,
            ..FetchLimits::default()
        };
        let serdes = self.coders.serdes(topic);
        let mut partitions = 0;
        for found in described.partitions {
            let (partition, mut start, before) = (topic.partition(found.index), extent.start, excerpt.samples.len());
            // Each round adds a record.
            loop {
                let mut fetched = self.client.fetch(self.caller, &partition, start, &limits).await?;
                let decoded = self
                    .coders
                    .decode_fetched(&serdes, &mut fetched, self.has_typed_keys)
                    .await;
                let misfits = decoded.map_err(|error| Error::new(Refusal::NotReady, error.to_string()))?;
                if let Some(misfit) = misfits.iter().flatten().next() {
                    excerpt.flaw.get_or_insert_with(|| misfit.to_string());
                }

                let is_last = fetched.next >= fetched.end || fetched.records.is_empty();
                start = Start::Offset(fetched.next);
                let (records, flaw) = self.decode(topic, fetched.records, extent.bytes_max).await?;
                excerpt.flaw = excerpt.flaw.take().or(flaw);
                for record in records {
                    let has_room = excerpt.samples.len() < extent.records_max && excerpt.size_bytes < extent.bytes_max;
                    if !has_room || partitions == extent.partitions_max {
                        excerpt.is_partial = true;
                        return Ok(());
                    }
                    let sample = sample(found.index, record);
                    excerpt.size_bytes += sample.record.size_bytes();
                    excerpt.samples.push(sample);
                }
                if is_last {
                    break;
                }
            }
            let count = (excerpt.samples.len() - before) as u64;
            excerpt.is_partial |= matches!(extent.start, Start::Last(wanted) if count >= wanted);
            partitions += usize::from(count > 0);
        }
        Ok(())
    }
}

pub(crate) fn sample(partition: PartitionIndex, record: Record) -> Sample {
    let headers = record.headers.into_iter().map(|header| Header {
        name: lossy(&header.key).into_owned().into(),
        value: header.value,
    });
    Sample {
        source: 0,
        partition,
        offset: record.offset,
        record: TopicRecord {
            key: record.key,
            value: record.value,
            timestamp: record.timestamp,
            headers: headers.collect(),
        },
    }
}

/// Merges the partitions by their timestamps, each in its own order, and keeps the end.
pub(crate) fn latest(samples: Vec<Sample>) -> Vec<Sample> {
    let mut merged: Vec<(Timestamp, Sample)> = Vec::new();
    for sample in samples {
        let (own, previous) = (sample.record.timestamp, merged.last());
        let previous = previous.filter(|(_, it)| it.partition == sample.partition);
        let time = previous.map_or(own, |(time, _)| own.max(*time));
        merged.push((time, sample));
    }
    merged.sort_by_key(|(time, _)| *time);
    let (mut kept, mut size_bytes) = (Vec::new(), 0);
    while kept.len() < INPUT_RECORDS_MAX
        && size_bytes < INPUT_BYTES_MAX
        && let Some((_, sample)) = merged.pop()
    {
        size_bytes += sample.record.size_bytes();
        kept.push(sample);
    }
    kept.reverse();
    kept
}
