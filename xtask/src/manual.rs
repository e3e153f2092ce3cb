//! `manual`: writes the manual that the packages install. `packaging/build.py` calls it, and `tidy` checks its links.
//!
//! A link to a file that the packages omit becomes plain text that names the file.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, bail};

use crate::{markdown, root};

/// The packaged files and folders.
const PACKAGED: &[&str] = &["CHANGELOG.md", "LICENSE", "README.md", "docs"];

/// The contents of files, by their path from the root of the repository.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    let [directory] = arguments else {
        bail!("usage: cargo xtask manual DIR");
    };

    for (name, content) in packaged(&root::path()?)? {
        let path = Path::new(directory).join(name);
        let folder = path.parent().context("find the folder of a page")?;
        std::fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))?;
        std::fs::write(&path, content).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

/// Returns the files of the manual as they are installed.
pub(crate) fn packaged(root: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    for file in root::files(root)? {
        let name = file.display().to_string();
        if !is_packaged(&name) {
            continue;
        }

        let mut content = std::fs::read(root.join(&file)).with_context(|| format!("read {name}"))?;
        if name.ends_with(".md") {
            let page = String::from_utf8(content).with_context(|| format!("decode {name}"))?;
            content = without_links_to_omitted_files(&name, &page).into_bytes();
        }
        files.insert(name, content);
    }
    Ok(files)
}

/// Hidden files are left out, because editors and file managers leave them in a checkout.
fn is_packaged(path: &str) -> bool {
    let top = path.split('/').next().unwrap_or(path);
    PACKAGED.contains(&top) && !path.contains("/.")
}

fn without_links_to_omitted_files(page_path: &str, page: &str) -> String {
    let mut edits = Vec::new();
    for link in markdown::links(page) {
        if let Some(destination) = link.destination(page_path)
            && let Some(markup) = link.markup
            && !is_packaged(&destination.path)
        {
            edits.push((markup.opening, String::new()));
            edits.push((markup.closing, format!(" (`{}` in the repository)", destination.path)));
        }
    }

    // An edit moves the text after it, so the last one comes first.
    edits.sort_by_key(|(range, _)| range.start);
    let mut text = page.to_owned();
    for (range, replacement) in edits.into_iter().rev() {
        text.replace_range(range, &replacement);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_to_an_omitted_file_becomes_text_that_names_the_file() {
        let page = "See [the `bench`\ntool](../tests/bench/README.md#profiling) and [style](../STYLE.md).";
        assert_eq!(
            without_links_to_omitted_files("docs/benchmarks.md", page),
            "See the `bench`\ntool (`tests/bench/README.md` in the repository) and style (`STYLE.md` in the repository)."
        );
    }

    #[test]
    fn other_links_stay() {
        let page = "[a](../CHANGELOG.md) [b](decisions/) [c](#d) [e](https://example.com) `[f](../STYLE.md)`";
        assert_eq!(without_links_to_omitted_files("docs/benchmarks.md", page), page);
    }
}
