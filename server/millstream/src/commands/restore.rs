//! `backup restore`: fills the empty directories of one node from a backup point.
//!
//! ```text
//! check the configuration ─► choose the point ─► mark the directories ─► download the replicas ─► write the quorum ─► unmark
//! ```
//! The archive is only read. [`quorum::restore`] decides what the restored cluster's metadata is.

mod checks;
mod progress;
mod replicas;
mod sinks;
mod source;
mod target;

use std::sync::Arc;

use anyhow::Context;
use archive::{At, Point};
use broker::Advertised;
use clap::Args;
use cli::output::{counted, ignore_closed_pipe, joined, print_line, tell};
use config::{BrokerSettings, RESTORE_FROM_KEY};
use metadata::image::ConfigResource;
use model::rfc3339;
use quorum::restore::{Founding, LocalNode, Request, Seat};
use raft::VoterEndpoint;
use storage::RealDisk;

use self::replicas::Download;
use self::source::Source;
use self::target::Target;
pub(crate) use self::target::check_no_unfinished_restore;
use crate::config::{NodeConfig, ServeArgs};
use crate::directories::draw;
use crate::listeners::Listeners;
use crate::membership::Membership;
use crate::node::voter_endpoints;

const EXAMPLES: &str = "\
Examples:
  millstream backup restore --config server.properties --from s3://backups/production
  millstream backup restore --data-dir ./copy --from file:///mnt/backup --at 2027-01-31T10:00:00Z --single-node";

/// The most partitions that are named as incomplete.
const GAPS_SHOWN_MAX: usize = 20;

/// Fill an empty node from a backup.
///
/// Run it on every node with the configuration that `serve` will use, before you start any of them. The nodes keep their
/// node ids, and may have new addresses. The archive is only read, and the original cluster may go on running. Sinks start
/// paused.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    node: ServeArgs,
    /// URL of the archive. A bucket is reached with the millstream.archive.* keys of the configuration.
    #[arg(long, value_name = "URL")]
    from: String,
    /// Id of a backup point, or a time for the last point before it. Default: the newest point.
    #[arg(long, value_name = "TIME_OR_POINT", value_parser = cli::backup::at_argument, allow_hyphen_values = true)]
    at: Option<At>,
    /// Put every partition on this node, as a cluster of its own.
    #[arg(long)]
    single_node: bool,
    /// Accept a point that lacks the latest records of some partitions.
    #[arg(long)]
    allow_partial: bool,
}

pub(crate) async fn run(args: RestoreArgs) -> anyhow::Result<()> {
    let config = NodeConfig::load(args.node)?;
    let settings = &config.settings;
    let id = settings.node_id;
    let endpoints = Listeners::default().advertised(settings)?.controller;
    let membership = Membership::find(settings, &[], &endpoints).await;
    checks::roles(settings, &membership, args.single_node)?;
    checks::own_archive(&config, &args.from).await?;

    let source = Source::open(&config.static_configs, &args.from)?;
    let point = source.choose(args.at, args.allow_partial).await?;
    checks::cluster(&config, &membership, &point).await?;
    tell_point(&point);
    let contents = archive::read_contents(&source, &point).await?;

    let request = Request {
        snapshot: &contents.metadata,
        seed: &seed(settings, &point, args.single_node)?,
        single_node: args.single_node.then_some(id),
    };
    let founding = Founding::new(&request).with_context(|| format!("cannot use the metadata of point {}", point.id))?;
    let founding = Arc::new(founding);
    let seat = founding.seat_of(local_node(settings, &membership, &endpoints))?;

    let download = Download::plan(&config, founding.clone(), contents.logs, point.id.time)?;
    let mut target = Target::claim(settings, &point.cluster_id, founding.directory_of(id))?;
    let restored = download.run(source, &mut target).await;
    let restored = restored.with_context(|| {
        format!(
            "point {} is not restored; run this again, or choose another with --at",
            point.id
        )
    })?;
    founding.write(&RealDisk, target.metadata_directory(), id, &seat)?;
    target.finish(founding.image().cluster.broker(id).map(|broker| broker.epoch.get()))?;

    let mut lines = vec![format!(
        "Node {id} is restored from point {}, with {}.",
        point.id,
        counted(restored.replicas, "replica")
    )];
    if !restored.paused_sinks.is_empty() {
        lines.push(format!(
            "These sinks are paused until `millstream sink resume NAME`: {}.",
            joined(restored.paused_sinks, ", ")
        ));
    }
    lines.extend(next_steps(&founding, &seat, &point, args.single_node));
    ignore_closed_pipe(print_line(&lines.join("\n")))
}

/// The nodes of a cluster can only derive it. A single node draws it, so that two copies of one point differ.
fn seed(settings: &BrokerSettings, point: &Point, is_single_node: bool) -> anyhow::Result<String> {
    if is_single_node {
        return Ok(draw()?.to_string());
    }
    let url = settings.backup.url.as_deref().unwrap_or_default();
    Ok(format!("{} {} {}", point.cluster_id, point.id, checks::plain_url(url)))
}

fn local_node(settings: &BrokerSettings, membership: &Membership, endpoints: &[Advertised]) -> LocalNode {
    let listener = settings.listeners.controller_names.first().map_or("", String::as_str);
    let listed_voters = settings.quorum.voters.iter().map(|voter| {
        let endpoint = VoterEndpoint {
            name: listener.into(),
            host: voter.address.host.as_str().into(),
            port: voter.address.port,
        };
        (voter.id, endpoint)
    });

    LocalNode {
        id: settings.node_id,
        endpoints: voter_endpoints(endpoints),
        listed_voters: listed_voters.collect(),
        names_other_controllers: !membership.others.is_empty(),
    }
}

fn tell_point(point: &Point) {
    tell(&format!(
        "restoring point {} of {}, which has {}",
        point.id,
        rfc3339::utc(point.id.time.millis()),
        counted(point.topics, "topic")
    ));

    if point.is_partial() {
        let named = joined(point.gaps.iter().take(GAPS_SHOWN_MAX).map(archive::Gap::name), ", ");
        tell(&format!(
            "warning: the point lacks the latest records of {}, such as {named}",
            counted(point.gaps.len(), "partition")
        ));
    }
}

fn next_steps(founding: &Founding, seat: &Seat, point: &Point, is_single_node: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let image = founding.image();
    for topic in image.topics.iter() {
        if image
            .configs
            .get(&ConfigResource::topic(topic.name.as_str()), RESTORE_FROM_KEY)
            .is_some()
        {
            lines.push(format!(
                "Topic {} was itself being restored at this point, so it refuses clients. Delete it, or use another point.",
                topic.name
            ));
        }
    }

    let dropped = founding.dropped_keys();
    if !dropped.is_empty() {
        lines.push(format!(
            "These dynamic keys of the original's brokers are left out: {}.",
            joined(dropped, ", ")
        ));
    }
    if is_single_node {
        lines.push("Start it with `millstream serve` and the same configuration.".to_owned());
        return lines;
    }

    let brokers = joined(founding.image().cluster.brokers.keys(), ", ");
    lines.push(format!("The brokers of this point are {brokers}."));
    if let Seat::Joining { founder } = seat {
        lines.push(format!(
            "Node {founder} founds the quorum. To do without it, restore with the voters in controller.quorum.voters."
        ));
    }
    lines.push(format!(
        "Restore every other node with `--at {}`, and check that it prints the founding mark {}. Then start all nodes.",
        point.id,
        founding.mark()
    ));
    lines
}
