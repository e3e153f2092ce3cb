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
        .args(case_files(Path::new(directory))?)
        .status()
        .context("start the runner")?;
    ensure!(status.success(), "the window cases failed: {status}");
    Ok(())
}

fn case_files(directory: &Path) -> anyhow::Result<Vec<std::path::PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
