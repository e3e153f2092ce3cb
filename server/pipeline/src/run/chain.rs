//! Runs a list of steps without state.
//!
//! A record goes through all steps up to the next module before the next record starts. A key or a value is therefore scanned
//! once, however many steps read it, and is copied only if a step changes it. A module gets all records that reach it in one call.

mod run;

use std::sync::Arc;

use deployment::records::EXTRA_OUTPUTS_MAX;
use deployment::stage::{self, Action, Stepped, Steps};
use expression::Expression;
use model::Offset;
use plugin::schemas::Decoder;
use plugin::{Batch, BatchBuilder, CallError, Output, OutputRow, Trap, TrapKind};

use self::run::Run;
use super::Resources;
use super::keys::KeyReader;
use super::module::ModuleStep;
use super::step::{Compiled, Step};
use super::template::compile;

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
    begins_in_table: bool,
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
            begins_in_table,
            decoder: None,
            key_decoder: None,
            keeps_bytes: true,
            tested_fields: None,
        })
    }

    /// Gives the last step, which prepares the records for the next stage, the settings of its own stage.
    pub(super) fn prepare_as(&mut self, stage: &stage::Stage) {
        let steps = self.modules.last_mut().map_or(&mut self.first, |(_, steps)| steps);
        let Some(last) = steps.last_mut() else {
            return;
        };

        if stage.keeps_keyless {
            last.keep_keyless();
        }
        if stage.ignores_field_order {
            last.ignore_field_order();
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
        run.start(self)?;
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

        if self.feeds_join && self.begins_in_table {
            run.drop_deleted_values();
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

pub(super) fn origin_of(row: &OutputRow) -> u32 {
    row.origin.expect("each row of a chain has an origin")
}
