//! `topic export`: saves the HTTP API's export of a topic.

mod record_count;
mod target;

use std::path::PathBuf;

use anyhow::{Context, anyhow, bail, ensure};
use clap::{Args, ValueEnum};
use client::http::percent_encoded;
use http_body_util::BodyExt;
use model::{TopicName, rfc3339};
use streams::emit::WINDOW_KIND;

use crate::config::topic_name;
use crate::http::{HttpArgs, HttpClient, items};
use crate::options::ClusterArgs;
use crate::output::{counted, tell};
use crate::stop::Stop;
use crate::time::time_argument;
use record_count::RecordCount;
use target::Target;

const EXPORT_EXAMPLES: &str = "\
Examples:
  millstream topic export orders orders.csv
  millstream topic export orders totals.json --latest --with key,time
  millstream topic export orders - --records";

const PAYLOAD_FORMATS: [&str; 5] = ["auto", "schema", "json", "text", "base64"];

/// Write a topic's values to a file, as CSV, JSON Lines or a JSON array.
///
/// CSV has a column for each field. Tombstones are left out. The node decodes the records, so this command uses the HTTP
/// API. The file appears, or replaces an existing one, only when it is complete.
#[derive(Args, Debug)]
#[command(after_help = EXPORT_EXAMPLES)]
pub struct ExportArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// File to write, ending in .csv, .jsonl, .ndjson or .json. Use - for standard output.
    file: PathBuf,
    /// File format. Default: by the file's name, and ndjson for standard output.
    #[arg(long)]
    format: Option<FileFormat>,
    /// What to add to each value, separated by commas.
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = ["key", "time", "window"])]
    with: Vec<String>,
    /// Keep only the last record of each key and window.
    #[arg(long)]
    latest: bool,
    /// Write whole records with their keys, times and headers, for `topic load --records`.
    #[arg(long, conflicts_with = "with")]
    records: bool,
    /// Fields that get a column in CSV, such as id,customer.name. Default: all.
    #[arg(long, value_name = "FIELDS")]
    columns: Option<String>,
    /// CEL condition that a record must meet, such as 'value.amount > 100'.
    #[arg(long, value_name = "CONDITION")]
    filter: Option<String>,
    /// Partition to export. Default: all.
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Only records at or after this time: RFC 3339, a date, relative such as -90m, or @MILLISECONDS.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    since: Option<i64>,
    /// Only records before this time.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    until: Option<i64>,
    /// How to decode keys. Default: schema, or auto with --records.
    #[arg(long, value_name = "FORMAT", value_parser = PAYLOAD_FORMATS)]
    key_format: Option<String>,
    /// How to decode values. Default: schema, or auto with --records.
    #[arg(long, value_name = "FORMAT", value_parser = PAYLOAD_FORMATS)]
    value_format: Option<String>,
    /// Leave out the records that cannot be decoded, or that the filter fails on.
    #[arg(long)]
    skip_errors: bool,
    #[command(flatten)]
    api: HttpArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum FileFormat {
    Csv,
    #[value(alias = "jsonl")]
    Ndjson,
    Json,
}

pub(super) async fn run(cluster: &ClusterArgs, args: ExportArgs) -> anyhow::Result<()> {
    let path = args.path()?;
    let api = args.api.clone().client(cluster).await?;
    let cannot_write = || format!("cannot write {}", args.file.display());

    let mut target = Target::open(&args.file).with_context(cannot_write)?;
    let stop = target.needs_cleanup().then(Stop::on_signal).transpose()?;
    let interrupted = async {
        stop.as_ref()?.requested().await;
        Some(())
    };
    let records = tokio::select! {
        biased;
        Some(()) = interrupted => bail!("interrupted; {} was not written", args.file.display()),
        saved = save(&api, &path, &args, &mut target) => saved?,
    };
    target.finish().with_context(cannot_write)?;

    if !target::is_standard_output(&args.file) {
        tell(&format!(
            "wrote {} to {}",
            counted(records, "record"),
            args.file.display()
        ));
    }
    if !args.latest && !args.records && has_updates(&api, &args.topic).await {
        tell(&format!(
            "hint: later records in {} replace earlier ones; --latest keeps only the last of each key and window",
            args.topic
        ));
    }
    Ok(())
}

/// Returns the number of records.
async fn save(api: &HttpClient, path: &str, args: &ExportArgs, target: &mut Target) -> anyhow::Result<usize> {
    let mut response = api.download(path).await?;

    let held_back = response.headers().get("x-held-back-partitions");
    for index in held_back
        .and_then(|list| list.to_str().ok())
        .unwrap_or_default()
        .split_terminator(',')
    {
        tell(&format!(
            "warning: the newest records of {}-{index} are left out, because a transaction is open",
            args.topic
        ));
    }

    let mut count = RecordCount::new(args.file_format()?);
    while let Some(frame) = api.while_responsive(response.frame()).await? {
        let frame = frame.context("the export ended early; the node's log has the reason")?;
        let piece = frame.into_data().unwrap_or_default();

        target
            .write(&piece)
            .with_context(|| format!("cannot write {}", args.file.display()))?;
        count.add(&piece);
    }
    Ok(count.records())
}

/// Whether the topic is compacted, or ends with an update of a window. This is only for a hint, so errors count as no.
async fn has_updates(api: &HttpClient, topic: &TopicName) -> bool {
    let newest = api
        .get(&format!("/api/v1/topics/{topic}/search?limit=1&value_format=base64"))
        .await
        .unwrap_or_default();
    let headers = items(&newest["records"][0]["headers"]);
    if headers
        .iter()
        .any(|header| header["name"] == WINDOW_KIND && header["value"] == "update")
    {
        return true;
    }

    let described = api
        .get(&format!("/api/v1/topics/{topic}/configs"))
        .await
        .unwrap_or_default();
    let policy = items(&described["configs"])
        .iter()
        .find(|entry| entry["name"] == "cleanup.policy");
    policy
        .and_then(|entry| entry["value"].as_str())
        .is_some_and(|policy| policy.contains("compact"))
}

impl ExportArgs {
    fn path(&self) -> anyhow::Result<String> {
        let format = self.file_format()?;
        ensure!(
            self.columns.is_none() || format == FileFormat::Csv,
            "--columns needs the format csv"
        );

        let switch = |is_on: bool| is_on.then(|| "true".to_owned());
        let parameters = [
            (
                "format",
                format.to_possible_value().map(|format| format.get_name().to_owned()),
            ),
            ("values", switch(!self.records)),
            ("with", (!self.with.is_empty()).then(|| self.with.join(","))),
            ("latest", switch(self.latest)),
            ("columns", self.columns.clone()),
            ("filter", self.filter.clone()),
            ("partition", self.partition.map(|index| index.to_string())),
            ("since", self.since.map(rfc3339::utc)),
            ("until", self.until.map(rfc3339::utc)),
            ("key_format", self.key_format.clone()),
            ("value_format", self.value_format.clone()),
            ("skip_errors", switch(self.skip_errors)),
        ];

        let given = parameters
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", percent_encoded(&value?))));
        Ok(format!(
            "/api/v1/topics/{}/export?{}",
            self.topic,
            Vec::from_iter(given).join("&")
        ))
    }

    fn file_format(&self) -> anyhow::Result<FileFormat> {
        if let Some(format) = self.format {
            return Ok(format);
        }
        if target::is_standard_output(&self.file) {
            return Ok(FileFormat::Ndjson);
        }

        let ending = self.file.extension().unwrap_or_default().to_string_lossy();
        FileFormat::from_str(&ending, true).map_err(|_| {
            anyhow!(
                "{} does not end in .csv, .jsonl, .ndjson or .json; rename it, or give --format",
                self.file.display()
            )
        })
    }
}
