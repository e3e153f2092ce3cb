//! The response of `ingest`.

use axum::http::StatusCode;
use client::ProduceRecord;
use ingest::{Format, Plan, Position, Record, Sample, Table};
use model::Timestamp;
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::bodies::DataBody;
use crate::format::Rendered;
use crate::idempotency::Answer;
use crate::problem::{Code, Problem, RecordProblem};
use crate::routes::produce::Header;

const ERRORS_LISTED_MAX: usize = 100;

/// What was written.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct Ingested {
    /// The number of stored records. It is 0 in a dry run.
    pub(super) written: usize,
    /// The number of bad items that `on_error=skip` has left out.
    pub(super) skipped: usize,
    /// The first 100 of them.
    errors: Vec<SkippedItem>,
    /// Guesses that a person should check.
    pub(super) warnings: Vec<String>,
    /// Only in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) found: Option<Box<Found>>,
    /// Only in a dry run: the first 20 records, before a serde or a schema encodes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) records: Option<Vec<SampledRecord>>,
    #[serde(skip)]
    first_problem: Option<Problem>,
}

/// A bad item.
#[derive(Serialize, ToSchema)]
pub(crate) struct SkippedItem {
    /// The line in which it begins, from 1.
    line: u64,
    /// Its number in a JSON array, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    item: Option<u64>,
    #[schema(value_type = String)]
    code: Code,
    detail: String,
}

/// How the data is read.
#[derive(Serialize, ToSchema)]
#[schema(as = FoundData)]
pub(crate) struct Found {
    /// As the parameter, or `cloudevents`.
    format: &'static str,
    #[schema(required)]
    compression: Option<&'static str>,
    encoding: &'static str,
    /// Only for CSV, as are `decimal` and `header_line`.
    #[schema(required)]
    separator: Option<String>,
    #[schema(required)]
    decimal: Option<&'static str>,
    #[schema(required)]
    header_line: Option<u64>,
    /// The number of empty CSV rows, which are left out.
    empty_rows: u64,
    /// The number of records that would be written.
    count: usize,
    /// For JSON, the top-level fields of the first records.
    columns: Vec<FoundColumn>,
    /// Null if the times need none.
    #[schema(required)]
    time_format: Option<String>,
    /// The earliest time in the data, in milliseconds since 1970.
    #[schema(required)]
    earliest: Option<i64>,
    #[schema(required)]
    latest: Option<i64>,
    /// Whether the data is in time order without `sort`.
    is_sorted: bool,
    topic_exists: bool,
}

/// A column or a field.
#[derive(Serialize, ToSchema)]
pub(crate) struct FoundColumn {
    name: String,
    /// `text`, `number`, `boolean` or `json`.
    #[serde(rename = "type")]
    kind: &'static str,
    /// Whether its first values look like times.
    is_time: bool,
}

/// A record of a dry run.
#[derive(Serialize, ToSchema)]
pub(crate) struct SampledRecord {
    line: u64,
    #[schema(required)]
    key: Option<String>,
    /// Null if the record gets the current time.
    #[schema(required)]
    timestamp: Option<i64>,
    /// A line of text is a string, and binary data a string in base64.
    #[schema(value_type = serde_json::Value, required)]
    value: Option<Box<RawValue>>,
    headers: Vec<Header>,
}

impl Ingested {
    pub(super) fn skip(&mut self, position: Position, problem: RecordProblem) {
        self.skipped += 1;
        self.first_problem
            .get_or_insert_with(|| Problem::of_item(position, problem.clone()));

        if self.errors.len() < ERRORS_LISTED_MAX {
            self.errors.push(SkippedItem {
                line: position.line,
                item: position.item,
                code: problem.code,
                detail: problem.detail,
            });
        }
    }

    /// Skipping every item is no success.
    pub(super) fn check_any_left(&self, good: usize) -> Result<(), Problem> {
        match &self.first_problem {
            Some(problem) if good == 0 => Err(problem.clone()),
            _ => Ok(()),
        }
    }

    pub(super) fn answer(&self) -> Answer {
        let mut json = serde_json::to_vec(self).expect("a report is plain data");
        json.push(b'\n');
        Answer(StatusCode::OK, json)
    }
}

impl Found {
    pub(super) fn new(
        plan: Option<&Plan>,
        body: &DataBody,
        sample: &Sample,
        records: &[ProduceRecord],
        topic_exists: bool,
    ) -> Self {
        let file = plan.and_then(|plan| plan.files.first());
        let table = file.and_then(|file| file.table.as_ref());
        let times = records
            .iter()
            .filter_map(|record| record.timestamp)
            .map(Timestamp::millis);

        let columns = file.map(|file| sample.columns(file)).unwrap_or_default().into_iter();
        let columns = columns.map(|column| FoundColumn {
            name: column.name,
            kind: column.kind.name(),
            is_time: column.is_time,
        });

        Found {
            format: file.map_or(Format::CloudEvents, |file| file.format).name(),
            compression: body.compression,
            encoding: file.map_or("UTF-8", |file| file.encoding()),
            separator: table.map(|table| char::from(table.separator).to_string()),
            decimal: table.map(|table| table.decimal.mark()),
            header_line: table.and_then(Table::header_line),
            empty_rows: table.map_or(0, |table| table.empty_rows),
            count: records.len(),
            columns: columns.collect(),
            time_format: plan.and_then(Plan::time_format).map(str::to_owned),
            earliest: times.clone().min(),
            latest: times.clone().max(),
            is_sorted: times.is_sorted(),
            topic_exists,
        }
    }
}

impl SampledRecord {
    pub(super) fn new(record: &Record, plan: Option<&Plan>) -> Self {
        let is_line = plan.is_some_and(|plan| plan.files.iter().any(|file| file.format == Format::Lines));
        let render = if is_line {
            Rendered::text_or_base64
        } else {
            Rendered::detected
        };

        SampledRecord {
            line: record.position.line,
            key: record.key.as_ref().map(|key| String::from_utf8_lossy(key).into_owned()),
            timestamp: record.timestamp.map(Timestamp::millis),
            value: record.value.as_ref().and_then(|value| render(value).value),
            headers: record.headers.iter().map(Header::show).collect(),
        }
    }
}
