//! The process-wide engine. It compiles modules, tracks loaded ones and runs the epoch ticker.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::Thread;

use plugin::host::{Digest, Host, Module, ModuleError, ModuleLimits};
use wasmtime::Config;

use crate::compiled_plugin::{CompiledPlugin, cache::Cache, compiler::Compiler};
use crate::deadline::TICK;
use crate::limits::STACK_BYTES_MAX;
use crate::program::Parts;

/// Ticks without a call in flight after which the ticker sleeps until there is one.
const IDLE_TICKS_MAX: u32 = 100;
/// The guest's stack frames that a trap looks at. A panic puts about a dozen on top of the plugin's own.
const BACKTRACE_FRAMES_MAX: usize = 32;

/// An error creating the engine.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error("this machine cannot run WebAssembly")]
    Machine(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("cannot prepare the cache directory for compiled modules")]
    Cache(#[source] std::io::Error),
    #[error("cannot start the WebAssembly ticker thread")]
    Ticker(#[source] std::io::Error),
}

/// A cheap handle; all clones are the same engine.
#[derive(Clone)]
pub struct Engine {
    shared: Arc<Shared>,
}

pub(crate) struct Shared {
    pub(crate) wasmtime: wasmtime::Engine,
    /// The most that an instance may set.
    pub(crate) allowed: ModuleLimits,
    compiler: Compiler,
    ticker: Ticker,
    /// Modules that are still referenced.
    loaded: Mutex<BTreeMap<Digest, Weak<CompiledPlugin>>>,
    /// One module describes itself at a time, which bounds the memory of such instances.
    describing: Mutex<()>,
}

impl Engine {
    /// `cache` is a directory for native code, created if missing. Without it, modules are compiled at every start.
    ///
    /// # Errors
    /// If the machine cannot run WebAssembly or the directory is unusable.
    pub fn new(cache: Option<PathBuf>) -> Result<Self, EngineError> {
        Engine::allowing(cache, ModuleLimits::UNSET)
    }

    /// Like [`Engine::new`], but an instance that sets higher limits than `allowed` does not start.
    ///
    /// # Errors
    /// See [`Engine::new`].
    pub fn allowing(cache: Option<PathBuf>, allowed: ModuleLimits) -> Result<Self, EngineError> {
        let machine = |error: wasmtime::Error| EngineError::Machine(error.into());
        let wasmtime = wasmtime::Engine::new(&config()).map_err(machine)?;
        let cache = cache
            .map(|folder| Cache::open(folder, &wasmtime))
            .transpose()
            .map_err(EngineError::Cache)?;
        let ticker = Ticker::start(wasmtime.weak()).map_err(EngineError::Ticker)?;
        Ok(Engine {
            shared: Arc::new(Shared {
                wasmtime,
                allowed,
                compiler: Compiler::new(cache),
                ticker,
                loaded: Mutex::default(),
                describing: Mutex::default(),
            }),
        })
    }
}

impl Host for Engine {
    fn script_module(&self, script: &plugin::script::Script) -> Vec<u8> {
        crate::script_module(script)
    }

    fn program<'a>(&self, module: &'a [u8]) -> Option<&'a [u8]> {
        crate::program_of(module)
    }

    fn free_idle_instances(&self, is_enough: &dyn Fn() -> bool) {
        crate::free_idle_instances(is_enough);
    }

    fn load(&self, module: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        let digest = CompiledPlugin::digest(module)?;
        if let Some(plugin) = self.shared.known(digest) {
            return Ok(plugin);
        }

        let parts = Parts::of(module);
        let component = self.shared.compiler.compile(&self.shared.wasmtime, &parts)?;

        let _one_at_a_time = self.shared.describing.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(plugin) = self.shared.known(digest) {
            return Ok(plugin);
        }
        let plugin = CompiledPlugin::load(&self.shared, digest, module.len(), &component, parts.program)?;
        let mut loaded = self.shared.lock_loaded();
        loaded.retain(|_, plugin| plugin.strong_count() > 0);
        loaded.insert(digest, Arc::downgrade(&plugin));
        Ok(plugin)
    }
}

impl Shared {
    /// To be held while a guest runs.
    pub(crate) fn running(&self) -> Running<'_> {
        self.ticker.running()
    }

    fn known(&self, digest: Digest) -> Option<Arc<CompiledPlugin>> {
        self.lock_loaded().get(&digest).and_then(Weak::upgrade)
    }

    /// Ignores lock poisoning, because a panic cannot leave a partial update.
    fn lock_loaded(&self) -> MutexGuard<'_, BTreeMap<Digest, Weak<CompiledPlugin>>> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn config() -> Config {
    let mut config = Config::new();
    config
        .epoch_interruption(true)
        // Guests are called synchronously; support for anything else costs 330 ns a call.
        .concurrency_support(false)
        .max_wasm_stack(STACK_BYTES_MAX)
        .wasm_backtrace_max_frames(NonZeroUsize::new(BACKTRACE_FRAMES_MAX))
        // Only needed where native debuggers unwind through guests.
        .native_unwind_info(false);
    config
}

/// A thread that raises the engine's epoch once a millisecond while calls are in flight.
struct Ticker {
    state: Arc<TickerState>,
    thread: Thread,
}

#[derive(Default)]
struct TickerState {
    in_flight: AtomicUsize,
    asleep: AtomicBool,
    stop: AtomicBool,
}

impl Ticker {
    fn start(engine: wasmtime::EngineWeak) -> std::io::Result<Self> {
        let state = Arc::<TickerState>::default();
        let of_thread = Arc::clone(&state);
        let handle = std::thread::Builder::new()
            .name("wasm-ticker".into())
            .spawn(move || of_thread.run(&engine))?;
        Ok(Ticker {
            state,
            thread: handle.thread().clone(),
        })
    }

    fn running(&self) -> Running<'_> {
        // Sequentially consistent on both sides: either the ticker sees the call or the call sees it asleep.
        self.state.in_flight.fetch_add(1, Ordering::SeqCst);
        if self.state.asleep.load(Ordering::SeqCst) {
            self.thread.unpark();
        }
        Running { state: &self.state }
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.state.stop.store(true, Ordering::SeqCst);
        self.thread.unpark();
    }
}

impl TickerState {
    fn run(&self, engine: &wasmtime::EngineWeak) {
        let mut idle = 0;
        while !self.stop.load(Ordering::SeqCst) {
            if self.in_flight.load(Ordering::SeqCst) > 0 {
                idle = 0;
            } else {
                idle += 1;
            }
            if idle > IDLE_TICKS_MAX {
                self.asleep.store(true, Ordering::SeqCst);
                while self.in_flight.load(Ordering::SeqCst) == 0 && !self.stop.load(Ordering::SeqCst) {
                    std::thread::park();
                }
                self.asleep.store(false, Ordering::SeqCst);
                idle = 0;
            }
            std::thread::sleep(TICK);
            let Some(engine) = engine.upgrade() else { return };
            engine.increment_epoch();
        }
    }
}

/// A call is in flight as long as this lives.
pub(crate) struct Running<'a> {
    state: &'a TickerState,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.state.in_flight.fetch_sub(1, Ordering::SeqCst);
    }
}
