//! Entry point: parses the command line, runs the command and maps its result to an exit code.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::Parser;

use crate::cli::{Cli, ClusterArgs, Verb};
use crate::{commands, output, serve};

/// The command failed.
const EXIT_FAILED: u8 = 1;
/// The cluster could not be reached, or did not answer in time.
const EXIT_UNREACHABLE: u8 = 3;

/// Runs the program with the arguments of this process.
#[must_use]
pub fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = match cli.verb {
        Verb::Serve(args) => serve::run(args).map(|()| ExitCode::SUCCESS),
        Verb::Demo(args) => commands::demo::run(args).map(|()| ExitCode::SUCCESS),
        Verb::Log(verb) => commands::log::run(verb),
        verb => command(&cli.cluster, verb).map(|()| ExitCode::SUCCESS),
    };
    match result {
        Ok(code) => code,
        Err(error) if output::is_closed_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => fail(&error),
    }
}

/// Runs a client command on a new runtime.
fn command(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("starting the runtime")?;
    let result = runtime.block_on(async {
        match verb {
            Verb::Topic(verb) => commands::topic::run(cluster, verb).await,
            Verb::Group(verb) => commands::group::run(cluster, verb).await,
            Verb::Cluster(verb) => commands::cluster::run(cluster, verb).await,
            Verb::Config(verb) => commands::config::run(cluster, verb).await,
            Verb::Wasm(args) => commands::wasm::run(Duration::from_secs(cluster.timeout), args).await,
            Verb::Completions { shell } => commands::completions::run(shell),
            Verb::Health(args) => commands::health::run(Duration::from_secs(cluster.timeout), args).await,
            Verb::Man => commands::man::run(),
            Verb::Serve(_) | Verb::Demo(_) | Verb::Log(_) => unreachable!("main runs these commands itself"),
        }
    });
    // Reading from standard input cannot be interrupted; do not wait for it.
    runtime.shutdown_background();
    result
}

fn fail(error: &anyhow::Error) -> ExitCode {
    output::tell_error(error);
    let unreachable = error.chain().any(|cause| {
        matches!(
            cause.downcast_ref(),
            Some(client::Error::NoBroker { .. } | client::Error::Timeout { .. })
        ) || matches!(
            cause.downcast_ref(),
            Some(commands::http::HttpError::Connect { .. } | commands::http::HttpError::Timeout { .. })
        )
    });
    ExitCode::from(if unreachable { EXIT_UNREACHABLE } else { EXIT_FAILED })
}
