//! Parses and validates the body of a deploy request.

use std::ops::RangeInclusive;

use api::processor_operations::{ProcessorJoin, ProcessorRekey, ProcessorTable, ProcessorWindow};
use api::processors::{Emit, ProcessorAllowance, ProcessorGuarantee, ProcessorInputFormat};
use deployment::operation::{EmitSpec, INTERVAL_MS, Kind, Operation};
use deployment::records::{CLOCK_SKEW_MS, Deployment, EXTRA_OUTPUTS_MAX, From, Guarantee, StateSettings};
use gateway::fields::{config, optional, parsed, required};
use gateway::problem::Problem;
use model::TopicName;
use plugin::ModuleLimits;
use plugin::schemas::OutputSchema;
use processors::Omitted;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::processor_operation;

/// The specification of a processor. At most one of `window`, `join`, `table` and `rekey` is set. Without any of them,
/// the processor is a transform.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProcessorSpec<'a> {
    /// The SHA-256 of a module. Required for a transform and with `window`, and optional with `join`.
    #[serde(borrow)]
    #[schema(value_type = Option<String>)]
    module: Option<&'a RawValue>,
    /// The input topic.
    #[schema(value_type = String, required)]
    input: Option<&'a RawValue>,
    /// Start position of a new processor: `earliest`, `latest`, `offset:N` or `time:T`. T is milliseconds since 1970
    /// or an RFC 3339 time.
    #[schema(value_type = String, required, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
    /// The output topic. If missing, it is created with as many partitions as the input topic.
    #[schema(value_type = String, required)]
    output: Option<&'a RawValue>,
    /// More topics that the module can write to, as outputs 1, 2 and so on. Missing ones are created.
    #[schema(value_type = Option<Vec<String>>, max_items = 63)]
    extra_outputs: Option<&'a RawValue>,
    /// The topic for records that are too late to have any effect. Without it, they are counted and dropped.
    #[schema(value_type = Option<String>)]
    late_topic: Option<&'a RawValue>,
    /// With `schema`, the module gets each value that names a registered schema as JSON. If omitted, a new processor gets `bytes`
    /// and an existing one keeps its value.
    #[schema(value_type = Option<ProcessorInputFormat>, nullable = false)]
    input_format: Option<&'a RawValue>,
    /// Whether the serdes and partitioners of its topics apply. By default they do not, and the status warns of any. A later deployment
    /// that omits the field keeps it.
    #[schema(value_type = Option<bool>)]
    topic_plugins: Option<&'a RawValue>,
    /// Encodes the JSON results for `output` by the schema that is now the latest of this subject; null for none. If omitted, an
    /// existing processor keeps its subject and its schema.
    #[serde(borrow, default, deserialize_with = "keep_null")]
    #[schema(value_type = Option<String>)]
    output_subject: Option<&'a RawValue>,
    #[schema(value_type = Option<ProcessorWindow>, nullable = false)]
    window: Option<&'a RawValue>,
    #[schema(value_type = Option<ProcessorJoin>)]
    join: Option<&'a RawValue>,
    #[schema(value_type = Option<ProcessorTable>)]
    table: Option<&'a RawValue>,
    #[schema(value_type = Option<ProcessorRekey>)]
    rekey: Option<&'a RawValue>,
    /// The origin of the event time: `record` (the default), `field:NAME` of a JSON value, `append` or `processing`.
    /// `append` needs `message.timestamp.type=LogAppendTime` on the inputs.
    #[schema(value_type = Option<String>, pattern = "^(record|append|processing|field:.+)$")]
    time: Option<&'a RawValue>,
    /// After this long without a record, a task's stream time advances with the clock, so that its last windows close.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 86_400_000)]
    idle_after_ms: Option<&'a RawValue>,
    /// `update` emits a result after each record. `final` emits one result when the window closes. `interval`
    /// emits at most one update for each key and window per `emit_interval_ms`. Required with `window`.
    #[schema(value_type = Option<Emit>, nullable = false)]
    emit: Option<&'a RawValue>,
    /// The time between two updates of a window. Required if `emit` is `interval`, and not allowed otherwise.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 86_400_000)]
    emit_interval_ms: Option<&'a RawValue>,
    /// If omitted, a new processor gets `at_least_once` and an existing one keeps its value. A change keeps the state.
    #[schema(value_type = Option<ProcessorGuarantee>, nullable = false)]
    guarantee: Option<&'a RawValue>,
    /// The longest time until a task commits its state and position. With `exactly_once`, results commit after about 100 ms.
    /// If omitted, a new processor gets 500 and an existing one keeps its value.
    #[schema(value_type = Option<u64>, minimum = 0, maximum = 3_600_000)]
    commit_interval_ms: Option<&'a RawValue>,
    /// A task commits earlier if this many bytes of its state have changed. If omitted, a new processor gets 8 MiB and an
    /// existing one keeps its value.
    #[schema(value_type = Option<u64>, minimum = 1024, maximum = 16_777_216)]
    commit_bytes: Option<&'a RawValue>,
    /// The memory of each task for its state. What does not fit moves to disk. If omitted, a new
    /// processor gets 64 MiB and an existing one keeps its value.
    #[schema(value_type = Option<u64>, minimum = 65_536, maximum = 4_294_967_296_u64)]
    cache_bytes: Option<&'a RawValue>,
    /// The CPU time of one call into the module, up to `millstream.plugin.call.time.max.ms`. If omitted, a new processor gets 100
    /// and an existing one keeps its value.
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 30_000)]
    call_time_ms: Option<&'a RawValue>,
    /// The memory of the module in each task, up to `millstream.plugin.memory.max.bytes`. If omitted, a new processor gets 64 MiB
    /// and an existing one keeps its value.
    #[schema(value_type = Option<u64>, minimum = 1_048_576, maximum = 4_294_967_296_u64)]
    memory_bytes: Option<&'a RawValue>,
    /// How far a record's event time may be ahead of its arrival; null for no limit. A record beyond the limit
    /// goes to the dead-letter topic and does not advance stream time. If omitted, a new processor gets `grace_ms` +
    /// 60000 and an existing one keeps its value.
    #[serde(borrow, default, deserialize_with = "keep_null")]
    #[schema(value_type = Option<i64>, minimum = 0)]
    max_future_ms: Option<&'a RawValue>,
    /// What is intended, and therefore neither refused nor a fault. If omitted, an existing processor keeps its list.
    #[schema(value_type = Option<Vec<ProcessorAllowance>>)]
    allow: Option<&'a RawValue>,
    /// Values for the module's parameters, by name.
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<&'a RawValue>,
    /// The user as whom the processor runs, such as `User:ada`. Only a super user may name another than the caller.
    #[schema(value_type = Option<String>)]
    pub(super) owner: Option<&'a RawValue>,
}

impl ProcessorSpec<'_> {
    /// Builds the deployment as version 1, not paused.
    pub(super) fn read(&self) -> Result<Deployment, Problem> {
        let module: Option<String> = optional("module", self.module)?;
        let module = module.map(|module| parsed("module", module.parse())).transpose()?;
        let topic = |field, name: String| parsed(field, TopicName::new(&name));
        let input = topic("input", required("input", self.input)?)?;
        let from: String = required("from", self.from)?;
        let from: From = parsed("from", from.parse())?;
        let output = topic("output", required("output", self.output)?)?;
        let extra: Vec<String> = optional("extra_outputs", self.extra_outputs)?.unwrap_or_default();
        let late_topic = optional("late_topic", self.late_topic)?;
        let operation = self.operation()?;
        let deployment = Deployment {
            version: 1,
            module,
            input,
            from,
            output,
            extra_outputs: extra
                .into_iter()
                .map(|name| topic("extra_outputs", name))
                .collect::<Result<_, _>>()?,
            late_topic: late_topic.map(|name| topic("late_topic", name)).transpose()?,
            topic_plugins: optional("topic_plugins", self.topic_plugins)?,
            input_format: optional("input_format", self.input_format)?.unwrap_or_default(),
            output_schema: optional::<Option<String>>("output_subject", self.output_subject)?
                .flatten()
                .map(OutputSchema::latest_of),
            max_future_ms: self.max_future_ms(operation.grace_ms())?,
            operation,
            state: self.state()?,
            guarantee: self.guarantee()?,
            config: config(self.config)?,
            paused: false,
            previous: None,
            is_shadow: false,
            limits: self.limits()?,
            owner: None,
            stage: None,
            sink: None,
            first_partitions: None,
            first_offsets: Vec::new(),
            changelog_id: None,
            allow: optional("allow", self.allow)?.unwrap_or_default(),
        };
        check_outputs(&deployment)?;
        Ok(deployment)
    }

    fn operation(&self) -> Result<Operation, Problem> {
        let time: Option<String> = optional("time", self.time)?;
        let operation = Operation {
            window: self.window.map(processor_operation::window).transpose()?.flatten(),
            emit: optional("emit", self.emit)?.map(emit).transpose()?,
            emit_interval_ms: within("emit_interval_ms", self.emit_interval_ms, INTERVAL_MS)?,
            join: self.join.map(processor_operation::join).transpose()?,
            table: self.table.map(processor_operation::table).transpose()?,
            rekey: self.rekey.map(processor_operation::rekey).transpose()?,
            time: time
                .map(|time| parsed("time", time.parse()))
                .transpose()?
                .unwrap_or_default(),
            idle_after_ms: within("idle_after_ms", self.idle_after_ms, INTERVAL_MS)?,
        };
        operation.check()?;
        Ok(operation)
    }

    pub(super) fn omitted(&self) -> Omitted {
        Omitted {
            commit_interval_ms: self.commit_interval_ms.is_none(),
            commit_bytes: self.commit_bytes.is_none(),
            cache_bytes: self.cache_bytes.is_none(),
            allow: self.allow.is_none(),
            max_future_ms: self.max_future_ms.is_none(),
            guarantee: self.guarantee.is_none(),
            input_format: self.input_format.is_none(),
            output_subject: self.output_subject.is_none(),
        }
    }

    fn guarantee(&self) -> Result<Guarantee, Problem> {
        let name: Option<String> = optional("guarantee", self.guarantee)?;
        match name.as_deref() {
            None | Some("at_least_once") => Ok(Guarantee::AtLeastOnce),
            Some("exactly_once") => Ok(Guarantee::ExactlyOnce),
            Some(_) => Err(Problem::field("guarantee", "must be exactly_once or at_least_once")),
        }
    }

    fn limits(&self) -> Result<ModuleLimits, Problem> {
        Ok(ModuleLimits {
            call_time_ms: within("call_time_ms", self.call_time_ms, ModuleLimits::CALL_TIME_MS)?,
            memory_bytes: within("memory_bytes", self.memory_bytes, ModuleLimits::MEMORY_BYTES)?,
        })
    }

    fn state(&self) -> Result<StateSettings, Problem> {
        let default = StateSettings::default();
        let interval = within(
            "commit_interval_ms",
            self.commit_interval_ms,
            StateSettings::COMMIT_INTERVAL_MS,
        )?;
        let commit = within("commit_bytes", self.commit_bytes, StateSettings::COMMIT_BYTES)?;
        let cache = within("cache_bytes", self.cache_bytes, StateSettings::CACHE_BYTES)?;
        Ok(StateSettings {
            commit_interval_ms: interval.unwrap_or(default.commit_interval_ms),
            commit_bytes: commit.unwrap_or(default.commit_bytes),
            cache_bytes: cache.unwrap_or(default.cache_bytes),
        })
    }

    fn max_future_ms(&self, grace_ms: i64) -> Result<Option<i64>, Problem> {
        match optional::<Option<i64>>("max_future_ms", self.max_future_ms)? {
            None => Ok(Some(grace_ms.saturating_add(CLOCK_SKEW_MS))),
            Some(Some(..0)) => Err(Problem::field(
                "max_future_ms",
                "must be at least 0, or null for no limit",
            )),
            Some(limit) => Ok(limit),
        }
    }
}

fn check_outputs(deployment: &Deployment) -> Result<(), Problem> {
    if deployment.extra_outputs.len() > EXTRA_OUTPUTS_MAX {
        return Err(Problem::field(
            "extra_outputs",
            format!("the limit is {EXTRA_OUTPUTS_MAX} topics"),
        ));
    }
    if deployment.module.is_none() && !deployment.extra_outputs.is_empty() {
        return Err(Problem::field(
            "extra_outputs",
            "only a module can write to more than one output",
        ));
    }
    if deployment.late_topic.is_some() && matches!(deployment.operation.kind(), Kind::Transform | Kind::Rekey) {
        return Err(Problem::field(
            "late_topic",
            "no record is late for a transform or a rekey",
        ));
    }
    for (field, topic) in deployment.written_topics() {
        let reason = if topic.as_str().starts_with("__") {
            "topic names that start with __ are reserved for internal topics"
        } else if deployment.inputs().any(|input| input == topic) {
            "must differ from the input topic"
        } else {
            continue;
        };
        return Err(Problem::field(field, reason));
    }
    Ok(())
}

fn within(field: &'static str, written: Option<&RawValue>, range: RangeInclusive<u64>) -> Result<Option<u64>, Problem> {
    let check = |value: i64| {
        let valid = u64::try_from(value).ok().filter(|value| range.contains(value));
        valid.ok_or_else(|| Problem::field(field, format!("must be between {} and {}", range.start(), range.end())))
    };
    optional(field, written)?.map(check).transpose()
}

/// Distinguishes an explicit `null` from an omitted field.
fn keep_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn emit(text: String) -> Result<EmitSpec, Problem> {
    match text.as_str() {
        "update" => Ok(EmitSpec::Update),
        "final" => Ok(EmitSpec::Final),
        "interval" => Ok(EmitSpec::Interval),
        _ => Err(Problem::field("emit", "must be update, final or interval")),
    }
}
