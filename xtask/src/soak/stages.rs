//! The tests that take too long for CI. Together with the stages of CI, they run every test script.

use crate::stage::Stage;

const HOUR: u32 = 3600;

/// Every soak, with the quick ones first. A long one replaces the acceptance stage of the same name.
pub(crate) fn all() -> Vec<&'static Stage> {
    let is_complete = |stage: &&Stage| LONG.iter().all(|long| long.name != stage.name);
    ACCEPTANCE.iter().filter(is_complete).chain(LONG).collect()
}

/// `cargo xtask soak acceptance` runs these, in about ten minutes.
pub(super) const ACCEPTANCE: &[Stage] = &[
    Stage::new("install", 900, &["tests/install/run"]),
    Stage::new("kubernetes", 1800, &["tests/kubernetes/run"]),
    Stage::new("schema-limits", 600, &["tests/acceptance/schema-limits.py"]),
    Stage::new("schema-clients", 900, &["tests/acceptance/schema-clients.py"]),
    Stage::new(
        "generated-clients",
        1800,
        &["tests/clients/http/run", "--slow", "openapi_cases"],
    ),
    Stage::new("senders", 900, &["tests/cluster/run", "senders"]),
    Stage::new("avro-compatibility", 900, &["tests/acceptance/avro-compatibility.py"]),
    Stage::new("kafka-tools", 900, &["tests/acceptance/kafka-tools.py"]),
    Stage::new("proxies", 300, &["tests/acceptance/proxies.py"]),
    Stage::new("restart", 300, &["tests/acceptance/restart.py"]),
    Stage::new("processors", 600, &["tests/acceptance/processors.py"]),
    // Kafka's tester and the full comparison with Kafka take minutes. `cargo xtask soak compaction` runs them.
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
    // Samples a few calls of each kind in the busiest scenario. `cargo xtask soak crash-sweep` covers all.
    Stage::new(
        "crash-sweep",
        600,
        &["tests/acceptance/crash-sweep.py", "--quick", "--scenario", "compaction"],
    ),
    // Flips ten bits per partition, then tests groups and the scrubber. `cargo xtask soak bit-flips` flips 1,000.
    Stage::new("bit-flips", 600, &["tests/acceptance/bit-flips.py", "--flips", "100"]),
];

const LONG: &[Stage] = &[
    Stage::new("file-io", HOUR, &["tests/acceptance/file-io.py"]),
    Stage::new("log-tools", HOUR, &["tests/acceptance/log-tools.py"]),
    Stage::new("exchange", HOUR, &["tests/acceptance/exchange.py"]),
    Stage::new("hostile-frames", HOUR, &["tests/acceptance/hostile-frames.py"]),
    Stage::new("kill-9", HOUR, &["tests/acceptance/kill9.py"]),
    Stage::new("power-loss", HOUR, &["tests/acceptance/power-loss.py"]),
    Stage::new("disk-faults", HOUR, &["tests/acceptance/disk-faults.py"]),
    Stage::new("bit-flips", HOUR, &["tests/acceptance/bit-flips.py"]),
    Stage::new("move-directories", HOUR, &["tests/acceptance/move-directories.py"]),
    Stage::new("compaction", HOUR, &["tests/acceptance/compaction.py"]),
    Stage::new("crash-sweep", 4 * HOUR, &["tests/acceptance/crash-sweep.py"]),
    Stage::new("restart-time", HOUR, &["tests/acceptance/restart-time.py"]),
    Stage::new("scale", 2 * HOUR, &["tests/acceptance/scale.py"]),
    Stage::new("sandbox", HOUR, &["tests/acceptance/sandbox.py"]),
    Stage::new("languages", 2 * HOUR, &["tests/acceptance/languages.py"]),
    Stage::new("ordinary-go", HOUR, &["tests/acceptance/ordinary-go.py"]),
    Stage::new(
        "ordinary-javascript",
        HOUR,
        &["tests/acceptance/ordinary-javascript.py"],
    ),
    Stage::new("ordinary-python", HOUR, &["tests/acceptance/ordinary-python.py"]),
    Stage::new("ordinary-rust", HOUR, &["tests/acceptance/ordinary-rust.py"]),
    Stage::new("topic-plugins", HOUR, &["tests/acceptance/topic-plugins.py"]),
    Stage::new("demo", HOUR, &["tests/acceptance/demo.py"]),
    Stage::new("browser", HOUR, &["tests/run", "browser"]),
    Stage::new("secured-operations", 900, &["tests/cluster/run", "secured_operations"]),
    Stage::new("workers", 2 * HOUR, &["tests/cluster/run"]).with_defaults(&[
        "--jobs",
        "1",
        "workers",
        "other_clusters",
    ]),
    Stage::new("pipelines", 2 * HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "pipeline_results"]),
    Stage::new("sinks", HOUR, &["tests/cluster/run"]).with_defaults(&[
        "--jobs",
        "1",
        "sinks",
        "postgres_sinks",
        "connections",
    ]),
    Stage::new("file-sinks", HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "file_sinks"]),
    Stage::new("delays", HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "delays"]),
    Stage::new("tables", HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "tables", "table_replays"]),
    Stage::new("nexmark", HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "nexmark"]),
    Stage::new("debezium", HOUR, &["tests/cluster/run", "change_capture"]),
    Stage::new("memory", HOUR, &["tests/cluster/run"]).with_defaults(&["--jobs", "1", "memory"]),
    // Three scenarios run at a time. The skipped subjects load the whole machine, so the soaks above run them one at a time.
    Stage::new("cluster", 4 * HOUR, &["tests/cluster/run"]).with_defaults(&[
        "--all",
        "--kafka-tools",
        "--skip",
        "delays",
        "memory",
        "nexmark",
        "other_clusters",
        "pipeline_results",
        "table_replays",
        "tables",
        "workers",
    ]),
    Stage::new("released", HOUR, &["tests/released/run"]).with_defaults(&["--only", "sdk-python"]),
    Stage::new("upgrade", 3 * HOUR, &["tests/released/rolling-upgrade"]),
    Stage::new("upstream", 3 * HOUR, &["tests/upstream/run"]),
    Stage::new("systemd", HOUR, &["tests/install/run", "systemd"]),
    Stage::new("cargo-install", 3 * HOUR, &["tests/install/run", "cargo"]),
    Stage::new("platforms", 3 * HOUR, &["tests/platforms/run"]).with_defaults(&["macos", "arm"]),
    Stage::new(
        "properties",
        2 * HOUR,
        &[
            "env",
            "PROPTEST_CASES=10000",
            "cargo",
            "test",
            "--workspace",
            "--test",
            "task",
        ],
    ),
    Stage::new("log", 4 * HOUR, &["cargo", "xtask", "soak", "log"]),
    Stage::new(
        "simulator",
        5 * HOUR,
        &["cargo", "run", "--release", "--package", "simulator", "--"],
    )
    .with_defaults(&["--seeds", "20000"]),
    Stage::new("broken-rules", 5 * HOUR, &["cargo", "xtask", "soak", "broken-rules"]),
    Stage::new("dead-node", HOUR, &["tests/chaos/run", "--dead-node"]),
    Stage::new("chaos", 2 * HOUR, &["tests/chaos/run", "--all-groups"]).with_defaults(&[
        "--pipelines",
        "--seconds",
        "3600",
        "--available-within",
        "5",
    ]),
    Stage::new("sink-chaos", 2 * HOUR, &["tests/chaos/run", "--sinks"]).with_defaults(&["--seconds", "1800"]),
    Stage::new("backup-chaos", 2 * HOUR, &["tests/chaos/run", "--backups"]).with_defaults(&["--seconds", "1800"]),
    Stage::new("public-files", HOUR, &["tests/acceptance/public-files.py"]),
    Stage::new("fuzz", 4 * HOUR, &["tests/fuzz/run"]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subject_that_the_cluster_soak_skips_has_a_soak_of_its_own() {
        let (clusters, others): (Vec<&Stage>, Vec<&Stage>) = LONG
            .iter()
            .filter(|stage| stage.command == ["tests/cluster/run"])
            .partition(|stage| stage.name == "cluster");
        let skipped = clusters[0]
            .default_arguments
            .split(|word| *word == "--skip")
            .nth(1)
            .unwrap();

        for subject in skipped {
            let is_run = others.iter().any(|stage| stage.default_arguments.contains(subject));
            assert!(is_run, "no soak runs {subject}");
        }
    }
}
