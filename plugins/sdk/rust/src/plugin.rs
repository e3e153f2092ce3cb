//! The descriptor, startup and instance state common to all plugins.

use std::any::Any;
use std::cell::RefCell;
use std::marker::PhantomData;

use crate::bindings::exports::millstream::plugin::lifecycle;
use crate::bindings::millstream::plugin::types::Task;
use crate::host;

/// A plugin of any kind.
pub trait Plugin: Sized + 'static {
    /// The names of the parameters whose values the API and the web UI do not show.
    const SECRET_PARAMETERS: &'static [&'static str] = &[];

    /// Describes the plugin to users. The configuration is still empty.
    fn describe() -> Descriptor;

    /// Reads the configuration ([`host::config`]) and creates the instance.
    ///
    /// # Errors
    /// If the configuration is invalid. The message is shown to the user.
    fn start() -> Result<Self, String>;
}

/// A plugin's description of itself.
#[derive(Clone, Debug, Default)]
pub struct Descriptor {
    pub name: String,
    pub version: String,
    pub doc: String,
    pub parameters: Vec<Parameter>,
    pub stores: Vec<String>,
}

impl Descriptor {
    #[must_use]
    pub fn new(name: &str, version: &str, doc: &str) -> Self {
        Descriptor {
            name: name.to_owned(),
            version: version.to_owned(),
            doc: doc.to_owned(),
            parameters: Vec::new(),
            stores: Vec::new(),
        }
    }

    /// Adds a required parameter.
    #[must_use]
    pub fn required(self, name: &str, doc: &str) -> Self {
        self.with(name, doc, None, true)
    }

    /// Adds an optional parameter. `fallback` documents its default.
    #[must_use]
    pub fn optional(self, name: &str, doc: &str, fallback: Option<&str>) -> Self {
        self.with(name, doc, fallback.map(str::to_owned), false)
    }

    /// Declares a [`crate::Store`] of a transform.
    #[must_use]
    pub fn store(mut self, name: &str) -> Self {
        self.stores.push(name.to_owned());
        self
    }

    fn with(mut self, name: &str, doc: &str, fallback: Option<String>, required: bool) -> Self {
        self.parameters.push(Parameter {
            name: name.to_owned(),
            doc: doc.to_owned(),
            fallback,
            required,
        });
        self
    }
}

/// One setting.
#[derive(Clone, Debug)]
pub struct Parameter {
    pub name: String,
    pub doc: String,
    pub fallback: Option<String>,
    pub required: bool,
}

/// Adapts a plugin to the exports of its world.
pub struct Adapter<P>(PhantomData<P>);

thread_local! {
    static INSTANCE: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
}

fn start<P: Plugin>() -> Result<(), String> {
    host::report_panics();
    let plugin = P::start()?;
    INSTANCE.with_borrow_mut(|instance| *instance = Some(Box::new(plugin)));
    Ok(())
}

/// # Panics
/// If the host calls before it has started the plugin.
pub(crate) fn with<P: Plugin, R>(call: impl FnOnce(&mut P) -> R) -> R {
    INSTANCE.with_borrow_mut(|instance| {
        let plugin = instance.as_mut().and_then(|plugin| plugin.downcast_mut::<P>());
        call(plugin.expect("the host starts a plugin before it calls it"))
    })
}

impl<P: Plugin> lifecycle::Guest for Adapter<P> {
    fn describe() -> lifecycle::Descriptor {
        host::report_panics();
        let descriptor = P::describe();

        // A misspelt name would leave the secret visible.
        for name in P::SECRET_PARAMETERS {
            let is_declared = descriptor.parameters.iter().any(|parameter| parameter.name == *name);
            assert!(is_declared, "the secret parameter {name} is not in the descriptor");
        }

        let parameters = descriptor.parameters.into_iter().map(|parameter| lifecycle::Parameter {
            secret: P::SECRET_PARAMETERS.iter().any(|name| parameter.name == *name),
            name: parameter.name,
            doc: parameter.doc,
            fallback: parameter.fallback,
            required: parameter.required,
        });
        lifecycle::Descriptor {
            name: descriptor.name,
            version: descriptor.version,
            doc: descriptor.doc,
            parameters: parameters.collect(),
            inputs: Vec::new(),
            outputs: Vec::new(),
            stores: descriptor.stores,
        }
    }

    fn init(_task: Task) -> Result<(), String> {
        start::<P>()
    }
}
