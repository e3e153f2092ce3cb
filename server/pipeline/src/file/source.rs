//! Gets from the bytes of a file to its YAML documents.
//!
//! The parser stops at its first error. Where a line has a clear correction, reading goes on with that, so that the
//! errors of the other lines are found too. A file with such a line is still refused.

use std::collections::{BTreeMap, BTreeSet};

use super::FILE_BYTES_MAX;
use super::error::{ERRORS_MAX, FileError, reported};
use super::quoting::{self, LINE_BYTES_MAX};
use super::script::{begins_like_javascript, code_lines, outdented_code, unmarked_code};
use crate::yaml::{self, Node, Position};

/// The most syntax errors that are corrected. Each has the text parsed again.
const REPAIRS_MAX: usize = 16;

pub(super) struct Source {
    /// As it was written, without a byte order mark.
    pub(super) text: String,
    /// With the corrections.
    pub(super) lines: Vec<String>,
    /// Those that are not empty.
    pub(super) documents: Vec<Node>,
    /// The error of each corrected line.
    pub(super) misread: BTreeMap<usize, FileError>,
    pub(super) is_json: bool,
}

pub(super) fn read(bytes: &[u8]) -> Result<Source, Vec<FileError>> {
    if bytes.len() > FILE_BYTES_MAX {
        let message = format!("the file is larger than {} KiB", FILE_BYTES_MAX >> 10);
        return Err(vec![FileError::new(Position::START, message)]);
    }
    let text = yaml::decode(bytes).map_err(|error| vec![FileError::new(error.at, error.message)])?;
    let unified = text.replace("\r\n", "\n");
    let mut lines: Vec<String> = unified.split(['\n', '\r']).map(str::to_owned).collect();
    let is_json = text.trim_start().starts_with('{');

    // All else that could be said about such lines takes them for YAML. They can be valid as that, but no field at the top
    // level has a name that looks like code.
    if let Some(error) = outdented_code(&lines)
        && (begins_like_javascript(&lines[error.line - 1]) && error.column == 1 || load(&lines).is_err())
    {
        return Err(vec![error]);
    }

    let script_lines = code_lines(&lines);
    let mut misread = replace_lookalikes(&mut lines, &script_lines);
    // The width of a tab is unknown, so nothing can be said about the structure.
    let mut errors = if is_json {
        Vec::new()
    } else {
        indenting_tabs(&lines, &script_lines)
    };
    if errors.is_empty() {
        match load_with_repairs(&mut lines, &mut misread) {
            Ok(documents) => {
                return Ok(Source {
                    text,
                    lines,
                    documents: documents.into_iter().filter(|it| !it.is_null()).collect(),
                    misread,
                    is_json,
                });
            }
            Err(error) => errors.push(syntax_error(&error, &lines)),
        }
    }
    errors.extend(misread.into_values());
    Err(reported(errors))
}

pub(super) fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// Whether the line has more than white space and a comment.
pub(super) fn has_content(line: &str) -> bool {
    line.trim_start().chars().next().is_some_and(|first| first != '#')
}

fn replace_lookalikes(lines: &mut [String], script_lines: &BTreeSet<usize>) -> BTreeMap<usize, FileError> {
    let mut errors = BTreeMap::new();
    for (number, line) in (1_usize..).zip(lines) {
        let (code, comment) = quoting::split_comment(line);
        let Some((offset, message)) = quoting::first_lookalike(code).filter(|_| !script_lines.contains(&number)) else {
            continue;
        };
        let at = Position {
            line: number,
            column: code[..offset].chars().count() + 1,
        };
        let mut corrected = String::new();
        for (_, character, is_quoted) in quoting::characters(code) {
            match quoting::plain_form(character) {
                Some(plain) if !is_quoted => corrected.push_str(plain),
                _ => corrected.push(character),
            }
        }
        corrected.push_str(comment);
        let shown = (line.len() <= LINE_BYTES_MAX).then(|| corrected.clone());
        errors.insert(number, FileError::new(at, message).corrected(shown));
        *line = corrected;
    }
    errors
}

fn indenting_tabs(lines: &[String], script_lines: &BTreeSet<usize>) -> Vec<FileError> {
    // Beside spaces, a tab could stand for any number of them.
    let has_spaces = lines.iter().any(|line| line.starts_with(' ') && has_content(line));
    let error = |(number, line): (usize, &String)| {
        let (margin, content) = line.split_at(line.len() - line.trim_start_matches([' ', '\t']).len());
        let at = Position {
            line: number,
            column: margin
                .find('\t')
                .filter(|_| has_content(line) && !script_lines.contains(&number))?
                + 1,
        };
        let corrected = (line.len() <= LINE_BYTES_MAX && !has_spaces).then(|| margin.replace('\t', "  ") + content);
        Some(FileError::new(at, "YAML does not allow tabs for indentation; use spaces").corrected(corrected))
    };
    (1_usize..).zip(lines).filter_map(error).take(ERRORS_MAX).collect()
}

fn load_with_repairs(lines: &mut [String], misread: &mut BTreeMap<usize, FileError>) -> Result<Vec<Node>, yaml::Error> {
    let mut loaded = load(lines);
    for _ in 0..REPAIRS_MAX {
        let Err(error) = &loaded else { break };
        if unmarked_code(lines, error.at.line).is_some() {
            break;
        }
        let Some((correction, again)) = repair(lines, error.at.line) else {
            break;
        };
        let corrected_line = correction.corrected_line.clone();
        misread.entry(correction.line).or_insert(correction).corrected_line = corrected_line;
        loaded = again;
    }
    loaded
}

/// Applies the first correction with which the parser gets past the line, and returns what the parser then finds.
fn repair(lines: &mut [String], number: usize) -> Option<(FileError, Result<Vec<Node>, yaml::Error>)> {
    let index = number.checked_sub(1)?;
    let original = lines.get(index)?.clone();
    let mut corrections = quoting::corrections(number, &original);
    corrections.extend(tab_correction(number, &original));
    for correction in corrections {
        lines[index] = correction.corrected_line.clone().unwrap_or_default();
        match load(lines) {
            Err(error) if error.at.line == number => {}
            loaded => return Some((correction, loaded)),
        }
    }
    lines[index] = original;
    None
}

fn tab_correction(number: usize, line: &str) -> Option<FileError> {
    let (before, _) = line.split_once(":\t").filter(|_| line.len() <= LINE_BYTES_MAX)?;
    let at = Position {
        line: number,
        column: before.chars().count() + 2,
    };
    let error = FileError::new(at, "YAML needs a space after a colon, not a tab");
    Some(error.corrected(Some(line.replace(":\t", ": "))))
}

/// A tag is an error, because it is far more likely to be a negation.
fn load(lines: &[String]) -> Result<Vec<Node>, yaml::Error> {
    let text = lines.join("\n");
    match (yaml::first_tag(&text), yaml::load(&text, FILE_BYTES_MAX)) {
        (Some(tag), Err(error)) if error.at.line < tag.line => Err(error),
        (Some(tag), _) => Err(yaml::Error::new(
            tag,
            "a leading `!` is a tag; put the expression in quotes",
        )),
        (None, loaded) => loaded,
    }
}

fn syntax_error(error: &yaml::Error, lines: &[String]) -> FileError {
    if let Some(advice) = unmarked_code(lines, error.at.line) {
        return advice;
    }

    let message = error.message.as_str();
    let earlier = &lines[..lines.len().min(error.at.line - 1)];
    let previous = earlier.iter().rposition(|line| has_content(line));
    let is_at_start = lines
        .get(earlier.len())
        .is_none_or(|line| error.at.column <= indentation(line) + 1);
    let is_at_end = !lines[earlier.len()..].iter().any(|line| has_content(line));
    let at = match previous {
        // The parser notices a missing colon only on the next line.
        Some(index) if is_at_start && message.starts_with("simple key") => {
            let at = Position {
                line: index + 1,
                column: indentation(&lines[index]) + 1,
            };
            return FileError::new(at, "expected `name: value`, with a space after the colon");
        }
        Some(index) if is_at_end => Position {
            line: index + 1,
            column: lines[index].chars().count() + 1,
        },
        _ => error.at,
    };
    let hint = if message.contains("flow") {
        "; check that each `{` and `[` is closed, and put expressions with commas or brackets in quotes"
    } else if message.contains("escape") {
        "; use single quotes around text with a backslash"
    } else if message.contains("quoted scalar") {
        "; check that each quote is closed"
    } else if message.contains("mapping values") {
        "; check the indentation and the colon of the line before, and put an expression with `: ` in quotes"
    } else if message.contains("block") {
        "; check the indentation"
    } else {
        ""
    };
    FileError::new(at, format!("invalid YAML: {message}{hint}"))
}
