//! An election compares only logs that were reported since the partition lost its leader, by the processes that are
//! registered now. It has those of a majority, and of every broker that is up. Later elections do not count on a log that
//! ended below the winner's high watermark. An eligible replica does not lose to a log that equals its own.
//!
//! An older report rarely changes the winner, so lost records alone would not show that one was used.

use std::collections::BTreeMap;

use metadata::image::LeaderRecoveryState;
use metadata::{Delta, Image, LogSummary};
use model::{BrokerId, LeaderEpoch, PartitionIndex};

use crate::scenario::TOPIC;

/// The last report that each replica has sent in each leader epoch.
#[derive(Default)]
pub(crate) struct FreshReports(BTreeMap<(PartitionIndex, LeaderEpoch, BrokerId), Report>);

pub(crate) struct Report {
    pub(crate) broker_epoch: i64,
    pub(crate) log: Option<LogSummary>,
}

impl FreshReports {
    /// Notes a report that `broker` sends while it knows `image`.
    pub(crate) fn note(&mut self, broker: BrokerId, image: &Image, index: PartitionIndex, report: Report) {
        let partition = image
            .topics
            .partition(TOPIC, index)
            .expect("the report is about the image");
        self.0.insert((index, partition.leader_epoch, broker), report);
    }

    /// Whether replicas have reported for the election of `elected`, and none knows that it was in sync in `epoch` or later.
    pub(crate) fn have_forgotten(&self, index: PartitionIndex, elected: LeaderEpoch, epoch: LeaderEpoch) -> bool {
        let reports = self.0.iter();
        let reports = reports.filter(|((of, leaderless, _), _)| *of == index && leaderless.next() == Some(elected));
        let latest = reports.filter_map(|(_, it)| Some(it.log.as_ref()?.in_sync_epoch)).max();
        latest.is_some_and(|latest| latest < Some(epoch))
    }

    /// Checks the elections between two images.
    pub(crate) fn check(&self, (before, delta, after): (&Image, &Delta, &Image)) {
        for (&index, new) in after.topics.iter().flat_map(|topic| &topic.partitions) {
            let Some(old) = before.topics.partition(TOPIC, index) else {
                continue;
            };
            let is_comparison = old.leader_epoch.next() == Some(new.leader_epoch)
                && new.last_comparison.0 == Some(new.leader_epoch)
                && new.leader_recovery_state != LeaderRecoveryState::Recovering;
            if !is_comparison {
                continue;
            }
            let report = |id: BrokerId| self.0.get(&(index, old.leader_epoch, id));
            let has_reported = |id: &BrokerId| {
                let registered = before.cluster.broker(*id).map(|it| it.epoch.get());
                report(*id).map(|it| it.broker_epoch) >= registered
            };
            let has_disk = |id: &BrokerId| {
                before.cluster.has_online_directory(*id, old.directory_of(*id))
                    && after.cluster.has_online_directory(*id, new.directory_of(*id))
            };
            let mut replicas = old.replicas.clone();
            // Two changes may have dropped a new replica before the election, and added it again.
            let may_have_left = |id: &BrokerId| {
                new.partition_epoch.get() > old.partition_epoch.get() + 1 && old.adding_replicas.contains(id)
            };
            replicas.retain(|id| has_disk(id) && new.replicas.contains(id) && !may_have_left(id));
            let is_up = |id: &&BrokerId| before.cluster.is_active(**id) && !delta.brokers.contains(id);
            let is_established = |id: &&BrokerId| !old.adding_replicas.contains(id);
            let established = replicas.iter().filter(is_established).count();
            let reports = old.replicas.iter().filter(|id| has_reported(id)).count();
            assert!(
                reports > established / 2 && replicas.iter().filter(is_up).all(has_reported),
                "the election of partition {index} lacks a current report"
            );
            let log = |id: BrokerId| report(id)?.log.as_ref();
            // If the majority needed a report, the controller has received it.
            let is_needed = |id: &&BrokerId| has_reported(id) && reports == established / 2 + 1;
            let winner = new.leader.filter(|id| !old.eligible_leader_replicas.contains(id));
            let state = |id| log(id).map(|it| (it.end, &it.epochs, it.is_corrupt));
            for id in old.eligible_leader_replicas.iter().filter(is_needed) {
                assert!(
                    winner.is_none_or(|winner| state(winner) != state(*id) || !replicas.contains(id)),
                    "broker {id} is eligible for partition {index}, and loses to an equal log"
                );
            }
            let committed = new.leader.and_then(log).map(|it| it.high_watermark);
            for id in new.last_known_eligible.iter().filter(is_up).filter(|id| has_disk(id)) {
                assert!(
                    log(*id).is_none_or(|it| Some(it.end) >= committed),
                    "broker {id} stays a witness of partition {index} without the committed records"
                );
            }
        }
    }
}
