//! `wasm replay`, `shadow`, `compare`, `promote` and `rollback`.

use api::comparison::{Comparison, ComparisonGap, ResultDifference, RowPreview};
use clap::{Args, Subcommand};
use deployment::records::From;
use hyper::Method;
use model::TopicName;
use model::rfc3339::utc;
use serde_json::{Value, json};

use super::Processor;
use super::deploy::{begin, find_or_upload};
use super::show::processors;
use crate::config::{key_value, topic_name};
use crate::http::{HttpClient, Payload, document};
use crate::options::{ConfirmArgs, OutputArgs};
use crate::output::{Table, api_name, cell, one_line, print_json, print_line, tell};
use crate::time::time_argument;

#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Replay(ReplayArgs),
    Shadow(ShadowArgs),
    Compare(CompareArgs),
    /// Upgrade a processor to its shadow's module and settings, and delete the shadow. State and position are kept.
    Promote(NameArgs),
    /// Return a processor to its previous module, settings and outputs. State and position are kept.
    Rollback(NameArgs),
}

#[derive(Args, Debug)]
pub(crate) struct NameArgs {
    /// Processor name.
    name: Processor,
    #[command(flatten)]
    output: OutputArgs,
}

/// Discard a processor's state and process its input again. Earlier results stay in their topic.
#[derive(Args, Debug)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    processor: NameArgs,
    /// Where to start: earliest, latest, offset:N, time:MILLISECONDS, or a time.
    #[arg(short, long, default_value = "earliest", value_name = "POSITION", allow_hyphen_values = true, value_parser = begin)]
    from: From,
    /// Topic to write results to from now on.
    #[arg(long, value_name = "TOPIC", value_parser = topic_name)]
    output_topic: Option<TopicName>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// Run another module or other settings on a processor's input, with outputs of their own.
///
/// The shadow is the processor NAME-shadow. It replaces a different earlier shadow and its results.
#[derive(Args, Debug)]
pub(crate) struct ShadowArgs {
    #[command(flatten)]
    processor: NameArgs,
    /// Module to try: a file to upload, the digest of an uploaded module, or a built-in example. Defaults to the processor's.
    #[arg(short, long, value_name = "FILE|SHA256")]
    module: Option<String>,
    /// Module setting (repeatable). If any is given, none of the processor's apply.
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    configs: Vec<(String, String)>,
    /// Where to start: earliest, latest, offset:N, time:MILLISECONDS, or a time. Defaults to the processor's start.
    #[arg(short, long, value_name = "POSITION", allow_hyphen_values = true, value_parser = begin)]
    from: Option<From>,
    /// Delete the shadow and its results.
    #[arg(long, conflicts_with_all = ["module", "configs", "from"])]
    delete: bool,
}

/// Compare the results of a processor and its shadow.
#[derive(Args, Debug)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    processor: NameArgs,
    /// Compare only results with this timestamp or a later one.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    since: Option<i64>,
    /// Compare only results with an earlier timestamp.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    until: Option<i64>,
}

pub(super) async fn run(api: &HttpClient, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::Replay(args) => {
            let name = &args.processor.name.0;
            args.confirm.confirm(&format!("discarding the state of {name}"))?;
            let output = args.output_topic.as_ref().map(TopicName::as_str);
            let body = json!({"from": args.from.to_string(), "output": output});
            change(api, &args.processor, Method::POST, "replay", body, "is replaying").await
        }
        Verb::Shadow(args) => shadow(api, args).await,
        Verb::Compare(args) => compare(api, &args).await,
        Verb::Promote(args) => change(api, &args, Method::POST, "shadow/promote", json!({}), "upgraded").await,
        Verb::Rollback(args) => change(api, &args, Method::POST, "rollback", json!({}), "rolled back").await,
    }
}

async fn change(
    api: &HttpClient,
    args: &NameArgs,
    method: Method,
    route: &str,
    body: Value,
    done: &str,
) -> anyhow::Result<()> {
    let path = format!("{}/{route}", args.name.path());
    let (_, response) = api.send(method, &path, Payload::Json(body)).await?;
    tell(&format!("{} {done}", response["name"].as_str().unwrap_or("-")));

    if args.output.is_json() {
        return print_json(&response);
    }
    processors(&[document(&response)?]).print()
}

async fn shadow(api: &HttpClient, args: ShadowArgs) -> anyhow::Result<()> {
    let name = &args.processor.name;
    if args.delete {
        let path = format!("{}/shadow", name.path());
        api.send(Method::DELETE, &path, Payload::Nothing).await?;
        tell(&format!("shadow of {} deleted", name.0));
        return Ok(());
    }
    let mut body = json!({"from": args.from.map(|from| from.to_string())});
    if let Some(module) = &args.module {
        body["module"] = find_or_upload(api, module).await?.into();
    }
    if !args.configs.is_empty() {
        body["config"] = args.configs.into_iter().collect();
    }
    change(api, &args.processor, Method::PUT, "shadow", body, "deployed").await
}

async fn compare(api: &HttpClient, args: &CompareArgs) -> anyhow::Result<()> {
    let times = [("since", args.since), ("until", args.until)].into_iter();
    let query: Vec<_> = times
        .filter_map(|(name, time)| Some(format!("{name}={}", deployment::given_time::unambiguous(time?))))
        .collect();
    let path = format!("{}/shadow/comparison?{}", args.processor.name.path(), query.join("&"));
    let response = api.get(&path).await?;
    if args.processor.output.is_json() {
        return print_json(&response);
    }

    let found: Comparison = document(&response)?;
    print_line(&format!(
        "{} same, {} changed, {} missing, {} extra",
        found.same, found.changed, found.missing, found.extra
    ))?;
    if !found.examples.is_empty() {
        print_line("")?;
        print_examples(&found.examples)?;
    }

    for gap in found.incomplete_because {
        let reason = gap
            .known()
            .map_or_else(|| api_name(&gap), |gap| reason_of(gap).to_owned());
        tell(&format!("the comparison is incomplete: {reason}"));
    }
    Ok(())
}

const fn reason_of(gap: &ComparisonGap) -> &'static str {
    match gap {
        ComparisonGap::ProcessorBehind => "the processor has not reached the end of its input",
        ComparisonGap::ShadowBehind => "the shadow has not reached the end of its input",
        ComparisonGap::LimitReached => "there are too many results; use --since",
        ComparisonGap::ResultsDeleted => "an output topic has lost its oldest results; use --since",
        ComparisonGap::SettingsDiffer => "the processor's settings have changed; start the shadow again",
    }
}

fn print_examples(examples: &[ResultDifference]) -> anyhow::Result<()> {
    let key = |result: &RowPreview| result.key.as_deref().map(one_line);
    let value = |result: &RowPreview| one_line(result.value.as_deref().unwrap_or("tombstone"));

    Table::of(examples)
        .column("KIND", |example| api_name(&example.kind))
        .column("KEY", |example| cell(either_result(example).and_then(key)))
        .column("WINDOW START", |example| cell(example.window_start.map(utc)))
        .column("TIMESTAMP", |example| {
            cell(either_result(example).map(|result| utc(result.timestamp)))
        })
        .column("PROCESSOR", |example| cell(example.processor.as_ref().map(value)))
        .column("SHADOW", |example| cell(example.shadow.as_ref().map(value)))
        .column("CHANGED HEADERS", |example| {
            one_line(&example.changed_headers.join(", "))
        })
        .print()
}

fn either_result(example: &ResultDifference) -> Option<&RowPreview> {
    example.processor.as_ref().or(example.shadow.as_ref())
}
