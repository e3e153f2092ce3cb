//! Checks that the manual's page on faults lists the codes of `model::FaultCode`, and no others.
//!
//! The codes are read from the source, so that xtask does not wait for a server crate to compile.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;

const PAGE: &str = "docs/reference/faults.md";
const SOURCE: &str = "server/model/src/fault/code.rs";

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let read = |name: &str| std::fs::read_to_string(root.join(name)).with_context(|| format!("read {name}"));
    Ok(compare(&codes_in(&read(SOURCE)?), &read(PAGE)?))
}

/// Returns the names in the rows `Variant = "name";`.
fn codes_in(source: &str) -> BTreeSet<String> {
    let names = source
        .lines()
        .filter_map(|line| line.strip_suffix("\";")?.rsplit('"').next());
    names.map(str::to_owned).collect()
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
    fn codes_are_read_from_the_rows_of_the_source() {
        let source = "/// The rows `Variant = \"name\";`.\n    // Processors\n    SplitKeys = \"split_keys\";\n";
        assert_eq!(Vec::from_iter(codes_in(source)), ["split_keys"]);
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
