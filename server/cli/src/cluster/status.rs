//! `cluster describe` and `cluster health`.

use std::collections::BTreeSet;

use anyhow::Context;
use api::cluster::{BrokerStatus, ClusterFault, ClusterHealth, ClusterStatus, NodeStatus, QuorumStatus};
use client::admin::{ClusterState, QuorumAccess};
use config::{RESTORED_AT_KEY, TopicSettings};
use model::{FaultCode, rfc3339};
use monitor::cluster_documents::cluster_status;
use serde_json::json;

use crate::options::{OutputArgs, Session};
use crate::output::{Table, cell, counted, ignore_closed_pipe, print_json, print_line, printable, size, tell};

/// The most partitions shown for one fault.
const PARTITIONS_SHOWN_MAX: usize = 8;
const ADDRESS_FAULTS: [FaultCode; 2] = [FaultCode::DuplicateAddress, FaultCode::UnreachableBroker];

pub(super) async fn describe(session: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let (state, status) = survey(session, output.is_json()).await?;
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

pub(super) async fn health(session: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let (state, status) = survey(session, false).await?;
    let nodes = status.nodes;
    let brokers = Vec::from_iter(nodes.iter().filter_map(|node| node.broker.as_ref()));
    // Each partition has one preferred leader.
    let partitions: usize = brokers.iter().map(|broker| broker.preferred_leaders).sum();
    let health = ClusterHealth {
        healthy: status.faults.is_empty(),
        faults: status.faults,
        backup_age_ms: status.backup_age_ms,
    };

    // A closed pipe must not turn the exit code into success.
    ignore_closed_pipe(if output.is_json() {
        print_json(&json!(health))
    } else if health.healthy {
        let backup = health
            .backup_age_ms
            .map(|age_ms| format!(", last backup point {} s ago", age_ms / 1000));
        print_line(&format!(
            "healthy: {}, {}{}",
            counted(brokers.len(), "broker"),
            counted(partitions, "partition"),
            backup.unwrap_or_default()
        ))
    } else {
        health.faults.iter().try_for_each(print_fault)
    })?;
    if !output.is_json() {
        tell_notes(&state, &nodes);
        tell_of_suspended_retention(session, &state).await;
    }
    anyhow::ensure!(
        health.healthy,
        "the cluster has {}",
        counted(health.faults.len(), "fault")
    );
    Ok(())
}

/// Returns what this user sees, and the status of the whole cluster.
async fn survey(
    Session { client, context }: &Session,
    with_partitions: bool,
) -> anyhow::Result<(ClusterState, ClusterStatus)> {
    let state = client.cluster_state(context).await?;
    anyhow::ensure!(
        state.quorum_access != QuorumAccess::Denied,
        "this user lacks the right Describe on the cluster; `millstream cluster info` lists the brokers without it"
    );

    let seen = cluster_status(&state, with_partitions);
    let Some(json) = client.broker_survey(context).await? else {
        return Ok((state, seen));
    };
    let whole = serde_json::from_slice(&json).context("cannot read the broker's status of the cluster")?;
    Ok((state, with_own_view(whole, seen)))
}

/// A broker knows the others by their addresses between brokers. Those for clients, and their faults, show only from here.
fn with_own_view(mut whole: ClusterStatus, seen: ClusterStatus) -> ClusterStatus {
    for own in seen.nodes {
        if let Some(node) = whole.nodes.iter_mut().find(|node| node.id == own.id) {
            node.address = own.address;
            if own.state == "unreachable" {
                node.state = own.state;
            }
        }
    }

    for own in seen.faults {
        let is_of_address = ADDRESS_FAULTS.iter().any(|code| code.name() == own.code);
        let is_same = |fault: &ClusterFault| fault.code == own.code && fault.nodes == own.nodes;
        if is_of_address && !whole.faults.iter().any(is_same) {
            whole.faults.push(own);
        }
    }
    whole.faults.sort_by_key(|fault| fault.severity != "critical");

    whole.topics = seen.topics;
    whole
}

/// Mentions what may be intended, and so is not a fault.
fn tell_notes(state: &ClusterState, nodes: &[NodeStatus]) {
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

    let brokers = nodes.iter().filter_map(|node| Some((node.id, node.broker.as_ref()?)));
    let open = brokers.filter(|(_, broker)| broker.cordoned == Some(false));
    if open.clone().any(|(_, broker)| broker.replicas > 1) {
        for (id, _) in open.filter(|(_, broker)| broker.replicas == 0) {
            tell(&format!(
                "note: broker {id} has no replicas; `millstream cluster balance` gives it its share"
            ));
        }
    }
}

/// A user who may not read the settings of topics gets no note.
async fn tell_of_suspended_retention(Session { client, context }: &Session, state: &ClusterState) {
    let names = state.partitions.keys().map(|name| name.topic.clone());
    let mut topics = Vec::from_iter(names.filter(|topic| !topic.as_str().starts_with("__")));
    topics.dedup();

    let keys = [RESTORED_AT_KEY, "retention.ms", "cleanup.policy"];
    let described = client.topic_values(context, &topics, &keys).await.unwrap_or_default();
    let ends = described
        .values()
        .filter_map(|values| TopicSettings::of_described(values).retention_suspended_until());
    let ends = Vec::from_iter(ends.filter(|end| *end > client::clock::now()));

    if let Some(last) = ends.iter().max() {
        tell(&format!(
            "note: a restore has suspended retention by time for {}, until {} at the latest; `millstream config unset --topic TOPIC \
             {RESTORED_AT_KEY}` ends that",
            counted(ends.len(), "topic"),
            rfc3339::utc(last.millis())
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
        _ => node.state.clone(),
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
