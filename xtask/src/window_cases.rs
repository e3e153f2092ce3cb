//! `cargo xtask window-cases DIR --plugin native|wasm`: runs each recorded case in several batch sizes and with crashes.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::{plugins, root};

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (directory, plugin) = match arguments[..] {
        [directory] => (directory, "native"),
        [directory, "--plugin", plugin] | ["--plugin", plugin, directory] => (directory, plugin),
        _ => bail!("usage: window-cases DIR --plugin native|wasm"),
    };
    let plugins = match plugin {
        "native" => "native".into(),
        "wasm" => plugins::run(&[]).and_then(|()| root::path())?.join("target/plugins"),
        other => bail!("unknown plugin {other}; expected native or wasm"),
    };
    // The runner is an example of the `wasm` crate. Linking it into xtask would add minutes to every command.
    let status = Command::new("cargo")
        .args(["run", "--quiet", "--example", "window_cases", "--"])
        .arg(plugins)
        .args(root::files_with_extension(Path::new(directory), "json")?)
        .status()
        .context("start the runner")?;
    ensure!(status.success(), "the window cases failed: {status}");
    Ok(())
}
