//! Gets the native code of a component: from memory, from the disk cache, or by compiling it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use plugin::host::{Digest, ModuleError};
use wasmtime::Engine;
use wasmtime::component::Component;

use super::cache::Cache;
use crate::program::Parts;
use crate::script::digest_of;

pub(crate) struct Compiler {
    cache: Option<Cache>,
    known: Mutex<Known>,
    /// One component is compiled at a time, and none twice. One that is known or cached does not wait for it.
    compiling: Mutex<()>,
}

#[derive(Default)]
struct Known {
    in_use: BTreeMap<Digest, Weak<Component>>,
    /// Kept while no module uses it, because the next edit of the program is likely to follow.
    last_interpreter: Option<Arc<Component>>,
}

impl Compiler {
    pub(crate) fn new(cache: Option<Cache>) -> Self {
        Compiler {
            cache,
            known: Mutex::default(),
            compiling: Mutex::default(),
        }
    }

    /// # Errors
    /// If the component does not compile.
    pub(crate) fn compile(&self, engine: &Engine, parts: &Parts<'_>) -> Result<Arc<Component>, ModuleError> {
        let digest = digest_of(parts.component);
        let cached = || Some(self.remember(digest, self.cache.as_ref()?.load(engine, digest)?));
        let component = match self.in_use(digest).or_else(cached) {
            Some(component) => component,
            None => self.compile_in_turn(engine, digest, parts.component)?,
        };

        if parts.program.is_some() {
            self.known().last_interpreter = Some(component.clone());
        }
        Ok(component)
    }

    fn compile_in_turn(&self, engine: &Engine, digest: Digest, bytes: &[u8]) -> Result<Arc<Component>, ModuleError> {
        let _one_at_a_time = self.compiling.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(component) = self.in_use(digest) {
            return Ok(component);
        }

        let component =
            Component::from_binary(engine, bytes).map_err(|error| ModuleError::Compile(format!("{error:#}")))?;
        if let Some(cache) = &self.cache {
            cache.store(digest, &component);
        }
        Ok(self.remember(digest, component))
    }

    fn in_use(&self, digest: Digest) -> Option<Arc<Component>> {
        self.known().in_use.get(&digest)?.upgrade()
    }

    fn remember(&self, digest: Digest, component: Component) -> Arc<Component> {
        let component = Arc::new(component);
        let mut known = self.known();
        known.in_use.retain(|_, other| other.strong_count() > 0);
        known.in_use.insert(digest, Arc::downgrade(&component));
        component
    }

    /// Ignores lock poisoning, because a panic cannot leave a partial update.
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
