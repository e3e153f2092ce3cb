//! The rules that find faults in a [`ClusterState`]. Each fault says what is wrong and what to do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::admin::{
    BrokerState, ClusterState, NodeSettings, OpenTransaction, PartitionState, Quorum, QuorumMember, TransactionStatus,
    except,
};
use model::fault::brokers;
use model::{BrokerId, Fault, FaultCode, TopicPartition};

/// A disk is full if less than a hundredth of it is free, and less than this.
const FULL_BELOW_BYTES: u64 = 1 << 30;
const FAULT_TOLERANT_VOTERS: usize = 3;
/// A transaction is reported once it has been open for longer than this.
const TRANSACTION_AGE_USUAL_MAX: Duration = Duration::from_secs(60);
/// The time that a coordinator gets to abort a transaction after its timeout, including a move to another broker.
const TRANSACTION_ABORT_WAIT_MAX: Duration = Duration::from_secs(60);
const TRANSACTIONS_NAMED_MAX: usize = 3;
const LOCAL_HOSTS: [&str; 4] = ["localhost", "127.0.0.1", "0.0.0.0", "[::1]"];

const KAFKA_REMEDY: &str = "Check the nodes of the Kafka cluster, and repair it with Kafka's own tools.";
const ELECT_REMEDY: &str = "If that data is gone, `millstream cluster elect --unclean` elects the most complete of the \
    other logs, and loses the records that it lacks.";
const ONLY_REPLICA_REMEDY: &str = "If a partition's only replica is gone, delete the topic. Or restart the partition \
    empty: run a broker with the same node.id, and set unclean.leader.election.enable=true on the topic.";
const HANGING_TRANSACTION_REMEDY: &str = "If no coordinator knows a transaction, abort it by partition and offset with \
    `millstream transaction abort`. Otherwise its markers cannot be written: bring its partitions and those of \
    __transaction_state back in sync.";
const LONG_TRANSACTION_REMEDY: &str = "Check the producer. The coordinator aborts the transaction at its timeout. To abort it \
    now and fence the producer, run `millstream transaction abort` with its transactional id.";

/// The faults, worst first. A healthy cluster has none.
#[must_use]
pub fn faults(state: &ClusterState) -> Vec<Fault> {
    let mut faults = partition_faults(state);
    for broker in state.brokers.values() {
        if broker.fenced {
            faults.push(fenced_fault(state, broker.node.id));
        } else {
            let is_full = full_disks(state).any(|fault| fault.nodes == [broker.node.id]);
            let found = broker_faults(broker).into_iter();
            faults.extend(found.filter(|fault| !is_full || fault.code != FaultCode::FullDisk));
        }
    }

    faults.extend(address_faults(state));
    for (code, remedy) in [
        (FaultCode::HangingTransaction, HANGING_TRANSACTION_REMEDY),
        (FaultCode::LongTransaction, LONG_TRANSACTION_REMEDY),
    ] {
        faults.extend(transaction_fault(state, code, remedy));
    }
    faults.extend(state.reported_faults.iter().cloned());

    match &state.quorum {
        Some(quorum) => faults.extend(quorum_faults(state, quorum)),
        None if state.lacks_controller() => faults.push(no_quorum_fault(state)),
        None => {}
    }

    if state.is_apache_kafka {
        // Kafka never founds a cluster by itself, and our cluster commands are not made for it.
        faults.retain(|fault| fault.code != FaultCode::StandaloneConfiguration);
        for fault in &mut faults {
            if fault.remedy.contains("`millstream cluster") {
                KAFKA_REMEDY.clone_into(&mut fault.remedy);
            }
        }
    }

    faults.sort_by_key(|fault| fault.code);
    faults
}

fn quorum_faults(state: &ClusterState, quorum: &Quorum) -> Vec<Fault> {
    let mut faults = Vec::new();
    for voter in quorum.voters.iter().filter(|voter| !is_fenced(state, voter.id)) {
        faults.extend(voter_fault(quorum, voter));
        if let Some(settings) = state.settings.get(&voter.id) {
            faults.extend(standalone_fault(quorum, voter, settings));
        }
    }

    faults.extend(missing_votes(state, quorum));
    faults
}

fn no_quorum_fault(state: &ClusterState) -> Fault {
    let mut stopped = Vec::from_iter(state.configured_voters());
    stopped.retain(|id| state.brokers.contains_key(id) && !state.is_running(*id));

    let detail = "No active controller answers. Failed leaders are not replaced, and this report may be out of date.";
    let remedy = "Start a majority of the voters, and check that all nodes reach their controller listeners. If a majority is \
                  lost for good, stop a surviving controller and run `millstream cluster recover --config FILE` there.";
    Fault::of_cluster(FaultCode::NoQuorum, detail.to_owned(), remedy).caused_by(&stopped)
}

/// The directories that take no records, as their brokers report them.
fn full_disks(state: &ClusterState) -> impl Iterator<Item = &Fault> {
    state
        .reported_faults
        .iter()
        .filter(|fault| fault.code == FaultCode::FullDisk)
}

fn is_led_on_full_disk(state: &ClusterState, name: &TopicPartition) -> bool {
    full_disks(state).any(|fault| fault.partitions.contains(name))
}

fn is_fenced(state: &ClusterState, id: BrokerId) -> bool {
    state.brokers.get(&id).is_some_and(|broker| broker.fenced)
}

/// A quorum of fewer than three voters survives no failure, although its controllers might.
fn missing_votes(state: &ClusterState, quorum: &Quorum) -> Vec<Fault> {
    let controllers = state.settings.iter().filter(|(_, settings)| settings.is_controller);
    let without_vote = controllers.map(|(id, _)| *id).filter(|id| quorum.voter(*id).is_none());
    let running: Vec<BrokerId> = without_vote.filter(|id| state.is_running(*id)).collect();
    if quorum.voters.len() >= FAULT_TOLERANT_VOTERS || quorum.voters.len() + running.len() < FAULT_TOLERANT_VOTERS {
        return Vec::new();
    }
    let faults = running.into_iter().map(|id| {
        let detail = format!("Controller {id} has no vote, so the cluster stops if one voter fails.");
        let remedy = format!("Run `millstream cluster voters add {id}`.");
        Fault::of_cluster(FaultCode::ReplacedVoter, detail, remedy).caused_by(&[id])
    });
    faults.collect()
}

/// A node that is down, with its consequences for the partitions and the quorum.
fn fenced_fault(state: &ClusterState, id: BrokerId) -> Fault {
    let hosted = || {
        state
            .partitions
            .iter()
            .filter(|(_, partition)| partition.replicas.contains(&id))
    };
    let failing = hosted().filter(|(name, partition)| {
        is_led_on_full_disk(state, name) || diagnose(state, partition).is_some_and(|(code, _)| code.is_outage())
    });
    let mut partitions: Vec<TopicPartition> = hosted().map(|(name, _)| name.clone()).collect();
    sort_for_reports(&mut partitions);

    let mut detail = format!("Broker {id} is fenced: it is stopped, starting, or cut off from the controller.");
    match (partitions.len(), failing.count()) {
        (0, _) => {}
        (count, 0) => detail += &format!(" {} a replica. Reads and writes still work.", lack(count)),
        (count, failing) => detail += &format!(" {} a replica. Writes fail on {failing} of them.", lack(count)),
    }
    if let Some(quorum) = &state.quorum
        && quorum.voter(id).is_some_and(QuorumMember::is_lagging)
    {
        let voting = quorum.voters.iter().filter(|voter| !voter.is_lagging()).count();
        detail += &format!(" The quorum works with {voting} of {} voters.", quorum.voters.len());
    }

    let mut commands = Vec::new();
    if state.quorum.as_ref().is_some_and(|quorum| quorum.voter(id).is_some()) {
        commands.push(format!("`millstream cluster voters remove {id}`"));
    }
    let takes_replicas = |other: &&BrokerId| !is_fenced(state, **other) && !state.is_cordoned(**other);
    let remaining = state.brokers.keys().filter(takes_replicas).count();
    if hosted().any(|(_, partition)| partition.target().len() > remaining) {
        commands.push(format!("`millstream cluster drain {id} --reduce-replication --wait`"));
    } else if !partitions.is_empty() {
        commands.push(format!("`millstream cluster drain {id} --wait`"));
    }
    commands.push(format!("`millstream cluster unregister {id}`"));

    let mut remedy = "Start it. If it exits, its server log says why.".to_owned();
    // These steps need a controller, and a leader to copy each partition from.
    if state.quorum.is_some() && hosted().all(|(_, partition)| partition.leader.is_some()) {
        remedy += &format!(
            " If its disk is lost, start an empty node with node.id={id}. To go on without it, run {}.",
            commands.join(", then ")
        );
        if let Some(keys) = state
            .balance_keys()
            .filter(|keys| keys.mode != "off" && !partitions.is_empty())
        {
            remedy += &format!(
                " Once it has been down for {} s, the cluster moves its replicas to the brokers that can take them.",
                keys.dead_after_ms / 1000
            );
        }
    }
    Fault::of_cluster(FaultCode::FencedBroker, detail, remedy)
        .caused_by(&[id])
        .affecting(partitions)
}

/// One fault for each address that several running brokers advertise.
fn address_faults(state: &ClusterState) -> Vec<Fault> {
    let mut advertisers: BTreeMap<String, Vec<BrokerId>> = BTreeMap::new();
    for broker in state.brokers.values().filter(|broker| !broker.fenced) {
        let address = broker.node.address().to_ascii_lowercase();
        advertisers.entry(address).or_default().push(broker.node.id);
    }

    let shared = advertisers.into_iter().filter(|(_, ids)| ids.len() > 1);
    let faults = shared.map(|(address, ids)| {
        let detail = format!(
            "The address {address} is advertised by {}. Clients and followers reach at most one of them.",
            brokers(&ids)
        );
        let remedy = "Set advertised.listeners on each broker to an address of its own, and restart it.";
        Fault::of_cluster(FaultCode::DuplicateAddress, detail, remedy).caused_by(&ids)
    });
    faults.collect()
}

/// One fault for all transactions of a kind. It names the oldest ones.
fn transaction_fault(state: &ClusterState, code: FaultCode, remedy: &str) -> Option<Fault> {
    let mut found: Vec<(Duration, &OpenTransaction)> = Vec::new();
    for transaction in &state.open_transactions {
        let judged = judge_transaction(&transaction.status).filter(|(its_code, _)| *its_code == code);
        found.extend(judged.map(|(_, age)| (age, transaction)));
    }
    if found.is_empty() {
        return None;
    }

    found.sort_by_key(|(age, _)| std::cmp::Reverse(*age));
    let held: BTreeSet<TopicPartition> = found.iter().map(|(_, open)| open.partition.clone()).collect();
    let mut partitions: Vec<TopicPartition> = held.into_iter().collect();
    sort_for_reports(&mut partitions);

    let mut detail = match partitions.len() {
        1 => "Consumers with read_committed cannot read on in 1 partition.".to_owned(),
        count => format!("Consumers with read_committed cannot read on in {count} partitions."),
    };
    for (_, transaction) in found.iter().take(TRANSACTIONS_NAMED_MAX) {
        detail += &format!(" {}", transaction_detail(transaction));
    }
    Some(Fault::of_cluster(code, detail, remedy).affecting(partitions))
}

/// One fault for each kind, with all its partitions.
fn partition_faults(state: &ClusterState) -> Vec<Fault> {
    let mut found: BTreeMap<FaultCode, (BTreeSet<BrokerId>, Vec<TopicPartition>)> = BTreeMap::new();
    for (name, partition) in &state.partitions {
        if let Some((code, missing)) = diagnose(state, partition) {
            // The fault of a fenced broker includes the replicas that are missing because of it.
            if code == FaultCode::UnderReplicatedPartitions && missing.iter().all(|id| is_fenced(state, *id)) {
                continue;
            }
            let (nodes, partitions) = found.entry(code).or_default();
            nodes.extend(missing);
            partitions.push(name.clone());
        }
    }

    let faults = found.into_iter().map(|(code, (nodes, mut partitions))| {
        sort_for_reports(&mut partitions);
        let nodes: Vec<BrokerId> = nodes.into_iter().collect();
        let subject = match partitions.len() {
            1 => "1 partition is".to_owned(),
            count => format!("{count} partitions are"),
        };
        let condition = match code {
            FaultCode::OfflinePartitions => "offline, so reads and writes fail. Acknowledged records may be only on",
            FaultCode::UnderMinIsrPartitions => {
                "below min.insync.replicas, so writes with acks=all fail and reads can lack the latest records. \
                 Replicas are out of sync on"
            }
            _ if partitions.iter().any(|name| is_led_on_full_disk(state, name)) => {
                "under-replicated. Replicas are out of sync on"
            }
            _ => "under-replicated. Reads and writes still work. Replicas are out of sync on",
        };
        let detail = format!("{subject} {condition} {}.", brokers(&nodes));
        let remedy = partition_remedy(state, code, &nodes, &partitions);

        Fault::of_cluster(code, detail, remedy)
            .caused_by(&nodes)
            .affecting(partitions)
    });
    faults.collect()
}

fn diagnose(state: &ClusterState, partition: &PartitionState) -> Option<(FaultCode, Vec<BrokerId>)> {
    stranded(state, partition).or_else(|| worst_fault(partition))
}

/// Without a controller, a partition stays with its dead leader. After a crash of all nodes it does so until that
/// broker is fenced, and its other replicas cannot catch up meanwhile.
fn stranded(state: &ClusterState, partition: &PartitionState) -> Option<(FaultCode, Vec<BrokerId>)> {
    let leader = partition
        .leader
        .filter(|id| !state.is_running(*id) && (state.quorum.is_none() || worst_fault(partition).is_some()))?;
    Some((FaultCode::OfflinePartitions, vec![leader]))
}

fn partition_remedy(
    state: &ClusterState,
    code: FaultCode,
    nodes: &[BrokerId],
    partitions: &[TopicPartition],
) -> String {
    let (running, down): (Vec<BrokerId>, Vec<BrokerId>) = nodes.iter().partition(|id| state.is_running(**id));
    let mut steps = Vec::new();
    if !down.is_empty() {
        steps.push(format!("Start {}.", brokers(&down)));
    }
    if code == FaultCode::OfflinePartitions {
        if !running.is_empty() {
            steps.push(format!("Restore the log directories of {}.", brokers(&running)));
        }
        if state.quorum.is_some() {
            let is_alone = |name| state.partitions[name].replicas.len() == 1;
            if partitions.iter().all(|name| state.partitions[name].leader.is_some()) {
                steps.push("Or wait until it is fenced: another replica may then take over.".to_owned());
            } else if !partitions.iter().all(is_alone) {
                steps.push(ELECT_REMEDY.to_owned());
            }
            if partitions.iter().any(is_alone) {
                steps.push(ONLY_REPLICA_REMEDY.to_owned());
            }
        }
    } else if !running.is_empty() {
        steps.push(format!(
            "Wait for {0} to catch up. If the lag does not fall, read the server log of {0}, and check disks and network.",
            brokers(&running)
        ));
        if partitions.iter().any(|name| state.partitions[name].throttled) {
            steps.push(
                "A throttle is set: `millstream cluster moves --wait` removes it after the last move.".to_owned(),
            );
        }
    }
    steps.join(" ")
}

/// A partition's worst fault, and the replicas that it lacks. Replicas that a move adds are expected to be behind.
fn worst_fault(partition: &PartitionState) -> Option<(FaultCode, Vec<BrokerId>)> {
    let original = partition.original();
    if partition.leader.is_none() {
        let awaited = if partition.awaited.is_empty() {
            original
        } else {
            partition.awaited.clone()
        };
        return Some((FaultCode::OfflinePartitions, awaited));
    }
    let code = match partition.in_sync.len() {
        count if count >= original.len() => return None,
        count if partition.min_in_sync.is_some_and(|minimum| count < minimum) => FaultCode::UnderMinIsrPartitions,
        _ => FaultCode::UnderReplicatedPartitions,
    };
    Some((code, except(&original, &partition.in_sync)))
}

/// The fault that an open transaction is, if any, and the age by which it ranks.
fn judge_transaction(status: &TransactionStatus) -> Option<(FaultCode, Duration)> {
    let age = match status {
        TransactionStatus::Hanging => return Some((FaultCode::HangingTransaction, Duration::MAX)),
        TransactionStatus::Coordinated { age, timeout, .. } if *age > *timeout + TRANSACTION_ABORT_WAIT_MAX => {
            return Some((FaultCode::HangingTransaction, *age));
        }
        TransactionStatus::Coordinated { age, .. } => *age,
        TransactionStatus::Unknown { last_record_age } => (*last_record_age)?,
    };
    (age > TRANSACTION_AGE_USUAL_MAX).then_some((FaultCode::LongTransaction, age))
}

fn transaction_detail(transaction: &OpenTransaction) -> String {
    let OpenTransaction {
        partition,
        first_offset,
        producer,
        status,
    } = transaction;
    let rest = match status {
        TransactionStatus::Coordinated {
            transactional_id,
            age,
            timeout,
        } => {
            let name = transactional_id
                .as_ref()
                .map(|id| format!(" ({id})"))
                .unwrap_or_default();
            format!(
                "{name}, open for {} s with a timeout of {} s",
                age.as_secs(),
                timeout.as_secs()
            )
        }
        TransactionStatus::Hanging => ", which no coordinator knows".to_owned(),
        TransactionStatus::Unknown { last_record_age } => format!(
            ", whose coordinator does not answer and whose last record is dated {} s ago",
            last_record_age.unwrap_or_default().as_secs()
        ),
    };
    format!(
        "{partition} is held back at offset {first_offset} by a transaction of producer {}{rest}.",
        producer.id
    )
}

fn broker_faults(broker: &BrokerState) -> Vec<Fault> {
    let id = broker.node.id;
    let Some(directories) = &broker.directories else {
        let detail = format!("Broker {id} does not answer at {}.", broker.node.address());
        let remedy = "Check its process, its advertised.listeners and the network.";
        return vec![Fault::of_cluster(FaultCode::UnreachableBroker, detail, remedy).caused_by(&[id])];
    };
    let faults = directories.iter().filter_map(|directory| {
        let (code, condition, remedy) = if directory.offline {
            (
                FaultCode::OfflineDirectory,
                "is offline",
                "Repair or replace the disk, then restart the broker.",
            )
        } else if directory.usable_bytes? < FULL_BELOW_BYTES.min(directory.total_bytes? / 100) {
            (
                FaultCode::FullDisk,
                "has less than 1% free space",
                "Lower retention, move partitions away or enlarge the disk.",
            )
        } else {
            return None;
        };
        let detail = format!("Log directory {} of broker {id} {condition}.", directory.path);
        Some(Fault::of_cluster(code, detail, remedy).caused_by(&[id]))
    });
    faults.collect()
}

fn voter_fault(quorum: &Quorum, voter: &QuorumMember) -> Option<Fault> {
    let id = voter.id;
    if quorum.is_replaced(voter) {
        let detail = format!("Controller {id} has a new disk and no vote. The vote belongs to its old directory.");
        let remedy = format!("Run `millstream cluster voters remove {id}`, then `millstream cluster voters add {id}`.");
        return Some(Fault::of_cluster(FaultCode::ReplacedVoter, detail, remedy).caused_by(&[id]));
    }
    let detail = match voter.since_caught_up {
        _ if !voter.is_lagging() => return None,
        Some(since) => format!(
            "Voter {id} has been behind the active controller for {} s.",
            since.as_secs()
        ),
        None => format!("Voter {id} has not caught up since the active controller was elected."),
    };
    let remedy = format!(
        "Start it, or check its disk and network. If it is gone for good, run `millstream cluster voters remove {id}`."
    );
    Some(Fault::of_cluster(FaultCode::LaggingVoter, detail, remedy).caused_by(&[id]))
}

/// An empty controller founds a cluster if its own keys name no other controller.
fn standalone_fault(quorum: &Quorum, voter: &QuorumMember, settings: &NodeSettings) -> Option<Fault> {
    let (id, endpoint) = (voter.id, voter.endpoint.as_ref()?);
    let is_own = |address: &String| {
        *address == endpoint.address()
            || LOCAL_HOSTS
                .iter()
                .any(|host| *address == format!("{host}:{}", endpoint.port))
            || settings
                .listeners
                .iter()
                .any(|listener| listener.ends_with(&format!("://{address}")))
    };
    let names_only_itself = settings.bootstrap_servers.iter().all(is_own)
        && settings.voters.iter().all(|entry| entry.starts_with(&format!("{id}@")));
    (names_only_itself && quorum.voters.len() > 1).then(|| {
        let detail = format!("The configuration of controller {id} names no other controller. With an empty disk it would found a second cluster.");
        let action = if settings.voters.is_empty() { "Add" } else { "Remove controller.quorum.voters and add" };
        let remedy = format!("{action} this line, which takes effect at its next start: {}", quorum.bootstrap_line());
        Fault::of_cluster(FaultCode::StandaloneConfiguration, detail, remedy).caused_by(&[id])
    })
}

/// Reports show only the first few partitions, and internal topics have many.
fn sort_for_reports(partitions: &mut [TopicPartition]) {
    partitions.sort_by_key(|name| name.topic.as_str().starts_with("__"));
}

fn lack(partition_count: usize) -> String {
    match partition_count {
        1 => "1 partition lacks".to_owned(),
        count => format!("{count} partitions lack"),
    }
}

#[cfg(test)]
mod tests {
    use client::admin::fixture::{cluster, ids};
    use client::admin::{ActiveProducer, LogDirectory};
    use model::{Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicName};

    use super::*;

    fn found(state: &ClusterState) -> Vec<String> {
        faults(state)
            .iter()
            .map(|fault| format!("{} {:?}", fault.code.name(), fault.nodes))
            .collect()
    }

    #[test]
    fn a_partition_has_only_its_worst_fault_and_a_move_is_none() {
        for (in_sync, adding, expected) in [
            (&[1, 2, 3][..], &[][..], ""),
            (&[1], &[2, 3], ""),
            (&[1, 2], &[], "under_replicated_partitions [3]"),
            (&[1], &[], "under_min_isr_partitions [2, 3]"),
            (&[], &[], "offline_partitions [2]"),
        ] {
            let mut state = cluster("aaa", &[&[1, 2, 3]]);
            let partition = state.partitions.values_mut().next().unwrap();
            (partition.in_sync, partition.adding, partition.awaited) = (ids(in_sync), ids(adding), ids(&[2]));
            (partition.leader, partition.min_in_sync) = (partition.in_sync.first().copied(), Some(2));
            assert_eq!(found(&state).concat(), expected);
        }
    }

    #[test]
    fn the_remedy_for_a_running_replica_that_lags_names_its_server_log() {
        let mut state = cluster("aaa", &[&[1, 2, 3]]);
        state.partitions.values_mut().next().unwrap().in_sync = ids(&[1, 2]);
        assert!(faults(&state)[0].remedy.contains("read the server log of broker 3"));
    }

    #[test]
    fn a_dead_node_is_one_fault_with_its_consequences() {
        for (racks, drain) in [
            ("aaa", "drain 3 --reduce-replication --wait"),
            ("aaaa", "drain 3 --wait"),
        ] {
            let mut state = cluster(racks, &[&[1, 2, 3]]);
            state.brokers.get_mut(&BrokerId::new(3)).unwrap().fenced = true;
            state.quorum.as_mut().unwrap().voters[2].since_caught_up = None;
            state.partitions.values_mut().next().unwrap().in_sync = ids(&[1, 2]);
            assert_eq!(found(&state), ["fenced_broker [3]"]);
            let Fault { detail, remedy, .. } = faults(&state).remove(0);
            assert!(detail.contains("writes still work. The quorum works with"), "{detail}");
            assert!(remedy.contains(drain) && remedy.contains("voters remove 3"), "{remedy}");

            state.partitions.values_mut().next().unwrap().min_in_sync = Some(3);
            assert_eq!(found(&state), ["under_min_isr_partitions [3]", "fenced_broker [3]"]);
            assert!(faults(&state)[1].detail.contains("Writes fail on 1 of them"));
        }
    }

    #[test]
    fn a_full_disk_is_critical_and_no_other_fault_says_that_its_writes_work() {
        for is_fenced in [false, true] {
            let mut state = cluster("aaa", &[&[1, 2, 3]]);
            state.partitions.values_mut().next().unwrap().in_sync = ids(&[1, 2]);
            state.brokers.get_mut(&BrokerId::new(3)).unwrap().fenced = is_fenced;
            state.brokers.get_mut(&BrokerId::new(1)).unwrap().directories = Some(vec![LogDirectory {
                total_bytes: Some(1000),
                usable_bytes: Some(0),
                ..Default::default()
            }]);
            assert_eq!(faults(&state)[0].impact, model::Impact::Degraded);

            state.reported_faults.push(
                Fault::of_cluster(FaultCode::FullDisk, String::new(), "")
                    .caused_by(&ids(&[1]))
                    .affecting(state.partitions.keys().cloned().collect()),
            );
            let [full, other] = <[_; 2]>::try_from(faults(&state)).unwrap();
            assert_eq!(full.impact, model::Impact::Stalled);
            assert!(!other.detail.contains("writes still work"), "{}", other.detail);
        }
    }

    fn held_back(statuses: Vec<TransactionStatus>) -> ClusterState {
        let mut state = cluster("aaa", &[]);
        let producer = ActiveProducer {
            id: ProducerId::new(7),
            epoch: ProducerEpoch::ZERO,
            last_sequence: None,
            last_timestamp: None,
            coordinator_epoch: None,
            open_since: Some(Offset::new(5)),
        };
        for (index, status) in (0..).zip(statuses) {
            state.open_transactions.push(OpenTransaction {
                partition: TopicName::new("t").unwrap().partition(PartitionIndex::new(index)),
                first_offset: Offset::new(5),
                producer,
                status,
            });
        }
        state
    }

    fn coordinated(age_seconds: u64, timeout_seconds: u64) -> TransactionStatus {
        TransactionStatus::Coordinated {
            transactional_id: Some("billing".to_owned()),
            age: Duration::from_secs(age_seconds),
            timeout: Duration::from_secs(timeout_seconds),
        }
    }

    #[test]
    fn an_open_transaction_is_a_fault_by_its_age_its_timeout_and_its_coordinator() {
        let unknown = |seconds| TransactionStatus::Unknown {
            last_record_age: Some(Duration::from_secs(seconds)),
        };
        for (status, expected) in [
            (coordinated(5, 60), None),
            (coordinated(20, 10), None),
            (coordinated(61, 900), Some(("long_transaction", false))),
            (coordinated(100, 60), Some(("long_transaction", false))),
            (coordinated(121, 60), Some(("hanging_transaction", true))),
            (TransactionStatus::Hanging, Some(("hanging_transaction", true))),
            (unknown(5), None),
            (unknown(100_000), Some(("long_transaction", false))),
        ] {
            let faults = faults(&held_back(vec![status.clone()]));
            let code = faults.first().map(|fault| (fault.code.name(), fault.code.is_outage()));
            assert_eq!(code, expected, "{status:?}");
        }
    }

    #[test]
    fn a_transaction_fault_names_the_oldest_partition_first_with_its_producer_and_age() {
        let faults = faults(&held_back(vec![
            coordinated(70, 900),
            coordinated(1, 900),
            coordinated(90, 900),
        ]));
        assert_eq!((faults.len(), faults[0].partitions.len()), (1, 2));
        let start = "Consumers with read_committed cannot read on in 2 partitions. t-2 is held back at offset 5 by a \
                     transaction of producer 7 (billing), open for 90 s with a timeout of 900 s. t-0 is";
        assert!(faults[0].detail.starts_with(start), "{}", faults[0].detail);
    }

    #[test]
    fn running_brokers_must_not_share_an_address() {
        let mut state = cluster("aaa", &[]);
        for broker in state.brokers.values_mut() {
            broker.node.host = "localhost".to_owned();
        }
        assert_eq!(found(&state), ["duplicate_address [1, 2, 3]"]);
        state
            .brokers
            .values_mut()
            .skip(1)
            .for_each(|broker| broker.fenced = true);
        assert_eq!(found(&state), ["fenced_broker [2]", "fenced_broker [3]"]);
    }

    #[test]
    fn faults_of_nodes_come_worst_first() {
        let mut state = cluster("aaa", &[]);
        let disk = |offline, free| LogDirectory {
            offline,
            total_bytes: Some(1000),
            usable_bytes: Some(free),
            ..Default::default()
        };
        let mut brokers = state.brokers.values_mut();
        brokers.next().unwrap().directories = None;
        brokers.next().unwrap().fenced = true;
        brokers.next().unwrap().directories = Some(vec![disk(false, 9), disk(false, 10), disk(true, 10)]);
        state.quorum = None;
        assert_eq!(
            found(&state),
            [
                "no_quorum []",
                "offline_directory [3]",
                "full_disk [3]",
                "fenced_broker [2]",
                "unreachable_broker [1]"
            ]
        );
    }

    #[test]
    fn a_cluster_that_does_not_describe_a_quorum_may_still_have_a_controller() {
        use client::admin::QuorumAccess::{Denied, Unsupported};

        for (quorum_access, controller, is_apache_kafka, lacks_controller) in [
            (Unsupported, Some(1), false, false),
            (Unsupported, None, true, true),
            (Denied, Some(1), true, false),
            (Denied, Some(1), false, true),
        ] {
            let state = ClusterState {
                quorum: None,
                quorum_access,
                named_controller: controller.map(BrokerId::new),
                is_apache_kafka,
                ..cluster("aaa", &[&[1, 2]])
            };
            let has_fault = faults(&state).iter().any(|fault| fault.code == FaultCode::NoQuorum);
            assert_eq!(has_fault, lacks_controller, "{quorum_access:?}");
        }
    }

    #[test]
    fn without_a_quorum_dead_voters_and_the_partitions_they_lead_are_named() {
        let mut state = cluster("aaa", &[&[1, 2], &[2, 1]]);
        state.brokers.get_mut(&BrokerId::new(2)).unwrap().directories = None;
        assert_eq!(found(&state), ["unreachable_broker [2]"]);
        state.quorum = None;
        state.settings.entry(BrokerId::new(1)).or_default().voters = vec!["1@h1:9093".into(), "2@h2:9093".into()];
        assert_eq!(
            found(&state),
            ["no_quorum [2]", "offline_partitions [2]", "unreachable_broker [2]"]
        );
    }

    #[test]
    fn a_voter_is_replaced_only_if_its_other_directory_fetched_later() {
        for (seconds, expected) in [(1, "replaced_voter [2]"), (100, "lagging_voter [2]")] {
            let mut state = cluster("aaa", &[]);
            let quorum = state.quorum.as_mut().unwrap();
            quorum.voters[1].since_fetch = Some(Duration::from_secs(10));
            quorum.voters[1].since_caught_up = Some(Duration::from_secs(10));
            let since_fetch = Some(Duration::from_secs(seconds));
            quorum.observers.push(QuorumMember {
                directory: model::DirectoryId::ONE,
                since_fetch,
                ..quorum.voters[1].clone()
            });
            assert_eq!(found(&state), [expected]);
        }
    }

    #[test]
    fn replicas_do_not_catch_up_with_a_leader_that_does_not_answer() {
        let mut state = cluster("aaa", &[&[1, 2, 3]]);
        state.brokers.get_mut(&BrokerId::new(1)).unwrap().directories = None;
        state.partitions.values_mut().next().unwrap().in_sync = ids(&[1]);
        assert_eq!(found(&state), ["offline_partitions [1]", "unreachable_broker [1]"]);
    }

    #[test]
    fn controllers_without_a_vote_are_a_fault_if_they_would_make_the_quorum_survive_a_failure() {
        for (nodes, voters, expected) in [
            ("aaa", 1, "replaced_voter [2]replaced_voter [3]"),
            ("aaa", 2, "replaced_voter [3]"),
            ("aa", 1, ""),
            ("aaaa", 3, ""),
        ] {
            let mut state = cluster(nodes, &[]);
            state.quorum.as_mut().unwrap().voters.truncate(voters);
            let settings = NodeSettings {
                is_controller: true,
                bootstrap_servers: vec!["elsewhere:9093".into()],
                ..Default::default()
            };
            state.settings = state.brokers.keys().map(|id| (*id, settings.clone())).collect();
            assert_eq!(found(&state).concat(), expected);
        }
    }

    #[test]
    fn a_controller_of_a_larger_quorum_must_name_another() {
        for (nodes, voters, servers, is_fault) in [
            ("a", "", "h1:9093", false),
            ("aa", "", "h1:9093", true),
            ("aa", "", "127.0.0.1:9093", true),
            ("aa", "1@h1:9093", "", true),
            ("aa", "", "h1:9093 h2:9093", false),
            ("aa", "1@h1:9093 2@h2:9093", "", false),
        ] {
            let mut state = cluster(nodes, &[]);
            let list = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            let settings = NodeSettings {
                voters: list(voters),
                bootstrap_servers: list(servers),
                ..Default::default()
            };
            state.settings.insert(BrokerId::new(1), settings);
            let line = "controller.quorum.bootstrap.servers=h1:9093,h2:9093";
            let has_line = faults(&state).first().map(|fault| fault.remedy.ends_with(line));
            assert_eq!(has_line, is_fault.then_some(true), "{voters} {servers}");
        }
    }
}
