//! Collects the records of one request, as they will be stored. Each has passed all that a broker would ask of it.

use axum::http::StatusCode;
use bytes::Bytes;
use client::ProduceRecord;
use client::clock::now;
use ingest::{BadItem, Plan, Position, Record, Rules, Sample, TimeTrend};
use model::record_batch::RecordHeader;
use model::{ErrorCode, Timestamp};
use processors::coders::{NewRow, Role};
use schemas::Part;
use serde::de::Error as _;

use super::report::{Found, Ingested, SampledRecord};
use super::{IngestParameters, schema_validation};
use crate::bodies::DataBody;
use crate::format::{Format, is_json};
use crate::problem::{Problem, RecordProblem};
use crate::routes::produce::records::{Destination, NewRecord};
use crate::schema_writing::{Choice, Pending};
use crate::streaming_produce::Drafted;

/// The items of one request, the bad ones too.
const ITEMS_MAX: usize = 1_000_000;
/// The memory for the records of one request. Each counts with its overhead.
pub(super) const RECORDS_BYTES_MAX: usize = 384 << 20;
const RECORD_OVERHEAD_BYTES: usize = 200;

pub(super) struct Intake<'a> {
    to: &'a Destination,
    wanted: &'a IngestParameters,
    headers: Vec<RecordHeader>,
    /// `None` in a dry run for a topic that does not exist.
    partitions: Option<usize>,
    rules: Rules,
    has_current_rules: bool,
    now: Timestamp,
    sample: Sample,
    records_bytes: usize,
    checked: Checked,
}

/// What is ready to be written.
#[derive(Default)]
pub(super) struct Checked {
    pub(super) records: Vec<ProduceRecord>,
    /// One for each record.
    pub(super) positions: Vec<Position>,
    pub(super) report: Ingested,
}

impl<'a> Intake<'a> {
    /// Every record gets the `headers`.
    pub(super) async fn new(
        to: &'a Destination,
        wanted: &'a IngestParameters,
        headers: Vec<RecordHeader>,
    ) -> Result<Self, Problem> {
        let gateway = &to.gateway;
        let partitions = match gateway.client.topic(&to.context, &to.topic).await {
            Err(error) if wanted.dry_run && error.code() == ErrorCode::UnknownTopicOrPartition => None,
            found => Some(found?.partitions.len()),
        };

        let (rules, has_current_rules) = match gateway.topic_rules.recent(&to.topic) {
            _ if partitions.is_none() => (Rules::new([]), true),
            Some(rules) => (rules, false),
            None => (
                Box::pin(gateway.topic_rules.current(&gateway.client, &to.topic)).await?,
                true,
            ),
        };
        Ok(Intake {
            to,
            wanted,
            headers,
            partitions,
            rules,
            has_current_rules,
            now: now(),
            sample: Sample::default(),
            records_bytes: 0,
            checked: Checked::default(),
        })
    }

    /// Fails at the first bad item, unless the request skips them.
    pub(super) async fn add(
        &mut self,
        items: Vec<Result<Record, BadItem>>,
        body: &mut DataBody,
    ) -> Result<(), Problem> {
        if self.checked.records.len() + self.checked.report.skipped + items.len() > ITEMS_MAX {
            return Err(too_large(format!("the body has more than {ITEMS_MAX} records")));
        }
        self.records_bytes += items.len() * (RECORD_OVERHEAD_BYTES + headers_bytes(&self.headers));
        self.charge(body).await?;

        let positions = items
            .iter()
            .map(|item| item.as_ref().map_or_else(|bad| bad.position, |record| record.position));
        let positions: Vec<Position> = positions.collect();
        for record in items.iter().flatten() {
            // The warnings of a real write need only the first record.
            if !self.wanted.dry_run && !self.sample.records.is_empty() {
                break;
            }
            self.sample.offer(record);
        }

        let mut drafts = if self.wanted.has_records() {
            Box::pin(self.read_exported(items)).await?
        } else {
            self.encode(items).await?
        };
        self.check_rules(&mut drafts).await?;
        if self.rules.schema_validation != [None; 2] {
            drafts = Box::pin(self.check_schemas(drafts)).await?;
        }
        self.validate(&mut drafts).await?;

        self.checked.records.reserve(drafts.len());
        for (position, draft) in positions.into_iter().zip(drafts) {
            match draft {
                Ok(record) => {
                    self.records_bytes += length(&record.key) + length(&record.value);
                    self.records_bytes += headers_bytes(&record.headers).saturating_sub(headers_bytes(&self.headers));
                    self.checked.records.push(record);
                    self.checked.positions.push(position);
                }
                Err(problem) if self.wanted.skips_errors() && problem.is_about_content() => {
                    self.checked.report.skip(position, problem)
                }
                Err(problem) => return Err(Problem::of_item(position, problem)),
            }
        }
        self.charge(body).await
    }

    pub(super) fn finish(self, plan: Option<&Plan>, body: &DataBody) -> Result<Checked, Problem> {
        let mut checked = self.checked;
        let report = &mut checked.report;
        report.check_any_left(checked.records.len())?;

        if let Some(file) = plan.and_then(|plan| plan.files.first()) {
            report.warnings.clone_from(&file.warnings);
            let wrapper_warning = || self.sample.wrapper_warning(file, checked.records.len() as u64);
            report
                .warnings
                .extend(envelope_warning(&checked.records).or_else(wrapper_warning));
        }

        if self.wanted.dry_run {
            report.found = Some(Box::new(Found::new(
                plan,
                body,
                &self.sample,
                &checked.records,
                self.partitions.is_some(),
            )));
            report.records = Some(
                self.sample
                    .records
                    .iter()
                    .map(|record| SampledRecord::new(record, plan))
                    .collect(),
            );
        } else if self.wanted.sort {
            checked.sort_by_time();
        }
        Ok(checked)
    }

    async fn charge(&self, body: &mut DataBody) -> Result<(), Problem> {
        if self.records_bytes > RECORDS_BYTES_MAX {
            return Err(too_large(format!(
                "the records need more than {} MiB",
                RECORDS_BYTES_MAX >> 20
            )));
        }
        body.charge_records(self.records_bytes).await
    }

    /// Passes the items through the topic's schemas, serdes and partitioner.
    async fn encode(&self, items: Vec<Result<Record, BadItem>>) -> Result<Vec<Drafted>, Problem> {
        let outgoing = self.to.outgoing(self.to.formats);
        let needs_json = outgoing.value_format == Format::Schema
            || self.to.gateway.coders.bound(&self.to.topic, Role::ValueSerde).is_some();

        let draft = |item: Result<Record, BadItem>| {
            let Record {
                key,
                value,
                timestamp,
                mut headers,
                ..
            } = item?;
            if needs_json && !value.as_ref().is_none_or(is_json) {
                return Err(RecordProblem::invalid(
                    "the value is not JSON, which the topic's serde or schema needs",
                ));
            }
            headers.extend_from_slice(&self.headers);
            Ok(ProduceRecord {
                partition: None,
                timestamp,
                key,
                value,
                headers,
            })
        };
        let mut drafts: Vec<Drafted> = items.into_iter().map(draft).collect();

        for (part, format) in [(Part::Key, outgoing.key_format), (Part::Value, outgoing.value_format)] {
            if format == Format::Schema {
                let pending = (0..drafts.len()).map(|index| Pending {
                    index,
                    part,
                    choice: Choice::default(),
                });
                Box::pin(self.to.encode(pending.collect(), &mut drafts)).await?;
            }
        }
        outgoing.finish(&mut drafts).await?;
        Ok(drafts)
    }

    /// Like `encode`, for lines that each describe a record.
    async fn read_exported(&self, items: Vec<Result<Record, BadItem>>) -> Result<Vec<Drafted>, Problem> {
        let mut drafts = self.to.drafts(items.len());
        for item in items {
            match item.map(|record| record.value.unwrap_or_default()) {
                Ok(line) => match parse_exported(&line) {
                    Ok(record) => drafts.add(record, &line).await?,
                    Err(error) => drafts.refuse(RecordProblem::invalid(format!(
                        "this is not an exported record: {error}"
                    ))),
                },
                Err(bad) => drafts.refuse(bad.into()),
            }
        }

        let mut drafts = drafts.finish().await?;
        for record in drafts.iter_mut().flatten() {
            record.headers.extend_from_slice(&self.headers);
        }
        Ok(drafts)
    }

    async fn check_rules(&mut self, drafts: &mut [Drafted]) -> Result<(), Problem> {
        for draft in drafts {
            let Ok(record) = draft else { continue };
            let mut verdict = self.judge(record);

            if verdict.is_err() && !self.has_current_rules {
                self.refresh_rules().await?;
                verdict = self.judge(record);
            }
            if let Err(problem) = verdict {
                *draft = Err(problem);
            }
        }
        Ok(())
    }

    /// Like a broker, it lets records pass by what it remembers, and asks again before it refuses one.
    async fn check_schemas(&mut self, drafts: Vec<Drafted>) -> Result<Vec<Drafted>, Problem> {
        // A worker runs only beside brokers of another make, which do not have this check.
        if self.to.gateway.client.local_id().is_none() {
            return Ok(drafts);
        }

        let mut judged = schema_validation::judge(self.to, self.rules.schema_validation, drafts).await?;
        if !judged.misfits.is_empty() {
            self.refresh_rules().await?;
            self.to.gateway.plugins.registry.catch_up().await?;
            judged = schema_validation::judge(self.to, self.rules.schema_validation, judged.drafts).await?;
        }

        for (index, reason) in judged.misfits {
            judged.drafts[index] = Err(RecordProblem::invalid(reason));
        }
        Ok(judged.drafts)
    }

    async fn refresh_rules(&mut self) -> Result<(), Problem> {
        if !self.has_current_rules {
            let gateway = &self.to.gateway;
            self.rules = Box::pin(gateway.topic_rules.current(&gateway.client, &self.to.topic)).await?;
            self.has_current_rules = true;
        }
        Ok(())
    }

    fn judge(&self, record: &ProduceRecord) -> Result<(), RecordProblem> {
        if let (Some(partition), Some(count)) = (record.partition, self.partitions)
            && usize::try_from(partition.get()).is_ok_and(|index| index >= count)
        {
            let detail = format!(
                "the topic has no partition {partition}; add partitions, or use `millstream topic load --records --repartition`"
            );
            return Err(RecordProblem::refused("unknown_partition", detail));
        }

        let content = self
            .rules
            .check_content(record.key.as_deref(), record.value.as_deref(), &record.headers);
        let time = record
            .timestamp
            .map_or(Ok(()), |time| self.rules.check_time(time, self.now));
        content
            .and(time)
            .map_err(|violation| RecordProblem::of_violation(&violation, &self.to.topic))
    }

    /// The partition's leader asks the validator again, as for every write.
    async fn validate(&self, drafts: &mut [Drafted]) -> Result<(), Problem> {
        let coders = &self.to.gateway.coders;
        let Some(bound) = coders
            .bound(&self.to.topic, Role::Validator)
            .filter(|_| self.partitions.is_some())
        else {
            return Ok(());
        };

        let rows = drafts.iter().flatten().map(|record| NewRow {
            timestamp: record.timestamp.unwrap_or(self.now),
            key: record.key.clone(),
            value: record.value.clone(),
            headers: record.headers.clone(),
        });
        let rows: Vec<NewRow> = rows.collect();
        let verdicts = Box::pin(coders.validate(&bound, rows)).await?;

        for (draft, verdict) in drafts.iter_mut().filter(|draft| draft.is_ok()).zip(verdicts) {
            if let Err(error) = verdict {
                *draft = Err(RecordProblem::from_plugin_error(
                    "the topic's validator refuses the record",
                    &error,
                ));
            }
        }
        Ok(())
    }
}

impl Checked {
    fn sort_by_time(&mut self) {
        let mut trend = TimeTrend::default();
        for time in self.records.iter().filter_map(|record| record.timestamp) {
            trend.add(time);
        }
        if trend.is_newest_first() {
            self.positions.reverse();
            self.records.reverse();
            return;
        }

        let mut order: Vec<(Option<Timestamp>, usize)> =
            self.records.iter().map(|record| record.timestamp).zip(0..).collect();
        order.sort_unstable();

        self.positions = order.iter().map(|(_, index)| self.positions[*index]).collect();
        self.records.sort_by_cached_key(|record| record.timestamp);
    }
}

fn envelope_warning(records: &[ProduceRecord]) -> Option<String> {
    let [only] = records else { return None };
    only.value.as_ref()?.starts_with(b"{\"records\":[{").then(|| {
        "the whole body is one value; send keys and values to the route `records`, or split it with `items=records`"
            .to_owned()
    })
}

fn parse_exported(line: &[u8]) -> Result<NewRecord<'_>, serde_json::Error> {
    let text = std::str::from_utf8(line).map_err(serde_json::Error::custom)?;
    NewRecord::parse(text)
}

fn length(bytes: &Option<Bytes>) -> usize {
    bytes.as_ref().map_or(0, Bytes::len)
}

fn headers_bytes(headers: &[RecordHeader]) -> usize {
    headers
        .iter()
        .map(|header| size_of::<RecordHeader>() + header.key.len() + length(&header.value))
        .sum()
}

fn too_large(detail: String) -> Problem {
    Problem::of_status(StatusCode::PAYLOAD_TOO_LARGE, detail)
}
