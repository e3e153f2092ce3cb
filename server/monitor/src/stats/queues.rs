//! The statistics of share groups: what they read, how long their records wait, and whether retention has overtaken them.
//!
//! Records finish in any order. A queue's position is therefore the log's end minus its lag, as if the oldest were finished first.

use std::collections::{BTreeMap, BTreeSet};

use client::admin::{ClusterSample, ShareProgress};
use model::TopicPartition;
use serde::{Deserialize, Serialize};

use super::meter::{Meter, Tick, known_sum};
use super::overtaken::Overtaken;
use super::topics::Topics;
use super::waiting::Waiting;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Queue {
    overtaken: Option<Overtaken>,
    /// When it last worked or had nothing to do.
    pub(super) active_at: Option<i64>,
    /// `None` if its coordinator has not answered.
    #[serde(skip)]
    pub progress: Option<Vec<ShareProgress>>,
    /// Of the partitions in which a record waits for a worker. A long job does not count.
    #[serde(skip)]
    pub(super) lag_ms: Option<i64>,
    /// How fast the lag shrinks.
    #[serde(skip)]
    pub(super) gain: Meter<60_000>,
    #[serde(skip)]
    positions: BTreeMap<TopicPartition, Position>,
}

#[derive(Clone)]
struct Position {
    start: i64,
    next: i64,
    waiting: Waiting,
}

pub(super) fn observe(queues: &mut BTreeMap<String, Queue>, sample: &ClusterSample, topics: &mut Topics, tick: Tick) {
    queues.retain(|name, _| !sample.has_all_groups || sample.queues.contains_key(name.as_str()));
    for id in sample.queues.keys() {
        queues.entry(id.to_string()).or_default();
    }
    for (name, queue) in queues {
        let progress = sample.queues.get(name.as_str()).cloned().flatten();
        let rows = progress.as_deref().unwrap_or_default();
        queue.note_missed_records(rows, sample, tick.now);
        queue.move_positions(rows, topics, tick);
        for name in BTreeSet::from_iter(rows.iter().map(|it| it.partition.topic.as_str())) {
            if let Some(topic) = topics.by_name.get_mut(name) {
                topic.current.groups += 1;
            }
        }
        queue.progress = progress;
    }
}

impl Queue {
    /// A partition whose records were deleted in the last day before they were finished.
    pub fn missed_records_in(&self, now: i64) -> Option<&String> {
        self.overtaken.as_ref()?.in_last_day(now)
    }

    fn note_missed_records(&mut self, rows: &[ShareProgress], sample: &ClusterSample, now: i64) {
        let overtaken = rows.iter().find_map(|row| {
            let (start, log_start) = (row.start?, *sample.starts.get(&row.partition)?);
            (start < log_start).then(|| (row.partition.to_string(), start.get()))
        });
        // An abandoned queue stays below the log start for ever, and is reported once.
        let known = self.overtaken.as_ref().map(|it| (it.0.clone(), it.1));
        if let Some((partition, start)) = overtaken.filter(|it| known.as_ref() != Some(it)) {
            self.overtaken = Some(Overtaken(partition, start, now));
        }
    }

    fn move_positions(&mut self, rows: &[ShareProgress], topics: &mut Topics, tick: Tick) {
        let (mut earlier, mut gain) = (std::mem::take(&mut self.positions), None);
        let mut is_active = self.active_at.is_none() || (!rows.is_empty() && rows.iter().all(|it| it.lag == Some(0)));
        self.lag_ms = None;
        for row in rows {
            let log = topics.partition(&row.partition).and_then(|it| it.start.zip(it.end));
            let (Some((log_start, end)), Some(start), Some(lag)) = (log, row.start.map(|it| it.get()), row.lag) else {
                continue;
            };
            // A reset or a new topic of the same name moves the start back.
            let before = earlier.remove(&row.partition).filter(|it| it.start <= start);
            let previous = before.as_ref().map(|it| it.next.max(log_start));
            // The end was read before the lag, so their difference can be too low.
            let next = end.saturating_sub(lag).max(start).max(previous.unwrap_or(log_start));
            let read = topics
                .markers
                .records_before(&row.partition, next, tick.growth(previous, Some(next)));
            let topic = topics.by_name.get_mut(row.partition.topic.as_str());
            let written = topic.and_then(|it| it.add_read(row.partition.partition, read)?.written);
            gain = known_sum([gain, read.zip(written).map(|(read, written)| read - written)]);
            let mut waiting = before.map(|it| it.waiting).unwrap_or_default();
            waiting.observe(next, end, tick.now);
            let in_flight = row.in_flight.unwrap_or_default();
            if lag > in_flight.locked + in_flight.archiving {
                self.lag_ms = self.lag_ms.max(waiting.lag_ms(tick.now));
            }
            is_active |= read > Some(0) || in_flight.locked > 0;
            self.positions
                .insert(row.partition.clone(), Position { start, next, waiting });
        }
        self.gain.add(tick, gain);
        self.active_at = is_active.then_some(tick.now).or(self.active_at);
    }
}
