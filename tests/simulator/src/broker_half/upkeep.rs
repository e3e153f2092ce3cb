//! Checkpoints, retention, compaction, repairs and the clean shutdown.

use std::ops::ControlFlow;

use model::{BrokerId, Offset, Timestamp, TopicPartition};
use replication::Replica;
use storage::compaction::{CleanError, CleaningLimits};
use storage::{Disk, LogDirectory, LogReader, SimDisk};

use super::{BrokerHalf, Hosted, Step, name_of};
use crate::batches::read;
use crate::checkers::latest_values::LatestValues;
use crate::scenario::{COMPACTED_PARTITION, GROUPS_PARTITION};
use crate::surroundings::Surroundings;
use crate::world::World;

/// A byte of the first batch's checksum.
const CHECKSUM_BYTE: usize = 17;
/// Only these rot, because the older ones have no tombstones left.
const RECENT_SEGMENTS: usize = 3;

impl BrokerHalf {
    pub(super) fn keep_logs(&mut self, around: &mut Surroundings) -> Step {
        let (now, is_due) = (around.world.moment(), around.world.random.percent(5));
        for ((_, index), hosted) in &mut self.hosted {
            let has_transactions = self.scenario.transacts && *index <= GROUPS_PARTITION;
            if has_transactions && around.world.random.percent(10) && hosted.replica.log().damage().is_empty() {
                Self::probe(*index, hosted, around)?;
            }
        }
        for (
            (_, index),
            Hosted {
                replica,
                effects,
                checked,
                ..
            },
        ) in &mut self.hosted
        {
            around
                .readers
                .insert((*index, self.process.node), replica.log().reader());
            if is_due {
                let high_watermark = replica.high_watermark();
                replica.log_mut().enforce_retention(now.wall, high_watermark)?;
            }
            let is_compacted = replica.log().options().compact;
            let chance = if *index == COMPACTED_PARTITION { 40 } else { 10 };
            if is_compacted && around.world.random.percent(chance) && replica.log().damage().is_empty() {
                // The checkers must see each committed record before compaction removes it.
                around.checkers.after_replica_step(*index, replica, checked)?;
                let has_lost_records = around.checkers.complete_leader.has_lost_records;
                if !has_lost_records {
                    around.checkers.records(*index).check_values(replica)?;
                }
                let removed_to = replica.log().reader().tombstones_removed_to();
                if self.has_cleaner {
                    compact(replica, &mut self.directory, &name_of(*index), now.wall)?;
                }
                if replica.log().reader().tombstones_removed_to() > removed_to && !has_lost_records {
                    around.checkers.after_tombstone_removal(*index, replica);
                }
            }
            if is_compacted {
                let cleaned_to = self.directory.cleaned_to(&name_of(*index));
                around.cleaned_to.insert((*index, self.process.node), cleaned_to);
            }
            if replica.log().damage().is_empty() || now.monotonic < self.repairs_from {
                continue;
            }
            let mut lower = |end| self.directory.lower_checkpoints(&name_of(*index), end);
            replica.settle_torn_tail(now.wall, now.monotonic, &mut lower, effects)?;
            if let Some(repair) = replica.log_mut().begin_repair(Offset::ZERO, now.wall)? {
                let own = replica.log().reader();
                let compacted = |id: &BrokerId, log: &LogReader<SimDisk>| {
                    let mut compacted = log.compacted(around.cleaned_to.get(&(*index, *id)).copied().flatten());
                    if self.scenario.hides_removed_tombstones {
                        let removed_to = std::mem::take(&mut compacted.tombstones_removed_to);
                        compacted.foreign_gaps_to = compacted.foreign_gaps_to.max(removed_to);
                    }
                    compacted
                };
                let own_compacted = compacted(&self.process.node, &own);
                let mut copies = |from| {
                    let peers = around.readers.iter().filter(|((of, _), _)| of == index);
                    peers
                        .filter_map(|((_, id), peer)| {
                            Some((read(peer, from..Offset::MAX).ok()?.bytes, compacted(id, peer)))
                        })
                        .filter_map(|(copy, peer)| repair.accepts(from, &copy, own_compacted, peer).then_some(copy))
                        .collect()
                };
                match repair.run(&mut copies, &mut |_| ControlFlow::Continue(())) {
                    Err(CleanError::Damaged(_)) => {}
                    repaired => {
                        self.directory.set_cleaned_to(&name_of(*index), Offset::ZERO);
                        self.directory.write_cleaned_to()?;
                        around.cleaned_to.remove(&(*index, self.process.node));
                        replica.log_mut().complete_repair(repaired?)?;
                    }
                }
            }
            let mut lower = |end| self.directory.lower_checkpoints(&name_of(*index), end);
            replica.settle_torn_tail(now.wall, now.monotonic, &mut lower, effects)?;
        }
        if is_due { self.write_checkpoints() } else { Ok(()) }
    }

    /// The values of the compacted partition, if this broker has a replica of it in sync.
    pub(crate) fn values(&self) -> Option<(Offset, LatestValues)> {
        let (_, Hosted { replica, .. }) = self.hosted.iter().find(|((_, it), _)| *it == COMPACTED_PARTITION)?;
        let values = LatestValues::of(replica).expect("the disk works");
        let is_in_sync = replica.state().in_sync.contains(&self.process.node);
        is_in_sync.then(|| (replica.high_watermark(), values))
    }

    /// Flips a bit in a checked segment of the compacted partition. The scrubber finds it at once, but the repair starts later,
    /// so the other replicas may have removed tombstones meanwhile.
    pub(crate) fn rot(&mut self, world: &mut World) -> Step {
        let mut hosted = self
            .hosted
            .iter()
            .filter(|((_, index), _)| *index == COMPACTED_PARTITION);
        let Some((_, Hosted { replica, checked, .. })) = hosted.next() else {
            return Ok(());
        };
        let (disk, directory) = (self.directory.disk(), replica.log().directory());
        let base = |name: &str| Some(Offset::new(name.strip_suffix(".log")?.parse().ok()?));
        let mut bases: Vec<_> = disk.list(directory)?.iter().filter_map(|it| base(&it.name)).collect();
        bases.retain(|base| base <= checked);
        bases.sort_unstable();
        bases.pop();
        if !bases.is_empty() {
            let base = world.random.pick(&bases[bases.len().saturating_sub(RECENT_SEGMENTS)..]);
            world.note(format_args!("segment {base} of node {} rots", self.process.node));
            disk.flip_bit(&directory.join(format!("{:020}.log", base.get())), CHECKSUM_BYTE, 0);
            replica.log().reader().scrub(base, |_| ControlFlow::Continue(()))?;
            self.repairs_from = world.now.plus(world.random.millis(0..2000));
        }
        Ok(())
    }

    fn write_checkpoints(&mut self) -> Step {
        for ((_, index), Hosted { replica, .. }) in &mut self.hosted {
            let (name, recovery_point) = (name_of(*index), replica.log().recovery_point());
            self.directory.set_recovery_point(&name, recovery_point);
            self.directory.set_log_start(&name, replica.log().log_start_offset());
            self.directory.set_high_watermark(&name, replica.high_watermark());
            replica.log_mut().recovery_point_recorded(recovery_point);
        }
        self.directory.write_recovery_points()?;
        self.directory.write_log_starts()?;
        Ok(self.directory.write_high_watermarks()?)
    }

    pub(crate) fn stop(mut self, around: &mut Surroundings) -> Step {
        let Some(epoch) = self.epoch() else { return Ok(()) };
        for (
            (_, index),
            Hosted {
                replica,
                effects,
                sync,
                checked,
                ..
            },
        ) in &mut self.hosted
        {
            if let Some(sync) = sync.take() {
                replica.synced(sync.run(), effects)?;
            }
            around.checkers.after_replica_step(*index, replica, checked)?;
            replica.log_mut().close()?;
        }
        self.write_checkpoints()?;
        Ok(self.directory.mark_clean(Some(epoch))?)
    }
}

fn compact(
    replica: &mut Replica<SimDisk>,
    directory: &mut LogDirectory<SimDisk>,
    name: &TopicPartition,
    now: Timestamp,
) -> Step {
    let Some(view) = replica.log().compaction_view(replica.high_watermark()) else {
        return Ok(());
    };
    let backlog = view.backlog(directory.cleaned_to(name), now)?;
    if backlog.cleanable_bytes == 0 {
        return Ok(());
    }
    directory.set_high_watermark(name, replica.high_watermark());
    directory.write_high_watermarks()?;
    let limits = CleaningLimits {
        buffer_bytes: 1024,
        ..CleaningLimits::default()
    };
    let (mut cleaning, pace) = (replica.begin_cleaning(&backlog, limits, now), &mut |_| {
        ControlFlow::Continue(())
    });
    cleaning.map_keys(pace)?;
    while let Some(cleaned) = cleaning.clean_group(pace)? {
        for file in replica.log_mut().swap_in(cleaned)?.files {
            directory.disk().remove_file(&file)?;
        }
    }
    directory.set_cleaned_to(name, cleaning.end());
    Ok(directory.write_cleaned_to()?)
}
