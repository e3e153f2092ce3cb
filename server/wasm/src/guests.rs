//! Starts the kind of guest that a compiled module exports.

use plugin::host::{InstanceSettings, Module, ModuleError, ModuleInfo};
use plugin::{Joiner, Partitioner, Serde, Transform, Validator, WindowAggregator};

use crate::compiled_plugin::{CompiledPlugin, Indices};
use crate::instance::Instance;
use crate::joiner::GuestJoiner;
use crate::window_aggregator::GuestAggregator;

impl Module for CompiledPlugin {
    fn info(&self) -> &ModuleInfo {
        &self.info
    }

    fn needs_wasi(&self) -> bool {
        self.imports_wasi || self.program.is_some()
    }

    fn partitioner(&self, settings: InstanceSettings) -> Result<Box<dyn Partitioner>, ModuleError> {
        match self.indices.clone() {
            Indices::Partitioner(it) => Ok(Box::new(Instance::start(self, settings, move |store, at| {
                it.load(store, at)
            })?)),
            _ => Err(self.unlike("partitioner")),
        }
    }

    fn serde(&self, settings: InstanceSettings) -> Result<Box<dyn Serde>, ModuleError> {
        match self.indices.clone() {
            Indices::Serde(it) => Ok(Box::new(Instance::start(self, settings, move |store, at| {
                it.load(store, at)
            })?)),
            _ => Err(self.unlike("serde")),
        }
    }

    fn validator(&self, settings: InstanceSettings) -> Result<Box<dyn Validator>, ModuleError> {
        match self.indices.clone() {
            Indices::Validator(it) => Ok(Box::new(Instance::start(self, settings, move |store, at| {
                it.load(store, at)
            })?)),
            _ => Err(self.unlike("validator")),
        }
    }

    fn window_aggregator(&self, settings: InstanceSettings) -> Result<Box<dyn WindowAggregator>, ModuleError> {
        let Indices::Aggregator { aggregation, keying } = self.indices.clone() else {
            return Err(self.unlike("window aggregator"));
        };
        let started = GuestAggregator::start(self, settings, keying, move |store, instance| {
            aggregation.load(store, instance)
        });
        Ok(Box::new(started?))
    }

    fn transform(&self, mut settings: InstanceSettings) -> Result<Box<dyn Transform>, ModuleError> {
        settings.task.stores.clone_from(&self.info.descriptor.stores);
        match self.indices.clone() {
            Indices::Transform(it) => Ok(Box::new(Instance::start(self, settings, move |store, at| {
                it.load(store, at)
            })?)),
            Indices::Processor(it) => Ok(Box::new(Instance::start(self, settings, move |store, at| {
                it.load(store, at)
            })?)),
            _ => Err(self.unlike("transform")),
        }
    }

    fn joiner(&self, settings: InstanceSettings) -> Result<Box<dyn Joiner>, ModuleError> {
        let Indices::Joiner { joining, keying } = self.indices.clone() else {
            return Err(self.unlike("joiner"));
        };
        let started = GuestJoiner::start(self, settings, keying, move |store, instance| {
            joining.load(store, instance)
        });
        Ok(Box::new(started?))
    }
}
