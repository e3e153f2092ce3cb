//! Adapts the node's metrics and compaction progress for the gateway.

mod backups;
mod traffic;

use std::sync::Arc;

use api::compaction::{CompactionBacklog, CompactionRound, CompactionState, PartitionCompaction};
use broker::{Components, ReplicationFigures};
use gateway::{Compaction, Figure, Figures};
use network::ListenerMetrics;
use quorum::ControllerHandle;

pub(crate) use backups::of_backups;
pub(crate) use traffic::of_listener;

/// Returns a function that samples the metrics of a node with the broker role.
pub(crate) fn of(broker: &Arc<Components>, handle: ControllerHandle, listeners: Vec<ListenerMetrics>) -> Figures {
    let broker = broker.clone();
    Arc::new(move || {
        let cleaner = broker.cleaner_figures();
        let damage = broker.damage_figures();
        let disks = broker.directory_figures();
        let (future_segments, doubted) = broker.retention_figures();
        let mut figures = vec![
            Figure::gauge(
                "millstream_log_directories_offline",
                "Log directories that accept no records until the node restarts.",
                disks.offline as f64,
            ),
            Figure::gauge(
                "millstream_log_directories_full",
                "Log directories that accept no records until disk space is freed.",
                disks.full as f64,
            ),
            Figure::gauge(
                "millstream_partitions_unopened",
                "Replicas on this broker whose logs are not open.",
                broker.unopened_partitions() as f64,
            ),
            Figure::gauge(
                "millstream_log_reserve_bytes",
                "Disk space reserved in the log directories for use when a disk is full.",
                disks.reserve_bytes as f64,
            ),
            Figure::counter(
                "millstream_log_read_errors_total",
                "Failed disk reads in the log directories.",
                disks.read_errors,
            ),
            Figure::counter(
                "millstream_log_write_errors_total",
                "Failed disk writes and syncs in the log directories.",
                disks.write_errors,
            ),
            Figure::gauge(
                "millstream_retention_future_segments",
                "Segments that time-based retention cannot delete because their record timestamps are in the future.",
                future_segments as f64,
            ),
            Figure::gauge(
                "millstream_clock_doubted_seconds",
                "Seconds by which the wall clock has jumped ahead of the time that retention uses.",
                doubted.as_secs_f64(),
            ),
            Figure::counter(
                "millstream_cleaner_rounds_total",
                "Completed compaction rounds. A round covers one partition.",
                cleaner.rounds,
            ),
            Figure::counter(
                "millstream_cleaner_failures_total",
                "Failed compaction rounds.",
                cleaner.failures,
            ),
            Figure::counter(
                "millstream_cleaner_read_bytes_total",
                "Log bytes read by compaction.",
                cleaner.bytes_read,
            ),
            Figure::counter(
                "millstream_cleaner_written_bytes_total",
                "Log bytes remaining in the segments that compaction rewrote.",
                cleaner.bytes_written,
            ),
            Figure::counter(
                "millstream_cleaner_removed_records_total",
                "Records removed by compaction.",
                cleaner.records_removed,
            ),
            Figure::gauge(
                "millstream_cleaner_partitions_cleaning",
                "Partitions that are being compacted.",
                cleaner.cleaning as f64,
            ),
            Figure::gauge(
                "millstream_cleaner_partitions_uncleanable",
                "Partitions that cannot be compacted because they have corrupt records or a round failed permanently.",
                cleaner.uncleanable as f64,
            ),
            Figure::gauge(
                "millstream_cleaner_dirty_ratio_max",
                "Highest dirty ratio of any compacted partition at the last check.",
                cleaner.dirty_ratio_max,
            ),
            Figure::gauge(
                "millstream_log_damaged_ranges",
                "Offset ranges that are corrupt on disk and are not served.",
                damage.ranges as f64,
            ),
            Figure::gauge(
                "millstream_log_damaged_partitions",
                "Partitions with corrupt offset ranges.",
                damage.partitions as f64,
            ),
            Figure::counter(
                "millstream_scrub_read_bytes_total",
                "Log bytes read by the background check for corruption (scrubber).",
                damage.scrubbed_bytes,
            ),
            Figure::counter(
                "millstream_scrub_rounds_total",
                "Completed scrubber rounds. A round covers all partitions.",
                damage.scrub_rounds,
            ),
            Figure::counter(
                "millstream_scrub_found_total",
                "Segments in which the scrubber found previously unknown corruption.",
                damage.scrub_found,
            ),
        ];
        figures.extend(replication(&broker.replication_figures()));
        figures.extend(quorum(&handle));
        figures.extend(listeners.iter().flat_map(of_listener));
        figures.extend(traffic::of_topics(&broker));
        figures
    })
}

/// The metrics that a node has in any role.
pub(crate) fn quorum(handle: &ControllerHandle) -> Vec<Figure> {
    let status = handle.status();
    vec![
        Figure::gauge(
            "millstream_quorum_waiting",
            "1 if this node has no working leader of the controller quorum, or no disk space to follow it.",
            handle.waiting().is_some().into(),
        ),
        Figure::gauge(
            "millstream_quorum_leader",
            "1 if this node leads the controller quorum.",
            status.is_leader.into(),
        ),
        Figure::gauge(
            "millstream_quorum_voter",
            "1 if this node has a vote.",
            status.is_voter.into(),
        ),
        Figure::gauge(
            "millstream_quorum_epoch",
            "The epoch of the controller quorum. It rises with each election.",
            status.epoch.get().into(),
        ),
        Figure::gauge(
            "millstream_quorum_committed_offset",
            "The end of the committed metadata on this node.",
            handle.image().end_offset.get() as f64,
        ),
    ]
}

fn replication(figures: &ReplicationFigures) -> Vec<Figure> {
    vec![
        Figure::gauge(
            "millstream_replication_replicas",
            "Open replicas on this broker.",
            figures.replicas as f64,
        ),
        Figure::gauge(
            "millstream_replication_leaders",
            "Partitions that this broker leads.",
            figures.leaders as f64,
        ),
        Figure::gauge(
            "millstream_replication_under_replicated_partitions",
            "Partitions that this broker leads and that have a replica out of sync.",
            figures.under_replicated as f64,
        ),
        Figure::gauge(
            "millstream_replication_under_min_isr_partitions",
            "Partitions that this broker leads and that have fewer than min.insync.replicas in sync.",
            figures.under_min_in_sync as f64,
        ),
        Figure::gauge(
            "millstream_replication_offline_partitions",
            "Partitions of the whole cluster that have no leader.",
            figures.leaderless as f64,
        ),
        Figure::gauge(
            "millstream_replication_lag_max_records",
            "Most committed records that a follower on this broker lacked at its last fetch.",
            figures.lag_max as f64,
        ),
        Figure::counter(
            "millstream_replication_isr_shrinks_total",
            "Times that a partition led by this broker lost in-sync replicas.",
            figures.in_sync_shrinks,
        ),
        Figure::counter(
            "millstream_replication_isr_expansions_total",
            "Times that a partition led by this broker gained in-sync replicas.",
            figures.in_sync_expansions,
        ),
        Figure::counter(
            "millstream_replication_sent_bytes_total",
            "Record bytes sent to followers.",
            figures.sent_bytes,
        ),
        Figure::counter(
            "millstream_replication_received_bytes_total",
            "Record bytes received from leaders.",
            figures.received_bytes,
        ),
        Figure::counter(
            "millstream_replication_truncations_total",
            "Times that a follower on this broker had records that its leader lacks.",
            figures.truncations,
        ),
        Figure::counter(
            "millstream_log_repaired_segments_total",
            "Corrupt segments repaired from another replica.",
            figures.repaired_segments,
        ),
    ]
}

/// Returns a function that samples the compaction progress of a topic's partitions.
pub(crate) fn compaction(broker: &Arc<Components>) -> Compaction {
    let broker = broker.clone();
    Arc::new(move |topic| {
        let progress = broker.compaction(topic);
        progress
            .into_iter()
            .map(|(partition, progress)| (partition, shown(progress)))
            .collect()
    })
}

fn shown(progress: broker::CompactionProgress) -> PartitionCompaction {
    let (state, reason) = match progress.state {
        broker::CompactionState::Idle => (CompactionState::Idle, None),
        broker::CompactionState::Due => (CompactionState::Due, None),
        broker::CompactionState::Cleaning => (CompactionState::Cleaning, None),
        broker::CompactionState::Failed(reason) => (CompactionState::Failed, Some(reason)),
        broker::CompactionState::Uncleanable(reason) => (CompactionState::Uncleanable, Some(reason)),
        broker::CompactionState::Disabled => (CompactionState::Disabled, None),
    };
    PartitionCompaction {
        state: state.into(),
        reason,
        backlog: progress.backlog.map(|backlog| CompactionBacklog {
            first_dirty: backlog.first_dirty.get(),
            cleanable_end: backlog.end.get(),
            clean_bytes: backlog.clean_bytes,
            dirty_bytes: backlog.cleanable_bytes,
            dirty_ratio: backlog.dirty_ratio(),
            held_back_bytes: backlog.held_back_bytes,
        }),
        last_round: progress.last_round.map(|round| CompactionRound {
            ended: round.ended.millis(),
            duration_ms: u64::try_from(round.duration.as_millis()).unwrap_or(u64::MAX),
            bytes_before: round.bytes_before,
            bytes_after: round.bytes_after,
            records_removed: round.records_removed,
        }),
    }
}

pub(crate) fn quotas(client: &client::Client) -> impl Iterator<Item = Figure> {
    let help = "Requests, connections and steps of tasks after which their caller was over a quota.";
    let counts = client.quotas().into_iter().flat_map(|it| it.throttled());
    counts
        .map(|(kind, count)| Figure::counter("millstream_quota_throttled_total", help, count).with("quota", kind.key()))
}
