//! Processors, topic plugin bindings and the records that store them.
//!
//! Modules and deployments are stored in two compacted, single-partition topics. Every node sees them in the same
//! order, and they do not depend on any one node.
//!
//! ```text
//! __millstream_plugins      key                    value
//!   a piece of a module     | digest … 64 hex | / | piece, 6 decimal digits |    its bytes
//!   a whole module          | digest … 64 hex |                                  JSON: ModuleRecord
//! __millstream_deployments
//!   a processor             processor/NAME                                       JSON: Deployment
//!   a pipeline              pipeline/NAME                                        JSON: StoredPipeline
//!   a sink                  sink/NAME                                            JSON: Deployment
//!   plugins of a topic      topic/NAME                                           JSON: TopicPlugins
//!   redriven dead letters   redrive/NAME                                         JSON: RedriveProgress
//!   history of an output    output/NAME                                          JSON: StoredHistory
//!   a change in progress    lock                                                 the id of the broker that makes it
//! ```
//!
//! The module record follows its pieces and marks the upload as complete. A tombstone deletes an entry.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use bytes::Bytes;
use model::{Offset, PartitionIndex, Timestamp, TopicId, TopicName};
use plugin::state::RIGHT_STORE;
use serde::{Deserialize, Serialize};

use crate::allowance::Allowance;
use crate::given_time;
use crate::operation::Operation;
use crate::pipeline::PipelineName;
use crate::sink::Sink;
use crate::stage::{DEDUPE_STORE, GROUPS_STORE, Stage, StateAction};
use crate::string_encoded::{StringEncoded, optional_text, text, texts};
use plugin::descriptor::Descriptor;
use plugin::host::{Digest, ModuleLimits};
use plugin::schemas::{InputFormat, OutputSchema};

/// The topic of modules.
pub const PLUGINS_TOPIC: &str = "__millstream_plugins";
/// The topic of deployments.
pub const DEPLOYMENTS_TOPIC: &str = "__millstream_deployments";
/// The key in [`DEPLOYMENTS_TOPIC`] by which brokers take turns to make changes. It holds no state.
pub const LOCK_KEY: &[u8] = b"lock";
/// Largest piece of a module in one record, in bytes.
pub const PIECE_BYTES_MAX: usize = 512 << 10;
/// Maximum length of a processor name. With any suffix it is still a valid topic name.
pub const NAME_LENGTH_MAX: usize = 200;
/// Suffix of a processor's dead-letter topic.
pub const DEAD_LETTER_SUFFIX: &str = "-dead-letter";
/// Suffix of a processor's changelog topic.
pub const CHANGELOG_SUFFIX: &str = "-changelog";
/// Maximum entries in a deployment's configuration.
pub const CONFIG_ENTRIES_MAX: usize = 256;
/// Maximum total size of the names and values in a deployment's configuration.
pub const CONFIG_BYTES_MAX: usize = 64 << 10;
/// Maximum number of [`Deployment::extra_outputs`].
pub const EXTRA_OUTPUTS_MAX: usize = 63;
/// By default, an event time may be ahead of its record's arrival by the grace period plus this.
pub const CLOCK_SKEW_MS: i64 = 60_000;

/// A processor name. It follows the rules for topic names, with a lower length limit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ProcessorName(String);

/// An invalid processor name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a processor name must have 1 to {NAME_LENGTH_MAX} characters from a-z, A-Z, 0-9, '.', '_' and '-', and must not \
     start with '__'"
)]
pub struct ProcessorNameError;

impl ProcessorName {
    /// # Errors
    /// If the name is too long, starts with `__` or is not a valid topic name.
    pub fn new(name: impl Into<String>) -> Result<Self, ProcessorNameError> {
        let name = name.into();
        if name.len() > NAME_LENGTH_MAX || name.starts_with("__") || TopicName::new(name.as_str()).is_err() {
            return Err(ProcessorNameError);
        }
        Ok(ProcessorName(name))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The topic for records that are rejected or that crash the plugin.
    #[must_use]
    pub fn dead_letter_topic(&self) -> TopicName {
        self.topic(DEAD_LETTER_SUFFIX)
    }

    /// The topic that holds the processor's state.
    #[must_use]
    pub fn changelog_topic(&self) -> TopicName {
        self.topic(CHANGELOG_SUFFIX)
    }

    /// The transactional id that all tasks of this name and input partition share.
    #[must_use]
    pub fn transactional_id(&self, partition: PartitionIndex) -> String {
        format!("{}.task-{partition}", self.0)
    }

    /// The reverse of [`ProcessorName::transactional_id`].
    #[must_use]
    pub fn of_transactional_id(id: &str) -> Option<Self> {
        let (name, partition) = id.rsplit_once(".task-")?;
        partition.parse::<u32>().ok().and(ProcessorName::new(name).ok())
    }

    fn topic(&self, suffix: &str) -> TopicName {
        TopicName::new(format!("{}{suffix}", self.0).as_str()).expect("the name leaves room for the suffix")
    }
}

impl fmt::Display for ProcessorName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The start position of a new processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum From {
    Earliest,
    Latest,
    /// This offset in every partition.
    Offset(Offset),
    /// The first record at or after this timestamp.
    Time(Timestamp),
}

/// How often a result can appear after a crash or a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Guarantee {
    #[default]
    AtLeastOnce,
    /// Results commit in one transaction with the state and the position.
    ExactlyOnce,
}

impl Guarantee {
    fn is_default(&self) -> bool {
        *self == Guarantee::default()
    }
}

/// How each task of a processor commits and caches its state. Changing these settings keeps the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StateSettings {
    /// The longest time for which a change stays uncommitted.
    pub commit_interval_ms: u64,
    /// A task commits earlier if this much state has changed.
    pub commit_bytes: u64,
    /// The memory for state.
    pub cache_bytes: u64,
}

impl StateSettings {
    pub const COMMIT_INTERVAL_MS: RangeInclusive<u64> = 0..=3_600_000;
    /// A commit is one batch, so a new changelog accepts batches of the greatest size.
    pub const COMMIT_BYTES: RangeInclusive<u64> = 1 << 10..=16 << 20;
    pub const CACHE_BYTES: RangeInclusive<u64> = 64 << 10..=4 << 30;
    /// What a batch needs beyond the changed state: its header and the progress record.
    pub const BATCH_OVERHEAD_BYTES: u64 = 64 << 10;

    fn is_default(&self) -> bool {
        *self == StateSettings::default()
    }
}

impl Default for StateSettings {
    fn default() -> Self {
        StateSettings {
            commit_interval_ms: 500,
            commit_bytes: 8 << 20,
            cache_bytes: 64 << 20,
        }
    }
}

/// A processor. The name is the record's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// The deployment version. It starts at 1 and increases with each changed deployment.
    pub version: u64,
    /// `None` for a table, a rekey or a join that pairs JSON values.
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub module: Option<Digest>,
    #[serde(with = "text")]
    pub input: TopicName,
    #[serde(with = "text")]
    pub from: From,
    #[serde(with = "text")]
    pub output: TopicName,
    /// The outputs 1, 2 and so on.
    #[serde(with = "texts", skip_serializing_if = "Vec::is_empty", default)]
    pub extra_outputs: Vec<TopicName>,
    /// Receives the records that are too late to have any effect.
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub late_topic: Option<TopicName>,
    /// The stage of a pipeline decodes values by itself.
    #[serde(skip_serializing_if = "InputFormat::is_default", default)]
    pub input_format: InputFormat,
    /// It encodes the values for `output`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub output_schema: Option<OutputSchema>,
    /// Whether the serdes and partitioners of its topics apply. With `None` they do not, and its status warns of any.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub topic_plugins: Option<bool>,
    #[serde(flatten)]
    pub operation: Operation,
    #[serde(skip_serializing_if = "StateSettings::is_default", default)]
    pub state: StateSettings,
    #[serde(skip_serializing_if = "Guarantee::is_default", default)]
    pub guarantee: Guarantee,
    /// How far an event time may be ahead of the wall clock. `None` for no limit, as in records that predate the field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub max_future_ms: Option<i64>,
    #[serde(default)]
    pub config: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "ModuleLimits::is_unset", default)]
    pub limits: ModuleLimits,
    pub paused: bool,
    /// What a rollback returns to.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub previous: Option<PreviousVersion>,
    /// The processor repeats the work of another one for comparison, and its outputs are deleted with it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub is_shadow: bool,
    /// The number of input partitions when the processor was first deployed or last replayed. `None` in records that
    /// predate the field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub first_partitions: Option<u32>,
    /// With [`From::Latest`], by input and partition: where it ended at that moment, if its leader has answered. A task may start
    /// much later.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub first_offsets: Vec<Vec<Option<i64>>>,
    /// The topic id of the changelog. A topic that was created in its place lacks the state. `None` in records that predate the field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub changelog_id: Option<String>,
    /// What is intended, and therefore neither refused nor a fault.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub allow: Vec<Allowance>,
    /// On whose behalf the tasks read and write. `None` for an anonymous caller.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub owner: Option<Owner>,
    /// Set if the processor belongs to a pipeline.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub stage: Option<Stage>,
    /// Set if it is a sink. One without `reply` [has no output](Deployment::has_output), and `output` names its dead letters.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sink: Option<Sink>,
}

/// The caller that has last deployed, replayed, rolled back or promoted a processor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The principal's type and name, such as `User` and `ada`.
    pub kind: String,
    pub name: String,
    pub address: IpAddr,
}

impl Owner {
    /// Such as `User:ada`.
    #[must_use]
    pub fn principal(&self) -> String {
        format!("{}:{}", self.kind, self.name)
    }
}

/// A processor before the last change of its module, configuration, outputs or event time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviousVersion {
    pub version: u64,
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub module: Option<Digest>,
    pub config: BTreeMap<String, String>,
    /// Its other settings, without a configuration or a previous version. `None` in records that predate the field.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub settings: Option<Box<Deployment>>,
}

impl Deployment {
    #[must_use]
    pub fn is_exactly_once(&self) -> bool {
        self.guarantee == Guarantee::ExactlyOnce
    }

    /// False if the changelog topic is known to have had another id.
    #[must_use]
    pub fn has_changelog(&self, id: TopicId) -> bool {
        self.changelog_id.as_ref().is_none_or(|own| names_topic(own, id))
    }

    /// The name of the pipeline that the processor belongs to.
    #[must_use]
    pub fn pipeline(&self) -> Option<&str> {
        self.stage.as_ref().map(|stage| stage.pipeline.as_str())
    }

    /// Its own module, and those of a stage's steps without state.
    pub fn modules(&self) -> impl Iterator<Item = Digest> {
        let of_steps = self.stage.iter().flat_map(Stage::modules);
        self.module.into_iter().chain(of_steps)
    }

    pub fn lookup_topics(&self) -> impl Iterator<Item = &TopicName> {
        self.stage.iter().flat_map(Stage::lookup_topics)
    }

    /// Whether its tasks use the serdes and the partitioner of one of its topics.
    #[must_use]
    pub fn applies_plugins_of(&self, topic: &TopicName) -> bool {
        self.topic_plugins == Some(true) && !self.repartitions_through(topic)
    }

    /// Whether this is the repartition topic before or after a stage.
    #[must_use]
    pub fn repartitions_through(&self, topic: &TopicName) -> bool {
        self.stage.as_ref().is_some_and(|stage| {
            (stage.is_repartitioned() && *topic == self.input) || (stage.writes_as.is_some() && *topic == self.output)
        })
    }

    /// The stores that a query can read. `module` describes its own module.
    #[must_use]
    pub fn stores(&self, module: Option<&Descriptor>) -> Vec<String> {
        let state = self.stage.as_ref().and_then(|stage| stage.state.as_ref());
        match state.map(|state| &state.action) {
            Some(StateAction::Dedupe { .. }) => vec![DEDUPE_STORE.to_owned()],
            Some(StateAction::GroupRows(_)) => vec![GROUPS_STORE.to_owned()],
            Some(StateAction::JoinRows(_)) => vec![RIGHT_STORE.to_owned()],
            Some(StateAction::Sort { .. } | StateAction::Delay) => Vec::new(),
            _ => self.operation.stores(module),
        }
    }

    /// Where a new task starts. A partition that was added later has only records that came after the deployment.
    #[must_use]
    pub fn start_of(&self, partition: PartitionIndex) -> From {
        match self.first_partitions {
            Some(count) if i64::from(partition.get()) >= i64::from(count) => From::Earliest,
            _ => self.from,
        }
    }

    /// The offset that `from` has meant for an input, if that is stored.
    #[must_use]
    pub fn first_offset(&self, input: usize, partition: PartitionIndex) -> Option<Offset> {
        let offsets = self.first_offsets.get(input)?;
        Offset::from_wire((*offsets.get(usize::try_from(partition.get()).ok()?)?)?)
    }

    /// The input, then the right side of a join.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.read_topics().map(|(_, topic)| topic)
    }

    /// The inputs with their start positions. A joined table is always read from its beginning.
    pub fn input_starts(&self) -> impl Iterator<Item = (&TopicName, From)> {
        let right = if self.operation.joins_table() {
            From::Earliest
        } else {
            self.from
        };
        self.inputs().zip([self.from, right])
    }

    #[must_use]
    pub fn writes_to(&self, topic: &TopicName) -> bool {
        self.written_topics().any(|(_, it)| it == topic)
    }

    /// The input with this index.
    #[must_use]
    pub fn input_at(&self, index: u32) -> &TopicName {
        self.inputs().nth(index as usize).unwrap_or(&self.input)
    }

    /// The outputs, in the order of their indexes.
    pub fn outputs(&self) -> impl Iterator<Item = &TopicName> {
        self.has_output()
            .then_some(&self.output)
            .into_iter()
            .chain(&self.extra_outputs)
    }

    /// The inputs, each with the field that names it.
    pub fn read_topics(&self) -> impl Iterator<Item = (&'static str, &TopicName)> {
        // Both sides of a pipeline's join arrive in one topic.
        let join = self.operation.join.iter().filter(|_| self.stage.is_none());
        let right = join.map(|join| ("join.with", join.with()));
        std::iter::once(("input", &self.input)).chain(right)
    }

    /// The outputs and the late topic, each with the field that names it.
    pub fn written_topics(&self) -> impl Iterator<Item = (&'static str, &TopicName)> {
        let extra = self.extra_outputs.iter().map(|topic| ("extra_outputs", topic));
        let late = self.late_topic.iter().map(|topic| ("late_topic", topic));
        let output = self.has_output().then_some(("output", &self.output));
        output.into_iter().chain(extra).chain(late)
    }
}

/// The plugins of a topic. The validator applies to all writes, the others to HTTP and tasks. The topic name is the record's key.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TopicPlugins {
    /// The id of the bound topic, so that a recreated topic does not inherit the plugins. `None` matches any topic with
    /// the name.
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub topic_id: Option<TopicId>,
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub key_serde: Option<Digest>,
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub value_serde: Option<Digest>,
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub partitioner: Option<Digest>,
    #[serde(with = "optional_text", skip_serializing_if = "Option::is_none", default)]
    pub validator: Option<Digest>,
    /// Configuration shared by all of the topic's plugins.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}

/// Marks a module upload as complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModuleRecord {
    pub size_bytes: u64,
    pub pieces: u32,
}

/// A record key in [`PLUGINS_TOPIC`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PluginsKey {
    Module(Digest),
    Piece(Digest, u32),
}

/// A record key in [`DEPLOYMENTS_TOPIC`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeploymentsKey {
    Processor(ProcessorName),
    /// A release without sinks skips it, and so cannot run it as a processor.
    Sink(ProcessorName),
    Source(ProcessorName),
    Pipeline(PipelineName),
    Topic(TopicName),
    Redrive(ProcessorName),
    Output(TopicName),
}

/// A record of one of the two topics that this version cannot read.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error("this version does not recognize the record key")]
    Key,
    #[error("cannot parse the record value: {0}")]
    Value(#[from] serde_json::Error),
}

impl PluginsKey {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            PluginsKey::Module(digest) => Bytes::from(digest.to_string()),
            PluginsKey::Piece(digest, piece) => Bytes::from(format!("{digest}/{piece:06}")),
        }
    }

    /// # Errors
    /// If the key is not valid for this topic.
    pub fn decode(key: &[u8]) -> Result<Self, RecordError> {
        let key = std::str::from_utf8(key).map_err(|_| RecordError::Key)?;
        let digest = |text: &str| text.parse().map_err(|_| RecordError::Key);
        match key.split_once('/') {
            None => Ok(PluginsKey::Module(digest(key)?)),
            Some((module, piece)) => {
                let piece = piece.parse().map_err(|_| RecordError::Key)?;
                Ok(PluginsKey::Piece(digest(module)?, piece))
            }
        }
    }
}

impl DeploymentsKey {
    #[must_use]
    pub fn of(name: &ProcessorName, deployment: &Deployment) -> Self {
        if deployment.is_sink() {
            DeploymentsKey::Sink(name.clone())
        } else {
            DeploymentsKey::Processor(name.clone())
        }
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        Bytes::from(match self {
            DeploymentsKey::Processor(name) => format!("processor/{name}"),
            DeploymentsKey::Sink(name) => format!("sink/{name}"),
            DeploymentsKey::Source(name) => format!("source/{name}"),
            DeploymentsKey::Pipeline(name) => format!("pipeline/{name}"),
            DeploymentsKey::Redrive(name) => format!("redrive/{name}"),
            DeploymentsKey::Output(name) => format!("output/{name}"),
            DeploymentsKey::Topic(name) => format!("topic/{name}"),
        })
    }

    /// # Errors
    /// If the key is not valid for this topic.
    pub fn decode(key: &[u8]) -> Result<Self, RecordError> {
        let key = std::str::from_utf8(key).map_err(|_| RecordError::Key)?;
        let decoded = match key.split_once('/') {
            Some(("processor", name)) => ProcessorName::new(name).ok().map(DeploymentsKey::Processor),
            Some(("sink", name)) => ProcessorName::new(name).ok().map(DeploymentsKey::Sink),
            Some(("source", name)) => ProcessorName::new(name).ok().map(DeploymentsKey::Source),
            Some(("pipeline", name)) => PipelineName::new(name).ok().map(DeploymentsKey::Pipeline),
            Some(("redrive", name)) => ProcessorName::new(name).ok().map(DeploymentsKey::Redrive),
            Some(("topic", name)) => TopicName::new(name).ok().map(DeploymentsKey::Topic),
            Some(("output", name)) => TopicName::new(name).ok().map(DeploymentsKey::Output),
            _ => None,
        };
        decoded.ok_or(RecordError::Key)
    }
}

/// Encodes a record value as JSON.
#[must_use]
pub fn encode_value<T: Serialize>(value: &T) -> Bytes {
    Bytes::from(serde_json::to_vec(value).expect("all map keys are strings"))
}

/// # Errors
/// If the value is not valid JSON for `T`.
pub fn decode_value<T: for<'de> Deserialize<'de>>(value: &[u8]) -> Result<T, RecordError> {
    Ok(serde_json::from_slice(value)?)
}

/// An invalid start position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected earliest, latest, offset:N or time:T, where T is milliseconds since 1970 or an RFC 3339 time")]
pub struct FromError;

impl fmt::Display for From {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            From::Earliest => f.write_str("earliest"),
            From::Latest => f.write_str("latest"),
            From::Offset(offset) => write!(f, "offset:{}", offset.get()),
            From::Time(time) => write!(f, "time:{}", given_time::unambiguous(time.millis())),
        }
    }
}

impl std::str::FromStr for From {
    type Err = FromError;

    fn from_str(text: &str) -> Result<Self, FromError> {
        let number = |text: &str| text.parse::<i64>().map_err(|_| FromError);
        match text.split_once(':') {
            None if text == "earliest" => Ok(From::Earliest),
            None if text == "latest" => Ok(From::Latest),
            Some(("offset", offset)) => Ok(From::Offset(Offset::from_wire(number(offset)?).ok_or(FromError)?)),
            Some(("time", time)) => {
                let millis = given_time::parse(time);
                millis.and_then(Timestamp::from_wire).map(From::Time).ok_or(FromError)
            }
            _ => Err(FromError),
        }
    }
}

/// Whether a stored id is that of the current topic. Zero matches any, because an upgrade of Kafka gives ids to topics that had none.
/// A worker then stores the new id.
#[must_use]
pub fn is_same_topic(stored: TopicId, current: TopicId) -> bool {
    stored.is_zero() || stored == current
}

/// [`is_same_topic`] for an id that is stored as text.
#[must_use]
pub fn names_topic(stored: &str, current: TopicId) -> bool {
    stored.parse().is_ok_and(|stored| is_same_topic(stored, current))
}

impl StringEncoded for ProcessorName {
    fn word(&self) -> String {
        self.to_string()
    }

    fn read(text: &str) -> Result<Self, String> {
        ProcessorName::new(text).map_err(|error| error.to_string())
    }
}

/// A stored time is always in milliseconds, however many digits it has.
impl StringEncoded for From {
    fn word(&self) -> String {
        match self {
            From::Time(time) => format!("time:{}", time.millis()),
            other => other.to_string(),
        }
    }

    fn read(text: &str) -> Result<Self, String> {
        let millis = text.strip_prefix("time:").and_then(|millis| millis.parse().ok());
        if let Some(time) = millis.and_then(model::Timestamp::from_wire) {
            return Ok(From::Time(time));
        }
        text.parse().map_err(|error: FromError| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::{EmitSpec, WindowSpec};

    fn deployment() -> Deployment {
        Deployment {
            version: 3,
            module: Some(Digest::new([7; 32])),
            input: TopicName::new("flights").unwrap(),
            from: From::Offset(Offset::new(12)),
            output: TopicName::new("delays").unwrap(),
            extra_outputs: Vec::new(),
            late_topic: None,
            input_format: InputFormat::default(),
            output_schema: None,
            topic_plugins: None,
            operation: Operation {
                window: Some(WindowSpec::Hopping {
                    size_ms: 3_600_000,
                    advance_ms: 900_000,
                    grace_ms: 0,
                }),
                emit: Some(EmitSpec::Final),
                ..Operation::default()
            },
            state: StateSettings::default(),
            guarantee: Guarantee::AtLeastOnce,
            max_future_ms: None,
            config: BTreeMap::from([("value_field".to_owned(), "delay".to_owned())]),
            paused: false,
            previous: None,
            is_shadow: false,
            limits: ModuleLimits::UNSET,
            owner: None,
            stage: None,
            sink: None,
            first_partitions: None,
            first_offsets: Vec::new(),
            changelog_id: None,
            allow: Vec::new(),
        }
    }

    #[test]
    fn a_deployment_is_read_as_it_was_written() {
        let written = encode_value(&deployment());
        let text = std::str::from_utf8(&written).unwrap();
        assert!(
            text.contains(r#""window":{"type":"hopping","size_ms":3600000,"advance_ms":900000,"grace_ms":0}"#),
            "{text}"
        );
        assert!(text.contains(r#""from":"offset:12""#), "{text}");
        assert_eq!(decode_value::<Deployment>(&written).unwrap(), deployment());
        assert!(!text.contains("guarantee"), "a task's revision is a hash of this text");
        let exact = Deployment {
            guarantee: Guarantee::ExactlyOnce,
            ..deployment()
        };
        assert_eq!(decode_value::<Deployment>(&encode_value(&exact)).unwrap(), exact);
        let bound = TopicPlugins {
            topic_id: Some(TopicId::from_bytes([5; 16])),
            value_serde: Some(Digest::new([9; 32])),
            ..TopicPlugins::default()
        };
        assert_eq!(decode_value::<TopicPlugins>(&encode_value(&bound)).unwrap(), bound);
        for bad in [
            "",
            "{}",
            "null",
            &text.replace("offset:12", "offset:-1"),
            &text.replace("flights", "a/b"),
        ] {
            assert!(decode_value::<Deployment>(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn keys_are_read_as_they_were_written() {
        let digest = Digest::new([0xab; 32]);
        for key in [PluginsKey::Module(digest), PluginsKey::Piece(digest, 17)] {
            assert_eq!(PluginsKey::decode(&key.encode()).unwrap(), key);
        }
        let name = ProcessorName::new("delays.by-origin_1").unwrap();
        for key in [
            DeploymentsKey::Processor(name.clone()),
            DeploymentsKey::Pipeline(PipelineName::new("delays").unwrap()),
            DeploymentsKey::Output(name.dead_letter_topic()),
            DeploymentsKey::Topic(name.changelog_topic()),
        ] {
            assert_eq!(DeploymentsKey::decode(&key.encode()).unwrap(), key);
        }
        for bad in ["", "x", "processor/", "processor/a/b", "topic/", "else/a"] {
            assert!(DeploymentsKey::decode(bad.as_bytes()).is_err(), "{bad}");
            assert!(PluginsKey::decode(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_name_leaves_room_for_the_topics_that_are_named_after_it() {
        let longest = "x".repeat(NAME_LENGTH_MAX);
        assert_eq!(
            ProcessorName::new(longest.clone())
                .unwrap()
                .dead_letter_topic()
                .as_str()
                .len(),
            NAME_LENGTH_MAX + 12
        );
        for bad in [
            String::new(),
            longest + "x",
            "a b".into(),
            ".".into(),
            "..".into(),
            "__a".into(),
            "ä".into(),
        ] {
            assert_eq!(ProcessorName::new(bad.clone()), Err(ProcessorNameError), "{bad}");
        }
    }
}
