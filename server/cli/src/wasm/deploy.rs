//! `wasm upload` and `wasm deploy`: upload a module and run it as a processor on a topic.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use anyhow::Context;
use bytes::Bytes;
use clap::{Args, ValueEnum};
use deployment::records::From;
use hyper::{Method, StatusCode};
use model::{Timestamp, TopicName};
use pipeline::size::size_argument;
use plugin::host::{Digest, MODULE_BYTES_MAX};
use serde_json::{Value, json};

use super::Processor;
use super::operation::{OperationArgs, without_nulls};
use super::removals::removals;
use super::show::{module_line, processors};
use crate::config::{key_value, topic_name};
use crate::duration::duration_argument;
use crate::http::{HttpClient, Payload, document};
use crate::offset_argument::OffsetArgument;
use crate::options::OutputFormat;
use crate::output::{print_json, tell};
use crate::time::{TIME_FORMS, time_argument};
use crate::{digest, examples};

const DEPLOY_EXAMPLES: &str = "\
Examples:
  millstream wasm deploy errors --module route-by-text --input logs \\
      --output-topic errors --config text=ERROR
  millstream wasm deploy delays --module delay-statistics --input flights \\
      --output-topic delays --window tumbling --size 1h --config value_field=delay
  millstream wasm deploy enrich --input orders --join stream-table --with customers \\
      --output-topic enriched-orders";

const ALLOWANCES: [&str; 13] = [
    "late",
    "unmatched",
    "without_key",
    "without_value",
    "rejected",
    "split_keys",
    "idle",
    "mixed_state",
    "misordered",
    "repeated",
    "event_time",
    "loop",
    "none",
];

/// Create or update a single processor, the level below pipelines. For most work, use `millstream apply`.
///
/// Without --window, --join, --table, --rekey or --repartition, the module must be a transform. The topics that the processor writes to are created if they do not exist.
#[derive(Args, Debug)]
#[command(after_help = DEPLOY_EXAMPLES)]
pub(crate) struct DeployArgs {
    /// Processor name.
    name: Processor,
    /// Module to run: a file to upload, the digest of an uploaded module (a unique prefix is enough), or an example.
    ///
    /// The built-in examples are route-by-text, window-aggregates and delay-statistics.
    #[arg(short, long, value_name = "FILE|SHA256|EXAMPLE", required_unless_present_any = ["join", "table", "rekey", "repartition"])]
    module: Option<String>,
    /// Topic to read.
    #[arg(short, long, value_name = "TOPIC", value_parser = topic_name)]
    input: TopicName,
    /// Topic to write results to (required).
    #[arg(long, value_name = "TOPIC", value_parser = topic_name, required_unless_present = "output")]
    output_topic: Option<TopicName>,
    /// Output format: table (the default) or json.
    ///
    /// For compatibility, this option names the output topic if --output-topic is absent.
    #[arg(short, long, value_name = "FORMAT", value_parser = topic_name)]
    output: Vec<TopicName>,
    /// Run the processor as this user instead of you. Only a super user may name one.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    /// Another topic that the module can write to (repeatable). The first is output 1.
    #[arg(long = "extra-output", value_name = "TOPIC", value_parser = topic_name)]
    extra_outputs: Vec<TopicName>,
    /// With `schema`, the module gets each value that names a registered schema as JSON (bytes for a new processor).
    #[arg(long, value_name = "FORMAT", value_parser = ["bytes", "schema"])]
    input_format: Option<String>,
    /// Whether the serdes and partitioners of its topics apply. Default: the current setting, at first false.
    #[arg(long, value_name = "BOOL")]
    topic_plugins: Option<bool>,
    /// Encode the JSON results by the latest schema of this subject. An empty name ends that.
    #[arg(long, value_name = "SUBJECT")]
    output_subject: Option<String>,
    /// Topic for records that are too late to have any effect. Without it, they are counted and dropped.
    #[arg(long, value_name = "TOPIC", value_parser = topic_name, help_heading = "Time")]
    late_topic: Option<TopicName>,
    /// How far a record's event time may be ahead of its arrival, or `none` for no limit.
    ///
    /// Records beyond the limit are rejected and do not advance stream time. The default for a new processor is the
    /// grace period plus one minute.
    #[arg(long, value_name = "DURATION|none", value_parser = max_future, help_heading = "Time")]
    max_future: Option<MaxFuture>,
    /// How often a result can appear after a crash or a failover (at_least_once for a new processor).
    ///
    /// With exactly_once, results commit in a transaction with the state and the position. Kafka consumers need
    /// isolation.level=read_committed. A change keeps the state.
    #[arg(long, value_name = "GUARANTEE", value_parser = ["exactly_once", "at_least_once"])]
    guarantee: Option<String>,
    /// Longest time until a task commits its state and position (0ms to 1h; 500ms for a new processor).
    ///
    /// With at_least_once, a crash repeats the results since the last commit. With exactly_once, results commit after
    /// about 100ms. `wasm status` shows the last commit.
    #[arg(long, value_name = "DURATION", value_parser = duration_argument)]
    commit_interval: Option<i64>,
    /// Commit earlier if this much of a task's state has changed (1KiB to 16MiB; 8MiB for a new processor).
    #[arg(long, value_name = "SIZE", value_parser = size_argument)]
    commit_bytes: Option<i64>,
    /// Memory of each task for its state; the rest is on disk (64KiB to 4GiB; 64MiB for a new processor).
    #[arg(long, value_name = "SIZE", value_parser = size_argument)]
    cache_bytes: Option<i64>,
    /// CPU time of one call into the module (100ms for a new processor).
    #[arg(long, value_name = "DURATION", value_parser = duration_argument)]
    call_time: Option<i64>,
    /// Memory of the module in each task (64MiB for a new processor).
    #[arg(long, value_name = "SIZE", value_parser = size_argument)]
    memory: Option<i64>,
    /// Where a new processor starts: earliest, latest, offset:N, time:MILLISECONDS, or a time.
    ///
    /// A time is RFC 3339 (UTC if it has no zone), a date, relative such as -90m, or @MILLISECONDS.
    #[arg(short, long, default_value = "earliest", value_name = "POSITION", allow_hyphen_values = true, value_parser = begin)]
    from: From,
    /// What is intended, and therefore neither refused nor a fault. Separate several with commas.
    ///
    /// A high share of late, unmatched, without_key, without_value, misordered or rejected records, one key in several partitions
    /// (split_keys), results that wait for an idle partition, windows that began with other settings (mixed_state), results
    /// that a replay has repeated, a time field that is unused or clocks that differ (event_time), or a loop of processors.
    /// An existing processor keeps its list unless you give one, or `none`.
    #[arg(long, value_name = "WHAT", value_delimiter = ',', value_parser = ALLOWANCES)]
    allow: Vec<String>,
    /// Module setting (repeatable).
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    configs: Vec<(String, String)>,
    /// Same as --output json.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    operation: OperationArgs,
}

impl DeployArgs {
    /// The output topic, and whether to print JSON. `--output` can supply either or both.
    fn outputs(&self) -> anyhow::Result<(&TopicName, bool)> {
        let format_of = |word: &TopicName| <OutputFormat as ValueEnum>::from_str(word.as_str(), false).ok();
        let (topic, format) = match (self.output_topic.as_ref(), self.output.as_slice()) {
            (Some(topic), []) | (None, [topic]) => (topic, Some(OutputFormat::Table)),
            (None, [word, topic]) if format_of(topic).is_none() => (topic, format_of(word)),
            (Some(topic), [word]) | (None, [topic, word]) => (topic, format_of(word)),
            _ => anyhow::bail!("--output is given too many times"),
        };
        let format = format.context("--output must be table or json; use --output-topic to name the topic")?;
        Ok((topic, self.json || format == OutputFormat::Json))
    }
}

/// Milliseconds, or `None` for no limit.
#[derive(Debug, Clone, Copy)]
struct MaxFuture(Option<i64>);

fn max_future(text: &str) -> Result<MaxFuture, String> {
    if text == "none" {
        return Ok(MaxFuture(None));
    }
    let millis = duration_argument(text).map_err(|error| format!("{error}, or none"))?;
    Ok(MaxFuture(Some(millis)))
}

pub(super) fn begin(text: &str) -> Result<From, String> {
    if let Ok(from) = From::from_str(text) {
        return Ok(from);
    }
    if let Some(time) = text.strip_prefix("time:") {
        return time_argument(time).map(Timestamp::from_millis).map(From::Time);
    }
    match text.parse::<OffsetArgument>() {
        Ok(OffsetArgument::Start) => Ok(From::Earliest),
        Ok(OffsetArgument::End) => Ok(From::Latest),
        Ok(OffsetArgument::Time(time)) => Ok(From::Time(time)),
        _ => Err(format!(
            "expected earliest, latest, offset:N, time:MILLISECONDS, or a time such as {TIME_FORMS}"
        )),
    }
}

pub(super) async fn run(api: &HttpClient, args: DeployArgs) -> anyhow::Result<()> {
    let (_, is_json) = args.outputs()?;
    let mut wanted = request(&args)?;
    if let Some(module) = &args.module {
        wanted["module"] = find_or_upload(api, module).await?.into();
    }
    let hints = hints(&wanted);
    // If the processor cannot be read, the deployment's own error says why.
    let current = api.get_document(&args.name.path()).await;
    let removed = current.map(|current| removals(&current, &wanted)).unwrap_or_default();
    let wanted = Payload::Json(wanted);
    let (status, processor) = api.send(Method::PUT, &args.name.path(), wanted).await?;
    let done = if status == StatusCode::CREATED {
        "deployed"
    } else {
        "changed"
    };
    tell(&format!("{} {done}", args.name.0));
    if !removed.is_empty() {
        tell(&format!(
            "warning: these settings were left out, so they are removed: {}. To undo the deployment, run \
             `millstream wasm rollback {}`.",
            removed.join(", "),
            args.name.0
        ));
    }
    if status == StatusCode::CREATED {
        hints.into_iter().for_each(tell);
    } else {
        tell(&format!(
            "note: an existing processor continues from its current position. To reprocess the input, run \
             `millstream wasm replay {}`. Earlier results stay in the output topic.",
            args.name.0
        ));
    }
    if is_json {
        print_json(&processor)?;
    } else {
        processors(&[document(&processor)?]).print()?;
    }
    Ok(())
}

/// The two settings that new users most often take for wrong results.
fn hints(request: &Value) -> Vec<&'static str> {
    let has_windows = request["window"]["type"].as_str().is_some_and(|it| it != "global");
    let joins_a_stream = request["join"]["type"].as_str().is_some_and(|it| it != "table-table");
    let hints = [
        (
            (has_windows || joins_a_stream) && request["time"].is_null(),
            "note: event time is each record's timestamp, unless a module sets it. To take it from a JSON field, \
             use `--time field:NAME`.",
        ),
        (
            request["emit"] == "final" && request["time"] != "processing",
            "note: a window gives its result only when event time has passed its end and the grace period.",
        ),
    ];
    let hints = hints.into_iter().filter(|(applies, _)| *applies);
    hints.map(|(_, hint)| hint).collect()
}

/// The digest of a module that is given as a file, an example's name, a digest or a prefix of one.
pub(super) async fn find_or_upload(api: &HttpClient, module: &str) -> anyhow::Result<String> {
    Ok(match module.parse::<Digest>() {
        Ok(digest) => digest.to_string(),
        Err(_) if digest::is_prefix(module) && !Path::new(module).is_file() => {
            let found = digest::find(api, module).await?;
            found
                .with_context(|| format!("no file or uploaded module matches {module}"))?
                .to_string()
        }
        Err(_) => {
            let uploaded = api.upload(file_or_example(Path::new(module))?).await?;
            tell(&format!("{module}: {}", module_line(&uploaded)));
            uploaded.sha256
        }
    })
}

/// The request without its module.
fn request(args: &DeployArgs) -> anyhow::Result<Value> {
    let (output, _) = args.outputs()?;
    let config: BTreeMap<&str, &str> = args
        .configs
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect();
    let extra_outputs: Vec<_> = args.extra_outputs.iter().map(TopicName::as_str).collect();
    let mut body = without_nulls(json!({
        "input": args.input.as_str(),
        "from": args.from.to_string(),
        "output": output.as_str(),
        "extra_outputs": (!extra_outputs.is_empty()).then_some(extra_outputs),
        "late_topic": args.late_topic.as_ref().map(TopicName::as_str),
        "input_format": args.input_format,
        "topic_plugins": args.topic_plugins,
        "guarantee": args.guarantee,
        "commit_interval_ms": args.commit_interval,
        "commit_bytes": args.commit_bytes,
        "cache_bytes": args.cache_bytes,
        "call_time_ms": args.call_time,
        "memory_bytes": args.memory,
        "allow": (!args.allow.is_empty()).then(|| Vec::from_iter(args.allow.iter().filter(|it| *it != "none"))),
        "config": config,
        "owner": args.owner,
    }));
    body.extend(args.operation.fields()?);
    let mut body = Value::Object(body);
    if let Some(subject) = &args.output_subject {
        body["output_subject"] = json!((!subject.is_empty()).then_some(subject));
    }
    if let Some(MaxFuture(limit)) = args.max_future {
        body["max_future_ms"] = json!(limit);
    }
    Ok(body)
}

/// The module in a file, or else the example of that name.
pub(super) fn file_or_example(file: &Path) -> anyhow::Result<Bytes> {
    match file.to_str().and_then(examples::find) {
        Some(example) if !file.is_file() => Ok(Bytes::from_static(example)),
        _ => read_module(file),
    }
}

pub(crate) fn read_module(file: &Path) -> anyhow::Result<Bytes> {
    let read = || format!("reading {}", file.display());
    anyhow::ensure!(
        file.try_exists().with_context(read)?,
        "{} is neither a file nor a built-in example ({})",
        file.display(),
        examples::names()
    );
    let size = std::fs::metadata(file).with_context(read)?.len();
    anyhow::ensure!(
        size <= MODULE_BYTES_MAX as u64,
        "{} is {size} bytes, which exceeds the fixed module limit of {MODULE_BYTES_MAX} bytes",
        file.display()
    );
    Ok(super::engine::module_of_file(file, std::fs::read(file).with_context(read)?)?.into())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: DeployArgs,
    }

    fn parse(line: &str) -> Result<DeployArgs, clap::Error> {
        Line::try_parse_from(["deploy"].into_iter().chain(line.split(' '))).map(|line| line.args)
    }

    #[test]
    fn options_become_the_fields_of_the_request() {
        let line = "delays --module x --input flights --output by-origin --window hopping --size 60m \
                    --advance 15m --emit final --from offset:7 --config a=b=c --config d=";
        let args = parse(&line.split_whitespace().collect::<Vec<_>>().join(" ")).unwrap();
        let expected = json!({
            "input": "flights", "from": "offset:7", "output": "by-origin", "emit": "final",
            "window": {"type": "hopping", "size_ms": 3_600_000, "advance_ms": 900_000, "grace_ms": 0},
            "config": {"a": "b=c", "d": ""},
        });
        assert_eq!(request(&args).unwrap(), expected);
    }

    #[test]
    fn a_hint_is_given_for_the_default_time_and_for_final_results() {
        for (flags, count) in [
            ("--window tumbling --size 1m", 1),
            ("--window tumbling --size 1m --emit final", 2),
            ("--window tumbling --size 1m --time field:at", 0),
            ("--window global", 0),
            ("--join stream-table --with t", 1),
        ] {
            let args = parse(&format!("d --module x --input a --output b {flags}")).unwrap();
            assert_eq!(hints(&request(&args).unwrap()).len(), count, "{flags}");
        }
    }

    #[test]
    fn hopping_windows_want_an_advance_and_tumbling_ones_do_not() {
        assert!(parse("d --module x --input a --output b --window hopping --size 1m").is_err());
        let args = parse("d --module x --input a --output b --window tumbling --size 1m").unwrap();
        assert_eq!(request(&args).unwrap()["window"].get("advance_ms"), None);
        assert!(parse("d --module x --input a --output b --window tumbling --size 1m --from never").is_err());
    }

    #[test]
    fn each_kind_of_processor_sends_only_its_own_fields() {
        let base = json!({"input": "a", "from": "earliest", "output": "b", "config": {}});
        for (options, fields) in [
            ("-m x --extra-output c", json!({"extra_outputs": ["c"]})),
            (
                "-m x -w global",
                json!({"window": {"type": "global"}, "emit": "update"}),
            ),
            ("--table --history 1s", json!({"table": {"history_ms": 1000}})),
            ("--repartition", json!({"rekey": {"field": ""}})),
            (
                "--rekey user --time field:at",
                json!({"rekey": {"field": "user"}, "time": "field:at"}),
            ),
            (
                "--join table-table --with c",
                json!({"join": {"type": "table-table", "with": "c", "kind": "inner"}}),
            ),
        ] {
            let mut expected = without_nulls(base.clone());
            expected.extend(without_nulls(fields));
            assert_eq!(
                request(&parse(&format!("d -i a -o b {options}")).unwrap()).unwrap(),
                Value::Object(expected)
            );
        }
        let refused = request(&parse("d -i a -o b -m x --grace 1s").unwrap()).unwrap_err();
        assert!(refused.to_string().starts_with("--grace applies only to"), "{refused}");
        assert!(parse("d -i a -o b").is_err());
        assert!(parse("d -i a -o b --rekey=").is_err());
    }

    #[test]
    fn output_names_the_format_or_the_topic() {
        for (options, expected) in [
            ("-o b", Some(("b", false))),
            ("-o json", Some(("json", false))),
            ("--output-topic b -o json", Some(("b", true))),
            ("--output b -o json", Some(("b", true))),
            ("-o json --output b", Some(("b", true))),
            ("--output-topic b -o c", None),
        ] {
            let args = parse(&format!("d -m x -i a -w tumbling -s 1m {options}")).unwrap();
            assert_eq!(
                args.outputs().ok().map(|(topic, json)| (topic.as_str(), json)),
                expected,
                "{options}"
            );
        }
    }

    #[test]
    fn times_and_limits_reach_the_request() {
        for (options, field, expected) in [
            ("--max-future 2m", "max_future_ms", json!(120_000)),
            ("--max-future none", "max_future_ms", Value::Null),
            ("--emit interval --emit-interval 5s", "emit_interval_ms", json!(5_000)),
            ("--guarantee exactly_once", "guarantee", json!("exactly_once")),
            ("--commit-interval 0ms", "commit_interval_ms", json!(0)),
            ("--commit-bytes 4096", "commit_bytes", json!(4_096)),
            ("--call-time 2s", "call_time_ms", json!(2_000)),
            ("--memory 2MiB", "memory_bytes", json!(2_097_152)),
            ("--cache-bytes 1MiB", "cache_bytes", json!(1_048_576)),
            ("--from 1970-01-02", "from", json!("time:86400000")),
            ("--from time:1970-01-01T00:00:01Z", "from", json!("time:1000")),
        ] {
            let args = parse(&format!("d -m x -i a -o b -w tumbling -s 1m {options}")).unwrap();
            assert_eq!(request(&args).unwrap().get(field), Some(&expected), "{options}");
        }
    }
}
