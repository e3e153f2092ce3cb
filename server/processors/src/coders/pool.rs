//! A pool of plugin instances for one topic and role, reused across requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use deployment::running::DeploymentError;
use model::TopicName;
use plugin::measurements::{Measurement, SeriesName};
use plugin::{Digest, InstanceSettings, Module, ModuleError, Partitioner, Serde, Validator};
use registry::{Inquirer, NodeCatalog, Registry};
use tokio::sync::Semaphore;

use crate::plugins::Plugins;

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

impl Instance for dyn Validator {
    fn make(module: &dyn Module, settings: InstanceSettings) -> Result<Box<Self>, ModuleError> {
        module.validator(settings)
    }
}

pub(super) struct Pool<T: ?Sized> {
    settings: InstanceSettings,
    binding: Binding,
    /// Instances not in use.
    idle: Mutex<Vec<Box<T>>>,
    room: Arc<Semaphore>,
}

impl<T: ?Sized + Instance> Pool<T> {
    pub(super) fn new(topic: &TopicName, binding: Binding, registry: &Arc<Registry>) -> Self {
        Pool {
            settings: InstanceSettings::for_topic(
                topic,
                binding.config.clone(),
                NodeCatalog::new(registry, topic, Inquirer::Topic),
            ),
            binding,
            idle: Mutex::default(),
            room: Arc::new(Semaphore::new(INSTANCES_MAX)),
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
        self.settings.measurements.series()
    }

    /// Runs `work` with an instance. Blocks on disk I/O and may compile the module.
    pub(super) fn with<R>(&self, plugins: &Plugins, work: impl FnOnce(&mut T) -> R) -> Result<R, DeploymentError> {
        let kept = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut instance = match kept {
            Some(instance) => instance,
            None => self.make(plugins)?,
        };
        let answer = work(&mut instance);
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(instance);
        Ok(answer)
    }

    pub(super) fn make(&self, plugins: &Plugins) -> Result<Box<T>, DeploymentError> {
        let module = plugins.modules.load(&self.binding.digest)?;
        Ok(T::make(&*module, self.settings.clone())?)
    }
}
