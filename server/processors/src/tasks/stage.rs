//! What a run does for the stage of a pipeline: it starts the steps, looks up the ends that silence depends on, trims the repartition
//! topic that it reads, and waits while the one that it writes is full.
//!
//! A writer waits only while the readers name another source as the one that they wait for. Readers go on meanwhile, and name it as soon
//! as it is the furthest behind. So some task always runs, however old a report is.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use deployment::pipeline::{DeployedPipeline, PipelineName};
use deployment::running::{DeploymentError, TaskStatus};
use deployment::shortcuts::Shortcuts;
use deployment::stage::{LookupTable, Order, RowFormat, Source, StageSteps, Writer};
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{Monotonic, Offset, Timestamp, TopicName};
use pipeline::run::{Resources, with_plain_keys};
use plugin::logs::Level;
use plugin::schemas::Decoder;
use plugin::{Digest, InstanceLimits, InstanceSettings, Module, ModuleError, Transform};
use streams::{Definition, Plugin, ResultRow, Task};
use tokio::time::timeout;

use super::ends::high_watermarks;
use super::lookups::FillerWatch;
use super::run::Job;
use super::tables::Table;
use crate::modules::Modules;
use crate::schema_use::{MissedSchemas, ReaderSchema, TopicSchemas};

const TRIM_INTERVAL: Duration = Duration::from_secs(5);
/// The task has records to process. The next attempt deletes these too.
const TRIM_WAIT_MAX: Duration = Duration::from_secs(2);
/// A writer that is ahead waits while the unprocessed records of its repartition topic have about this size.
const BACKLOG_BYTES_MAX: u64 = 256 << 20;
/// How often a writer finds out whether it must wait.
pub(super) const HOLD_INTERVAL: Duration = Duration::from_millis(500);
/// The size of a record in a log, apart from its key and value.
const RECORD_OVERHEAD_BYTES: u64 = 40;
/// The results of each delivery from which the mean size of a record is taken.
const SAMPLED_RESULTS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct StageRun {
    pub(super) tables: Vec<Arc<Table>>,
    pub(super) fillers: FillerWatch,
    /// See [`deployment::typed_keys`].
    pub(super) has_typed_keys: bool,
    /// `None` until the pipeline's text has been read.
    pub(super) key_uses: Option<Vec<pipeline::file::fields::KeyUse>>,
    pub(super) checks_keys_at: Monotonic,
    pub(super) reader_schemas: Vec<ReaderSchema>,
    pub(super) missed_schemas: Arc<MissedSchemas>,
    /// See [`pipeline::run::decodes_keys`].
    pub(super) decodes_keys: bool,
    /// See [`TopicSchemas::learn_keys`].
    pub(super) asks_for_keys_at: Monotonic,
    /// The position of the last commit. The status may show a later one.
    pub(super) committed: Offset,
    /// The input has no records below this offset.
    trimmed: Offset,
    trims_at: Monotonic,
    has_warned_of_trimming: bool,
    is_held: bool,
    judges_at: Monotonic,
    /// The generation of the deployments that the next two fields are from. `None` after a restore.
    pub(super) generation: Option<u64>,
    /// The stage that reads the repartition topic which this one writes.
    reader: Option<ProcessorName>,
    /// Whether the readers of the output merge their writers by time.
    is_merged_by_time: bool,
    /// The time that the task had passed on before its last step, if it had a backlog.
    paced_time: Option<Timestamp>,
    /// The number and the size of sampled results.
    sampled: (u64, u64),
}

impl StageRun {
    pub(super) fn sample(&mut self, results: &[ResultRow]) {
        for result in results.iter().take(SAMPLED_RESULTS_MAX).filter(|it| it.output == 0) {
            let parts = [&result.key, &result.value].into_iter().flatten();
            self.sampled.0 += 1;
            self.sampled.1 += parts.map(|part| part.len() as u64).sum::<u64>();
        }
    }
}

/// The writers of the deployment's input. Empty unless that is a repartition topic.
pub(super) fn writers(deployment: &Deployment) -> &[Writer] {
    match deployment.stage.as_ref().map(|stage| &stage.source) {
        Some(Source::Repartition { writers, .. }) => writers,
        _ => &[],
    }
}

/// Starts the plugin of any processor, and the steps if it is a stage. It may compile modules.
pub(super) fn start_plugins(
    deployment: &Deployment,
    definition: &Definition,
    modules: &Modules,
    tables: &[Arc<Table>],
    schemas: BTreeMap<TopicName, TopicSchemas>,
    has_typed_keys: bool,
    settings: InstanceSettings,
) -> Result<(Plugin, StageSteps), DeploymentError> {
    let module = deployment.module.map(|digest| modules.load(&digest)).transpose()?;
    let Some(stage) = &deployment.stage else {
        let plugin = Plugin::start(definition, module.as_deref(), settings)?;
        return Ok((plugin, StageSteps::default()));
    };
    let mut resources = TaskResources {
        modules: BTreeMap::new(),
        tables,
        schemas,
        has_typed_keys,
        settings: &settings,
        is_unavailable: false,
    };
    for digest in stage.modules() {
        resources.modules.insert(digest, modules.load(&digest)?);
    }
    let steps = pipeline::run::steps(stage, &deployment.input, &mut resources);
    let steps = steps.map_err(if resources.is_unavailable {
        ModuleError::Unavailable
    } else {
        ModuleError::Start
    })?;
    let plugin = match pipeline::run::state_plugin(deployment).map_err(ModuleError::Start)? {
        Some(plugin) => plugin,
        None if stage.state.is_none() => Plugin::None,
        None => Plugin::start(definition, module.as_deref(), settings.clone())?,
    };

    if has_typed_keys && !stage.shows_typed_keys() {
        return Ok((with_plain_keys(plugin), steps));
    }
    Ok((plugin, steps))
}

struct TaskResources<'a> {
    modules: BTreeMap<Digest, Arc<dyn Module>>,
    tables: &'a [Arc<Table>],
    schemas: BTreeMap<TopicName, TopicSchemas>,
    has_typed_keys: bool,
    settings: &'a InstanceSettings,
    /// A module has failed to start for a reason that may pass.
    is_unavailable: bool,
}

impl Resources for TaskResources<'_> {
    fn transform(
        &mut self,
        _step: &str,
        module: Digest,
        config: &BTreeMap<String, String>,
        limits: InstanceLimits,
    ) -> Result<Box<dyn Transform>, String> {
        let loaded = self.modules.get(&module);
        let loaded = loaded.ok_or_else(|| format!("module {module} is not loaded"))?;
        let settings = InstanceSettings {
            config: Arc::new(config.clone()),
            limits,
            ..self.settings.clone()
        };
        loaded.transform(settings).map_err(|error| match error {
            ModuleError::Unavailable(reason) => {
                self.is_unavailable = true;
                reason
            }
            other => describe(&other),
        })
    }

    fn table(&mut self, topic: &TopicName, format: Option<RowFormat>) -> Result<Arc<dyn LookupTable>, String> {
        let table = self
            .tables
            .iter()
            .find(|table| table.topic == *topic && table.format == format);
        let table: Arc<Table> = table
            .ok_or_else(|| format!("the table of topic {topic} is not loaded"))?
            .clone();
        Ok(table)
    }

    fn clock(&self) -> Option<fn() -> Timestamp> {
        Some(client::clock::now)
    }

    fn has_typed_keys(&self) -> bool {
        self.has_typed_keys
    }

    fn decoder(&self, topic: &TopicName) -> Option<Arc<dyn Decoder>> {
        Some(Arc::new(self.schemas.get(topic)?.clone()))
    }
}

impl Job {
    pub(super) fn pipeline(&self) -> Option<DeployedPipeline> {
        let name = PipelineName::new(&self.deployment.stage.as_ref()?.pipeline).ok()?;
        self.parts.deployments.pipeline(&name)
    }

    /// Looks at the stages beside this one again if any deployment has changed.
    pub(super) fn follow_stages(&mut self, task: &mut Task) {
        let generation = Some(*self.parts.deployments.generations().borrow());
        if self.deployment.stage.is_none() || std::mem::replace(&mut self.stage.generation, generation) == generation {
            return;
        }

        let mut stages = self.parts.deployments.processors();
        stages.retain(|other| other.deployed.deployment.pipeline() == self.deployment.pipeline());
        let deployments = Vec::from_iter(stages.iter().map(|other| &*other.deployed.deployment));
        task.set_shortcuts(Shortcuts::of(&self.deployment, &deployments));

        let reader = stages
            .iter()
            .map(|other| &other.deployed)
            .find(|other| self.deployment.writes_to_stage(&other.deployment));
        let source = reader.and_then(|reader| Some(&reader.deployment.stage.as_ref()?.source));
        self.stage.is_merged_by_time =
            matches!(source, Some(Source::Repartition { order, .. }) if *order != Order::Arrival);
        self.stage.reader = reader.map(|reader| reader.name.clone());
    }

    pub(super) fn set_writer_partitions(&self, task: &mut Task) {
        for Writer { input, .. } in writers(&self.deployment) {
            let count = self.parts.placement.layout().topic(input.as_str());
            let count = count.map_or(0, |topic| u32::try_from(topic.partitions).unwrap_or(0));
            task.set_writer_partitions(input, count);
        }
    }

    /// Returns whether the task has wanted any.
    pub(super) async fn look_up_ends(&self, task: &mut Task) -> bool {
        let topics = task.wanted_ends();
        if topics.is_empty() {
            return false;
        }
        let ends = high_watermarks(&self.parts.client, &*self.parts.placement, topics).await;
        task.note_ends(&ends);
        true
    }

    pub(super) fn owes_trimming(&self) -> bool {
        !writers(&self.deployment).is_empty() && self.stage.committed > self.stage.trimmed
    }

    /// Deletes the records of a repartition topic that no restore needs. Only the run does that, so it never outlives a replay.
    pub(super) async fn trim_input(&mut self) {
        if !self.owes_trimming() || client::clock::monotonic() < self.stage.trims_at {
            return;
        }
        let position = self.stage.committed;
        let parts = &self.parts;
        let input = &self.inputs.partitions[0];
        let topic = parts.placement.layout().topic(input.topic.as_str());
        if topic.is_none_or(|topic| topic.id != self.ids.input) {
            return;
        }
        let deleting = parts.client.delete_records(&parts.context, input, Some(position));
        let deleted = timeout(TRIM_WAIT_MAX, deleting).await;
        match deleted {
            Ok(Ok(_)) => self.stage.trimmed = position,
            Ok(Err(error)) if !self.stage.has_warned_of_trimming => {
                self.stage.has_warned_of_trimming = true;
                let message = format!("cannot delete the processed records of {input}: {}", describe(&error));
                self.log(Level::Warn, message, Vec::new());
            }
            Ok(Err(_)) | Err(_) => {}
        }
        self.stage.trims_at = client::clock::monotonic().plus(TRIM_INTERVAL);
    }

    /// Whether the task must wait for the other writers of its repartition topic. While the pipeline closes its windows, they wait for it.
    pub(super) fn is_ahead(&mut self, task: &Task) -> bool {
        let Some(writer) = self.deployment.stage.as_ref().and_then(|stage| stage.writes_as) else {
            return false;
        };
        let now = client::clock::monotonic();
        if now >= self.stage.judges_at {
            let deployments = &self.parts.deployments;
            let reader = self.stage.reader.as_ref().and_then(|name| deployments.processor(name));
            let readers = reader
                .map(|reader| deployments.tasks(&reader.deployed))
                .unwrap_or_default();
            let (count, size_bytes) = self.stage.sampled;
            let record_bytes = RECORD_OVERHEAD_BYTES + size_bytes.checked_div(count).unwrap_or(0);
            self.stage.is_held =
                !task.is_closing() && is_held(&readers, (writer, self.partition().get()), record_bytes);
            self.stage.judges_at = now.plus(HOLD_INTERVAL);
            self.entry.set_held(self.stage.is_held);
        }
        self.stage.is_held
    }

    /// Lets the other writers on this node catch up to where the task was before its last step. It has a backlog if more than
    /// `step_rows` records wait.
    pub(super) async fn keep_pace(&mut self, time: Option<Timestamp>, position: Offset, step_rows: usize) {
        let Some(writer) = self.deployment.stage.as_ref().and_then(|stage| stage.writes_as) else {
            return;
        };
        let has_backlog = self.entry.ends()[0].is_some_and(|end| end.since(position) > step_rows as i64);
        let time = time.filter(|_| has_backlog && self.stage.is_merged_by_time);
        let before = std::mem::replace(&mut self.stage.paced_time, time);
        if time == before {
            return;
        }
        let (pace, topic) = (&self.parts.pace, &self.deployment.output);
        pace.note(&(topic.clone(), writer, self.partition()), time);
        if let Some(before) = time.and(before) {
            pace.wait_for(topic, before).await;
        }
    }
}

/// `source` is the index of the writer and its partition.
fn is_held(readers: &[TaskStatus], source: (u8, i32), record_bytes: u64) -> bool {
    let lag = |task: &TaskStatus| u64::try_from(task.end_offset?.since(task.position?)).ok();
    let records = readers.iter().filter_map(lag).fold(0, u64::saturating_add);
    let laggards = readers.iter().filter_map(|task| task.stage.as_ref()?.waits_for);
    let laggards = Vec::from_iter(laggards.map(|it| (it.writer, it.partition)));
    records.saturating_mul(record_bytes) > BACKLOG_BYTES_MAX && !laggards.is_empty() && !laggards.contains(&source)
}

#[cfg(test)]
mod tests {
    use deployment::running::TaskPhase;
    use deployment::stage::{Laggard, StageProgress};
    use model::{BrokerId, PartitionIndex};

    use super::*;

    fn reader(lag: i64, waits_for: Option<(u8, i32)>) -> TaskStatus {
        let laggard = |(writer, partition)| Laggard {
            writer,
            partition,
            time_ms: None,
        };
        TaskStatus {
            position: Some(Offset::new(7)),
            end_offset: Some(Offset::new(7 + lag)),
            stage: Some(StageProgress {
                waits_for: waits_for.map(laggard),
                ..StageProgress::default()
            }),
            ..TaskStatus::new(PartitionIndex::new(0), BrokerId::new(1), TaskPhase::Running)
        }
    }

    #[test]
    fn a_writer_waits_only_at_a_full_topic_whose_readers_all_wait_for_others() {
        let held = |readers: &[TaskStatus]| [(0, 0), (0, 1), (1, 0)].map(|source| is_held(readers, source, 1 << 20));
        let (left, right) = (Some((0, 0)), Some((1, 0)));
        assert_eq!(held(&[reader(128, left), reader(128, left)]), [false; 3]);
        assert_eq!(held(&[reader(128, left), reader(129, left)]), [false, true, true]);
        assert_eq!(held(&[reader(300, left), reader(0, right)]), [false, true, false]);
        assert_eq!(held(&[reader(300, None)]), [false; 3]);
    }
}
