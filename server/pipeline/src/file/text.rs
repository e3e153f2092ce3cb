//! Cuts one pipeline out of a file. A node stores that text and reads it on its own, so it must mean the same there.

use super::quoting::{json_string, split_comment};
use super::source::{self, has_content, indentation};
use crate::yaml::{Entry, Node, Style, Value};

/// The pipeline's own lines, or its content written anew if those lines alone mean something else.
pub(super) fn own_text(lines: &[String], pipeline: &Entry) -> String {
    same_or_written(own_lines(lines, pipeline), &pipeline.value)
}

/// `text` if it means the same as `node`, and otherwise that written anew.
pub(super) fn same_or_written(text: Option<String>, node: &Node) -> String {
    let content = written(node);
    let is_same = |text: &String| {
        source::read(text.as_bytes()).is_ok_and(|alone| {
            alone.misread.is_empty() && matches!(&alone.documents[..], [root] if written(root) == content)
        })
    };
    text.filter(is_same).unwrap_or_else(|| content.join("\n") + "\n")
}

/// The comments above and beside the name, and the lines that are indented below it.
fn own_lines(lines: &[String], pipeline: &Entry) -> Option<String> {
    let (above, rest) = lines.split_at_checked(pipeline.at.line - 1)?;
    let (heading, below) = rest.split_first()?;
    let margin = pipeline.at.column - 1;
    let is_inside = |line: &String| indentation(line) > margin;
    let end = below.iter().position(|line| has_content(line) && !is_inside(line));
    let below = &below[..end.unwrap_or(below.len())];
    let last = below
        .iter()
        .rposition(|line| is_inside(line) && !line.trim().is_empty())?;
    let body = &below[..=last];
    let depth = body
        .iter()
        .filter(|line| has_content(line))
        .map(|line| indentation(line))
        .min()?;

    let is_heading = |line: &&String| indentation(line) == margin && line.trim_start().starts_with('#');
    let first = above.len() - above.iter().rev().take_while(is_heading).count();
    let mut own: Vec<&str> = above[first..].iter().map(|line| line.trim_start()).collect();
    own.extend(Some(split_comment(heading).1.trim_start()).filter(|comment| !comment.is_empty()));
    own.extend(body.iter().map(|line| &line[indentation(line).min(depth)..]));
    Some(own.join("\n") + "\n")
}

/// The lines of a value as YAML. What had quotes keeps them, because they have a meaning in this file.
fn written(node: &Node) -> Vec<String> {
    let mut lines = Vec::new();
    match &node.value {
        Value::Scalar(it) => lines.push(scalar(&it.text, !it.is_plain())),
        Value::List(items) if items.is_empty() => lines.push("[]".to_owned()),
        Value::Map(entries) if entries.is_empty() => lines.push("{}".to_owned()),
        Value::List(items) => {
            for (index, line) in items.iter().flat_map(|item| written(item).into_iter().enumerate()) {
                lines.push(format!("{} {line}", if index == 0 { '-' } else { ' ' }));
            }
        }
        Value::Map(entries) => {
            for entry in entries {
                let (name, value) = (scalar(&entry.name, entry.is_quoted), written(&entry.value));
                if let Some(block) = code_block(entry) {
                    lines.extend(block);
                } else if entry.value.scalar().is_some() {
                    lines.push(format!("{name}: {}", value.concat()));
                } else {
                    lines.push(format!("{name}:"));
                    lines.extend(value.iter().map(|line| format!("  {line}")));
                }
            }
        }
    }
    lines
}

/// Code stays a block, so that its errors can name the lines of its author's file.
fn code_block(entry: &Entry) -> Option<Vec<String>> {
    let text = &entry.value.scalar().filter(|value| value.style == Style::Literal)?.text;
    let is_code = !entry.is_quoted && matches!(entry.name.as_str(), "script" | "code");
    // White space at either end would need further indicators.
    let first = text.trim_start_matches('\n').chars().next()?;
    if !is_code || first.is_whitespace() || text.ends_with("\n\n") {
        return None;
    }

    let indicator = if text.ends_with('\n') { "|" } else { "|-" };
    let mut lines = vec![format!("{}: {indicator}", entry.name)];
    lines.extend(text.lines().map(|line| format!("  {line}")));
    Some(lines)
}

fn scalar(text: &str, is_quoted: bool) -> String {
    match is_quoted || text.contains('\n') || text.starts_with(['|', '>']) {
        true => json_string(text),
        false => text.to_owned(),
    }
}
