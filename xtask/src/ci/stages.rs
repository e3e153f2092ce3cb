//! The stages of CI and of the acceptance soak. A free job takes the first stage that is ready, so the quick checks and the
//! long stages come first. Stages run side by side: each uses its own directories and claims its ports.
//!
//! A stage's time limit is several times its duration on two cores with cold caches. The limit only detects hangs.

pub(super) struct Stage {
    pub(super) name: &'static str,
    pub(super) limit_seconds: u32,
    pub(super) command: &'static [&'static str],
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// The stages that must pass first.
    pub(super) needs: &'static [&'static str],
}

impl Stage {
    pub(super) const fn new(name: &'static str, limit_seconds: u32, command: &'static [&'static str]) -> Self {
        Stage {
            name,
            limit_seconds,
            command,
            environment: &[],
            needs: &[],
        }
    }

    pub(super) const fn after(self, needs: &'static [&'static str]) -> Self {
        Stage { needs, ..self }
    }

    /// A test of the binary that the stage `build` makes.
    const fn black_box(name: &'static str, limit_seconds: u32, command: &'static [&'static str]) -> Self {
        Stage::new(name, limit_seconds, command).after(&["set-up", "plugins", "build"])
    }

    /// Runs clippy as part of the test build, so that dependencies are not processed twice. These are the variables that
    /// `cargo clippy -- --deny warnings` sets.
    const fn linted(self) -> Self {
        let environment = &[
            ("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"),
            ("CLIPPY_ARGS", "--deny__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__"),
        ];
        Stage { environment, ..self }
    }
}

pub(super) const CI: &[Stage] = &[
    Stage::new("format", 120, &["cargo", "fmt", "--all", "--check"]),
    Stage::new("plugins", 900, &["cargo", "xtask", "plugins"]),
    // With a shared build directory, the plugins would wait for this stage's lock.
    Stage::new("build", 3600, &[".ci/build"]).after(&["plugins"]),
    Stage::new("set-up", 900, &["tests/setup"]),
    Stage::new("lints", 3600, &["cargo", "build", "--workspace", "--all-targets"]).linted(),
    Stage::new("script-lints", 300, &["tests/lint"]).after(&["set-up"]),
    Stage::new("dependencies", 300, &["packaging/check_dependencies.py"]),
    Stage::new("demo-module", 120, &["plugins/demo-module", "--check"]).after(&["plugins"]),
    Stage::new("web-ui", 900, &["web-ui/build/run", "--check"]),
    Stage::new("tests", 1800, &["cargo", "test", "--workspace"])
        .linted()
        .after(&["lints", "plugins"]),
    // The cases whose names have one of these words. `cargo xtask soak browser` runs all, in ten minutes.
    Stage::black_box(
        "browser",
        900,
        &[
            "tests/run",
            "browser",
            "--case",
            "login schema digit first_ security_policy edit_loses",
        ],
    ),
    Stage::black_box("http", 1200, &["tests/run", "http"]),
    Stage::black_box("suites", 1200, &["tests/run", "--skip", "browser", "--skip", "http"]),
    Stage::black_box("chaos", 900, &["tests/chaos/run", "--seconds", "90"]),
    Stage::black_box("cluster", 1200, &["tests/cluster/run"]),
    // `cargo xtask soak acceptance` also tests the packages.
    Stage::black_box(
        "tutorials",
        300,
        &["tests/install/run", "readme", "cluster", "security"],
    ),
    // The other variants take minutes more. `cargo xtask soak demo` runs them all.
    Stage::black_box("demo", 900, &["tests/acceptance/demo.py", "--only", "model,command"]),
    Stage::black_box("released", 600, &["tests/released/run"]),
    Stage::black_box("hostile-fields", 600, &["tests/acceptance/hostile-fields.py"])
        .linted()
        .after(&["set-up", "build", "tests"]),
    Stage::black_box("instructions", 900, &["tests/bench/budgets.py"]),
    Stage::black_box("poison", 600, &["tests/acceptance/poison.py"]),
    Stage::black_box("wasm-refusals", 300, &["tests/acceptance/wasm-refusals.py"]),
    Stage::black_box("kill-9", 300, &["tests/acceptance/kill9.py", "--rounds", "3"]),
    Stage::black_box("stop", 300, &["tests/acceptance/stop.py"]),
    Stage::black_box("fsync-order", 300, &["tests/acceptance/fsync-order.py"]),
    Stage::black_box("monitoring", 300, &["tests/acceptance/monitoring.py"]),
    Stage::black_box("simulator", 600, &["target/ci/release/simulator", "--seeds", "200"]),
    Stage::black_box("retention-keys", 120, &["tests/acceptance/retention-keys.py"]),
    Stage::black_box("configuration", 300, &["tests/acceptance/configuration.py"]),
    // `cargo xtask soak languages` builds and tests the examples in all languages.
    Stage::black_box("plugin-tests", 300, &["tests/acceptance/plugin-tests.py"]),
];

/// The stages that do not fit into the 30 minutes of CI. `cargo xtask soak acceptance` runs them, in about ten minutes.
pub(super) const SOAK: &[Stage] = &[
    Stage::new("install", 900, &["tests/install/run"]),
    Stage::new("schema-limits", 600, &["tests/acceptance/schema-limits.py"]),
    Stage::new("schema-clients", 900, &["tests/acceptance/schema-clients.py"]),
    Stage::new("avro-compatibility", 900, &["tests/acceptance/avro-compatibility.py"]),
    Stage::new("kafka-tools", 900, &["tests/acceptance/kafka-tools.py"]),
    Stage::new("proxies", 300, &["tests/acceptance/proxies.py"]),
    Stage::new("restart", 300, &["tests/acceptance/restart.py"]),
    Stage::new("processors", 600, &["tests/acceptance/processors.py"]),
    // Kafka's tester and the full comparison with Kafka take minutes. `cargo xtask accept compaction` runs them.
    Stage::new(
        "compaction",
        600,
        &["tests/acceptance/compaction.py", "--only", "worked"],
    ),
    Stage::new(
        "move-directories",
        300,
        &["tests/acceptance/move-directories.py", "--rounds", "2"],
    ),
    // Samples a few calls of each kind in the busiest scenario. `cargo xtask accept crash-sweep` covers all.
    Stage::new(
        "crash-sweep",
        600,
        &["tests/acceptance/crash-sweep.py", "--quick", "--scenario", "compaction"],
    ),
    // Flips ten bits per partition, then tests groups and the scrubber. `cargo xtask accept bit-flips` flips 1,000.
    Stage::new("bit-flips", 600, &["tests/acceptance/bit-flips.py", "--flips", "100"]),
];
