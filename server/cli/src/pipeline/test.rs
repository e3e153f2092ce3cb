//! `pipeline test FILE [TESTS…]`: finds the tests of a file, and compiles its pipelines without a node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Args;
use pipeline::compile::compile;

use super::file::Source;
use crate::wasm::test::pipelines;

/// Comes before the extension in the name of a file of tests.
const TEST_MARK: &str = ".test";

const EXAMPLE: &str = "  tests:
    - name: keeps the orders that have a total
      steps:
        - send:
            - { key: a, value: { total: 5 } }
            - { key: b, value: { total: 0 } }
          expect:
            - { key: a, value: { total: 5 } }";

/// Test the pipelines of a file with records and expected results from YAML files. No node is needed.
///
/// The tests are those of `wasm test`. A record can name the `topic` of a lookup, a join or a route. All windows close at the end of a
/// test's last step. The exit code is 1 if a test fails. In the report, `-` marks an expected result that is missing, and `+` marks a
/// result that was not expected.
#[derive(Args, Debug)]
#[command(after_help = format!("Example of a test file:\n{EXAMPLE}"))]
pub(super) struct TestArgs {
    /// YAML or JSON file with `pipelines`.
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Test files. Default: NAME.test.yaml for NAME.yaml.
    #[arg(value_name = "TESTS")]
    tests: Vec<PathBuf>,
}

pub(super) fn run(args: &TestArgs) -> anyhow::Result<()> {
    let (path, tests) = files(args)?;
    let source = Source::read(&path)?;
    ensure!(!source.file.pipelines.is_empty(), "{} has no pipelines", path.display());
    let mut modules = BTreeMap::new();
    for written in source.file.pipelines.iter().flat_map(|it| it.modules()) {
        let Some(file) = source.modules.get(written) else {
            bail!(
                "module {written} is on a node, and a test uses none; write the path of its file instead of its digest"
            );
        };
        if !modules.contains_key(written) {
            let loaded = crate::wasm::load_module(&file.bytes);
            modules.insert(written, loaded.with_context(|| format!("loading {written}"))?);
        }
    }
    for step in source.file.pipelines.iter().flat_map(|pipeline| pipeline.scripts()) {
        let loaded = crate::wasm::load_module(&wasm::script_module(step.script));
        let module = loaded.map_err(|error| match error.downcast_ref() {
            Some(mistake) => source.refusal(&[step.refusal(mistake)]),
            None => error,
        })?;
        modules.insert(step.name, module);
    }

    let info = |written: &str| modules.get(written).map(|module| module.info().clone());
    let mut compiled = BTreeMap::new();
    for pipeline in &source.file.pipelines {
        let stages = compile(pipeline, &info).map_err(|errors| source.refusal(&errors))?;
        compiled.insert(pipeline.name.clone(), stages);
    }
    pipelines::run(&compiled, &Vec::from_iter(modules.into_values()), &tests)
}

/// The file of the pipelines, and those of the tests. Either is enough if the other is named after it.
fn files(TestArgs { path, tests }: &TestArgs) -> anyhow::Result<(PathBuf, Vec<PathBuf>)> {
    let (shown, stem) = (path.display(), path.file_stem().unwrap_or_default().to_string_lossy());
    if let Some(name) = stem.strip_suffix(TEST_MARK) {
        return match (&tests[..], beside(path, name)) {
            ([], Some(found)) => Ok((found, vec![path.clone()])),
            (others, _) => {
                let first = others.first().map_or("FILE".to_owned(), |it| it.display().to_string());
                bail!(
                    "{shown} has tests; name the file of the pipelines first: millstream pipeline test {first} {shown}"
                )
            }
        };
    }
    ensure!(
        path.is_file(),
        "{shown} is not a file; name the one that has the pipelines, as for `millstream apply`"
    );
    if !tests.is_empty() {
        return Ok((path.clone(), tests.clone()));
    }
    let name = format!("{stem}{TEST_MARK}");
    let Some(found) = beside(path, &name) else {
        let wanted = path.with_file_name(format!("{name}.yaml"));
        bail!(
            "{shown} has no tests; name their files after it, or create {} like this:\n{EXAMPLE}",
            wanted.display()
        );
    };
    Ok((path.clone(), vec![found]))
}

/// The file with this name and a usual extension in the same directory.
fn beside(path: &Path, name: &str) -> Option<PathBuf> {
    let candidates = ["yaml", "yml", "json"].map(|extension| path.with_file_name(format!("{name}.{extension}")));
    candidates.into_iter().find(|it| it.is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "pipelines:\n  p:\n    from: in\n    steps:\n      - filter: value.total > 0\n    to: out\n";

    #[test]
    fn tests_are_found_beside_their_file_or_the_error_says_what_to_type() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let outcome = |names: &[&str]| {
            let args = TestArgs {
                path: path(names[0]),
                tests: names[1..].iter().copied().map(path).collect(),
            };
            run(&args).map_or_else(|error| format!("{error:#}"), |()| "passed".to_owned())
        };
        std::fs::write(path("a.b.yml"), FILE).unwrap();
        assert!(outcome(&["a.b.yml"]).contains("a.b.test.yaml like this"));
        std::fs::write(path("a.b.test.yaml"), EXAMPLE).unwrap();
        std::fs::write(path("wrong.yaml"), EXAMPLE.replace("total: 0", "total: 1")).unwrap();
        let digest = format!("wasm: {{ module: {} }}", "ab".repeat(32));
        std::fs::write(path("digest.yaml"), FILE.replace("filter: value.total > 0", &digest)).unwrap();
        let cases: [(&[&str], &str); 7] = [
            (&["a.b.yml"], "passed"),
            (&["a.b.test.yaml"], "passed"),
            (&["a.b.yml", "a.b.test.yaml", "wrong.yaml"], "1 test failed"),
            (&["a.b.test.yaml", "a.b.yml"], "first: millstream pipeline test"),
            (&["other.test.yaml"], "millstream pipeline test FILE"),
            (&["p"], "is not a file"),
            (&["digest.yaml", "a.b.test.yaml"], "instead of its digest"),
        ];
        for (names, expected) in cases {
            let found = outcome(names);
            assert!(found.contains(expected), "{names:?}: {found}");
        }
    }
}
