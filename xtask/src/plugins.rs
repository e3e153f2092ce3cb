//! `plugins`: builds the plugins in `plugins/` as components in `target/plugins`.
//!
//! The build is skipped if the sources are unchanged. Tests that need plugins may run this command concurrently.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use wit_component::ComponentEncoder;

use crate::{console, root};

/// The file that holds the source digest of the last build.
const STAMP: &str = "sources";

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    ensure!(arguments.is_empty(), "usage: plugins");
    let root = root::path()?;
    let out = root.join("target/plugins");
    fs::create_dir_all(&out).with_context(|| format!("create {}", out.display()))?;
    let lock = File::create(out.join("lock")).context("create the lock file")?;
    lock.lock().context("wait for another build of the plugins")?;
    let sources = sources(&root)?;
    let stamp = out.join(STAMP);
    if fs::read_to_string(&stamp).is_ok_and(|built| built == sources) {
        return Ok(());
    }
    let cores = out.join("core");
    build(&root, &out, &cores)?;
    for core in root::files_with_extension(&cores, "wasm")? {
        let name = core.file_name().context("a module has a name")?;
        let bytes = fs::read(&core).with_context(|| format!("read {}", core.display()))?;
        let component = component(&bytes).with_context(|| format!("convert {} to a component", core.display()))?;
        fs::write(out.join(name), &component).with_context(|| format!("write {}", name.display()))?;
        console::line(&format!(
            "{} ({} KiB)",
            out.join(name).display(),
            component.len() / 1024
        ));
    }
    fs::write(&stamp, sources).context("write the build stamp")
}

/// Builds the core modules into an empty directory, so that removed plugins leave nothing behind.
fn build(root: &Path, out: &Path, cores: &Path) -> anyhow::Result<()> {
    if cores.exists() {
        fs::remove_dir_all(cores).context("remove the last build's modules")?;
    }
    let status = Command::new(root.join("plugins/build"))
        .arg(cores)
        .env("CARGO_TARGET_DIR", out.join("build"))
        // The plugin build must not inherit this program's toolchain settings.
        .env_remove("RUSTUP_TOOLCHAIN")
        .env_remove("CARGO")
        .env_remove("RUSTC")
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .status()
        .context("start plugins/build")?;
    ensure!(status.success(), "plugins/build failed: {status}");
    Ok(())
}

/// A core module built with the SDK carries the interface that it was written for.
fn component(core: &[u8]) -> anyhow::Result<Vec<u8>> {
    ComponentEncoder::default().validate(true).module(core)?.encode()
}

/// A digest of everything that the components are made of.
fn sources(root: &Path) -> anyhow::Result<String> {
    let mut files = root::files(root)?;
    files.retain(|file| {
        file.starts_with("plugins") || file.starts_with("wit") || file == Path::new("xtask/src/plugins.rs")
    });
    root::digest(root, files)
}
