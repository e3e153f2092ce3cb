//! `plan FILE` and `apply FILE`. A node plans the whole file before the first change.
//!
//! `apply` then uploads the modules, registers the schemas, changes the topics, and applies one pipeline after another. It can be repeated from any point.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;
use client::http::percent_encoded;
use hyper::Method;
use pipeline::file::{FileError, Pipeline};
use serde_json::{Value, json};

use super::file::Source;
use super::{CHANGE_WAIT, path, show};
use crate::http::{HttpArgs, HttpClient, HttpError, Payload, items};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{ignore_closed_pipe, joined, print_json, tell};
use crate::wasm::show::text;

const PLAN_EXAMPLES: &str = "\
Example:
  millstream plan revenue.yaml";

const APPLY_EXAMPLES: &str = "\
Examples:
  millstream apply revenue.yaml
  millstream apply revenue.yaml --replay";

/// Show what `apply` would create or change, and which steps would lose their state. Changes nothing.
#[derive(Args, Debug)]
#[command(after_help = PLAN_EXAMPLES)]
pub struct PlanArgs {
    #[command(flatten)]
    file: FileArgs,
}

/// Create or update the topics, schemas and pipelines of a file.
///
/// Modules are uploaded from paths relative to the file. Nothing that the file omits is deleted or shrunk. The command returns once no
/// task runs an earlier version. If it is interrupted, run it again.
#[derive(Args, Debug)]
#[command(after_help = APPLY_EXAMPLES)]
pub struct ApplyArgs {
    #[command(flatten)]
    file: FileArgs,
    /// Let a pipeline whose change cannot keep its state discard it, and process its input again. The others keep theirs.
    #[arg(long)]
    replay: bool,
}

#[derive(Args, Debug)]
struct FileArgs {
    /// YAML or JSON file with `topics`, `schemas` and `pipelines`.
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Run the pipelines as this user instead of you. Only a super user may name one.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    #[command(flatten)]
    api: HttpArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn plan(cluster: &ClusterArgs, PlanArgs { file }: PlanArgs) -> anyhow::Result<()> {
    let source = Source::read(&file.path)?;
    let plan = ask_for_plan(&file.api.client(cluster).await?, &source, file.owner.as_deref()).await?;
    match file.output.is_json() {
        true => print_json(&plan),
        false => show::plan(&plan),
    }
}

pub(crate) async fn apply(cluster: &ClusterArgs, ApplyArgs { file, replay }: ApplyArgs) -> anyhow::Result<()> {
    let source = Source::read(&file.path)?;
    let api = file.api.client(cluster).await?.waiting_longer(CHANGE_WAIT);
    let owner = file.owner.as_deref();
    let mut plan = ask_for_plan(&api, &source, owner).await?;
    if !file.output.is_json() {
        ignore_closed_pipe(show::plan(&plan))?;
    }
    let losing = items(&plan["pipelines"]).iter().filter(|it| it["needs_replay"] == true);
    let losing = joined(losing.map(|it| text(it, "name")), ", ");
    ensure!(
        replay || losing.is_empty(),
        "nothing was changed, because {losing} would lose state; use --replay to discard it and process the input again"
    );
    let uploads = plan["uploads"].take();
    for written in items(&uploads).iter().filter_map(Value::as_str) {
        let module = source
            .modules
            .get(written)
            .context("the plan names an unknown module")?;
        api.upload(module.bytes.clone())
            .await
            .with_context(|| format!("uploading {written}"))?;
        tell(&format!("{written} uploaded"));
    }
    // The node can start the modules now, and they may refuse their `config`.
    if !items(&uploads).is_empty() {
        ask_for_plan(&api, &source, owner).await?;
    }
    plan["uploads"] = uploads;
    for (subject, schema) in plan["schemas"].as_object().into_iter().flatten() {
        let body = json!({"schema": schema["text"], "schemaType": schema["format"]});
        let (_, done) = api
            .send(
                Method::POST,
                &format!("/subjects/{}/versions", percent_encoded(subject)),
                Payload::Json(body),
            )
            .await?;
        tell(&format!("version {} of subject {subject} registered", done["version"]));
    }
    for topic in items(&plan["topics"]) {
        change_topic(&api, topic).await?;
    }
    let mut applied = Vec::new();
    for planned in items(&plan["pipelines"]) {
        let name = text(planned, "name");
        let found = source.file.pipelines.iter().find(|it| it.name == name);
        let pipeline = found.context("the plan names an unknown pipeline")?;
        // No state is discarded that the plan has not named, even if somebody has changed the pipeline since.
        let done = apply_pipeline(&api, &source, pipeline, planned["needs_replay"] == true, owner).await;
        let done = done.with_context(|| format!("applying pipeline {name}"))?;
        if replay && matches!(text(&done, "action"), "update" | "none") {
            tell(&format!(
                "pipeline {name} keeps its state and is not replayed; to process its input again, run `millstream pipeline replay {name}`"
            ));
        }
        applied.push(done);
    }
    plan["pipelines"] = applied.into();
    match file.output.is_json() {
        true => print_json(&plan),
        false => Ok(()),
    }
}

/// The node's plan, with the paths of the modules that it lacks in `uploads`, and the schemas that it lacks in `schemas`.
async fn ask_for_plan(api: &HttpClient, source: &Source, owner: Option<&str>) -> anyhow::Result<Value> {
    let mut request = json!({"text": source.text, "modules": {}});
    if let Some(owner) = owner {
        request["owner"] = owner.into();
    }
    let (mut uploads, mut new_modules) = (Vec::new(), Vec::new());
    for (written, module) in &source.modules {
        request["modules"][written] = module.digest.to_string().into();
        if !api.exists(&format!("/api/v1/modules/{}", module.digest)).await? {
            new_modules.push(describe(&module.bytes).with_context(|| format!("loading {written}"))?);
            uploads.push(written.as_str());
        }
    }
    request["new_modules"] = new_modules.into();
    let mut schemas = serde_json::Map::new();
    for file in source.schemas() {
        let new = file.plan(api).await?;
        schemas.extend(new.map(|it| (file.subject, json!({"text": it["schema"], "format": it["schemaType"]}))));
    }
    if !schemas.is_empty() {
        request["new_schemas"] = schemas.clone().into();
    }
    let asked = api
        .send(Method::POST, "/api/v1/pipeline-plan", Payload::Json(request))
        .await;
    let (_, mut plan) = asked.map_err(|error| match error.downcast_ref::<HttpError>() {
        Some(HttpError::InvalidPipeline { errors, .. }) => {
            source.refusal(&Vec::from_iter(errors.iter().map(file_error)))
        }
        _ => error,
    })?;
    ensure!(plan.is_object(), "the response is no plan");
    (plan["uploads"], plan["schemas"]) = (uploads.into(), schemas.into());
    Ok(plan)
}

/// A plan uploads nothing, so the module is loaded here.
fn describe(module: &[u8]) -> anyhow::Result<Value> {
    let module = crate::wasm::load_module(module)?;
    let info = module.info();
    let parameters = info.descriptor.parameters.iter();
    let parameters =
        parameters.map(|it| json!({"name": it.name, "doc": it.doc, "default": it.fallback, "required": it.required}));
    let parameters: Vec<Value> = parameters.collect();
    Ok(json!({
        "sha256": info.digest.to_string(),
        "world": info.world.name(),
        "name": info.descriptor.name,
        "stores": info.descriptor.stores,
        "parameters": parameters,
    }))
}

fn file_error(error: &Value) -> FileError {
    let number = |name: &str| {
        error[name]
            .as_u64()
            .and_then(|it| usize::try_from(it).ok())
            .unwrap_or(1)
    };
    FileError {
        line: number("line"),
        column: number("column"),
        message: text(error, "message").to_owned(),
        corrected_line: error["corrected_line"].as_str().map(str::to_owned),
    }
}

async fn change_topic(api: &HttpClient, topic: &Value) -> anyhow::Result<()> {
    let name = text(topic, "name");
    let (partitions, configs) = (&topic["partitions"], &topic["configs"]);
    let mut requests = Vec::new();
    let is_new = topic["current_partitions"].is_null();
    if is_new {
        let factor = &topic["replication_factor"];
        let body = json!({"name": name, "partitions": partitions, "replication_factor": factor, "configs": configs});
        requests.push((Method::POST, String::new(), body));
    }
    if !is_new && configs.as_object().is_some_and(|it| !it.is_empty()) {
        requests.push((Method::PATCH, format!("/{name}/configs"), json!({"configs": configs})));
    }
    if !is_new && topic["current_partitions"] != *partitions {
        requests.push((
            Method::POST,
            format!("/{name}/partitions"),
            json!({"count": partitions}),
        ));
    }
    for (method, route, body) in requests {
        api.send(method, &format!("/api/v1/topics{route}"), Payload::Json(body))
            .await?;
    }
    tell(&format!("topic {name} {}", if is_new { "created" } else { "changed" }));
    Ok(())
}

async fn apply_pipeline(
    api: &HttpClient,
    source: &Source,
    pipeline: &Pipeline,
    may_replay: bool,
    owner: Option<&str>,
) -> anyhow::Result<Value> {
    let mut query = format!("?replay={may_replay}");
    query.extend(owner.map(|it| format!("&owner={}", percent_encoded(it))));
    for written in pipeline.modules() {
        if let Some(module) = source.modules.get(written) {
            query += &format!("&module={}%3D{}", percent_encoded(written), module.digest);
        }
    }
    query.extend(
        pipeline
            .script_lines()
            .iter()
            .map(|line| format!("&script_line={line}")),
    );
    let (name, body) = (&pipeline.name, Payload::Yaml(pipeline.text.clone()));
    let (_, done) = api.send(Method::PUT, &path(name, &query), body).await?;
    let outcome = match text(&done, "action") {
        "create" => "created",
        "replay" => "is replaying",
        "update" => "changed",
        _ => return Ok(done),
    };
    tell(&format!("pipeline {name} {outcome}, version {}", done["version"]));
    Ok(done)
}
