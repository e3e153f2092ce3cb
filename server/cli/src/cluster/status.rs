//! `cluster describe` and `cluster health`.

use std::collections::BTreeSet;

use api::cluster::{BrokerStatus, ClusterFault, NodeStatus, QuorumStatus};
use client::admin::ClusterState;
use monitor::cluster_documents::{cluster_health, cluster_status};
use serde_json::json;

use crate::options::{OutputArgs, Session};
use crate::output::{Table, cell, counted, ignore_closed_pipe, print_json, print_line, printable, tell};

/// The most partitions shown for one fault.
const PARTITIONS_SHOWN_MAX: usize = 8;

pub(super) async fn describe(Session { client, context }: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let state = client.cluster_state(context).await?;
    let status = cluster_status(&state, output.is_json());
    if output.is_json() {
        return print_json(&json!(status));
    }
    print_line(&format!("cluster {}\n", status.cluster_id))?;
    print_nodes(&status.nodes)?;
    print_line("")?;
    match (&status.quorum, state.controller()) {
        (Some(quorum), _) => print_quorum(quorum)?,
        (None, Some(controller)) => print_line(&format!("broker {controller} is the controller"))?,
        (None, None) => print_line("no active controller")?,
    }
    if !status.faults.is_empty() {
        tell(&format!(
            "warning: {}; see `millstream cluster health`",
            counted(status.faults.len(), "fault")
        ));
    }
    Ok(())
}

pub(super) async fn health(Session { client, context }: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let state = client.cluster_state(context).await?;
    let health = cluster_health(monitor::health::faults(&state));
    // A closed pipe must not turn the exit code into success.
    ignore_closed_pipe(if output.is_json() {
        print_json(&json!(health))
    } else if health.healthy {
        print_line(&format!(
            "healthy: {}, {}",
            counted(state.brokers.len(), "broker"),
            counted(state.partitions.len(), "partition")
        ))
    } else {
        health.faults.iter().try_for_each(print_fault)
    })?;
    if !output.is_json() {
        tell_notes(&state);
    }
    anyhow::ensure!(
        health.healthy,
        "the cluster has {}",
        counted(health.faults.len(), "fault")
    );
    Ok(())
}

/// Mentions what may be intended, and so is not a fault.
fn tell_notes(state: &ClusterState) {
    let unreplicated = state.partitions.iter().filter(|(_, it)| it.replicas.len() == 1);
    let topics: BTreeSet<_> = unreplicated
        .map(|(name, _)| &name.topic)
        .filter(|topic| !topic.as_str().starts_with("__"))
        .collect();
    if state.brokers.len() > 1 && !topics.is_empty() {
        tell(&format!(
            "note: {} with only one replica; add more with `millstream cluster move TOPIC --replication-factor COUNT`",
            counted(topics.len(), "topic")
        ));
    }
    for id in state.brokers.keys().filter(|id| state.is_cordoned(**id)) {
        tell(&format!(
            "note: broker {id} takes no new replicas until `millstream cluster undrain {id}`"
        ));
    }
}

fn print_fault(fault: &ClusterFault) -> anyhow::Result<()> {
    print_line(&format!(
        "{}: {} [{}]",
        fault.severity,
        printable(&fault.detail),
        fault.code
    ))?;
    if let Some(shown) = fault.partitions.chunks(PARTITIONS_SHOWN_MAX).next() {
        let more = match fault.partition_count - shown.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        print_line(&format!("  Partitions: {}{more}", shown.join(", ")))?;
    }
    print_line(&format!("  {}\n", fault.remedy))
}

fn print_nodes(nodes: &[NodeStatus]) -> anyhow::Result<()> {
    let state = |node: &NodeStatus| match &node.broker {
        Some(broker) if broker.cordoned == Some(true) => format!("{},cordoned", node.state),
        _ => node.state.to_owned(),
    };
    let in_sync = |it: &BrokerStatus| format!("{}/{}", it.replicas - it.out_of_sync_replicas, it.replicas);
    let rows = Vec::from_iter(nodes.iter().map(|node| (node, node.broker.as_ref())));
    Table::of(&rows)
        .column("NODE", |(node, _)| node.id)
        .column("ROLES", |(node, _)| node.roles.join(","))
        .column("STATE", |&(node, _)| state(node))
        .column("ADDRESS", |(node, _)| cell(node.address.as_ref()))
        .column("RACK", |(node, _)| cell(node.rack.as_ref()))
        .column("LEADERS", |(_, broker)| cell(broker.map(|it| it.leaders)))
        .column("PREFERRED", |(_, broker)| cell(broker.map(|it| it.preferred_leaders)))
        .column("IN SYNC", |(_, broker)| cell(broker.map(in_sync)))
        .column("LAG", |(_, broker)| cell(broker.and_then(|it| it.lag)))
        .column("SIZE", |(_, broker)| {
            cell(broker.and_then(|it| it.size_bytes).map(size))
        })
        .column("FREE", |(_, broker)| cell(broker.and_then(least_free).map(size)))
        .print()
}

/// The free space of the fullest directory. A sum would count a shared file system twice.
fn least_free(broker: &BrokerStatus) -> Option<u64> {
    broker.directories.iter().filter_map(|it| it.usable_bytes).min()
}

pub(super) fn print_quorum(quorum: &QuorumStatus) -> anyhow::Result<()> {
    print_line(&format!(
        "active controller {}, epoch {}\n",
        quorum.leader, quorum.epoch
    ))?;
    let voters = quorum
        .voters
        .iter()
        .map(|it| (it, if it.id == quorum.leader { "leader" } else { "voter" }));
    let rows = Vec::from_iter(voters.chain(quorum.observers.iter().map(|it| (it, "observer"))));
    let ago = |millis: u64| format!("{} s ago", millis / 1000);
    Table::of(&rows)
        .column("NODE", |(member, _)| member.id)
        .column("QUORUM", |(_, role)| role)
        .column("ADDRESS", |(member, _)| cell(member.address.as_ref()))
        .column("DIRECTORY", |(member, _)| &member.directory_id)
        .column("LAG", |(member, _)| cell(member.lag))
        .column("LAST FETCH", |(member, _)| cell(member.since_fetch_ms.map(ago)))
        .print()
}

fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1} {unit}", bytes as f64 / 2_f64.powi(shift)),
        None => format!("{bytes} B"),
    }
}
