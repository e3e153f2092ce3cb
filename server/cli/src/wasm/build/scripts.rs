//! Builds JavaScript and Python plugins.
//!
//! The project's copy of the SDK has the build script, so the script always fits the SDK. This module installs the
//! project's dependencies, which include the pinned compiler, and runs the script.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};

use super::{Built, COMPONENT, tool};
use crate::output::tell;
use crate::wasm::engine::load_module;

const NODE: &str = "Node 20 or later, with npm";
const PYTHON: &str = "Python 3.10 or later, with venv";
/// Python's build script leaves this file if the top-level code has failed in this machine's version of Python.
const UNCHECKED: &str = "build/unchecked";

pub(super) fn build_javascript(folder: &Path) -> anyhow::Result<Built> {
    require(folder, &["package.json", "sdk/build.js"])?;
    install(folder, &["package.json", "sdk/package.json"], "node_modules", || {
        // The compiler is a development dependency, which npm omits if NODE_ENV is `production`.
        let arguments = ["install", "--include=dev", "--no-audit", "--no-fund"];
        tool::run(Command::new("npm").args(arguments), folder, NODE)
    })?;
    tool::run(Command::new("node").arg("sdk/build.js"), folder, NODE)?;
    built(folder)
}

pub(super) fn build_python(folder: &Path) -> anyhow::Result<Built> {
    require(folder, &["requirements.txt", "sdk/millstream/build.py"])?;
    let python = std::path::absolute(folder.join(".venv/bin/python")).context("finding the project's directory")?;
    install(folder, &["requirements.txt"], ".venv", || {
        tool::run(Command::new("python3").args(["-m", "venv", ".venv"]), folder, PYTHON)?;
        let arguments = [
            "--quiet",
            "--disable-pip-version-check",
            "--requirement=requirements.txt",
        ];
        tool::run(
            Command::new(&python).args(["-m", "pip", "install"]).args(arguments),
            folder,
            PYTHON,
        )
    })?;
    let mut build = Command::new(&python);
    build.args(["-m", "millstream.build"]).env("PYTHONPATH", "sdk");
    tool::run(&mut build, folder, PYTHON)?;

    let built = built(folder)?;
    if folder.join(UNCHECKED).exists()
        && let Err(error) = load_module(&built.component)
    {
        fs::remove_file(&built.default_file).with_context(|| format!("removing {COMPONENT}"))?;
        return Err(error);
    }
    Ok(built)
}

fn require(folder: &Path, files: &[&str]) -> anyhow::Result<()> {
    for file in files {
        ensure!(
            folder.join(file).is_file(),
            "{} has no {file}: create a project with `millstream wasm init`",
            folder.display()
        );
    }
    Ok(())
}

/// Runs the installer unless the last installation succeeded with the same manifests.
fn install(
    folder: &Path,
    manifests: &[&str],
    installed: &str,
    installer: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut wanted = Vec::new();
    for manifest in manifests {
        wanted.extend(fs::read(folder.join(manifest)).with_context(|| format!("reading {manifest}"))?);
    }

    let installed = folder.join(installed);
    let stamp = installed.join(".millstream-installed");
    if fs::read(&stamp).is_ok_and(|found| found == wanted) {
        return Ok(());
    }
    tell(&format!(
        "installing the packages of {} in {}",
        manifests.join(" and "),
        installed.display()
    ));
    installer()?;
    fs::write(&stamp, wanted).with_context(|| format!("writing {}", stamp.display()))
}

fn built(folder: &Path) -> anyhow::Result<Built> {
    let file = folder.join(COMPONENT);
    Ok(Built {
        component: fs::read(&file).with_context(|| format!("reading {}", file.display()))?,
        default_file: file,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_are_installed_again_only_after_a_change_or_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        let installs = |manifest: &str, succeeds: bool| {
            fs::write(folder.path().join("manifest"), manifest).unwrap();
            let mut ran = false;
            let installed = install(folder.path(), &["manifest"], "packages", || {
                ran = true;
                fs::create_dir_all(folder.path().join("packages"))?;
                ensure!(succeeds, "no network");
                Ok(())
            });
            assert_eq!(installed.is_ok(), succeeds);
            ran
        };
        assert!(installs("a", false));
        assert!(installs("a", true));
        assert!(!installs("a", true));
        assert!(installs("b", true));
    }
}
