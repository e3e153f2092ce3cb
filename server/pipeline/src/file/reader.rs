//! Reads typed values from the YAML tree, and collects the errors.
//!
//! A method that returns `None` has recorded an error. Callers read all their parts before they give up, so that one
//! mistake does not hide the next.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use expression::{Scope, nearest};
use model::TopicName;

use super::chain::Located;
use super::error::{ERRORS_MAX, FileError, brief, reported};
use super::quoting::{self, LINE_BYTES_MAX};
use super::source::Source;
use super::{FIELDS_MAX, NAME_LENGTH_MAX};
use crate::duration::{duration_ms, shown};
use crate::yaml::{Entry, Node, Position, Value};

/// A hundred years.
pub(super) const DURATION_MS_MAX: i64 = 36_500 * 86_400_000;

pub(super) struct Reader<'s> {
    pub(super) lines: &'s [String],
    pub(super) is_json: bool,
    /// The variables of the expressions that are read next.
    pub(super) scope: Scope,
    pub(super) follows_wasm: bool,
    pub(super) follows_table: bool,
    /// See [`super::chain::Step::error_after_state`].
    pub(super) error_after_state: Option<FileError>,
    errors: Vec<FileError>,
    /// The lines that YAML reads differently from their author. Any other error on such a line follows from that.
    misread: BTreeMap<usize, FileError>,
}

/// A mapping whose names are all known.
pub(super) struct Fields<'a> {
    what: &'static str,
    pub(super) at: Position,
    entries: Vec<&'a Entry>,
    /// The names that were suggested for misspelt ones. They are not reported as missing too.
    suggested: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(super) fn get(&self, name: &str) -> Option<&'a Entry> {
        self.entries.iter().copied().find(|entry| entry.name == name)
    }

    pub(super) fn is_misspelt(&self, name: &str) -> bool {
        self.suggested.contains(&name)
    }
}

impl<'s> Reader<'s> {
    pub(super) fn new(source: &'s Source) -> Self {
        Reader {
            lines: &source.lines,
            is_json: source.is_json,
            scope: Scope::default(),
            follows_wasm: false,
            follows_table: false,
            error_after_state: None,
            errors: Vec::new(),
            misread: source.misread.clone(),
        }
    }

    /// Reads a text that has one sink or one source at its top level. `needs` names the fields that it must have.
    pub(super) fn read_one<T>(
        bytes: &[u8],
        noun: &str,
        name: &str,
        needs: &str,
        read: impl FnOnce(&mut Reader<'_>, &Node, String) -> Option<T>,
    ) -> Result<T, Vec<FileError>> {
        let source = super::source::read(bytes)?;
        let mut reader = Reader::new(&source);
        reader.check_name(Position::START, &format!("a {noun}"), name);

        let result = match &source.documents[..] {
            [] => reader.fail(Position::START, format!("the text is empty; a {noun} needs {needs}")),
            [root] => read(&mut reader, root, source.text.clone()),
            [_, second, ..] => reader.fail(
                second.at,
                format!("expected one {noun}, but a second document begins here"),
            ),
        };
        reader.finish(result)
    }

    pub(super) fn finish<T>(self, result: Option<T>) -> Result<T, Vec<FileError>> {
        if !self.has_errors() {
            return result.ok_or_else(|| vec![FileError::new(Position::START, "expected a pipeline")]);
        }
        let (mut errors, misread) = (self.errors, self.misread);
        errors.retain(|error| !misread.contains_key(&error.line));
        errors.extend(misread.into_values());
        Err(reported(errors))
    }

    pub(super) fn has_errors(&self) -> bool {
        !self.errors.is_empty() || !self.misread.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.errors.len() >= ERRORS_MAX
    }

    pub(super) fn add(&mut self, error: FileError) {
        if !self.is_full() {
            self.errors.push(error);
        }
    }

    pub(super) fn add_misreading(&mut self, error: FileError) {
        self.misread.entry(error.line).or_insert(error);
    }

    pub(super) fn report(&mut self, at: Position, message: impl Into<String>) {
        self.add(FileError::new(at, message));
    }

    pub(super) fn fail<T>(&mut self, at: Position, message: impl Into<String>) -> Option<T> {
        self.report(at, message);
        None
    }

    /// The line before a position, and from there on. `None` if it is too long for a correction.
    pub(super) fn split_line(&self, at: Position) -> Option<(&'s str, &'s str)> {
        let lines = self.lines;
        let line = lines.get(at.line - 1).filter(|line| line.len() <= LINE_BYTES_MAX)?;
        let (offset, _) = line.char_indices().nth(at.column - 1)?;
        Some(line.split_at(offset))
    }

    /// The line with another word at this position, inside the same quotes if it has any.
    fn replaced(&self, at: Position, old: &str, new: &str) -> Option<String> {
        let (before, rest) = self.split_line(at)?;
        let (quote, rest) = rest.split_at(usize::from(rest.starts_with(['"', '\''])));
        Some(format!("{before}{quote}{new}{}", rest.strip_prefix(old)?))
    }

    /// Reports a word that is not one of `known`, and returns the one that it suggests.
    pub(super) fn unknown(
        &mut self,
        at: Position,
        problem: &str,
        word: &str,
        known: &[&'static str],
    ) -> Option<&'static str> {
        let lower = word.to_lowercase();
        let find = |name: &str| known.iter().copied().find(|it| *it == name);
        if let Some(name) = lower.strip_suffix("_ms").and_then(find) {
            self.report(at, format!("{problem}; use `{name}` with a unit, such as 90s"));
            return Some(name);
        }
        let near = find(&lower).or_else(|| nearest(&lower, known.iter().copied()));
        let error = match near {
            Some(near) => {
                let error = FileError::new(at, format!("{problem}; did you mean `{near}`?"));
                error.corrected(self.replaced(at, word, near))
            }
            None => FileError::new(at, format!("{problem}; expected one of {}", known.join(", "))),
        };
        self.add(error);
        near
    }

    /// The entries of a mapping, without those that repeat a name. Null is an empty mapping.
    pub(super) fn entries<'a>(&mut self, node: &'a Node, what: &str, limit: usize) -> Option<Vec<&'a Entry>> {
        let entries = match &node.value {
            Value::Map(entries) => entries,
            _ if node.is_null() => return Some(Vec::new()),
            _ => return self.fail(node.at, format!("{what} must be a mapping of `name: value`")),
        };
        if let Some(surplus) = entries.get(limit) {
            return self.fail(surplus.at, format!("{what} has more than {limit} entries"));
        }
        let (mut kept, mut lines) = (Vec::new(), BTreeMap::new());
        for entry in entries {
            let name = entry.name.as_str();
            if let Some(line) = lines.insert(name, entry.at.line) {
                self.report(entry.at, format!("`{}` is already set on line {line}", brief(name)));
            } else if entry.value.is_missing() && name.contains(':') && quoting::top_level(name).is_some() {
                let corrected = self.replaced(entry.at, name, &name.replacen(':', ": ", 1));
                self.add_misreading(FileError::new(entry.at, "YAML needs a space after a colon").corrected(corrected));
            } else {
                kept.push(entry);
            }
        }
        Some(kept)
    }

    /// The items of a list. Null is an empty list.
    pub(super) fn items<'a>(&mut self, node: &'a Node, what: &str, limit: usize) -> Option<&'a [Node]> {
        match &node.value {
            Value::List(items) => match items.get(limit) {
                Some(surplus) => self.fail(surplus.at, format!("{what} has more than {limit} items")),
                None => Some(items.as_slice()),
            },
            _ if node.is_null() => Some(&[]),
            _ => self.fail(node.at, format!("{what} must be a list, with `- ` before each item")),
        }
    }

    pub(super) fn fields<'a>(
        &mut self,
        node: &'a Node,
        what: &'static str,
        known: &[&'static str],
    ) -> Option<Fields<'a>> {
        let (mut entries, mut suggested) = (Vec::new(), Vec::new());
        for entry in self.entries(node, what, FIELDS_MAX)? {
            if known.contains(&entry.name.as_str()) {
                entries.push(entry);
            } else {
                let problem = format!("{what} has no field `{}`", brief(&entry.name));
                suggested.extend(self.unknown(entry.at, &problem, &entry.name, known));
            }
        }
        Some(Fields {
            what,
            at: node.at,
            entries,
            suggested,
        })
    }

    pub(super) fn required<'a>(&mut self, fields: &Fields<'a>, name: &str) -> Option<&'a Entry> {
        let entry = fields.get(name);
        if entry.is_none() && !fields.is_misspelt(name) {
            self.report(fields.at, format!("{} needs `{name}`", fields.what));
        }
        entry
    }

    pub(super) fn text<'a>(&mut self, entry: &'a Entry) -> Option<&'a str> {
        let problem = match entry.value.scalar() {
            Some(_) if entry.value.is_null() => "needs a value",
            Some(scalar) => return Some(scalar.text.as_str()),
            None => "must be a single value, not a list or a mapping",
        };
        self.fail(entry.value.at, format!("`{}` {problem}", brief(&entry.name)))
    }

    /// A mapping of texts, each with the position of its name.
    pub(super) fn texts(&mut self, entry: &Entry, limit: usize) -> BTreeMap<String, Located<String>> {
        let mut texts = BTreeMap::new();
        let what = format!("`{}`", entry.name);
        for entry in self.entries(&entry.value, &what, limit).unwrap_or_default() {
            let value = self.text(entry).unwrap_or_default().to_owned();
            texts.insert(entry.name.clone(), Located { value, at: entry.at });
        }
        texts
    }

    pub(super) fn choice<T: Copy>(&mut self, entry: &Entry, choices: &[(&'static str, T)]) -> Option<T> {
        let word = self.text(entry)?;
        let chosen = choices.iter().find(|(name, _)| *name == word);
        if chosen.is_none() {
            let names: Vec<&'static str> = choices.iter().map(|(name, _)| *name).collect();
            let problem = format!("`{}` cannot be `{}`", entry.name, brief(word));
            self.unknown(entry.value.at, &problem, word, &names);
        }
        chosen.map(|(_, value)| *value)
    }

    pub(super) fn count(&mut self, entry: &Entry, max: u32) -> Option<u32> {
        match self.text(entry)?.parse::<u32>() {
            Ok(count) if (1..=max).contains(&count) => Some(count),
            _ => {
                let message = format!("`{}` must be a whole number from 1 to {max}", entry.name);
                self.fail(entry.value.at, message)
            }
        }
    }

    pub(super) fn duration(&mut self, entry: &Entry, range: RangeInclusive<i64>) -> Option<i64> {
        let text = self.text(entry)?;
        let problem = match duration_ms(text) {
            Some(millis) if range.contains(&millis) => return Some(millis),
            Some(_) => format!("must be between {} and {}", shown(*range.start()), shown(*range.end())),
            None => match text.parse::<u64>() {
                Ok(number) => format!("needs a unit, such as {number}s or {number}ms"),
                Err(_) => "must be whole numbers with units (ms, s, m, h or d), such as 90s or 1h30m".to_owned(),
            },
        };
        self.fail(entry.value.at, format!("`{}` {problem}", entry.name))
    }

    pub(super) fn topic(&mut self, entry: &Entry) -> Option<Located<TopicName>> {
        let at = entry.value.at;
        match TopicName::new(self.text(entry)?) {
            Ok(value) => Some(Located { value, at }),
            Err(error) => self.fail(at, error.to_string()),
        }
    }

    /// Checks the name of a pipeline or a step. A dot separates them in the names of processors.
    pub(super) fn check_name(&mut self, at: Position, what: &str, name: &str) {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) || name.starts_with("__") {
            let message = format!(
                "the name of {what} must have 1 to {NAME_LENGTH_MAX} characters from a-z, A-Z, 0-9, '_' and '-', and must \
                 not start with '__'"
            );
            self.report(at, message);
        }
    }
}
