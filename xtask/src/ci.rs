//! `ci [STAGE…]`: runs the CI stages side by side, and prints the output of each when it ends.
//!
//! A running stage writes to `target/ci/STAGE.log`. After a failure no stage starts, and the running ones finish.

mod stages;

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Instant;

use anyhow::{Context, bail, ensure};

use self::stages::Stage;
use crate::{console, root};

/// Most stages wait for part of their time, so three keep two cores busy.
const CI_JOBS: usize = 3;
/// The exit code of `timeout` when the limit is reached.
const TIMED_OUT: i32 = 124;
/// What `.ci/build` makes.
const BINARY: &str = "target/ci/release/millstream";
const EXCERPT_LINES: usize = 20;

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    run_stages(&root::path()?, choose(stages::CI, arguments)?, CI_JOBS)
}

/// The soak's stages need an idle disk.
pub(crate) fn run_soak(arguments: &[String]) -> anyhow::Result<()> {
    run_stages(&root::path()?, choose(stages::SOAK, arguments)?, 1)
}

fn choose<'a>(stages: &'a [Stage], names: &[String]) -> anyhow::Result<Vec<&'a Stage>> {
    let known: Vec<&str> = stages.iter().map(|stage| stage.name).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        bail!("unknown stage {name}; the stages are {}", known.join(", "));
    }
    let is_chosen = |stage: &&Stage| names.is_empty() || names.iter().any(|name| name == stage.name);
    Ok(stages.iter().filter(is_chosen).collect())
}

/// A stage waits only for those of its needs that are among `waiting`.
fn run_stages(root: &Path, mut waiting: Vec<&Stage>, jobs: usize) -> anyhow::Result<()> {
    let logs = root.join("target/ci");
    fs::create_dir_all(&logs).with_context(|| format!("create {}", logs.display()))?;
    let log_of = |stage: &Stage| logs.join(format!("{}.log", stage.name));
    let mut unfinished: Vec<&str> = waiting.iter().map(|stage| stage.name).collect();
    let (mut passed, mut failures, mut last_words) = (Vec::new(), Vec::new(), Vec::new());
    let (sender, ended) = mpsc::sync_channel(jobs);
    std::thread::scope(|scope| {
        loop {
            let is_ready = |stage: &&Stage| !stage.needs.iter().any(|name| unfinished.contains(name));
            let running = unfinished.len() - waiting.len();
            let next = waiting.iter().position(is_ready);
            if let Some(index) = next.filter(|_| running < jobs && failures.is_empty()) {
                let (stage, sender, begin) = (waiting.remove(index), sender.clone(), Instant::now());
                console::line(&format!("== {} starts: {}", stage.name, stage.command.join(" ")));
                scope.spawn(move || sender.send((stage, begin, run_stage(root, stage, &log_of(stage)))));
                continue;
            }
            if running == 0 {
                break;
            }
            let (stage, begin, outcome) = ended.recv().expect("this thread holds a sender");
            let seconds = begin.elapsed().as_secs();
            unfinished.retain(|name| *name != stage.name);
            let output = fs::read(log_of(stage)).unwrap_or_default();
            let (name, output) = (stage.name, String::from_utf8_lossy(&output));
            console::line(format!("== {name} ended after {seconds} s\n{output}").trim_end());
            match outcome {
                Ok(()) => passed.push(format!("{name} {seconds} s")),
                Err(error) => {
                    failures.push(format!("{error:#}"));
                    last_words.push(format!("== {name} has failed\n{}", excerpt(&output)));
                }
            }
        }
    });
    // The output of other stages has followed, and a CI service may keep only the end of the log.
    last_words.iter().for_each(|text| console::line(text));
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    ensure!(
        unfinished.is_empty(),
        "these stages wait for each other: {}",
        unfinished.join(", ")
    );
    console::line(&format!("every stage passed: {}", passed.join(", ")));
    Ok(())
}

/// The lines from the first test that has failed, or else the last ones.
fn excerpt(output: &str) -> String {
    let lines = Vec::from_iter(output.lines());
    let first_failure = lines
        .iter()
        .position(|line| line.starts_with("FAIL") || line.starts_with("---- "));
    let start = first_failure.unwrap_or(lines.len().saturating_sub(EXCERPT_LINES));
    lines[start..lines.len().min(start + EXCERPT_LINES)].join("\n")
}

/// `timeout` also ends the stage's child processes.
fn run_stage(root: &Path, stage: &Stage, log: &Path) -> anyhow::Result<()> {
    let output = File::create(log).with_context(|| format!("create {}", log.display()))?;
    let uses_build = stage.needs.contains(&"build") && std::env::var_os("MILLSTREAM").is_none();
    let mut command = Command::new("timeout");
    // Cargo sets these for this program. The build script of ring watches them, so each new checkout would compile ring again.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_MANIFEST_", "CARGO_PKG_"]
            .iter()
            .any(|it| name.to_string_lossy().starts_with(it))
        {
            command.env_remove(name);
        }
    }
    let status = command
        .args(["--kill-after=30", &stage.limit_seconds.to_string()])
        .args(stage.command)
        .envs(stage.environment.iter().copied())
        .envs(uses_build.then(|| ("MILLSTREAM", root.join(BINARY))))
        .current_dir(root)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(output)
        .status()
        .with_context(|| format!("start stage {}", stage.name))?;
    ensure!(
        status.code() != Some(TIMED_OUT),
        "stage {} took longer than {} s",
        stage.name,
        stage.limit_seconds
    );
    ensure!(status.success(), "stage {} failed: {status}", stage.name);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_in_scratch(stages: &[Stage], jobs: usize) -> (Result<(), String>, String) {
        let root = std::env::temp_dir().join(format!("millstream-ci-{}-{}", std::process::id(), stages[0].name));
        let outcome = run_stages(&root, stages.iter().collect(), jobs).map_err(|error| error.to_string());
        let order = fs::read_to_string(root.join("order")).unwrap_or_default();
        fs::remove_dir_all(&root).unwrap();
        (outcome, order)
    }

    #[test]
    fn an_unknown_stage_is_an_error_that_lists_the_stages() {
        let error = run(&["nonsense".to_owned()]).unwrap_err().to_string();
        assert!(error.contains("nonsense") && error.contains("suites"), "{error}");
    }

    #[test]
    fn every_needed_stage_exists() {
        for name in stages::CI.iter().flat_map(|stage| stage.needs) {
            assert!(stages::CI.iter().any(|stage| stage.name == *name), "{name}");
        }
    }

    #[test]
    fn stages_run_side_by_side_and_after_those_that_they_need() {
        let stages = [
            Stage::new("last", 60, &["sh", "-c", "echo last >>order"]).after(&["waits", "not-chosen"]),
            Stage::new(
                "waits",
                60,
                &[
                    "sh",
                    "-c",
                    "until [ -s order ]; do sleep 0.01; done; echo waits >>order",
                ],
            ),
            Stage::new("first", 60, &["sh", "-c", "echo first >>order"]),
        ];
        assert_eq!(run_in_scratch(&stages, 2), (Ok(()), "first\nwaits\nlast\n".to_owned()));
    }

    #[test]
    fn no_stage_starts_after_a_failure() {
        let stages = [
            Stage::new("broken", 60, &["false"]),
            Stage::new("next", 60, &["sh", "-c", "echo next >>order"]),
        ];
        let error = "stage broken failed: exit status: 1".to_owned();
        assert_eq!(run_in_scratch(&stages, 1), (Err(error), String::new()));
    }
}
