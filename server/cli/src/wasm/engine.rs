//! Makes modules of scripts, and loads modules in the command's own process.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use plugin::script::Script;
use plugin::{Host, Module};

/// JavaScript gets its interpreter. A component stays as it is, whatever its name.
pub(super) fn module_of_file(path: &Path, bytes: Vec<u8>) -> anyhow::Result<Vec<u8>> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let ending = path.extension().unwrap_or_default().to_ascii_lowercase();

    match ending.to_str() {
        _ if bytes.starts_with(b"\0asm") => Ok(bytes),
        Some("js" | "mjs") => Ok(wasm::script_module(&Script::of_file(&name, &bytes)?)),
        Some("ts" | "py" | "go" | "rs") => {
            bail!("{name} needs `millstream wasm build` first; only JavaScript runs without a build")
        }
        _ => Ok(bytes),
    }
}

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
