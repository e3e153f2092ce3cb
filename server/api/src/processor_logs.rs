//! A processor's log, as clients and other brokers get it.

use model::BrokerId;
use plugin::logs::{KEPT_ENTRIES_MAX, LogEntry, Logs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Extensible;

/// What an entry takes in memory, apart from its texts.
const ENTRY_BYTES: usize = 64;

/// Log entries, oldest first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct LogEntries {
    /// The broker that answered, if the entries come only from there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<i32>,
    /// The live brokers that did not answer. Their newest entries are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_brokers: Vec<i32>,
    pub entries: Vec<ProcessorLogEntry>,
    /// The number of entries dropped by the rate limit.
    pub left_out: u64,
    /// The `from` value for the next request to this node.
    pub next: u64,
}

/// An entry of a processor's log.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct ProcessorLogEntry {
    /// The entry's sequence number for this processor on the node that answers. Dropped entries leave gaps.
    pub sequence: u64,
    /// Milliseconds since the Unix epoch.
    pub time: i64,
    /// The broker on which the entry was logged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<i32>,
    /// The partition of the task that logged the entry.
    pub partition: i32,
    #[schema(value_type = LogLevel)]
    pub level: Extensible<LogLevel>,
    pub message: String,
    pub fields: Vec<LogField>,
}

#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    Trace,
    Debug,
    Info,
    Warn,
    Error,
}

/// A structured field of a log entry.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct LogField {
    pub name: String,
    pub value: String,
}

impl From<plugin::logs::Level> for LogLevel {
    fn from(level: plugin::logs::Level) -> Self {
        match level {
            plugin::logs::Level::Trace => LogLevel::Trace,
            plugin::logs::Level::Debug => LogLevel::Debug,
            plugin::logs::Level::Info => LogLevel::Info,
            plugin::logs::Level::Warn => LogLevel::Warn,
            plugin::logs::Level::Error => LogLevel::Error,
        }
    }
}

impl ProcessorLogEntry {
    fn show(entry: LogEntry) -> Self {
        let fields = entry.fields.into_iter();
        ProcessorLogEntry {
            sequence: entry.sequence,
            time: entry.time.millis(),
            broker: None,
            partition: entry.partition.get(),
            level: LogLevel::from(entry.level).into(),
            message: entry.message,
            fields: fields.map(|(name, value)| LogField { name, value }).collect(),
        }
    }

    /// Tells the readers of a merged log that it is incomplete.
    #[must_use]
    pub fn of_missing(broker: Option<BrokerId>, time: i64) -> Self {
        let id = broker.map_or(-1, BrokerId::get);
        ProcessorLogEntry {
            sequence: 0,
            time,
            broker: Some(id),
            partition: 0,
            level: LogLevel::Warn.into(),
            message: format!("the entries of broker {id} are missing until its HTTP listener answers this node"),
            fields: Vec::new(),
        }
    }

    /// Whether a broker has logged it for a fault of the whole processor.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        self.fields.iter().any(|field| field.name == "processor_fault")
    }

    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let fields = self.fields.iter().map(|field| field.name.len() + field.value.len());
        ENTRY_BYTES + self.message.len() + fields.sum::<usize>()
    }
}

impl LogEntries {
    /// All entries of one broker from `from` on, or from its start if `from` is past the newest entry.
    #[must_use]
    pub fn of_broker(logs: &Logs, broker: Option<BrokerId>, from: u64) -> Self {
        let end = logs.entries(0, 1).pop().map_or(0, |newest| newest.sequence + 1);
        let from = if from > end { 0 } else { from };
        let entries = logs.entries(from, KEPT_ENTRIES_MAX);
        LogEntries {
            broker: broker.map(BrokerId::get),
            missing_brokers: Vec::new(),
            left_out: logs.left_out(),
            next: entries.last().map_or(from, |last| last.sequence + 1),
            entries: entries.into_iter().map(ProcessorLogEntry::show).collect(),
        }
    }
}
