//! `source`: monitors, redrives and deletes sources through a node's HTTP API. `apply` creates and changes them.

use anyhow::ensure;
use api::sources::{SourceRedriven, SourceStatus, Sources};
use clap::{Args, Subcommand};
use deployment::ProcessorName;
use hyper::Method;
use model::rfc3339::utc;
use serde_json::json;

use crate::http::{HttpArgs, HttpClient, Payload, document};
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs};
use crate::output::{Table, counted, joined, one_line, print_json, print_line, printable, tell};
use crate::sink::CHANGE_WAIT;

#[derive(Args, Debug)]
pub struct SourceArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List sources, with their requests since each node started.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Show the path and the requests of a source, the latest one that has failed, and its faults.
    Status {
        #[command(flatten)]
        source: Named,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Write the dead letters of a source to its topic, with its current key.
    Redrive {
        #[command(flatten)]
        source: Named,
    },
    /// Delete a source. Its topic and its dead letters are kept.
    Delete {
        #[command(flatten)]
        source: Named,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
}

#[derive(Args, Debug)]
struct Named {
    /// Source name.
    #[arg(value_parser = |name: &str| ProcessorName::new(name))]
    name: ProcessorName,
}

pub(crate) async fn run(cluster: &ClusterArgs, args: SourceArgs) -> anyhow::Result<()> {
    let api = args.api.client(cluster).await?;
    match args.verb {
        Verb::List { output } => {
            let response = api.get("/api/v1/sources").await?;
            if output.is_json() {
                return print_json(&response["sources"]);
            }
            table(&document::<Sources>(&response)?.sources).print()
        }
        Verb::Status { source, output } => {
            let response = api.get(&path(&source.name, "/status")).await?;
            if output.is_json() {
                return print_json(&response);
            }
            show_status(&document(&response)?)
        }
        Verb::Redrive { source } => redrive(&api.waiting_longer(CHANGE_WAIT), &source.name).await,
        Verb::Delete { source, confirm } => {
            confirm.confirm(&format!("deleting source {}", source.name))?;
            let patient = api.waiting_longer(CHANGE_WAIT);
            patient
                .send(Method::DELETE, &path(&source.name, ""), Payload::Nothing)
                .await?;
            tell(&format!("{} deleted", source.name));
            Ok(())
        }
    }
}

/// It ends with the dead letters that are there at its start, because each one that fails again is a new one.
async fn redrive(api: &HttpClient, name: &ProcessorName) -> anyhow::Result<()> {
    let mut sum = SourceRedriven::default();
    let mut left = usize::MAX;
    while left > 0 {
        let (_, response) = api
            .send(Method::POST, &path(name, "/redrive"), Payload::Json(json!({})))
            .await?;
        let done: SourceRedriven = document(&response)?;
        sum.sent += done.sent;
        sum.rejected += done.rejected;
        sum.skipped += done.skipped;

        let handled = done.sent + done.rejected + done.skipped;
        if handled == 0 {
            break;
        }
        left = left
            .saturating_sub(handled)
            .min(usize::try_from(done.remaining).unwrap_or(0));
    }

    tell(&format!("{} sent again", counted(sum.sent, "dead letter")));
    if sum.skipped > 0 {
        tell(&format!(
            "{} without a webhook passed over",
            counted(sum.skipped, "record")
        ));
    }
    ensure!(
        sum.rejected == 0,
        "{} failed again; the last records of {} have the reasons, and the next redrive tries them once more",
        counted(sum.rejected, "dead letter"),
        name.dead_letter_topic()
    );
    Ok(())
}

/// Source names need no URL escaping.
pub(crate) fn path(name: &ProcessorName, rest: &str) -> String {
    format!("/api/v1/sources/{name}{rest}")
}

fn table(rows: &[SourceStatus]) -> Table<'_, SourceStatus> {
    Table::of(rows)
        .column("NAME", |row| &row.name)
        .column("STATE", |row| if row.faults.is_empty() { "running" } else { "failed" })
        .column("VERIFY", |row| &row.verify)
        .column("TO", |row| &row.to)
        .column("STORED", |row| row.requests.stored)
        .column("REJECTED", |row| row.requests.rejected)
        .column("UNVERIFIED", |row| row.requests.unverified)
        .column("TOO-LARGE", |row| row.requests.too_large)
        .column("FAILED", |row| row.requests.failed)
}

fn show_status(status: &SourceStatus) -> anyhow::Result<()> {
    let owner = status
        .owner
        .as_ref()
        .map(|owner| format!(", writes as {}", printable(owner)));
    let SourceStatus {
        name, version, path, ..
    } = status;
    print_line(&format!(
        "{name}, version {version}, takes POST {path}{}\n",
        owner.unwrap_or_default()
    ))?;
    table(std::slice::from_ref(status)).print()?;

    let mut lines = Vec::from_iter(status.last_stored_ms.map(|time| format!("last stored: {}", utc(time))));
    if let Some(failure) = &status.last_failure {
        lines.push(format!(
            "last failure: {}, {}",
            utc(failure.time_ms),
            one_line(&failure.reason)
        ));
    }
    for fault in &status.faults {
        lines.push(format!(
            "source_failed on node {}: {}",
            fault.node,
            one_line(&fault.detail)
        ));
    }
    if !status.missing_nodes.is_empty() {
        lines.push(format!(
            "these nodes have not answered: {}",
            joined(&status.missing_nodes, ", ")
        ));
    }

    if lines.is_empty() {
        return Ok(());
    }
    print_line(&format!("\n{}", lines.join("\n")))
}
