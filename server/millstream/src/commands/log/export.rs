//! `log export`: copies a node's data to a directory that Apache Kafka can start from.

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use cli::output::tell;
use config::ServerProperties;
use quorum::exchange::{Direction, ExtraFile, LOG_FOLDER};

use super::exchange::{ExchangeArgs, target_directory};
use super::server_properties::{Written, write};

const EXPORT_EXAMPLES: &str = "\
Example:
  millstream log export ./data ./kafka-data";

/// Name of the generated Kafka configuration file.
const SERVER_PROPERTIES: &str = "server.properties";

/// Export the data of a cleanly stopped node for Apache Kafka 4.4.0.
///
/// Creates TARGET/log (Kafka's log.dirs) and TARGET/server.properties. The source is not changed. Local processor state
/// is not exported, but can be restored from the exported changelog topics.
#[derive(Args, Debug)]
#[command(after_help = EXPORT_EXAMPLES)]
pub(crate) struct ExportArgs {
    /// The node's data directory, or its log directory.
    #[arg(value_name = "DATA_DIR")]
    source: PathBuf,
    /// Directory to create. It must be empty or not exist.
    target: PathBuf,
    /// The node's properties file. Keys that Kafka supports are copied to TARGET/server.properties.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    exchange: ExchangeArgs,
}

pub(super) fn run(args: &ExportArgs) -> anyhow::Result<()> {
    let target = target_directory(&args.target)?;
    let log_directory = target.join(LOG_FOLDER);
    let log_directory = log_directory
        .to_str()
        .with_context(|| format!("{} is not UTF-8", log_directory.display()))?;
    let given = match &args.config {
        Some(file) => crate::config::read_properties(file)?,
        None => ServerProperties::default(),
    };
    let exchange = args.exchange.examine(&args.source, Direction::Export)?;
    let Written { text, left_out } = write(exchange.plan(), &given, log_directory);
    let beside = [ExtraFile {
        name: SERVER_PROPERTIES,
        text: &text,
    }];
    let is_made = args.exchange.carry_out(exchange, &target, &beside)?;
    for key in left_out {
        args.exchange.show_left_out(&key)?;
    }
    if is_made {
        tell(&format!(
            "start Kafka with: bin/kafka-server-start.sh {}",
            target.join(SERVER_PROPERTIES).display()
        ));
    }
    Ok(())
}
