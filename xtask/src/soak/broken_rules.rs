//! `soak broken-rules [TEXT…]`: tests the simulator. It breaks one rule at a time in a copy of the sources and reports
//! how many seeds the simulator needs to notice. `TEXT` selects the rules whose names contain it.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, bail, ensure};

use crate::{console, root};

const LIST: &str = "tests/simulator/broken-rules.txt";
const COPY: &str = "target/broken-rules";
const SEEDS_MAX: u64 = 3000;

struct BrokenRule<'a> {
    name: &'a str,
    file: &'a str,
    old: &'a str,
    new: &'a str,
}

pub(super) fn run(wanted: &[String]) -> anyhow::Result<()> {
    let root = root::path()?;
    let (list, copy) = (fs::read_to_string(root.join(LIST))?, root.join(COPY));
    let mut rules = parse(&list)?;
    rules.retain(|rule| wanted.is_empty() || wanted.iter().any(|text| rule.name.contains(text)));
    ensure!(!rules.is_empty(), "no rule in {LIST} matches");
    copy_sources(&root, &copy)?;
    let (mut missed, mut seeds_needed) = (0, 0);
    for rule in &rules {
        let path = copy.join(rule.file);
        let original = fs::read_to_string(&path)?;
        fs::write(&path, rule.apply(&original)?)?;
        let failure = first_failure(&copy, SEEDS_MAX, rule.needs_clusters());
        fs::write(&path, original)?;
        match failure.with_context(|| rule.name.to_owned())? {
            Some((seeds, message)) => {
                seeds_needed = seeds_needed.max(seeds);
                console::line(&format!("{seeds:>6} seeds  {}: {message:.100}", rule.name));
            }
            None => {
                missed += 1;
                console::line(&format!("  NOT CAUGHT  {}", rule.name));
            }
        }
    }
    ensure!(
        first_failure(&copy, seeds_needed, rules.iter().any(BrokenRule::needs_clusters))?.is_none(),
        "the unchanged sources fail too"
    );
    console::line(&format!("{} caught, {missed} missed", rules.len() - missed));
    ensure!(missed == 0, "{missed} broken rules passed {SEEDS_MAX} seeds");
    Ok(())
}

impl BrokenRule<'_> {
    /// Groups and queues have a simulation of their own, which is much faster.
    fn needs_clusters(&self) -> bool {
        !self.name.starts_with("groups:") && !self.name.starts_with("queues:")
    }

    fn apply(&self, source: &str) -> anyhow::Result<String> {
        let count = source.matches(self.old).count();
        ensure!(
            count == 1,
            "{LIST}: `{}` occurs {count} times in {}",
            self.old,
            self.file
        );
        Ok(source.replace(self.old, self.new))
    }
}

fn parse(list: &str) -> anyhow::Result<Vec<BrokenRule<'_>>> {
    let lines: Vec<&str> = list
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect();
    let rules = lines.chunks(4).map(|entry| match entry {
        [name, file, old, new] if old.starts_with("- ") && new.starts_with("+ ") => Ok(BrokenRule {
            name,
            file,
            old: &old[2..],
            new: &new[2..],
        }),
        _ => bail!("{LIST}: the entry `{}` is malformed", entry[0]),
    });
    rules.collect()
}

/// Leaves unchanged files alone, so that they are not compiled again.
fn copy_sources(root: &Path, copy: &Path) -> anyhow::Result<()> {
    let listed = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()?;
    for name in String::from_utf8(listed.stdout)?
        .lines()
        .filter(|name| root.join(name).is_file())
    {
        let (bytes, target) = (fs::read(root.join(name))?, copy.join(name));
        if !fs::read(&target).is_ok_and(|copied| copied == bytes) {
            fs::create_dir_all(target.parent().unwrap_or(copy))?;
            fs::write(target, bytes)?;
        }
    }
    Ok(())
}

/// Returns the number of seeds up to the first that fails, and a checker's message.
fn first_failure(sources: &Path, seeds: u64, needs_clusters: bool) -> anyhow::Result<Option<(u64, String)>> {
    let output = Command::new("cargo")
        .args([
            "run",
            "--quiet",
            "--profile",
            "simulation",
            "--package",
            "simulator",
            "--",
            "--seeds",
        ])
        .arg(seeds.to_string())
        .args((!needs_clusters).then_some("--only-groups"))
        .env("CARGO_TARGET_DIR", sources.join("target"))
        .current_dir(sources)
        .output()?;
    if output.status.success() {
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&output.stderr);
    let seed = text
        .lines()
        .find_map(|line| line.strip_prefix("seed ")?.split_once(" failed")?.0.parse::<u64>().ok());
    let seed = seed.with_context(|| format!("the simulator did not run:\n{text}"))?;
    let message = text.lines().skip_while(|line| !line.contains("panicked at")).nth(1);
    Ok(Some((seed + 1, message.unwrap_or_default().to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_broken_rule_still_applies_to_the_sources() {
        let root = root::path().unwrap();
        for rule in parse(&fs::read_to_string(root.join(LIST)).unwrap()).unwrap() {
            rule.apply(&fs::read_to_string(root.join(rule.file)).unwrap()).unwrap();
        }
    }
}
