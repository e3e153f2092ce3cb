//! Checks that the manual's page on faults lists the codes that the server reports, and no others.
//!
//! The codes are read from the source, because most faults are hard to cause. The check in the other direction also
//! notices a code that is written in a form which `FORMS` lacks.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;

use crate::root;

const PAGE: &str = "docs/reference/faults.md";

/// The start of a source file's path, and the text that precedes the code of a fault in such a file.
const FORMS: &[(&str, &str)] = &[
    ("server/client/src/admin/health.rs", "=>"),
    ("server/gateway/src/routes/", "code:"),
    ("server/monitor/src/", "code:"),
    ("server/deployment/src/", "code:"),
    ("server/deployment/src/faults", "incomplete("),
    ("server/deployment/src/faults.rs", "=> ("),
    ("server/processors/src/", "code:"),
];

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let read = |name: &str| std::fs::read_to_string(root.join(name)).with_context(|| format!("read {name}"));

    let mut reported = BTreeSet::new();
    for file in root::files(root)? {
        let name = file.display().to_string();
        if !name.ends_with(".rs") || name.contains("/tests") {
            continue;
        }

        for (_, lead_in) in FORMS.iter().filter(|(start, _)| name.starts_with(start)) {
            reported.extend(codes_after(lead_in, &read(&name)?).map(str::to_owned));
        }
    }

    Ok(compare(&reported, &read(PAGE)?))
}

/// Returns the string literals in snake case that follow `lead_in`, on its line or on the next.
fn codes_after<'source>(lead_in: &str, source: &'source str) -> impl Iterator<Item = &'source str> {
    let without_tests = source.split("\nmod tests {").next().unwrap_or(source);

    without_tests.split(lead_in).skip(1).filter_map(|rest| {
        let (literal, _) = rest.trim_start().strip_prefix('"')?.split_once('"')?;
        is_code(literal).then_some(literal)
    })
}

fn is_code(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
}

/// The page lists a code in the first cell of a table row. A mention elsewhere does not explain it.
fn compare(reported: &BTreeSet<String>, page: &str) -> Vec<String> {
    let first_cells = page
        .lines()
        .filter_map(|line| line.strip_prefix('|')?.split('|').next());
    let listed: BTreeSet<String> = first_cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .filter(|span| is_code(span))
        .map(str::to_owned)
        .collect();

    let missing = reported
        .difference(&listed)
        .map(|code| format!("{PAGE}: no row explains the fault {code}"));
    let stale = listed
        .difference(reported)
        .map(|code| format!("{PAGE}: the source reports no fault {code}"));
    missing.chain(stale).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_read_from_the_source_without_its_tests() {
        let source = r#"
            incomplete("split_keys", "has split keys");
            incomplete(
                "throttled",
            );
            incomplete(code, "other");
            incomplete("a sentence");
        "#;
        let source = format!("{source}\nmod tests {{ incomplete(\"invented\") }}");
        assert_eq!(
            Vec::from_iter(codes_after("incomplete(", &source)),
            ["split_keys", "throttled"]
        );
    }

    #[test]
    fn a_code_without_a_row_and_a_row_without_a_code_are_reported() {
        let reported = ["full_disk", "no_quorum", "split_keys"].map(str::to_owned).into();
        let page = "| `millstream health` | |\n| `full_disk`, `no_quorum` | Not `split_keys` |\n| `gone` | |\n";
        assert_eq!(
            compare(&reported, page),
            [
                format!("{PAGE}: no row explains the fault split_keys"),
                format!("{PAGE}: the source reports no fault gone"),
            ]
        );
    }
}
