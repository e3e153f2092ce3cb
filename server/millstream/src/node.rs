//! A node's part in the controller quorum: formats its storage and starts it as a voter or an observer.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use broker::{Advertised, LogDisk};
use config::{Address, BrokerSettings, Configs, QuorumSettings};
use metadata::ControllerOptions;
use metadata::image::Endpoint;
use model::{Timestamp, Uuid};
use protocol::Text;
use quorum::{FormatRequest, MetadataLogOptions, NodeError, NodeOptions, Quorum, SystemEntropy};
use raft::{Tuning, VoterEndpoint};
use storage::RealDisk;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::directories::draw;
use crate::membership::{Membership, find_leader};
use crate::protection::Protection;

const LEADER_SEARCH_INTERVAL: Duration = Duration::from_millis(250);

/// Formats empty directories. A controller that names no other becomes the only voter of a new cluster.
pub(crate) fn format(
    settings: &BrokerSettings,
    membership: &Membership,
    directories: &[PathBuf],
    metadata_directory: &Path,
    endpoints: &[Advertised],
    now: Timestamp,
) -> anyhow::Result<()> {
    let cluster_id = membership.new_cluster_id(settings)?;
    let is_founder = membership.founds_alone(settings);
    let request = FormatRequest {
        cluster_id: &cluster_id,
        node_id: settings.node_id,
        log_directories: directories,
        metadata_directory,
        controller_endpoints: is_founder.then(|| voter_endpoints(endpoints)),
        now,
    };
    quorum::format(&RealDisk, &request, &mut SystemEntropy).context("cannot format the log directories")?;
    if is_founder {
        info!(cluster_id, node_id = %settings.node_id, "formatted a new cluster of one node");
    } else {
        info!(cluster_id, node_id = %settings.node_id, "formatted the log directories");
    }
    Ok(())
}

pub(crate) fn voter_endpoints(advertised: &[Advertised]) -> Vec<VoterEndpoint> {
    let endpoints = advertised.iter().map(|endpoint| VoterEndpoint {
        name: Text::from(endpoint.name.as_str()),
        host: Text::from(endpoint.host.as_str()),
        port: endpoint.port,
    });
    endpoints.collect()
}

/// The dependencies of a quorum node.
pub(crate) struct QuorumParts<'a> {
    pub(crate) settings: &'a BrokerSettings,
    pub(crate) static_configs: &'a Configs,
    pub(crate) protection: &'a Protection,
    pub(crate) cluster_id: &'a str,
    /// The disk of the metadata log directory.
    pub(crate) disk: LogDisk,
    pub(crate) metadata_directory: &'a Path,
    pub(crate) directory_id: Uuid,
    pub(crate) incarnation_id: Uuid,
    pub(crate) endpoints: &'a [Advertised],
    pub(crate) membership: &'a Membership,
}

/// Reads the metadata log and joins the quorum. Blocks while it reads.
///
/// A corrupt or missing log is given up only once another controller leads, and so has all committed records. Until
/// then, `report` is told why the node waits.
pub(crate) async fn start_quorum(parts: QuorumParts<'_>, report: impl Fn(String)) -> anyhow::Result<Quorum> {
    const FAILED: &str = "cannot start the controller quorum";
    let others = &parts.membership.others;
    let loss = match open_quorum(&parts) {
        Err(NodeError::Log(error)) if error.is_data_loss() => anyhow::Error::from(error),
        opened => return opened.context(FAILED),
    };
    if others.is_empty() {
        return Err(loss.context(format!(
            "{FAILED}: restore the metadata log from a backup, or name other controllers that have it in \
             controller.quorum.bootstrap.servers"
        )));
    }
    let reason =
        format!("waiting for another controller to lead, so that the metadata can be copied from it: {loss:#}");
    warn!("{reason}");
    report(reason);
    while find_leader(
        &parts.protection.to_controllers,
        others.iter().cloned(),
        parts.cluster_id,
    )
    .await
    .is_none()
    {
        sleep(LEADER_SEARCH_INTERVAL).await;
    }
    let aside = quorum::discard_log(&parts.disk, parts.metadata_directory, draw()?).context(FAILED)?;
    warn!(kept_in = %aside.display(), "copying the metadata log from the active controller; the partitions are kept");
    open_quorum(&parts).context(FAILED)
}

fn open_quorum(parts: &QuorumParts<'_>) -> Result<Quorum, NodeError> {
    let settings = parts.settings;
    let controller = ControllerOptions {
        cluster_id: parts.cluster_id.to_owned(),
        node_id: settings.node_id,
        session_timeout: settings.heartbeat.session_timeout,
        default_partitions: i32::try_from(settings.partitions).unwrap_or(i32::MAX),
        default_replication_factor: i16::try_from(settings.replication_factor).unwrap_or(i16::MAX),
        topic_deletion_enabled: settings.delete_topics,
        min_in_sync_replicas: i32::try_from(settings.topic_defaults.min_insync_replicas).unwrap_or(i32::MAX),
        static_configs: parts.static_configs.clone(),
        local_broker: settings.roles.broker.then_some(settings.node_id),
        has_authorizer: parts.protection.authorizer.has_policy(),
        first_users: parts.protection.first_users(),
        founds_with_healing: true,
        file_names_ignore_case: storage::log_directory::ignores_case(&RealDisk, parts.metadata_directory),
        ..ControllerOptions::default()
    };
    let quorum = &settings.quorum;
    let log = MetadataLogOptions {
        segment_size_bytes: quorum.metadata_segment_bytes,
        segment_ms: millis(quorum.metadata_segment),
        retention_bytes: quorum.metadata_retention_bytes.unwrap_or(u64::MAX),
        retention_ms: quorum.metadata_retention.map_or(i64::MAX, millis),
    };
    let endpoints = parts.endpoints.iter().map(|endpoint| Endpoint {
        name: Text::from(endpoint.name.as_str()),
        host: Text::from(endpoint.host.as_str()),
        port: endpoint.port,
        security_protocol: endpoint.security_protocol,
    });
    let options = NodeOptions {
        endpoints: endpoints.collect(),
        listener: settings
            .listeners
            .controller_names
            .first()
            .map(Text::from)
            .unwrap_or_default(),
        listed_voters: quorum
            .voters
            .iter()
            .map(|voter| (voter.id, address(&voter.address)))
            .collect(),
        bootstrap_servers: parts.membership.others.iter().map(address).collect(),
        tuning: tuning(quorum),
        log,
        snapshot_after_bytes: quorum.snapshot_after_bytes,
        snapshot_after: quorum.snapshot_interval.unwrap_or(Duration::MAX),
        no_op_interval: quorum.idle_interval_max.unwrap_or(Duration::MAX),
        connector: parts.protection.to_controllers.clone(),
        accounts: parts.protection.accounts.clone(),
        ..NodeOptions::new(controller, parts.directory_id, parts.incarnation_id)
    };
    quorum::start(parts.disk.clone(), parts.metadata_directory, options)
}

fn address(address: &Address) -> raft::Address {
    raft::Address {
        host: address.host.as_str().into(),
        port: address.port,
    }
}

fn tuning(quorum: &QuorumSettings) -> Tuning {
    Tuning {
        election_timeout: quorum.election_timeout,
        election_backoff_max: quorum.election_backoff_max,
        fetch_timeout: quorum.fetch_timeout,
        request_timeout: quorum.request_timeout,
        retry_backoff: quorum.retry_backoff,
        fetch_bytes_max: quorum.fetch_bytes_max as usize,
        fetch_snapshot_bytes_max: quorum.fetch_snapshot_bytes_max as usize,
        auto_join: quorum.auto_join,
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
