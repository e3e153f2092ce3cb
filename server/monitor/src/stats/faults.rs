//! The rules of the overview. Each fault says what is wrong, why, and what to do.

use std::collections::BTreeMap;

use client::admin::ClusterState;
use deployment::running::ProcessorStatus;
use model::{BrokerId, FaultCode, Impact, Timestamp, TopicName};
use serde::Serialize;
use utoipa::ToSchema;

use super::brokers::{Brokers, Disk};
use super::events::{EventCode, Events, Subject, SubjectKind, counted};
use super::groups::{BEHIND_MS_MIN, Group, Groups, LagTrend};
use super::meter::{DAY_MS, HOUR_MS, MINUTE_MS};

const PARTITIONS_NAMED_MAX: usize = 100;
/// Long enough to cover a weekend.
const DISK_NOTICE_MS: i64 = 3 * DAY_MS;
/// For this long after its start, a broker is expected to have replicas that are out of sync.
const CATCH_UP_MS_MAX: i64 = 30 * MINUTE_MS;
/// The lag of a group that has been unused for this long is no fault.
const ABANDONED_AFTER_MS: i64 = DAY_MS;

/// Something that needs an operator's attention.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Fault {
    /// A code of `/api/v1/cluster/health` or of the `faults` of a processor or a sink, or `disk_filling`, `group_beyond_end`,
    /// `group_missed_records`, `groups_behind`, `processor_failed`, `processor_rejecting`, `processor_retrying`,
    /// `queue_missed_records` or `queues_behind`.
    pub code: &'static str,
    #[schema(inline)]
    pub severity: Severity,
    /// What is wrong.
    pub title: String,
    /// The cause, as far as it is known.
    pub detail: String,
    /// What to do.
    pub remedy: String,
    pub subject: Subject,
    /// The first 100 affected partitions, such as `orders-0`.
    partitions: Vec<String>,
}

/// `critical`: something fails now. `recovering`: the fault is expected to end by itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Critical,
    Warning,
    Recovering,
}

impl From<Impact> for Severity {
    fn from(impact: Impact) -> Self {
        match impact {
            Impact::Stalled => Severity::Critical,
            Impact::Degraded => Severity::Warning,
            Impact::Delayed => Severity::Recovering,
        }
    }
}

/// The faults of the last sample, except that of groups. Their lag in time is completed after the sample.
#[derive(Clone, Default)]
pub struct Faults(Vec<Fault>);

impl Faults {
    /// All faults, worst first.
    pub fn with_groups(&self, groups: &Groups, now: i64) -> Vec<Fault> {
        let of_groups = [
            of_skipping_groups(groups),
            of_overtaken_groups(groups, now),
            of_overtaken_queues(groups, now),
            of_groups(groups, now),
            of_queues(groups, now),
        ];
        let mut faults: Vec<Fault> = self.0.iter().cloned().chain(of_groups.into_iter().flatten()).collect();
        faults.sort_by_key(|fault| fault.severity);
        faults
    }

    pub(super) fn observe(
        &mut self,
        state: &ClusterState,
        brokers: &Brokers,
        processors: &[ProcessorStatus],
        events: &mut Events,
        now: i64,
    ) {
        let mut faults: Vec<Fault> = crate::health::faults(state)
            .into_iter()
            // Those are added below, each with its own code.
            .filter(|fault| fault.code != FaultCode::ProcessorFault)
            .map(|fault| of_cluster(fault, state, brokers, now))
            .collect();
        faults.extend(processors.iter().flat_map(|it| of_processor(it, now)));
        for (id, broker) in &brokers.by_id {
            faults.extend(
                broker
                    .disks
                    .values()
                    .filter_map(|disk| of_disk(BrokerId::new(*id), disk, state, now)),
            );
        }
        for fault in faults.iter().filter(|it| it.severity != Severity::Recovering) {
            if !self
                .0
                .iter()
                .any(|it| (it.code, it.severity, &it.subject) == (fault.code, fault.severity, &fault.subject))
            {
                events.add(now, EventCode::Fault, fault.subject.clone(), fault.title.clone());
            }
        }
        self.0 = faults;
    }
}

/// The groups that are in use and behind.
pub fn lagging_groups(groups: &Groups, now: i64) -> impl Iterator<Item = (&String, &Group)> {
    let is_used = move |group: &Group| group.active_at.is_some_and(|time| now - time < ABANDONED_AFTER_MS);
    groups
        .by_name
        .iter()
        .filter(move |(_, group)| group.current.is_behind() && is_used(group))
}

fn of_cluster(fault: model::Fault, state: &ClusterState, brokers: &Brokers, now: i64) -> Fault {
    let has_just_started = |id: &BrokerId| {
        let started_at = brokers.by_id.get(&id.get()).and_then(|it| it.started_at);
        state.is_running(*id) && started_at.is_some_and(|time| now - time < CATCH_UP_MS_MAX)
    };
    let severity = match fault.code {
        FaultCode::UnderReplicatedPartitions if fault.nodes.iter().all(has_just_started) => Severity::Recovering,
        _ => fault.impact.into(),
    };
    let subject = fault
        .nodes
        .first()
        .map_or(SubjectKind::Cluster.named(""), |id| SubjectKind::Broker.named(id));
    let (id, count) = (&subject.name, fault.partitions.len());
    let title = match fault.code {
        FaultCode::WorkerDisconnected => "This worker runs no tasks".to_owned(),
        FaultCode::NoQuorum => "The cluster has no active controller".to_owned(),
        FaultCode::OfflinePartitions => counted(count, "offline partition"),
        FaultCode::UnderMinIsrPartitions => format!("Too few in-sync replicas in {}", counted(count, "partition")),
        FaultCode::UnderReplicatedPartitions => counted(count, "under-replicated partition"),
        FaultCode::HangingTransaction => format!("A hanging transaction blocks {}", counted(count, "partition")),
        FaultCode::LongTransaction => format!("An open transaction holds back {}", counted(count, "partition")),
        FaultCode::CorruptRecords => format!("Broker {id} has corrupt records in {}", counted(count, "partition")),
        FaultCode::TruncatedRecords => format!("Broker {id} has set committed records aside"),
        FaultCode::DuplicateAddress => "Several brokers advertise the same address".to_owned(),
        FaultCode::UncleanablePartitions => format!("Broker {id} cannot compact {}", counted(count, "partition")),
        FaultCode::StrayPartitions => format!("Broker {id} keeps the files of {}", counted(count, "unknown partition")),
        FaultCode::IgnoredRemoteStorage => {
            format!("Broker {id} ignores remote storage in {}", counted(count, "partition"))
        }
        FaultCode::UnenforcedAcls if fault.nodes.is_empty() => {
            "Some Kafka users can get around the workers' checks".to_owned()
        }
        FaultCode::UnenforcedAcls => format!("Broker {id} ignores the cluster's ACLs"),
        FaultCode::OutdatedAcls => format!("Broker {id} serves only super users"),
        FaultCode::UnauthorizedNodes => format!("Broker {id} refuses the other nodes"),
        FaultCode::BalanceBlocked => "Replicas cannot move".to_owned(),
        FaultCode::RestoringTopic => "A topic is being restored".to_owned(),
        FaultCode::ArchiveDamaged => "Some backup points are damaged".to_owned(),
        FaultCode::BackupOverdue => "A backup point is overdue".to_owned(),
        FaultCode::ArchiveBehind => format!("Broker {id} is behind with its uploads to the archive"),
        FaultCode::StalledQueue => "A queue is stalled".to_owned(),
        FaultCode::LostSchemas => "The schema registry has lost schemas".to_owned(),
        FaultCode::Certificate => format!("Broker {id} needs a new certificate"),
        FaultCode::UnenforcedValidator => format!("Validators can be bypassed in {}", counted(count, "partition")),
        FaultCode::InvalidConnections => format!("Node {id} cannot read its connections"),
        FaultCode::SourceFailed => format!("A source fails on node {id}"),
        FaultCode::ProcessorFault => "A processor has a fault".to_owned(),
        FaultCode::OfflineDirectory => format!("Broker {id} cannot write to a log directory"),
        FaultCode::FullDisk => format!("A disk of broker {id} is full"),
        FaultCode::FencedBroker => format!("Broker {id} is down"),
        FaultCode::UnreachableBroker => format!("Broker {id} is unreachable"),
        FaultCode::ReplacedVoter => format!("Controller {id} has lost its vote"),
        FaultCode::LaggingVoter => format!("Controller {id} is behind"),
        FaultCode::StandaloneConfiguration => format!("Controller {id} is configured to run alone"),
        _ => fault.detail.clone(),
    };
    let partitions = fault
        .partitions
        .iter()
        .take(PARTITIONS_NAMED_MAX)
        .map(ToString::to_string)
        .collect();
    Fault {
        code: fault.code.name(),
        severity,
        title,
        detail: fault.detail,
        remedy: fault.remedy,
        subject,
        partitions,
    }
}

fn of_disk(id: BrokerId, disk: &Disk, state: &ClusterState, now: i64) -> Option<Fault> {
    let left_ms = Some(disk.full_at(now)? - now).filter(|left_ms| *left_ms < DISK_NOTICE_MS)?;
    let mut sizes: BTreeMap<&TopicName, f64> = BTreeMap::new();
    for (name, log) in state
        .partitions
        .iter()
        .filter_map(|(name, it)| Some((name, it.logs.get(&id)?)))
    {
        *sizes.entry(&name.topic).or_default() += log.size_bytes as f64;
    }
    let growth = size(disk.growth_bytes_per_hour(now)? as f64);
    let mut detail = format!("The file system of {} fills by {growth} an hour.", disk.current.path);
    if let Some((topic, bytes)) = sizes.into_iter().max_by(|one, other| one.1.total_cmp(&other.1)) {
        detail += &format!(" The broker's largest topic is {topic} with {}.", size(bytes));
    }
    Some(Fault {
        code: FaultCode::DiskFilling.name(),
        severity: Severity::Warning,
        title: format!("A disk of broker {id} will be full in about {}", duration(left_ms)),
        detail,
        remedy: "Lower retention, move partitions away or enlarge the disk.".to_owned(),
        subject: SubjectKind::Broker.named(id),
        partitions: Vec::new(),
    })
}

fn of_processor(status: &ProcessorStatus, now: i64) -> impl Iterator<Item = Fault> {
    let name = &status.deployed.name;
    let (noun, kind) = if status.deployed.deployment.is_sink() {
        ("Sink", SubjectKind::Sink)
    } else {
        ("Processor", SubjectKind::Processor)
    };

    let faults = status.faults(Timestamp::from_millis(now)).into_iter();
    faults.map(move |fault| Fault {
        code: fault.code.name(),
        severity: fault.impact.into(),
        title: format!("{noun} {name} {}", fault.condition),
        detail: fault.detail,
        remedy: fault.remedy,
        subject: kind.named(name),
        partitions: Vec::new(),
    })
}

/// One fault for all groups whose offset is beyond the end of a partition. It explains the first.
fn of_skipping_groups(groups: &Groups) -> Option<Fault> {
    let mut skipping = groups.by_name.iter().filter_map(|(name, group)| {
        let beyond = group.current.positions.iter().filter(|it| it.is_beyond_end);
        let partitions = Vec::from_iter(beyond.take(PARTITIONS_NAMED_MAX).map(|it| it.partition.to_string()));
        (!partitions.is_empty()).then_some((name, partitions))
    });
    let (name, partitions) = skipping.next()?;
    let others = Vec::from_iter(skipping.map(|(name, _)| name.as_str()));
    let also = also_holds_for(&others);
    Some(Fault {
        code: FaultCode::GroupBeyondEnd.name(),
        severity: Severity::Warning,
        title: match others.len() {
            0 => format!("Group {name} may skip new records"),
            others => format!(
                "Group {name} and {} may skip new records",
                counted(others, "other group")
            ),
        },
        detail: format!(
            "Its committed offset was beyond the end of {}, as after an unclean election, and has not changed since.{also}",
            partitions[0]
        ),
        remedy: "Move it back with `millstream group seek`, for example to the time of the election.".to_owned(),
        subject: SubjectKind::Group.named(name),
        partitions,
    })
}

/// One fault for all groups whose records were deleted before they committed them. It explains the first.
fn of_overtaken_groups(groups: &Groups, now: i64) -> Option<Fault> {
    let mut overtaken = groups
        .by_name
        .iter()
        .filter_map(|(name, group)| Some((name, group.missed_records_in(now)?)));
    let (name, partition) = overtaken.next()?;
    let also = also_holds_for(&Vec::from_iter(overtaken.map(|(name, _)| name.as_str())));
    Some(Fault {
        code: FaultCode::GroupMissedRecords.name(),
        severity: Severity::Warning,
        title: format!("Group {name} has missed records"),
        detail: format!(
            "Records of {partition} were deleted before the group committed them. With transactions, they may have been only \
             markers or aborted records.{also}"
        ),
        remedy:
            "Raise the topic's retention, or keep the group's lag lower. This fault ends 24 hours after the last loss."
                .to_owned(),
        subject: SubjectKind::Group.named(name),
        partitions: vec![partition.clone()],
    })
}

/// One fault for all queues whose records were deleted before a worker finished them. It explains the first.
fn of_overtaken_queues(groups: &Groups, now: i64) -> Option<Fault> {
    let mut overtaken = groups.queues_with_missed_records(now);
    let (name, partition) = overtaken.next()?;
    let also = also_holds_for(&Vec::from_iter(overtaken.map(|(name, _)| name.as_str())));
    Some(Fault {
        code: FaultCode::QueueMissedRecords.name(),
        severity: Severity::Warning,
        title: format!("Queue {name} has missed records"),
        detail: format!(
            "Records of {partition} were deleted before a worker finished them. With transactions, they may have been only markers.{also}"
        ),
        remedy: "Raise the topic's retention, or add workers. This fault ends after 24 hours.".to_owned(),
        subject: SubjectKind::Group.named(name),
        partitions: vec![partition.clone()],
    })
}

/// A sentence that names the other groups with the same fault, if there are any.
fn also_holds_for(groups: &[&str]) -> String {
    match &groups[..groups.len().min(PARTITIONS_NAMED_MAX)] {
        [] => String::new(),
        named => format!(" The same holds for {}.", named.join(", ")),
    }
}

/// One fault for all groups. It explains the worst.
fn of_groups(groups: &Groups, now: i64) -> Option<Fault> {
    let (name, group) =
        lagging_groups(groups, now).max_by_key(|(_, it)| (it.current.catch_up_ms().is_none(), it.current.lag_ms))?;
    let current = &group.current;
    let (members, behind) = (current.members(), duration(current.lag_ms?));
    let speed_up = if members < current.positions.len() + current.uncommitted.len() {
        "Add consumers, or make them faster."
    } else {
        "Make its consumers faster, or add partitions and consumers."
    };
    let (detail, remedy) = match (current.trend(), group.shrinkage) {
        (LagTrend::CatchingUp, _) => (
            format!("It will catch up in about {}.", duration(current.catch_up_ms()?)),
            "No action is needed.",
        ),
        (LagTrend::Stalled, _) if members == 0 => (
            "It has no members.".to_owned(),
            "Start its consumers. If the group is no longer used, delete it.",
        ),
        (LagTrend::Stalled, _) => (
            "Its members commit no progress.".to_owned(),
            "Check the logs of its consumers for a record that they cannot process, and the group for an open transaction that holds it back.",
        ),
        (_, Some(shrinkage)) => (
            format!(
                "It has {members} of its former {}.",
                counted(shrinkage.members_before, "member")
            ),
            "Start the missing consumers.",
        ),
        _ if !current.uncommitted.is_empty() => (
            format!(
                "It has committed no offset in {}, so it may be further behind.",
                counted(current.uncommitted.len(), "partition")
            ),
            speed_up,
        ),
        (LagTrend::FallingBehind, _) => ("It reads more slowly than its topics are written.".to_owned(), speed_up),
        _ => ("It has a backlog that has not begun to shrink.".to_owned(), speed_up),
    };
    Some(Fault {
        code: FaultCode::GroupsBehind.name(),
        severity: current
            .catch_up_ms()
            .map_or(Severity::Warning, |_| Severity::Recovering),
        title: match lagging_groups(groups, now).count() {
            1 => format!("Group {name} is {behind} behind"),
            count => format!("{count} groups are behind, {name} by {behind}"),
        },
        detail,
        remedy: remedy.to_owned(),
        subject: SubjectKind::Group.named(name),
        partitions: Vec::new(),
    })
}

/// One fault for all queues whose records wait. It explains the worst.
fn of_queues(groups: &Groups, now: i64) -> Option<Fault> {
    let behind = groups
        .queues
        .iter()
        .filter(|(_, it)| it.lag_ms >= Some(BEHIND_MS_MIN) && it.active_at > Some(now - ABANDONED_AFTER_MS));
    let (name, queue) = behind
        .clone()
        .max_by_key(|(_, it)| (it.gain.rate() <= Some(0.0), it.lag_ms))?;
    let (severity, detail, remedy) = if queue.active_at <= Some(now - BEHIND_MS_MIN) {
        (
            Severity::Warning,
            "No worker takes its records.",
            "Start its workers. If the queue is no longer used, delete it.",
        )
    } else if queue.gain.rate() > Some(0.0) {
        (
            Severity::Recovering,
            "Its backlog is shrinking.",
            "No action is needed.",
        )
    } else {
        (
            Severity::Warning,
            "Its backlog is not shrinking.",
            "Add workers, or make them faster.",
        )
    };
    let time = duration(queue.lag_ms?);
    Some(Fault {
        code: FaultCode::QueuesBehind.name(),
        severity,
        title: match behind.count() {
            1 => format!("Queue {name} is {time} behind"),
            count => format!("{count} queues are behind, {name} by {time}"),
        },
        detail: detail.to_owned(),
        remedy: remedy.to_owned(),
        subject: SubjectKind::Group.named(name),
        partitions: Vec::new(),
    })
}

fn duration(ms: i64) -> String {
    let unit = [(DAY_MS, "day"), (HOUR_MS, "hour")]
        .into_iter()
        .find(|(unit_ms, _)| ms >= 2 * unit_ms);
    let (unit_ms, unit) = unit.unwrap_or((MINUTE_MS, "minute"));
    counted((ms / unit_ms).max(1), unit)
}

fn size(bytes: f64) -> String {
    let unit = [(1e12, "TB"), (1e9, "GB"), (1e6, "MB")]
        .into_iter()
        .find(|(unit_bytes, _)| bytes >= *unit_bytes);
    let (unit_bytes, unit) = unit.unwrap_or((1e3, "kB"));
    format!("{:.1} {unit}", bytes / unit_bytes)
}
