//! Finds dependencies that a manifest lists and no source file names. Each one costs build time.

use std::collections::BTreeSet;
use std::path::Path;

use super::layers::crates;
use crate::root;

pub(super) fn check(root: &Path) -> anyhow::Result<Vec<String>> {
    let files = root::files(root)?;
    let (mut findings, mut listed) = (Vec::new(), BTreeSet::new());
    for (name, dependencies) in crates(root)? {
        let folder = match name.as_str() {
            "fuzz" | "simulator" => format!("tests/{name}"),
            "xtask" => name.clone(),
            _ => format!("server/{name}"),
        };
        let mut sources = String::new();
        for file in &files {
            if file.starts_with(&folder) && file.extension().is_some_and(|it| it == "rs") {
                sources += &std::fs::read_to_string(root.join(file))?;
            }
        }
        for dependency in dependencies {
            if !is_named(&dependency.name, &sources) {
                findings.push(format!("{folder}/Cargo.toml: {} is not used", dependency.name));
            }
            listed.insert(dependency.name);
        }
    }
    let manifest = std::fs::read_to_string(root.join("Cargo.toml"))?;
    let unused = workspace_dependencies(&manifest).filter(|name| !listed.contains(*name));
    findings.extend(unused.map(|name| format!("Cargo.toml: no crate depends on {name}")));
    Ok(findings)
}

/// Whether a path begins with the library's name.
fn is_named(library: &str, sources: &str) -> bool {
    let continues_path = |before: char| before.is_alphanumeric() || "_:".contains(before);
    // This package names its library differently.
    let name = library.replace("md-5", "md5").replace('-', "_");
    sources.contains(&format!("extern crate {name} as "))
        || sources
            .match_indices(&format!("{name}::"))
            .any(|(at, _)| !sources[..at].ends_with(continues_path))
}

fn workspace_dependencies(manifest: &str) -> impl Iterator<Item = &str> {
    let section = manifest.lines().skip_while(|line| *line != "[workspace.dependencies]");
    let entries = section.skip(1).take_while(|line| !line.starts_with('['));
    entries.filter_map(|line| Some(line.split_once(" = ")?.0).filter(|name| !name.starts_with('#')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_of_the_same_name_is_no_use_of_a_library() {
        assert!(is_named("arc-swap", "use arc_swap::ArcSwap;"));
        assert!(is_named("arc-swap", "extern crate arc_swap as swap;"));
        assert!(!is_named("bytes", "use crate::bytes::Reader; use more_bytes::Writer;"));
    }

    #[test]
    fn the_entries_of_the_workspace_section_are_listed() {
        let manifest = "[a]\nx = 1\n[workspace.dependencies]\n# y = 2\nz = \"1\"\n\n[b]\nw = 3\n";
        assert_eq!(Vec::from_iter(workspace_dependencies(manifest)), ["z"]);
    }
}
