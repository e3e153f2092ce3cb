//! `topic produce`: writes each line of standard input as a record.

use std::io::{BufReader, Write};

use bytes::Bytes;
use clap::{Args, ValueEnum};
use cli::config::{key_value, topic_name};
use cli::options::{ClusterArgs, OutputArgs, Session};
use cli::output::{counted, ignore_closed_pipe, tell};
use cli::stop::Stop;
use cli::time::time_argument;
use cli::topic::plugins::{Access, RemotePlugins, warn_if_bypassed};
use client::admin::ConfigResource;
use client::clock::now;
use client::{Outcome, ProduceRecord, Producer, ProducerOptions};
use ingest::{Rules, Violation};
use model::record_batch::{Compression, RecordHeader};
use model::{ErrorCode, PartitionIndex, Timestamp, TopicName};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::by_schema::{EncodeArgs, Encoder};
use super::lines::{LineArgs, Lines};
use super::record_format::unescape;
use super::{fragments, json_input};

const PRODUCE_EXAMPLES: &str = "\
Examples:
  millstream topic produce orders < orders.txt
  millstream topic produce orders --schema < orders.jsonl
  millstream topic produce users --key-separator '\\t' < users.tsv
  millstream topic consume orders --exit -o json | millstream topic produce copy --format json";

/// Maximum number of lines that wait to be written.
const LINES_AHEAD_MAX: usize = 10_000;

/// Write each line of standard input as a record.
///
/// LF or CR LF ends a line. A UTF-8 byte order mark is skipped. UTF-16 with a byte order mark is converted to UTF-8. For CSV, JSON
/// and compressed files, use `topic load`.
#[derive(Args, Debug)]
#[command(after_help = PRODUCE_EXAMPLES)]
pub(crate) struct ProduceArgs {
    /// Topic to write to.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Input format: a value per line, or a JSON object per line as printed by `topic consume -o json`.
    ///
    /// An object has `value` or `value_base64`, and optionally `key` or `key_base64`, `headers`, `timestamp` and
    /// `partition`. A null value is a tombstone. --key, --partition and --timestamp override these fields, and --header
    /// adds headers.
    #[arg(short, long, value_enum, default_value_t = InputFormat::Text)]
    format: InputFormat,
    /// Ignore the `partition` field of JSON input and partition by key.
    #[arg(long, conflicts_with = "partition")]
    repartition: bool,
    #[command(flatten)]
    lines: LineArgs,
    #[command(flatten)]
    encoding: EncodeArgs,
    /// Use the topic's serdes and partitioner, through the HTTP API. A serde takes each value as JSON.
    #[arg(long, conflicts_with_all = ["schema", "key_schema", "compression", "create"])]
    plugins: bool,
    /// Key for every record.
    #[arg(short, long, conflicts_with = "key_separator")]
    key: Option<String>,
    /// Separator between key and value. Accepts \t, \r, \0, \\ and \xHH. A line without the separator has no key.
    #[arg(short = 'K', long, value_name = "TEXT", value_parser = separator)]
    key_separator: Option<Bytes>,
    /// Header for every record (repeatable).
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = key_value)]
    headers: Vec<(String, String)>,
    /// Partition to write to. Default: chosen by key, or any available partition for records without a key.
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Timestamp for every record: RFC 3339 (UTC if it has no zone), relative such as -90m, or seconds or milliseconds since 1970.
    /// Default: now.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
    timestamp: Option<i64>,
    /// Compression codec.
    #[arg(short = 'z', long, value_enum, default_value_t = Codec::None)]
    compression: Codec,
    /// Write empty values as tombstones (null values).
    #[arg(short = 'Z', long)]
    tombstone: bool,
    /// Create the topic if it is missing and the cluster allows automatic creation.
    #[arg(long)]
    create: bool,
    #[command(flatten)]
    output: OutputArgs,
}

fn separator(text: &str) -> Result<Bytes, String> {
    let bytes = unescape(text);
    if bytes.contains(&b'\n') {
        return Err("the separator cannot contain a newline, because a newline ends the record".to_owned());
    }
    Ok(Bytes::from(bytes))
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
enum InputFormat {
    Text,
    Json,
}

#[derive(ValueEnum, Debug, Clone, Copy)]
enum Codec {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Self {
        match codec {
            Codec::None => Compression::None,
            Codec::Gzip => Compression::Gzip,
            Codec::Snappy => Compression::Snappy,
            Codec::Lz4 => Compression::Lz4,
            Codec::Zstd => Compression::Zstd,
        }
    }
}

pub(crate) async fn run(cluster: &ClusterArgs, args: ProduceArgs) -> anyhow::Result<()> {
    let session = cluster.connect().await?;
    if args.format == InputFormat::Json && args.key_separator.is_some() {
        anyhow::bail!("--key-separator cannot be used with --format json");
    }
    let options = ProducerOptions {
        compression: args.compression.into(),
        delivery_wait_max: session.client.options().call_wait_max,
        auto_create_topics: args.create,
        ..ProducerOptions::default()
    };
    let producer = Producer::new(session.client.clone(), session.context.clone(), options);
    let mut counts = Counts::default();
    let encoder = args.encoding.encoder(cluster, &args.topic).await?;
    let api = &args.encoding.api;
    let plugins = if args.plugins {
        Some(RemotePlugins::find(api, cluster, &args.topic).await?)
    } else {
        None
    };
    let start = now();
    let result = write_input(&producer, &args, &encoder, plugins.as_ref(), &mut counts).await;
    if result.is_ok() || counts.written > 0 {
        tell(&format!(
            "{} written to {}",
            counted(counts.written, "record"),
            args.topic
        ));
    }
    if !args.plugins && counts.written > 0 {
        warn_if_bypassed(api, cluster, &session, std::slice::from_ref(&args.topic), Access::Write).await;
    }
    if let Some(earliest) = counts.earliest.filter(|time| *time < start) {
        warn_of_retention(&session, &args.topic, earliest).await;
    }
    if args.key_separator.is_some() && counts.without_key > 0 {
        tell(&format!(
            "warning: no key separator in {} of {}; such records have no key",
            counts.without_key,
            counted(counts.lines, "line")
        ));
    }
    if counts.with_cr > 0 && !args.lines.keeps_cr() {
        tell(&format!(
            "warning: found a carriage return inside {}; CR alone does not end a line \
             (convert the input with tr '\\r' '\\n', or pass --keep-cr if this is intended)",
            counted(counts.with_cr, "line")
        ));
    }
    if let Err(error) = &result
        && !args.create
        && error.downcast_ref().map(client::Error::code) == Some(ErrorCode::UnknownTopicOrPartition)
    {
        anyhow::bail!(
            "{error:#}; pass --create, or run `millstream topic create {}`",
            args.topic
        );
    }
    result?;
    anyhow::ensure!(
        counts.failed == 0,
        "{} could not be written",
        counted(counts.failed, "record")
    );
    Ok(())
}

#[derive(Default)]
struct Counts {
    lines: u64,
    without_key: u64,
    with_cr: u64,
    written: u64,
    failed: u64,
    earliest: Option<Timestamp>,
}

async fn warn_of_retention(Session { client, context }: &Session, topic: &TopicName, earliest: Timestamp) {
    let resource = ConfigResource::Topic(topic.clone());
    // A producer need not have the right to read the configuration.
    let Ok(entries) = client.describe_configs(context, &resource, None).await else {
        return;
    };

    let rules = Rules::new(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))));
    if let Err(Violation::Expired(time)) = rules.check_time(earliest, now()) {
        tell(&format!(
            "warning: the timestamp {} is older than the topic's retention, so such records can be deleted within minutes; to keep \
             them, run `millstream topic alter {topic} --set retention.ms=-1`",
            model::rfc3339::utc(time.millis())
        ));
    }
}

/// Stops at the first invalid line, after writing all lines before it.
async fn write_input(
    producer: &Producer,
    args: &ProduceArgs,
    encoder: &Encoder,
    plugins: Option<&RemotePlugins>,
    counts: &mut Counts,
) -> anyhow::Result<()> {
    let stop = Stop::on_signal()?;
    let mut lines = read_lines(args.lines);
    loop {
        let mut ready: Vec<anyhow::Result<Vec<u8>>> = Vec::new();
        let received = tokio::select! {
            biased;
            () = stop.requested() => None,
            received = lines.recv_many(&mut ready, LINES_AHEAD_MAX) => Some(received),
        };
        match received {
            None => anyhow::bail!("interrupted after line {}", counts.lines),
            Some(0) => return Ok(()),
            Some(_) => {}
        }
        let (mut records, mut line_numbers) = (Vec::new(), Vec::new());
        let mut parsed: anyhow::Result<()> = Ok(());
        for line in ready {
            counts.lines += 1;
            if let (1, false, Ok(line)) = (counts.lines, args.lines.raw, &line) {
                fragments::check_first_line(line, &args.topic)?;
            }
            counts.with_cr += u64::from(line.as_ref().is_ok_and(|line| line.contains(&b'\r')));
            let mut record = line.and_then(|line| args.record(&line)?.map_or(Ok(None), |it| encoder.encode(it)));
            if let Ok(Some(found)) = &record
                && let Some(partition) = found.partition
            {
                let count = producer.partition_count(&args.topic).await?;
                record = args.check_partition(partition, count).and(record);
            }
            if let Some(plugins) = plugins
                && let Ok(Some(found)) = &record
            {
                record = plugins.check(found).and(record);
            }
            match record {
                Ok(Some(record)) => {
                    counts.without_key += u64::from(record.key.is_none());
                    records.push(record);
                    line_numbers.push(counts.lines);
                }
                Ok(None) => {}
                Err(error) => {
                    parsed = Err(error.context(format!("input line {}", counts.lines)));
                    break;
                }
            }
        }
        if !records.is_empty() {
            let mut printed: Vec<u8> = Vec::new();
            let outcomes = match plugins {
                Some(plugins) => plugins.write(&records).await?,
                None => producer.send(&args.topic, records).await?,
            };
            for (outcome, line) in outcomes.iter().zip(line_numbers) {
                match outcome {
                    Ok(written) => {
                        counts.written += 1;
                        let time = Timestamp::from_wire(written.timestamp.millis());
                        counts.earliest = counts.earliest.into_iter().chain(time).min();
                    }
                    Err(_) => counts.failed += 1,
                }
                report(outcome, line, args.output, &mut printed)?;
            }
            ignore_closed_pipe(stop.print(printed).await)?;
        }
        parsed?;
    }
}

fn report(outcome: &Outcome, line: u64, output: OutputArgs, printed: &mut Vec<u8>) -> anyhow::Result<()> {
    let mut print_json = |value: &Value| writeln!(printed, "{value}");
    match outcome {
        Ok(written) if output.is_json() => print_json(&json!({
            "partition": written.partition.get(),
            "offset": written.offset.get(),
            "timestamp": written.timestamp.millis(),
        }))?,
        Ok(_) => {}
        Err(error) if output.is_json() => {
            print_json(&json!({"error": error.code.name(), "message": error.message.as_deref()}))?
        }
        Err(error) => {
            let fate = if error.outcome_open {
                "may not have been"
            } else {
                "was not"
            };
            tell(&format!("line {line} {fate} written: {error}"));
        }
    }
    Ok(())
}

impl ProduceArgs {
    /// Returns `None` for a blank line in JSON input.
    fn record(&self, line: &[u8]) -> anyhow::Result<Option<ProduceRecord>> {
        let mut record = match self.format {
            InputFormat::Text => self.text_record(line),
            InputFormat::Json if line.trim_ascii().is_empty() => return Ok(None),
            InputFormat::Json => json_input::parse(line)?,
        };
        if let Some(key) = &self.key {
            record.key = Some(Bytes::copy_from_slice(key.as_bytes()));
        }
        if self.repartition || self.partition.is_some() {
            record.partition = self.partition.and_then(PartitionIndex::from_wire);
        }
        if self.tombstone {
            record.value = record.value.filter(|value| !value.is_empty());
        }
        record.timestamp = self.timestamp.map(Timestamp::from_millis).or(record.timestamp);
        record
            .headers
            .extend(self.headers.iter().map(|(name, value)| RecordHeader {
                key: Bytes::copy_from_slice(name.as_bytes()),
                value: Some(Bytes::copy_from_slice(value.as_bytes())),
            }));
        Ok(Some(record))
    }

    fn check_partition(&self, partition: PartitionIndex, count: usize) -> anyhow::Result<()> {
        // Scripts that pass --partition with JSON output expect an error object for each line.
        let is_reported_per_line = self.partition.is_some() && self.output.is_json();
        if is_reported_per_line || usize::try_from(partition.get()).is_ok_and(|index| index < count) {
            return Ok(());
        }
        let hint = if self.partition.is_none() {
            "; pass --repartition to partition by key"
        } else {
            ""
        };
        anyhow::bail!(
            "cannot write to partition {partition}: {} (topic {} has {}){hint}",
            ErrorCode::UnknownTopicOrPartition,
            self.topic,
            counted(count, "partition")
        )
    }

    fn text_record(&self, line: &[u8]) -> ProduceRecord {
        let separator = self.key_separator.as_deref().filter(|separator| !separator.is_empty());
        let (key, value) = separator.and_then(|separator| split_once(line, separator)).unzip();
        ProduceRecord {
            key: key.map(Bytes::copy_from_slice),
            value: Some(Bytes::copy_from_slice(value.unwrap_or(line))),
            ..ProduceRecord::default()
        }
    }
}

fn split_once<'a>(line: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = line.windows(separator.len()).position(|window| window == separator)?;
    Some((&line[..at], &line[at + separator.len()..]))
}

/// Reads standard input on its own thread, because the read blocks.
fn read_lines(args: LineArgs) -> mpsc::Receiver<anyhow::Result<Vec<u8>>> {
    let (sender, lines) = mpsc::channel(LINES_AHEAD_MAX);
    std::thread::spawn(move || {
        if let Err(error) = forward_lines(args, &sender) {
            // The receiver is gone only if the command is already ending.
            let _ = sender.blocking_send(Err(error));
        }
    });
    lines
}

fn forward_lines(args: LineArgs, sender: &mpsc::Sender<anyhow::Result<Vec<u8>>>) -> anyhow::Result<()> {
    let mut input = Lines::open(BufReader::with_capacity(256 * 1024, std::io::stdin()), args)?;
    while let Some(line) = input.next_line()? {
        if sender.blocking_send(Ok(line)).is_err() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: ProduceArgs,
    }

    fn args(line: &str) -> ProduceArgs {
        Line::try_parse_from(std::iter::once("produce").chain(line.split(' ')))
            .unwrap()
            .args
    }

    #[test]
    fn a_line_is_split_at_the_first_separator() {
        let args = args("first -K :");
        let record = args.record(b"a:b:c").unwrap().unwrap();
        assert_eq!(
            (record.key.as_deref(), record.value.as_deref()),
            (Some(&b"a"[..]), Some(&b"b:c"[..]))
        );
        assert_eq!(args.record(b"plain").unwrap().unwrap().key, None);
    }

    #[test]
    fn an_empty_value_is_a_tombstone_only_with_the_flag() {
        assert_eq!(args("first -k a -Z").record(b"").unwrap().unwrap().value, None);
        assert_eq!(
            args("first -k a").record(b"").unwrap().unwrap().value,
            Some(Bytes::new())
        );
    }

    #[test]
    fn options_override_json_fields() {
        let line = br#"{"key":"a","value":"v","partition":2,"timestamp":5}"#;
        let record = args("first -f json -k b --repartition --timestamp 7")
            .record(line)
            .unwrap()
            .unwrap();
        assert_eq!(record.key, Some(Bytes::from("b")));
        assert_eq!(record.partition, None);
        assert_eq!(record.timestamp, Some(Timestamp::from_millis(7)));
    }
}
