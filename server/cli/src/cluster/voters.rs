//! `cluster voters`: the members of the controller quorum.

use clap::{Args, Subcommand};
use model::{BrokerId, FaultCode};
use monitor::cluster_documents::quorum_status;
use serde_json::json;

use super::arguments::node_id;
use super::status::print_quorum;
use crate::options::{OutputArgs, Session};
use crate::output::{print_json, print_line, tell};

/// List, add and remove the voters of the controller quorum.
#[derive(Args, Debug)]
pub struct VotersArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List the voters and observers. This is the default.
    List(OutputArgs),
    /// Give a vote to a running controller that follows the quorum. Prints the configuration line that names all voters.
    Add {
        /// Node ID.
        #[arg(value_parser = node_id)]
        id: BrokerId,
    },
    /// Take a controller's vote away.
    Remove {
        /// Node ID.
        #[arg(value_parser = node_id)]
        id: BrokerId,
    },
}

pub(super) async fn run(session: &Session, args: VotersArgs) -> anyhow::Result<()> {
    let Session { client, context } = session;
    match args.verb.unwrap_or(Verb::List(args.output)) {
        Verb::List(output) => {
            let quorum = quorum_status(&client.describe_quorum(context).await?);
            if output.is_json() || args.output.is_json() {
                print_json(&json!(quorum))?;
            } else {
                print_quorum(&quorum)?;
            }
        }
        Verb::Add { id } => add(session, id).await?,
        Verb::Remove { id } => {
            client.remove_voter(context, id).await?;
            tell(&format!("voter {id} removed"));
        }
    }
    Ok(())
}

async fn add(Session { client, context }: &Session, id: BrokerId) -> anyhow::Result<()> {
    client.add_voter(context, id).await?;
    tell(&format!("voter {id} added; this configuration line names all voters:"));
    let quorum = client.describe_quorum(context).await?;
    print_line(&quorum.bootstrap_line())?;
    if quorum.voters.len() == 2 {
        tell("warning: a quorum of two voters stops if either fails; add a third");
    }
    for fault in monitor::health::faults(&client.cluster_state(context).await?) {
        if fault.code == FaultCode::StandaloneConfiguration {
            tell(&format!("warning: {} {}", fault.detail, fault.remedy));
        }
    }
    Ok(())
}
