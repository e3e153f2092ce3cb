//! The top-level commands and their shared options. Each command defines its own arguments in its module.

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

/// A Kafka-compatible streaming platform: broker, HTTP API and command-line client in one program.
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
    /// Manage topics, and produce and consume records.
    #[command(subcommand)]
    Topic(commands::topic::Verb),
    /// Manage consumer groups and their offsets.
    #[command(subcommand)]
    Group(commands::group::Verb),
    /// Inspect the cluster, move partitions, and manage brokers and voters.
    #[command(subcommand)]
    Cluster(commands::cluster::Verb),
    /// Show and change the configuration of topics, brokers and groups.
    #[command(subcommand)]
    Config(commands::config::Verb),
    /// Inspect log files, rebuild indexes, and import or export Apache Kafka data. Needs no running node.
    #[command(subcommand)]
    Log(commands::log::Verb),
    /// Build, deploy and monitor WebAssembly plugins.
    Wasm(commands::wasm::WasmArgs),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Print the manual page in roff format.
    #[command(after_help = "Example:\n  millstream man | man -l -")]
    Man,
}

/// Connection options.
#[derive(Args, Debug, Clone)]
pub(crate) struct ClusterArgs {
    /// Bootstrap brokers, separated by commas.
    #[arg(
        short,
        long,
        visible_alias = "bootstrap-server",
        global = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        env = "MILLSTREAM_BOOTSTRAP",
        default_value = "127.0.0.1:9092"
    )]
    pub(crate) bootstrap: Vec<String>,
    /// Timeout for each operation, in seconds or with a unit, such as 2m.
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

/// A connected client and the identity that it uses.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) context: CallContext,
}

/// Output options.
#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct OutputArgs {
    /// Output format.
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

/// Confirmation of irreversible actions.
#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct ConfirmArgs {
    /// Skip the confirmation prompt.
    #[arg(short, long)]
    pub(crate) yes: bool,
}

impl ConfirmArgs {
    /// Prompts for confirmation. Without a terminal, `--yes` is required.
    pub(crate) fn confirm(self, what: &str) -> anyhow::Result<()> {
        use std::io::{IsTerminal, Write};
        if self.yes {
            return Ok(());
        }
        anyhow::ensure!(
            std::io::stdin().is_terminal(),
            "{what} cannot be undone: use --yes to confirm"
        );
        let mut terminal = std::io::stderr().lock();
        write!(terminal, "{what}? This cannot be undone. [y/N] ")?;
        terminal.flush()?;
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer)?;
        anyhow::ensure!(matches!(answer.trim(), "y" | "Y" | "yes"), "cancelled");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn bootstrap_brokers_may_follow_the_command() {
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

    #[test]
    fn the_examples_in_the_help_parse() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            let help = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default()
                .replace("\\\n", "");
            for example in help
                .split(['\n', '|', '<'])
                .filter(|part| part.trim().starts_with("millstream "))
            {
                assert!(Cli::try_parse_from(example.split_whitespace()).is_ok(), "{example}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
