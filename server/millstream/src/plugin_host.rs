//! A plugin host that creates its engine when the first module is loaded. A node without plugins has no engine.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use config::BrokerSettings;
use plugin::{Host, Module, ModuleError, ModuleLimits};
use wasm::Engine;

pub(crate) struct LazyHost {
    /// The directory for compiled code.
    folder: PathBuf,
    allowed: ModuleLimits,
    engine: Mutex<Option<Engine>>,
}

impl LazyHost {
    pub(crate) fn new(folder: PathBuf, settings: &BrokerSettings) -> Self {
        LazyHost {
            folder,
            allowed: ModuleLimits {
                call_time_ms: Some(settings.plugin_call_time_max_ms),
                memory_bytes: Some(settings.plugin_memory_max_bytes),
            },
            engine: Mutex::new(None),
        }
    }

    fn engine(&self) -> Result<Engine, ModuleError> {
        // Ignore lock poisoning, because a panic cannot leave the `Option` partially updated.
        let mut engine = self.engine.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(engine) = engine.as_ref() {
            return Ok(engine.clone());
        }
        let made = Engine::allowing(Some(self.folder.clone()), self.allowed);
        let made = made.map_err(|error| ModuleError::Start(format!("{:#}", anyhow::Error::new(error))))?;
        Ok(engine.insert(made).clone())
    }
}

impl Host for LazyHost {
    fn script_module(&self, script: &plugin::script::Script) -> Vec<u8> {
        wasm::script_module(script)
    }

    fn program<'a>(&self, module: &'a [u8]) -> Option<&'a [u8]> {
        wasm::program_of(module)
    }

    fn free_idle_instances(&self, is_enough: &dyn Fn() -> bool) {
        wasm::free_idle_instances(is_enough);
    }

    fn load(&self, module: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        self.engine()?.load(module)
    }
}
