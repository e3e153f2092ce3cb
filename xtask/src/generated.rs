//! `openapi` and `compatibility`: regenerate `openapi/millstream.json` and the manual's tables of keys.
//!
//! A test compares each file with the server's code. These commands run that test in update mode, so xtask does not
//! depend on the server's crates.

use std::process::Command;

use anyhow::{Context, ensure};

use crate::root;

pub(crate) fn openapi(arguments: &[String]) -> anyhow::Result<()> {
    let test = "openapi::the_committed_document_is_the_one_that_is_served";
    update(arguments, &["--workspace", "--test", "http_api"], test)
}

pub(crate) fn compatibility(arguments: &[String]) -> anyhow::Result<()> {
    let test = "compatibility::the_page_lists_the_current_keys";
    update(arguments, &["--package", "xtask"], test)
}

fn update(arguments: &[String], target: &[&str], test: &str) -> anyhow::Result<()> {
    ensure!(arguments.is_empty(), "this command takes no arguments");
    let status = Command::new("cargo")
        .args(["test", "--quiet"])
        .args(target)
        .args(["--", "--exact", test])
        .env("UPDATE", "1")
        .current_dir(root::path()?)
        .status()
        .context("run cargo")?;
    ensure!(status.success(), "the file was not written");
    Ok(())
}
