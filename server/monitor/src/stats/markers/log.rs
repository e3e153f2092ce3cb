//! The markers of one partition, and the offsets that are still to be read.
//!
//! ```text
//!   log start                                   previous sample      end
//!   │ backlog │   read   │ backlog │    read    │    new records     │
//! ```
//! No offset is read twice. Older markers are merged into runs, so a count is an estimate if it begins or ends inside one.

use std::collections::VecDeque;
use std::ops::Range;

use model::TopicId;

/// The newest markers that stay apart, and the number of runs that the others are merged into.
const RUNS_KEPT: usize = 64;
const BACKLOG_RANGES_MAX: usize = 16;
/// If a partition grows faster from sample to sample, its markers hardly change its rate.
const NEW_OFFSETS_MAX: i64 = 100_000;

#[derive(Clone)]
pub(super) struct LogMarkers {
    pub(super) topic_id: TopicId,
    runs: Vec<Run>,
    /// It ends at the end of the log, also if it is empty.
    new_records: Range<i64>,
    backlog: VecDeque<Range<i64>>,
}

/// Markers that are taken to be spread evenly over their offsets.
#[derive(Clone)]
struct Run {
    offsets: Range<i64>,
    count: i64,
}

impl LogMarkers {
    pub(super) fn new(topic_id: TopicId) -> Self {
        LogMarkers {
            topic_id,
            runs: Vec::new(),
            new_records: 0..0,
            backlog: VecDeque::new(),
        }
    }

    pub(super) fn within(&self, offsets: Range<i64>) -> i64 {
        self.runs
            .iter()
            .map(|run| run.below(offsets.end) - run.below(offsets.start))
            .sum()
    }

    pub(super) fn follow(&mut self, log: Range<i64>, previous_end: Option<i64>) {
        let is_truncated = log.end < self.new_records.end;
        if is_truncated {
            *self = LogMarkers::new(self.topic_id);
        }

        let first_new = previous_end
            .filter(|end| log.end - end <= NEW_OFFSETS_MAX)
            .unwrap_or(log.end);
        let first_new = first_new.max(self.new_records.end).max(log.start).min(log.end);
        self.postpone(self.new_records.start..first_new);
        self.new_records = first_new..log.end;

        for offsets in &mut self.backlog {
            offsets.start = offsets.start.max(log.start);
        }
        self.backlog.retain(|offsets| !offsets.is_empty());
        self.backlog
            .drain(..self.backlog.len().saturating_sub(BACKLOG_RANGES_MAX));

        self.runs.retain(|run| run.offsets.end > log.start);
        self.merge_runs();
    }

    pub(super) fn has_new_records(&self) -> bool {
        !self.new_records.is_empty()
    }

    pub(super) fn unread(&self) -> Option<&Range<i64>> {
        if self.has_new_records() {
            Some(&self.new_records)
        } else {
            self.backlog.back()
        }
    }

    /// Takes what a read from the start of [`LogMarkers::unread`] has found. Returns whether less is unread now.
    pub(super) fn learn(&mut self, markers: impl Iterator<Item = i64>, next: i64) -> bool {
        let unread = if self.has_new_records() {
            Some(&mut self.new_records)
        } else {
            self.backlog.back_mut()
        };
        let Some(unread) = unread.filter(|offsets| offsets.start < next) else {
            return false;
        };

        self.runs
            .extend(markers.filter(|offset| unread.contains(offset)).map(|offset| Run {
                offsets: offset..offset + 1,
                count: 1,
            }));
        unread.start = next.min(unread.end);

        self.backlog.retain(|offsets| !offsets.is_empty());
        true
    }

    fn postpone(&mut self, offsets: Range<i64>) {
        match self.backlog.back_mut() {
            Some(last) if last.end == offsets.start => last.end = offsets.end,
            _ => self.backlog.push_back(offsets),
        }
    }

    fn merge_runs(&mut self) {
        if self.runs.len() <= 2 * RUNS_KEPT {
            return;
        }

        self.runs.sort_by_key(|run| run.offsets.start);
        let newest = self.runs.split_off(self.runs.len() - RUNS_KEPT);
        let share = self.runs.iter().map(|run| run.count).sum::<i64>() / RUNS_KEPT as i64;

        self.runs.dedup_by(|later, run| {
            let has_room = run.count <= share;
            if has_room {
                run.offsets.end = run.offsets.end.max(later.offsets.end);
                run.count += later.count;
            }
            has_room
        });
        self.runs.extend(newest);
        self.runs.shrink_to_fit();
    }
}

impl Run {
    fn below(&self, offset: i64) -> i64 {
        let Range { start, end } = self.offsets;
        let covered = offset.clamp(start, end) - start;

        (i128::from(self.count) * i128::from(covered) / i128::from(end - start)) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads 30 offsets of a log in which every third is a marker.
    fn read(log: &mut LogMarkers) -> bool {
        let Some(start) = log.unread().map(|offsets| offsets.start) else {
            return false;
        };
        log.learn((start..start + 30).filter(|offset| offset % 3 == 2), start + 30)
    }

    #[test]
    fn each_marker_counts_once_in_bounded_memory() {
        let mut log = LogMarkers::new(TopicId::default());

        for end in (3000..=30_000).step_by(45) {
            log.follow(0..end, Some(end - 45));
            assert!(log.runs.len() <= 2 * RUNS_KEPT);

            for _ in 0..3 {
                read(&mut log);
            }
            assert_eq!(log.within(end - 45..end), 15);
        }

        assert_eq!(log.within(0..30_000), 10_000);
        assert!(log.within(15_000..30_000).abs_diff(5000) <= 1);
    }

    #[test]
    fn what_a_sample_leaves_unread_is_read_later() {
        let mut log = LogMarkers::new(TopicId::default());
        for end in [90, 180, 270] {
            log.follow(0..end, Some(end - 90));
            read(&mut log);
        }
        assert_eq!(log.within(0..270), 30);

        log.follow(60..270, Some(270));
        while read(&mut log) {}
        assert_eq!(log.within(0..270), 70);
    }

    #[test]
    fn a_truncated_log_is_read_again() {
        let mut log = LogMarkers::new(TopicId::default());
        log.follow(0..30, None);
        read(&mut log);

        log.follow(0..20, Some(30));
        assert_eq!((log.within(0..30), log.unread()), (0, Some(&(0..20))));
    }
}
