//! The statistics of brokers and their disks, and the throughput of the whole cluster.

use std::collections::{BTreeMap, VecDeque};

use client::admin::{BrokerLoad, ClusterSample, LogDirectory, NodeReport};
use model::BrokerId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::events::{ClusterEvent, EventCode, Events, SubjectKind};
use super::meter::{DAY_MS, HOUR_MS, MINUTE_MS, Meter, Tick, complete_sum, known_sum};
use super::series::{FINE, Series};
use super::topics::Topics;

/// Growth is measured over hours, because retention frees space in large steps.
const GROWTH_SPAN_MS_MAX: i64 = 6 * HOUR_MS;
const GROWTH_SPAN_MS_MIN: i64 = 30 * MINUTE_MS;
const LEVEL_DISTANCE_MS: i64 = 10 * MINUTE_MS;
const FORECAST_MS_MAX: i64 = 365 * DAY_MS;

/// Rates leave out internal topics. Sizes include them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Brokers {
    pub by_id: BTreeMap<i32, Broker>,
    pub in_history: Series,
    pub out_history: Series,
    pub size_history: Series,
    #[serde(skip)]
    pub rate_in: Meter,
    #[serde(skip)]
    pub rate_out: Meter,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Broker {
    pub started_at: Option<i64>,
    /// By path.
    pub disks: BTreeMap<String, Disk>,
    #[serde(skip)]
    pub current: BrokerFigures,
}

#[derive(Clone, Default)]
pub struct BrokerFigures {
    pub address: String,
    pub condition: Condition,
    pub is_controller: bool,
    pub load: BrokerLoad,
    pub rate_in: Meter,
    pub rate_out: Meter,
    /// From its last report. They stay while it is down, because they may tell why.
    pub warnings: Vec<ClusterEvent>,
}

/// `catching_up`: the broker runs and has replicas that are out of sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    Running,
    CatchingUp,
    Fenced,
    #[default]
    Unreachable,
}

/// The file system of a log directory.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Disk {
    pub used_history: Series,
    /// Times and exact used bytes, oldest first.
    levels: VecDeque<(i64, u64)>,
    #[serde(skip)]
    pub current: LogDirectory,
}

impl Brokers {
    pub(super) fn observe(&mut self, sample: &ClusterSample, topics: &Topics, events: &mut Events, tick: Tick) {
        let state = &sample.state;
        let (loads, traffic) = (state.loads(), traffic(topics));
        let mut known = std::mem::take(&mut self.by_id);
        let (mut all_written, mut all_read) = (None, None);
        for (id, found) in &state.brokers {
            let mut broker = known.remove(&id.get()).unwrap_or_default();
            let current = &mut broker.current;
            current.address = found.node.address();
            current.load = loads.get(id).copied().unwrap_or_default();
            current.is_controller = state.controller() == Some(*id);
            current.condition = match current.load.out_of_sync {
                _ if found.fenced => Condition::Fenced,
                _ if !state.is_running(*id) => Condition::Unreachable,
                0 => Condition::Running,
                _ => Condition::CatchingUp,
            };
            let idle = state.is_running(*id).then_some(0);
            let (written, read) = traffic.get(&Some(*id)).copied().unwrap_or((idle, idle));
            current.rate_in.add(tick, written);
            current.rate_out.add(tick, read);
            (all_written, all_read) = (known_sum([all_written, written]), known_sum([all_read, read]));
            broker.observe_disks(found.directories.as_deref(), tick);
            if let Some(report) = sample.reports.get(id) {
                broker.observe_report(*id, report, events);
            }
            self.by_id.insert(id.get(), broker);
        }
        self.rate_in.add(tick, all_written);
        self.rate_out.add(tick, all_read);
        self.in_history.record(FINE, tick, tick.rate(all_written));
        self.out_history.record(FINE, tick, tick.rate(all_read));
        let size_bytes = complete_sum(topics.by_name.values().map(|it| it.current.size_bytes));
        self.size_history.record(FINE, tick, size_bytes.map(|it| it as f64));
    }
}

/// The records written and read since the previous sample.
type Traffic = (Option<i64>, Option<i64>);

fn traffic(topics: &Topics) -> BTreeMap<Option<BrokerId>, Traffic> {
    let mut by_leader = BTreeMap::new();
    for partition in topics
        .by_name
        .values()
        .filter(|it| !it.current.is_internal)
        .flat_map(|it| &it.partitions)
    {
        let (written, read) = by_leader.entry(partition.leader).or_default();
        (*written, *read) = (
            known_sum([*written, partition.written]),
            known_sum([*read, partition.read]),
        );
    }
    by_leader
}

impl Broker {
    fn observe_disks(&mut self, directories: Option<&[LogDirectory]>, tick: Tick) {
        self.disks.retain(|path, disk| {
            disk.current = LogDirectory::default();
            directories.is_none_or(|all| all.iter().any(|it| it.path == *path))
        });
        for directory in directories.unwrap_or_default() {
            self.disks
                .entry(directory.path.clone())
                .or_default()
                .observe(directory, tick);
        }
    }

    fn observe_report(&mut self, id: BrokerId, report: &NodeReport, events: &mut Events) {
        let (subject, started_at) = (SubjectKind::Broker.named(id), report.started_at.millis());
        let warnings = report.warnings().map(|warning| ClusterEvent {
            time: warning.time.millis(),
            code: EventCode::Log,
            subject: subject.clone(),
            message: match warning.fields.as_str() {
                "" => warning.message.clone(),
                fields => format!("{} ({fields})", warning.message),
            },
            count: warning.count,
        });
        self.current.warnings = warnings.collect();
        if self
            .started_at
            .replace(started_at)
            .is_some_and(|before| before != started_at)
        {
            events.add(
                started_at,
                EventCode::BrokerStarted,
                subject,
                format!("Broker {id} restarted"),
            );
        }
    }
}

impl Disk {
    pub fn used_bytes(&self) -> Option<u64> {
        self.current.total_bytes?.checked_sub(self.current.usable_bytes?)
    }

    pub fn growth_bytes_per_hour(&self, now: i64) -> Option<i64> {
        let &(time, used_bytes) = self
            .levels
            .front()
            .filter(|(time, _)| now - time >= GROWTH_SPAN_MS_MIN)?;
        Some(((self.used_bytes()? as f64 - used_bytes as f64) * HOUR_MS as f64 / (now - time) as f64) as i64)
    }

    pub fn full_at(&self, now: i64) -> Option<i64> {
        let growth = self.growth_bytes_per_hour(now).filter(|growth| *growth > 0)?;
        let left_ms = (self.current.usable_bytes? as f64 * HOUR_MS as f64 / growth as f64) as i64;
        (left_ms <= FORECAST_MS_MAX).then(|| now + left_ms)
    }

    fn observe(&mut self, directory: &LogDirectory, tick: Tick) {
        self.current = directory.clone();
        let Some(used_bytes) = self.used_bytes() else { return };
        self.used_history.record(FINE, tick, Some(used_bytes as f64));
        self.levels
            .retain(|(time, _)| (0..=GROWTH_SPAN_MS_MAX).contains(&(tick.now - time)));
        if self
            .levels
            .back()
            .is_none_or(|(time, _)| tick.now - time >= LEVEL_DISTANCE_MS)
        {
            self.levels.push_back((tick.now, used_bytes));
        }
    }
}
