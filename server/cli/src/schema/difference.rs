//! `schema diff`: the lines in which two versions differ.

use anyhow::Context;
use serde_json::Value;

use super::fields::text;
use super::{subject_path, version_path};
use crate::http::{HttpClient, items};
use crate::output::{print_line, printable};

const CONTEXT_LINES: usize = 3;
/// Beyond this product of the changed lines' numbers, all of them are shown as replaced.
const CELLS_MAX: usize = 4_000_000;

pub(super) async fn run(api: &HttpClient, subject: &str, old: Option<i32>, new: Option<i32>) -> anyhow::Result<()> {
    let live = api.get(&format!("{}/versions", subject_path(subject))).await?;
    let mut live = items(&live).iter().filter_map(Value::as_i64);
    let new = new
        .map(i64::from)
        .or_else(|| live.next_back())
        .context("the subject has no version")?;
    let old = old.map(i64::from).or_else(|| live.rfind(|it| *it < new));
    let old = old.with_context(|| format!("subject {subject} has no version before {new}"))?;
    let mut both = Vec::new();
    for version in [old, new] {
        let found = api.get(&version_path(subject, version)).await?;
        let others = ["references", "metadata", "ruleSet"]
            .into_iter()
            .filter(|it| !found[it].is_null());
        both.push(Vec::from_iter(
            lines(&found)
                .into_iter()
                .chain(others.map(|it| printable(&format!("{it}: {}", found[it])))),
        ));
    }
    let marked = compare(&both[0], &both[1]);
    let is_near = |at: usize| {
        marked[at.saturating_sub(CONTEXT_LINES)..]
            .iter()
            .take(at.min(CONTEXT_LINES) + CONTEXT_LINES + 1)
            .any(|it| it.0 != ' ')
    };
    let mut shown = vec![format!("--- version {old}"), format!("+++ version {new}")];
    for (at, (mark, line)) in marked.iter().enumerate().filter(|it| is_near(it.0)) {
        shown.extend((at > 0 && !is_near(at - 1)).then(|| "...".to_owned()));
        shown.push(format!("{mark}{line}"));
    }
    print_line(&shown.join("\n"))
}

/// The text of a version for a person to read. The registry stores JSON on one line.
pub(super) fn lines(version: &Value) -> Vec<String> {
    let schema = text(version, "schema");
    let spread = if version["schemaType"] == "PROTOBUF" {
        schema.to_owned()
    } else {
        indented(schema)
    };
    spread.lines().map(printable).collect()
}

/// Keeps the order of members, which parsing would lose.
fn indented(json: &str) -> String {
    let (mut out, mut depth, mut is_text, mut letters) = (String::new(), 0_usize, false, json.chars());
    let line_break = |depth| format!("\n{}", "  ".repeat(depth));
    while let Some(letter) = letters.next() {
        match (letter, is_text) {
            ('\\', true) => out.extend([letter].into_iter().chain(letters.next())),
            ('"', _) => (is_text, _) = (!is_text, out.push(letter)),
            ('{' | '[', false) => {
                depth += 1;
                out += &format!("{letter}{}", line_break(depth));
            }
            ('}' | ']', false) => {
                depth = depth.saturating_sub(1);
                out.truncate(out.trim_end().len());
                out += &format!(
                    "{}{letter}",
                    if out.ends_with(['{', '[']) {
                        String::new()
                    } else {
                        line_break(depth)
                    }
                );
            }
            (',', false) => out += &format!(",{}", line_break(depth)),
            (':', false) => out += ": ",
            (_, false) if letter.is_whitespace() => {}
            _ => out.push(letter),
        }
    }
    out
}

/// Marks each line with `-`, `+` or a space, by the longest common subsequence.
fn compare<'a>(old: &'a [String], new: &'a [String]) -> Vec<(char, &'a str)> {
    let start = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let end = old[start..]
        .iter()
        .rev()
        .zip(new[start..].iter().rev())
        .take_while(|(a, b)| a == b)
        .count();
    let (left, right) = (&old[start..old.len() - end], &new[start..new.len() - end]);
    let is_small = left.len() * right.len() <= CELLS_MAX;
    let mut common = vec![vec![0_u32; right.len() + 1]; if is_small { left.len() + 1 } else { 0 }];
    for i in (0..left.len()).rev().filter(|_| is_small) {
        for j in (0..right.len()).rev() {
            common[i][j] = if left[i] == right[j] {
                common[i + 1][j + 1] + 1
            } else {
                common[i + 1][j].max(common[i][j + 1])
            };
        }
    }
    let (mut marked, mut i, mut j) = (Vec::from_iter(old[..start].iter().map(|it| (' ', it.as_str()))), 0, 0);
    while i < left.len() || j < right.len() {
        let (mark, line) = match (left.get(i), right.get(j)) {
            (Some(a), Some(b)) if a == b => (' ', a),
            (Some(a), b) if b.is_none() || !is_small || common[i + 1][j] >= common[i][j + 1] => ('-', a),
            _ => ('+', &right[j]),
        };
        (i, j) = (i + usize::from(mark != '+'), j + usize::from(mark != '-'));
        marked.push((mark, line));
    }
    marked.extend(old[old.len() - end..].iter().map(|it| (' ', it.as_str())));
    marked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_changed_lines_are_marked() {
        let [old, new] = [
            r#"{"a":"{,\"","b":[],"c":1,"d":2}"#,
            r#"{"a":"{,\"","x":0,"b":[],"d":2}"#,
        ]
        .map(|it| Vec::from_iter(indented(it).lines().map(str::to_owned)));
        let marked = Vec::from_iter(
            compare(&old, &new)
                .into_iter()
                .map(|(mark, line)| format!("{mark}{}", line.trim())),
        );
        assert_eq!(
            marked,
            [
                " {",
                r#" "a": "{,\"","#,
                r#"+"x": 0,"#,
                r#" "b": [],"#,
                r#"-"c": 1,"#,
                r#" "d": 2"#,
                " }"
            ]
        );
    }
}
