//! Each kind of dead link is reported, and its live counterpart is not.

use super::*;

const NONE: [&str; 0] = [];

/// A small manual, and one more file.
fn repository(name: &str, text: &str) -> Files {
    let files = [
        ("docs/start/install.md", "# Install\n\n## From source\n"),
        ("docs/start/screen.png", ""),
        ("docs/decisions/0007-pools.md", "# Pools\n"),
        ("tests/chart.svg", ""),
        (name, text),
    ];
    files.map(|(name, text)| (name.to_owned(), text.into())).into()
}

fn findings(name: &str, text: &str) -> Vec<String> {
    check_files(&repository(name, text), &Files::new())
}

#[test]
fn live_links_pass() {
    let page = "# Top\n[a](start/install.md#from-source) ![b](start/screen.png) [c](decisions/) [d](#top) \
                [e](../tests/chart.svg#L1) [f](https://example.com/docs/gone.md) [g](..)";
    assert_eq!(findings("docs/README.md", page), NONE);
}

#[test]
fn dead_links_images_and_anchors_are_reported_with_their_line() {
    for (link, finding) in [
        ("[a](install.md)", "there is no file docs/install.md"),
        ("[a](../docs/install.md)", "there is no file docs/install.md"),
        ("[a](start/Install.md)", "there is no file docs/start/Install.md"),
        ("[a](star)", "there is no file docs/star"),
        ("[a](../../docs/start)", "there is no file ../docs/start"),
        ("![a](screen.png)", "there is no file docs/screen.png"),
        ("<img src=\"screen.png\">", "there is no file docs/screen.png"),
        ("[a]: install.md", "there is no file docs/install.md"),
        ("[a](#install)", "there is no heading #install in docs/README.md"),
        (
            "[a](start/install.md#source)",
            "there is no heading #source in docs/start/install.md",
        ),
    ] {
        let found = findings("docs/README.md", &format!("# Top\n{link}\n"));
        assert_eq!(found, [format!("docs/README.md:2: {finding}")], "{link}");
    }
}

#[test]
fn live_paths_in_code_pass() {
    let code = "// See docs/start/install.md#from-source. Why: docs/decisions/0007.\n\
                get(\"/docs/page.js\"); // https://example.com/docs/gone.md, rustdocs/gone.md";
    assert_eq!(findings("server/a.rs", code), NONE);
}

#[test]
fn dead_paths_in_code_configuration_and_scripts_are_reported() {
    for (name, line, finding) in [
        (
            "a.rs",
            "read(\"/../../docs/install.md\")",
            "there is no file docs/install.md",
        ),
        (
            "a.yml",
            "description: See docs/install.md.",
            "there is no file docs/install.md",
        ),
        (
            "run",
            "cat $root/docs/install.md: text",
            "there is no file docs/install.md",
        ),
        ("a.md", "Edit `docs/chart.svg`", "there is no file docs/chart.svg"),
        (
            "a.py",
            "# docs/start/install.md#deb",
            "there is no heading #deb in docs/start/install.md",
        ),
        ("a.rs", "//! Why (docs/decisions/0008).", "there is no decision 8"),
    ] {
        assert_eq!(findings(name, line), [format!("{name}:1: {finding}")], "{line}");
    }
}

#[test]
fn only_the_recordings_of_releases_are_exempt() {
    let text = "[a](gone.md) docs/gone.md";
    assert_eq!(findings("tests/released/7a3e414/README.md", text), NONE);
    assert_eq!(findings("tests/released/README.md", text).len(), 2);
}

#[test]
fn a_file_that_the_packages_omit_is_reported_for_the_packaged_manual() {
    let repository = repository("docs/README.md", "![a](../tests/chart.svg)\n[b](gone.md)");
    let mut packaged = repository.clone();
    packaged.remove("tests/chart.svg");

    assert_eq!(
        check_files(&repository, &packaged),
        [
            "docs/README.md:2: there is no file docs/gone.md",
            "docs/README.md:1: there is no file tests/chart.svg in the packaged manual",
        ]
    );
}
