//! A validated and compiled module, as returned by [`plugin::Host::load`].
//!
//! All checks that need no configuration run here. An invalid component therefore fails at upload, with an error that
//! names the import or export.

pub(crate) mod cache;
mod describe;
mod worlds;

use std::sync::{Arc, Weak};

use plugin::host::{Digest, MODULE_BYTES_MAX, ModuleError, ModuleInfo, World};
use sha2::{Digest as _, Sha256};
use wasmtime::Store;
use wasmtime::component::{Component, Instance, InstancePre};

use crate::bindings::exports::millstream::plugin as exports;
use crate::engine::Shared;
use crate::host::HostState;
use crate::window_aggregator::AggregationIndices;

/// The WebAssembly magic number. The version and file kind follow it.
const MAGIC: &[u8] = b"\0asm";
const CORE_VERSION: &[u8] = &[1, 0, 0, 0];

pub(crate) struct CompiledPlugin {
    /// Each instance holds the module, so that the next one finds it loaded and shares its code.
    pub(crate) itself: Weak<CompiledPlugin>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) info: ModuleInfo,
    pub(crate) ready: InstancePre<HostState>,
    pub(crate) lifecycle: exports::lifecycle::GuestIndices,
    pub(crate) indices: Indices,
}

/// The indexes of a component's exports.
#[derive(Clone)]
pub(crate) enum Indices {
    Partitioner(exports::partitioning::GuestIndices),
    Serde(exports::coding::GuestIndices),
    Validator(exports::validation::GuestIndices),
    Aggregator {
        aggregation: AggregationIndices,
        keying: Option<exports::keying::GuestIndices>,
    },
    Transform(exports::transforming::GuestIndices),
    Processor(exports::processing::GuestIndices),
    Joiner {
        joining: exports::joining::GuestIndices,
        keying: Option<exports::keying::GuestIndices>,
    },
}

impl CompiledPlugin {
    /// # Errors
    /// If the bytes cannot be a component.
    pub(crate) fn digest(module: &[u8]) -> Result<Digest, ModuleError> {
        let (size, limit) = (module.len(), MODULE_BYTES_MAX);
        if size > limit {
            return Err(ModuleError::TooLarge { size, limit });
        }
        match module.strip_prefix(MAGIC) {
            None => Err(ModuleError::NotWasm),
            Some(rest) if rest.starts_with(CORE_VERSION) => Err(ModuleError::CoreModule),
            Some(_) => Ok(Digest::new(Sha256::digest(module).into())),
        }
    }

    /// # Errors
    /// If the component does not compile, fits no kind of plugin, or cannot describe itself.
    pub(crate) fn load(shared: &Arc<Shared>, digest: Digest, module: &[u8]) -> Result<Arc<Self>, ModuleError> {
        let component = compile(shared, digest, module)?;
        let world = worlds::recognize(&component, &shared.wasmtime)?;
        let unfit = |error: wasmtime::Error| ModuleError::Interface(format!("{error:#}"));
        let ready = shared.linker.instantiate_pre(&component).map_err(unfit)?;
        let lifecycle = exports::lifecycle::GuestIndices::new(&ready).map_err(unfit)?;
        let indices = Indices::find(world, &ready).map_err(unfit)?;
        let descriptor = describe::describe(shared, &component, &lifecycle, &indices)?;
        let info = ModuleInfo {
            digest,
            size_bytes: module.len() as u64,
            world,
            descriptor,
        };
        Ok(Arc::new_cyclic(|itself| CompiledPlugin {
            itself: itself.clone(),
            shared: Arc::clone(shared),
            info,
            ready,
            lifecycle,
            indices,
        }))
    }

    pub(crate) fn unlike(&self, wanted: &'static str) -> ModuleError {
        let got = self.info.world;
        ModuleError::Kind { wanted, got }
    }
}

fn compile(shared: &Shared, digest: Digest, module: &[u8]) -> Result<Component, ModuleError> {
    let engine = &shared.wasmtime;
    if let Some(component) = shared.cache.as_ref().and_then(|cache| cache.load(engine, digest)) {
        return Ok(component);
    }
    let component =
        Component::from_binary(engine, module).map_err(|error| ModuleError::Compile(format!("{error:#}")))?;
    if let Some(cache) = &shared.cache {
        cache.store(digest, &component);
    }
    Ok(component)
}

impl Indices {
    fn find(world: World, ready: &InstancePre<HostState>) -> wasmtime::Result<Self> {
        Ok(match world {
            World::Partitioner => Indices::Partitioner(exports::partitioning::GuestIndices::new(ready)?),
            World::Serde => Indices::Serde(exports::coding::GuestIndices::new(ready)?),
            World::Validator => Indices::Validator(exports::validation::GuestIndices::new(ready)?),
            World::Transform => Indices::Transform(exports::transforming::GuestIndices::new(ready)?),
            World::Processor => Indices::Processor(exports::processing::GuestIndices::new(ready)?),
            World::Joiner | World::KeyedJoiner => Indices::Joiner {
                joining: exports::joining::GuestIndices::new(ready)?,
                keying: (world == World::KeyedJoiner)
                    .then(|| exports::keying::GuestIndices::new(ready))
                    .transpose()?,
            },
            World::WindowAggregator => Indices::Aggregator {
                aggregation: AggregationIndices::new(ready)?,
                keying: None,
            },
            World::KeyedAggregator | World::MigratingAggregator => Indices::Aggregator {
                aggregation: AggregationIndices::new(ready)?,
                keying: Some(exports::keying::GuestIndices::new(ready)?),
            },
        })
    }

    /// Loads the exports, which checks their types.
    fn check(&self, store: &mut Store<HostState>, instance: &Instance) -> wasmtime::Result<()> {
        if let Indices::Aggregator {
            keying: Some(keying), ..
        }
        | Indices::Joiner {
            keying: Some(keying), ..
        } = self
        {
            keying.load(&mut *store, instance)?;
        }
        match self {
            Indices::Partitioner(indices) => indices.load(store, instance).map(drop),
            Indices::Serde(indices) => indices.load(store, instance).map(drop),
            Indices::Validator(indices) => indices.load(store, instance).map(drop),
            Indices::Transform(indices) => indices.load(store, instance).map(drop),
            Indices::Processor(indices) => indices.load(store, instance).map(drop),
            Indices::Aggregator { aggregation, .. } => aggregation.load(store, instance).map(drop),
            Indices::Joiner { joining, .. } => joining.load(store, instance).map(drop),
        }
    }
}
