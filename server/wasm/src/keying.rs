//! The optional `keying` export of aggregators and joiners.

use plugin::host::{InstanceSettings, ModuleError};
use plugin::{Batch, Keying, Keys, KeysColumns, Trap, TrapKind};
use wasmtime::Store;
use wasmtime::component::Instance as WasmtimeInstance;

use crate::bindings::exports::millstream::plugin::keying;
use crate::compiled_plugin::CompiledPlugin;
use crate::guest_batch::GuestBatch;
use crate::host::HostState;
use crate::instance::{self, CallSettings, Instance};

/// An instance with the main export `G`.
pub(crate) struct Keyed<G> {
    pub(crate) instance: Instance<Exports<G>>,
    has_keying: bool,
}

pub(crate) struct Exports<G> {
    pub(crate) main: G,
    keying: Option<keying::Guest>,
}

impl<G: Send + 'static> Keyed<G> {
    /// # Errors
    /// If the instance does not start.
    pub(crate) fn start(
        plugin: &CompiledPlugin,
        settings: InstanceSettings,
        keying: Option<keying::GuestIndices>,
        load: impl Fn(&mut Store<HostState>, &WasmtimeInstance) -> wasmtime::Result<G> + Send + 'static,
    ) -> Result<Self, ModuleError> {
        let has_keying = keying.is_some();
        let instance = Instance::start(plugin, settings, move |store, instance| {
            let keying = keying
                .as_ref()
                .map(|keying| keying.load(&mut *store, instance))
                .transpose()?;
            Ok(Exports {
                main: load(store, instance)?,
                keying,
            })
        })?;
        Ok(Keyed { instance, has_keying })
    }

    pub(crate) fn as_keying(&mut self) -> Option<&mut dyn Keying> {
        if self.has_keying { Some(self) } else { None }
    }
}

impl<G: Send> Keying for Keyed<G> {
    fn assign(&mut self, rows: &Batch) -> Result<Keys, Trap> {
        let (keys, _) = self
            .instance
            .call(CallSettings::of_rows(rows), |store, guest| match &guest.keying {
                Some(keying) => {
                    let rows = GuestBatch::new(rows, store);
                    keying.call_assign(store, rows.argument()).map(Some)
                }
                None => Ok(None),
            })?;
        let keys = keys.ok_or_else(|| Trap::new(TrapKind::Fault, "the component does not export keying"))?;
        let columns = KeysColumns {
            spans: keys.spans,
            timestamps: keys.timestamps,
            arena: keys.arena.into(),
            rejections: instance::rejections(keys.rejections),
        };
        Ok(Keys::from_columns(columns, rows.len())?)
    }
}
