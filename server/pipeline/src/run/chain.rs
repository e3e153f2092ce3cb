//! Runs a list of steps without state.
//!
//! A record goes through all steps up to the next module before the next record starts. A key or a value is therefore scanned
//! once, however many steps read it, and is copied only if a step changes it. A module gets all records that reach it in one call.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use deployment::records::EXTRA_OUTPUTS_MAX;
use deployment::stage::{
    self, Action, CountChange, DEDUPE_KEY_HEADER, Fate, INCOMPLETE_HEADER, INPUT_BLAME, Stepped, Steps, TIME_BLAME,
};
use deployment::typed_keys::{self, marked_for_join};
use expression::{Budget, Expression, Payload, Record};
use model::{Offset, Timestamp};
use plugin::calendar::parse_millis;
use plugin::columns::ROWS_MAX;
use plugin::error::{lossy, shorten};
use plugin::output::OUTPUT_BYTES_MAX;
use plugin::schemas::{Decoder, KEY_SCHEMA_HEADER};
use plugin::{Batch, BatchBuilder, CallError, ColumnsError, Header, Output, OutputRow, Rejection, Trap, TrapKind};

use super::edits::edited_headers;
use super::keys::KeyReader;
use super::module::ModuleStep;
use super::step::{Compiled, EXPLODED_RECORDS_MAX, Effect, Step};
use super::template::compile;
use super::{Resources, record_of, window_of};

/// Changed keys and values share buffers of this size.
const BUFFER_BYTES: usize = 16 << 10;

pub(super) struct Chain {
    /// The value of the variable `topic`.
    pub(super) topic: String,
    time: Option<Expression>,
    first: Vec<Step>,
    /// Each module, and the steps that follow it.
    modules: Vec<(ModuleStep, Vec<Step>)>,
    /// Whether a module may choose the partition of a record.
    keeps_partitions: bool,
    has_typed_keys: bool,
    feeds_join: bool,
    decoder: Option<Arc<dyn Decoder>>,
    /// Set if a step reads decoded keys.
    pub(super) key_decoder: Option<Arc<dyn Decoder>>,
    /// Whether a decoded value that no step has changed goes on as it was stored. A routed one always does.
    keeps_bytes: bool,
    /// All that has to be decoded, if the steps only test some fields and pass the stored bytes on.
    tested_fields: Option<Vec<String>>,
}

impl Chain {
    pub(super) fn new(
        time: Option<&str>,
        steps: &[stage::Step],
        keeps_partitions: bool,
        begins_in_table: bool,
        resources: &mut dyn Resources,
    ) -> Result<Self, String> {
        let time = time
            .map(compile)
            .transpose()
            .map_err(|cause| format!("time: {cause}"))?;
        let (mut first, mut modules) = (Vec::new(), Vec::<(ModuleStep, Vec<Step>)>::new());
        let mut is_in_table = begins_in_table;
        for step in steps {
            is_in_table |= step.action.begins_table();
            let earlier = modules.last_mut().map_or(&mut first, |(_, steps)| steps);
            earlier.extend(Step::reading_rows(step));
            match Compiled::new(step, is_in_table, resources)? {
                Compiled::Module(module) => modules.push((module, Vec::new())),
                Compiled::Native(step) => modules.last_mut().map_or(&mut first, |it| &mut it.1).push(step),
            }
        }
        Ok(Chain {
            topic: String::new(),
            time,
            first,
            modules,
            keeps_partitions,
            has_typed_keys: resources.has_typed_keys(),
            feeds_join: steps
                .last()
                .is_some_and(|step| matches!(step.action, Action::PrepareJoin(_))),
            decoder: None,
            key_decoder: None,
            keeps_bytes: true,
            tested_fields: None,
        })
    }

    /// See [`stage::Stage::keeps_keyless`].
    pub(super) fn keep_keyless(&mut self) {
        let steps = self.modules.last_mut().map_or(&mut self.first, |(_, steps)| steps);
        if let Some(last) = steps.last_mut() {
            last.keep_keyless();
        }
    }

    pub(super) fn decoding(self, decoder: Option<Arc<dyn Decoder>>, keeps_bytes: bool) -> Self {
        let mut fields = Vec::new();
        let only_tests = keeps_bytes
            && self.modules.is_empty()
            && self.time.iter().all(|it| it.add_value_fields(&mut fields).is_some())
            && self.first.iter().all(|it| it.add_tested_fields(&mut fields).is_some());
        Chain {
            tested_fields: only_tests.then_some(fields),
            decoder,
            keeps_bytes,
            ..self
        }
    }

    /// Gives each row its event time, and runs the steps before the first module.
    fn start(&self, run: &mut Run<'_>) -> Result<(), ColumnsError> {
        let (batch, mut headers) = (run.batch, Vec::new());
        for (origin, row) in (0_u32..).zip(batch.rows()) {
            headers.clear();
            headers.extend(row.headers());
            let unquoted = run.unquote(row.key());
            let key_json = run.keys.json(row.key(), &headers);
            let decoded = key_json.as_ref().ok().and_then(Option::as_deref);
            let key = Payload::decoded(unquoted.as_deref().or(row.key()), decoded);
            let value = Payload::new(row.value());
            let mut record = record_of(&row, &key, &value, &headers);
            record.topic = &self.topic;
            record.partition = batch.partition();
            let budget = Budget::for_bytes(record.size_bytes());
            run.begin(origin);
            let flaw = batch.next_flaw(row.index()).filter(|(index, _)| *index == row.index());
            if let Some(reason) = flaw
                .map(|(_, reason)| reason)
                .or(key_json.as_ref().err().map(String::as_str))
            {
                run.times.extend(self.time.as_ref().map(|_| None));
                run.reject(None, format!("{INPUT_BLAME}{reason}"));
                continue;
            }
            if let Some(expression) = &self.time {
                let time = match value.bytes() {
                    Some(_) => expression.time(&record, &budget, parse_millis).map(|read| {
                        if read.is_read_as_seconds {
                            run.rows_in_seconds.push(origin);
                        }
                        read.time
                    }),
                    None => Ok(record.timestamp),
                };
                run.times.push(time.as_ref().ok().copied());
                match time {
                    Ok(time) => record.timestamp = time,
                    Err(error) => {
                        run.reject(None, format!("{TIME_BLAME}{error}"));
                        continue;
                    }
                }
            }
            run.take(&self.first, &record, &budget)?;
        }
        Ok(())
    }

    fn tombstones_of(&mut self, rows: &Batch) -> Vec<OutputRow> {
        let mut output = Output::of_rows(1 + EXTRA_OUTPUTS_MAX as u32, rows);
        let stepped = self.run_steps(rows, true, &mut output);
        for (module, _) in self.modules.iter_mut().filter(|_| stepped.is_err()) {
            module.forget();
        }

        let mut tombstones = output.into_rows();
        tombstones.retain(|row| row.output == 0);
        tombstones
    }

    /// With `deletes_rows`, each record becomes a tombstone where it enters a table.
    fn run_steps(&mut self, rows: &Batch, deletes_rows: bool, output: &mut Output) -> Result<Stepped, CallError> {
        let decoded = self
            .decoder
            .as_deref()
            .and_then(|it| rows.decoded(Offset::ZERO, it, self.tested_fields.as_deref()));
        if decoded.as_ref().is_some_and(|it| it.len() < rows.len()) {
            return Err(Trap::new(TrapKind::Memory, "the decoded records are too large for one call").into());
        }
        let keys = KeyReader::new(self.key_decoder.as_deref());
        let mut run = Run::new(decoded.as_ref().unwrap_or(rows), keys, self.has_typed_keys);
        run.deletes_rows = deletes_rows;
        self.start(&mut run)?;
        for (module, steps) in &mut self.modules {
            let results = run.call(module)?;
            for of_origin in results.chunk_by(|left, right| left.origin == right.origin) {
                run.resume(of_origin, steps, &self.topic, self.keeps_partitions)?;
            }
        }
        for row in &mut run.rows {
            let origin = run.batch.row(origin_of(row) as usize);
            if !row.headers.is_empty() {
                origin.disown(row.value.as_deref(), &mut row.headers);
            }
            if decoded.is_some() && (self.keeps_bytes || row.output != 0) {
                origin.restore(&mut row.value, &mut row.headers);
            }
        }

        if self.has_typed_keys && self.feeds_join {
            run.mark_for_join();
        }
        run.finish(output)
    }
}

impl Steps for Chain {
    fn run(&mut self, rows: &Batch, output: &mut Output) -> Result<Stepped, CallError> {
        let stepped = self.run_steps(rows, false, output);

        // The rows come again, also to the modules before the step that has failed.
        if stepped.is_err() {
            for (module, _) in &mut self.modules {
                module.forget();
            }
        }
        stepped
    }

    fn deletions(&mut self, rows: &Batch) -> Vec<OutputRow> {
        let tombstones = self.tombstones_of(rows);
        if !tombstones.is_empty() {
            return tombstones;
        }

        // The value cannot be decoded, or has failed before the table. The key alone may still name the row.
        let mut builder = BatchBuilder::new(rows.input(), rows.partition(), rows.row(0).offset());
        for row in rows.rows() {
            if builder
                .push(row.offset(), row.timestamp(), row.key(), None, row.headers())
                .is_err()
            {
                return Vec::new();
            }
        }
        self.tombstones_of(&builder.finish())
    }
}

/// One call of a chain.
struct Run<'a> {
    batch: &'a Batch,
    keys: KeyReader<'a>,
    /// The records that are routed or have passed the steps so far. Some may be from a row that is rejected later.
    rows: Vec<OutputRow>,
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
    deletes_rows: bool,
}

impl<'a> Run<'a> {
    fn new(batch: &'a Batch, keys: KeyReader<'a>, has_typed_keys: bool) -> Self {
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

    fn begin(&mut self, origin: u32) {
        (self.origin, self.records) = (origin, 1);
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

    /// See [`marked_for_join`].
    fn mark_for_join(&mut self) {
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
        let (what, got, limit) = match self.size_bytes > OUTPUT_BYTES_MAX {
            true => ("bytes in one call", self.size_bytes, OUTPUT_BYTES_MAX),
            false => ("rows in one call", records, ROWS_MAX),
        };
        match got <= limit {
            true => Ok(()),
            false => Err(ColumnsError::TooMany { what, got, limit }),
        }
    }

    /// Fails with the index of a step and its reason. A changed record lives on the stack, so it recurses at most once for each step.
    fn pass(&mut self, steps: &[Step], record: &Record<'_>, budget: &Budget) -> Result<(), (u16, String)> {
        let Some((step, rest)) = steps.split_first() else {
            self.emit(0, record);
            return Ok(());
        };
        if step.is_in_table && self.deletes_rows && record.value.bytes().is_some() {
            return self.pass_tombstone(steps, record, budget);
        }

        let index = step.label.index;
        match step.apply(record, budget).map_err(|reason| (index, reason))? {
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
            Effect::Change(change) => {
                self.quotes_key = self.has_typed_keys && !change.is_json_key;
                let key = &Payload::new(Some(&change.key));
                let value = &Payload::new(change.row.as_ref().map(|row| row.json.as_bytes()));

                let mut headers = record.headers.to_vec();
                headers.retain(|(name, _)| *name != KEY_SCHEMA_HEADER.as_bytes());
                if change.row.as_ref().is_some_and(|row| row.is_incomplete) {
                    headers.push((INCOMPLETE_HEADER.as_bytes(), None));
                }

                let headers = &headers[..];
                self.pass(
                    rest,
                    &Record {
                        key,
                        value,
                        headers,
                        ..*record
                    },
                    budget,
                )?;
            }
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

    fn pass_tombstone(&mut self, steps: &[Step], record: &Record<'_>, budget: &Budget) -> Result<(), (u16, String)> {
        let value = &Payload::new(None);
        self.pass(steps, &Record { value, ..*record }, budget)
    }

    fn emit(&mut self, output: u32, record: &Record<'_>) {
        let mut headers = Vec::with_capacity(record.headers.len());
        for (name, value) in record.headers {
            let (name, value) = (lossy(name).into_owned().into(), value.map(|it| self.share(it)));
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
            value: record.value.bytes().map(|it| self.share(it)),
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
    fn call(&mut self, module: &mut ModuleStep) -> Result<Vec<OutputRow>, CallError> {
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
    fn resume(
        &mut self,
        results: &[OutputRow],
        steps: &[Step],
        topic: &str,
        keeps_partitions: bool,
    ) -> Result<(), ColumnsError> {
        let (batch, origin) = (self.batch, origin_of(&results[0]));
        let (row, budget) = (
            batch.row(origin as usize),
            Budget::for_bytes(results.iter().map(OutputRow::size_bytes).sum()),
        );
        self.begin(origin);
        for result in results {
            if self.is_rejected(result) {
                break;
            }
            let headers = result
                .headers
                .iter()
                .map(|it| (it.name.as_bytes(), it.value.as_deref()));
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

    fn finish(mut self, output: &mut Output) -> Result<Stepped, CallError> {
        let (mut rejections, rejected) = (Vec::new(), self.rejected);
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
        let (row, step) = (self.origin, Some(step));
        self.changes.push(CountChange { row, step, fate });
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

fn tombstone(row: OutputRow) -> OutputRow {
    OutputRow { value: None, ..row }
}

pub(super) fn origin_of(row: &OutputRow) -> u32 {
    row.origin.expect("each row of a chain has an origin")
}
