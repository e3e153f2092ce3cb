//! `soak all`: runs every soak, one at a time, and goes on after a failure.
//!
//! `target/soak/passed` lists the soaks that have passed, so the next run repeats only the others. Its first line is a digest of
//! what was tested. A pass says nothing about other sources, so any change starts the run from the beginning.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, ensure};

use super::stages;
use crate::stage::{Stage, excerpt};
use crate::{console, plugins, root};

const FOLDER: &str = "target/soak";

pub(super) fn run(arguments: &[String]) -> anyhow::Result<()> {
    ensure!(arguments.is_empty(), "soak all takes no arguments");
    let root = root::path()?;
    let binary = std::env::var_os("MILLSTREAM").map(PathBuf::from);

    root::run("set-up", Command::new("tests/setup").args(["packages", "soak", "root"]))?;
    if binary.is_none() {
        let build = Stage::new("release", 0, &["make", "release"]);
        root::run(build.name, &mut build.process(&root, &[]))?;
    }
    plugins::run(&[])?;

    run_remaining(&root, &stages::all(), &digest(&root, binary)?)
}

fn run_remaining(root: &Path, stages: &[&Stage], digest: &str) -> anyhow::Result<()> {
    let folder = root.join(FOLDER);
    fs::create_dir_all(&folder).with_context(|| format!("create {FOLDER}"))?;
    let mut progress = Progress::open(folder.join("passed"), digest);
    let mut failed = Vec::new();

    for stage in stages {
        let name = stage.name;
        if progress.has_passed(name) {
            console::line(&format!("== {name} has passed already"));
            continue;
        }

        console::line(&format!("== {name} starts, and writes to {FOLDER}/{name}.log"));
        let log = folder.join(format!("{name}.log"));
        let begin = Instant::now();
        if let Err(error) = stage.run(root, &log, None) {
            let output = fs::read(&log).unwrap_or_default();
            console::line(&format!("{}\n== {error:#}", excerpt(&String::from_utf8_lossy(&output))));
            failed.push(name);
            continue;
        }

        console::line(&format!("== {name} passed after {} s", begin.elapsed().as_secs()));
        progress.add(name)?;
    }

    console::line(&format!(
        "{} passed, {} failed",
        stages.len() - failed.len(),
        failed.len()
    ));
    ensure!(failed.is_empty(), "these soaks failed: {}", failed.join(", "));

    // Most soaks draw new seeds, so a run after a complete one is worth its time.
    fs::remove_file(&progress.file).context("remove the list of passed soaks")
}

struct Progress {
    file: PathBuf,
    /// The digest, and then one name on each line.
    text: String,
}

impl Progress {
    fn open(file: PathBuf, digest: &str) -> Self {
        let mut text = fs::read_to_string(&file).unwrap_or_default();
        if text.lines().next().is_some_and(|tested| tested != digest) {
            console::line("== the sources have changed since the last run, so all soaks run again");
            text.clear();
        }
        if text.is_empty() {
            text = format!("{digest}\n");
        }
        Progress { file, text }
    }

    fn has_passed(&self, name: &str) -> bool {
        self.text.lines().any(|line| line == name)
    }

    /// Replaces the file in one step, so that an interruption cannot cut it.
    fn add(&mut self, name: &str) -> anyhow::Result<()> {
        self.text += &format!("{name}\n");
        let draft = self.file.with_extension("new");
        fs::write(&draft, &self.text)
            .and_then(|()| fs::rename(&draft, &self.file))
            .with_context(|| format!("write {}", self.file.display()))
    }
}

/// A digest of the checkout's files, and of the binary if it is not built from them.
fn digest(root: &Path, binary: Option<PathBuf>) -> anyhow::Result<String> {
    root::digest(root, root::files(root)?.into_iter().chain(binary))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAGES: [&Stage; 3] = [
        &Stage::new("first", 600, &["sh", "-c", "echo first >>order"]),
        &Stage::new("second", 600, &["sh", "-c", "echo second >>order; test -e repaired"]),
        &Stage::new("third", 600, &["sh", "-c", "echo third >>order"]),
    ];

    /// Whether the run passed, and the stages that it ran.
    fn run_in(root: &Path, digest: &str) -> (bool, String) {
        fs::write(root.join("order"), "").unwrap();
        let has_passed = run_remaining(root, &STAGES, digest).is_ok();
        let order = fs::read_to_string(root.join("order")).unwrap();
        (has_passed, order.trim().replace('\n', " "))
    }

    #[test]
    fn a_run_repeats_only_what_has_not_passed_until_all_have() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(run_in(root.path(), "1"), (false, "first second third".to_owned()));
        assert_eq!(run_in(root.path(), "1"), (false, "second".to_owned()));

        fs::write(root.path().join("repaired"), "").unwrap();
        assert_eq!(run_in(root.path(), "1"), (true, "second".to_owned()));
        assert_eq!(run_in(root.path(), "1"), (true, "first second third".to_owned()));
    }

    #[test]
    fn a_changed_source_file_starts_the_run_again() {
        let sources = tempfile::tempdir().unwrap();
        let digest_of = |text: &str| {
            fs::write(sources.path().join("main.rs"), text).unwrap();
            digest(sources.path(), None).unwrap()
        };
        let root = tempfile::tempdir().unwrap();

        run_in(root.path(), &digest_of("old"));

        assert_eq!(run_in(root.path(), &digest_of("old")).1, "second");
        assert_eq!(run_in(root.path(), &digest_of("new")).1, "first second third");
    }
}
