//! `tidy`: checks the repository rules. It also runs as a test.
//!
//! - `layers`: dependencies between crates, and the restrictions on deterministic crates.
//! - `files`: module comments, file names, file sizes and forbidden words.
//! - `links`: links, anchors and paths of the manual lead somewhere, also in the packages.
//! - `fault_codes`: the manual lists every code of a fault.
//! - `evidence`: the tests named in `tests/README.md` exist.
//! - `scripts`: a stage of CI or a soak runs each test script.
//! - `unused_dependencies`: every dependency in a manifest is used.
//! - `config_keys`: code reads every key that is listed as in effect. It needs the key table, so only the test runs it.

#[cfg(test)]
mod config_keys;
mod evidence;
mod fault_codes;
mod files;
mod layers;
mod links;
mod scripts;
mod unused_dependencies;

use std::path::Path;

use anyhow::bail;

use crate::{console, root};

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    if let Some(argument) = arguments.first() {
        bail!("tidy takes no arguments, got {argument}");
    }
    let findings = check(&root::path()?)?;
    for finding in &findings {
        console::error(finding);
    }
    match findings.len() {
        0 => Ok(()),
        count => bail!("{count} findings"),
    }
}

/// Returns all findings, each with its file name.
fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut findings = layers::check(root)?;
    findings.extend(files::check(root)?);
    findings.extend(links::check(root)?);
    findings.extend(fault_codes::check(root)?);
    findings.extend(evidence::check(root)?);
    findings.extend(scripts::check(root)?);
    findings.extend(unused_dependencies::check(root)?);
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_repository_is_tidy() {
        let root = root::path().unwrap();
        let findings = [check(&root).unwrap(), config_keys::check(&root).unwrap()].concat();
        assert!(findings.is_empty(), "\n{}\n", findings.join("\n"));
    }
}
