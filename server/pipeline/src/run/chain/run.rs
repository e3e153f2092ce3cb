//! One call of a chain: takes each record through the steps, and collects its results and rejections.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use deployment::stage::{CountChange, DEDUPE_KEY_HEADER, DUE_TIME_HEADER, Fate, INPUT_BLAME, Stepped, TIME_BLAME};
use deployment::typed_keys::{self, marked_for_join};
use expression::{Budget, Payload, Record};
use model::Timestamp;
use plugin::calendar::parse_millis;
use plugin::columns::ROWS_MAX;
use plugin::error::{lossy, shorten};
use plugin::output::OUTPUT_BYTES_MAX;
use plugin::schemas::KEY_SCHEMA_HEADER;
use plugin::{Batch, CallError, ColumnsError, Header, Output, OutputRow, Rejection};
use schemas::debezium;

use crate::run::edits::edited_headers;
use crate::run::keys::KeyReader;
use crate::run::module::ModuleStep;
use crate::run::rows::Change;
use crate::run::step::{EXPLODED_RECORDS_MAX, Effect, Step};
use crate::run::table::{self, DELETED_HEADER, EVENT_HEADER, EventHeader};
use crate::run::{record_of, window_of};

use super::{Chain, origin_of};

/// Changed keys and values share buffers of this size.
const BUFFER_BYTES: usize = 16 << 10;

pub(super) struct Run<'a> {
    pub batch: &'a Batch,
    keys: KeyReader<'a>,
    /// The records that are routed or have passed the steps so far. Some may be from a row that is rejected later.
    pub rows: Vec<OutputRow>,
    size_bytes: usize,
    buffer: BytesMut,
    times: Vec<Option<Timestamp>>,
    rows_in_seconds: Vec<u32>,
    changes: Vec<CountChange>,
    /// By row: the step and the reason.
    rejected: BTreeMap<u32, (Option<u16>, String)>,
    /// The row that is being processed, and how many records it has become.
    origin: u32,
    records: usize,
    has_typed_keys: bool,
    /// Whether the current key is a string that may need quotes when it leaves the steps.
    quotes_key: bool,
    /// Whether each record becomes a tombstone where it enters a table.
    pub deletes_rows: bool,
}

impl<'a> Run<'a> {
    pub(super) fn new(batch: &'a Batch, keys: KeyReader<'a>, has_typed_keys: bool) -> Self {
        Run {
            batch,
            keys,
            rows: Vec::with_capacity(batch.len()),
            size_bytes: 0,
            buffer: BytesMut::new(),
            times: Vec::new(),
            rows_in_seconds: Vec::new(),
            changes: Vec::new(),
            rejected: BTreeMap::new(),
            origin: 0,
            records: 0,
            has_typed_keys,
            quotes_key: false,
            deletes_rows: false,
        }
    }

    /// Gives each row its event time, and runs the steps before the first module.
    pub(super) fn start(&mut self, chain: &Chain) -> Result<(), ColumnsError> {
        let batch = self.batch;
        let mut headers = Vec::new();
        for (origin, row) in (0_u32..).zip(batch.rows()) {
            headers.clear();
            headers.extend(row.headers());
            let unquoted = self.unquote(row.key());
            let key_json = self.keys.json(row.key(), &headers);
            let decoded = key_json.as_ref().ok().and_then(Option::as_deref);
            let key = Payload::decoded(unquoted.as_deref().or(row.key()), decoded);
            let value = Payload::new(row.value());
            let mut record = record_of(&row, &key, &value, &headers);
            record.topic = &chain.topic;
            record.partition = batch.partition();
            let budget = Budget::for_bytes(record.size_bytes());
            self.begin(origin);
            let flaw = batch.next_flaw(row.index()).filter(|(index, _)| *index == row.index());
            if let Some(reason) = flaw
                .map(|(_, reason)| reason)
                .or(key_json.as_ref().err().map(String::as_str))
            {
                self.times.extend(chain.time.as_ref().map(|_| None));
                self.reject(None, format!("{INPUT_BLAME}{reason}"));
                continue;
            }
            if let Some(expression) = &chain.time {
                let time = match value.bytes() {
                    Some(_) => expression.time(&record, &budget, parse_millis).map(|read| {
                        if read.is_read_as_seconds {
                            self.rows_in_seconds.push(origin);
                        }
                        read.time
                    }),
                    None => Ok(record.timestamp),
                };
                self.times.push(time.as_ref().ok().copied());
                match time {
                    Ok(time) => record.timestamp = time,
                    // It has been rejected for this, and still deletes its rows.
                    Err(_) if self.deletes_rows && is_truncation(&record, &chain.first) => {}
                    Err(error) => {
                        self.reject(None, format!("{TIME_BLAME}{error}"));
                        continue;
                    }
                }
            }
            self.take(&chain.first, &record, &budget)?;
        }
        Ok(())
    }

    fn begin(&mut self, origin: u32) {
        self.origin = origin;
        self.records = 1;
    }

    /// Notes the type of the next record's key. Returns what the steps see, if that differs.
    #[inline]
    fn unquote(&mut self, key: Option<&[u8]>) -> Option<Bytes> {
        if !self.has_typed_keys {
            return None;
        }

        let unquoted = key.and_then(typed_keys::unquoted);
        self.quotes_key = unquoted.is_some();
        unquoted
    }

    /// The key with which a record leaves the steps, if it differs from what they see.
    #[inline]
    fn quoted(&self, record: &Record<'_>) -> Option<Bytes> {
        record
            .key
            .bytes()
            .filter(|_| self.quotes_key)
            .and_then(typed_keys::quoted)
    }

    /// Makes tombstones of the deleted rows that have kept their value for the key of a join.
    pub(super) fn drop_deleted_values(&mut self) {
        for row in &mut self.rows {
            if row.headers.pop_if(|header| header.name == DELETED_HEADER).is_some() {
                row.value = None;
            }
        }
    }

    /// See [`marked_for_join`].
    pub(super) fn mark_for_join(&mut self) {
        for row in self.rows.iter_mut().filter(|row| row.output == 0) {
            let as_string = row.key.clone().map(typed_keys::to_plain).map(typed_keys::of_string);
            let is_string = as_string == row.key;

            row.key = as_string;
            row.value = row
                .value
                .as_deref()
                .map(|value| Bytes::from(marked_for_join(value, is_string)));
        }
    }

    /// Takes one record through the steps. It fails if the call has made too much.
    #[inline]
    fn take(&mut self, steps: &[Step], record: &Record<'_>, budget: &Budget) -> Result<(), ColumnsError> {
        let before = (self.rows.len(), self.changes.len(), self.size_bytes);
        if let Err((step, reason)) = self.pass(steps, record, budget) {
            self.rows.truncate(before.0);
            self.changes.truncate(before.1);
            self.size_bytes = before.2;
            self.reject(Some(step), reason);
        }
        let records = self.rows.len().max(self.changes.len());
        let too_many = |what, got, limit| Err(ColumnsError::TooMany { what, got, limit });
        if self.size_bytes > OUTPUT_BYTES_MAX {
            return too_many("bytes in one call", self.size_bytes, OUTPUT_BYTES_MAX);
        }
        if records > ROWS_MAX {
            return too_many("rows in one call", records, ROWS_MAX);
        }
        Ok(())
    }

    /// Fails with the index of a step and its reason. A changed record lives on the stack, so it recurses at most once for each step.
    fn pass(&mut self, steps: &[Step], record: &Record<'_>, budget: &Budget) -> Result<(), (u16, String)> {
        let Some((step, rest)) = steps.split_first() else {
            self.emit(0, record);
            return Ok(());
        };
        let is_deleted = step.is_in_table && self.deletes_rows && record.value.bytes().is_some();
        if is_deleted && !is_truncation(record, steps) {
            return self.pass_tombstone(steps, record, budget);
        }

        let index = step.label.index;
        let effect = match step.apply(record, budget) {
            Ok(effect) => effect,
            Err(_) if is_truncation(record, rest) => Effect::Pass,
            Err(reason) => return Err((index, reason)),
        };
        match effect {
            Effect::Pass => self.pass(rest, record, budget)?,
            Effect::Drop => {
                self.note(index, Fate::Dropped);
                if step.is_in_table {
                    self.pass_tombstone(rest, record, budget)?;
                }
            }
            Effect::Row(edit) => {
                let quoted = self.quoted(record);
                let edited = edit.apply(record, quoted.as_deref().or(record.key.bytes()), self.has_typed_keys);
                let edited = edited.map_err(|cause| (index, step.label.blame(cause)))?;
                if edited.key.is_some() {
                    self.quotes_key = self.has_typed_keys && edited.is_string;
                }
                edited.with_record(record, |record| self.pass(rest, record, budget))?;
            }
            Effect::Route(output) => {
                self.note(index, Fate::Routed);
                self.emit(output, record);
            }
            Effect::Value(value) => {
                let value = &Payload::new(value.as_deref());
                self.pass(rest, &Record { value, ..*record }, budget)?;
            }
            Effect::LookedUp(value, fate) => {
                self.note(index, fate);
                let value = &Payload::new(Some(&value));
                self.pass(rest, &Record { value, ..*record }, budget)?;
            }
            Effect::Key { key, is_json } => {
                self.quotes_key = self.has_typed_keys && !is_json;
                let key = &Payload::new(key.as_deref());
                self.pass(rest, &Record { key, ..*record }, budget)?;
            }
            Effect::Change(change) => self.pass_event(&change, rest, record, budget)?,
            Effect::Id(id) => {
                let quoted = self.quoted(record);
                let own = (DEDUPE_KEY_HEADER.as_bytes(), quoted.as_deref().or(record.key.bytes()));
                self.quotes_key = false;

                let key = &Payload::new(id.as_deref());
                let headers: Vec<_> = record.headers.iter().copied().chain([own]).collect();
                let headers = &headers[..];
                self.pass(
                    rest,
                    &Record {
                        key,
                        headers,
                        ..*record
                    },
                    budget,
                )?;
            }
            Effect::DueTime(due_ms) => {
                let bytes = due_ms.to_be_bytes();
                let headers = &[record.headers, &[(DUE_TIME_HEADER.as_bytes(), Some(&bytes[..]))]].concat()[..];
                self.pass(rest, &Record { headers, ..*record }, budget)?;
            }
            Effect::Headers(edits) => {
                let headers = &edited_headers(record.headers, &edits)[..];
                self.pass(rest, &Record { headers, ..*record }, budget)?;
            }
            Effect::Values(values) => {
                self.records += values.len().saturating_sub(1);
                if self.records > EXPLODED_RECORDS_MAX {
                    let cause = format!("the record becomes more than {EXPLODED_RECORDS_MAX} records");
                    return Err((index, step.label.blame(cause)));
                }
                self.note_count(index, values.len());
                let quotes_key = self.quotes_key;
                for value in &values {
                    self.quotes_key = quotes_key;
                    let value = &Payload::new(Some(value.as_slice()));
                    self.pass(rest, &Record { value, ..*record }, budget)?;
                }
            }
        }
        Ok(())
    }

    fn pass_event(
        &mut self,
        change: &Change,
        steps: &[Step],
        record: &Record<'_>,
        budget: &Budget,
    ) -> Result<(), (u16, String)> {
        self.quotes_key = self.has_typed_keys && !change.is_json_key;
        let row = match &change.event.change {
            debezium::Change::Row(row) => Some(row.json.as_bytes()),
            debezium::Change::Deletion | debezium::Change::Truncation => None,
        };

        let event = EventHeader::of(&change.event, record.timestamp).write();
        let mut headers = record.headers.to_vec();
        headers.retain(|(name, _)| *name != KEY_SCHEMA_HEADER.as_bytes() && !table::is_internal(name));
        headers.push((EVENT_HEADER.as_bytes(), Some(&event)));

        // A TRUNCATE is no row, so it skips the step that would check its key.
        let steps = if change.key.is_some() { steps } else { &[] };
        let record = Record {
            key: &Payload::new(change.key.as_deref()),
            value: &Payload::new(row),
            headers: &headers,
            ..*record
        };
        self.pass(steps, &record, budget)
    }

    fn pass_tombstone(&mut self, steps: &[Step], record: &Record<'_>, budget: &Budget) -> Result<(), (u16, String)> {
        let value = &Payload::new(None);
        self.pass(steps, &Record { value, ..*record }, budget)
    }

    fn emit(&mut self, output: u32, record: &Record<'_>) {
        // An exact capacity would leave no room for the envelope of a repartition topic.
        let mut headers = Vec::new();
        for (name, value) in record.headers {
            let name = lossy(name).into_owned().into();
            let value = value.map(|value| self.share(value));
            headers.push(Header { name, value });
        }
        let has_own_time =
            self.times.is_empty() && self.batch.row(self.origin as usize).timestamp() == record.timestamp;
        let row = OutputRow {
            output,
            partition: None,
            timestamp: (!has_own_time).then_some(record.timestamp),
            origin: Some(self.origin),
            key: self
                .quoted(record)
                .or_else(|| record.key.bytes().map(|key| self.share(key))),
            value: record.value.bytes().map(|value| self.share(value)),
            headers,
        };
        self.size_bytes += row.size_bytes() + size_of_val(&row.headers[..]);
        self.rows.push(row);
    }

    /// Copies only the bytes that are not in the batch.
    #[inline]
    fn share(&mut self, bytes: &[u8]) -> Bytes {
        let arena = &self.batch.columns().arena;
        if bytes.is_empty() || arena.as_ptr_range().contains(&bytes.as_ptr()) {
            return arena.slice_ref(bytes);
        }
        if self.buffer.capacity() < bytes.len() {
            self.buffer = BytesMut::with_capacity(bytes.len().max(BUFFER_BYTES));
        }
        self.buffer.extend_from_slice(bytes);
        self.buffer.split().freeze()
    }

    /// Gives a module the records that have reached it. Returns its results, whose origins are rows of the batch again.
    pub(super) fn call(&mut self, module: &mut ModuleStep) -> Result<Vec<OutputRow>, CallError> {
        let mut inputs: Vec<OutputRow> = self.rows.extract_if(.., |row| row.output == 0).collect();
        inputs.retain(|row| !self.is_rejected(row));
        self.size_bytes = self.rows.iter().map(OutputRow::size_bytes).sum();
        if module.is_in_table && self.deletes_rows {
            return Ok(inputs.into_iter().map(tombstone).collect());
        }

        let (mut results, rejections) = module.call(self.batch, &inputs)?;
        let mut counts = vec![0; inputs.len()];
        for result in &results {
            counts[origin_of(result) as usize] += 1;
        }
        if module.is_in_table {
            let dropped = (0..).zip(&inputs).filter(|(index, _)| counts[*index as usize] == 0);
            results.extend(dropped.map(|(index, input)| OutputRow {
                origin: Some(index),
                ..tombstone(input.clone())
            }));
            results.sort_by_key(origin_of);
        }
        for result in &mut results {
            result.origin = inputs[origin_of(result) as usize].origin;
        }
        for (input, count) in inputs.iter().zip(counts) {
            self.begin(origin_of(input));
            self.note_count(module.label.index, count);
        }
        for Rejection { row, reason } in rejections {
            self.begin(origin_of(&inputs[row as usize]));
            self.reject(Some(module.label.index), module.label.blame(reason));
        }
        Ok(results)
    }

    /// Takes a module's results for one row through the steps that follow it.
    pub(super) fn resume(
        &mut self,
        results: &[OutputRow],
        steps: &[Step],
        topic: &str,
        keeps_partitions: bool,
    ) -> Result<(), ColumnsError> {
        let batch = self.batch;
        let origin = origin_of(&results[0]);
        let row = batch.row(origin as usize);
        let budget = Budget::for_bytes(results.iter().map(OutputRow::size_bytes).sum());

        self.begin(origin);
        for result in results {
            if self.is_rejected(result) {
                break;
            }
            let headers = result
                .headers
                .iter()
                .map(|header| (header.name.as_bytes(), header.value.as_deref()));
            let headers: Vec<_> = headers.collect();
            let unquoted = self.unquote(result.key.as_deref());
            // A module may have made any bytes of the key.
            let key_json = self.keys.json(result.key.as_deref(), &headers).ok().flatten();
            let key = Payload::decoded(unquoted.as_deref().or(result.key.as_deref()), key_json.as_deref());
            let value = Payload::new(result.value.as_deref());
            let record = Record {
                topic,
                partition: batch.partition(),
                timestamp: result.timestamp.unwrap_or(row.timestamp()),
                // The module may have dropped the headers.
                window: window_of(row.headers()),
                ..record_of(&row, &key, &value, &headers)
            };
            let before = self.rows.len();
            self.take(steps, &record, &budget)?;
            for made in &mut self.rows[before..] {
                if keeps_partitions && made.output == 0 && made.key == result.key {
                    made.partition = result.partition;
                }
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self, output: &mut Output) -> Result<Stepped, CallError> {
        let mut rejections = Vec::new();
        let rejected = self.rejected;
        if !rejected.is_empty() {
            self.rows.retain(|row| !rejected.contains_key(&origin_of(row)));
            self.changes.retain(|change| !rejected.contains_key(&change.row));
        }
        for (row, (step, reason)) in rejected {
            let fate = Fate::Rejected;
            self.changes.push(CountChange { row, step, fate });
            rejections.push(Rejection { row, reason });
        }
        // Even for sorted rows, a stable sort takes a buffer.
        if !self.rows.is_sorted_by_key(origin_of) {
            self.rows.sort_by_key(origin_of);
        }
        self.changes.sort_by_key(|change| change.row);
        output.send_all(self.rows)?;
        Ok(Stepped {
            times: self.times,
            rows_in_seconds: self.rows_in_seconds,
            rejections,
            changes: self.changes,
        })
    }

    fn note(&mut self, step: u16, fate: Fate) {
        self.changes.push(CountChange {
            row: self.origin,
            step: Some(step),
            fate,
        });
    }

    /// A step has made so many records of one.
    fn note_count(&mut self, step: u16, count: usize) {
        match count {
            0 => self.note(step, Fate::Dropped),
            1 => {}
            _ => self.note(step, Fate::Added(count as u32 - 1)),
        }
    }

    fn reject(&mut self, step: Option<u16>, mut reason: String) {
        shorten(&mut reason);
        self.rejected.entry(self.origin).or_insert((step, reason));
    }

    fn is_rejected(&self, row: &OutputRow) -> bool {
        self.rejected.contains_key(&origin_of(row))
    }
}

/// Whether a later step reads the record as a TRUNCATE. That has neither a key nor a row, so a step that needs one does not apply to it.
#[cold]
fn is_truncation(record: &Record<'_>, later: &[Step]) -> bool {
    later.iter().any(Step::reads_events)
        && debezium::event(record.value.bytes()).is_ok_and(|event| event.change == debezium::Change::Truncation)
}

fn tombstone(row: OutputRow) -> OutputRow {
    OutputRow { value: None, ..row }
}
