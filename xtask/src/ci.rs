//! `ci [STAGE…]`: runs the CI stages. The quick checks come first, and the rest is ordered to keep the cores busy.
//!
//! Each stage has a timeout of several times its duration on two cores with cold caches. The timeout only detects
//! hangs. `timeout` also ends the stage's child processes.

use std::path::Path;
use std::process::Command;
use std::thread::ScopedJoinHandle;
use std::time::Instant;

use anyhow::{Context, bail, ensure};

use crate::{console, root};

struct Stage {
    name: &'static str,
    limit_seconds: u32,
    command: &'static [&'static str],
    environment: &'static [(&'static str, &'static str)],
}

/// Runs clippy as part of the test build, so that dependencies are not processed twice. These are the variables that
/// `cargo clippy -- --deny warnings` sets.
const LINTED: &[(&str, &str)] = &[
    ("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"),
    ("CLIPPY_ARGS", "--deny__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__"),
];

const STAGES: &[Stage] = &[
    Stage {
        name: "format",
        limit_seconds: 60,
        command: &["cargo", "fmt", "--all", "--check"],
        environment: &[],
    },
    Stage {
        name: "set-up",
        limit_seconds: 900,
        command: &["tests/setup"],
        environment: &[],
    },
    // Runs before the Rust builds, so that the tested binary includes the UI.
    Stage {
        name: "web-ui",
        limit_seconds: 600,
        command: &["web-ui/build/run", "--check"],
        environment: &[],
    },
    // About 3 s.
    Stage {
        name: "script-lints",
        limit_seconds: 300,
        command: &["tests/lint"],
        environment: &[],
    },
    // About 3 s.
    Stage {
        name: "dependencies",
        limit_seconds: 300,
        command: &["packaging/check_dependencies.py"],
        environment: &[],
    },
    Stage {
        name: "plugins",
        limit_seconds: 900,
        command: &["cargo", "xtask", "plugins"],
        environment: &[],
    },
    // Under 1 s.
    Stage {
        name: "demo-module",
        limit_seconds: 120,
        command: &["plugins/demo-module", "--check"],
        environment: &[],
    },
    Stage {
        name: "build",
        limit_seconds: 3000,
        command: &[
            "cargo",
            "build",
            "--release",
            "--package",
            "millstream",
            "--package",
            "simulator",
        ],
        environment: &[],
    },
    // Runs beside the next stages, which mostly wait, and takes only the CPU time that they leave.
    Stage {
        name: "lints",
        limit_seconds: 3000,
        command: &["nice", "-19", "cargo", "build", "--workspace", "--all-targets"],
        environment: LINTED,
    },
    // About 30 s.
    Stage {
        name: "released",
        limit_seconds: 300,
        command: &["tests/released/run"],
        environment: &[],
    },
    // About 5 s.
    Stage {
        name: "configuration",
        limit_seconds: 300,
        command: &["tests/acceptance/configuration.py"],
        environment: &[],
    },
    // About 12 s.
    Stage {
        name: "proxies",
        limit_seconds: 300,
        command: &["tests/acceptance/proxies.py"],
        environment: &[],
    },
    // About 45 s, half of it for debootstrap.
    Stage {
        name: "install",
        limit_seconds: 900,
        command: &["tests/install/run"],
        environment: &[],
    },
    Stage {
        name: "suites",
        limit_seconds: 1800,
        command: &["tests/run"],
        environment: &[],
    },
    // About 70 s.
    Stage {
        name: "cluster",
        limit_seconds: 1200,
        command: &["tests/cluster/run"],
        environment: &[],
    },
    Stage {
        name: "wasm-refusals",
        limit_seconds: 300,
        command: &["tests/acceptance/wasm-refusals.py"],
        environment: &[],
    },
    // About 5 s. `cargo xtask soak languages` builds and tests the examples in all languages.
    Stage {
        name: "plugin-tests",
        limit_seconds: 300,
        command: &["tests/acceptance/plugin-tests.py"],
        environment: &[],
    },
    Stage {
        name: "poison",
        limit_seconds: 600,
        command: &["tests/acceptance/poison.py"],
        environment: &[],
    },
    Stage {
        name: "demo",
        limit_seconds: 900,
        // The other variants take minutes more; `cargo xtask soak demo` runs them all.
        command: &["tests/acceptance/demo.py", "--only", "model,command"],
        environment: &[],
    },
    Stage {
        name: "retention-keys",
        limit_seconds: 120,
        command: &["tests/acceptance/retention-keys.py"],
        environment: &[],
    },
    Stage {
        name: "kill-9",
        limit_seconds: 300,
        command: &["tests/acceptance/kill9.py", "--rounds", "3"],
        environment: &[],
    },
    Stage {
        name: "stop",
        limit_seconds: 300,
        command: &["tests/acceptance/stop.py"],
        environment: &[],
    },
    Stage {
        name: "fsync-order",
        limit_seconds: 180,
        command: &["tests/acceptance/fsync-order.py"],
        environment: &[],
    },
    // About 200 s, beside the next stages.
    Stage {
        name: "chaos",
        limit_seconds: 900,
        command: &["tests/chaos/run", "--seconds", "180"],
        environment: &[],
    },
    // About 10 s.
    Stage {
        name: "simulator",
        limit_seconds: 600,
        command: &["sh", "-c", "${CARGO_TARGET_DIR:-target}/release/simulator --seeds 500"],
        environment: &[],
    },
    Stage {
        name: "tests",
        limit_seconds: 1200,
        command: &["cargo", "test", "--workspace"],
        environment: LINTED,
    },
    Stage {
        name: "hostile-fields",
        limit_seconds: 300,
        command: &["tests/acceptance/hostile-fields.py"],
        environment: LINTED,
    },
];

/// The stages that do not fit into the 30 minutes of CI. `cargo xtask soak acceptance` runs them, in about 160 s.
const SOAK_STAGES: &[Stage] = &[
    Stage {
        name: "restart",
        limit_seconds: 300,
        command: &["tests/acceptance/restart.py"],
        environment: &[],
    },
    Stage {
        name: "processors",
        limit_seconds: 600,
        command: &["tests/acceptance/processors.py"],
        environment: &[],
    },
    Stage {
        name: "compaction",
        limit_seconds: 600,
        // Kafka's tester and the full comparison with Kafka take minutes. `cargo xtask accept compaction` runs them.
        command: &["tests/acceptance/compaction.py", "--only", "worked"],
        environment: &[],
    },
    Stage {
        name: "move-directories",
        limit_seconds: 300,
        command: &["tests/acceptance/move-directories.py", "--rounds", "2"],
        environment: &[],
    },
    Stage {
        name: "crash-sweep",
        limit_seconds: 600,
        // Samples a few calls of each kind in the busiest scenario. `cargo xtask accept crash-sweep` covers all.
        command: &["tests/acceptance/crash-sweep.py", "--quick", "--scenario", "compaction"],
        environment: &[],
    },
    Stage {
        name: "bit-flips",
        limit_seconds: 600,
        // Flips ten bits per partition, then tests groups and the scrubber. `cargo xtask accept bit-flips` flips 1,000.
        command: &["tests/acceptance/bit-flips.py", "--flips", "100"],
        environment: &[],
    },
];

/// The following stages run beside each of these, until the next of these. The chaos test mostly waits and has its own
/// network.
const BACKGROUND_STAGES: [&str; 2] = ["lints", "chaos"];

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    run_stages(STAGES, arguments)
}

pub(crate) fn run_soak(arguments: &[String]) -> anyhow::Result<()> {
    run_stages(SOAK_STAGES, arguments)
}

fn run_stages(stages: &[Stage], arguments: &[String]) -> anyhow::Result<()> {
    let root = root::path()?;
    for name in arguments {
        if !stages.iter().any(|stage| stage.name == name) {
            let names: Vec<&str> = stages.iter().map(|stage| stage.name).collect();
            bail!("unknown stage {name}; the stages are {}", names.join(", "));
        }
    }
    let timed = |stage: &Stage| {
        let begin = Instant::now();
        run_stage(&root, stage).map(|()| format!("{} {} s", stage.name, begin.elapsed().as_secs()))
    };
    let summary = std::thread::scope(|scope| {
        let (mut summary, mut background) = (Vec::new(), None);
        for stage in stages
            .iter()
            .filter(|it| arguments.is_empty() || arguments.iter().any(|name| name == it.name))
        {
            let is_background = BACKGROUND_STAGES.contains(&stage.name);
            let ended = background.take_if(|thread: &mut StageThread<'_>| is_background || thread.is_finished());
            summary.extend(ended.map(join).transpose()?);
            match is_background {
                true => background = Some(scope.spawn(|| timed(stage))),
                false => summary.push(timed(stage)?),
            }
        }
        summary.extend(background.map(join).transpose()?);
        anyhow::Ok(summary)
    })?;
    console::line(&format!("every stage passed: {}", summary.join(", ")));
    Ok(())
}

type StageThread<'scope> = ScopedJoinHandle<'scope, anyhow::Result<String>>;

fn join(thread: StageThread<'_>) -> anyhow::Result<String> {
    thread.join().ok().context("a background stage panicked")?
}

fn run_stage(root: &Path, stage: &Stage) -> anyhow::Result<()> {
    console::line(&format!("== {}: {}", stage.name, stage.command.join(" ")));
    let status = Command::new("timeout")
        .args(["--kill-after=30", &stage.limit_seconds.to_string()])
        .args(stage.command)
        .envs(stage.environment.iter().copied())
        .current_dir(root)
        .status()
        .with_context(|| format!("start stage {}", stage.name))?;
    ensure!(
        status.code() != Some(124),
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

    #[test]
    fn an_unknown_stage_is_an_error_that_lists_the_stages() {
        let error = run(&["nonsense".to_owned()]).unwrap_err().to_string();
        assert!(error.contains("nonsense") && error.contains("suites"), "{error}");
    }
}
