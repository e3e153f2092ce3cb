//! Compiles a Rust plugin with cargo and wraps the module as a component.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};
use serde_json::Value;
use wit_component::ComponentEncoder;

use super::Built;

const TARGET: &str = "wasm32-unknown-unknown";
/// Name prefix of the custom sections that hold a module's interface.
const INTERFACE: &[u8] = b"component-type";
/// If this variable is set, cargo builds the standard library itself.
const BUILD_STD: &str = "CARGO_UNSTABLE_BUILD_STD";

pub(super) fn build(folder: &Path) -> anyhow::Result<Built> {
    ensure_standard_library(folder)?;
    let core = compile(folder)?;
    let bytes = std::fs::read(&core).with_context(|| format!("reading {}", core.display()))?;
    Ok(Built {
        component: component(&bytes).with_context(|| format!("creating a component from {}", core.display()))?,
        default_file: beside(&core),
    })
}

/// `a_b.wasm` gives `a-b.component.wasm`.
fn beside(core: &Path) -> PathBuf {
    let stem = core.file_stem().unwrap_or_default().to_string_lossy().replace('_', "-");
    core.with_file_name(format!("{stem}.component.wasm"))
}

/// Wraps a core module, using the interface that the SDK embedded in it.
fn component(core: &[u8]) -> anyhow::Result<Vec<u8>> {
    let carries = core.windows(INTERFACE.len()).any(|bytes| bytes == INTERFACE);
    ensure!(
        carries,
        "the module declares no interface: build it with millstream-sdk"
    );
    ComponentEncoder::default().validate(true).module(core)?.encode()
}

/// Runs rustc in the plugin's directory, because a toolchain file there may select another compiler.
fn ensure_standard_library(folder: &Path) -> anyhow::Result<()> {
    if std::env::var_os(BUILD_STD).is_some() {
        return Ok(());
    }
    let compiler = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let said = Command::new(&compiler)
        .args(["--print", "target-libdir", "--target", TARGET])
        .current_dir(folder)
        .output()
        .with_context(|| format!("starting {}: is Rust installed?", compiler.display()))?;
    let library = PathBuf::from(String::from_utf8_lossy(&said.stdout).trim());
    ensure!(
        said.status.success() && library.is_dir(),
        "Rust's standard library for {TARGET} is not installed: run `rustup target add {TARGET}` in {}",
        folder.display()
    );
    Ok(())
}

/// Runs cargo and returns the path of the core module.
fn compile(folder: &Path) -> anyhow::Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let child = Command::new(&cargo)
        .args(["build", "--release", "--target", TARGET])
        .arg("--message-format=json-render-diagnostics")
        .current_dir(folder)
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("starting {}: is Rust installed?", cargo.display()))?;
    let ended = child.wait_with_output().context("waiting for cargo")?;
    ensure!(ended.status.success(), "cargo could not build {}", folder.display());
    let made: Vec<PathBuf> = String::from_utf8_lossy(&ended.stdout)
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .filter_map(|message| module_of(&message))
        .collect();
    match <[PathBuf; 1]>::try_from(made) {
        Ok([module]) => Ok(module),
        Err(made) if made.is_empty() => bail!(
            "{} produces no WebAssembly module: its Cargo.toml needs `crate-type = [\"cdylib\"]` in [lib]",
            folder.display()
        ),
        Err(made) => bail!(
            "{} produces {} modules: specify the directory of one plugin",
            folder.display(),
            made.len()
        ),
    }
}

/// The module path in a JSON message from cargo, if any.
fn module_of(message: &Value) -> Option<PathBuf> {
    if message["reason"] != "compiler-artifact" {
        return None;
    }
    let files = message["filenames"].as_array()?;
    let mut files = files.iter().filter_map(Value::as_str).map(PathBuf::from);
    files.find(|file| file.extension().is_some_and(|ending| ending == "wasm"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_cargo_says_it_made_is_taken() {
        let made = json!({"reason": "compiler-artifact", "filenames": ["/t/a_b.d", "/t/a_b.wasm"]});
        assert_eq!(module_of(&made), Some(PathBuf::from("/t/a_b.wasm")));
        let library = json!({"reason": "compiler-artifact", "filenames": ["/t/liba.rlib"]});
        assert_eq!(module_of(&library), None);
        assert_eq!(
            module_of(&json!({"reason": "build-finished", "filenames": ["a.wasm"]})),
            None
        );
    }

    #[test]
    fn components_stand_beside_their_modules() {
        assert_eq!(beside(Path::new("/t/a_b.wasm")), PathBuf::from("/t/a-b.component.wasm"));
    }

    #[test]
    fn a_module_without_an_interface_is_no_plugin() {
        let error = component(b"\0asm\x01\0\0\0").unwrap_err().to_string();
        assert!(error.contains("millstream-sdk"), "{error}");
        assert!(component(b"component-type, but no module").is_err());
    }
}
