//! `log`: works directly on the files in log directories.
//!
//! `dump` and `verify` only read. `rebuild-index`, `import` and `export` require a stopped node.

mod decoder;
mod dump;
mod dump_records;
mod exchange;
mod export;
mod import;
mod progress;
mod rebuild_index;
mod server_properties;
mod verify;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Subcommand;
use cli::output::tell_error;
use storage::RealDisk;
use storage::inspect::Target;

/// Verification found problems.
const EXIT_FINDINGS: u8 = 1;
/// Verification could not run.
const EXIT_COULD_NOT_RUN: u8 = 2;

#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    Dump(dump::DumpArgs),
    Verify(verify::VerifyArgs),
    RebuildIndex(rebuild_index::RebuildIndexArgs),
    Import(import::ImportArgs),
    Export(export::ExportArgs),
}

pub(crate) fn run(verb: Verb) -> anyhow::Result<ExitCode> {
    match verb {
        Verb::Dump(args) => dump::run(&args).map(|()| ExitCode::SUCCESS),
        Verb::RebuildIndex(args) => rebuild_index::run(&args).map(|()| ExitCode::SUCCESS),
        Verb::Import(args) => import::run(&args).map(|()| ExitCode::SUCCESS),
        Verb::Export(args) => export::run(&args).map(|()| ExitCode::SUCCESS),
        Verb::Verify(args) => Ok(match verify::run(&args) {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::from(EXIT_FINDINGS),
            Err(error) => {
                tell_error(&error);
                ExitCode::from(EXIT_COULD_NOT_RUN)
            }
        }),
    }
}

/// Resolves a path argument. It is canonicalized because the directory's name is needed, even for `.`.
fn target(path: &Path) -> anyhow::Result<Target> {
    let whole: PathBuf = std::fs::canonicalize(path).with_context(|| format!("resolving {}", path.display()))?;
    Ok(Target::of(&RealDisk, &whole)?)
}
