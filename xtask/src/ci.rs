//! `ci [STAGE…]`: runs the stages that `make test-all` adds to `make test`, side by side, and prints the output of each when it ends.
//!
//! A running stage writes to `target/ci/STAGE.log`. After a failure no stage starts, and the running ones finish.

pub(crate) mod stages;

use std::fs;
use std::path::Path;
use std::sync::mpsc;
use std::time::Instant;

use anyhow::{Context, bail, ensure};

use crate::stage::{Stage, excerpt};
use crate::{console, root};

/// Most stages wait for part of their time, so three keep two cores busy.
const CI_JOBS: usize = 3;
/// What `.ci/build` makes.
const BINARY: &str = "target/ci/release/millstream";

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    run_stages(&root::path()?, choose(stages::CI, arguments)?, CI_JOBS)
}

/// For stages that need an idle disk.
pub(crate) fn run_one_by_one(stages: &[Stage], names: &[String]) -> anyhow::Result<()> {
    run_stages(&root::path()?, choose(stages, names)?, 1)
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
                console::line(&format!("== {} starts: {}", stage.name, stage.command_line()));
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

/// A stage that needs the build tests its binary, unless the user names another.
fn run_stage(root: &Path, stage: &Stage, log: &Path) -> anyhow::Result<()> {
    let uses_build = stage.needs.contains(&"build") && std::env::var_os("MILLSTREAM").is_none();
    stage.run(root, log, uses_build.then(|| root.join(BINARY)).as_deref())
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
