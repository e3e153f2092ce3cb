//! Tries plugins on given records, or on the latest ones of a topic. It binds and stores nothing.
//!
//! The instances have the checks, settings and limits of a binding. A script's module is dropped with the trial.

mod run;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{CallContext, FetchLimits, Start, Topic};
use deployment::running::DeploymentError;
use model::TopicName;
use pipeline::trial::TopicRecord;
use pipeline::trial::preview::Sample;
use plugin::logs::{LogEntry, Logs};
use plugin::script::{Script, UPLOADED_FILE};
use plugin::{Digest, InstanceSettings, Module};
use registry::{Inquirer, NodeCatalog};
use security::{Operation, Resource};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use crate::changes::{check_parameters, check_takes_validator};
use crate::coders::{Role, calls};
use crate::error::{Error, Refusal, blocking};
use crate::plugins::Plugins;
use crate::previews::{READ_TIME_MAX, latest, sample};
use run::{Instances, Run};
pub use run::{StepError, TriedPart, TriedRecord};

/// No further call begins after this time.
const RUN_TIME_MAX: Duration = Duration::from_secs(10);
const STORED_RECORDS_MAX: usize = 20;
/// Each record can be followed by the marker of its transaction.
const STORED_START: Start = Start::Last(2 * STORED_RECORDS_MAX as u64);
const LOG_LINES_MAX: usize = 200;

/// A binding to try.
pub struct BindingDraft {
    pub plugins: BTreeMap<Role, DraftPlugin>,
    pub config: BTreeMap<String, String>,
    /// Each is treated as a write. Without any, the latest stored records are read.
    pub records: Vec<TopicRecord>,
}

pub enum DraftPlugin {
    Module(Digest),
    /// The text of a JavaScript file.
    Code(String),
}

/// With errors, it has no records.
#[derive(Default)]
pub struct BindingTrial {
    pub errors: StartErrors,
    pub records: Vec<TriedRecord>,
    pub logs: Vec<LogEntry>,
}

/// Why the plugins of these roles cannot be bound.
pub type StartErrors = BTreeMap<Role, Error>;

impl Plugins {
    /// `turn` is held until the work has ended. A request that is cancelled ends it early.
    ///
    /// # Errors
    /// If the topic cannot be read, or the draft has code and the caller may not upload modules.
    pub async fn try_binding(
        self: &Arc<Self>,
        caller: &CallContext,
        topic: &TopicName,
        mut draft: BindingDraft,
        turn: OwnedMutexGuard<()>,
    ) -> Result<BindingTrial, Error> {
        if draft
            .plugins
            .values()
            .any(|plugin| matches!(plugin, DraftPlugin::Code(_)))
        {
            let allowed = self
                .client
                .authorizer()
                .check(caller, Operation::Write, Resource::Modules);
            allowed.map_err(|mut denial| {
                denial.reason += "; `code` needs the right to upload modules";
                client::Error::from(denial)
            })?;
        }

        let topic = self.client.describe_topic(caller, topic).await?;
        let written = std::mem::take(&mut draft.records);
        let mut stored = Vec::new();
        if written.is_empty() {
            let read = timeout(READ_TIME_MAX, self.latest_stored(caller, &topic)).await;
            let detail = "cannot read the topic's latest records in time; retry, or give `records`";
            stored = read.map_err(|_| Error::new(Refusal::NotReady, detail))??;
        }

        let plugins = self.clone();
        let request = Arc::new(());
        let waiting = Arc::downgrade(&request);
        let work = move || {
            let _turn = turn;
            let logs = Arc::new(Logs::new());
            let mut trial = BindingTrial::default();

            match draft.start(&plugins, &topic.name, &logs) {
                Ok(instances) => {
                    let started = Instant::now();
                    let is_overdue = || waiting.strong_count() == 0 || started.elapsed() > RUN_TIME_MAX;
                    let mut run = Run::new(instances, calls::topic_for_partitioner(&topic), &is_overdue);
                    trial
                        .records
                        .extend(written.into_iter().map(|record| run.write(record)));
                    trial.records.extend(stored.into_iter().map(|sample| run.read(sample)));
                }
                Err(errors) => trial.errors = errors,
            }

            trial.logs = logs.entries(0, LOG_LINES_MAX);
            trial
        };

        let trial = blocking(work).await;
        drop(request);
        trial
    }

    /// The latest records of all partitions, as they are stored.
    async fn latest_stored(&self, caller: &CallContext, topic: &Topic) -> Result<Vec<Sample>, Error> {
        let limits = FetchLimits::default();
        let mut samples: Vec<Sample> = Vec::new();

        for found in &topic.partitions {
            let partition = topic.name.partition(found.index);
            let mut start = STORED_START;
            let mut first_end = None;

            // Each round gets closer to the end that the first one has seen.
            loop {
                let fetched = self.client.fetch(caller, &partition, start, &limits).await?;
                let is_last = fetched.next >= *first_end.get_or_insert(fetched.end) || fetched.records.is_empty();
                start = Start::Offset(fetched.next);

                samples.extend(fetched.records.into_iter().map(|record| sample(found.index, record)));
                samples.sort_by_key(|sample| sample.partition);
                samples = latest(samples);
                if is_last {
                    break;
                }
            }
        }

        let older = samples.len().saturating_sub(STORED_RECORDS_MAX);
        Ok(samples.split_off(older))
    }
}

impl BindingDraft {
    /// Blocks, and may compile.
    fn start(self, plugins: &Plugins, topic: &TopicName, logs: &Arc<Logs>) -> Result<Instances, StartErrors> {
        let mut errors = StartErrors::new();
        let mut modules: BTreeMap<Role, Arc<dyn Module>> = BTreeMap::new();
        for (role, plugin) in &self.plugins {
            match plugin.load(plugins) {
                Ok(module) => {
                    modules.insert(*role, module);
                }
                Err(error) => {
                    errors.insert(*role, error.into());
                }
            }
        }

        if !errors.is_empty() {
            return Err(errors);
        }

        let schemas = NodeCatalog::new(&plugins.registry, topic, Inquirer::TryingOnTopic);
        let mut settings = InstanceSettings::for_topic(topic, Arc::new(self.config), schemas);
        settings.logs = Arc::clone(logs);

        let mut instances = Instances::default();
        let mut start = |role: Role, module: &dyn Module| -> Result<(), Error> {
            if role == Role::Validator {
                check_takes_validator(plugins, topic)?;
            }
            check_parameters(&settings.config, &module.info().descriptor)?;
            Ok(instances.start(role, module, settings.clone())?)
        };
        for (role, module) in modules {
            if let Err(error) = start(role, &*module) {
                errors.insert(role, error);
            }
        }

        if errors.is_empty() { Ok(instances) } else { Err(errors) }
    }
}

impl DraftPlugin {
    fn load(&self, plugins: &Plugins) -> Result<Arc<dyn Module>, DeploymentError> {
        match self {
            DraftPlugin::Module(digest) => plugins.modules.load(digest),
            DraftPlugin::Code(code) => {
                let script = Script::of_file(UPLOADED_FILE, code.as_bytes())?;
                Ok(plugins.host.load(&plugins.host.script_module(&script))?)
            }
        }
    }
}
