//! The instances of one topic's validator. They are reused across requests and dropped with the binding.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use deployment::TopicPlugins;
use deployment::records::is_same_topic;
use deployment::running::DeploymentError;
use deployment::write_rules::{Admission, BoundValidator};
use model::{TopicId, TopicName};
use plugin::{Digest, InstanceSettings, Validator};
use registry::{Inquirer, NodeCatalog, Registry};
use tokio::sync::Semaphore;
use tracing::warn;

use crate::modules::Modules;

/// The most instances for one topic. Further batches wait.
const INSTANCES_MAX: usize = 4;

pub(crate) struct ValidatorPool {
    topic_id: Option<TopicId>,
    modules: Arc<Modules>,
    digest: Digest,
    settings: InstanceSettings,
    idle: Mutex<Vec<Box<dyn Validator>>>,
    room: Arc<Semaphore>,
    /// The last instance did not start. Producers retry, so only the first failure is logged.
    is_failing: AtomicBool,
}

impl ValidatorPool {
    /// Returns `None` if the plugins include no validator. Starts no instance.
    pub(crate) fn new(
        topic: &TopicName,
        plugins: &TopicPlugins,
        modules: &Arc<Modules>,
        registry: &Arc<Registry>,
    ) -> Option<Self> {
        Some(ValidatorPool {
            topic_id: plugins.topic_id,
            modules: modules.clone(),
            digest: plugins.validator?,
            settings: InstanceSettings::for_topic(
                topic,
                Arc::new(plugins.config.clone()),
                NodeCatalog::new(registry, topic, Inquirer::Topic),
            ),
            idle: Mutex::default(),
            room: Arc::new(Semaphore::new(INSTANCES_MAX)),
            is_failing: AtomicBool::new(false),
        })
    }

    /// A recreated topic does not inherit the validator.
    pub(crate) fn is_for(&self, topic_id: TopicId) -> bool {
        self.topic_id.is_none_or(|bound| is_same_topic(bound, topic_id))
    }

    fn start(&self) -> Result<Box<dyn Validator>, DeploymentError> {
        let module = self.modules.load(&self.digest);
        let started = module.and_then(|module| Ok(module.validator(self.settings.clone())?));
        let was_failing = self.is_failing.swap(started.is_err(), Ordering::Relaxed);
        if let (Err(error), false) = (&started, was_failing) {
            let topic = &self.settings.task.processor;
            warn!(topic, module = %self.digest, %error, "cannot start the validator; writes to the topic fail");
        }
        started
    }
}

impl BoundValidator for ValidatorPool {
    fn has_module(&self) -> bool {
        self.modules.has(&self.digest)
    }

    fn admit(&self) -> Admission {
        let permit = self.room.clone().acquire_owned();
        Box::pin(async { Box::new(permit.await) as Box<dyn Send> })
    }

    fn with(&self, work: &mut dyn FnMut(&mut dyn Validator)) -> Result<(), DeploymentError> {
        let kept = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let mut instance = kept.map_or_else(|| self.start(), Ok)?;
        work(&mut *instance);
        self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(instance);
        Ok(())
    }
}
