//! Development tasks, one file per command: `cargo xtask COMMAND [ARGS…]`.

mod accept;
mod bench;
mod ci;
#[cfg(test)]
mod compatibility;
mod config_keys;
mod console;
mod generated;
mod manual;
mod markdown;
mod plugins;
mod root;
mod schemas;
mod soak;
mod stage;
mod tidy;
mod window_cases;

use anyhow::bail;
use std::process::ExitCode;

/// A command's name, description and handler.
type Verb = (&'static str, &'static str, fn(&[String]) -> anyhow::Result<()>);

const VERBS: &[Verb] = &[
    (
        "accept",
        "run an acceptance script: `accept NAME [ARGS…]`; without a name, list them",
        accept::run,
    ),
    (
        "bench",
        "benchmark Millstream against Apache Kafka: `bench [--rounds N] [--only SECTION] [--quick] [--json FILE] \
         [--check]`",
        bench::run,
    ),
    (
        "ci",
        "run the stages that `make test-all` adds, or the named ones: `ci [STAGE…]`",
        ci::run,
    ),
    (
        "compatibility",
        "write the tables of configuration keys in docs/reference/keys.md",
        generated::compatibility,
    ),
    (
        "config-keys",
        "compare the recorded configuration keys with Kafka's jars: `config-keys [--jars DIR]`",
        config_keys::run,
    ),
    (
        "manual",
        "write the manual as the packages install it: `manual DIR`",
        manual::run,
    ),
    (
        "openapi",
        "regenerate openapi/millstream.json from the HTTP API routes",
        generated::openapi,
    ),
    (
        "plugins",
        "build the plugins of plugins/ as components, into target/plugins",
        plugins::run,
    ),
    (
        "schemas",
        "regenerate the protocol schemas from Kafka's jars: `schemas [--jars DIR]`",
        schemas::run,
    ),
    (
        "soak",
        "run tests that take too long for CI: `soak all` or `soak NAME [ARGS…]`; without a name, list them",
        soak::run,
    ),
    ("tidy", "check the repository's conventions", tidy::run),
    (
        "window-cases",
        "run recorded window cases: `window-cases DIR --plugin native|wasm`",
        window_cases::run,
    ),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match dispatch(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            console::error(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn dispatch(arguments: &[String]) -> anyhow::Result<()> {
    let Some((name, rest)) = arguments.split_first() else {
        for (name, what, _) in VERBS {
            console::line(&format!("{name:<13} {what}"));
        }
        bail!("missing command");
    };
    match VERBS.iter().find(|(verb, _, _)| verb == name) {
        Some((_, _, verb)) => verb(rest),
        None => bail!("unknown command {name}; run `cargo xtask` to list the commands"),
    }
}
