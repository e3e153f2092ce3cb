//! Parses and validates the body of a deploy request.

use plugin::Digest;
use plugin::deployment::{Deployment, EmitSpec, From, WindowKind, WindowSpec};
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
    /// `update` emits a result after each record. `final` emits one result when the window closes.
    #[serde(borrow, default)]
    #[schema(value_type = Emit, required)]
    emit: Option<&'a RawValue>,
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
        let deployment = Deployment {
            version: 1,
            module,
            input,
            from,
            output,
            window,
            max_future_ms: self.max_future_ms(&window)?,
            emit: emit(self.emit)?,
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

/// Distinguishes an explicit `null` from an omitted field.
fn keep_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

fn emit(written: Option<&RawValue>) -> Result<EmitSpec, Problem> {
    let text: String = required("emit", written)?;
    match text.as_str() {
        "update" => Ok(EmitSpec::Update),
        "final" => Ok(EmitSpec::Final),
        _ => Err(Problem::field("emit", "must be update or final")),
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
        }
    }
}
