//! A pool of plugin instances for one topic and role, reused across requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use model::{PartitionIndex, TopicName};
use plugin::descriptor::Task;
use plugin::measurements::{Measurement, SeriesName};
use plugin::running::DeploymentError;
use plugin::{
    Digest, InstanceLimits, InstanceSettings, Logs, Measurements, Module, ModuleError, Partitioner, RunningPlugins,
    Serde,
};
use tokio::sync::Semaphore;

/// Maximum instances per topic and role. Further requests wait.
const INSTANCES_MAX: usize = 4;

/// The module and configuration of a pool's instances.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Binding {
    pub(super) digest: Digest,
    pub(super) config: Arc<BTreeMap<String, String>>,
}

/// A plugin kind that a module can instantiate.
pub(super) trait Instance: Send + 'static {
    fn make(module: &dyn Module, settings: InstanceSettings) -> Result<Box<Self>, ModuleError>;
}

impl Instance for dyn Serde {
    fn make(module: &dyn Module, settings: InstanceSettings) -> Result<Box<Self>, ModuleError> {
        module.serde(settings)
    }
}

impl Instance for dyn Partitioner {
    fn make(module: &dyn Module, settings: InstanceSettings) -> Result<Box<Self>, ModuleError> {
        module.partitioner(settings)
    }
}

pub(super) struct Pool<T: ?Sized> {
    topic: TopicName,
    binding: Binding,
    /// Instances not in use.
    idle: Mutex<Vec<Box<T>>>,
    room: Arc<Semaphore>,
    logs: Arc<Logs>,
    measurements: Arc<Measurements>,
}

impl<T: ?Sized + Instance> Pool<T> {
    pub(super) fn new(topic: &TopicName, binding: Binding) -> Self {
        Pool {
            topic: topic.clone(),
            binding,
            idle: Mutex::default(),
            room: Arc::new(Semaphore::new(INSTANCES_MAX)),
            logs: Arc::default(),
            measurements: Arc::default(),
        }
    }

    pub(super) fn binding(&self) -> &Binding {
        &self.binding
    }

    /// Callers of [`Pool::with`] hold a permit from this semaphore.
    pub(super) fn room(&self) -> Arc<Semaphore> {
        self.room.clone()
    }

    pub(super) fn measured(&self) -> Vec<(SeriesName, Measurement)> {
        self.measurements.series()
    }

    /// Runs `work` with an instance. Blocks on disk I/O and may compile the module.
    pub(super) fn with<R>(
        &self,
        plugins: &dyn RunningPlugins,
        work: impl FnOnce(&mut T) -> R,
    ) -> Result<R, DeploymentError> {
        let kept = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut instance = match kept {
            Some(instance) => instance,
            None => self.make(plugins)?,
        };
        let answer = work(&mut instance);
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(instance);
        Ok(answer)
    }

    pub(super) fn make(&self, plugins: &dyn RunningPlugins) -> Result<Box<T>, DeploymentError> {
        let module = plugins.load(&self.binding.digest)?;
        let topics = vec![self.topic.to_string()];
        let task = Task {
            application: String::new(),
            processor: self.topic.to_string(),
            version: String::new(),
            partition: PartitionIndex::new(0),
            inputs: topics.clone(),
            outputs: topics,
            stores: Vec::new(),
            attempt: 0,
            replaying: false,
        };
        let settings = InstanceSettings {
            task,
            config: self.binding.config.clone(),
            limits: InstanceLimits::REQUEST,
            logs: self.logs.clone(),
            measurements: self.measurements.clone(),
        };
        Ok(T::make(&*module, settings)?)
    }
}
