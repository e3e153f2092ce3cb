//! Chooses a leader by comparing logs, when no in-sync or eligible replica is available (KIP-966's unclean recovery).
//!
//! A replica that crashed while it had all committed records is a *witness*. With `fsync` durability it still has them,
//! unless its disk was restored from a snapshot. So the controller asks for a second opinion, and elects only when:
//!
//! - every running replica has reported its log,
//! - a witness is among them, and
//! - they are a majority of the replicas. If no witness syncs its records and has all its files, they must be all replicas.
//!
//! An unclean election needs only the first condition. The reports are not persisted: each heartbeat repeats them.
//!
//! If no replica is known to be complete, the partition first has no leader. The brokers then report its logs in their heartbeats
//! (`LogReports`), and this module chooses one (docs/decisions/0026). A broker that no follower reaches
//! (`replication::FollowerSilence`) withdraws from the partitions that it leads.

use std::collections::BTreeMap;

use model::{BrokerId, PartitionIndex, TopicId};
use protocol::internal_records::metadata::MetadataRecord;

use crate::image::{Image, PartitionImage};
use crate::log_report::{LogReports, LogSummary};

/// The latest reports of each broker that has a session. `None` marks a broker that cannot report.
#[derive(Default)]
pub(super) struct ReportedLogs(BTreeMap<BrokerId, Option<LogReports>>);

/// What the controller knows about one replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer<'a> {
    Log(&'a LogSummary),
    /// The broker runs, and its report is still to come.
    Pending,
    /// The broker is down, or cannot open the log.
    Absent,
    /// The broker is Apache Kafka or a release before 0.3.0.
    CannotReport,
}

pub(super) struct Candidate<'a> {
    pub(super) id: BrokerId,
    pub(super) answer: Answer<'a>,
    pub(super) is_witness: bool,
    /// It would be elected without a comparison, but its broker is still starting.
    pub(super) is_eligible: bool,
    /// A reassignment is adding the replica, and no commit has needed it.
    pub(super) is_new: bool,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Comparison {
    /// `leader` has all committed records. The replicas in `incomplete` are known to lack some.
    Complete {
        leader: BrokerId,
        incomplete: Vec<BrokerId>,
    },
    /// The most complete log of the running replicas, if there is one. It may lack committed records.
    Best(Option<BrokerId>),
    AwaitsReport(BrokerId),
    /// A running replica cannot report, or the partition has only one.
    Impossible,
}

impl ReportedLogs {
    /// Stores the reports of a heartbeat. Returns whether they are news.
    pub(super) fn set(&mut self, broker: BrokerId, reports: Option<LogReports>) -> bool {
        let is_news = self.0.get(&broker) != Some(&reports);
        self.0.insert(broker, reports);
        is_news
    }

    /// Elections wait for a broker from its registration on. What an earlier process reported no longer holds.
    pub(super) fn note(&mut self, record: &MetadataRecord) {
        if let MetadataRecord::RegisterBroker(record) = record
            && let Some(broker) = BrokerId::from_wire(record.broker_id)
        {
            self.0.insert(broker, Some(LogReports::default()));
        }
    }

    pub(super) fn forget(&mut self, broker: BrokerId) {
        self.0.remove(&broker);
    }

    /// Forgets the brokers whose session has ended. Returns whether there were any.
    pub(super) fn retain(&mut self, has_session: impl Fn(BrokerId) -> bool) -> bool {
        let before = self.0.len();
        self.0.retain(|id, _| has_session(*id));
        self.0.len() < before
    }

    pub(super) fn answer(
        &self,
        image: &Image,
        broker: BrokerId,
        key: (TopicId, PartitionIndex),
        partition: &PartitionImage,
    ) -> Answer<'_> {
        match self.0.get(&broker) {
            None if image.cluster.is_active(broker) => Answer::Pending,
            None => Answer::Absent,
            Some(None) => Answer::CannotReport,
            Some(Some(reports)) => match reports.0.get(&key) {
                Some((epoch, log)) if *epoch == partition.leader_epoch => {
                    log.as_ref().map_or(Answer::Absent, Answer::Log)
                }
                _ => Answer::Pending,
            },
        }
    }
}

/// Compares the replicas whose disks still exist. Among equal logs, an eligible replica wins, and then the first.
pub(super) fn compare(candidates: &[Candidate<'_>]) -> Comparison {
    let with = |answer| candidates.iter().find(|it| it.answer == answer);
    if with(Answer::CannotReport).is_some() {
        return Comparison::Impossible;
    }
    if let Some(awaited) = with(Answer::Pending) {
        return Comparison::AwaitsReport(awaited.id);
    }
    let logs = || {
        candidates.iter().filter_map(|candidate| match candidate.answer {
            Answer::Log(log) => Some((candidate, log)),
            _ => None,
        })
    };
    let witnesses = || logs().filter(|(it, _)| it.is_witness).map(|(_, log)| log);
    let has_committed = |log: &LogSummary| logs().all(|(_, other)| log.contains(other, other.high_watermark));
    // The latest epoch alone is no proof. A leader commits records of earlier epochs too, and then a replica that missed
    // this can end in a later epoch than they have (the case of figure 8 in the Raft paper).
    // So the log that was in sync last sets the standard. That need not be a witness's, which can be an old snapshot.
    let newest = logs().max_by_key(|(it, log)| (log.currency(), it.is_witness, log.position()));
    let is_current = |log: &LogSummary| newest.is_none_or(|(_, newest)| log.contains(newest, newest.end));
    let rank = |log: &LogSummary| (has_committed(log), is_current(log), log.position(), !log.is_corrupt);
    let best = logs().rev().max_by_key(|(it, log)| (rank(log), it.is_eligible));
    let best = best.map(|(it, _)| it.id);

    let established = candidates.iter().filter(|it| !it.is_new).count();
    let answered = logs().filter(|(it, _)| !it.is_new).count();
    let required = match witnesses().any(|log| log.is_durable) {
        true => established / 2 + 1,
        false => established,
    };
    match best {
        Some(leader) if witnesses().next().is_some() && answered >= required => Comparison::Complete {
            leader,
            incomplete: Vec::from_iter(logs().filter(|(_, log)| !has_committed(log)).map(|(it, _)| it.id)),
        },
        best => Comparison::Best(best),
    }
}
