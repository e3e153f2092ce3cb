//! Runs recorded window cases: `window_cases DIR CASE…`. `cargo xtask window-cases` calls it.
//!
//! `DIR` holds the example components. With `native` in its place, their native equivalents run.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use model::PartitionIndex;
use plugin::descriptor::Task;
use plugin::host::{Host, InstanceLimits, InstanceSettings};
use plugin::{Logs, Measurements};
use streams::window_cases::{Case, CaseError, Example, Tally, native};
use streams::{Definition, Plugin};

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((directory, cases)) = arguments.split_first() else {
        bail!("usage: window_cases DIR CASE…");
    };
    let (engine, mut modules) = (wasm::Engine::new(None)?, BTreeMap::new());
    let mut start = |definition: &Definition, example: &Example| {
        if !modules.contains_key(example.name) {
            let path = format!("{directory}/{}.wasm", example.name);
            let bytes = std::fs::read(&path).with_context(|| format!("read {path}"))?;
            modules.insert(example.name, engine.load(&bytes)?);
        }
        anyhow::Ok(Plugin::start(
            definition,
            Some(modules[example.name].as_ref()),
            settings(example),
        )?)
    };
    let mut start = |definition: &Definition, example: &Example| {
        if directory == "native" {
            return native(definition, example);
        }
        start(definition, example).map_err(|error| CaseError::Param("plugin", format!("{error:#}")))
    };
    let mut out = std::io::stdout().lock();
    let mut tally = Tally::default();
    for path in cases {
        let text = std::fs::read_to_string(path).with_context(|| format!("read {path}"))?;
        let case = Case::parse(&text).with_context(|| format!("read {path}"))?;
        let lines = tally
            .judge(&case, &mut start)
            .with_context(|| format!("run {}", case.name))?;
        for line in lines {
            writeln!(out, "{line}")?;
        }
    }
    for line in tally.summary() {
        writeln!(out, "{line}")?;
    }
    ensure!(tally.failed == 0 && tally.passed > 0, "not every case passed");
    Ok(())
}

fn settings(example: &Example) -> InstanceSettings {
    let task = Task {
        application: "window-cases".into(),
        processor: "window-cases".into(),
        version: "1".into(),
        partition: PartitionIndex::new(0),
        inputs: vec!["input".into()],
        outputs: vec!["output".into()],
        stores: Vec::new(),
        attempt: 0,
        replaying: false,
    };
    InstanceSettings {
        task,
        config: Arc::new(example.config.clone()),
        limits: InstanceLimits::PROCESSOR,
        logs: Arc::new(Logs::new()),
        measurements: Arc::new(Measurements::new()),
        schemas: None,
    }
}
