//! Finds the workspace root, lists its files and runs commands in it.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

/// Directories to skip: build outputs, caches, third-party code and node data.
const NOT_OURS: &[&str] = &[
    ".git",
    ".cache",
    "target",
    "node_modules",
    "millstream-data",
    "millstream-cluster",
    "millstream-worker",
    "__pycache__",
];

/// The folder that holds the workspace's manifest.
pub(crate) fn path() -> anyhow::Result<PathBuf> {
    let manifest = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    manifest
        .parent()
        .map(Path::to_path_buf)
        .context("find the workspace root")
}

/// Every file of the checkout, relative to `root`, in a stable order.
pub(crate) fn files(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_path_buf()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).with_context(|| format!("list {}", folder.display()))? {
            let entry = entry?;
            if NOT_OURS.iter().any(|name| entry.file_name() == *name) {
                continue;
            }
            let kind = entry.file_type()?;
            if kind.is_dir() {
                folders.push(entry.path());
            } else if kind.is_file() {
                found.push(entry.path().strip_prefix(root)?.to_path_buf());
            }
        }
    }
    found.sort();
    Ok(found)
}

/// The files of one folder that have this extension, in a stable order.
pub(crate) fn files_with_extension(folder: &Path, extension: &str) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))? {
        found.push(entry?.path());
    }
    found.retain(|path| path.extension().is_some_and(|it| it == extension));
    found.sort();
    Ok(found)
}

/// A digest of the names and contents of these files, which are relative to `root` or absolute.
pub(crate) fn digest(root: &Path, files: impl IntoIterator<Item = PathBuf>) -> anyhow::Result<String> {
    let mut hasher = DefaultHasher::new();
    for file in files {
        let bytes = std::fs::read(root.join(&file)).with_context(|| format!("read {}", file.display()))?;
        (file, bytes).hash(&mut hasher);
    }
    Ok(format!("{:016x}", hasher.finish()))
}

/// Runs a command in the workspace root. The error for a failed command begins with `name`.
pub(crate) fn run(name: &str, command: &mut Command) -> anyhow::Result<()> {
    let status = command.current_dir(path()?).status();
    let status = status.with_context(|| format!("start {}", command.get_program().display()))?;
    ensure!(status.success(), "{name}: {status}");
    Ok(())
}
