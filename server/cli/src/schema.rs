//! `schema`: manages the subjects of the schema registry.

mod copy;
mod difference;
mod fields;
pub(crate) mod file;
pub mod remote;
mod source;

use clap::{Args, Subcommand};
use client::http::percent_encoded;
use hyper::Method;
use serde_json::{Value, json};

use self::fields::{cell, text, time};
use crate::http::{HttpArgs, HttpClient, Payload, items};
use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs};
use crate::output::{Table, counted, print_json, print_line, printable, tell};
use file::SchemaFile;

const PAGE_SUBJECTS: usize = 10_000;

const EXAMPLES: &str = "\
Examples:
  millstream schema register orders-value order.avsc
  millstream schema check orders-value order.avsc
  millstream schema config orders-value --level FULL
  millstream schema copy --from http://old-registry:8081";

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct SchemaArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List the subjects.
    List {
        /// Also list the subjects that are soft-deleted.
        #[arg(long)]
        deleted: bool,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the versions of a subject, with the soft-deleted ones.
    Versions {
        subject: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print a schema.
    #[command(disable_version_flag = true)]
    Show {
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// The version to print.
        #[arg(long, default_value = "latest")]
        version: String,
        /// Print the schema with this id, as a record names it.
        #[arg(long, conflicts_with = "version")]
        id: Option<i32>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Register a file as the next version of a subject. The values of topic `orders` have the subject `orders-value`.
    Register(SchemaFile),
    /// Check whether a file can be registered, and explain why not.
    Check(SchemaFile),
    /// Show what has changed between two versions.
    Diff {
        subject: String,
        /// The older version. Default: the one before the newer.
        old: Option<i32>,
        /// The newer version. Default: the latest.
        new: Option<i32>,
    },
    /// Show or change the compatibility level and the mode of a subject, or the defaults of all.
    Config {
        subject: Option<String>,
        /// NONE, BACKWARD, FORWARD or FULL. The last three compare with all versions if they end in _TRANSITIVE.
        #[arg(long)]
        level: Option<String>,
        /// STRICT, or LENIENT to let a JSON Schema gain and lose optional properties.
        #[arg(long)]
        policy: Option<String>,
        /// READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.
        #[arg(long)]
        mode: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete a subject or one version. Records with its schemas can still be decoded.
    #[command(disable_version_flag = true)]
    Delete {
        subject: String,
        /// Delete only this version.
        #[arg(long)]
        version: Option<i32>,
        /// Remove the schemas for good. Records that have them can then no longer be decoded.
        #[arg(long)]
        permanent: bool,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
    /// Copy another registry with its ids, versions and compatibility levels. It can be repeated.
    Copy(copy::CopyArgs),
}

pub(crate) async fn run(cluster: &ClusterArgs, SchemaArgs { api, verb }: SchemaArgs) -> anyhow::Result<()> {
    let api = &api.client(cluster).await?;
    match verb {
        Verb::List { deleted, output } => list(api, deleted, output).await,
        Verb::Versions { subject, output } => versions(api, &subject, output).await,
        Verb::Show {
            subject,
            version,
            id,
            output,
        } => {
            let subject = subject.unwrap_or_default();
            let path = match id {
                Some(id) => format!("/schemas/ids/{id}?subject={}", percent_encoded(&subject)),
                None => version_path(&subject, percent_encoded(&version)),
            };
            let found = api.get(&path).await?;
            if output.is_json() {
                print_json(&found)
            } else {
                print_line(&difference::lines(&found).join("\n"))
            }
        }
        Verb::Register(file) => file.register(api).await,
        Verb::Check(file) => file.check(api).await,
        Verb::Diff { subject, old, new } => difference::run(api, &subject, old, new).await,
        Verb::Config {
            subject,
            level,
            policy,
            mode,
            output,
        } => {
            let scope = percent_encoded(&subject.unwrap_or_default());
            let mut changes = Vec::from_iter(mode.as_ref().map(|mode| ("mode", json!({ "mode": mode }))));
            // A read-only subject takes no other change.
            let at = if mode.is_some_and(|it| it.to_uppercase().starts_with("READONLY")) {
                0
            } else {
                changes.len()
            };
            if level.is_some() || policy.is_some() {
                changes.insert(
                    at,
                    ("config", json!({"compatibility": level, "compatibilityPolicy": policy})),
                );
            }
            for (what, body) in changes {
                api.send(Method::PUT, &format!("/{what}/{scope}"), Payload::Json(body))
                    .await?;
            }
            show_config(api, &scope, output).await
        }
        Verb::Delete {
            subject,
            version,
            permanent,
            confirm,
        } => delete(api, &subject, version, permanent.then_some(confirm)).await,
        Verb::Copy(args) => copy::run(api, cluster, args).await,
    }
}

async fn list(api: &HttpClient, deleted: bool, output: OutputArgs) -> anyhow::Result<()> {
    let mut all = Vec::new();
    loop {
        let page = api
            .get(&format!(
                "/api/v1/subjects?deleted={deleted}&limit={PAGE_SUBJECTS}&offset={}",
                all.len()
            ))
            .await?;
        all.extend_from_slice(items(&page["subjects"]));
        if items(&page["subjects"]).len() < PAGE_SUBJECTS {
            break;
        }
    }
    if output.is_json() {
        return print_json(&all.into());
    }
    Table::of(&all)
        .column("SUBJECT", |it| cell(it, "name"))
        .column("FORMAT", |it| cell(it, "format"))
        .column("VERSION", |it| cell(it, "latest_version"))
        .column("ID", |it| cell(it, "id"))
        .column("LEVEL", |it| cell(it, "level"))
        .column("MODE", |it| cell(it, "mode"))
        .column("STATE", state)
        .print()
}

async fn versions(api: &HttpClient, subject: &str, output: OutputArgs) -> anyhow::Result<()> {
    let mut all = Vec::new();
    for number in items(
        &api.get(&format!("{}/versions?deleted=true", subject_path(subject)))
            .await?,
    ) {
        all.push(api.get(&version_path(subject, number)).await?);
    }
    if output.is_json() {
        return print_json(&all.into());
    }
    Table::of(&all)
        .column("VERSION", |it| cell(it, "version"))
        .column("ID", |it| cell(it, "id"))
        .column("FORMAT", |it| cell(it, "schemaType"))
        .column("WRITTEN", |it| time(it, "ts"))
        .column("STATE", state)
        .print()
}

async fn show_config(api: &HttpClient, scope: &str, output: OutputArgs) -> anyhow::Result<()> {
    let mut config = api.get(&format!("/config/{scope}?defaultToGlobal=true")).await?;
    config["mode"] = api.get(&format!("/mode/{scope}?defaultToGlobal=true")).await?["mode"].take();
    if output.is_json() {
        return print_json(&config);
    }
    let policy = config["compatibilityPolicy"].as_str().unwrap_or("STRICT");
    print_line(&printable(&format!(
        "level {}, policy {policy}, mode {}",
        text(&config, "compatibilityLevel"),
        text(&config, "mode")
    )))
}

/// With `permanence`, it also does the soft deletion that must come first.
async fn delete(
    api: &HttpClient,
    subject: &str,
    version: Option<i32>,
    permanence: Option<ConfirmArgs>,
) -> anyhow::Result<()> {
    let (path, what) = match version {
        Some(number) => (
            format!("{}/versions/{number}", subject_path(subject)),
            format!("version {number} of subject {subject}"),
        ),
        None => (subject_path(subject), format!("subject {subject}")),
    };
    let live = if version.is_some() {
        path.clone()
    } else {
        format!("{path}/versions")
    };
    permanence
        .map(|it| it.confirm(&format!("Removing {what}")))
        .transpose()?;
    if permanence.is_none() || api.exists(&live).await? {
        api.send(Method::DELETE, &path, Payload::Nothing).await?;
    }
    if permanence.is_none() {
        tell(&format!("deleted {what}; its ids still resolve"));
        return Ok(());
    }
    let (_, removed) = api
        .send(Method::DELETE, &format!("{path}?permanent=true"), Payload::Nothing)
        .await?;
    tell(&format!(
        "removed {} of subject {subject}",
        counted(items(&removed).len().max(1), "version")
    ));
    Ok(())
}

fn state(of: &Value) -> &'static str {
    if of["deleted"] == true { "deleted" } else { "live" }
}

fn subject_path(subject: &str) -> String {
    format!("/subjects/{}", percent_encoded(subject))
}

/// `latest` is a live version, and a number may name a soft-deleted one.
fn version_path(subject: &str, version: impl std::fmt::Display) -> String {
    let is_number = version.to_string() != "latest";
    format!("{}/versions/{version}?deleted={is_number}", subject_path(subject))
}
