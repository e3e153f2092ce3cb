//! The reasons to refuse a restore before it writes anything.

use anyhow::{bail, ensure};
use archive::Point;
use config::BrokerSettings;

use crate::config::NodeConfig;
use crate::membership::{Membership, find_leader};

pub(super) fn roles(settings: &BrokerSettings, membership: &Membership, is_single_node: bool) -> anyhow::Result<()> {
    let other = membership.others.first();
    if !is_single_node {
        ensure!(
            settings.roles.controller || other.is_some(),
            "a broker must know its controllers: set controller.quorum.bootstrap.servers"
        );
        return Ok(());
    }

    ensure!(
        settings.roles.broker && settings.roles.controller,
        "--single-node needs process.roles=broker,controller"
    );
    if let Some(other) = other {
        bail!(
            "the configuration names another controller, {other}: for --single-node, remove controller.quorum.voters and \
             controller.quorum.bootstrap.servers"
        );
    }
    Ok(())
}

/// The restored cluster uses offsets again, so it must not write to an archive that has them.
pub(super) async fn own_archive(config: &NodeConfig, from: &str) -> anyhow::Result<()> {
    let Some(url) = &config.settings.backup.url else {
        return Ok(());
    };
    const REMEDY: &str = "a restored cluster needs an archive of its own, so give it a new URL";
    ensure!(
        plain_url(url) != plain_url(from),
        "millstream.archive.url is the same as --from: {REMEDY}"
    );

    // An archive that does not exist yet cannot be listed.
    let own = crate::config::archive::open(&config.static_configs, None)?;
    let listing = archive::list_points(&own).await.unwrap_or_default();
    ensure!(
        listing.points.is_empty(),
        "millstream.archive.url names an archive that has backups: {REMEDY}"
    );
    Ok(())
}

pub(super) async fn cluster(config: &NodeConfig, membership: &Membership, point: &Point) -> anyhow::Result<()> {
    let cluster_id = &point.cluster_id;
    if let Some(configured) = config.settings.cluster_id.as_ref().filter(|id| *id != cluster_id) {
        bail!(
            "the backup is of cluster {cluster_id}, but millstream.cluster.id is {configured}: correct the key, or remove it"
        );
    }

    // A voter that is restored twice would forget its votes, and a broker the records that it has acknowledged.
    let others = membership.others.iter().cloned();
    if let Some(leader) = find_leader(&config.protection.to_controllers, others, cluster_id).await {
        bail!(
            "the configuration names a running quorum of cluster {cluster_id}, whose active controller is at {leader}. If that is \
             the original, name the new controllers. If it is the restored cluster, start this node empty: it copies its data \
             from the others"
        );
    }
    Ok(())
}

pub(super) fn plain_url(url: &str) -> &str {
    url.trim().trim_end_matches('/')
}
