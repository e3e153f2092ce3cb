//! `topic get`: prints the latest value of a key.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use client::http::percent_encoded;
use hyper::Method;
use model::TopicName;
use serde_json::Value;

use super::search::{Fields, one_line, parsed, payload};
use crate::config::topic_name;
use crate::http::{HttpArgs, Payload};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{print_line, printable, tell};

const GET_EXAMPLES: &str = "\
Examples:
  millstream topic get delays-by-airline UA
  millstream topic get users AAAAKg== --key-format base64 -o json";

/// In addition to `--timeout`, because the first lookup reads the whole topic.
const INDEX_WAIT: Duration = Duration::from_secs(600);

/// Print the latest value of a key.
///
/// With -o json, it prints the whole record. It exits with 1 if the key has no record, or if its latest one is a tombstone.
/// The node looks the key up, so this command uses the HTTP API.
#[derive(Args, Debug)]
#[command(after_help = GET_EXAMPLES)]
pub struct GetArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// The key as text, or as JSON if the topic's keys have a schema or a serde.
    #[arg(allow_negative_numbers = true)]
    key: String,
    /// Take the key as its stored bytes in this form, without a schema or a serde.
    #[arg(long, value_name = "FORMAT", value_parser = ["text", "base64"])]
    key_format: Option<String>,
    #[command(flatten)]
    api: HttpArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(cluster: &ClusterArgs, args: GetArgs) -> anyhow::Result<()> {
    let api = args.api.client(cluster).await?.waiting_longer(INDEX_WAIT);
    let path = format!(
        "/api/v1/topics/{}/latest?key={}&key_format={}&value_format=schema",
        args.topic,
        percent_encoded(&args.key),
        args.key_format.as_deref().unwrap_or("schema")
    );
    let (_, body) = api.send_unparsed(Method::GET, &path, Payload::Nothing).await?;
    let record: Fields<'_> = serde_json::from_slice(&body).context("the response is not a record")?;

    if args.output.is_json() {
        return print_line(&one_line(&String::from_utf8_lossy(&body)));
    }
    if let Value::String(error) = parsed(&record, "value_error") {
        tell(&format!("warning: the value cannot be decoded: {}", printable(&error)));
    }

    // A program gets text as it is stored. Only a terminal needs protection from its control characters.
    let is_verbatim = parsed(&record, "value_format") == "text" && !std::io::stdout().is_terminal();
    match parsed(&record, "value") {
        Value::String(text) if is_verbatim => print_line(&text),
        _ => print_line(&payload(&record, "value")),
    }
}
