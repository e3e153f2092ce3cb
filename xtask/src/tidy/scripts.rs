//! Finds test scripts that no stage of CI and no soak runs. A script is a file in `tests/` that begins with `#!`.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::Context;

use crate::{ci, root, soak};

/// Scripts that are not tests, or folders of them.
const NOT_TESTS: &[&str] = &[
    // They measure speed and memory.
    "tests/bench",
    // They fetch, start or measure other products.
    "tests/peers",
    // It starts the Python scripts.
    "tests/python",
    // It records a release.
    "tests/released/record",
];

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let stages = ci::stages::CI.iter().chain(soak::stages::all());
    let programs: BTreeSet<&str> = stages.map(|stage| stage.command[0]).collect();
    compare(root, &programs)
}

fn compare(root: &Path, programs: &BTreeSet<&str>) -> anyhow::Result<Vec<String>> {
    let mut findings = Vec::new();
    for file in root::files(root)? {
        let name = file.display().to_string();
        let is_test = file.starts_with("tests") && !NOT_TESTS.iter().any(|path| file.starts_with(path));
        if is_test && !programs.contains(name.as_str()) && !is_suite(&name) && is_script(&root.join(&file))? {
            findings.push(format!(
                "{name}: no command runs this script; add it to xtask/src/ci/stages.rs or xtask/src/soak/stages.rs"
            ));
        }
    }

    for program in programs {
        if program.starts_with("tests/") && !root.join(program).is_file() {
            findings.push(format!("{program}: a stage runs this script, but it does not exist"));
        }
    }
    Ok(findings)
}

/// `tests/run` finds these scripts by itself.
fn is_suite(name: &str) -> bool {
    matches!(name.split('/').collect::<Vec<_>>()[..], ["tests", "clients", _, "run"])
}

fn is_script(path: &Path) -> anyhow::Result<bool> {
    let mut start = Vec::new();
    File::open(path)
        .and_then(|file| file.take(3).read_to_end(&mut start))
        .with_context(|| format!("read {}", path.display()))?;
    Ok(start == b"#!/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_script_and_a_missing_one_are_found() {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("tests/acceptance/forgotten.py", "#!/usr/bin/env python3"),
            ("tests/acceptance/staged.py", "#!/usr/bin/env python3"),
            ("tests/acceptance/imported.py", "import os"),
            ("tests/clients/go/run", "#!/bin/sh"),
            ("tests/bench/cost.py", "#!/usr/bin/env python3"),
        ] {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        let programs = BTreeSet::from(["cargo", "tests/acceptance/staged.py", "tests/acceptance/deleted.py"]);

        let findings = compare(root.path(), &programs).unwrap();

        let files: Vec<&str> = findings
            .iter()
            .filter_map(|finding| finding.split(':').next())
            .collect();
        assert_eq!(files, ["tests/acceptance/forgotten.py", "tests/acceptance/deleted.py"]);
    }
}
