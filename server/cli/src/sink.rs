//! `sink`: monitors and controls sinks through a node's HTTP API. `apply` creates and changes them.

use std::time::Duration;

use api::sinks::{SinkAttempt, SinkStatus, SinkSummary, Sinks, SkipRecord, SkippedRecord};
use clap::{Args, Subcommand};
use deployment::ProcessorName;
use hyper::Method;
use model::rfc3339::utc;
use serde_json::json;

use crate::http::{HttpArgs, HttpClient, Payload, document};
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs};
use crate::output::{Table, api_name, cell, one_line, print_json, print_line, printable, tell};
use crate::redrive::Redriven;
use crate::resume::resume;
use crate::wasm::show::{WARNING_LABEL, fault_paragraph};

/// In addition to `--timeout`, for a request that waits for the turn of another change.
pub(crate) const CHANGE_WAIT: Duration = Duration::from_secs(60);
/// A table shows this much of an answer.
const ANSWER_CHARACTERS_MAX: usize = 120;

#[derive(Args, Debug)]
pub struct SinkArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List sinks.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the state and lag of a sink, its latest requests with the receiver's answers, and its faults.
    Status {
        #[command(flatten)]
        sink: Named,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Pause a sink. Its position is kept.
    Pause {
        #[command(flatten)]
        sink: Named,
    },
    /// Resume a paused or stopped sink. A running one retries its failed records at once.
    Resume {
        #[command(flatten)]
        sink: Named,
    },
    /// Send the dead letters again. They are copied to the end of the input topic.
    Redrive {
        #[command(flatten)]
        sink: Named,
    },
    /// Give up on the record that holds a partition up, and make it a dead letter.
    ///
    /// If retention has deleted undelivered records, the sink goes on without them.
    Skip {
        #[command(flatten)]
        sink: Named,
        /// The partition. It can be left out if only one is held up.
        #[arg(long, short)]
        partition: Option<i32>,
        /// Skip the record only if it has this offset.
        #[arg(long, requires = "partition")]
        offset: Option<i64>,
    },
    /// Delete a sink with its position. Its dead letters and its results are kept.
    Delete {
        #[command(flatten)]
        sink: Named,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
}

#[derive(Args, Debug)]
struct Named {
    /// Sink name.
    #[arg(value_parser = |name: &str| ProcessorName::new(name))]
    name: ProcessorName,
}

pub(crate) async fn run(cluster: &ClusterArgs, args: SinkArgs) -> anyhow::Result<()> {
    let api = args.api.client(cluster).await?;
    let patient = api.clone().waiting_longer(CHANGE_WAIT);

    match args.verb {
        Verb::List { output } => {
            let response = api.get("/api/v1/sinks").await?;
            if output.is_json() {
                return print_json(&response["sinks"]);
            }
            summaries(&document::<Sinks>(&response)?.sinks).print()
        }
        Verb::Status { sink, output } => {
            let response = api.get(&path(&sink.name, "/status")).await?;
            if output.is_json() {
                return print_json(&response);
            }
            show_status(&document(&response)?)
        }
        Verb::Pause { sink } => change(&patient, Method::POST, &sink.name, "/pause", "paused").await,
        Verb::Resume { sink } => resume(&patient, sink.name.as_str(), &path(&sink.name, "")).await,
        Verb::Redrive { sink } => redrive(&patient, &sink.name).await,
        Verb::Skip {
            sink,
            partition,
            offset,
        } => {
            let body = Payload::Json(json!(SkipRecord { partition, offset }));
            let (_, response) = patient.send(Method::POST, &path(&sink.name, "/skip"), body).await?;

            let SkippedRecord { partition, offset } = document(&response)?;
            tell(&format!("{} skips offset {offset} of partition {partition}", sink.name));
            Ok(())
        }
        Verb::Delete { sink, confirm } => {
            confirm.confirm(&format!("deleting sink {} with its position", sink.name))?;
            change(&patient, Method::DELETE, &sink.name, "", "deleted").await
        }
    }
}

/// Sink names need no URL escaping.
pub(crate) fn path(name: &ProcessorName, rest: &str) -> String {
    format!("/api/v1/sinks/{name}{rest}")
}

async fn change(api: &HttpClient, method: Method, name: &ProcessorName, route: &str, done: &str) -> anyhow::Result<()> {
    api.send(method, &path(name, route), Payload::Nothing).await?;
    tell(&format!("{name} {done}"));
    Ok(())
}

async fn redrive(api: &HttpClient, name: &ProcessorName) -> anyhow::Result<()> {
    let mut redriven = Redriven::default();
    redriven.add(api, &path(name, "/redrive")).await?;
    redriven.report(&format!(
        "because one has already failed again after a redrive; to try once more, run `millstream sink resume {name}` first"
    ))
}

fn summaries(rows: &[SinkSummary]) -> Table<'_, SinkSummary> {
    Table::of(rows)
        .column("NAME", |row| &row.name)
        .column("STATE", |row| api_name(&row.state))
        .column("FROM", |row| &row.from)
        .column("CONNECTION", |row| &row.connection)
        .column("TO", |row| cell(row.to.as_ref()))
        .column("DELIVERED", |row| row.delivered)
        .column("REJECTED", |row| row.rejected)
        .column("LAG", |row| cell(row.lag))
}

fn show_status(status: &SinkStatus) -> anyhow::Result<()> {
    print_line(&format!("{}\n", headline(status)))?;
    Table::of(&status.tasks)
        .column("PARTITION", |task| task.partition)
        .column("NODE", |task| task.broker)
        .column("STATE", |task| api_name(&task.state))
        .column("POSITION", |task| cell(task.position))
        .column("LAG", |task| cell(task.lag))
        .column("FAILING", |task| task.failing)
        .column("CONCURRENCY", |task| task.concurrency)
        .print()?;

    if !status.attempts.is_empty() {
        print_line("")?;
        Table::of(&status.attempts)
            .column("TIME", |attempt| utc(attempt.time_ms))
            .column("PARTITION", |attempt| attempt.partition)
            .column("OFFSET", |attempt| attempt.offset)
            .column("STATUS", |attempt| cell(attempt.status))
            .column("MS", |attempt| attempt.duration_ms)
            .column("ANSWER", answer)
            .print()?;
    }

    for (faults, label) in [(&status.faults, ""), (&status.warnings, WARNING_LABEL)] {
        for fault in faults {
            print_line(&fault_paragraph(
                &format!("{}{label}", fault.code),
                &fault.title,
                &fault.detail,
                &fault.remedy,
            ))?;
        }
    }
    Ok(())
}

fn headline(status: &SinkStatus) -> String {
    let summary = &status.summary;
    let lag = summary.lag.map_or_else(|| "unknown".to_owned(), |lag| lag.to_string());
    let owner = status
        .owner
        .as_ref()
        .map(|owner| format!(", runs as {}", printable(owner)));

    format!(
        "{}, version {}, {}, lag {lag}, {} delivered, {} rejected{}",
        summary.name,
        summary.version,
        api_name(&summary.state),
        summary.delivered,
        summary.rejected,
        owner.unwrap_or_default()
    )
}

fn answer(attempt: &SinkAttempt) -> String {
    let start = attempt
        .answer
        .as_ref()
        .map(|answer| String::from_iter(answer.trim().chars().take(ANSWER_CHARACTERS_MAX)));
    cell(start.as_ref().or(attempt.error.as_ref()).map(|text| one_line(text)))
}
