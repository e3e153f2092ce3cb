//! Runs sandboxed WebAssembly components behind the traits of `plugin`.
//!
//! An [`Engine`] is the process's [`plugin::Host`]. It compiles each module once, caches the native code and creates
//! instances. An instance has its own memory, can use only the imports in `host/`, and is replaced after a trap. Guests
//! run on the calling thread. The only background thread is the ticker for deadlines.

mod bindings;
mod compiled_plugin;
mod deadline;
mod engine;
mod guest_batch;
mod guests;
mod host;
mod idle;
mod instance;
mod joiner;
mod keying;
mod late_start;
mod limits;
mod pane_columns;
mod partitioner;
mod program;
mod script;
mod serde;
mod transform;
mod trap;
mod validator;
mod window_aggregator;

pub use engine::{Engine, EngineError};
pub use idle::free_idle_instances;
pub use program::program_of;
pub use script::script_module;
