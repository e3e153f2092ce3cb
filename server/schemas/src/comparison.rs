//! What the compatibility checks of all formats share: the walk over pairs of types, and its findings.
//!
//! Types can be recursive, so a pair that is being compared counts as compatible. If it then proves not to be, the walk is repeated
//! with that knowledge.

use std::collections::BTreeMap;
use std::fmt;

use fancy_regex::{Regex, RegexBuilder};

use crate::json_schema::{BACKTRACKS_MAX, needs_backtracking, with_escapes};

const STEPS_MAX: usize = 1_000_000;
/// Named types can form a chain that is much longer than the nesting of the text.
const DEPTH_MAX: usize = 200;
const PATTERNS_MAX: usize = 200;
/// What one match of a pattern with lookaround counts as.
const BACKTRACKING_STEPS: usize = 200;
pub(crate) const PATTERN_BYTES_MAX: usize = 256 << 10;
const FINDINGS_MAX: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Directions {
    /// The new schema must read what the old one has written.
    pub backward: bool,
    pub forward: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// Such as `legs[].km`. Empty for the whole schema.
    pub path: String,
    pub reason: String,
    /// Empty for a warning.
    pub fix: String,
}

#[derive(Clone, Default, Debug)]
pub struct Findings {
    /// None means compatible.
    pub incompatible: Vec<Difference>,
    /// Changes that pass, but can damage data.
    pub warnings: Vec<Difference>,
}

/// The check that one schema reads what another has written.
pub(crate) struct Comparison<'a> {
    /// How messages name the two.
    pub(crate) reader: &'a str,
    pub(crate) writer: &'a str,
    pub(crate) is_backward: bool,
    findings: Findings,
    path: Vec<String>,
    /// While alternatives are tried, nothing is reported.
    is_quiet: bool,
    is_reversed: bool,
    known: BTreeMap<(usize, usize, bool, bool), bool>,
    patterns: BTreeMap<String, Option<Regex>>,
    steps: usize,
    depth: usize,
    has_given_up: bool,
}

impl<'a> Comparison<'a> {
    pub(crate) fn run(old: &'a str, is_backward: bool, compare: impl Fn(&mut Self) -> bool) -> Findings {
        const NEW: &str = "the new schema";
        let mut it = Comparison {
            reader: if is_backward { NEW } else { old },
            writer: if is_backward { old } else { NEW },
            is_backward,
            findings: Findings::default(),
            path: Vec::new(),
            is_quiet: false,
            is_reversed: false,
            known: BTreeMap::new(),
            patterns: BTreeMap::new(),
            steps: 0,
            depth: 0,
            has_given_up: false,
        };
        let is_compatible = loop {
            let failed = it.known.len();
            let is_compatible = compare(&mut it);
            it.known
                .retain(|(.., is_quiet), is_compatible| *is_quiet && !*is_compatible);
            if !is_compatible || it.has_given_up || it.known.len() == failed {
                break is_compatible;
            }
        };
        if it.has_given_up {
            it.findings = Findings::default();
            let fix = "simplify the schema, or set the subject's level to NONE";
            it.refuse(format_args!("{NEW} and {old} are too complex to compare"), fix, fix);
        } else if !is_compatible && it.findings.incompatible.is_empty() {
            it.refuse_reading("some values", "undo the change", "undo the change");
        }
        it.findings
    }

    /// Compares two types once. The numbers identify them in the reader and in the writer.
    pub(crate) fn pair(&mut self, reader: usize, writer: usize, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        let key = (reader, writer, self.is_reversed, self.is_quiet);
        if !self.step() {
            return false;
        }
        if let Some(known) = self.known.get(&key) {
            return *known;
        }
        self.known.insert(key, true);
        self.depth += 1;
        let is_compatible = compare(self);
        self.depth -= 1;
        self.known.insert(key, is_compatible);
        is_compatible
    }

    /// Counts a unit of work. Returns false once there was too much.
    pub(crate) fn step(&mut self) -> bool {
        self.steps += 1;
        self.has_given_up |= self.steps > STEPS_MAX || self.depth > DEPTH_MAX;
        !self.has_given_up
    }

    pub(crate) fn at(&mut self, step: &str, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        self.path
            .push(if self.is_quiet { String::new() } else { step.to_owned() });
        let is_compatible = self.step() && compare(self);
        self.path.pop();
        is_compatible
    }

    pub(crate) fn quietly(&mut self, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        let was_quiet = std::mem::replace(&mut self.is_quiet, true);
        let is_compatible = compare(self);
        self.is_quiet = was_quiet;
        is_compatible
    }

    /// Quietly, with the reader and the writer exchanged.
    pub(crate) fn reversed(&mut self, compare: impl FnOnce(&mut Self) -> bool) -> bool {
        self.is_reversed ^= true;
        let is_compatible = self.quietly(compare);
        self.is_reversed ^= true;
        is_compatible
    }

    pub(crate) fn matches(&mut self, pattern: &str, name: &str) -> bool {
        if !self.patterns.contains_key(pattern) && self.step() {
            self.steps += STEPS_MAX / PATTERNS_MAX;
            let compiled = RegexBuilder::new(&with_escapes(pattern))
                .delegate_size_limit(PATTERN_BYTES_MAX)
                .backtrack_limit(BACKTRACKS_MAX)
                .build();
            self.patterns.insert(pattern.to_owned(), compiled.ok());
        }
        if needs_backtracking(pattern) {
            self.steps += BACKTRACKING_STEPS;
        }
        if !self.step() {
            return false;
        }

        let compiled = self.patterns.get(pattern).and_then(Option::as_ref);
        let matched = compiled.map_or(Ok(false), |compiled| compiled.is_match(name));
        self.has_given_up |= matched.is_err();
        matched.unwrap_or(false)
    }

    /// Returns false. Only the new schema can change, so the fix depends on whether it is the reader.
    pub(crate) fn refuse(
        &mut self,
        reason: impl fmt::Display,
        as_reader: impl fmt::Display,
        as_writer: impl fmt::Display,
    ) -> bool {
        if !self.is_quiet {
            let fix = if self.is_backward {
                as_reader.to_string()
            } else {
                as_writer.to_string()
            };
            let found = self.difference(reason, fix);
            add(&mut self.findings.incompatible, found);
        }
        false
    }

    pub(crate) fn refuse_reading(
        &mut self,
        what: impl fmt::Display,
        as_reader: impl fmt::Display,
        as_writer: impl fmt::Display,
    ) -> bool {
        let (reader, writer) = (self.reader, self.writer);
        self.refuse(
            format_args!("{reader} cannot read {what}, which {writer} can write"),
            as_reader,
            as_writer,
        )
    }

    /// Returns false.
    pub(crate) fn refuse_type(&mut self, read: &str, written: &str) -> bool {
        let (reader, writer) = (self.reader, self.writer);
        let keep = |old| format!("keep the type {old}, and add a new field for the other type");
        let reason = format_args!("{reader} reads {read}, but {writer} writes {written}");
        self.refuse(reason, keep(written), keep(read))
    }

    /// Returns true.
    pub(crate) fn warn(&mut self, reason: impl fmt::Display) -> bool {
        if !self.is_quiet {
            let found = self.difference(reason, String::new());
            add(&mut self.findings.warnings, found);
        }
        true
    }

    fn difference(&self, reason: impl fmt::Display, fix: String) -> Difference {
        let (path, reason) = (self.path.join(".").replace(".[", "["), reason.to_string());
        Difference { path, reason, fix }
    }
}

fn add(list: &mut Vec<Difference>, found: Difference) {
    if list.len() < FINDINGS_MAX && !list.contains(&found) {
        list.push(found);
    }
}

impl Findings {
    pub(crate) fn extend(&mut self, other: Findings) {
        other
            .incompatible
            .into_iter()
            .for_each(|it| add(&mut self.incompatible, it));
        other.warnings.into_iter().for_each(|it| add(&mut self.warnings, it));
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "`{}`: ", self.path)?;
        }
        f.write_str(&self.reason)?;
        if !self.fix.is_empty() {
            write!(f, "; {}", self.fix)?;
        }
        Ok(())
    }
}

/// Unlike `Iterator::all`, it goes on after a failure, so that every reason is reported.
pub(crate) fn all(verdicts: impl Iterator<Item = bool>) -> bool {
    verdicts.filter(|it| !it).count() == 0
}
