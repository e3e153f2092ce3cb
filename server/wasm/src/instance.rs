//! A running instance that is replaced after a trap, after a call that was taken back, and after another has needed its memory.
//!
//! Any trap can leave guest memory inconsistent. The instance is dropped immediately and recreated on the next call.
//! The caller keeps all durable state.

use std::sync::Arc;
use std::time::{Duration, Instant};

use memory::Purpose;
use plugin::host::{InstanceSettings, ModuleError};
use plugin::logs::Event;
use plugin::state::SharedState;
use plugin::{Batch, CallError, Failure, NULL, Output, Rejection, Trap, TrapKind};
use wasmtime::component::Instance as WasmtimeInstance;
use wasmtime::{Store, UpdateDeadline};

use crate::bindings::millstream::plugin::types;
use crate::compiled_plugin::CompiledPlugin;
use crate::engine::Shared;
use crate::host::{Call, HostState};
use crate::idle::IdleStore;
use crate::late_start::LateStart;
use crate::limits::{HANDLES_MAX, HOST_CALL_BYTES_MAX};
use crate::trap;

/// `G` is the instance's exports that calls need.
pub(crate) struct Instance<G> {
    plugin: Arc<CompiledPlugin>,
    settings: InstanceSettings,
    load: Box<Load<G>>,
    /// Between calls, these two are the parts of a [`Running`].
    idle_store: IdleStore,
    idle_guest: Option<IdleGuest<G>>,
    late_start: LateStart,
}

/// Finds the exports in an instance that was just made.
type Load<G> = dyn Fn(&mut Store<HostState>, &WasmtimeInstance) -> wasmtime::Result<G> + Send;

struct Running<G> {
    store: Store<HostState>,
    guest: G,
    /// See [`LateStart`].
    reserve_used: Duration,
}

struct IdleGuest<G> {
    guest: G,
    reserve_used: Duration,
}

/// Per-call settings.
#[derive(Default)]
pub(crate) struct CallSettings {
    pub(crate) first_offset: i64,
    pub(crate) output: Option<Output>,
    pub(crate) state: Option<SharedState>,
    pub(crate) items: Items,
}

/// The records, windows or timers of a call, as far as they decide its time.
#[derive(Clone, Copy, Default)]
pub(crate) struct Items {
    count: usize,
    largest_bytes: usize,
}

impl Items {
    pub(crate) fn of_sizes(sizes: impl ExactSizeIterator<Item = usize>) -> Self {
        Items {
            count: sizes.len(),
            largest_bytes: sizes.max().unwrap_or(0),
        }
    }

    pub(crate) fn of_rows(rows: &Batch) -> Self {
        let size = |length: u32| if length == NULL { 0 } else { length as usize };
        let spans = rows.columns().spans.chunks_exact(4);
        Items::of_sizes(spans.map(|spans| size(spans[1]) + size(spans[3])))
    }

    /// Each item is combined with one of `others`.
    pub(crate) fn combined_with(self, others: Items) -> Self {
        Items {
            largest_bytes: self.largest_bytes + others.largest_bytes,
            ..self
        }
    }
}

impl CallSettings {
    pub(crate) fn of_items(items: Items) -> Self {
        CallSettings {
            items,
            ..CallSettings::default()
        }
    }

    pub(crate) fn of_rows(rows: &Batch) -> Self {
        CallSettings {
            first_offset: rows.columns().base_offset,
            ..CallSettings::of_items(Items::of_rows(rows))
        }
    }
}

impl<G> Instance<G> {
    /// # Errors
    /// If the instance traps at its start or refuses its settings.
    pub(crate) fn start(
        plugin: &CompiledPlugin,
        settings: InstanceSettings,
        load: impl Fn(&mut Store<HostState>, &WasmtimeInstance) -> wasmtime::Result<G> + Send + 'static,
    ) -> Result<Self, ModuleError> {
        if let Some(chosen) = settings.limits.chosen {
            chosen.check_within(plugin.shared.allowed)?;
        }

        let mut instance = Instance {
            plugin: plugin.itself.upgrade().expect("the caller holds the module"),
            settings,
            load: Box::new(load),
            idle_store: IdleStore::new(),
            idle_guest: None,
            late_start: LateStart::default(),
        };
        let running = instance.make().map_err(|trap| match trap.kind {
            TrapKind::Start => ModuleError::Unavailable(trap.reason),
            _ => ModuleError::Start(trap.reason),
        })?;
        instance.park(running);
        Ok(instance)
    }

    /// Makes one call and returns its result and emitted rows.
    ///
    /// # Errors
    /// If the call traps or a replacement instance fails to start.
    pub(crate) fn call<R>(
        &mut self,
        purpose: CallSettings,
        call: impl FnOnce(&mut Store<HostState>, &G) -> wasmtime::Result<R>,
    ) -> Result<(R, Option<Output>), Trap> {
        let mut running = match self.unpark() {
            Some(running) => running,
            None => self
                .make()
                .map_err(|trap| Trap::new(TrapKind::Start, format!("it failed to start again: {trap}")))?,
        };
        self.settings.logs.note(Event::Calling {
            first_offset: purpose.first_offset,
        });

        let store = &mut running.store;
        store.data_mut().call = Call {
            output: purpose.output,
            state: purpose.state,
            first_offset: purpose.first_offset,
            ..Call::new(self.settings.limits.time_for(purpose.items.largest_bytes))
        };

        let items = purpose.items.count;
        let granted = self.late_start.reserve(&self.settings.limits, items, Instant::now());
        let reserve = granted.saturating_sub(running.reserve_used);
        store.data_mut().call.deadline.extend(reserve);

        let in_flight = self.plugin.shared.running();
        let returned = match begin_call(store).and_then(|()| call(store, &running.guest)) {
            Ok(returned) => returned,
            Err(error) => {
                let trap = trap::from_error(&error, store.data_mut());
                if trap.kind == TrapKind::Interrupted {
                    self.late_start
                        .note_timeout(&self.settings.limits, reserve, items, Instant::now());
                }
                if trap.kind.is_transient() {
                    self.settings.logs.note(Event::Exhausted);
                    store.data().explain_repeated_lines();
                }
                return Err(self.with_advice(trap));
            }
        };
        drop(in_flight);

        if !reserve.is_zero() {
            running.reserve_used += reserve.saturating_sub(store.data().call.deadline.time_left());
        }
        self.late_start.note_answer(running.reserve_used);

        store.data_mut().limiter.end_call();
        store.data_mut().end_lines();
        let output = store.data_mut().call.output.take();
        store.data_mut().call.state = None;
        if !store.data().limiter.wants_recycling() {
            self.park(running);
        }
        Ok((returned, output))
    }

    /// Makes one call in which the guest can write to `output`.
    ///
    /// # Errors
    /// See [`Instance::call`].
    pub(crate) fn call_with_output<R>(
        &mut self,
        purpose: CallSettings,
        output: &mut Output,
        call: impl FnOnce(&mut Store<HostState>, &G) -> wasmtime::Result<R>,
    ) -> Result<R, Trap> {
        let (returned, written) = self.call(
            CallSettings {
                output: Some(output.take()),
                ..purpose
            },
            call,
        )?;
        if let Some(written) = written {
            *output = written;
        }
        Ok(returned)
    }

    /// The next call gets a new instance.
    pub(crate) fn discard(&mut self) {
        drop(self.unpark());
    }

    fn park(&mut self, running: Running<G>) {
        self.idle_store.put(running.store);
        self.idle_guest = Some(IdleGuest {
            guest: running.guest,
            reserve_used: running.reserve_used,
        });
    }

    fn unpark(&mut self) -> Option<Running<G>> {
        let idle = self.idle_guest.take()?;
        Some(Running {
            store: self.idle_store.take()?,
            guest: idle.guest,
            reserve_used: idle.reserve_used,
        })
    }

    fn make(&self) -> Result<Running<G>, Trap> {
        let start_time = self.settings.limits.start_time;
        let mut store = store(&self.plugin.shared, HostState::new(self.settings.clone(), start_time));
        store.data_mut().limiter.draw_on(Purpose::Plugins.account());
        let _in_flight = self.plugin.shared.running();

        self.settings.logs.note(Event::Starting);
        let started = self.initialise(&mut store);
        store.data_mut().end_lines();
        if matches!(started, Ok(Ok(_))) {
            self.settings.logs.note(Event::Started);
        }

        match started {
            Ok(Ok(guest)) => Ok(Running {
                store,
                guest,
                reserve_used: Duration::ZERO,
            }),
            Ok(Err(reason)) => Err(Trap::new(TrapKind::Fault, format!("init: {reason}"))),
            Err(error) => Err(self.with_advice(trap::from_error(&error, store.data_mut()))),
        }
    }

    /// Names the option that raises the limit which the guest has hit.
    fn with_advice(&self, mut trap: Trap) -> Trap {
        let advice = match trap.kind {
            _ if self.settings.limits.chosen.is_none() => return trap,
            TrapKind::Interrupted => {
                "; raise `call_time` of the step, or `call_time_ms` (--call-time) of the deployment"
            }
            TrapKind::Memory => "; raise `memory` of the step, or `memory_bytes` (--memory) of the deployment",
            TrapKind::Fault | TrapKind::BadReply | TrapKind::Start => return trap,
        };

        let line_end = trap.reason.find('\n').unwrap_or(trap.reason.len());
        trap.reason.insert_str(line_end, advice);
        Trap::new(trap.kind, trap.reason)
    }

    fn initialise(&self, store: &mut Store<HostState>) -> wasmtime::Result<Result<G, String>> {
        begin_call(store)?;
        let instance = self.plugin.ready.instantiate(&mut *store)?;
        if let Some(program) = &self.plugin.program
            && let Err(reason) = program.load(store, &instance)?
        {
            return Ok(Err(reason));
        }

        let lifecycle = self.plugin.lifecycle.load(&mut *store, &instance)?;
        let guest = (self.load)(store, &instance)?;
        let task = &self.settings.task;
        let (inputs, outputs, stores) = (texts(&task.inputs), texts(&task.outputs), texts(&task.stores));
        let task = types::TaskParam {
            application: &task.application,
            processor: &task.processor,
            version: &task.version,
            partition: task.partition.get().unsigned_abs(),
            inputs: &inputs,
            outputs: &outputs,
            stores: &stores,
            attempt: task.attempt,
            replaying: task.replaying,
        };
        let started = lifecycle.call_init(&mut *store, task)?;
        Ok(started.map(|()| guest))
    }
}

fn texts(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

/// A store with all limits set.
pub(crate) fn store(shared: &Shared, state: HostState) -> Store<HostState> {
    let mut store = Store::new(&shared.wasmtime, state);
    store.limiter(|state| &mut state.limiter);
    store.set_max_component_handles(HANDLES_MAX);
    store.epoch_deadline_callback(|store| {
        let ticks = store.data().call.deadline.ticks_left()?;
        Ok(UpdateDeadline::Continue(ticks))
    });
    store
}

/// Sets the time and byte limits for the next call.
pub(crate) fn begin_call(store: &mut Store<HostState>) -> wasmtime::Result<()> {
    let ticks = store.data().call.deadline.ticks_left()?;
    store.set_epoch_deadline(ticks);
    store.set_hostcall_fuel(HOST_CALL_BYTES_MAX);
    Ok(())
}

/// Truncates reasons to fit in a record header.
pub(crate) fn rejections(guests: Vec<types::Rejection>) -> Vec<Rejection> {
    let rejection = |guest: types::Rejection| {
        let mut reason = guest.reason;
        plugin::error::shorten(&mut reason);
        Rejection { row: guest.row, reason }
    };
    guests.into_iter().map(rejection).collect()
}

pub(crate) fn failure(failure: types::Failure) -> CallError {
    let (types::Failure::Retry(reason) | types::Failure::Fatal(reason)) = &failure;
    let mut short = reason.clone();
    plugin::error::shorten(&mut short);
    CallError::Failure(match failure {
        types::Failure::Retry(_) => Failure::Retry(short),
        types::Failure::Fatal(_) => Failure::Fatal(short),
    })
}
