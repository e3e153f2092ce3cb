//! The options that commands share.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, ValueEnum};
use client::{CallContext, CallError, Client, Isolation, Options};

use crate::credentials::Credentials;
use crate::duration::duration_ms;

const CLIENT_ID: &str = "millstream-cli";
const BOOTSTRAP_DEFAULT: &str = "127.0.0.1:9092";
const TIMEOUT_SECONDS_MAX: u64 = 3600;

/// Connection options.
#[derive(Args, Debug, Clone)]
pub struct ClusterArgs {
    /// Bootstrap brokers, separated by commas.
    #[arg(
        short,
        long,
        visible_alias = "bootstrap-server",
        global = true,
        value_name = "HOST:PORT",
        value_delimiter = ',',
        env = "MILLSTREAM_BOOTSTRAP",
        default_value = BOOTSTRAP_DEFAULT
    )]
    pub bootstrap: Vec<String>,
    /// Timeout for each operation, in seconds or with a unit, such as 2m.
    #[arg(long, global = true, value_name = "SECONDS", default_value = "30", value_parser = timeout_seconds)]
    pub timeout: u64,
    /// Properties file with the TLS and SASL settings of a Java or librdkafka client.
    #[arg(long, global = true, value_name = "FILE", env = "MILLSTREAM_COMMAND_CONFIG")]
    command_config: Option<PathBuf>,
    #[arg(skip)]
    pub credentials: Credentials,
    /// Whether `--bootstrap` is on the command line.
    #[arg(skip)]
    pub is_bootstrap_given: bool,
}

fn timeout_seconds(text: &str) -> Result<u64, String> {
    let with_unit = duration_ms(text).map(|millis| millis.unsigned_abs().div_ceil(1_000));
    let seconds = text.parse::<u64>().ok().or(with_unit);
    seconds
        .filter(|seconds| (1..=TIMEOUT_SECONDS_MAX).contains(seconds))
        .ok_or_else(|| format!("expected 1 to {TIMEOUT_SECONDS_MAX} seconds, such as 30, 30s or 2m"))
}

impl ClusterArgs {
    /// Reads `--command-config`. Its `bootstrap.servers` replaces the default.
    pub fn read_command_config(&mut self) -> anyhow::Result<()> {
        let Some(path) = &self.command_config else {
            return Ok(());
        };
        let (credentials, servers) =
            Credentials::read(path).with_context(|| format!("cannot use {}", path.display()))?;
        if !servers.is_empty() && !self.is_bootstrap_given && self.bootstrap == [BOOTSTRAP_DEFAULT] {
            self.bootstrap = servers;
        }
        self.credentials = credentials;
        Ok(())
    }

    /// Whether an option or its variable has chosen a cluster.
    pub(crate) fn is_chosen(&self) -> bool {
        self.is_bootstrap_given || self.bootstrap != [BOOTSTRAP_DEFAULT] || self.command_config.is_some()
    }

    pub async fn connect(&self) -> anyhow::Result<Session> {
        let options = Options {
            client_id: CLIENT_ID.to_owned(),
            connector: self.credentials.to_brokers(),
            call_wait_max: Duration::from_secs(self.timeout),
            ..Options::default()
        };
        let client = Client::connect(&self.bootstrap, options)
            .await
            .map_err(explain)
            .context("connecting to the cluster")?;
        Ok(Session {
            client,
            context: CallContext::anonymous(),
        })
    }
}

/// A broker that refuses a login has been reached. One that expects TLS or SASL just closes the connection.
fn explain(error: client::Error) -> anyhow::Error {
    match error {
        client::Error::NoBroker {
            source: Some(cause @ CallError::Login { .. }),
            ..
        } => cause.into(),
        client::Error::NoBroker {
            source: Some(CallError::Disconnected { .. }),
            ..
        } => {
            anyhow::Error::from(error).context("if the listener needs TLS or a login, give them with --command-config")
        }
        _ => error.into(),
    }
}

/// A connected client and the identity that it uses.
pub struct Session {
    pub client: Client,
    pub context: CallContext,
}

/// Output options.
#[derive(Args, Debug, Clone, Copy)]
pub struct OutputArgs {
    /// Output format.
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t = OutputFormat::Table)]
    pub output: OutputFormat,
}

impl OutputArgs {
    pub fn is_json(self) -> bool {
        self.output == OutputFormat::Json
    }
}

#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputFormat {
    #[value(alias = "text")]
    Table,
    Json,
}

/// Which records of transactions a command reads.
#[derive(Args, Debug, Clone, Copy)]
pub struct IsolationArgs {
    /// read_committed skips aborted records, and stops at an open transaction. read_uncommitted reads all records.
    #[arg(long, value_enum, value_name = "LEVEL", default_value_t = IsolationLevel::ReadCommitted)]
    isolation_level: IsolationLevel,
}

impl IsolationArgs {
    pub fn isolation(self) -> Isolation {
        match self.isolation_level {
            IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
            IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
        }
    }
}

/// The values are spelled as in Kafka and in the HTTP API.
#[derive(ValueEnum, Debug, Clone, Copy)]
#[value(rename_all = "snake_case")]
enum IsolationLevel {
    ReadCommitted,
    ReadUncommitted,
}

/// Confirmation of irreversible actions.
#[derive(Args, Debug, Clone, Copy)]
pub struct ConfirmArgs {
    /// Skip the confirmation prompt.
    #[arg(short, long)]
    pub yes: bool,
}

impl ConfirmArgs {
    /// Prompts for confirmation. Without a terminal, `--yes` is required.
    pub fn confirm(self, what: &str) -> anyhow::Result<()> {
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

    #[test]
    fn timeouts_accept_units() {
        assert_eq!(timeout_seconds("30"), Ok(30));
        assert_eq!(timeout_seconds("2m"), Ok(120));
        assert!(timeout_seconds("0").is_err() && timeout_seconds("2h").is_err());
    }
}
