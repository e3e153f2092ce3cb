//! Loads modules in the command's own process.

use std::path::PathBuf;
use std::sync::Arc;

use plugin::{Host, Module};

/// Keeps the native code in the user's cache, so that the next test does not compile the same interpreter again.
pub(crate) fn load_module(bytes: &[u8]) -> anyhow::Result<Arc<dyn Module>> {
    // A home directory that cannot be written only costs time.
    let engine = wasm::Engine::new(cache_folder()).or_else(|_| wasm::Engine::new(None))?;
    Ok(engine.load(bytes)?)
}

fn cache_folder() -> Option<PathBuf> {
    let folder = |variable| {
        std::env::var_os(variable)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let caches = folder("XDG_CACHE_HOME").or_else(|| Some(folder("HOME")?.join(".cache")))?;
    Some(caches.join("millstream/modules"))
}
