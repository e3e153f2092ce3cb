//! `plan FILE` and `apply FILE`. A node plans the whole file before the first change.
//!
//! `apply` then uploads the modules, registers the schemas, changes the topics, and applies one pipeline after another, then the
//! sinks and the sources. It can be repeated from any point.

use std::path::PathBuf;

use anyhow::{Context, ensure};
use api::Extensible;
use api::pipeline_plans::{DeclaredTopic, NewSchema, PipelineAction, PipelinePlan};
use api::sinks::SinkPlan;
use api::sources::SourcePlan;
use clap::Args;
use client::http::percent_encoded;
use hyper::Method;
use pipeline::file::Pipeline;
use serde_json::{Value, json};

use super::file::Source;
use super::plan::Plan;
use super::{CHANGE_WAIT, path, show};
use crate::http::{HttpArgs, HttpClient, Payload, document};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{ignore_closed_pipe, joined, print_json, tell};

const PLAN_EXAMPLES: &str = "\
Examples:
  millstream plan revenue.yaml
  millstream plan revenue.yaml --stages";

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
    /// Also show the stages of each pipeline, and what they send through their repartition topics.
    #[arg(long)]
    stages: bool,
}

/// Create or update the topics, schemas, sources, pipelines and sinks of a file.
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
    /// YAML or JSON file with `topics`, `schemas`, `sources`, `pipelines` and `sinks`.
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Run the sources, pipelines and sinks as this user instead of you. Only a super user may name one.
    #[arg(long, value_name = "USER")]
    owner: Option<String>,
    #[command(flatten)]
    api: HttpArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn plan(cluster: &ClusterArgs, PlanArgs { file, stages }: PlanArgs) -> anyhow::Result<()> {
    let source = Source::read(&file.path)?;
    let plan = Plan::ask(&file.api.client(cluster).await?, &source, file.owner.as_deref()).await?;
    if file.output.is_json() {
        return print_json(&plan.json);
    }

    show::plan(&plan)?;
    if stages {
        show::stages(&plan)?;
    }
    Ok(())
}

pub(crate) async fn apply(cluster: &ClusterArgs, ApplyArgs { file, replay }: ApplyArgs) -> anyhow::Result<()> {
    let source = Source::read(&file.path)?;
    let api = file.api.client(cluster).await?.waiting_longer(CHANGE_WAIT);
    let owner = file.owner.as_deref();
    let mut plan = Plan::ask(&api, &source, owner).await?;
    if !file.output.is_json() {
        ignore_closed_pipe(show::plan(&plan))?;
    }

    let losing = plan.file.pipelines.iter().filter(|planned| planned.needs_replay);
    let losing = joined(losing.map(|planned| &planned.name), ", ");
    ensure!(
        replay || losing.is_empty(),
        "nothing was changed, because {losing} would lose state; use --replay to discard it and process the input again"
    );

    if !plan.uploads.is_empty() {
        upload_modules(&api, &source, &plan.uploads).await?;
        // The node can start the modules now, and they may refuse their `config`.
        Plan::ask(&api, &source, owner).await?;
    }
    for (subject, schema) in &plan.schemas {
        register_schema(&api, subject, schema).await?;
    }
    for topic in &plan.file.topics {
        change_topic(&api, topic).await?;
    }

    // The replay of a table reads its whole output.
    let patient = api.waiting_for_backlog();
    let mut applied = Vec::new();
    for planned in &plan.file.pipelines {
        let name = &planned.name;
        let found = source.file.pipelines.iter().find(|pipeline| pipeline.name == *name);
        let pipeline = found.context("the plan names an unknown pipeline")?;

        // No state is discarded that the plan has not named, even if somebody has changed the pipeline since.
        let response = apply_pipeline(&patient, &source, pipeline, planned.needs_replay, owner).await;
        let response = response.with_context(|| format!("applying pipeline {name}"))?;
        tell_outcome(&document(&response)?, replay);
        applied.push(response);
    }

    let mut applied_sinks = Vec::new();
    for planned in &plan.file.sinks {
        let response = apply_sink(&api, &source, planned, owner).await;
        applied_sinks.push(response.with_context(|| format!("applying sink {}", planned.name))?);
    }

    let mut applied_sources = Vec::new();
    for declared in &source.file.sources {
        let response = apply_source(&api, declared, owner).await;
        applied_sources.push(response.with_context(|| format!("applying source {}", declared.name))?);
    }

    if file.output.is_json() {
        plan.json["sources"] = applied_sources.into();
        plan.json["pipelines"] = applied.into();
        plan.json["sinks"] = applied_sinks.into();
        print_json(&plan.json)?;
    }
    Ok(())
}

async fn upload_modules(api: &HttpClient, source: &Source, paths: &[String]) -> anyhow::Result<()> {
    for written in paths {
        let module = source
            .modules
            .get(written)
            .context("the plan names an unknown module")?;
        let uploaded = api.upload(module.bytes.clone()).await;
        uploaded.with_context(|| format!("uploading {written}"))?;
        tell(&format!("{written} uploaded"));
    }
    Ok(())
}

async fn register_schema(api: &HttpClient, subject: &str, schema: &NewSchema) -> anyhow::Result<()> {
    let path = format!("/subjects/{}/versions", percent_encoded(subject));
    let body = json!({"schema": schema.text, "schemaType": schema.format});
    let (_, done) = api.send(Method::POST, &path, Payload::Json(body)).await?;
    tell(&format!("version {} of subject {subject} registered", done["version"]));
    Ok(())
}

async fn change_topic(api: &HttpClient, topic: &DeclaredTopic) -> anyhow::Result<()> {
    let DeclaredTopic {
        name,
        partitions,
        configs,
        ..
    } = topic;
    let Some(current_partitions) = topic.current_partitions else {
        let factor = topic.replication_factor;
        let body = json!({"name": name, "partitions": partitions, "replication_factor": factor, "configs": configs});
        api.send(Method::POST, "/api/v1/topics", Payload::Json(body)).await?;
        tell(&format!("topic {name} created"));
        return Ok(());
    };

    if !configs.is_empty() {
        let body = Payload::Json(json!({"configs": configs}));
        api.send(Method::PATCH, &format!("/api/v1/topics/{name}/configs"), body)
            .await?;
    }
    if current_partitions != *partitions {
        let body = Payload::Json(json!({"count": partitions}));
        api.send(Method::POST, &format!("/api/v1/topics/{name}/partitions"), body)
            .await?;
    }
    tell(&format!("topic {name} changed"));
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

    let body = Payload::Yaml(pipeline.text.clone());
    Ok(api.send(Method::PUT, &path(&pipeline.name, &query), body).await?.1)
}

/// The pipelines of the file may have written to the sink's topic by now, so it gets the start of the plan.
async fn apply_sink(
    api: &HttpClient,
    source: &Source,
    planned: &SinkPlan,
    owner: Option<&str>,
) -> anyhow::Result<Value> {
    let found = source.file.sinks.iter().find(|sink| sink.name.as_str() == planned.name);
    let sink = found.context("the plan names an unknown sink")?;
    let mut query = format!("?start={}", percent_encoded(&planned.start));
    query.extend(owner.map(|owner| format!("&owner={}", percent_encoded(owner))));

    let body = Payload::Yaml(sink.text.clone());
    let (_, response) = api
        .send(Method::PUT, &crate::sink::path(&sink.name, &query), body)
        .await?;
    let done: SinkPlan = document(&response)?;
    tell_change(&format!("sink {}", done.name), &done.action, done.version);
    Ok(response)
}

async fn apply_source(
    api: &HttpClient,
    source: &::pipeline::file::Source,
    owner: Option<&str>,
) -> anyhow::Result<Value> {
    let query = owner.map(|owner| format!("?owner={}", percent_encoded(owner)));
    let path = crate::source::path(&source.name, &query.unwrap_or_default());
    let (_, response) = api.send(Method::PUT, &path, Payload::Yaml(source.text.clone())).await?;

    let done: SourcePlan = document(&response)?;
    tell_change(&format!("source {}", done.name), &done.action, done.version);
    Ok(response)
}

fn tell_change(subject: &str, action: &Extensible<PipelineAction>, version: u64) {
    match action.known() {
        Some(PipelineAction::None) => {}
        Some(PipelineAction::Create) => tell(&format!("{subject} created, version {version}")),
        _ => tell(&format!("{subject} changed, version {version}")),
    }
}

fn tell_outcome(done: &PipelinePlan, is_replay_allowed: bool) {
    let name = &done.name;
    let outcome = match done.action.known() {
        Some(PipelineAction::Create) => Some("created"),
        Some(PipelineAction::Replay) => Some("is replaying"),
        Some(PipelineAction::Update) | None => Some("changed"),
        Some(PipelineAction::None) => None,
    };
    if let Some(outcome) = outcome {
        tell(&format!("pipeline {name} {outcome}, version {}", done.version));
    }

    if is_replay_allowed && matches!(done.action.known(), Some(PipelineAction::Update | PipelineAction::None)) {
        tell(&format!(
            "pipeline {name} keeps its state and is not replayed; to process its input again, run `millstream pipeline replay {name}`"
        ));
    }
}
