//! Entry point: parses the command line, runs the command and maps its result to an exit code.

use std::process::ExitCode;

use anyhow::Context;
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};
use cli::options::ClusterArgs;
use cli::{Command, HttpError, output};

use crate::arguments::{BackupVerb, Cli, ClusterVerb, TopicVerb, Verb};
use crate::commands::topic::{consume, load, produce};
use crate::{commands, serve};

/// The command failed.
const EXIT_FAILED: u8 = 1;
/// The cluster could not be reached, or did not answer in time.
const EXIT_UNREACHABLE: u8 = 3;

/// Runs the program with the arguments of this process.
#[must_use]
pub fn main() -> ExitCode {
    let matches = Cli::command().get_matches();
    let Cli { mut cluster, verb } = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    cluster.is_bootstrap_given = matches.value_source("bootstrap") == Some(ValueSource::CommandLine);
    let is_client = !matches!(verb, Verb::Serve(_) | Verb::Demo(_) | Verb::Log(_) | Verb::Security(_));
    if is_client && let Err(error) = cluster.read_command_config() {
        return fail(&error);
    }
    let result = match verb {
        Verb::Serve(args) => serve::run(args, |_| {}).map(|()| ExitCode::SUCCESS),
        Verb::Demo(args) => serve::run(args, cli::demo::spawn).map(|()| ExitCode::SUCCESS),
        Verb::Worker(args) => serve::worker::run(&cluster, args).map(|()| ExitCode::SUCCESS),
        Verb::Log(verb) => commands::log::run(verb),
        verb => command(&cluster, verb).map(|()| ExitCode::SUCCESS),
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
        let command = match verb {
            Verb::Topic(TopicVerb::Load(args)) => return load::run(cluster, *args).await,
            Verb::Topic(TopicVerb::Produce(args)) => return produce::run(cluster, args).await,
            Verb::Topic(TopicVerb::Consume(args)) => return consume::run(cluster, args).await,
            Verb::Cluster(ClusterVerb::Recover(args)) => return commands::recover::run(args).await,
            Verb::Backup(BackupVerb::Restore(args)) => return commands::restore::run(args).await,
            Verb::Completions { shell } => return cli::completions::run(shell, Cli::command()),
            Verb::Man => return output::print_line(&cli::man::page(Cli::command())),
            Verb::Backup(BackupVerb::Manage(verb)) => Command::Backup(verb, crate::config::archive::open_for_command),
            Verb::Topic(TopicVerb::Manage(verb)) => Command::Topic(verb),
            Verb::Cluster(ClusterVerb::Manage(verb)) => Command::Cluster(verb),
            Verb::Group(verb) => Command::Group(verb),
            Verb::Transaction(verb) => Command::Transaction(verb),
            Verb::User(verb) => Command::User(verb),
            Verb::Acl(verb) => Command::Acl(verb),
            Verb::Schema(args) => Command::Schema(args),
            Verb::Token(args) => Command::Token(args),
            Verb::Quota(verb) => Command::Quota(verb),
            Verb::Security(verb) => return cli::security::run(verb),
            Verb::Config(verb) => Command::Config(verb),
            Verb::Plan(args) => Command::Plan(args),
            Verb::Apply(args) => Command::Apply(args),
            Verb::Pipeline(args) => Command::Pipeline(args),
            Verb::Source(args) => Command::Source(args),
            Verb::Sink(args) => Command::Sink(args),
            Verb::Connection(args) => Command::Connection(args),
            Verb::Wasm(args) => Command::Wasm(args),
            Verb::Health(args) => Command::Health(args),
            Verb::Serve(_) | Verb::Demo(_) | Verb::Worker(_) | Verb::Log(_) => {
                unreachable!("main runs these commands itself")
            }
        };
        command.run(cluster).await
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
            Some(HttpError::Connect { .. } | HttpError::Timeout { .. })
        )
    });
    ExitCode::from(if unreachable { EXIT_UNREACHABLE } else { EXIT_FAILED })
}
