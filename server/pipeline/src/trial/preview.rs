//! Shows some records after each step of a pipeline.
//!
//! A step without state takes what the one before has given. A step with state depends on the times of filtered records too, so the
//! whole pipeline up to that step runs on the input, and closes all windows at its end. Only the step that is shown prints to its log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use deployment::stage::{RowTarget, Stage, StateAction, StateStep, Steps};
use deployment::typed_keys::to_plain;
use deployment::{Deployment, ProcessorName};
use model::{Offset, PartitionIndex, Timestamp, TopicName};
use plugin::logs::{Event, LogEntry, Logs};
use plugin::{BatchBuilder, CallError, Module, Output, OutputRow};
use streams::trial::TrialError;

use super::{Environment, TopicRecord, TrialSettings, opened, stores_typed_keys};
use crate::file::{FileError, Pipeline, ROUTES_MAX, StepInfo, distinct};
use crate::run::{steps_on, table};

/// The most records in one list of a preview.
pub const RECORDS_MAX: usize = 1_000;
/// The size of the records of all steps together.
const BYTES_MAX: usize = 16 << 20;
const LOGS_WITHHELD: &str =
    "what this step prints could show its hidden secret; write the value itself to see the lines";

/// What a preview runs on. The records of a partition are in the order of their offsets. They have
/// [typed keys](deployment::typed_keys) if the stages store such keys.
#[derive(Default)]
pub struct Sources {
    pub input: Vec<Sample>,
    /// The topics of lookups and joins.
    pub others: BTreeMap<TopicName, Vec<Sample>>,
    /// Those of them whose keys have a schema. The samples have the JSON of such keys.
    pub with_decoded_keys: BTreeSet<TopicName>,
    pub modules: Vec<Arc<dyn Module>>,
    pub schemas: Option<Arc<dyn plugin::schemas::Catalog>>,
    pub now: Timestamp,
}

/// A record with its place, or with that of the record which it was made of.
#[derive(Clone, Debug)]
pub struct Sample {
    /// In the input: the index of its topic in `from`.
    pub source: usize,
    pub partition: PartitionIndex,
    pub offset: Offset,
    pub record: TopicRecord,
}

/// With errors, it has no records.
#[derive(Debug, Default)]
pub struct Preview {
    pub errors: Vec<FileError>,
    pub warnings: Vec<String>,
    pub input: Vec<TopicRecord>,
    /// If some are missing at the end, a warning says why. The step at which the preview stops is here only if it has printed.
    pub steps: Vec<StepPreview>,
}

#[derive(Debug)]
pub struct StepPreview {
    pub step: StepInfo,
    /// What goes on to the next step.
    pub records: Vec<TopicRecord>,
    /// The dead letters and the late records, each with its reason.
    pub rejected: Vec<(String, TopicRecord)>,
    pub logs: Vec<LogEntry>,
}

impl Preview {
    /// `stages` are those of the pipeline.
    #[must_use]
    pub fn of(
        pipeline: &Pipeline,
        stages: &[(ProcessorName, Deployment)],
        sources: &Sources,
        is_overdue: &dyn Fn() -> bool,
    ) -> Self {
        let mut run = Run {
            pipeline,
            stages,
            sources,
            environment: Environment::new(sources.modules.clone(), Arc::default(), sources.schemas.clone()),
            is_overdue,
            size_bytes: 0,
            logs: Arc::default(),
        };
        run.load_tables();
        let (mut warnings, mut steps, mut samples) = (pipeline.warnings(), Vec::new(), sources.input.clone());
        for (step, written) in pipeline.steps().into_iter().zip(&pipeline.steps) {
            let number = step.index + 1;
            run.logs = Arc::new(Logs::with_transcript());
            let outcome = run.step(step.index, &samples, &steps);

            let is_secret = written.module().is_some_and(|module| module.has_stored_secret);
            let logs = if is_secret {
                vec![LogEntry::notice(LOGS_WITHHELD.to_owned())]
            } else {
                run.logs.transcript()
            };

            let mut flow = match outcome {
                Ok(flow) => flow,
                Err(Halt::Start(reason)) => {
                    let reason = if is_secret { reason } else { run.logs.explain(reason) };
                    return Preview::refused(vec![FileError::new(written.at, reason)]);
                }
                Err(Halt::Run(reason)) => {
                    warnings.push(format!("the preview stops at step {number}: {reason}"));
                    if !logs.is_empty() {
                        steps.push(StepPreview {
                            step,
                            records: Vec::new(),
                            rejected: Vec::new(),
                            logs,
                        });
                    }
                    break;
                }
            };

            if flow.passed.len().max(flow.rejected.len()) > RECORDS_MAX {
                warnings.push(format!(
                    "step {number} has more than {RECORDS_MAX} records, and the preview shows only the first ones"
                ));
            }
            flow.passed.truncate(RECORDS_MAX);
            flow.rejected.truncate(RECORDS_MAX);
            for (_, record) in &mut flow.rejected {
                *record = run.with_plain_key(record);
            }

            samples = flow.passed;
            steps.push(StepPreview {
                step,
                records: run.records_of(&samples),
                rejected: flow.rejected,
                logs,
            });
        }
        Preview {
            errors: Vec::new(),
            warnings,
            input: run.records_of(&sources.input),
            steps,
        }
    }

    #[must_use]
    pub fn refused(errors: Vec<FileError>) -> Self {
        Preview {
            errors,
            ..Preview::default()
        }
    }
}

impl Sample {
    /// The records as those of a new partition.
    pub fn numbered(records: impl IntoIterator<Item = TopicRecord>) -> Vec<Sample> {
        let sample = |(offset, record): (i64, TopicRecord)| Sample {
            source: 0,
            partition: PartitionIndex::new(0),
            offset: Offset::new(offset),
            record,
        };
        (0_i64..).zip(records).map(sample).collect()
    }
}

struct Run<'a> {
    pipeline: &'a Pipeline,
    stages: &'a [(ProcessorName, Deployment)],
    sources: &'a Sources,
    environment: Environment,
    is_overdue: &'a dyn Fn() -> bool,
    size_bytes: usize,
    /// Of the current step.
    logs: Arc<Logs>,
}

/// What a step has made of its records.
#[derive(Default)]
struct Flow {
    passed: Vec<Sample>,
    rejected: Vec<(String, TopicRecord)>,
}

enum Halt {
    /// A module has refused its configuration, as it would when the pipeline is applied.
    Start(String),
    Run(String),
}

impl From<TrialError> for Halt {
    fn from(error: TrialError) -> Self {
        Halt::Run(error.0)
    }
}

impl Run<'_> {
    fn load_tables(&self) {
        for topic in distinct(self.stages.iter().flat_map(|(_, it)| it.lookup_topics())) {
            if self.sources.with_decoded_keys.contains(topic) {
                self.environment.tables.note_decoded_keys(topic);
            }
            for sample in self.sources.others.get(topic).into_iter().flatten() {
                self.environment
                    .put(topic, sample.partition, &self.with_plain_key(&sample.record));
            }
        }
    }

    fn step(&mut self, index: u16, samples: &[Sample], earlier: &[StepPreview]) -> Result<Flow, Halt> {
        let stages = self.stages;
        for (at, (_, deployment)) in stages.iter().enumerate() {
            let state = deployment.stage.as_ref().and_then(|stage| stage.state.as_ref());
            let is_right_side = |state: &StateStep| state.action == StateAction::CompleteRows { is_joined: true };
            if let Some(state) =
                state.filter(|state| state.index == index && !state.tracks_rows() && !is_right_side(state))
            {
                // The next stage puts the answers of such a join in order.
                let last = at + usize::from(matches!(state.action, StateAction::JoinRows(_)));
                return self.with_state(&stages[..=last], earlier);
            }
        }

        let found = stages.iter().find_map(|(name, deployment)| {
            let step = deployment.stage.as_ref()?.steps().find(|it| it.index == index)?;
            Some((name, deployment, step))
        });
        let (name, deployment, step) = found.expect("each step is in a stage");
        let time = self.pipeline.time.as_deref().filter(|_| index == 0);
        let mut resources = self.environment.resources(name, deployment, PartitionIndex::new(0));
        resources.settings.logs = Arc::clone(&self.logs);
        let (events, _) = crate::file::table::split(&self.pipeline.steps);
        let is_in_table = usize::from(index) >= events.len();
        let follows_table = is_in_table && !step.action.begins_table();

        let mut by_source = Vec::new();
        for topic in self.pipeline.sources() {
            let started = steps_on(topic, time, std::slice::from_ref(step), follows_table, &mut resources);
            by_source.push(started.map_err(Halt::Start)?);
        }

        let mut flow = self.without_state(&mut by_source, samples, is_in_table)?;
        if is_in_table {
            drop_needless_tombstones(&mut flow.passed);
        }
        Ok(flow)
    }

    fn without_state(
        &mut self,
        by_source: &mut [Box<dyn Steps>],
        samples: &[Sample],
        is_in_table: bool,
    ) -> Result<Flow, Halt> {
        let mut flow = Flow::default();
        let place = |sample: &Sample| (sample.source, sample.partition, sample.offset);
        for siblings in samples.chunk_by(|one, next| place(one) == place(next)) {
            let before = flow.passed.len();
            for sample in siblings {
                self.logs.note(Event::NextRecord);
                match apply(&mut *by_source[sample.source], sample)? {
                    Ok(made) => {
                        made.iter().try_for_each(|it| self.count(&it.record))?;
                        flow.passed.extend(made);
                    }
                    // A task rejects the record as it was read, with all that `explode` has made of it.
                    Err(reason) => {
                        self.count(&sample.record)?;
                        flow.passed.truncate(before);
                        flow.rejected.push((reason, sample.record.clone()));
                        if is_in_table {
                            let mut deletion = sample.clone();
                            deletion.record.value = None;
                            flow.passed.push(deletion);
                        }
                        break;
                    }
                }
                if flow.passed.len() > RECORDS_MAX {
                    return Ok(flow);
                }
                if (self.is_overdue)() {
                    return Err(Halt::Run("it takes too long".to_owned()));
                }
            }
        }
        Ok(flow)
    }

    /// The step is that of the last stage.
    fn with_state(&mut self, stages: &[(ProcessorName, Deployment)], earlier: &[StepPreview]) -> Result<Flow, Halt> {
        let (mut stages, pipeline, sources) = (stages.to_vec(), self.pipeline, self.sources);
        let (name, last) = stages.last_mut().expect("the step has a stage");
        let name = name.clone();
        let has_module = last.module.is_some();
        last.output = pipeline.to().clone();
        if let Some(stage) = &mut last.stage {
            (stage.after, stage.writes_as) = (Vec::new(), None);
        }
        write_joined_rows(&mut stages);
        let of_source = |index| Vec::from_iter(sources.input.iter().filter(|sample| sample.source == index).cloned());
        let by_source = Vec::from_iter((0..pipeline.sources().count()).map(of_source));
        let mut inputs: BTreeMap<&TopicName, &Vec<Sample>> = sources.others.iter().collect();
        inputs.retain(|topic, _| stages.iter().any(|(_, it)| it.input == **topic));
        inputs.extend(pipeline.sources().zip(&by_source));

        // A partition without a sample needs no task.
        let partitions_of = |samples: &[Sample]| distinct(samples.iter().map(|it| it.partition));
        let mut settings = TrialSettings {
            now: sources.now,
            ..TrialSettings::default()
        };
        for (&topic, &samples) in &inputs {
            let count = u32::try_from(partitions_of(samples).len()).expect("a partition's number has 31 bits");
            settings.partitions.insert(topic.clone(), count.max(1));
        }

        let mut environment = self.environment.clone();
        if has_module {
            // A task repeats parts of a failed call to find its cause, and the module would print their lines again.
            let limits = settings.stage_limits.entry(name.clone()).or_default();
            limits.rows_per_call = 1;
            limits.firings_per_call = 1;
            environment.state_logs.insert(name.clone(), Arc::clone(&self.logs));
        }

        let started = environment.start(&stages, settings);
        let mut trial = started.map_err(|error| Halt::Start(error.0))?;
        trial.give_up_when(self.is_overdue);
        for (topic, samples) in inputs {
            let mut partitions = partitions_of(samples);
            partitions.sort_unstable();
            for (index, partition) in (0..).map(PartitionIndex::new).zip(partitions) {
                for sample in samples.iter().filter(|it| it.partition == partition) {
                    trial.push(topic, Some(index), sample.record.clone())?;
                }
            }
        }
        trial.finish()?;

        let output = trial.take();
        let results = output.records.into_iter().filter(|(topic, _)| topic == pipeline.to());
        let letters = output.dead_letters.into_iter().map(|(_, letter)| opened(letter));
        let late = output.late.into_iter().filter(|(processor, _)| *processor == name);
        let mut rejected = not_shown(letters, earlier);
        rejected.extend(late.map(|(_, letter)| opened(letter)));
        rejected.truncate(RECORDS_MAX + 1);
        let passed = Sample::numbered(results.map(|(_, record)| record).take(RECORDS_MAX + 1));
        passed.iter().try_for_each(|it| self.count(&it.record))?;
        rejected.iter().try_for_each(|(_, record)| self.count(record))?;
        Ok(Flow { passed, rejected })
    }

    fn records_of(&self, samples: &[Sample]) -> Vec<TopicRecord> {
        samples
            .iter()
            .map(|sample| self.with_plain_key(&sample.record))
            .collect()
    }

    fn with_plain_key(&self, record: &TopicRecord) -> TopicRecord {
        let mut plain = record.clone();
        if self
            .stages
            .iter()
            .flat_map(|(_, deployment)| &deployment.stage)
            .any(Stage::writes_rows)
        {
            plain
                .headers
                .retain(|header| !table::is_internal(header.name.as_bytes()));
        }
        if self.stages.iter().any(|(_, deployment)| stores_typed_keys(deployment)) {
            plain.key = plain.key.map(to_plain);
        }
        plain
    }

    fn count(&mut self, record: &TopicRecord) -> Result<(), Halt> {
        self.size_bytes += record.size_bytes();
        match self.size_bytes <= BYTES_MAX {
            true => Ok(()),
            false => Err(Halt::Run(format!("its records exceed {} MiB", BYTES_MAX >> 20))),
        }
    }
}

/// The records that go on, or the reason for the rejection. A call has only one record, so a trap needs no search for its cause.
fn apply(steps: &mut dyn Steps, sample: &Sample) -> Result<Result<Vec<Sample>, String>, Halt> {
    let (partition, offset, record) = (sample.partition, sample.offset, &sample.record);
    let headers = record
        .headers
        .iter()
        .map(|it| (it.name.as_bytes(), it.value.as_deref()));
    let (key, value) = (record.key.as_deref(), record.value.as_deref());
    let mut builder = BatchBuilder::new(0, partition, offset);
    let pushed = builder.push(offset, record.timestamp, key, value, headers);
    pushed.map_err(|_| Halt::Run("a record is too large".to_owned()))?;
    let batch = builder.finish();
    let mut output = Output::of_rows(1 + ROUTES_MAX as u32, &batch);
    let rejection = match steps.run(&batch, &mut output) {
        Ok(mut stepped) => stepped.rejections.pop().map(|it| it.reason),
        Err(CallError::Trap(trap)) => Some(trap.reason),
        Err(failure) => return Err(Halt::Run(failure.to_string())),
    };
    let made = |row: OutputRow| Sample {
        source: sample.source,
        partition,
        offset,
        record: TopicRecord {
            key: row.key,
            value: row.value,
            timestamp: row.timestamp.unwrap_or(record.timestamp),
            headers: row.headers,
        },
    };
    let passed = output.into_rows().into_iter().filter(|row| row.output == 0);
    Ok(match rejection {
        Some(reason) => Err(reason),
        None => Ok(passed.map(made).collect()),
    })
}

/// If the last stage tracks the rows of a join, makes it write them as the join gives them.
fn write_joined_rows(stages: &mut [(ProcessorName, Deployment)]) {
    let [.., (_, join), (_, last)] = stages else { return };
    let state = last.stage.as_mut().and_then(|stage| stage.state.as_mut());
    if let (Some(join), Some(state)) = (&mut join.stage, state.filter(|state| state.tracks_rows())) {
        join.after.clear();
        state.action = StateAction::Rows(RowTarget::Output);
    }
}

/// A table gives no tombstone for a row that it does not have.
fn drop_needless_tombstones(samples: &mut Vec<Sample>) {
    let mut ids = BTreeSet::new();
    samples.retain(|Sample { record, .. }| {
        let headers = record
            .headers
            .iter()
            .map(|header| (header.name.as_bytes(), header.value.as_deref()));
        let id = table::id_of(record.key.as_deref(), headers);
        if record.value.is_none() {
            return ids.remove(&id);
        }

        ids.insert(id);
        true
    });
}

/// Leaves out the dead letters of the earlier steps.
fn not_shown(
    letters: impl Iterator<Item = (String, TopicRecord)>,
    earlier: &[StepPreview],
) -> Vec<(String, TopicRecord)> {
    let mut shown: BTreeMap<&str, usize> = BTreeMap::new();
    for (reason, _) in earlier.iter().flat_map(|it| &it.rejected) {
        *shown.entry(reason.as_str()).or_default() += 1;
    }
    let mut others = Vec::new();
    for (reason, record) in letters {
        match shown.get_mut(reason.as_str()) {
            Some(count) if *count > 0 => *count -= 1,
            _ => others.push((reason, record)),
        }
    }
    others
}
