//! Runs a deployment on a sample of rows, in memory and within a time limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::CallContext;
use deployment::running::DeploymentError;
use deployment::trial::{TrialRecord, TrialReport};
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{Offset, PartitionIndex};
use plugin::schemas::InputFormat;
use plugin::state::StateQuery;
use plugin::{Batch, InstanceSettings, Module, ModuleError};
use schemas::store::topic_of;
use security::{Operation, Resource};
use streams::trial::Trial;
use streams::{DeadLetter, DeadLetterSource, Plugin, ResultRow};
use tokio::sync::OwnedMutexGuard;

use crate::check;
use crate::coders::Coders;
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;
use crate::schema_use::{Encoder, TopicSchemas};

const TIME_MAX: Duration = Duration::from_secs(10);
/// The limits of each list in a report.
const RECORDS_MAX: usize = 1_000;
const RECORD_BYTES_MAX: usize = 4 << 20;
const ENTRIES_MAX: usize = 100;
const LOG_LINES_MAX: usize = 100;
const STORES_MAX: usize = 8;

impl Plugins {
    /// Runs a deployment on a batch of each input, without writing anything. `turn` is held until the work has ended.
    ///
    /// # Errors
    /// If the processor cannot run.
    pub async fn trial(
        self: &Arc<Self>,
        caller: &CallContext,
        name: ProcessorName,
        mut deployment: Deployment,
        mut rows: Vec<Batch>,
        turn: OwnedMutexGuard<()>,
    ) -> Result<TrialReport, Error> {
        if let Some(output) = &deployment.output_schema {
            let allowed =
                self.client
                    .authorizer()
                    .check(caller, Operation::Describe, Resource::Topic(topic_of(&output.subject)));
            allowed.map_err(client::Error::from)?;
        }
        self.pin_schema(&mut deployment).await?;
        if deployment.topic_plugins == Some(true) {
            let coders = Coders::new(self.clone());
            for batch in &mut rows {
                let serdes = coders.serdes(deployment.input_at(batch.input()));
                let decoded = coders
                    .decode_batch(&serdes, batch, Offset::ZERO, serdes.key.is_some())
                    .await;
                if let Some(decoded) = decoded.map_err(|error| Error::new(Refusal::NotReady, error.to_string()))? {
                    *batch = decoded;
                }
            }
        }
        let schemas_of = |topic| TopicSchemas::new(&self.registry, &self.client, caller, topic);
        let (mut inputs, mut encoder) = (Vec::from_iter(deployment.inputs().map(schemas_of)), None);
        if let Some(pinned) = &deployment.output_schema {
            let subjects = deployment
                .inputs()
                .map(|topic| schemas::Part::Value.subject(topic.as_str()));
            let refusal = |reason| Error::field("output_subject", reason);
            let made = Encoder::new(pinned, inputs[0].clone(), subjects.collect())
                .await
                .map_err(refusal)?;
            let changed = made.changed_names().await.map_err(refusal)?;
            encoder = Some((made, changed));
        }
        let (plugins, settings) = (self.clone(), self.trial_settings(&name, &deployment, caller.clone()));
        let work = move || {
            let _turn = turn;
            for (batch, schemas) in rows
                .iter_mut()
                .zip(&mut inputs)
                .filter(|_| deployment.input_format == InputFormat::Schema)
            {
                schemas.requires_schema = true;
                *batch = batch
                    .decoded(Offset::ZERO, schemas, None)
                    .unwrap_or_else(|| batch.clone());
            }
            let module = deployment
                .module
                .map(|digest| plugins.modules.load(&digest))
                .transpose()?;
            check::check(&name, &deployment, module.as_deref().map(Module::info), &[])?;
            run(settings, &deployment, module.as_deref(), &rows, encoder.as_ref())
        };
        Ok(blocking(work).await??)
    }
}

/// Blocks while the module runs. The report shows a result as the JSON that `encoder` has accepted.
fn run(
    mut settings: InstanceSettings,
    deployment: &Deployment,
    module: Option<&dyn Module>,
    rows: &[Batch],
    encoder: Option<&(Encoder, schemas::ChangedNames)>,
) -> Result<TrialReport, DeploymentError> {
    let (mut options, logs) = (check::options(deployment)?, settings.logs.clone());
    options.partition = rows.first().map_or(PartitionIndex::new(0), Batch::partition);
    settings.task.partition = options.partition;
    let plugin = Plugin::start(&options.definition, module, settings).map_err(check::start_refusal)?;
    let mut trial =
        Trial::new(options, plugin, client::clock::now()).map_err(|error| ModuleError::Start(describe(&error)))?;
    let started = Instant::now();
    trial.give_up_when(move || started.elapsed() > TIME_MAX);
    let ran = trial.push_merged(&Vec::from_iter(rows)).and_then(|()| trial.flush());
    let (mut output, mut misfits) = (trial.take(), Vec::new());
    if let Some((encoder, changed)) = encoder {
        let mut encode = encoder.begin(None);
        let mut encode_again = encoder.begin(Some(changed));
        output.results.retain(|it| {
            let (value, headers) = (&mut it.value.clone(), &mut it.headers.clone());
            let verdict = (it.output == 0).then(|| encode(value, headers).or_else(|_| encode_again(value, headers)));
            let Some(Err(reason)) = verdict else { return true };
            misfits.push(TrialRecord {
                reason: Some(reason),
                ..result(it.clone())
            });
            false
        });
    }
    let mut report = TrialReport {
        skipped: output.refusals.len(),
        error: ran.err().map(|error| error.to_string()),
        ..TrialReport::default()
    };
    report.results = first(output.results.into_iter().map(result), &mut report.is_truncated);
    report.rejections = first(
        output.dead_letters.into_iter().map(letter).chain(misfits),
        &mut report.is_truncated,
    );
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
