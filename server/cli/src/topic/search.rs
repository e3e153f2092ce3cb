//! `topic search`: prints the records that the HTTP API's search finds, one page at a time.
//!
//! Keys and values stay JSON text, so they are printed with the digits and the field order that they were stored with.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use clap::Args;
use client::Isolation;
use client::http::percent_encoded;
use hyper::Method;
use model::{TopicName, rfc3339};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::config::topic_name;
use crate::http::{HttpArgs, HttpClient, Payload, items};
use crate::options::{ClusterArgs, IsolationArgs, OutputArgs};
use crate::output::{counted, print_line, tell};
use crate::time::time_argument;

const SEARCH_EXAMPLES: &str = "\
Examples:
  millstream topic search logs timeout --since -2h
  millstream topic search orders --filter value.amount==100 -n 10 -o json
  millstream topic search logs timeout --count";

const PAGE_RECORDS_MAX: u64 = 1000;
/// A page must arrive within the shortest `--timeout`.
const PAGE_WAIT_MS: u64 = 500;

/// Print the records that contain a text or meet a condition, the newest first.
///
/// Each line has the partition, offset, time, key and value, separated by tabs. The node searches, so this command uses
/// the HTTP API. It exits with 1 if an offline partition could not be searched.
#[derive(Args, Debug)]
#[command(after_help = SEARCH_EXAMPLES)]
pub struct SearchArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Text that the key, the value or a header must contain, in any case.
    #[arg(required_unless_present_any = ["filter", "count"])]
    text: Option<String>,
    /// CEL condition that a record must meet, such as 'value.amount > 100'.
    #[arg(long, value_name = "CONDITION")]
    filter: Option<String>,
    /// Partition to search. Default: all.
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Only records at or after this time: RFC 3339, a date, relative such as -90m, or @MILLISECONDS.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    since: Option<i64>,
    /// Only records before this time.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    until: Option<i64>,
    /// Print the oldest records first.
    #[arg(long)]
    oldest_first: bool,
    /// Exit after this many matches. Without a number, print only how many records match.
    #[arg(short = 'n', long, value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<Option<u64>>,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    api: HttpArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// What the pages have reported so far.
#[derive(Default)]
struct Summary {
    matches: u64,
    records_read: u64,
    filter_errors: u64,
    first_filter_error: Option<String>,
    /// As of the last page. A partition that has returned is searched by the later pages.
    offline: Vec<String>,
    /// The partitions in which an open transaction has hidden records from a page.
    held_back: BTreeSet<i64>,
}

pub(super) async fn run(cluster: &ClusterArgs, args: SearchArgs) -> anyhow::Result<()> {
    let api = args.api.clone().client(cluster).await?;
    let mut summary = Summary::default();
    let ended = print_pages(&api, &args, &mut summary).await;
    if summary.filter_errors > 0 {
        tell(&format!(
            "warning: skipped {} on which the filter or the topic's serde failed; the first error: {}",
            counted(summary.filter_errors, "record"),
            summary.first_filter_error.unwrap_or_default()
        ));
    }
    ended?;
    for index in &summary.held_back {
        tell(&format!(
            "warning: the newest records of {}-{index} were not searched, because a transaction is open",
            args.topic
        ));
    }
    tell(&format!(
        "{} in {}",
        counted(summary.matches, "match"),
        counted(summary.records_read, "record")
    ));
    ensure!(
        summary.offline.is_empty(),
        "the result is incomplete, because {} {} offline",
        summary.offline.join(", "),
        if summary.offline.len() == 1 { "is" } else { "are" }
    );

    if args.only_counts() {
        print_line(&summary.matches.to_string())?;
    }
    Ok(())
}

async fn print_pages(api: &HttpClient, args: &SearchArgs, summary: &mut Summary) -> anyhow::Result<()> {
    let mut cursor = None;
    loop {
        let wanted = args.count.flatten().unwrap_or(u64::MAX).saturating_sub(summary.matches);
        if wanted == 0 {
            return Ok(());
        }
        let path = args.path(wanted.min(PAGE_RECORDS_MAX), cursor);
        let (_, body) = api.send_unparsed(Method::GET, &path, Payload::Nothing).await?;
        let page: Fields<'_> = serde_json::from_slice(&body).context("the response is not valid JSON")?;
        let records: Vec<&RawValue> =
            serde_json::from_str(raw(&page, "records")).context("the response has no records")?;
        for record in &records {
            let line = match args.output.is_json() {
                true => one_line(record.get()),
                false => text_line(&serde_json::from_str(record.get()).context("a record is not a JSON object")?),
            };
            print_line(&line)?;
        }
        let progress = parsed(&page, "progress");
        summary.matches += parsed(&page, "matches").as_u64().unwrap_or(records.len() as u64);
        summary.add(&progress, &args.topic, &parsed(&page, "offline_partitions"));
        let held_back = parsed(&page, "held_back_partitions");
        summary
            .held_back
            .extend(held_back.as_array().into_iter().flatten().filter_map(Value::as_i64));
        cursor = parsed(&page, "next").as_str().map(str::to_owned);
        // If only offline partitions are left, there is a cursor but nothing to read.
        if cursor.is_none() || progress["offsets_remaining"] == 0 {
            return Ok(());
        }
    }
}

impl SearchArgs {
    fn only_counts(&self) -> bool {
        self.count == Some(None)
    }

    fn path(&self, limit: u64, cursor: Option<String>) -> String {
        // Nodes of earlier releases refuse this parameter, so the default is not sent.
        let is_uncommitted = self.isolation.isolation() == Isolation::ReadUncommitted;
        let parameters = [
            ("text", self.text.clone()),
            ("filter", self.filter.clone()),
            ("partition", self.partition.map(|index| index.to_string())),
            ("since", self.since.map(rfc3339::utc)),
            ("until", self.until.map(rfc3339::utc)),
            ("order", self.oldest_first.then(|| "oldest".to_owned())),
            ("isolation_level", is_uncommitted.then(|| "read_uncommitted".to_owned())),
            ("key_format", Some("schema".to_owned())),
            ("value_format", Some("schema".to_owned())),
            ("count", self.only_counts().then(|| "true".to_owned())),
            ("cursor", cursor),
        ];
        let mut path = format!("/api/v1/topics/{}/search?limit={limit}&wait={PAGE_WAIT_MS}", self.topic);
        for (name, value) in parameters {
            path.extend(value.map(|value| format!("&{name}={}", percent_encoded(&value))));
        }
        path
    }
}

impl Summary {
    fn add(&mut self, progress: &Value, topic: &TopicName, offline: &Value) {
        self.records_read += progress["records_read"].as_u64().unwrap_or(0);
        self.filter_errors += progress["filter_errors"].as_u64().unwrap_or(0);
        if self.first_filter_error.is_none() {
            self.first_filter_error = progress["first_filter_error"].as_str().map(str::to_owned);
        }
        let offline = items(offline).iter();
        self.offline = offline.map(|index| format!("{topic}-{index}")).collect();
    }
}

fn raw<'a>(fields: &Fields<'a>, name: &str) -> &'a str {
    fields.get(name).map_or("null", |json| json.get())
}

pub(super) fn parsed(fields: &Fields<'_>, name: &str) -> Value {
    serde_json::from_str(raw(fields, name)).unwrap_or_default()
}

/// In JSON, line breaks and tabs can only be whitespace. Other control characters can only be in a string.
pub(super) fn one_line(json: &str) -> String {
    let mut line = String::new();
    for letter in json.chars().filter(|letter| !"\n\r\t".contains(*letter)) {
        match letter.is_control() {
            true => line.push_str(&format!("\\u{:04x}", u32::from(letter))),
            false => line.push(letter),
        }
    }
    line
}

fn text_line(record: &Fields<'_>) -> String {
    let time = parsed(record, "timestamp").as_i64().filter(|millis| *millis != -1);
    [
        raw(record, "partition").to_owned(),
        raw(record, "offset").to_owned(),
        time.map_or_else(|| "-".to_owned(), rfc3339::utc),
        payload(record, "key"),
        payload(record, "value"),
    ]
    .join("\t")
}

/// Text with control characters stays a JSON string, so that it cannot break the line or control a terminal.
pub(super) fn payload(record: &Fields<'_>, part: &str) -> String {
    if let Value::String(undecoded) = parsed(record, &format!("{part}_base64")) {
        return format!("base64:{undecoded}");
    }
    match (parsed(record, &format!("{part}_format")).as_str(), parsed(record, part)) {
        (Some("base64"), Value::String(bytes)) => format!("base64:{bytes}"),
        (Some("text"), Value::String(text)) if !text.contains(char::is_control) => text,
        _ => one_line(raw(record, part)),
    }
}
