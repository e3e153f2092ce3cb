//! `cluster`: inspects and operates the cluster through any of its brokers.

mod arguments;
mod elect;
mod moves;
mod status;
mod voters;

use clap::Subcommand;
use model::BrokerId;
use serde_json::json;

use crate::options::{ClusterArgs, OutputArgs, Session};
use crate::output::{Table, cell, print_json, print_line, tell};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show the cluster ID, the brokers, and which broker accepts controller requests.
    Info(OutputArgs),
    /// Show the nodes with their roles, leaders, replicas and disks, and the controller quorum.
    Describe(OutputArgs),
    /// List faults and what to do about them. Exits with 1 if there are any.
    Health(OutputArgs),
    Move(moves::MoveArgs),
    Moves(moves::MovesArgs),
    Balance(moves::BalanceArgs),
    Drain(moves::DrainArgs),
    /// Let a drained broker take new replicas again.
    Undrain {
        /// Broker ID.
        #[arg(value_parser = arguments::node_id)]
        id: BrokerId,
    },
    /// Remove a drained and stopped broker from the cluster.
    Unregister {
        /// Broker ID.
        #[arg(value_parser = arguments::node_id)]
        id: BrokerId,
    },
    Elect(elect::ElectArgs),
    Voters(voters::VotersArgs),
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let session = &cluster.connect().await?;
    match verb {
        Verb::Info(output) => info(session, output).await,
        Verb::Describe(output) => status::describe(session, output).await,
        Verb::Health(output) => status::health(session, output).await,
        Verb::Move(args) => moves::start(session, args).await,
        Verb::Moves(args) => moves::manage(session, args).await,
        Verb::Balance(args) => moves::balance(session, args).await,
        Verb::Drain(args) => moves::drain(session, args).await,
        Verb::Undrain { id } => {
            session.client.undrain(&session.context, id).await?;
            tell(&format!("broker {id} takes new replicas"));
            Ok(())
        }
        Verb::Unregister { id } => {
            session.client.unregister_broker(&session.context, id).await?;
            tell(&format!("broker {id} unregistered"));
            Ok(())
        }
        Verb::Elect(args) => elect::run(session, args).await,
        Verb::Voters(args) => voters::run(session, args).await,
    }
}

async fn info(session: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let found = session.client.describe_cluster(&session.context).await?;
    if output.is_json() {
        let brokers: Vec<_> = found
            .brokers
            .iter()
            .map(|node| json!({"id": node.id.get(), "host": node.host, "port": node.port, "rack": node.rack}))
            .collect();
        let controller = found.controller.map(|id| id.get());
        return print_json(&json!({"cluster_id": found.id, "controller": controller, "brokers": brokers}));
    }
    print_line(&format!("cluster {}\n", found.id))?;
    Table::of(&found.brokers)
        .column("BROKER", |node| node.id)
        .column("ADDRESS", |node| node.address())
        .column("RACK", |node| cell(node.rack.as_ref()))
        .column("CONTROLLER", |node| {
            cell((found.controller == Some(node.id)).then_some("yes"))
        })
        .print()
}
