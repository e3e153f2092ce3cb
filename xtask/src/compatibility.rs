//! Compares the configuration key tables in `docs/reference/keys.md` with the server's key table.

use anyhow::Context;

use crate::root;

const PAGE: &str = "docs/reference/keys.md";
const BEGIN: &str = "<!-- keys: written by `cargo xtask compatibility` -->\n";
const END: &str = "<!-- end of keys -->\n";

/// `UPDATE=1` regenerates the tables.
#[test]
fn the_page_lists_the_current_keys() {
    let path = root::path().unwrap().join(PAGE);
    let read = || std::fs::read_to_string(&path).unwrap();
    let current = with_tables(&read()).unwrap();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &current).unwrap();
    }
    assert!(read() == current, "{PAGE} is out of date: cargo xtask compatibility");
}

/// Returns the page with regenerated tables.
fn with_tables(page: &str) -> anyhow::Result<String> {
    let (before, rest) = page
        .split_once(BEGIN)
        .with_context(|| format!("{PAGE} has no line {BEGIN}"))?;
    let (_, after) = rest
        .split_once(END)
        .with_context(|| format!("{PAGE} has no line {END}"))?;
    let tables = config::compatibility_table();
    Ok(format!("{before}{BEGIN}\n{}\n\n{END}{after}", tables.trim()))
}
