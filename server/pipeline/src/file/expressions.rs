//! Reads expressions, and lists and objects of them. An error points at its character in the file.
//!
//! An invalid expression is recorded as an error and still returned, so that the rest of its step can be checked.

use deployment::stage::Template;
use expression::{Aggregation, CompileError, Expression, Scope, nearest};

use super::error::{FileError, brief};
use super::quoting::{self, json_string, quoted};
use super::reader::Reader;
use super::{FIELDS_MAX, NESTING_MAX};
use crate::yaml::{Entry, Node, Position, Scalar, Style, Value};

/// The longest name of a field in a record.
const FIELD_BYTES_MAX: usize = 255;
/// How the names of the variables begin. They tell an expression with a mistake from ordinary text.
const VARIABLES: [&str; 8] = [
    "value",
    "key",
    "headers",
    "timestamp",
    "partition",
    "offset",
    "size",
    "window",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// A condition, a time or a list, which nobody means as text.
    Computed,
    /// A key, a value or a part of one.
    Value,
    /// A field of an aggregate.
    Aggregated { has_window: bool },
}

impl Reader<'_> {
    pub(super) fn expression(&mut self, node: &Node, role: Role) -> String {
        let Some(scalar) = node.scalar() else {
            let message = "expected an expression, but YAML reads this as a list or a mapping; put it in quotes";
            self.add(FileError::new(node.at, message).corrected(self.with_brackets_quoted(node.at)));
            return String::new();
        };
        let text = scalar.text.trim();
        if self.is_full() {
            return String::new();
        }
        if role != Role::Computed && is_text_that_compiles(scalar) {
            self.suggest_text(node.at, scalar);
        } else if text.is_empty() {
            self.report(node.at, "expected an expression");
        } else if let Err(error) = compile(text, self.scope, role) {
            self.explain(node.at, scalar, role, &error);
        } else if self.follows_wasm && self.scope.has_position && self.error_after_state.is_none() {
            let scope = Scope {
                has_position: false,
                ..self.scope
            };
            if let Err(error) = compile(text, scope, role) {
                let at = self.locate(node.at, scalar, error.at);
                self.error_after_state = Some(FileError::new(at, error.message));
            }
        }
        text.to_owned()
    }

    pub(super) fn template(&mut self, node: &Node, depth: usize) -> Template {
        match &node.value {
            Value::Scalar(_) => Template::Expression(self.expression(node, Role::Value)),
            _ if depth >= NESTING_MAX => {
                let message = format!("lists and objects are nested more than {NESTING_MAX} deep");
                self.report(node.at, message);
                Template::List(Vec::new())
            }
            Value::List(_) => {
                let items = self.items(node, "this list", FIELDS_MAX).unwrap_or_default();
                Template::List(items.iter().map(|item| self.template(item, depth + 1)).collect())
            }
            Value::Map(_) => {
                let members = self.members(node, "this object").unwrap_or_default();
                let member = |entry: &Entry| (entry.name.clone(), self.template(&entry.value, depth + 1));
                Template::Object(members.into_iter().map(member).collect())
            }
        }
    }

    /// The entries of a mapping whose names become fields of a record.
    pub(super) fn members<'a>(&mut self, node: &'a Node, what: &str) -> Option<Vec<&'a Entry>> {
        let members = self.entries(node, what, FIELDS_MAX)?;
        for member in &members {
            // Where a mapping may stand, `a ? b : c` is one.
            if member.is_quoted || !member.name.contains('?') {
                self.check_field_length(member.at, &member.name);
            } else if !self.correct_line(member.at) {
                let message = "YAML reads `: ` as the end of a name; put the expression or the name in quotes";
                self.report(member.at, message);
            }
        }
        Some(members)
    }

    /// Checks the name of the field that `as` adds. A path would silently miss the field that it means.
    pub(super) fn check_field(&mut self, at: Position, name: &str, is_quoted: bool) {
        self.check_field_length(at, name);
        if !is_quoted && name.contains('.') {
            let message = format!(
                "expected the name of a top-level field, not the path `{}`; if the name itself has a dot, put it in quotes",
                brief(name)
            );
            self.report(at, message);
        }
    }

    pub(super) fn check_field_length(&mut self, at: Position, name: &str) {
        if !(1..=FIELD_BYTES_MAX).contains(&name.len()) {
            self.report(
                at,
                format!("the name of a field must have 1 to {FIELD_BYTES_MAX} bytes"),
            );
        }
    }

    fn explain(&mut self, start: Position, scalar: &Scalar, role: Role, error: &CompileError) {
        let text = scalar.text.trim();
        let is_on_one_line = self.split_line(start).is_some_and(|(_, rest)| rest.starts_with(text));
        let is_cut_off = scalar.is_plain() && is_on_one_line && quoting::top_level(text).is_none();
        if is_cut_off && self.correct_line(start) {
            return;
        }
        let is_text = role != Role::Computed && is_prose(text);
        if is_text && !scalar.is_plain() {
            self.suggest_text(start, scalar);
            return;
        }
        let (offset, message) = match quoting::first_lookalike(text) {
            Some(lookalike) => lookalike,
            // Without quotes, a word is as likely to be a field, so there is no corrected line.
            None if is_text && role == Role::Value => {
                let literal = brief(&quoted(&json_string(text)));
                (error.at, format!("{} (for text, write {literal})", error.message))
            }
            None => (error.at, error.message.clone()),
        };
        let at = self.locate(start, scalar, offset);
        self.report(at, message);
    }

    /// Reports the line as misread, if quotes correct it.
    fn correct_line(&mut self, at: Position) -> bool {
        let line = self.lines.get(at.line - 1).map_or("", String::as_str);
        let Some(correction) = quoting::corrections(at.line, line).into_iter().next() else {
            return false;
        };
        self.add_misreading(correction);
        true
    }

    fn suggest_text(&mut self, at: Position, scalar: &Scalar) {
        let literal = json_string(&scalar.text);
        let written = if self.is_json {
            json_string(&literal)
        } else {
            quoted(&literal)
        };
        let corrected = self.split_line(at).and_then(|(before, rest)| {
            let after = match scalar.style {
                Style::Plain => rest.strip_prefix(scalar.text.as_str())?,
                Style::SingleQuoted | Style::DoubleQuoted => {
                    let end = quoting::characters(rest).find(|(.., is_quoted)| !is_quoted);
                    let (token, after) = rest.split_at(end.map_or(rest.len(), |(offset, ..)| offset));
                    quoting::top_level(token).map(|_| after)?
                }
                Style::Literal | Style::Folded => return None,
            };
            Some(format!("{before}{written}{after}"))
        });
        let mut message = format!("this is read as an expression; for text, write {}", brief(&written));
        if !scalar.is_plain() && !scalar.text.trim().is_empty() && is_text_that_compiles(scalar) {
            message.push_str(", and otherwise leave out the quotes");
        }
        self.add(FileError::new(at, message).corrected(corrected));
    }

    fn with_brackets_quoted(&self, at: Position) -> Option<String> {
        let (before, rest) = self.split_line(at).filter(|_| !self.is_json)?;
        let (code, comment) = quoting::split_comment(rest);
        let is_whole = code.starts_with(['[', '{']) && quoting::top_level(code)?.len() == 2;
        is_whole.then(|| format!("{before}{}{comment}", quoted(code)))
    }

    /// The position of a byte of the trimmed scalar. YAML changes only white space and escapes, so the other characters of
    /// the scalar and of the file correspond one to one.
    fn locate(&self, start: Position, scalar: &Scalar, offset: usize) -> Position {
        let text = scalar.text.trim();
        let earlier = text.char_indices().take_while(|(at, _)| *at < offset);
        let mut left = earlier.filter(|(_, character)| !character.is_whitespace()).count();
        let is_at_end = offset >= text.len();
        let mut skipped =
            start.column - usize::from(!matches!(scalar.style, Style::SingleQuoted | Style::DoubleQuoted));
        for (number, line) in (1_usize..).zip(self.lines).skip(start.line - 1) {
            let characters: Vec<char> = line.chars().collect();
            let mut index = std::mem::take(&mut skipped);
            loop {
                let rest = characters.get(index..).unwrap_or_default();
                let (width, is_visible) = first_character(rest, scalar.style);
                if left == 0 && (is_visible || is_at_end) {
                    return Position {
                        line: number,
                        column: index + 1,
                    };
                }
                if rest.is_empty() {
                    break;
                }
                left -= usize::from(is_visible);
                index += width;
            }
        }
        start
    }
}

fn compile(text: &str, scope: Scope, role: Role) -> Result<(), CompileError> {
    match role {
        Role::Computed | Role::Value => Expression::compile(text, scope).map(|_| ()),
        Role::Aggregated { has_window } => Aggregation::compile(text, scope, has_window).map(|_| ()),
    }
}

/// How many characters of the file make the next one of a scalar, and whether that is other than white space.
fn first_character(written: &[char], style: Style) -> (usize, bool) {
    match (style, written) {
        (Style::SingleQuoted, ['\'', '\'', ..]) => (2, true),
        (Style::DoubleQuoted, ['\\', escape @ ..]) => match escape {
            ['u', 'd' | 'D', '8' | '9' | 'a' | 'b' | 'A' | 'B', ..] => (12, true),
            ['U', ..] => (10, true),
            ['u', ..] => (6, true),
            ['x', ..] => (4, true),
            [] | ['n' | 'r' | 't' | ' ', ..] => (2, false),
            _ => (2, true),
        },
        _ => (1, written.first().is_some_and(|first| !first.is_whitespace())),
    }
}

/// Whether the author probably means text that would run as something else: `"404"` as a number, or `2026-01-31` as 1994.
fn is_text_that_compiles(scalar: &Scalar) -> bool {
    let text = scalar.text.trim();
    let is_numeric = text.chars().all(|it| it.is_ascii_digit() || ".-+/".contains(it));
    match scalar.is_plain() {
        true => is_numeric && text.split('-').filter(|part| !part.is_empty()).count() > 2,
        false => is_numeric || matches!(text, "true" | "false" | "null"),
    }
}

/// Whether an invalid expression looks more like ordinary text.
fn is_prose(text: &str) -> bool {
    let is_in_word = |character: char| character.is_alphanumeric() || character == '_';
    if text.chars().all(|it| is_in_word(it) || it == ' ' || it == '-') {
        return !VARIABLES.contains(&text);
    }
    let is_variable = |word: &str| VARIABLES.iter().any(|variable| word.starts_with(*variable));
    let mut words = text.split(|it: char| !is_in_word(it)).filter(|word| !word.is_empty());
    let starts_like_code = words
        .next()
        .is_some_and(|first| is_variable(first) || nearest(first, VARIABLES).is_some());
    let has_call = text.match_indices('(').any(|(at, _)| text[..at].ends_with(is_in_word));
    let has_string = text.contains(['"', '\'']) || text.starts_with(|it: char| quoting::plain_form(it).is_some());
    !(starts_like_code || has_call || has_string || words.any(is_variable))
}
