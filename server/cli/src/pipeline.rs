//! `plan`, `apply` and `pipeline`: manage pipelines through a node's HTTP API. Only `pipeline test` needs no node.

mod apply;
mod file;
mod plan;
mod redrive;
mod show;
mod test;

use std::time::Duration;

use api::pipeline_status::{ClosedWindows, Pipelines};
use clap::{Args, Subcommand};
use deployment::pipeline::PipelineName;
use hyper::Method;

use crate::http::{HttpArgs, HttpClient, Payload, document};
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs};
use crate::output::{print_json, print_line, tell};
use crate::resume::resume;

pub use self::apply::{ApplyArgs, PlanArgs};
pub(crate) use self::apply::{apply, plan};

/// In addition to `--timeout`, for a request that waits for tasks to end and replaces topics.
const CHANGE_WAIT: Duration = Duration::from_secs(60);

#[derive(Args, Debug)]
pub struct PipelineArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List pipelines.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the state and lag of a pipeline, the record counts of each step, and its faults.
    Status {
        #[command(flatten)]
        pipeline: Named,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the text of a pipeline as it was applied.
    Show {
        #[command(flatten)]
        pipeline: Named,
    },
    Test(test::TestArgs),
    /// Pause a pipeline. State and positions are kept.
    Pause {
        #[command(flatten)]
        pipeline: Named,
    },
    /// Resume a paused or failed pipeline.
    Resume {
        #[command(flatten)]
        pipeline: Named,
    },
    /// Close all open windows and write their results, as at the end of a file.
    ///
    /// The pipeline first processes what its inputs hold. The command returns when the results are committed. Later records for
    /// those windows are late, and newer windows work as before.
    CloseWindows {
        #[command(flatten)]
        pipeline: Named,
    },
    /// Process the dead letters again. They are copied to the end of the input topic.
    Redrive {
        #[command(flatten)]
        pipeline: Named,
        /// Go on if a step has windows or otherwise depends on event time. It drops the copies that are late.
        #[arg(long)]
        allow_late: bool,
    },
    /// Discard a pipeline's state and process its input again. A table first deletes its rows. Other results stay.
    Replay {
        #[command(flatten)]
        pipeline: Named,
        #[command(flatten)]
        confirm: ConfirmArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a pipeline with its state and its dead letters. Its output topics are kept.
    Delete {
        #[command(flatten)]
        pipeline: Named,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
}

#[derive(Args, Debug)]
struct Named {
    /// Pipeline name.
    #[arg(value_parser = PipelineName::new)]
    name: PipelineName,
}

pub(crate) async fn run(cluster: &ClusterArgs, args: PipelineArgs) -> anyhow::Result<()> {
    let api = match &args.verb {
        Verb::Test(args) => return test::run(args),
        _ => args.api.client(cluster).await?,
    };
    match args.verb {
        Verb::Test(_) => unreachable!("it needs no node and has run above"),
        Verb::List { output } => {
            let response = api.get("/api/v1/pipelines").await?;
            if output.is_json() {
                return print_json(&response["pipelines"]);
            }
            show::pipelines(&document::<Pipelines>(&response)?.pipelines).print()
        }
        Verb::Status { pipeline, output } => {
            let response = api.get(&path(pipeline.name.as_str(), "/status")).await?;
            if output.is_json() {
                return print_json(&response);
            }
            show::status(&document(&response)?)
        }
        Verb::Show { pipeline } => {
            let target = path(pipeline.name.as_str(), "");
            let (_, body) = api.send_unparsed(Method::GET, &target, Payload::Nothing).await?;
            let text = String::from_utf8_lossy(&body);
            print_line(text.strip_suffix('\n').unwrap_or(&text))
        }
        Verb::Pause { pipeline } => pause(&api, &pipeline.name).await,
        Verb::Resume {
            pipeline: Named { name },
        } => resume(&api, name.as_str(), &path(name.as_str(), "")).await,
        Verb::CloseWindows { pipeline } => close_windows(api, &pipeline.name).await,
        Verb::Redrive { pipeline, allow_late } => redrive::run(api, &pipeline.name, allow_late).await,
        Verb::Replay {
            pipeline: Named { name },
            confirm,
            output,
        } => {
            confirm.confirm(&format!(
                "discarding the state of pipeline {name}, and giving its readers and sinks all results again"
            ))?;
            let target = path(name.as_str(), "/replay");
            let (_, plan) = api
                .waiting_for_backlog()
                .send(Method::POST, &target, Payload::Nothing)
                .await?;
            show::warn(&document(&plan)?);
            tell(&format!("{name} is replaying"));
            match output.is_json() {
                true => print_json(&plan),
                false => Ok(()),
            }
        }
        Verb::Delete {
            pipeline: Named { name },
            confirm,
        } => {
            confirm.confirm(&format!("deleting pipeline {name} with its state and its dead letters"))?;
            let (api, target) = (api.waiting_longer(CHANGE_WAIT), path(name.as_str(), ""));
            api.send(Method::DELETE, &target, Payload::Nothing).await?;
            tell(&format!("{name} deleted"));
            Ok(())
        }
    }
}

async fn pause(api: &HttpClient, name: &PipelineName) -> anyhow::Result<()> {
    api.send(Method::POST, &path(name.as_str(), "/pause"), Payload::Nothing)
        .await?;
    tell(&format!("{name} paused"));
    Ok(())
}

async fn close_windows(api: HttpClient, name: &PipelineName) -> anyhow::Result<()> {
    let api = api.waiting_for_backlog();
    let target = path(name.as_str(), "/close-windows");
    let (_, closed) = api.send(Method::POST, &target, Payload::Nothing).await?;

    show::warnings(&document::<ClosedWindows>(&closed)?.warnings);
    tell(&format!("{name} has closed its windows"));
    Ok(())
}

/// Pipeline names need no URL escaping.
fn path(name: &str, rest: &str) -> String {
    format!("/api/v1/pipelines/{name}{rest}")
}
