//! Reads a module's descriptor before deployment. The instance has no configuration, state or schemas.

use plugin::descriptor::{Descriptor, Parameter};
use plugin::host::{InstanceLimits, ModuleError, ModuleLimits, World};
use wasmtime::Store;
use wasmtime::component::{Instance, InstancePre};

use super::{Indices, Program, unfit};
use crate::bindings::exports::millstream::plugin as exports;
use crate::engine::Shared;
use crate::host::HostState;
use crate::instance;

/// Longest name or version, in bytes.
const NAME_BYTES_MAX: usize = 255;
/// Longest text, in bytes.
const DOC_BYTES_MAX: usize = 64 << 10;
/// Maximum entries per list.
const ENTRIES_MAX: usize = 256;

/// For a command that loads a module itself. A node has these by default.
const LIMITS_WITHOUT_OPERATOR: ModuleLimits = ModuleLimits {
    call_time_ms: Some(5_000),
    memory_bytes: Some(512 << 20),
};

/// An instance that only answers what the module is. All its calls share one deadline.
pub(super) struct Inspection {
    store: Store<HostState>,
    instance: Instance,
}

impl Inspection {
    pub(super) fn start(shared: &Shared, ready: &InstancePre<HostState>) -> Result<Self, ModuleError> {
        // The limits of a later deployment are not known yet, so the module gets the most that one may set.
        let limits = InstanceLimits::of_processor(if shared.allowed.is_unset() {
            LIMITS_WITHOUT_OPERATOR
        } else {
            shared.allowed
        });
        let state = HostState::undeployed(limits.memory_bytes, limits.start_time);
        let mut store = instance::store(shared, state);

        match instance::begin_call(&mut store).and_then(|()| ready.instantiate(&mut store)) {
            Ok(instance) => Ok(Inspection { store, instance }),
            Err(error) => Err(ModuleError::Describe(reason(&error, &mut store))),
        }
    }

    pub(super) fn load(&mut self, program: &Program) -> Result<World, ModuleError> {
        let refusal = |mut reason: String| {
            plugin::error::shorten(&mut reason);
            ModuleError::Program(reason)
        };
        let name = match program.load(&mut self.store, &self.instance) {
            Ok(Ok(name)) => name,
            Ok(Err(mistake)) => return Err(refusal(self.store.data().settings.logs.explain(mistake))),
            Err(error) => return Err(refusal(reason(&error, &mut self.store))),
        };

        let world = World::ALL.into_iter().find(|world| world.name() == name);
        world.ok_or_else(|| refusal(format!("no kind of plugin is called {name}")))
    }

    pub(super) fn describe(
        self,
        lifecycle: &exports::lifecycle::GuestIndices,
        indices: &Indices,
    ) -> Result<Descriptor, ModuleError> {
        let Inspection { mut store, instance } = self;
        indices.check(&mut store, &instance).map_err(unfit)?;

        let described = lifecycle
            .load(&mut store, &instance)
            .and_then(|guest| guest.call_describe(&mut store));
        described
            .map_err(|error| reason(&error, &mut store))
            .and_then(check)
            .map_err(ModuleError::Describe)
    }
}

fn reason(error: &wasmtime::Error, store: &mut Store<HostState>) -> String {
    crate::trap::from_error(error, store.data_mut()).reason
}

fn check(descriptor: exports::lifecycle::Descriptor) -> Result<Descriptor, String> {
    let names = |what: &str, names: Vec<String>| {
        count(what, names.len())?;
        names
            .into_iter()
            .map(|name| text(what, name, NAME_BYTES_MAX))
            .collect::<Result<Vec<_>, _>>()
    };
    count("parameters", descriptor.parameters.len())?;
    let parameters = descriptor.parameters.into_iter().map(|parameter| {
        Ok(Parameter {
            name: text("a parameter's name", parameter.name, NAME_BYTES_MAX)?,
            doc: text("a parameter's description", parameter.doc, DOC_BYTES_MAX)?,
            fallback: parameter
                .fallback
                .map(|fallback| text("a parameter's default value", fallback, DOC_BYTES_MAX))
                .transpose()?,
            required: parameter.required,
            secret: parameter.secret,
        })
    });
    Ok(Descriptor {
        name: text("the name", descriptor.name, NAME_BYTES_MAX)?,
        version: text("the version", descriptor.version, NAME_BYTES_MAX)?,
        doc: text("the description", descriptor.doc, DOC_BYTES_MAX)?,
        parameters: parameters.collect::<Result<_, String>>()?,
        inputs: names("inputs", descriptor.inputs)?,
        outputs: names("outputs", descriptor.outputs)?,
        stores: names("stores", descriptor.stores)?,
    })
}

fn count(what: &str, entries: usize) -> Result<(), String> {
    if entries <= ENTRIES_MAX {
        Ok(())
    } else {
        Err(format!("{what}: {entries} entries, the limit is {ENTRIES_MAX}"))
    }
}

fn text(what: &str, text: String, limit: usize) -> Result<String, String> {
    if text.len() <= limit {
        Ok(text)
    } else {
        Err(format!("{what} has {} bytes, the limit is {limit}", text.len()))
    }
}
