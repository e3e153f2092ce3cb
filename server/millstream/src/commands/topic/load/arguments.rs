//! The options of `topic load`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{anyhow, ensure};
use clap::{Args, ValueEnum};
use cli::HttpArgs;
use cli::config::{key_value, topic_name};
use cli::options::OutputArgs;
use ingest::{Format, Options, PARAMETER_NAMES, Parameters};
use model::TopicName;

use super::resume::Resume;

const LOAD_EXAMPLES: &str = "\
Examples:
  millstream topic load flights flights.csv.gz --key carrier --time time_hour --sort
  millstream topic load shops shops.csv --types zip:text --dry-run
  millstream topic load quakes quakes.geojson --items features --time properties.time
  millstream topic load copy backup.ndjson --records";

/// A segment ages by the times of its records, so years of data would get a segment for each week.
const SEGMENT_MS: &str = "31536000000000";

/// Write the rows of CSV files, or the values of JSON files, as records.
///
/// The format, the encoding and the types of columns are detected, and so are gzip and zstd. All files are checked before anything is
/// written. A missing topic is created with one partition and no retention limit.
#[derive(Args, Debug)]
#[command(after_help = LOAD_EXAMPLES)]
pub(crate) struct LoadArgs {
    /// Topic to write to.
    #[arg(value_parser = topic_name)]
    pub(super) topic: TopicName,
    /// Files to read, or - for standard input. A column has the same type in all of them.
    #[arg(required = true, value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// Column or dotted path that gives each record its key.
    #[arg(short, long, value_name = "FIELD")]
    pub(super) key: Option<String>,
    /// Column or dotted path that gives each record its timestamp, or two such as date,time. Default: the current time.
    #[arg(short, long, value_name = "FIELD")]
    pub(super) time: Option<String>,
    /// Write the records in time order, which windows need. This keeps a copy of them in TMPDIR.
    #[arg(long, requires = "time")]
    pub(super) sort: bool,
    /// Unit of Unix times (s, ms, us, ns), order in dates (dmy, mdy), or a strftime pattern such as %Y%m%d.
    #[arg(long, value_name = "FORMAT")]
    time_format: Option<String>,
    /// Zone of times without an offset, such as Europe/Berlin. Default: UTC.
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    pub(super) time_zone: Option<String>,
    /// csv, json, ndjson, lines or form. Default: the file's name or its content decides.
    #[arg(short, long)]
    format: Option<String>,
    /// Array inside a JSON object that has the records, such as features.
    #[arg(long, value_name = "PATH")]
    items: Option<String>,
    /// Types of CSV columns, such as zip:text,total:number. The others are boolean and json.
    #[arg(long, value_name = "NAME:TYPE")]
    types: Vec<String>,
    /// Decimal mark of CSV numbers: . or ,
    #[arg(long, value_name = "MARK")]
    decimal: Option<String>,
    /// Separator of CSV cells: one character, or tab.
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// Text encoding, such as windows-1250.
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Line with the names of the CSV columns, or none.
    #[arg(long, value_name = "LINE")]
    header: Option<String>,
    /// Read whole records, as `topic export --records` and `topic consume -o json` write them.
    #[arg(long, conflicts_with_all = ["format", "key", "time"])]
    records: bool,
    /// With --records: ignore the partitions in the file, and partition by key.
    #[arg(long)]
    pub(super) repartition: bool,
    /// How keys are stored. schema uses the latest version of the subject TOPIC-key.
    #[arg(long, value_name = "FORMAT", value_parser = ["text", "json", "base64", "schema"])]
    pub(super) key_format: Option<String>,
    /// How values are stored. schema uses the subject TOPIC-value, which also gives columns their types. text and base64 need --records.
    #[arg(long, value_name = "FORMAT", value_parser = ["text", "json", "base64", "schema"])]
    pub(super) value_format: Option<String>,
    /// Whether a bad row fails the load or is skipped.
    #[arg(long, value_name = "ACTION", value_enum, default_value_t = OnError::Fail)]
    on_error: OnError,
    /// Check the files and print the first records. Write nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Continue an interrupted load, at the point that it has printed.
    #[arg(long, value_name = "POINT", conflicts_with = "dry_run")]
    pub(super) resume: Option<Resume>,
    /// Number of partitions of a new topic. Default: 1, or with --records as many as the file has.
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) partitions: Option<u32>,
    /// Replication factor of a new topic. Default: the cluster's default.replication.factor.
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) replicas: Option<u16>,
    /// Configuration value of a new topic (repeatable).
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    pub(super) configs: Vec<(String, String)>,
    #[command(flatten)]
    pub(super) output: OutputArgs,
    #[command(flatten)]
    pub(super) api: HttpArgs,
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
enum OnError {
    Fail,
    Skip,
}

impl LoadArgs {
    pub(super) fn reader_options(&self) -> anyhow::Result<Options> {
        ensure!(self.has_records() || !self.repartition, "--repartition needs --records");

        let types = (!self.types.is_empty()).then(|| self.types.join(","));
        let options = Options::parse(&Parameters {
            format: self
                .records
                .then_some(Format::Records.name())
                .or(self.format.as_deref()),
            items: self.items.as_deref(),
            key: self.key.as_deref(),
            time: self.time.as_deref(),
            time_format: self.time_format.as_deref(),
            time_zone: self.time_zone.as_deref(),
            types: types.as_deref(),
            decimal: self.decimal.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            header: self.header.as_deref(),
        });
        options.map_err(|error| anyhow!(with_flags(&error.to_string())))
    }

    pub(super) fn new_topic_configs(&self) -> BTreeMap<String, String> {
        let mut configs: BTreeMap<String, String> = self.configs.iter().cloned().collect();

        // Retention and compaction work on closed segments, so a topic with either keeps the usual limit.
        if !configs.contains_key("retention.ms") && !configs.contains_key("cleanup.policy") {
            configs.entry("segment.ms".to_owned()).or_insert(SEGMENT_MS.to_owned());
        }
        for key in ["retention.ms", "retention.bytes"] {
            configs.entry(key.to_owned()).or_insert("-1".to_owned());
        }
        configs
    }

    pub(super) fn describes_topic(&self) -> bool {
        self.partitions.is_some() || self.replicas.is_some() || !self.configs.is_empty()
    }

    pub(super) fn has_records(&self) -> bool {
        self.records || self.format.as_deref() == Some(Format::Records.name())
    }

    pub(super) fn has_value_schema(&self) -> bool {
        self.value_format.as_deref() == Some("schema")
    }

    pub(super) fn skips_errors(&self) -> bool {
        self.on_error == OnError::Skip
    }
}

/// Rewrites the parameters in a message of the reader or of a node: `time_format=dmy` becomes --time-format dmy.
pub(super) fn with_flags(message: &str) -> String {
    let mut message = message.replace("`format=records`", "--records");
    for name in PARAMETER_NAMES {
        let flag = format!("--{}", name.replace('_', "-"));
        message = message
            .replace(&format!("`{name}`"), &flag)
            .replace(&format!("`{name}="), &format!("`{flag} "));
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_name_flags_instead_of_parameters() {
        assert_eq!(
            with_flags("set `time_format=dmy` or `header`, not `other`"),
            "set `--time-format dmy` or --header, not `other`"
        );
    }
}
