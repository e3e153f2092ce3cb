//! Checks a pipeline and decides what applying it does. Whatever can refuse a request is here, before the first write.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use client::CallContext;
use client::admin::NewTopic;
use client::log_bounds::{bounds, partitions_of};
use deployment::pipeline::{DeployedPipeline, Intent, PipelineName, StoredPipeline};
use deployment::pipeline_status::Delayed;
use deployment::records::{From, encode_value};
use deployment::running::{Deployed, DeploymentError};
use deployment::stage::Stage;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use pipeline::compile::Compiled;
use pipeline::file::fields::FieldUse;
use pipeline::plan::{
    Edit, StagePlan, combine, combines, compare, compare_key_bytes, describe, keep_key_comparison, keep_layouts,
};
use plugin::ModuleInfo;

use super::candidate::{Candidate, module_info};
use super::earlier_rows::EarlierRows;
use super::plugin_plan::PluginChanges;
use super::topic_plan::{Shape, Shapes};
use crate::changes::deploying::check_count;
use crate::changes::releases::{self, Unsupported};
use crate::changes::topics::{check_deletion_enabled, find_topic};
use crate::error::{Error, Refusal, blocking};
use crate::owner;
use crate::plugins::Plugins;
use crate::topic_limits;

/// The limit for a pipeline's record, and for its stages together. One batch holds a new record with the earlier stages.
const RECORDS_BYTES_MAX: usize = 500 << 10;

/// What applying a pipeline does.
#[derive(Clone, Debug)]
pub struct Plan {
    pub name: PipelineName,
    /// The version afterwards.
    pub version: u64,
    pub action: PlanAction,
    /// The caller must agree to the loss of the state.
    pub needs_replay: bool,
    pub changes: Vec<String>,
    pub loses_state: Vec<String>,
    pub create_topics: Vec<NewTopic>,
    pub internal_topics: Vec<TopicName>,
    /// All stages afterwards, upstream first.
    pub stages: Vec<StagePlan>,
    pub warnings: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlanAction {
    Create,
    Update,
    Replay,
    None,
}

/// A plan with the records that it writes.
pub(super) struct Change {
    pub(super) plan: Plan,
    pub(super) record: StoredPipeline,
    /// Upstream first. An update has only those that differ.
    pub(super) stages: Vec<(ProcessorName, Deployment)>,
    /// What a replay deletes before it starts a table over.
    pub(super) earlier_rows: Option<EarlierRows>,
}

/// What the topics of a pipeline hold before it starts over.
#[derive(Default)]
struct StoredRecords<'a> {
    /// Whether `to` has records.
    has_output: bool,
    /// The topics of `from` and of joins whose first records are deleted.
    shortened_inputs: Vec<&'a TopicName>,
}

/// Plans one pipeline after another, each as if the earlier ones were applied.
pub(super) struct Planner<'a> {
    pub(super) plugins: &'a Arc<Plugins>,
    pub(super) caller: &'a CallContext,
    pub(super) processors: Vec<Deployed>,
    pub(super) planned_topics: BTreeMap<TopicName, Shape>,
    /// Of the internal topics.
    pub(super) planned_owners: BTreeMap<TopicName, PipelineName>,
    /// They count as uploaded.
    pub(super) new_modules: Vec<ModuleInfo>,
    /// By subject: the id and the schema that count as its latest.
    pub(super) planned_schemas: BTreeMap<String, (i32, Arc<schemas::Schema>)>,
    /// By topic: the fields that the pipelines of the file give each record.
    pub(super) planned_fields: BTreeMap<TopicName, Vec<FieldUse>>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(plugins: &'a Arc<Plugins>, caller: &'a CallContext) -> Self {
        Planner {
            plugins,
            caller,
            processors: plugins.processors(),
            planned_topics: BTreeMap::new(),
            planned_owners: BTreeMap::new(),
            new_modules: Vec::new(),
            planned_schemas: BTreeMap::new(),
            planned_fields: BTreeMap::new(),
        }
    }

    /// What applying the pipeline would do.
    pub(super) async fn preview(&mut self, candidate: Candidate) -> Result<Plan, Error> {
        let change = self.plan(candidate, false).await?;
        if let Some(rows) = &change.earlier_rows {
            rows.check(self.plugins).await?;
        }
        Ok(change.plan)
    }

    /// With `is_replay`, the pipeline starts over even if it could keep its state. [`EarlierRows::check`] is left to the caller,
    /// because it can take too long for a turn.
    pub(super) async fn plan(&mut self, mut candidate: Candidate, is_replay: bool) -> Result<Change, Error> {
        let plugins: &'a Plugins = self.plugins;
        let mut adoption = owner::Adoption::new(&plugins.client, self.caller);
        for (name, stage) in &mut candidate.compiled.stages {
            adoption.add(name, stage).await;
        }
        adoption.finish()?;
        self.pin_schema(&mut candidate, is_replay).await?;
        if !is_replay {
            self.check_fields(&mut candidate).await?;
            self.check_keys(&candidate).await?;
        }
        self.check_cluster(&candidate)?;
        let current = plugins.pipeline(&candidate.name);
        let of_plugins = self.plan_topic_plugins(&mut candidate, current.as_ref(), is_replay);
        let shapes = self.check_topics(&candidate, current.as_ref()).await?;
        let mut change = Change::decide(&candidate, current.as_ref(), &shapes, of_plugins, is_replay);
        let starts_over = matches!(change.plan.action, PlanAction::Create | PlanAction::Replay);
        if starts_over && plugins.placement.layout().outdated_nodes().is_empty() {
            combine(&[], &mut change.stages);
        } else if starts_over {
            compare_key_bytes(&mut change.stages);
        }
        change.plan.stages = change.stages_afterwards(&candidate, current.as_ref());
        if change.plan.action == PlanAction::Replay {
            check_deletion_enabled(plugins).await?;
            change.earlier_rows = current
                .as_ref()
                .and_then(|current| EarlierRows::of(&candidate, current));

            // A refusal lists only the losses.
            let plan = &mut change.plan;
            let notes = if plan.needs_replay {
                &mut plan.loses_state
            } else {
                &mut plan.warnings
            };
            notes.extend(current.as_ref().and_then(|current| self.discarded_by_replay(current)));
        }
        for (_, stage) in &change.stages {
            releases::check_deployment(plugins, stage).await?;
        }
        if !change.stages.is_empty() {
            self.check_stages(&candidate).await?;
        }
        let stored = self.stored_records(&candidate, change.plan.action).await?;
        // An unfinished replay has passed this check, and may have deleted rows since.
        if change.earlier_rows.is_some() && current.is_some_and(|current| current.record.unfinished.is_none()) {
            stored.check_rows_come_back(&candidate)?;
        }
        for topic in &mut change.plan.create_topics {
            if !shapes.has(&topic.name) {
                let checked = topic_limits::fit(&plugins.client, &plugins.context, topic).await?;
                self.plan_topic(topic, checked);
            }
        }
        for topic in &candidate.record.topics {
            self.planned_owners.insert(topic.clone(), candidate.name.clone());
        }
        let warnings = self.warnings(&candidate, change.plan.action, &stored);
        change.plan.warnings.extend(warnings);
        Ok(change)
    }

    /// Unlike other state, the records in a `delay` are results that nobody has had yet.
    fn discarded_by_replay(&self, current: &DeployedPipeline) -> Option<String> {
        let (deployed, step) = current.stages.iter().find_map(|deployed| {
            let stage = deployed.deployment.stage.as_ref().filter(|stage| stage.delays())?;
            Some((deployed, &stage.state.as_ref()?.name))
        })?;

        let count = Delayed::of(&self.plugins.deployments.tasks(deployed)).records;
        Some(format!(
            "the replay discards the records that wait in step {step}, {count} at present; it schedules only those again that it \
             reads from the input, and repeats those that have already left"
        ))
    }

    fn check_cluster(&self, candidate: &Candidate) -> Result<(), Error> {
        let name = &candidate.name;
        if let Err(reason) = self.plugins.placement.layout().check_releases() {
            let detail = format!("pipeline {name} cannot run beside a broker of an earlier release: {reason}");
            return Err(Error::new(Refusal::OutdatedBrokers, detail));
        }
        if !candidate.record.more_inputs.is_empty() {
            let part = "pipelines with several topics in `from`".to_owned();
            releases::refuse_if_outdated(self.plugins, Unsupported::PipelinePart(part))?;
        }
        if !candidate.scripts.new.is_empty() {
            releases::refuse_if_outdated(self.plugins, Unsupported::Script)?;
        }
        let is_foreign = |it: &&Deployed| {
            PipelineName::before_dot(it.name.as_str()).as_ref() == Some(name) && it.deployment.stage.is_none()
        };
        if let Some(foreign) = self.processors.iter().find(is_foreign) {
            let detail = format!(
                "processor {} already exists, and pipeline {name} needs all names that begin with `{name}.`; rename the pipeline",
                foreign.name
            );
            return Err(Error::new(Refusal::NameInUse, detail));
        }
        let stages = candidate.compiled.stages.iter();
        let stages_bytes: usize = stages.map(|(_, stage)| encode_value(stage).len()).sum();
        let size_bytes = stages_bytes.max(encode_value(&candidate.record).len());
        if size_bytes > RECORDS_BYTES_MAX {
            let reason =
                format!("pipeline {name} takes {size_bytes} bytes to store, and the limit is {RECORDS_BYTES_MAX}");
            return Err(Error::field("steps", reason));
        }
        Ok(())
    }

    /// Applies the rules for processors. The stages then count as deployed.
    async fn check_stages(&mut self, candidate: &Candidate) -> Result<(), Error> {
        let is_own = |it: &Deployed| it.deployment.pipeline() == Some(candidate.name.as_str());
        let (earlier, mut all): (Vec<Deployed>, Vec<Deployed>) = self.processors.iter().cloned().partition(is_own);
        for (name, stage) in &candidate.compiled.stages {
            all.push(Deployed {
                name: name.clone(),
                deployment: Arc::new(stage.clone()),
                since: client::clock::now(),
            });
        }
        check_count(all.len())?;
        for (name, stage) in &candidate.compiled.stages {
            // The check takes a stage that it finds among the processors for unchanged, and lets its loop go on.
            let keeps_topics = earlier.iter().any(|it| {
                it.name == *name
                    && it.deployment.input == stage.input
                    && it.deployment.written_topics().eq(stage.written_topics())
            });
            let mut others = all.clone();
            others.retain(|it| keeps_topics || it.name != *name);
            let module = stage.module.and_then(|digest| {
                module_info(self.plugins, digest, &self.new_modules).or_else(|| candidate.scripts.new_info(digest))
            });
            let (plugins, name, stage) = (Arc::clone(self.plugins), name.clone(), stage.clone());
            let scripts = candidate.scripts.clone();
            let checked =
                blocking(move || plugins.check_stage(&name, &stage, module.as_ref(), &scripts, &others)).await?;
            checked.map_err(|error| in_terms_of_file(error, &candidate.name))?;
        }
        self.processors = all;
        Ok(())
    }

    /// Asks only for what a plan with this action needs.
    async fn stored_records<'c>(
        &self,
        candidate: &'c Candidate,
        action: PlanAction,
    ) -> Result<StoredRecords<'c>, Error> {
        let mut stored = StoredRecords::default();
        if action == PlanAction::Replay || (action == PlanAction::Create && candidate.writes_table()) {
            let offsets = self.offsets(&candidate.record.to).await?;
            stored.has_output = offsets.iter().any(|range| !range.is_empty());
        }
        if action != PlanAction::Replay {
            return Ok(stored);
        }

        let Compiled { inputs, stages, .. } = &candidate.compiled;
        for topic in inputs {
            let is_replayed = stages.iter().any(|(_, stage)| stage.input == *topic);
            if is_replayed && self.offsets(topic).await?.iter().any(|offsets| offsets.start > 0) {
                stored.shortened_inputs.push(topic);
            }
        }
        Ok(stored)
    }

    fn warnings(&self, candidate: &Candidate, action: PlanAction, stored: &StoredRecords<'_>) -> Vec<String> {
        let mut warnings = Vec::from_iter(self.bypassed_serde(candidate));
        let to = &candidate.record.to;
        let is_table = candidate.writes_table();
        if action == PlanAction::Create && is_table && stored.has_output {
            warnings.push(format!(
                "topic {to} already has records, and the table deletes only rows that it has written itself; set `to` to a new topic"
            ));
        }
        if action != PlanAction::Replay {
            return warnings;
        }

        if stored.has_output && is_table {
            warnings.push(format!(
                "the replay first deletes the earlier rows of the pipeline in {to}, so each is missing until it is computed again"
            ));
        }
        let Candidate { record, compiled, .. } = candidate;
        if compiled
            .stages
            .first()
            .is_some_and(|(_, stage)| stage.from == From::Latest)
        {
            let skipped = |from| format!("with `start: latest`, the replay skips all records that {from} has now");
            warnings.extend(record.inputs().map(skipped));
            return warnings;
        }
        for input in &stored.shortened_inputs {
            warnings.push(format!(
                "the first records of {input} are deleted, so the results of the replay lack them"
            ));
        }
        if stored.has_output && !is_table {
            warnings.push(format!(
                "the replay adds its results to those in {to}; set `to` to a new topic to keep them apart"
            ));
        }
        warnings.extend(self.sinks_behind(&compiled.outputs).map(|name| {
            format!("sink {name} delivers the results of the replay too; to avoid that, delete it, and apply it later with `start: latest`")
        }));
        for Deployed { name, deployment, .. } in self.processors.iter().filter(|other| !other.deployment.is_sink()) {
            if is_table && deployment.stage.as_ref().is_some_and(Stage::begins_table_before_state) {
                continue;
            }
            let read = deployment.inputs().filter(|input| compiled.outputs.contains(input));
            warnings
                .extend(read.map(|input| format!("processor {name} reads {input} and gets the results of both runs")));
        }
        warnings
    }

    /// The offsets in each partition. None if the topic is missing, or if a leader does not answer.
    async fn offsets(&self, topic: &TopicName) -> Result<Vec<Range<i64>>, Error> {
        let (plugins, found) = (self.plugins, find_topic(self.plugins, topic).await?);
        let partitions = found.as_ref().map(partitions_of).unwrap_or_default();
        let found = bounds(&plugins.client, &plugins.context, &partitions).await;
        Ok(found.unwrap_or_default().into_values().collect())
    }
}

impl StoredRecords<'_> {
    /// The output may be the only place that still has the results of deleted records.
    fn check_rows_come_back(&self, candidate: &Candidate) -> Result<(), Error> {
        let Some(input) = self.shortened_inputs.last().filter(|_| self.has_output) else {
            return Ok(());
        };

        let name = &candidate.name;
        let to = &candidate.record.to;
        let detail = format!(
            "the first records of {input} are deleted, so the replay of pipeline {name} would delete rows in {to} that it cannot \
             compute again; set `to` to a new topic, or pause the pipeline and delete topic {to} first"
        );
        Err(Error::new(Refusal::OutputInUse, detail))
    }
}

impl Change {
    fn decide(
        candidate: &Candidate,
        current: Option<&DeployedPipeline>,
        shapes: &Shapes,
        of_plugins: PluginChanges,
        is_replay: bool,
    ) -> Self {
        let mut change = Change {
            plan: Plan {
                name: candidate.name.clone(),
                version: 1,
                action: PlanAction::Create,
                needs_replay: false,
                changes: Vec::new(),
                loses_state: Vec::new(),
                create_topics: Vec::new(),
                internal_topics: candidate.record.topics.clone(),
                stages: Vec::new(),
                warnings: candidate.warnings.clone(),
            },
            record: candidate.record.clone(),
            stages: candidate.compiled.stages.clone(),
            earlier_rows: None,
        };
        if let Some(current) = current {
            change.succeed(current, shapes, of_plugins.loses_state, is_replay);
            change.plan.changes.extend(of_plugins.changes);
        }
        change.plan.warnings.extend(shapes.compaction_warnings(candidate));
        let starts_over = matches!(change.plan.action, PlanAction::Create | PlanAction::Replay);
        if starts_over {
            change.plan.warnings.extend(shapes.retention_warnings(candidate));
            change
                .plan
                .warnings
                .extend(shapes.warnings_of_delayed_records(candidate));
            change.plan.warnings.extend(shapes.warnings_of_expiring_rows(candidate));
        }
        change.plan.create_topics = shapes.topics_to_create(candidate, starts_over);
        if change.plan.action == PlanAction::None && !change.plan.create_topics.is_empty() {
            change.plan.action = PlanAction::Update;
        }
        change.set_version(change.plan.version);
        for (_, stage) in &mut change.stages {
            stage.paused = change.record.paused;
            if starts_over {
                stage.first_partitions = shapes.tasks_of(candidate, stage);
            }
        }
        change
    }

    /// Turns the creation of a pipeline into a change of `current`. `losses` are reasons for a replay that its stages do not show.
    fn succeed(&mut self, current: &DeployedPipeline, shapes: &Shapes, losses: Vec<String>, is_replay: bool) {
        let stored = &current.record;
        if matches!(stored.unfinished, Some(Intent::Create | Intent::Delete)) {
            self.plan
                .changes
                .push("an unfinished change is cleared away first".to_owned());
            return;
        }
        (self.plan.action, self.plan.version) = (PlanAction::Replay, stored.version.saturating_add(1));
        self.record.paused = stored.paused && !is_replay;
        if stored.unfinished.is_some() {
            self.plan.changes.push("an unfinished replay starts over".to_owned());
            return;
        }
        if is_replay {
            let states = self
                .stages
                .iter()
                .filter_map(|(_, it)| it.stage.as_ref()?.state.as_ref());
            self.plan.loses_state = states
                .map(|it| format!("step {} starts without state", it.name))
                .collect();
            return;
        }
        let earlier = current
            .stages
            .iter()
            .map(|it| (it.name.clone(), Deployment::clone(&it.deployment)));
        let earlier: Vec<(ProcessorName, Deployment)> = earlier.collect();
        match compare(&earlier, &self.stages) {
            Edit::NeedsReplay(reasons) => self.plan.loses_state = reasons,
            _ if stored.topics != self.record.topics => {
                self.plan.loses_state = vec!["the steps are divided among other processors".to_owned()];
            }
            Edit::KeepsState(changes) => self.plan.changes = changes,
            Edit::None => {}
        }
        for topic in &stored.topics {
            if self.record.topics.contains(topic) && !shapes.has(topic) && !self.keeps_dead_letters_in(topic) {
                self.plan.loses_state.push(format!("topic {topic} was deleted"));
            }
        }
        for (name, stage) in &earlier {
            let topic = name.changelog_topic();
            if shapes.id(&topic).is_some_and(|id| !stage.has_changelog(id)) {
                self.plan
                    .loses_state
                    .push(format!("topic {topic} was deleted and created again"));
            }
        }
        self.plan.loses_state.extend(losses);
        self.plan.needs_replay = !self.plan.loses_state.is_empty();
        if !self.plan.needs_replay {
            self.keep_state(stored, &earlier);
        }
    }

    /// Leaves out the stages that stay as they are, so that their tasks go on.
    fn keep_state(&mut self, stored: &StoredPipeline, earlier: &[(ProcessorName, Deployment)]) {
        self.plan.action = PlanAction::Update;
        let user_of = |stage: &Deployment| owner::of(stage).principal;
        let next = self.stages.first().map(|(_, it)| user_of(it));
        let former = earlier
            .iter()
            .map(|(_, it)| user_of(it))
            .find(|it| Some(it) != next.as_ref());
        if let Some((next, former)) = next.zip(former) {
            self.plan.changes.push(format!("it runs as {next} instead of {former}"));
        }

        self.record.former_lookups = self.former_lookups(stored, earlier);
        self.record.inherited_orders.clone_from(&stored.inherited_orders);
        keep_layouts(earlier, &mut self.stages);
        keep_key_comparison(earlier, &mut self.stages);
        // A node of release 0.3.0 could go on with an earlier version, so only a pipeline that starts over begins to combine.
        if combines(earlier) {
            combine(earlier, &mut self.stages);
        }
        self.stages.retain_mut(|(name, stage)| {
            let Some((_, known)) = earlier.iter().find(|(known, _)| *known == *name) else {
                return true;
            };
            stage.first_partitions = known.first_partitions;
            stage.first_offsets.clone_from(&known.first_offsets);
            stage.changelog_id.clone_from(&known.changelog_id);
            let alike = Deployment {
                version: known.version,
                paused: known.paused,
                owner: known.owner.clone(),
                ..stage.clone()
            };
            // The same user at another address is no reason to restart a task.
            alike != *known || user_of(stage) != user_of(known)
        });
        if !self.stages.is_empty() {
            if self.plan.changes.is_empty() && self.record.script_lines != stored.script_lines {
                self.plan.changes.push("a script moves to another line".to_owned());
            }
            return;
        }
        self.plan.version = stored.version;
        // The rest of the record follows from these. Its line numbers differ if the pipeline is planned as part of a file.
        let StoredPipeline {
            text, is_json, modules, ..
        } = &self.record;
        if (text, is_json, modules) == (&stored.text, &stored.is_json, &stored.modules) {
            self.plan.action = PlanAction::None;
        } else {
            self.plan.changes = vec!["only the text changes, and no task restarts".to_owned()];
        }
    }

    fn stages_afterwards(&self, candidate: &Candidate, current: Option<&DeployedPipeline>) -> Vec<StagePlan> {
        let changed = self.stages.iter().map(|(name, stage)| (name, stage));
        let running = current.iter().flat_map(|current| &current.stages);
        let latest = changed.chain(running.map(|stage| (&stage.name, &*stage.deployment)));

        let names = candidate.compiled.stages.iter().map(|(name, _)| name);
        let stages = names.filter_map(|name| latest.clone().find(|(other, _)| *other == name));
        describe(&Vec::from_iter(stages))
    }

    /// A lookup that moves to a later stage counts too, because the stages in between keep their state.
    fn former_lookups(&self, stored: &StoredPipeline, earlier: &[(ProcessorName, Deployment)]) -> Vec<TopicName> {
        let mut topics = BTreeSet::from_iter(&stored.former_lookups);
        for (name, stage) in earlier {
            let successor = self.stages.iter().filter(|(next, _)| next == name);
            let kept = BTreeSet::from_iter(successor.flat_map(|(_, next)| next.lookup_topics()));
            topics.extend(stage.lookup_topics().filter(|topic| !kept.contains(topic)));
        }
        topics.into_iter().cloned().collect()
    }

    pub(super) fn set_version(&mut self, version: u64) {
        self.plan.version = version;
        self.record.version = version;
        for (_, stage) in &mut self.stages {
            stage.version = version;
        }
    }

    /// Dead letters outlast a replay, as those of a processor do.
    pub(super) fn keeps_dead_letters_in(&self, topic: &TopicName) -> bool {
        self.stages.iter().any(|(name, _)| name.dead_letter_topic() == *topic)
    }

    /// Which records of a user's topic a new stage gets. A repartition topic is new, and holds those from the pipeline's start.
    pub(super) fn start_of(&self, deployment: &Deployment) -> From {
        let is_repartitioned = deployment.stage.as_ref().is_some_and(Stage::is_repartitioned);
        match self.stages.first() {
            Some((_, first)) if is_repartitioned => first.from,
            _ => deployment.from,
        }
    }
}

/// The rules for processors name the fields of a deployment, and an option that a file lacks.
fn in_terms_of_file(error: DeploymentError, pipeline: &PipelineName) -> Error {
    let DeploymentError::Field { field, reason } = error else {
        return error.into();
    };
    let field = match field {
        "input" => "from",
        "output" => "to",
        "extra_outputs" => "route",
        other => other,
    };
    let reason = reason.split("; if a module ends the loop").next().unwrap_or_default();
    Error::field(field, format!("in pipeline {pipeline}, {reason}"))
}
