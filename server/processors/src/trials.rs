//! Runs a deployment on a sample of rows, in memory and within a time limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use model::causes::describe;
use model::{PartitionIndex, Timestamp};
use plugin::running::DeploymentError;
use plugin::state::StateQuery;
use plugin::trial::{TrialRecord, TrialReport};
use plugin::{Batch, Deployment, Logs, Module, ModuleError, ProcessorName};
use streams::trial::Trial;
use streams::{DeadLetter, DeadLetterSource, Plugin, ResultRow};

use crate::check::{self, instance_settings};

const TIME_MAX: Duration = Duration::from_secs(10);
/// The limits of each list in a report.
const RECORDS_MAX: usize = 1_000;
const RECORD_BYTES_MAX: usize = 4 << 20;
const ENTRIES_MAX: usize = 100;
const LOG_LINES_MAX: usize = 100;
const STORES_MAX: usize = 8;

/// Blocks while the module runs. `rows` has a batch for each input.
pub(crate) fn run(
    name: &ProcessorName,
    deployment: &Deployment,
    module: Option<&dyn Module>,
    rows: &[Batch],
    now: Timestamp,
) -> Result<TrialReport, DeploymentError> {
    let (mut options, logs) = (check::options(deployment)?, Arc::<Logs>::default());
    options.partition = rows.first().map_or(PartitionIndex::new(0), Batch::partition);
    let settings = instance_settings(name, deployment, options.partition, logs.clone(), Arc::default());
    let plugin = Plugin::start(&options.definition, module, settings).map_err(check::start_refusal)?;
    let mut trial = Trial::new(options, plugin, now).map_err(|error| ModuleError::Start(describe(&error)))?;
    let started = Instant::now();
    trial.give_up_when(move || started.elapsed() > TIME_MAX);
    let ran = trial.push_merged(&Vec::from_iter(rows)).and_then(|()| trial.flush());
    let output = trial.take();
    let mut report = TrialReport {
        skipped: output.refusals.len(),
        error: ran.err().map(|error| error.to_string()),
        ..TrialReport::default()
    };
    report.results = first(output.results.into_iter().map(result), &mut report.is_truncated);
    report.rejections = first(output.dead_letters.into_iter().map(letter), &mut report.is_truncated);
    report.late = first(output.late.into_iter().map(letter), &mut report.is_truncated);
    let stores = deployment
        .operation
        .stores(module.map(|module| &module.info().descriptor));
    for store in stores.into_iter().take(STORES_MAX) {
        match trial.query(&StateQuery::all(&store, ENTRIES_MAX)) {
            Ok(page) => report.state.push((store, page)),
            Err(error) => report.error = report.error.or(Some(describe(&error))),
        }
    }
    report.logs = logs.entries(0, LOG_LINES_MAX);
    Ok(report)
}

fn first(mut records: impl Iterator<Item = TrialRecord>, is_truncated: &mut bool) -> Vec<TrialRecord> {
    let (mut kept, mut bytes) = (Vec::new(), 0);
    while kept.len() < RECORDS_MAX
        && bytes < RECORD_BYTES_MAX
        && let Some(record) = records.next()
    {
        bytes += [&record.key, &record.value]
            .into_iter()
            .flatten()
            .map(bytes::Bytes::len)
            .sum::<usize>();
        kept.push(record);
    }
    *is_truncated |= records.next().is_some();
    kept
}

fn result(row: ResultRow) -> TrialRecord {
    let ResultRow {
        output,
        key,
        value,
        timestamp,
        window,
        input,
        cause: offset,
        ..
    } = row;
    TrialRecord {
        output,
        key,
        value,
        timestamp,
        window,
        input,
        offset,
        reason: None,
    }
}

fn letter(letter: DeadLetter) -> TrialRecord {
    let DeadLetter {
        input,
        source,
        key,
        value,
        timestamp,
        reason,
        ..
    } = letter;
    let (offset, window) = match source {
        DeadLetterSource::Row(offset) => (Some(offset), None),
        DeadLetterSource::Window(window) => (None, Some(window)),
        DeadLetterSource::Result(offset) => (offset, None),
    };
    TrialRecord {
        output: 0,
        key,
        value,
        timestamp,
        window,
        input,
        offset,
        reason: Some(reason),
    }
}
