//! A validated and compiled module, as returned by [`plugin::Host::load`].
//!
//! All checks that need no configuration run here. An invalid component therefore fails at upload, with an error that
//! names the import or export.

pub(crate) mod cache;
pub(crate) mod compiler;
mod describe;
mod worlds;

use std::sync::{Arc, Weak};

use plugin::host::{Digest, MODULE_BYTES_MAX, ModuleError, ModuleInfo, World};
use wasmtime::Store;
use wasmtime::component::{Component, Instance, InstancePre};

use crate::bindings::exports::millstream::plugin as exports;
use crate::engine::Shared;
use crate::host::{self, HostState};
use crate::script::digest_of;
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
    pub(crate) program: Option<Program>,
    pub(crate) imports_wasi: bool,
    /// Lets another program of the same interpreter find its native code.
    _component: Arc<Component>,
}

/// What an interpreter gets at the start of each instance.
pub(crate) struct Program {
    interpreting: exports::interpreting::GuestIndices,
    bytes: Vec<u8>,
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
            Some(_) => Ok(digest_of(module)),
        }
    }

    /// # Errors
    /// If the component fits no kind of plugin, refuses its program, or cannot describe itself.
    pub(crate) fn load(
        shared: &Arc<Shared>,
        digest: Digest,
        size_bytes: usize,
        component: &Arc<Component>,
        program: Option<&[u8]>,
    ) -> Result<Arc<Self>, ModuleError> {
        // The exports of an interpreter cover several kinds, and its program chooses one.
        let mut world = match program {
            Some(_) => World::Processor,
            None => worlds::recognize(component)?,
        };
        worlds::check_imports(component, world)?;

        let ready = host::linker(component)
            .and_then(|linker| linker.instantiate_pre(component))
            .map_err(unfit)?;
        let lifecycle = exports::lifecycle::GuestIndices::new(&ready).map_err(unfit)?;
        let program = program
            .map(|bytes| Program::new(&ready, bytes))
            .transpose()
            .map_err(unfit)?;

        let _running = shared.running();
        let mut inspection = describe::Inspection::start(shared, &ready)?;
        if let Some(program) = &program {
            world = inspection.load(program)?;
        }
        let indices = Indices::find(world, &ready).map_err(unfit)?;
        let descriptor = inspection.describe(&lifecycle, &indices)?;

        let info = ModuleInfo {
            digest,
            size_bytes: size_bytes as u64,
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
            program,
            imports_wasi: worlds::imports_wasi(component),
            _component: component.clone(),
        }))
    }

    pub(crate) fn unlike(&self, wanted: &'static str) -> ModuleError {
        let got = self.info.world;
        ModuleError::Kind { wanted, got }
    }
}

fn unfit(error: wasmtime::Error) -> ModuleError {
    ModuleError::Interface(format!("{error:#}"))
}

impl Program {
    fn new(ready: &InstancePre<HostState>, bytes: &[u8]) -> wasmtime::Result<Self> {
        Ok(Program {
            interpreting: exports::interpreting::GuestIndices::new(ready)?,
            bytes: bytes.to_vec(),
        })
    }

    /// Returns the name of the program's world, or what is wrong with the program.
    pub(crate) fn load(
        &self,
        store: &mut Store<HostState>,
        instance: &Instance,
    ) -> wasmtime::Result<Result<String, String>> {
        self.interpreting
            .load(&mut *store, instance)?
            .call_load(store, &self.bytes)
    }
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
