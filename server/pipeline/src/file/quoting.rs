//! Finds the expressions on a line that YAML reads differently from their author, and puts them in quotes.
//!
//! A line is split as its author sees it: quotes and brackets hold together what is between them. That is a guess, so it
//! is used only for lines that have caused an error.

use expression::{Expression, Scope};

use super::error::FileError;
use crate::yaml::Position;

/// Longer lines get no correction.
pub(super) const LINE_BYTES_MAX: usize = 1000;

/// Each character with its byte offset, and whether it belongs to a string in quotes.
pub(crate) fn characters(text: &str) -> impl Iterator<Item = (usize, char, bool)> {
    let (mut quote, mut is_escaped) = (None::<char>, false);
    text.char_indices().map(move |(at, character)| {
        let was_open = quote.is_some();
        match quote {
            Some(_) if is_escaped => is_escaped = false,
            Some(_) if character == '\\' => is_escaped = true,
            Some(open) if character == open => quote = None,
            None if matches!(character, '"' | '\'') => quote = Some(character),
            _ => {}
        }
        (at, character, was_open || quote.is_some())
    })
}

/// Splits a line before its comment and the white space in front of that.
pub(super) fn split_comment(line: &str) -> (&str, &str) {
    let starts_word = |at: usize| at == 0 || line[..at].ends_with(char::is_whitespace);
    let comment =
        characters(line).find(|&(at, character, is_quoted)| character == '#' && !is_quoted && starts_word(at));
    let end = comment.map_or(line.len(), |(at, ..)| at);
    line.split_at(line[..end].trim_end_matches([' ', '\t']).len())
}

/// The characters that are outside all quotes and brackets, and the outermost brackets. `None` if one is not closed.
pub(super) fn top_level(text: &str) -> Option<Vec<(usize, char)>> {
    let (mut found, mut depth) = (Vec::new(), 0_usize);
    // The added space shows whether the last string is closed.
    let extended = format!("{text} ");
    for (at, character, _) in characters(&extended).filter(|(.., is_quoted)| !is_quoted) {
        if at == text.len() {
            return (depth == 0).then_some(found);
        }
        depth = depth.checked_sub(usize::from(matches!(character, ')' | ']' | '}')))?;
        if depth == 0 {
            found.push((at, character));
        }
        depth += usize::from(matches!(character, '(' | '[' | '{'));
    }
    None
}

/// The YAML scalar whose content is this text.
pub(super) fn quoted(text: &str) -> String {
    match text.contains('\'') && !text.contains(['"', '\\']) {
        true => format!("\"{text}\""),
        false => format!("'{}'", text.replace('\'', "''")),
    }
}

pub(super) fn json_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// What a character from a web page or a word processor stands for.
pub(super) fn plain_form(character: char) -> Option<&'static str> {
    match character {
        '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}' => Some(" "),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some(""),
        '\u{2018}' | '\u{2019}' | '\u{201a}' => Some("'"),
        '\u{201c}' | '\u{201d}' | '\u{201e}' => Some("\""),
        '\u{2013}' | '\u{2014}' | '\u{2212}' => Some("-"),
        _ => None,
    }
}

/// The byte offset of the first such character outside quotes, and the message about it.
pub(super) fn first_lookalike(text: &str) -> Option<(usize, String)> {
    let mut unquoted = characters(text).filter(|(.., is_quoted)| !is_quoted);
    unquoted.find_map(|(at, character, _)| {
        let (found, remedy) = match plain_form(character)? {
            " " => ("a non-breaking or other special space", "use an ordinary space"),
            "" => ("an invisible character", "remove it"),
            "-" => ("a typographic dash", "use -"),
            _ => ("a curly quote", "use a straight one"),
        };
        let code = u32::from(character);
        Some((at, format!("found {found} (U+{code:04X}); {remedy}")))
    })
}

/// The ways to correct a line with quotes: on its own, and as a part of `{ }` or `[ ]` that began on an earlier line.
pub(super) fn corrections(number: usize, line: &str) -> Vec<FileError> {
    if line.len() > LINE_BYTES_MAX {
        return Vec::new();
    }
    let (code, comment) = split_comment(line);
    let mut content = code.trim_start();
    while let Some(item) = content.strip_prefix("- ") {
        content = item.trim_start();
    }
    let margin = &code[..code.len() - content.len()];
    let (content, comma) = content.split_at(content.strip_suffix(',').unwrap_or(content).len());
    let correction = |in_flow: bool| {
        let mut reason = None;
        let corrected = format!("{margin}{}{comma}{comment}", entry(content, in_flow, &mut reason));
        let same = line.chars().zip(corrected.chars()).take_while(|(old, new)| old == new);
        let at = Position {
            line: number,
            column: same.count() + 1,
        };
        let error = FileError::new(at, format!("{}; put the expression in quotes", reason?));
        Some(error.corrected(Some(corrected)))
    };
    [!comma.is_empty(), true].into_iter().filter_map(correction).collect()
}

/// Corrects `NAME: VALUE` or a value. `reason` receives the cause of the first change.
fn entry(text: &str, in_flow: bool, reason: &mut Option<&'static str>) -> String {
    let is_in_name = |character: char| character.is_alphanumeric() || " _-.<".contains(character);
    let end = characters(text).find(|&(_, character, is_quoted)| !is_quoted && !is_in_name(character));
    let after_name = match end {
        Some((at, ':', _)) => &text[at + 1..],
        _ => text,
    };
    let (before, rest) = text.split_at(text.len() - after_name.trim_start().len());
    let (content, after) = rest.split_at(rest.trim_end().len());
    format!("{before}{}{after}", value(content, in_flow, reason))
}

fn value(text: &str, in_flow: bool, reason: &mut Option<&'static str>) -> String {
    match top_level(text).as_deref() {
        None | Some([]) => text.to_owned(),
        Some(&[(0, open @ ('{' | '[')), (end, close)]) if end + 1 == text.len() => {
            let inner = &text[1..end];
            let commas = top_level(inner).into_iter().flatten().filter(|(_, it)| *it == ',');
            let (mut parts, mut start) = (Vec::new(), 0);
            for stop in commas.map(|(at, _)| at).chain([inner.len()]) {
                parts.push(entry(&inner[start..stop], true, reason));
                start = stop + 1;
            }
            format!("{open}{}{close}", parts.join(","))
        }
        Some(_) => match misreading(text, in_flow) {
            Some(cause) => {
                *reason = reason.or(Some(cause));
                quoted(without_outer_quotes(text).unwrap_or(text))
            }
            None => text.to_owned(),
        },
    }
}

/// The expression in `'value.s == 'x''`, whose author has put it in quotes that it also contains.
fn without_outer_quotes(text: &str) -> Option<&str> {
    let quote = text.chars().next().filter(|it| matches!(it, '"' | '\''))?;
    let inner = text[1..].strip_suffix(quote)?;
    let scope = Scope {
        has_window: true,
        has_position: true,
    };
    let is_valid = |source: &str| Expression::compile(source, scope).is_ok();
    (!is_valid(text) && is_valid(inner)).then_some(inner)
}

fn misreading(text: &str, in_flow: bool) -> Option<&'static str> {
    Some(match text.chars().next()? {
        '&' => return None,
        '!' => "YAML reads a leading `!` as a tag, which would lose the negation",
        '"' | '\'' => "YAML ends a value that begins with a quote at the closing quote",
        '[' | '{' => "YAML reads a leading bracket as the start of a list or a mapping",
        _ if text.contains(" #") => "YAML reads ` #` as the start of a comment",
        _ if text.contains(": ") && text.contains(['?', '"', '\'']) => "YAML reads `: ` as the end of a name",
        _ if in_flow && text.contains([',', '[', ']', '{', '}']) => {
            "inside `{ }` or `[ ]`, YAML ends a value at a comma or a bracket"
        }
        _ => return None,
    })
}
