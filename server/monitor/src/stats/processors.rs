//! The statistics of processors and sinks: their rates, and the rows rejected and late in the last day.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use deployment::pipeline::REPARTITION_SUFFIX;
use deployment::running::{Deployed, ProcessorStatus, TaskStatus};
use model::PartitionIndex;
use serde::{Deserialize, Serialize};

use super::meter::{DAY_MS, HOUR_MS, Meter, Tick, known_sum};
use super::series::{COARSE, Series};
use super::topics::Topics;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Processors {
    pub by_name: BTreeMap<String, Processor>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Processor {
    /// The counters are part of the state, so they start again with a new changelog.
    changelog_id: Option<String>,
    pub in_history: Series,
    /// The totals of each hour of the last day, oldest first.
    tallies: VecDeque<Tally>,
    #[serde(skip)]
    pub is_sink: bool,
    #[serde(skip)]
    pub rate_in: Meter,
    #[serde(skip)]
    processed: BTreeMap<PartitionIndex, Option<i64>>,
}

/// A processor's totals at a time.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct Tally {
    time: i64,
    pub rejected: u64,
    pub late: u64,
}

impl Processors {
    pub(super) fn observe(&mut self, statuses: &[ProcessorStatus], topics: &mut Topics, tick: Tick) {
        let mut known = std::mem::take(&mut self.by_name);
        for status in statuses {
            let name = &status.deployed.name;
            mark_internal_topics(&status.deployed, topics);
            let changelog_id = topics
                .by_name
                .get(name.changelog_topic().as_str())
                .map(|topic| topic.id.clone());
            let processor = known.remove(name.as_str()).filter(|it| it.changelog_id == changelog_id);
            let mut processor = processor.unwrap_or_else(|| Processor {
                changelog_id,
                ..Processor::default()
            });
            for input in BTreeSet::from_iter(status.deployed.deployment.inputs()) {
                if let Some(topic) = topics.by_name.get_mut(input.as_str()) {
                    topic.current.processors += 1;
                }
            }
            processor.is_sink = status.deployed.deployment.is_sink();
            processor.count_rows(status, topics, tick);
            processor.tally(status, tick.now);
            self.by_name.insert(name.to_string(), processor);
        }
    }
}

impl Processor {
    /// The totals a day ago, or when the recording began.
    pub fn day_ago(&self) -> Tally {
        self.tallies.front().copied().unwrap_or_default()
    }

    fn count_rows(&mut self, status: &ProcessorStatus, topics: &mut Topics, tick: Tick) {
        let before = std::mem::take(&mut self.processed);
        let mut rows = None;
        if let Some(input) = topics.by_name.get_mut(status.deployed.deployment.input.as_str()) {
            for task in &status.tasks {
                // A task reports zeros until it is restored.
                let processed = task.position.and(i64::try_from(task.processed).ok());
                let count = tick.growth(before.get(&task.partition).copied().flatten(), processed);
                self.processed.insert(task.partition, processed);
                input.add_read(task.partition, count);
                rows = known_sum([rows, count]);
            }
        }
        self.rate_in.add(tick, rows);
        self.in_history.record(COARSE, tick, tick.rate(rows));
    }

    fn tally(&mut self, status: &ProcessorStatus, now: i64) {
        self.tallies.retain(|it| (0..=DAY_MS).contains(&(now - it.time)));
        let is_new =
            status.deployed.deployment.version == 1 && now.saturating_sub(status.deployed.since.millis()) < DAY_MS;
        let is_restored = !status.tasks.is_empty() && status.tasks.iter().all(|task| task.position.is_some());
        if self.tallies.is_empty() && is_new {
            self.tallies.push_back(Tally {
                time: now,
                ..Tally::default()
            });
        } else if is_restored && self.tallies.back().is_none_or(|last| now - last.time >= HOUR_MS) {
            let (rejected, late) = (total(status, |task| task.rejected), total(status, |task| task.late));
            self.tallies.push_back(Tally {
                time: now,
                rejected,
                late,
            });
        }
    }
}

fn mark_internal_topics(Deployed { name, deployment, .. }: &Deployed, topics: &mut Topics) {
    let mut own = vec![name.changelog_topic(), name.dead_letter_topic()];
    if deployment.pipeline().is_some()
        && deployment.input.as_str().strip_suffix(REPARTITION_SUFFIX) == Some(name.as_str())
    {
        own.push(deployment.input.clone());
    }

    for name in own {
        if let Some(topic) = topics.by_name.get_mut(name.as_str()) {
            topic.current.is_internal = true;
            topic.current.pipeline = deployment.pipeline().map(str::to_owned);
        }
    }
}

/// The sum of a counter over all tasks.
pub fn total(status: &ProcessorStatus, counter: fn(&TaskStatus) -> u64) -> u64 {
    status.tasks.iter().map(counter).fold(0, u64::saturating_add)
}
