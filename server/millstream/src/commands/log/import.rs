//! `log import`: copies the data of an Apache Kafka node to a new data directory.

use std::path::PathBuf;

use clap::Args;
use cli::output::tell;
use quorum::exchange::Direction;

use super::exchange::{ExchangeArgs, target_directory};

const IMPORT_EXAMPLES: &str = "\
Example:
  millstream log import /var/lib/kafka --data-dir ./data";

/// The default `node.id`.
const NODE_ID_DEFAULT: i32 = 1;

/// Import the data of a cleanly stopped, single-node Apache Kafka cluster (combined broker and controller).
///
/// Imports topics with their IDs, configuration, records, producer state, transactions and committed offsets. The
/// source is not changed. Data that is kept but has no effect in Millstream is reported.
#[derive(Args, Debug)]
#[command(after_help = IMPORT_EXAMPLES)]
pub(crate) struct ImportArgs {
    /// Kafka's log directory (log.dirs).
    #[arg(value_name = "SOURCE")]
    source: PathBuf,
    /// Data directory to create. It must be empty or not exist.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    #[command(flatten)]
    exchange: ExchangeArgs,
}

pub(super) fn run(args: &ImportArgs) -> anyhow::Result<()> {
    let target = target_directory(&args.data_dir)?;
    let exchange = args.exchange.examine(&args.source, Direction::Import)?;
    let node_id = exchange.plan().node_id.get();
    if args.exchange.carry_out(exchange, &target, &[])? {
        let node_id = match node_id {
            NODE_ID_DEFAULT => String::new(),
            id => format!(" --set node.id={id}"),
        };
        tell(&format!(
            "start the node with: millstream serve --data-dir {}{node_id}",
            target.display()
        ));
        tell("settings in Kafka's server.properties are not imported: pass that file with --config");
    }
    Ok(())
}
