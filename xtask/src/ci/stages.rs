//! The stages of CI. A free job takes the first stage that is ready, so the quick checks and the long stages come first.
//!
//! Stages run side by side: each uses its own directories and claims its ports.

use crate::stage::Stage;

/// A test of the binary that the stage `build` makes.
const fn black_box(name: &'static str, limit_seconds: u32, command: &'static [&'static str]) -> Stage {
    Stage::new(name, limit_seconds, command).after(&["set-up", "plugins", "build"])
}

pub(crate) const CI: &[Stage] = &[
    Stage::new("format", 120, &["cargo", "fmt", "--all", "--check"]),
    Stage::new("plugins", 900, &["cargo", "xtask", "plugins"]),
    // With a shared build directory, the plugins would wait for this stage's lock.
    Stage::new("build", 3600, &[".ci/build"]).after(&["plugins"]),
    Stage::new("set-up", 900, &["tests/setup"]),
    // The Rust tests that `make test` ignores.
    Stage::new(
        "ignored-tests",
        1800,
        &["cargo", "test", "--locked", "--workspace", "--tests", "--", "--ignored"],
    )
    .after(&["plugins"]),
    Stage::new(
        "lints",
        3600,
        &[
            "cargo",
            "clippy",
            "--locked",
            "--workspace",
            "--all-targets",
            "--",
            "--deny",
            "warnings",
        ],
    )
    .after(&["ignored-tests"]),
    Stage::new("script-lints", 300, &["tests/lint"]).after(&["set-up"]),
    Stage::new("dependencies", 300, &["packaging/check_dependencies.py"]),
    Stage::new("demo-module", 120, &["plugins/demo-module", "--check"]).after(&["plugins"]),
    Stage::new("interpreter", 120, &["plugins/javascript-interpreter", "--check"]),
    Stage::new("go-sdk", 600, &["go", "-C", "plugins/sdk/go", "test", "./internal/..."]),
    Stage::new("javascript-sdk", 300, &["tests/sdk/javascript.mjs"]),
    Stage::new("python-sdk", 300, &["tests/sdk/python.py"]),
    Stage::new("web-ui", 900, &["web-ui/build/run", "--check"]),
    // The cases whose names have one of these words. `cargo xtask soak browser` runs all, in ten minutes.
    black_box(
        "browser",
        900,
        &[
            "tests/run",
            "browser",
            "--case",
            "login schema digit first_ security_policy edit_loses an_import eight_tabs behind_deleted stored_bytes \
             search_counts their_parts_at_1280 aggregator_at_1280 dropped_lines sinks_are_linked sources_are_linked \
             killed_broker",
        ],
    ),
    black_box("http", 2700, &["tests/run", "http"]),
    black_box("suites", 1200, &["tests/run", "--skip", "browser", "--skip", "http"]),
    black_box("chaos", 900, &["tests/chaos/run", "--seconds", "90"]),
    black_box("cluster", 1800, &["tests/cluster/run"]),
    // `cargo xtask soak acceptance` also tests the packages.
    black_box(
        "tutorials",
        300,
        &["tests/install/run", "readme", "cluster", "security"],
    ),
    // The other variants take minutes more. `cargo xtask soak demo` runs them all.
    black_box("demo", 900, &["tests/acceptance/demo.py", "--only", "model,command"]),
    black_box("released", 1200, &["tests/released/run"]),
    // It runs a program with Cargo, which would wait for the lock of the lints.
    black_box("hostile-fields", 600, &["tests/acceptance/hostile-fields.py"]).after(&["set-up", "build", "lints"]),
    black_box("instructions", 900, &["tests/bench/budgets.py"]),
    black_box("scripts", 600, &["tests/acceptance/scripts.py"]),
    black_box("poison", 600, &["tests/acceptance/poison.py"]),
    black_box("wasm-refusals", 300, &["tests/acceptance/wasm-refusals.py"]),
    black_box("kill-9", 300, &["tests/acceptance/kill9.py", "--rounds", "3"]),
    // The soaks of the first two names also move the clock, and run more rounds.
    black_box(
        "disk-faults",
        600,
        &["tests/acceptance/disk-faults.py", "--skip", "clock-jumps"],
    ),
    black_box("power-loss", 600, &["tests/acceptance/power-loss.py", "--rounds", "10"]),
    black_box("full-disk", 600, &["tests/acceptance/full-disk.py"]),
    black_box("healing-disks", 300, &["tests/acceptance/healing-disks.py"]),
    black_box("stop", 300, &["tests/acceptance/stop.py"]),
    black_box("fsync-order", 300, &["tests/acceptance/fsync-order.py"]),
    black_box("monitoring", 300, &["tests/acceptance/monitoring.py"]),
    // `make test` runs the seeds below these.
    black_box(
        "simulator",
        600,
        &["target/ci/release/simulator", "--from", "10", "--seeds", "190"],
    ),
    black_box("retention-keys", 120, &["tests/acceptance/retention-keys.py"]),
    black_box("configuration", 300, &["tests/acceptance/configuration.py"]),
    // `cargo xtask soak languages` builds and tests the examples in all languages.
    black_box("plugin-tests", 300, &["tests/acceptance/plugin-tests.py"]),
];
