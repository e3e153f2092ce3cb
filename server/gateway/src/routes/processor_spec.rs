//! Parses and validates the body of a deploy request.

use std::ops::RangeInclusive;

use plugin::Digest;
use plugin::deployment::{Deployment, EMIT_INTERVAL_MS, EmitSpec, From, StateSettings, WindowKind, WindowSpec};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::fields::{config, optional, parsed, required};
use crate::problem::Problem;

/// By default, an event time may be ahead of the wall clock by the grace period plus this.
const CLOCK_SKEW_MS: i64 = 60_000;

/// The specification of a processor.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProcessorSpec<'a> {
    /// The SHA-256 of a window aggregator module.
    #[serde(borrow, default)]
    #[schema(value_type = String, required)]
    module: Option<&'a RawValue>,
    /// The input topic.
    #[serde(borrow, default)]
    #[schema(value_type = String, required)]
    input: Option<&'a RawValue>,
    /// Start position of a new processor: `earliest`, `latest`, `offset:N` or `time:T`. T is milliseconds since 1970
    /// or an RFC 3339 time.
    #[serde(borrow, default)]
    #[schema(value_type = String, required, pattern = "^(earliest|latest|offset:[0-9]+|time:.+)$")]
    from: Option<&'a RawValue>,
    /// The output topic. If missing, it is created with as many partitions as the input topic.
    #[serde(borrow, default)]
    #[schema(value_type = String, required)]
    output: Option<&'a RawValue>,
    #[serde(borrow, default)]
    #[schema(value_type = ProcessorWindow, required)]
    window: Option<&'a RawValue>,
    /// `update` emits a result after each record. `final` emits one result when the window closes. `interval`
    /// emits at most one update for each key and window per `emit_interval_ms`.
    #[serde(borrow, default)]
    #[schema(value_type = Emit, required)]
    emit: Option<&'a RawValue>,
    /// The time between two updates of a window. Required if `emit` is `interval`, and not allowed otherwise.
    #[serde(borrow, default)]
    #[schema(value_type = Option<u64>, minimum = 1, maximum = 86_400_000)]
    emit_interval_ms: Option<&'a RawValue>,
    /// The longest time until a task commits its state and position. After a crash, results since the last commit are
    /// written again. If omitted, a new processor gets 500 and an existing one keeps its value.
    #[serde(borrow, default)]
    #[schema(value_type = Option<u64>, minimum = 0, maximum = 3_600_000)]
    commit_interval_ms: Option<&'a RawValue>,
    /// A task commits earlier if this many bytes of its state have changed. If omitted, a new processor gets 8 MiB and an
    /// existing one keeps its value.
    #[serde(borrow, default)]
    #[schema(value_type = Option<u64>, minimum = 1024, maximum = 16_777_216)]
    commit_bytes: Option<&'a RawValue>,
    /// The memory of each task for open windows. The least recently used ones move to disk. If omitted, a new
    /// processor gets 64 MiB and an existing one keeps its value.
    #[serde(borrow, default)]
    #[schema(value_type = Option<u64>, minimum = 65_536, maximum = 4_294_967_296_u64)]
    cache_bytes: Option<&'a RawValue>,
    /// How far a record's event time may be ahead of the node's clock; null for no limit. A record beyond the limit
    /// goes to the dead-letter topic and does not advance stream time. If omitted, a new processor gets `grace_ms` +
    /// 60000 and an existing one keeps its value.
    #[serde(borrow, default, deserialize_with = "keep_null")]
    #[schema(value_type = Option<i64>, minimum = 0)]
    max_future_ms: Option<&'a RawValue>,
    /// Values for the module's parameters, by name.
    #[serde(borrow, default)]
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    config: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WindowFields<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<&'a RawValue>,
    #[serde(borrow, default)]
    size_ms: Option<&'a RawValue>,
    #[serde(borrow, default)]
    advance_ms: Option<&'a RawValue>,
    #[serde(borrow, default)]
    grace_ms: Option<&'a RawValue>,
}

/// The definition of event-time windows.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorWindow {
    #[serde(rename = "type")]
    kind: WindowType,
    #[schema(minimum = 1)]
    size_ms: i64,
    /// The interval between window starts. Required for hopping windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    advance_ms: Option<i64>,
    /// The grace period: how long a window accepts records after its end.
    #[schema(minimum = 0)]
    grace_ms: i64,
}

/// `tumbling` windows are adjacent. `hopping` windows can overlap.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum WindowType {
    Tumbling,
    Hopping,
}

/// Controls when windows emit results.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Emit {
    Update,
    Final,
    Interval,
}

impl ProcessorSpec<'_> {
    /// Builds the deployment as version 1, not paused.
    pub(super) fn read(&self) -> Result<Deployment, Problem> {
        let module: String = required("module", self.module)?;
        let module: Digest = parsed("module", module.parse())?;
        let topic = |name, written| {
            let text: String = required(name, written)?;
            parsed(name, model::TopicName::new(&text))
        };
        let input = topic("input", self.input)?;
        let from: String = required("from", self.from)?;
        let from: From = parsed("from", from.parse())?;
        let output = topic("output", self.output)?;
        // Serde would accept an array and assign the fields by position.
        if self.window.is_some_and(|window| window.get().starts_with('[')) {
            return Err(Problem::field("window", "must be an object"));
        }
        let window: WindowFields<'_> = required("window", self.window)?;
        let window = window.read()?;
        let emit = emit(self.emit)?;
        let deployment = Deployment {
            version: 1,
            module,
            input,
            from,
            output,
            window,
            max_future_ms: self.max_future_ms(&window)?,
            emit,
            emit_interval_ms: self.emit_interval_ms(emit)?,
            state: self.state(StateSettings::default())?,
            config: config(self.config)?,
            paused: false,
        };
        if deployment.output.as_str().starts_with("__") {
            return Err(Problem::field(
                "output",
                "topic names that start with __ are reserved for internal topics",
            ));
        }
        if deployment.output == deployment.input {
            return Err(Problem::field("output", "must differ from the input topic"));
        }
        Ok(deployment)
    }

    pub(super) fn sets_max_future(&self) -> bool {
        self.max_future_ms.is_some()
    }

    fn emit_interval_ms(&self, emit: EmitSpec) -> Result<Option<u64>, Problem> {
        const FIELD: &str = "emit_interval_ms";
        match (emit, within(FIELD, self.emit_interval_ms, EMIT_INTERVAL_MS)?) {
            (EmitSpec::Interval, None) => Err(Problem::field(FIELD, "required if emit is interval")),
            (EmitSpec::Update | EmitSpec::Final, Some(_)) => {
                Err(Problem::field(FIELD, "allowed only if emit is interval"))
            }
            (_, interval) => Ok(interval),
        }
    }

    /// Takes the settings that the request omits from `default`.
    pub(super) fn state(&self, default: StateSettings) -> Result<StateSettings, Problem> {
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

    fn max_future_ms(&self, window: &WindowSpec) -> Result<Option<i64>, Problem> {
        match optional::<Option<i64>>("max_future_ms", self.max_future_ms)? {
            None => Ok(Some(window.grace_ms.saturating_add(CLOCK_SKEW_MS))),
            Some(Some(..0)) => Err(Problem::field(
                "max_future_ms",
                "must be at least 0, or null for no limit",
            )),
            Some(limit) => Ok(limit),
        }
    }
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

fn emit(written: Option<&RawValue>) -> Result<EmitSpec, Problem> {
    let text: String = required("emit", written)?;
    match text.as_str() {
        "update" => Ok(EmitSpec::Update),
        "final" => Ok(EmitSpec::Final),
        "interval" => Ok(EmitSpec::Interval),
        _ => Err(Problem::field("emit", "must be update, final or interval")),
    }
}

impl WindowFields<'_> {
    fn read(&self) -> Result<WindowSpec, Problem> {
        let kind: String = required("window.type", self.kind)?;
        let kind = match kind.as_str() {
            "tumbling" => WindowKind::Tumbling,
            "hopping" => WindowKind::Hopping,
            _ => return Err(Problem::field("window.type", "must be tumbling or hopping")),
        };
        let size_ms: i64 = required("window.size_ms", self.size_ms)?;
        if size_ms < 1 {
            return Err(Problem::field("window.size_ms", "must be at least 1"));
        }
        let advance_ms: Option<i64> = optional("window.advance_ms", self.advance_ms)?;
        let advance_ms = match (kind, advance_ms) {
            (WindowKind::Tumbling, Some(advance)) if advance != size_ms => {
                return Err(Problem::field(
                    "window.advance_ms",
                    "must be omitted or equal to the window size for tumbling windows",
                ));
            }
            (WindowKind::Tumbling, _) => None,
            (WindowKind::Hopping, None) => {
                return Err(Problem::field("window.advance_ms", "required for hopping windows"));
            }
            (WindowKind::Hopping, Some(advance)) if !(1..=size_ms).contains(&advance) => {
                return Err(Problem::field(
                    "window.advance_ms",
                    "must be between 1 and the window size",
                ));
            }
            (WindowKind::Hopping, advance) => advance,
        };
        let grace_ms: i64 = required("window.grace_ms", self.grace_ms)?;
        if grace_ms < 0 {
            return Err(Problem::field("window.grace_ms", "must not be negative"));
        }
        Ok(WindowSpec {
            kind,
            size_ms,
            advance_ms,
            grace_ms,
        })
    }
}

impl ProcessorWindow {
    pub(super) fn show(window: &WindowSpec) -> Self {
        ProcessorWindow {
            kind: match window.kind {
                WindowKind::Tumbling => WindowType::Tumbling,
                WindowKind::Hopping => WindowType::Hopping,
            },
            size_ms: window.size_ms,
            advance_ms: window.advance_ms,
            grace_ms: window.grace_ms,
        }
    }
}

impl Emit {
    pub(super) fn show(emit: EmitSpec) -> Self {
        match emit {
            EmitSpec::Update => Emit::Update,
            EmitSpec::Final => Emit::Final,
            EmitSpec::Interval => Emit::Interval,
        }
    }
}
