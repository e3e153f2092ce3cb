//! The top-level commands. Each command defines its own arguments in its module.

use clap::{Parser, Subcommand};
use cli::options::ClusterArgs;

use crate::commands;
use crate::config::ServeArgs;
use crate::config::worker::WorkerArgs;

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

const WORKER_EXAMPLES: &str = "\
Examples:
  millstream worker --bootstrap kafka-1:9092
  millstream worker --bootstrap kafka-1:9092 --data-dir ./second --set millstream.http.listeners=http://127.0.0.1:8081";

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
    /// Run a node with live demo data, a pipeline and two processors.
    ///
    /// Writes generated data to the topics `rides`, `flights` and `stocks`, and aggregates it in windows.
    /// Takes the same options as `serve`. After a restart, the demo continues where it stopped.
    Demo(ServeArgs),
    /// Run pipelines, processors, the HTTP API and the web UI beside an Apache Kafka cluster.
    ///
    /// A worker has no broker, and keeps all state in the cluster of --bootstrap. All workers of a cluster share the tasks.
    #[command(after_help = WORKER_EXAMPLES)]
    Worker(WorkerArgs),
    Health(cli::health::HealthArgs),
    /// Manage topics, and produce and consume records.
    #[command(subcommand)]
    Topic(TopicVerb),
    /// Register, compare and copy Avro, Protobuf and JSON schemas.
    Schema(cli::schema::SchemaArgs),
    /// Manage consumer groups and their offsets.
    #[command(subcommand)]
    Group(cli::group::Verb),
    /// List, describe and abort transactions.
    #[command(subcommand)]
    Transaction(cli::transaction::Verb),
    /// Inspect the cluster, move partitions, and manage brokers and voters.
    #[command(subcommand)]
    Cluster(ClusterVerb),
    /// Back up the cluster to an archive, and restore it.
    #[command(subcommand)]
    Backup(BackupVerb),
    /// Show and change the configuration of topics, brokers and groups.
    #[command(subcommand)]
    Config(cli::config::Verb),
    /// Write the certificates and the configuration of a secure cluster.
    #[command(subcommand)]
    Security(cli::security::Verb),
    /// Manage users and their passwords.
    #[command(subcommand)]
    User(cli::user::Verb),
    /// Manage tokens for the HTTP API.
    Token(cli::token::TokenArgs),
    /// Grant, deny and list rights.
    #[command(subcommand)]
    Acl(cli::acl::Verb),
    /// Limit the traffic of users, clients and addresses.
    #[command(subcommand)]
    Quota(cli::quota::Verb),
    /// Inspect log files, rebuild indexes, and import or export Apache Kafka data. Needs no running node.
    #[command(subcommand)]
    Log(commands::log::Verb),
    Plan(cli::pipeline::PlanArgs),
    Apply(cli::pipeline::ApplyArgs),
    /// Test, monitor, pause, replay and delete pipelines. `apply` creates and changes them.
    Pipeline(cli::pipeline::PipelineArgs),
    /// Monitor and delete sources, which write webhooks to topics. `apply` creates and changes them.
    Source(cli::source::SourceArgs),
    /// Monitor, pause and delete sinks, and handle their failed records. `apply` creates and changes them.
    Sink(cli::sink::SinkArgs),
    /// List and check the outside systems of sinks and sources.
    Connection(cli::connection::ConnectionArgs),
    /// Build and test plugins for pipelines and topics, and manage single processors.
    Wasm(cli::wasm::WasmArgs),
    /// Print a shell completion script.
    Completions {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Print the manual page in roff format.
    #[command(after_help = "Example:\n  millstream man | man -l -")]
    Man,
}

#[derive(Subcommand, Debug)]
pub(crate) enum TopicVerb {
    #[command(flatten)]
    Manage(cli::topic::Verb),
    Load(Box<commands::topic::load::LoadArgs>),
    Produce(commands::topic::produce::ProduceArgs),
    Consume(commands::topic::consume::ConsumeArgs),
}

#[derive(Subcommand, Debug)]
pub(crate) enum ClusterVerb {
    #[command(flatten)]
    Manage(cli::cluster::Verb),
    Recover(commands::recover::RecoverArgs),
}

#[derive(Subcommand, Debug)]
pub(crate) enum BackupVerb {
    #[command(flatten)]
    Manage(cli::backup::Verb),
    Restore(commands::restore::RestoreArgs),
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
    fn the_manual_page_covers_nested_commands_and_their_options() {
        let page = cli::man::page(Cli::command());
        for part in [
            ".SS \"millstream serve\"",
            ".SS \"millstream wasm deploy\"",
            r"\-\-max\-future",
            "[env: MILLSTREAM_URL]",
        ] {
            assert!(page.contains(part), "{part}");
        }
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
                .split(['\n', '|', '<', '>'])
                .filter(|part| part.trim().starts_with("millstream "))
            {
                assert!(Cli::try_parse_from(example.split_whitespace()).is_ok(), "{example}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }
}
