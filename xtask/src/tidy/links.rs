//! Checks that links, images and anchors lead somewhere, in the repository and in the packaged manual.
//!
//! A path of the manual that code, configuration or a script names must exist too. URLs are not checked.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context;

use crate::manual::{self, Files};
use crate::{markdown, root};

/// Larger files are data. They can be linked to, but are not searched.
const TEXT_BYTES_MAX: u64 = 2 << 20;

/// Each folder in here is the frozen recording of a release.
const RECORDINGS: &str = "tests/released/";

/// These name pages that do not exist: those of old releases, and the examples of this check.
const NAMING_OTHER_PAGES: &[&str] = &["tests/released/interfaces.py", "xtask/src/tidy/links/tests.rs"];

const MANUAL: &str = "docs/";
const MANUAL_ENDINGS: &[&str] = &[".md", ".png", ".svg"];

/// Code names a decision by this folder and its number alone.
const DECISIONS: &str = "docs/decisions/";

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let mut repository = Files::new();
    for file in root::files(root)? {
        let name = file.display().to_string();
        let path = root.join(file);

        let mut content = Vec::new();
        if std::fs::metadata(&path)?.len() <= TEXT_BYTES_MAX {
            content = std::fs::read(&path).with_context(|| format!("read {name}"))?;
        }
        repository.insert(name, content);
    }

    Ok(check_files(&repository, &manual::packaged(root)?))
}

fn check_files(repository: &Files, packaged: &Files) -> Vec<String> {
    let repository = Tree::new(repository);
    let mut findings = repository.dead_links();

    // A link that is dead in the repository is reported once.
    let mut dead_when_packaged = Tree::new(packaged).dead_links();
    dead_when_packaged.retain(|finding| !findings.contains(finding));
    findings.extend(
        dead_when_packaged
            .iter()
            .map(|finding| format!("{finding} in the packaged manual")),
    );

    findings.extend(repository.dead_paths());
    findings
}

/// Files that link to each other: the repository, or the packaged manual.
struct Tree<'files> {
    files: &'files Files,
    /// The anchors of each Markdown page.
    anchors: BTreeMap<&'files str, BTreeSet<String>>,
}

impl<'files> Tree<'files> {
    fn new(files: &'files Files) -> Self {
        let pages = files.iter().filter(|(name, _)| name.ends_with(".md"));
        let anchors = pages
            .map(|(name, content)| (name.as_str(), markdown::anchors(&String::from_utf8_lossy(content))))
            .collect();
        Self { files, anchors }
    }

    fn dead_links(&self) -> Vec<String> {
        let mut findings = Vec::new();
        for (name, page) in self.texts().filter(|(name, _)| name.ends_with(".md")) {
            for link in markdown::links(page) {
                let Some(destination) = link.destination(name) else {
                    continue;
                };
                if let Some(missing) = self.missing(&destination.path, destination.anchor) {
                    findings.push(format!("{name}:{}: {missing}", link.line));
                }
            }
        }
        findings
    }

    fn dead_paths(&self) -> Vec<String> {
        let mut findings = Vec::new();
        for (name, text) in self.texts() {
            if NAMING_OTHER_PAGES.contains(&name) || !text.contains(MANUAL) {
                continue;
            }

            for (index, line) in text.lines().enumerate() {
                let missing = named_paths(line).filter_map(|path| self.missing_in_manual(path));
                findings.extend(missing.map(|missing| format!("{name}:{}: {missing}", index + 1)));
            }
        }
        findings
    }

    /// The text files outside the recordings.
    fn texts(&self) -> impl Iterator<Item = (&'files str, &'files str)> {
        self.files
            .iter()
            .filter(|(name, _)| !name.strip_prefix(RECORDINGS).is_some_and(|rest| rest.contains('/')))
            .filter_map(|(name, content)| Some((name.as_str(), std::str::from_utf8(content).ok()?)))
    }

    /// Says what is missing, if the file, the folder or the anchor does not exist.
    fn missing(&self, path: &str, anchor: Option<&str>) -> Option<String> {
        let is_folder = path.is_empty() || self.has_prefix(&format!("{path}/"));
        if !is_folder && !self.files.contains_key(path) {
            return Some(format!("there is no file {path}"));
        }

        // An anchor into source code, such as `#L10`, is no heading.
        let anchors = self.anchors.get(path)?;
        let anchor = anchor.filter(|anchor| !anchors.contains(*anchor))?;
        Some(format!("there is no heading #{anchor} in {path}"))
    }

    fn missing_in_manual(&self, named: &str) -> Option<String> {
        let (path, anchor) = match named.split_once('#') {
            Some((path, anchor)) => (path, Some(anchor)),
            None => (named, None),
        };
        if MANUAL_ENDINGS.iter().any(|ending| path.ends_with(ending)) {
            return self.missing(path, anchor);
        }

        // Other paths are not the manual's. The HTTP API serves its reference at `/docs/`.
        let number = path.strip_prefix(DECISIONS)?.parse::<u16>().ok()?;
        (!self.has_prefix(&format!("{path}-"))).then(|| format!("there is no decision {number}"))
    }

    fn has_prefix(&self, prefix: &str) -> bool {
        let next = self.files.range(prefix.to_owned()..).next();
        next.is_some_and(|(name, _)| name.starts_with(prefix))
    }
}

/// Returns the paths into the manual that a line names, apart from those in URLs and in the targets of links.
fn named_paths(line: &str) -> impl Iterator<Item = &str> {
    let is_path = |letter: char| letter.is_alphanumeric() || "/._-#:".contains(letter);

    line.match_indices(MANUAL).filter_map(move |(start, _)| {
        let before = line[..start].trim_end_matches(is_path);
        let prefix = &line[before.len()..start];
        if before.ends_with("](") || prefix.contains("://") || prefix.ends_with(char::is_alphanumeric) {
            return None;
        }

        let path = line[start..].split(|letter| !is_path(letter) || letter == ':').next()?;
        Some(path.trim_end_matches('.'))
    })
}
