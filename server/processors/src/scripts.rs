//! Finds the modules for the code in the steps of a pipeline.
//!
//! A script becomes a module with the embedded interpreter (docs/decisions/0042).

use std::collections::BTreeMap;
use std::sync::Arc;

use client::CallContext;
use pipeline::file::Pipeline;
use plugin::script::Script;
use plugin::{Digest, Module, ModuleInfo};
use security::{Operation, Resource};

use crate::error::Error;
use crate::plugins::Plugins;

#[derive(Default)]
pub(crate) struct Scripts {
    /// By the names that the pipeline has for them.
    pub(crate) digests: BTreeMap<String, Digest>,
    pub(crate) new: Vec<NewScript>,
}

/// A script that the stored pipeline does not have. Its module is loaded, but may not be in the cluster.
#[derive(Clone)]
pub(crate) struct NewScript {
    pub(crate) script: Script,
    pub(crate) module: Arc<dyn Module>,
}

impl Scripts {
    /// Blocks, and may compile. A script for which `stored` has a module keeps it, and with it the interpreter of that time.
    ///
    /// # Errors
    /// If a new script has a mistake, or the caller may not upload modules. Loading runs its code, so a plan needs that right too.
    pub(crate) fn load(
        plugins: &Plugins,
        caller: &CallContext,
        pipeline: &Pipeline,
        stored: &dyn Fn(&str) -> Option<Digest>,
    ) -> Result<Self, Error> {
        let mut scripts = Scripts::default();
        for step in pipeline.scripts() {
            if scripts.digests.contains_key(step.name) {
                continue;
            }
            if let Some(digest) = stored(step.name).filter(|digest| plugins.module(digest).is_some()) {
                scripts.digests.insert(step.name.to_owned(), digest);
                continue;
            }

            let allowed = plugins
                .client
                .authorizer()
                .check(caller, Operation::Write, Resource::Modules);
            allowed.map_err(|mut denial| {
                denial.reason += "; a new script needs the right to upload modules";
                client::Error::from(denial)
            })?;

            let loaded = plugins.host.load(&plugins.host.script_module(step.script));
            let module = loaded.map_err(|error| Error::InvalidPipeline(vec![step.refusal(&error)]))?;
            scripts.digests.insert(step.name.to_owned(), module.info().digest);
            scripts.new.push(NewScript {
                script: step.script.clone(),
                module,
            });
        }
        Ok(scripts)
    }

    pub(crate) fn new_module(&self, digest: Digest) -> Option<Arc<dyn Module>> {
        let mut modules = self.new.iter().map(|new| &new.module);
        modules.find(|module| module.info().digest == digest).cloned()
    }

    pub(crate) fn new_info(&self, digest: Digest) -> Option<ModuleInfo> {
        Some(self.new_module(digest)?.info().clone())
    }
}
