//! The command line as a whole: what all verbs share, and the list of verbs. Each verb's own arguments stand beside it.

use std::time::Duration;

use anyhow::Context;
use clap::{Args, Parser, Subcommand, ValueEnum};
use client::{CallContext, Client, Options};

use crate::commands;
use crate::config::ServeArgs;

const AFTER_HELP: &str = "\
Examples:
  millstream demo
  millstream topic create orders --partitions 3
  echo hello | millstream topic produce orders
  millstream topic consume orders --exit

Exit codes:
  0  success
  1  the command failed; see standard error
  2  invalid command line
  3  the cluster is unreachable or did not respond in time";

const SERVE_EXAMPLES: &str = "\
Examples:
  millstream serve --data-dir ./data
  millstream serve --config server.properties --set num.partitions=3";

const TIMEOUT_SECONDS_MAX: u64 = 3600;

/// A streaming platform: broker, gateway and command line in one.
#[derive(Parser, Debug)]
#[command(name = "millstream", version, after_help = AFTER_HELP, propagate_version = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Verb {
    /// Run a node.
    #[command(after_help = SERVE_EXAMPLES)]
    Serve(ServeArgs),
    /// Run a node with live demo data and two processors.
    ///
    /// Writes generated flights and stock prices to the topics `flights` and `stocks`, and aggregates them in windows.
    /// Takes the same options as `serve`. After a restart, the demo continues where it stopped.
    Demo(ServeArgs),
    Health(commands::health::HealthArgs),
    /// Make, look at and change topics; write and read records.
    #[command(subcommand)]
    Topic(commands::topic::Verb),
    /// Look at consumer groups and move their offsets.
    #[command(subcommand)]
    Group(commands::group::Verb),
    /// Look at the cluster.
    #[command(subcommand)]
    Cluster(commands::cluster::Verb),
    /// Look at and change configurations.
    #[command(subcommand)]
    Config(commands::config::Verb),
    /// Look at the files of log directories, without a node; make indexes anew; take directories over from Kafka and back.
    #[command(subcommand)]
    Log(commands::log::Verb),
    /// Build WebAssembly plugins, deploy them, and look at what they do.
    Wasm(commands::wasm::WasmArgs),
    /// Print a script that completes this command line in a shell.
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Print the manual page in roff format.
    #[command(after_help = "Example:\n  millstream man | man -l -")]
    Man,
}

/// Which cluster.
#[derive(Args, Debug, Clone)]
pub(crate) struct ClusterArgs {
    /// Brokers to begin with, separated by commas.
    #[arg(
        short,
        long,
        global = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        env = "MILLSTREAM_BOOTSTRAP",
        default_value = "127.0.0.1:9092"
    )]
    pub(crate) bootstrap: Vec<String>,
    /// How long an operation may take before it is given up.
    #[arg(long, global = true, value_name = "SECONDS", default_value = "30", value_parser = timeout_seconds)]
    pub(crate) timeout: u64,
}

fn timeout_seconds(text: &str) -> Result<u64, String> {
    let with_unit = commands::duration::duration_ms(text).map(|millis| millis.unsigned_abs().div_ceil(1_000));
    let seconds = text.parse::<u64>().ok().or(with_unit);
    seconds
        .filter(|seconds| (1..=TIMEOUT_SECONDS_MAX).contains(seconds))
        .ok_or_else(|| format!("expected 1 to {TIMEOUT_SECONDS_MAX} seconds, such as 30, 30s or 2m"))
}

impl ClusterArgs {
    pub(crate) async fn connect(&self) -> anyhow::Result<Session> {
        let options = Options {
            client_id: "millstream-cli".to_owned(),
            call_wait_max: Duration::from_secs(self.timeout),
            ..Options::default()
        };
        let client = Client::connect(&self.bootstrap, options)
            .await
            .context("connecting to the cluster")?;
        Ok(Session {
            client,
            context: CallContext::anonymous(),
        })
    }
}

/// A cluster that answers, and who asks.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) context: CallContext,
}

/// How results are shown.
#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct OutputArgs {
    /// For people, or for programs.
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t = OutputFormat::Table)]
    pub(crate) output: OutputFormat,
}

impl OutputArgs {
    pub(crate) fn is_json(self) -> bool {
        self.output == OutputFormat::Json
    }
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    #[value(alias = "text")]
    Table,
    Json,
}

/// Whether to go ahead with what cannot be undone.
#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct ConfirmArgs {
    /// Do not ask.
    #[arg(short, long)]
    pub(crate) yes: bool,
}

impl ConfirmArgs {
    /// Asks whoever sits at the terminal; where nobody does, only `--yes` is consent.
    pub(crate) fn confirm(self, what: &str) -> anyhow::Result<()> {
        use std::io::{IsTerminal, Write};
        if self.yes {
            return Ok(());
        }
        anyhow::ensure!(
            std::io::stdin().is_terminal(),
            "{what} cannot be undone: say --yes if it is meant"
        );
        let mut terminal = std::io::stderr().lock();
        write!(terminal, "{what}? This cannot be undone. [y/N] ")?;
        terminal.flush()?;
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer)?;
        anyhow::ensure!(matches!(answer.trim(), "y" | "Y" | "yes"), "nothing was done");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_definition_holds_together() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_cluster_may_be_named_behind_the_verb() {
        let cli = Cli::try_parse_from(["millstream", "topic", "list", "-b", "a:1,b:2", "-o", "json"]).unwrap();
        assert_eq!(cli.cluster.bootstrap, ["a:1", "b:2"]);
    }

    #[test]
    fn timeouts_accept_units() {
        assert_eq!(timeout_seconds("30"), Ok(30));
        assert_eq!(timeout_seconds("2m"), Ok(120));
        assert!(timeout_seconds("0").is_err() && timeout_seconds("2h").is_err());
    }

    #[test]
    fn short_o_is_only_shown_as_the_output_format() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            for arg in command.get_arguments().filter(|arg| arg.get_short() == Some('o')) {
                assert_eq!(
                    arg.get_value_names().unwrap()[0].as_str(),
                    "FORMAT",
                    "{}",
                    command.get_name()
                );
            }
            commands.extend(command.get_subcommands().cloned());
        }
        assert!(Cli::try_parse_from(["millstream", "wasm", "build", "-o", "a.wasm"]).is_ok());
    }
}
