//! Runs a compiled pipeline in memory, with the tasks and the plugins of a node. Tests and previews use it.

pub mod preview;
mod tables;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use deployment::stage::{LookupTable, RowFormat, Stage, StageSteps};
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{PartitionIndex, TopicName};
use plugin::schemas::Catalog;
use plugin::{Digest, InstanceLimits, InstanceSettings, Logs, Module, Task, Transform};
use streams::emit::{Emit, window_headers};
use streams::trial::TrialError;
use streams::{DeadLetter, DeadLetterSource, Definition, PipelineTrial, Plugin};

use self::tables::Tables;
use crate::run::{self, Resources};

pub use streams::pipeline_trial::{TopicRecord, TrialSettings};

/// The modules and the lookup tables that a node would give the tasks. A clone shares them.
#[derive(Clone, Default)]
pub struct Environment {
    modules: Vec<Arc<dyn Module>>,
    logs: Arc<Logs>,
    /// The stages whose step with state has a log of its own.
    state_logs: BTreeMap<ProcessorName, Arc<Logs>>,
    schemas: Option<Arc<dyn Catalog>>,
    tables: Tables,
}

impl Environment {
    #[must_use]
    pub fn new(modules: Vec<Arc<dyn Module>>, logs: Arc<Logs>, schemas: Option<Arc<dyn Catalog>>) -> Self {
        let tables = Tables::default();
        Environment {
            modules,
            logs,
            state_logs: BTreeMap::new(),
            schemas,
            tables,
        }
    }

    /// Appends a record to the topic of a lookup. Running tasks see it at once.
    pub fn put(&self, topic: &TopicName, partition: PartitionIndex, record: &TopicRecord) {
        self.tables.put(topic, partition, record);
    }

    /// Starts the tasks of [compiled](crate::compile) stages.
    ///
    /// # Errors
    /// If a module is missing, or refuses its configuration.
    pub fn start<'a>(
        &self,
        stages: &[(ProcessorName, Deployment)],
        settings: TrialSettings,
    ) -> Result<PipelineTrial<'a>, TrialError> {
        let environment = self.clone();
        let start = move |name: &ProcessorName, deployment: &Deployment, partition: PartitionIndex| {
            environment.start_task(name, deployment, partition)
        };
        PipelineTrial::new(stages, settings, Box::new(start))
    }

    fn start_task(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        partition: PartitionIndex,
    ) -> Result<(Plugin, StageSteps), String> {
        let mut resources = self.resources(name, deployment, partition);
        let steps = match &deployment.stage {
            Some(stage) => run::steps(stage, &deployment.input, &mut resources)?,
            None => StageSteps::default(),
        };

        if let Some(logs) = self.state_logs.get(name) {
            resources.settings.logs = Arc::clone(logs);
        }
        let has_typed_keys = resources.has_typed_keys;
        let plugin = match (run::state_plugin(deployment)?, deployment.module) {
            (Some(plugin), _) => plugin,
            (None, None) => Plugin::None,
            (None, Some(digest)) => {
                let definition = Definition::of(&deployment.operation).map_err(|error| describe(&error))?;
                let started = Plugin::start(&definition, Some(self.module(digest)?), resources.settings);
                started.map_err(|error| describe(&error))?
            }
        };

        if has_typed_keys && !deployment.stage.as_ref().is_some_and(Stage::shows_typed_keys) {
            return Ok((run::with_plain_keys(plugin), steps));
        }
        Ok((plugin, steps))
    }

    fn resources(&self, name: &ProcessorName, deployment: &Deployment, partition: PartitionIndex) -> TaskResources<'_> {
        let settings = InstanceSettings {
            task: Task {
                application: "millstream".to_owned(),
                processor: name.to_string(),
                version: deployment.version.to_string(),
                partition,
                inputs: deployment.inputs().map(ToString::to_string).collect(),
                outputs: vec![deployment.output.to_string()],
                stores: Vec::new(),
                attempt: 0,
                replaying: false,
            },
            config: Arc::new(deployment.config.clone()),
            limits: InstanceLimits::of_processor(deployment.limits),
            logs: Arc::clone(&self.logs),
            measurements: Arc::default(),
            schemas: self.schemas.clone(),
        };
        TaskResources {
            environment: self,
            settings,
            has_typed_keys: stores_typed_keys(deployment),
        }
    }

    fn module(&self, digest: Digest) -> Result<&dyn Module, String> {
        match self.modules.iter().find(|it| it.info().digest == digest) {
            Some(module) => Ok(&**module),
            None => Err(format!("module {digest} is not loaded")),
        }
    }
}

/// The reason and the record of a dead letter, or of a late record.
#[must_use]
pub fn opened(mut letter: DeadLetter) -> (String, TopicRecord) {
    if let DeadLetterSource::Window(window) = letter.source {
        letter.headers.extend(window_headers(window, Emit::Final));
    }

    let record = TopicRecord {
        key: letter.key,
        value: letter.value,
        timestamp: letter.timestamp,
        headers: letter.headers,
    };
    (letter.reason, record)
}

fn stores_typed_keys(deployment: &Deployment) -> bool {
    deployment.stage.as_ref().is_some_and(|stage| stage.stores_typed_keys)
}

struct TaskResources<'a> {
    environment: &'a Environment,
    settings: InstanceSettings,
    has_typed_keys: bool,
}

impl Resources for TaskResources<'_> {
    fn transform(
        &mut self,
        _step: &str,
        module: Digest,
        config: &BTreeMap<String, String>,
        limits: InstanceLimits,
    ) -> Result<Box<dyn Transform>, String> {
        let settings = InstanceSettings {
            config: Arc::new(config.clone()),
            limits,
            ..self.settings.clone()
        };
        let started = self.environment.module(module)?.transform(settings);
        started.map_err(|error| describe(&error))
    }

    fn has_typed_keys(&self) -> bool {
        self.has_typed_keys
    }

    fn table(&mut self, topic: &TopicName, format: Option<RowFormat>) -> Result<Arc<dyn LookupTable>, String> {
        Ok(self.environment.tables.table(topic, format))
    }
}
