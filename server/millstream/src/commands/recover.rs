//! `cluster recover`: makes a stopped controller the only voter of a quorum that has lost its majority.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use broker::Clock;
use clap::Args;
use cli::options::ConfirmArgs;
use cli::output::{counted, print_line};
use config::Address;
use model::rfc3339;
use quorum::Survivor;
use raft::{ReplicaKey, Voter};
use storage::{LogDirectory, RealDisk};

use crate::config::{NodeConfig, ServeArgs};
use crate::directories::draw;
use crate::listeners::Listeners;
use crate::membership::find_leader;
use crate::node::voter_endpoints;

/// Make a stopped controller the only voter, after a majority of the voters is lost for good.
///
/// Run it on one node only, with the configuration that `serve` uses. Metadata changes that the node had not received are
/// lost. Without --yes, it shows how far the node's metadata log reaches before it changes anything: choose the node with
/// the highest epoch and offset. If no controller is left, give a broker the controller role first.
#[derive(Args, Debug)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    node: ServeArgs,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub(crate) async fn run(args: RecoverArgs) -> anyhow::Result<()> {
    let NodeConfig {
        settings, protection, ..
    } = NodeConfig::load(args.node)?;
    let (id, path) = (settings.node_id, Path::new(&settings.log.metadata_directory));
    ensure!(
        settings.roles.controller,
        "node {id} is not a controller: add that role to process.roles, and a controller listener to listeners"
    );
    let directory =
        LogDirectory::open(RealDisk, path, draw()?).context("cannot open the log directory of a stopped node")?;
    // Opening removes the marker, and the partitions stay as they are.
    if directory.was_clean() {
        directory.mark_clean(directory.previous_broker_epoch())?;
    }
    let properties = directory.properties();
    ensure!(
        properties.node_id == Some(id),
        "{} does not belong to node {id}",
        path.display()
    );
    let key = ReplicaKey {
        id,
        directory: properties.directory_id.context("the metadata directory has no id")?,
    };
    let clock = Clock::start();
    let survivor = Survivor::open(RealDisk, path, clock.now())?;
    let others = || survivor.voters().iter().filter(|voter| voter.key.id != id);
    let addresses = others().flat_map(|voter| &voter.endpoints).map(|endpoint| Address {
        host: endpoint.host.to_string(),
        port: endpoint.port,
    });
    if let Some(leader) = find_leader(
        &protection.to_controllers,
        addresses,
        properties.cluster_id.as_deref().unwrap_or_default(),
    )
    .await
    {
        bail!("the quorum works and needs no recovery: the active controller answers at {leader}");
    }
    let (image, removed) = (
        survivor.image(),
        Vec::from_iter(others().map(|it| it.key.id.to_string())),
    );
    print_line(&format!(
        "The metadata log of node {id} ends in epoch {} at offset {}, written at {}. It has {}.\n\
         Voters that lose their vote: {}.\n\
         Later changes of topics, configuration and leaders are lost. So are records that only the lost nodes had.",
        image.epoch,
        image.end_offset,
        rfc3339::utc(image.last_timestamp.millis()),
        counted(image.topics.len(), "topic"),
        if removed.is_empty() {
            "none".to_owned()
        } else {
            removed.join(", ")
        },
    ))?;
    args.confirm.confirm(&format!("making node {id} the only voter"))?;
    let endpoints = voter_endpoints(&Listeners::default().advertised(&settings)?.controller);
    survivor.recover(Voter::new(key, endpoints), draw()?, clock.now())?;
    print_line(&format!(
        "Node {id} is the only voter. Start it and run `millstream cluster health`. Then start empty nodes in place of the \
         lost ones, and run `millstream cluster voters add ID` for each."
    ))
}
