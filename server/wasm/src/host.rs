//! Host functions for guests, with one file per interface.

mod context;
mod conversions;
mod log;
mod metrics;
mod output;
mod printing;
mod schemas;
mod state;
mod timers;
pub(crate) mod wasi;

pub(crate) use output::output_row;
pub(crate) use printing::is_rust_panic;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use model::{PartitionIndex, Timestamp};
use plugin::descriptor::Task;
use plugin::host::{InstanceLimits, InstanceSettings};
use plugin::schemas::{Inquiry, Reply};
use plugin::state::SharedState;
use plugin::{Logs, Measurements, Output};
use wasmtime::component::{Component, HasSelf, Linker};

use crate::bindings::millstream::plugin as imports;
use crate::deadline::Deadline;
use crate::limits::Limiter;

/// The host state of one instance.
pub(crate) struct HostState {
    pub(crate) settings: InstanceSettings,
    pub(crate) limiter: Limiter,
    pub(crate) call: Call,
    /// Whether the guest has called `pack-batches`.
    pub(crate) packs_batches: bool,
}

/// The state of the current call.
pub(crate) struct Call {
    pub(crate) deadline: Deadline,
    /// Collects emitted rows. Set only in calls that have results.
    pub(crate) output: Option<Output>,
    /// Set only in the calls of a transform.
    pub(crate) state: Option<SharedState>,
    /// The offset of the call's first row, or a substitute. The seed is derived from it.
    pub(crate) first_offset: i64,
    /// The latest message of level error.
    pub(crate) last_error: Option<String>,
    pub(crate) printed: printing::Printed,
    pub(crate) has_logged: bool,
    /// What the registry has said. A module may ask the same for each row.
    pub(crate) replies: BTreeMap<Inquiry, Reply>,
}

impl Call {
    pub(crate) fn new(limit: Duration) -> Self {
        Call {
            deadline: Deadline::after(limit),
            output: None,
            state: None,
            first_offset: 0,
            last_error: None,
            printed: printing::Printed::default(),
            has_logged: false,
            replies: BTreeMap::new(),
        }
    }
}

impl HostState {
    pub(crate) fn new(settings: InstanceSettings, start_time: Duration) -> Self {
        HostState {
            limiter: Limiter::new(settings.limits.memory_bytes),
            call: Call::new(start_time),
            packs_batches: false,
            settings,
        }
    }

    /// For a call that ran out of time or memory. Its lines would otherwise look as if records were counted twice.
    pub(crate) fn explain_repeated_lines(&self) {
        if self.call.has_logged {
            self.settings.logs.note_repetition(now(), self.settings.task.partition);
        }
    }

    /// State for inspecting a module before deployment.
    pub(crate) fn undeployed(memory_bytes: usize, start_time: Duration) -> Self {
        let task = Task {
            application: String::new(),
            processor: String::new(),
            version: String::new(),
            partition: PartitionIndex::new(0),
            inputs: Vec::new(),
            outputs: Vec::new(),
            stores: Vec::new(),
            attempt: 0,
            replaying: false,
        };
        let settings = InstanceSettings {
            task,
            config: Arc::new(BTreeMap::new()),
            limits: InstanceLimits {
                memory_bytes,
                call_time: start_time,
                ..InstanceLimits::REQUEST
            },
            logs: Arc::new(Logs::new()),
            measurements: Arc::new(Measurements::new()),
            schemas: None,
        };
        HostState::new(settings, start_time)
    }

    /// Stable for the same task and rows. It is below 2^53 so that JavaScript can represent it.
    fn seed(&self) -> u64 {
        let task = &self.settings.task;
        let mut hasher = DefaultHasher::new();
        (
            &task.application,
            &task.processor,
            task.partition.get(),
            self.call.first_offset,
        )
            .hash(&mut hasher);
        hasher.finish() >> 11
    }
}

/// Links all host interfaces. The imports allowed for each plugin kind are checked at load time.
pub(crate) fn linker(component: &Component) -> wasmtime::Result<Linker<HostState>> {
    let mut linker = Linker::new(component.engine());
    wasi::link(&mut linker, component)?;
    imports::context::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::conversions::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::log::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::metrics::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::schemas::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::output::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::state::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    imports::timers::add_to_linker::<HostState, HasSelf<HostState>>(&mut linker, itself)?;
    Ok(linker)
}

/// The instance state implements all imports.
fn itself(state: &mut HostState) -> &mut HostState {
    state
}

/// Wall-clock time, clamped to the Unix epoch.
fn now() -> Timestamp {
    let since = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
