//! Compiles a Rust plugin with cargo. For WASI, cargo links a component. Without it, the module is wrapped here.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};
use serde_json::Value;
use wit_component::ComponentEncoder;

use super::Built;
use crate::output::tell;

const WASI_TARGET: &str = "wasm32-wasip2";
/// Has no clock, random numbers or standard output.
const BARE_TARGET: &str = "wasm32-unknown-unknown";
const COMPONENT_HEADER: &[u8] = b"\0asm\x0d\0\x01\0";
/// Every plugin exports this interface.
const INTERFACE: &[u8] = b"millstream:plugin/lifecycle";
/// If this variable is set, cargo builds the standard library itself.
const BUILD_STD: &str = "CARGO_UNSTABLE_BUILD_STD";

pub(super) fn build(folder: &Path) -> anyhow::Result<Built> {
    let core = compile(folder, target(folder)?)?;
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

/// Wraps a core module, using the interface that the SDK embedded in it. A component stays as it is.
fn component(core: &[u8]) -> anyhow::Result<Vec<u8>> {
    let carries = core.windows(INTERFACE.len()).any(|bytes| bytes == INTERFACE);
    ensure!(
        carries,
        "the module declares no interface: build it with millstream-sdk"
    );

    if core.starts_with(COMPONENT_HEADER) {
        return Ok(core.to_vec());
    }
    ComponentEncoder::default().validate(true).module(core)?.encode()
}

fn target(folder: &Path) -> anyhow::Result<&'static str> {
    // WASI's standard library needs a C library, which cargo cannot build.
    if std::env::var_os(BUILD_STD).is_some() {
        return Ok(BARE_TARGET);
    }

    let [preferred, other] = if prefers_wasi(folder) {
        [WASI_TARGET, BARE_TARGET]
    } else {
        [BARE_TARGET, WASI_TARGET]
    };
    if is_installed(folder, preferred)? {
        return Ok(preferred);
    }

    let advice = format!("run `rustup target add {preferred}` in {}", folder.display());
    ensure!(
        is_installed(folder, other)?,
        "Rust's standard library for {preferred} is not installed: {advice}"
    );
    if other == BARE_TARGET {
        tell(&format!(
            "building without a clock, random numbers and printing; to get them, {advice}"
        ));
    }
    Ok(other)
}

/// `wasm init` writes this line. Older projects keep their target, because their code and cargo settings may depend on it.
fn prefers_wasi(folder: &Path) -> bool {
    let setting = format!("target = \"{WASI_TARGET}\"");
    let manifest = std::fs::read_to_string(folder.join("sdk/Cargo.toml")).unwrap_or_default();
    manifest.lines().any(|line| line.trim() == setting)
}

/// Runs rustc in the plugin's directory, because a toolchain file there may select another compiler.
fn is_installed(folder: &Path, target: &str) -> anyhow::Result<bool> {
    let compiler = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let said = Command::new(&compiler)
        .args(["--print", "target-libdir", "--target", target])
        .current_dir(folder)
        .output()
        .with_context(|| format!("starting {}: is Rust installed?", compiler.display()))?;
    let library = PathBuf::from(String::from_utf8_lossy(&said.stdout).trim());
    Ok(said.status.success() && library.is_dir())
}

/// Runs cargo and returns the path of the module or component.
fn compile(folder: &Path, target: &str) -> anyhow::Result<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let child = Command::new(&cargo)
        .args(["build", "--release", "--target", target])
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
        assert!(component(INTERFACE).is_err());
        assert!(component(COMPONENT_HEADER).is_err());
    }

    #[test]
    fn a_component_from_cargo_is_not_wrapped_again() {
        let linked = [COMPONENT_HEADER, INTERFACE].concat();
        assert_eq!(component(&linked).unwrap(), linked);
    }
}
