//! `soak NAME [ARGS…]`: runs the tests that take too long for CI. Without a name, it lists them.

mod broken_rules;
mod log;

use std::process::Command;

use anyhow::bail;

use crate::{ci, root};

/// Each name, its command and the arguments to use if none are given.
const COMMANDS: &[(&str, &[&str], &[&str])] = &[
    ("browser", &["tests/run", "browser"], &[]),
    (
        "chaos",
        &["tests/chaos/run", "--all-groups"],
        &["--seconds", "3600", "--available-within", "5"],
    ),
    ("cluster", &["tests/cluster/run"], &["--all", "--kafka-tools"]),
    ("demo", &["tests/acceptance/demo.py"], &[]),
    ("fuzz", &["tests/fuzz/run"], &[]),
    (
        "pipelines",
        &["tests/cluster/run"],
        &["--jobs", "1", "pipeline_results"],
    ),
    (
        "properties",
        &[
            "env",
            "PROPTEST_CASES=10000",
            "cargo",
            "test",
            "--workspace",
            "--test",
            "task",
        ],
        &[],
    ),
    ("sandbox", &["tests/acceptance/sandbox.py"], &[]),
    ("languages", &["tests/acceptance/languages.py"], &[]),
    (
        "simulator",
        &["cargo", "run", "--release", "--package", "simulator", "--"],
        &["--seeds", "20000"],
    ),
    ("upstream", &["tests/upstream/run"], &[]),
    ("workers", &["tests/cluster/run"], &["--jobs", "1", "workers"]),
];

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    let (name, rest) = arguments
        .split_first()
        .map_or(("", arguments), |(name, rest)| (name, rest));
    let (command, defaults) = match (name, COMMANDS.iter().find(|(known, ..)| *known == name)) {
        ("acceptance", _) => return ci::run_soak(rest),
        ("log", _) => return log::run(arguments),
        ("broken-rules", _) => return broken_rules::run(rest),
        (_, Some((_, command, defaults))) => (command, if rest.is_empty() { *defaults } else { &[] }),
        (_, None) => {
            let names: Vec<&str> = COMMANDS.iter().map(|(name, ..)| *name).collect();
            bail!(
                "usage: soak NAME [ARGS…], where NAME is acceptance, broken-rules, log, {}",
                names.join(", ")
            );
        }
    };
    let mut process = Command::new(command[0]);
    root::run(name, process.args(&command[1..]).args(defaults).args(rest))
}
