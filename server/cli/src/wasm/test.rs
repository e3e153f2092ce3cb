//! `wasm test COMPONENT FILE…`: runs a plugin against YAML files of rows and expected results, without a node.
//!
//! `pipeline test` shares the format and the report. Its part is in [`pipelines`].

mod difference;
mod document;
mod file;
pub(crate) mod pipelines;
mod records;
mod runner;
mod topic_plugins;

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::Args;
use plugin::host::MODULE_BYTES_MAX;
use plugin::logs::KEPT_ENTRIES_MAX;
use plugin::schemas::Catalog;
use plugin::{Logs, Module};
use registry::MemoryCatalog;

use self::difference::Results;
use self::file::{Step, Test};
use self::runner::Runner;
use crate::output::{counted, ignore_closed_pipe, print_line};
use crate::schema::file::SchemaFile;

const FILE_BYTES_MAX: usize = 16 << 20;

const EXAMPLE: &str = "\
Example of a test file:
  deployment:
    config: { text: error }
  tests:
    - name: keeps the rows that contain the text
      steps:
        - send: [{ key: a, value: an error, time: 1s }, { key: b, value: fine }]
          expect: [{ key: a, value: an error }]";

/// Test a plugin with records and expected results from YAML files. No node is needed.
///
/// The exit code is 1 if a test fails. In the report, `-` marks an expected result that is missing, and `+` marks a
/// result that was not expected.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLE)]
pub(crate) struct TestArgs {
    /// WebAssembly component: a transform, window aggregator, joiner, validator, partitioner or serde.
    component: PathBuf,
    /// Test files.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// A schema that the plugin finds in the registry (repeatable). The first gets the id 1, the next 2, and so on.
    #[arg(long = "schema", value_name = "SUBJECT=FILE", value_parser = schema_file)]
    schemas: Vec<(String, PathBuf)>,
}

/// A plugin or a pipeline that has been started for one test.
trait Run {
    fn run(&mut self, step: &Step) -> anyhow::Result<Results>;
}

pub(super) fn run(args: &TestArgs) -> anyhow::Result<()> {
    // The files come first, because compiling a component can take many seconds.
    let tests = read_tests(&args.files, file::parse)?;
    let schemas = args
        .schemas
        .iter()
        .map(|(subject, file)| SchemaFile::at(subject, file.clone()).inquiry());
    let schemas = schemas.collect::<anyhow::Result<Vec<_>>>()?;
    // What one test registers is gone in the next.
    let catalog = || {
        let catalog = Arc::new(MemoryCatalog::default());
        for (inquiry, (_, file)) in schemas.iter().zip(&args.schemas) {
            let registered = catalog.ask(inquiry).flatten().map_err(anyhow::Error::msg);
            registered.with_context(|| format!("cannot use {}", file.display()))?;
        }
        anyhow::Ok(catalog)
    };
    catalog()?;
    let module = load(&args.component).with_context(|| format!("loading {}", args.component.display()))?;
    report(&tests, |deployment, logs| {
        Runner::start(module.as_ref(), deployment, logs, catalog()?)
    })
}

fn schema_file(text: &str) -> Result<(String, PathBuf), String> {
    let (subject, file) = text
        .split_once('=')
        .ok_or("expected SUBJECT=FILE, such as orders-value=order.avsc")?;
    Ok((subject.to_owned(), file.into()))
}

/// Runs the tests, and prints the outcome of each.
fn report<S, R: Run>(tests: &[Test<S>], start: impl Fn(&S, &Arc<Logs>) -> anyhow::Result<R>) -> anyhow::Result<()> {
    let mut failed = 0;
    for test in tests {
        let logs = Arc::new(Logs::new());
        let mut lines = problems(start(&test.subject, &logs), test);
        let verdict = if lines.is_empty() { "ok" } else { "FAILED" };
        if !lines.is_empty() {
            failed += 1;
            let entries = logs.entries(0, KEPT_ENTRIES_MAX);
            lines.extend(
                entries
                    .iter()
                    .map(|entry| format!("log: {}: {}", entry.level, entry.message)),
            );
        }
        let details: String = lines
            .iter()
            .map(|line| format!("\n    {}", line.replace('\n', "\n      ")))
            .collect();
        // The exit code must cover all tests, even with `| head`.
        ignore_closed_pipe(print_line(&format!("{verdict} {}{details}", test.name)))?;
    }
    ignore_closed_pipe(print_line(&format!("{} passed, {failed} failed", tests.len() - failed)))?;
    ensure!(failed == 0, "{} failed", counted(failed, "test"));
    Ok(())
}

/// Runs a test up to its first failing step. No lines mean that it passed.
fn problems<S>(started: anyhow::Result<impl Run>, test: &Test<S>) -> Vec<String> {
    let started = started.map_err(|error| format!("{error:#}"));
    let mut runner = match (started, &test.start_error) {
        (Ok(runner), None) => runner,
        (Err(error), Some(part)) if error.contains(part) => return Vec::new(),
        (Err(error), Some(part)) => return vec![format!("- start_error: {part}"), format!("+ start_error: {error}")],
        (Ok(_), Some(part)) => return vec![format!("- start_error: {part}"), "+ the plugin started".to_owned()],
        (Err(error), None) => return vec![error],
    };
    for (index, step) in test.steps.iter().enumerate() {
        let lines = match runner.run(step) {
            Ok(results) => difference::between(step, &results),
            Err(error) => vec![format!("{error:#}")],
        };
        if !lines.is_empty() {
            return [vec![format!("step {} of {}:", index + 1, test.steps.len())], lines].concat();
        }
    }
    Vec::new()
}

fn read_tests<T>(paths: &[PathBuf], parse: impl Fn(&[u8]) -> anyhow::Result<Vec<T>>) -> anyhow::Result<Vec<T>> {
    let mut tests = Vec::new();
    for path in paths {
        let parsed = read(path, FILE_BYTES_MAX).and_then(|bytes| parse(&bytes));
        tests.extend(parsed.with_context(|| format!("reading {}", path.display()))?);
    }
    Ok(tests)
}

fn load(path: &Path) -> anyhow::Result<Arc<dyn Module>> {
    let component = read(path, MODULE_BYTES_MAX)?;
    super::load_module(&super::engine::module_of_file(path, component)?)
}

fn read(path: &Path, bytes_max: usize) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() <= bytes_max,
        "the file is larger than {} MiB",
        bytes_max >> 20
    );
    Ok(bytes)
}
