//! The processors that a user would deploy for each operator of the cases.

use std::collections::BTreeMap;

use plugin::json_pairs::JsonPairs;
use plugin::testing::{Aggregate, FieldKey, JsonAggregate, SplitWords};
use serde_json::{Value, json};

use super::{Case, CaseError, Params};
use crate::definition::Definition;
use crate::task::{InvalidTimestamps, Plugin, TaskOptions};

const AGGREGATES: &str = "window-aggregates";
const JOINER: &str = "json-pairs";
const SPLITTER: &str = "split-words";

/// A plugin of `plugins/examples`, and its configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Example {
    pub name: &'static str,
    pub config: BTreeMap<String, String>,
}

pub(super) struct Stage {
    pub options: TaskOptions,
    pub example: Option<Example>,
    /// The case's topic for each input. `None` for the results of the previous stage.
    pub topics: &'static [Option<&'static str>],
}

pub(super) struct Pipeline {
    pub stages: Vec<Stage>,
    /// The stage whose state the case's `store` shows.
    pub stored: Option<usize>,
}

impl Pipeline {
    pub(super) fn of(case: &Case) -> Result<Self, CaseError> {
        const IN: &[Option<&str>] = &[Some("in")];
        let params = &case.params;
        let stage = |operation, example, topics| Stage::new(params, operation, example, topics);
        let (grace_ms, history_ms) = (params.grace_ms.unwrap_or(0), params.versioned_history_ms);
        let emit = params
            .emit
            .as_deref()
            .map_or("update", |emit| emit.trim_end_matches("_suppress"));
        let settings = [
            ("aggregate", &params.aggregate),
            ("value_field", &params.value_field),
            ("rekey_field", &params.rekey_field),
        ];
        let windowed = |window| {
            let config = settings
                .iter()
                .filter_map(|(name, value)| Some((*name, value.as_deref()?)));
            stage(
                json!({ "window": window, "emit": emit }),
                example(AGGREGATES, config),
                IN,
            )
        };
        let total = |aggregate| {
            let operation = json!({ "window": { "type": "global" }, "emit": "update" });
            stage(operation, example(AGGREGATES, [("aggregate", aggregate)]), &[None])
        };
        let join = |join, topics| stage(json!({ "join": join }), example(JOINER, []), topics);
        let streams = json!({
            "type": "stream-stream", "with": "right", "kind": params.join,
            "before_ms": params.before_ms, "after_ms": params.after_ms, "grace_ms": grace_ms,
        });
        // Kafka Streams cannot list a versioned store.
        let unversioned = history_ms.is_none().then_some(0);
        let (stages, stored) = match case.operator.as_str() {
            kind @ ("tumbling" | "sliding") => (
                vec![windowed(
                    json!({ "type": kind, "size_ms": params.size_ms, "grace_ms": grace_ms }),
                )?],
                Some(0),
            ),
            "hopping" => {
                let window = json!({ "type": "hopping", "size_ms": params.size_ms, "advance_ms": params.advance_ms, "grace_ms": grace_ms });
                (vec![windowed(window)?], Some(0))
            }
            "session" => (
                vec![windowed(
                    json!({ "type": "session", "gap_ms": params.gap_ms, "grace_ms": grace_ms }),
                )?],
                Some(0),
            ),
            "aggregate" => (vec![windowed(json!({ "type": "global" }))?], Some(0)),
            "table" => (
                vec![stage(json!({ "table": { "history_ms": history_ms } }), None, IN)?],
                unversioned,
            ),
            "table_count_by" => {
                let table = json!({ "table": { "history_ms": history_ms, "count_by": params.rekey_field } });
                (vec![stage(table, None, IN)?, total("sum")?], Some(1))
            }
            "word_count" => {
                let splitter = example(SPLITTER, [("stop_words", params.stop_words.join(",").as_str())]);
                (vec![stage(json!({}), splitter, IN)?, total("count")?], Some(1))
            }
            "stream_table_join" => {
                let lookup = json!({ "type": "stream-table", "with": "table", "kind": params.join, "history_ms": history_ms, "grace_ms": grace_ms });
                (vec![join(lookup, &[Some("stream"), Some("table")])?], unversioned)
            }
            "stream_stream_join" => (vec![join(streams, &[Some("left"), Some("right")])?], None),
            "clickstream" => {
                let lookup = json!({ "type": "stream-table", "with": "profiles", "kind": "left" });
                (
                    vec![
                        join(lookup, &[Some("views"), Some("profiles")])?,
                        join(streams, &[None, Some("searches")])?,
                    ],
                    Some(0),
                )
            }
            other => return Err(CaseError::Param("operator", format!("unknown operator {other}"))),
        };
        Ok(Pipeline { stages, stored })
    }
}

impl Stage {
    fn new(
        params: &Params,
        operation: Value,
        example: Option<Example>,
        topics: &'static [Option<&'static str>],
    ) -> Result<Self, CaseError> {
        let operation =
            serde_json::from_value(operation).map_err(|error| CaseError::Param("params", error.to_string()))?;
        let mut options = TaskOptions::of(&operation)?;
        if params.invalid_timestamps.as_deref() == Some("fail") {
            options.invalid_timestamps = InvalidTimestamps::Stop;
        }
        Ok(Stage {
            options,
            example,
            topics,
        })
    }
}

fn example<'a>(name: &'static str, config: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<Example> {
    let config = config
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    Some(Example {
        name,
        config: config.collect(),
    })
}

/// The native equivalent of an example.
///
/// # Errors
/// If the aggregate is unknown.
pub fn native(_: &Definition, example: &Example) -> Result<Plugin, CaseError> {
    let setting = |name: &str| example.config.get(name).cloned();
    let aggregate = match (example.name, setting("aggregate").as_deref()) {
        (JOINER, _) => return Ok(Plugin::Joiner(Box::new(JsonPairs))),
        (SPLITTER, _) => {
            let stop_words = setting("stop_words")
                .unwrap_or_default()
                .split(',')
                .map(str::to_owned)
                .collect();
            return Ok(Plugin::Transform(Box::new(SplitWords { stop_words })));
        }
        (_, Some("count")) => Aggregate::Count,
        (_, Some("sum")) => Aggregate::Sum,
        (_, Some("min")) => Aggregate::Min,
        (_, Some("max")) => Aggregate::Max,
        (_, Some("list")) => Aggregate::List,
        (_, Some("stats")) => Aggregate::Stats,
        (_, other) => return Err(CaseError::Param("aggregate", format!("{other:?}"))),
    };
    Ok(Plugin::Aggregator(Box::new(JsonAggregate {
        aggregate,
        value_field: setting("value_field"),
        keying: setting("rekey_field").map(|field| FieldKey {
            key_field: Some(field),
            time_field: None,
        }),
    })))
}
