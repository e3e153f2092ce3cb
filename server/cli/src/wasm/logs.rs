//! `wasm logs [-f]`: prints a processor's log.
//!
//! `--follow` reads server-sent events, one per log entry. An oversized event is an error.

use anyhow::Context;
use api::processor_logs::{LogEntries, ProcessorLogEntry};
use api::processor_status::ProcessorStatus;
use clap::Args;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::rfc3339::utc;
use serde_json::Value;

use super::Processor;
use crate::http::{HttpClient, HttpError, document, items};
use crate::options::OutputArgs;
use crate::output::{api_name, print_line, tell};
use crate::stop::Stop;

/// Maximum size of an event, well above that of any log entry.
const LINE_BYTES_MAX: usize = 1 << 20;

/// Print a processor's log, with what its scripts and modules have printed.
#[derive(Args, Debug)]
pub(crate) struct LogsArgs {
    /// Processor name. Those of a pipeline are PIPELINE.source and PIPELINE.STEP, as `wasm list` shows.
    name: Processor,
    /// Wait for new entries.
    #[arg(short, long)]
    follow: bool,
    /// Start at this sequence number.
    #[arg(long, value_name = "SEQUENCE")]
    from: Option<u64>,
    /// Maximum number of entries.
    #[arg(short = 'n', long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "follow")]
    limit: Option<u32>,
    /// Same as --output json: one object per line with all fields of the entry.
    #[arg(short, long)]
    json: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(api: &HttpClient, args: LogsArgs) -> anyhow::Result<()> {
    let json = args.json || args.output.is_json();
    let mut query = Vec::new();
    query.extend(args.from.map(|sequence| format!("from={sequence}")));
    query.extend(args.limit.map(|limit| format!("limit={limit}")));
    let mut path = format!("{}/logs", args.name.path());
    if !query.is_empty() {
        path = format!("{path}?{}", query.join("&"));
    }
    tell_of_other_brokers(api, &args.name).await?;
    if args.follow {
        let stream = api.open(&path).await?;
        return follow(stream, json).await;
    }

    let response = api.get(&path).await?;
    if let Some(left_out) = response["left_out"].as_u64().filter(|count| *count > 0) {
        tell(&format!(
            "{left_out} entries were dropped because the module exceeded the log rate limit"
        ));
    }
    for entry in items(&response["entries"]) {
        print_line(&render(entry, json)?)?;
    }
    Ok(())
}

/// A broker has only the log of its own tasks.
async fn tell_of_other_brokers(api: &HttpClient, name: &Processor) -> anyhow::Result<()> {
    let logs: LogEntries = api.get_document(&format!("{}/logs?limit=1", name.path())).await?;
    let Some(broker) = logs.broker else {
        return Ok(());
    };

    let status: ProcessorStatus = api.get_document(&format!("{}/status", name.path())).await?;
    if status.tasks.iter().any(|task| task.broker != broker) {
        tell(&format!(
            "this is the log of broker {broker} only; `wasm status` shows where the other tasks run"
        ));
    }
    Ok(())
}

async fn follow(mut stream: Incoming, json: bool) -> anyhow::Result<()> {
    let mut events = Events::default();
    let stop = Stop::on_signal_or_closed_output()?;
    loop {
        let frame = tokio::select! {
            biased;
            () = stop.requested() => return Ok(()),
            frame = stream.frame() => frame,
        };
        let Some(frame) = frame else { break };
        let frame = frame.context("the log stream was interrupted")?;
        let Some(data) = frame.data_ref() else { continue };
        for (name, data) in events.take(data)? {
            let value: Value = serde_json::from_str(&data).context("a log event is not valid JSON")?;
            if name == "error" {
                return Err(HttpError::Refused(value["detail"].as_str().unwrap_or("-").to_owned()).into());
            }
            if value.get("message").is_some() {
                stop.print((render(&value, json)? + "\n").into_bytes()).await?;
            }
        }
    }
    tell("the server closed the log stream");
    Ok(())
}

fn render(entry: &Value, json: bool) -> anyhow::Result<String> {
    Ok(if json {
        entry.to_string()
    } else {
        line(&document(entry)?)
    })
}

/// Formats time, level, partition, message and fields on one line. Line breaks are escaped.
fn line(entry: &ProcessorLogEntry) -> String {
    let level = api_name(&entry.level);
    let mut line = format!("{} {level:<5} {} {}", utc(entry.time), entry.partition, entry.message);
    for field in &entry.fields {
        line.push_str(&format!(" {}={}", field.name, field.value));
    }
    crate::output::printable(&line)
}

/// Parses server-sent events into name and data.
#[derive(Default)]
struct Events {
    /// The incomplete last line.
    partial: Vec<u8>,
    name: String,
    data: String,
}

impl Events {
    /// The events that these bytes complete.
    fn take(&mut self, bytes: &[u8]) -> anyhow::Result<Vec<(String, String)>> {
        let mut complete = Vec::new();
        for byte in bytes {
            if *byte == b'\n' {
                let line = String::from_utf8_lossy(&self.partial).into_owned();
                self.partial.clear();
                complete.extend(self.line(line.trim_end_matches('\r')));
            } else {
                self.partial.push(*byte);
            }
            let size = self.partial.len() + self.data.len();
            anyhow::ensure!(size <= LINE_BYTES_MAX, "an event has more than {LINE_BYTES_MAX} bytes");
        }
        Ok(complete)
    }

    fn line(&mut self, line: &str) -> Option<(String, String)> {
        if line.is_empty() {
            let name = std::mem::take(&mut self.name);
            let data = std::mem::take(&mut self.data);
            return (!data.is_empty()).then_some((name, data));
        }
        let (field, value) = line.split_once(':').unwrap_or((line, ""));
        let value = value.strip_prefix(' ').unwrap_or(value);
        match field {
            "event" => value.clone_into(&mut self.name),
            "data" => {
                if !self.data.is_empty() {
                    self.data.push('\n');
                }
                self.data.push_str(value);
            }
            _ => {}
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn events_are_found_however_the_stream_is_cut() {
        let text =
            b"id: 1\nevent: entry\ndata: {\"a\":1}\n\n: comment\n\nevent: error\r\ndata: x\r\ndata:y\r\n\r\ndata: open";
        let expected =
            [("entry", "{\"a\":1}"), ("error", "x\ny")].map(|(name, data)| (name.to_owned(), data.to_owned()));
        for cut in 0..text.len() {
            let mut events = Events::default();
            let mut found = events.take(&text[..cut]).unwrap();
            found.extend(events.take(&text[cut..]).unwrap());
            assert_eq!(found, expected, "cut at {cut}");
        }
        assert!(Events::default().take(&vec![b'x'; LINE_BYTES_MAX + 1]).is_err());
    }

    #[test]
    fn an_entry_is_one_line() {
        let entry = json!({"sequence": 3, "time": 978_307_200_000_i64, "partition": 2, "level": "warn",
            "message": "two\nlines", "fields": [{"name": "a", "value": "b"}]});
        assert_eq!(
            render(&entry, false).unwrap(),
            "2001-01-01T00:00:00.000Z warn  2 two\\nlines a=b"
        );
    }
}
