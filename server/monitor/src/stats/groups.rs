//! The statistics of consumer groups: lag, rates, trend and the members that left.

use std::collections::{BTreeMap, BTreeSet};

use client::CaughtUp;
use client::admin::{ClusterSample, Commit, GroupDescription, GroupSample};
use model::{Offset, PartitionIndex, TopicName, TopicPartition};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::events::{EventCode, Events, SubjectKind, counted};
use super::meter::{HOUR_MS, MINUTE_MS, Meter, Tick, complete_sum, known_sum};
use super::overtaken::Overtaken;
use super::queues::{self, Queue};
use super::series::{COARSE, Series};
use super::topics::Topics;
use super::waiting::Waiting;

/// Further groups have current figures, but no history.
pub(super) const HISTORIES_MAX: usize = 15_000;
const DEPARTED_MAX: usize = 16;
/// Clients choose the names of members.
const DEPARTED_NAME_BYTES_MAX: usize = 128;
const DEPARTURE_SHOWN_MS: i64 = 3 * HOUR_MS;
pub(super) const BEHIND_MS_MIN: i64 = MINUTE_MS;
/// The offsets of a group without members that move after this long were reset, not read.
const COMMIT_DISTANCE_MS_MAX: i64 = 5 * MINUTE_MS;
/// Rates that differ by less than this share count as equal.
const TREND_TOLERANCE: f64 = 0.05;

type TrendMeter = Meter<150_000>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Groups {
    pub by_name: BTreeMap<String, Group>,
    /// Whether all coordinators answered.
    #[serde(skip)]
    pub is_complete: bool,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub queues: BTreeMap<String, Queue>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Group {
    pub lag_history: Series,
    pub written_history: Series,
    pub read_history: Series,
    /// Newest first.
    pub departed: Vec<DepartedMember>,
    pub shrinkage: Option<Shrinkage>,
    /// When it last had members or read.
    pub(super) active_at: Option<i64>,
    /// The commits that were beyond the end, by partition. The group would still skip records after the log has grown past them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    beyond_end: BTreeMap<String, i64>,
    /// The committed offset and its [`Position::next`], in the partitions that have deleted the markers in between. No later
    /// sample could tell that those were no records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    deleted_markers: BTreeMap<String, (i64, i64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    overtaken: Option<Overtaken>,
    #[serde(skip)]
    pub current: GroupFigures,
}

/// A recent loss of members that has not been made up.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Shrinkage {
    pub members_before: usize,
    pub time: i64,
}

/// What consecutive samples have shown of a group. Empty while its coordinator does not answer.
#[derive(Clone, Default)]
pub struct GroupFigures {
    pub description: Option<GroupDescription>,
    /// The partitions with a committed offset, sorted.
    pub positions: Vec<Position>,
    /// The topics that it has offsets or assignments in, sorted.
    pub topics: Vec<TopicName>,
    /// Its partitions that have no committed offset and are not empty, with their number of records. Their lag is unknown,
    /// because a consumer may start at either end of the log.
    pub uncommitted: Vec<(TopicPartition, Option<i64>)>,
    pub lag: Option<i64>,
    pub lag_ms: Option<i64>,
    pub rate_written: Meter,
    pub rate_read: Meter,
    trend_written: TrendMeter,
    trend_read: TrendMeter,
    /// When its offsets last moved without members.
    advanced_at: Option<i64>,
}

#[derive(Clone)]
pub struct Position {
    pub partition: TopicPartition,
    pub committed: i64,
    /// Only transaction markers and aborted records lie between the committed offset and this one.
    next: i64,
    pub lag: Option<i64>,
    pub rate_read: Meter,
    pub waiting: Waiting,
    /// How far the offset has moved since the previous sample.
    advance: Option<i64>,
    /// The committed offset in the previous sample.
    previous: Option<i64>,
    pub(super) is_beyond_end: bool,
    /// Records were deleted before the group committed them.
    is_below_start: bool,
    /// The log start is above the committed offset, and not above `next`.
    has_deleted_markers: bool,
}

/// The limits of a group's lag.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, ToSchema)]
pub struct LagRange {
    /// The lag in the partitions that have a committed offset.
    pub min: i64,
    /// `min` plus all records of the other partitions.
    pub max: i64,
}

/// A former member of a group.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct DepartedMember {
    id: String,
    client_id: String,
    client_host: String,
    /// The time of the first sample without it.
    left_at: i64,
}

/// How a group's lag has developed in the last minutes. A group that is not behind is `keeping_up`. `stalled`: it is
/// behind and reads nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LagTrend {
    KeepingUp,
    CatchingUp,
    Steady,
    FallingBehind,
    Stalled,
    Unknown,
}

impl Groups {
    /// The queues with a partition whose records were deleted in the last day before they were finished.
    pub fn queues_with_missed_records(&self, now: i64) -> impl Iterator<Item = (&String, &String)> {
        self.queues
            .iter()
            .filter_map(move |(name, it)| Some((name, it.missed_records_in(now)?)))
    }

    pub(super) fn observe(&mut self, sample: &ClusterSample, topics: &mut Topics, events: &mut Events, tick: Tick) {
        self.is_complete = sample.has_all_groups;
        queues::observe(&mut self.queues, sample, topics, tick);
        self.by_name.retain(|name, group| {
            let is_listed = sample.groups.contains_key(name.as_str());
            if !is_listed {
                group.current = GroupFigures::default();
            }
            is_listed || (!sample.has_all_groups && group.has_history())
        });
        let mut histories = self.by_name.values().filter(|group| group.has_history()).count();
        for (id, found) in &sample.groups {
            let group = self.by_name.entry(id.to_string()).or_default();
            group.note_departures(&found.description, events, tick.now);
            group.beyond_end.extend(lost_commits(found, sample));
            group
                .current
                .move_positions(found, &group.beyond_end, &group.deleted_markers, tick);
            let (written, read) = group.current.observe(found, &sample.caught_up, topics, tick);
            let past_markers = group.current.positions.iter().filter(|it| it.has_deleted_markers);
            group.deleted_markers = past_markers
                .map(|it| (it.partition.to_string(), (it.committed, it.next)))
                .collect();
            let beyond_end = group.current.positions.iter().filter(|it| it.is_beyond_end);
            group.beyond_end = beyond_end
                .map(|row| (row.partition.to_string(), row.committed))
                .collect();
            if group.current.members() > 0 || read > Some(0) {
                group.active_at = Some(tick.now);
            }
            if let Some(position) = group.current.positions.iter().find(|it| it.is_below_start) {
                let found = Overtaken(position.partition.to_string(), position.committed, tick.now);
                // An abandoned group stays below the log start for ever, and is reported once.
                let is_known = group
                    .overtaken
                    .as_ref()
                    .is_some_and(|it| (&it.0, it.1) == (&found.0, found.1));
                if !is_known || group.current.members() > 0 {
                    group.overtaken = Some(found);
                }
            }
            if group.has_history() || histories < HISTORIES_MAX {
                histories += usize::from(!group.has_history());
                group
                    .lag_history
                    .record(COARSE, tick, group.current.lag.map(|lag| lag as f64));
                group.written_history.record(COARSE, tick, tick.rate(written));
                group.read_history.record(COARSE, tick, tick.rate(read));
            }
        }
    }
}

/// The commits of a group that an election has left beyond the end of their leader epoch.
fn lost_commits<'a>(group: &'a GroupSample, sample: &'a ClusterSample) -> impl Iterator<Item = (String, i64)> + 'a {
    group.committed.iter().filter_map(|(partition, commit)| {
        let end = sample.epoch_ends.get(partition)?.get(&commit.epoch?)?;
        (commit.offset > *end).then(|| (partition.to_string(), commit.offset.get()))
    })
}

impl Group {
    /// A partition whose records were deleted in the last day before the group committed them.
    pub fn missed_records_in(&self, now: i64) -> Option<&String> {
        self.overtaken.as_ref()?.in_last_day(now)
    }

    fn has_history(&self) -> bool {
        [&self.lag_history, &self.written_history, &self.read_history]
            .iter()
            .any(|it| !it.is_empty())
    }

    fn note_departures(&mut self, after: &GroupDescription, events: &mut Events, now: i64) {
        let count = after.members.len();
        self.shrinkage
            .take_if(|it| count >= it.members_before || now - it.time > DEPARTURE_SHOWN_MS);
        let Some(before) = &self.current.description else {
            return;
        };
        let present: BTreeSet<&str> = after.members.iter().map(|member| member.id.as_str()).collect();
        let cut = |text: &str| text[..text.floor_char_boundary(DEPARTED_NAME_BYTES_MAX)].to_owned();
        for member in before.members.iter().filter(|it| !present.contains(it.id.as_str())) {
            self.departed.truncate(DEPARTED_MAX - 1);
            let departed = DepartedMember {
                id: cut(&member.id),
                client_id: cut(&member.client_id),
                client_host: cut(&member.client_host),
                left_at: now,
            };
            self.departed.insert(0, departed);
        }
        if count < before.members.len() {
            let members_before = self.shrinkage.map_or(before.members.len(), |it| it.members_before);
            self.shrinkage = Some(Shrinkage {
                members_before,
                time: now,
            });
            let message = match count {
                0 => "The last member left".to_owned(),
                _ => format!("{} left", counted(before.members.len() - count, "member")),
            };
            events.add(
                now,
                EventCode::MembersLeft,
                SubjectKind::Group.named(&after.id),
                message,
            );
        }
    }
}

impl GroupFigures {
    pub fn state(&self) -> &str {
        self.description.as_ref().map_or("Unknown", |it| &it.state)
    }

    pub fn members(&self) -> usize {
        self.description.as_ref().map_or(0, |it| it.members.len())
    }

    pub fn is_behind(&self) -> bool {
        self.lag_ms >= Some(BEHIND_MS_MIN)
    }

    pub fn trend(&self) -> LagTrend {
        match self.trend_written.rate().zip(self.trend_read.rate()) {
            _ if self.lag_ms.is_none() => LagTrend::Unknown,
            _ if !self.is_behind() => LagTrend::KeepingUp,
            _ if self.members() == 0 && self.rate_read.rate() <= Some(0.0) => LagTrend::Stalled,
            None => LagTrend::Unknown,
            Some((_, 0.0)) => LagTrend::Stalled,
            Some((written, read)) if read < written * (1.0 - TREND_TOLERANCE) => LagTrend::FallingBehind,
            // The rates leave out these partitions, in which the lag may grow faster than it shrinks in the others.
            Some(_) if !self.uncommitted.is_empty() => LagTrend::Unknown,
            Some((written, read)) if read > written * (1.0 + TREND_TOLERANCE) => LagTrend::CatchingUp,
            Some(_) => LagTrend::Steady,
        }
    }

    pub fn catch_up_ms(&self) -> Option<i64> {
        let gain = self.trend_read.rate()? - self.trend_written.rate()?;
        (self.trend() == LagTrend::CatchingUp).then_some((self.lag? as f64 * 1000.0 / gain) as i64)
    }

    /// `None` unless the lag is unknown only because of partitions without a committed offset.
    pub fn lag_range(&self) -> Option<LagRange> {
        self.uncommitted.first()?;
        let min = complete_sum(self.positions.iter().map(|it| it.lag))?;
        let max = min.saturating_add(complete_sum(self.uncommitted.iter().map(|(_, records)| *records))?);
        Some(LagRange { min, max })
    }

    /// The lag in one of its topics.
    pub fn lag_in(&self, topic: &TopicName) -> Option<i64> {
        let committed = self.positions.iter().filter(|it| it.partition.topic == *topic);
        let is_known = self.uncommitted.iter().all(|(it, _)| it.topic != *topic) && committed.clone().next().is_some();
        complete_sum(committed.map(|it| it.lag)).filter(|_| is_known)
    }

    /// Takes the timestamp of a record that [`Waiting::wanted`] named.
    pub fn learn(&mut self, partition: &TopicPartition, offset: i64, timestamp: Option<i64>, now: i64) {
        if let Ok(index) = self.positions.binary_search_by(|it| it.partition.cmp(partition)) {
            self.positions[index].waiting.learn(offset, timestamp);
            self.update_lag_ms(now);
        }
    }

    /// One partition is enough to be behind. To keep up, all must be known.
    fn update_lag_ms(&mut self, now: i64) {
        let lags = || self.positions.iter().map(|it| it.lag_ms(now));
        let are_all_known = self.uncommitted.is_empty() && lags().all(|it| it.is_some());
        self.lag_ms = lags()
            .flatten()
            .max()
            .filter(|most| *most >= BEHIND_MS_MIN || are_all_known);
    }

    /// Completes the moved positions. Returns the records written and read since the previous sample.
    fn observe(
        &mut self,
        found: &GroupSample,
        caught_up: &CaughtUp,
        topics: &mut Topics,
        tick: Tick,
    ) -> (Option<i64>, Option<i64>) {
        let is_reading = self.is_reading(found, tick.now);
        if self.description.as_ref() != Some(&found.description) {
            self.description = Some(found.description.clone());
        }
        let (mut written, mut read) = (None, None);
        for positions in self
            .positions
            .chunk_by_mut(|one, other| one.partition.topic == other.partition.topic)
        {
            let Some(topic) = topics.by_name.get_mut(positions[0].partition.topic.as_str()) else {
                continue;
            };
            for position in positions {
                let count = position.advance.filter(|advance| is_reading || *advance == 0);
                let count = topics
                    .markers
                    .records_before(&position.partition, position.committed, count);
                position.rate_read.add(tick, count);
                let Some(log) = topic.add_read(position.partition.partition, count) else {
                    continue;
                };
                // The two rates are compared, so they must cover the same partitions and times.
                if count.is_some() && log.written.is_some() {
                    (written, read) = (known_sum([written, log.written]), known_sum([read, count]));
                }
                if let Some((start, end)) = log.start.zip(log.end) {
                    // A sample reads the ends first, so only an offset from the previous one proves this.
                    position.is_beyond_end |= position.previous.min(Some(position.committed)) > Some(end);
                    if caught_up.contains(&position.partition, Offset::new(position.committed)) {
                        position.next = end;
                    } else if position.next > end {
                        // The log was truncated.
                        position.next = position.committed;
                    }
                    let next = position.next;
                    position.is_below_start = next < start;
                    position.has_deleted_markers = position.committed < start && start <= next;
                    position.lag = Some((end - next).max(0)).filter(|_| !position.is_beyond_end);
                    position.waiting.observe(next.max(start), end, tick.now);
                }
            }
        }
        self.list_uncommitted(found, topics);
        let is_known = !self.positions.is_empty() && self.uncommitted.is_empty();
        self.lag = complete_sum(self.positions.iter().map(|it| it.lag)).filter(|_| is_known);
        self.update_lag_ms(tick.now);
        self.list_topics(found, topics);
        self.rate_written.add(tick, written);
        self.rate_read.add(tick, read);
        self.trend_written.add(tick, written);
        self.trend_read.add(tick, read);
        (written, read)
    }

    fn move_positions(
        &mut self,
        found: &GroupSample,
        beyond_end: &BTreeMap<String, i64>,
        deleted_markers: &BTreeMap<String, (i64, i64)>,
        tick: Tick,
    ) {
        let mut earlier = std::mem::take(&mut self.positions).into_iter().peekable();
        let positions = found.committed.iter().map(|(partition, Commit { offset, .. })| {
            while earlier.next_if(|it| it.partition < *partition).is_some() {}
            let before = earlier.next_if(|it| it.partition == *partition);
            let previous = before.as_ref().map(|it| it.committed);
            let advance = tick.growth(previous, Some(offset.get()));
            let is_beyond_end = !beyond_end.is_empty() && beyond_end.get(&partition.to_string()) == Some(&offset.get());
            let passed = match &before {
                Some(it) => Some((it.committed, it.next)),
                None if deleted_markers.is_empty() => None,
                None => deleted_markers.get(&partition.to_string()).copied(),
            };
            let passed = passed.filter(|(committed, _)| *committed == offset.get());
            let (rate_read, waiting) = before.map(|it| (it.rate_read, it.waiting)).unwrap_or_default();
            Position {
                partition: partition.clone(),
                committed: offset.get(),
                next: passed.map_or(offset.get(), |(_, next)| next),
                lag: None,
                rate_read,
                waiting,
                advance,
                previous,
                is_beyond_end,
                is_below_start: false,
                // This stays if the sample lacks the bounds of the log.
                has_deleted_markers: passed.is_some_and(|(committed, next)| committed < next),
            }
        });
        self.positions = positions.collect();
    }

    /// Tells reading from a reset. Both can move the offsets of a group without members, but only reading goes on.
    fn is_reading(&mut self, found: &GroupSample, now: i64) -> bool {
        if self.members() + found.description.members.len() > 0 {
            self.advanced_at = None;
            return true;
        }
        self.positions.iter().any(|it| it.advance > Some(0))
            && self
                .advanced_at
                .replace(now)
                .is_some_and(|time| now - time <= COMMIT_DISTANCE_MS_MAX)
    }

    fn list_uncommitted(&mut self, found: &GroupSample, topics: &Topics) {
        let assigned = found.description.members.iter().flat_map(|it| &it.assignment);
        let committed = found.committed.chunk_by(|one, other| one.0.topic == other.0.topic);
        let subscribed = committed
            .filter(|_| found.description.awaits_assignment())
            .flat_map(|rows| {
                let name = &rows[0].0.topic;
                let count = topics.by_name.get(name.as_str()).map_or(0, |it| it.partitions.len());
                (0..)
                    .take(count)
                    .map(|index| name.partition(PartitionIndex::new(index)))
            });
        let all = assigned.cloned().chain(subscribed);
        let uncommitted = all.filter(|name| found.committed.binary_search_by(|(it, _)| it.cmp(name)).is_err());
        let counted = uncommitted.filter_map(|name| {
            let log = topics.partition(&name)?;
            let records = log.start.zip(log.end).map(|(start, end)| (end - start).max(0));
            (records != Some(0)).then_some((name, records))
        });
        self.uncommitted = counted.collect();
    }

    fn list_topics(&mut self, found: &GroupSample, topics: &mut Topics) {
        let assigned = found.description.members.iter().flat_map(|it| &it.assignment);
        let partitions = found.committed.iter().map(|(partition, _)| partition).chain(assigned);
        let names: BTreeSet<&TopicName> = partitions.map(|partition| &partition.topic).collect();
        self.topics = names.into_iter().cloned().collect();
        for name in &self.topics {
            if let Some(topic) = topics.by_name.get_mut(name.as_str()) {
                topic.current.groups += 1;
            }
        }
    }
}

impl Position {
    pub fn lag_ms(&self, now: i64) -> Option<i64> {
        self.lag.and(self.waiting.lag_ms(now))
    }
}

impl Group {
    pub(crate) fn after_deleted_markers(&self, partition: &TopicPartition, committed: Offset) -> Offset {
        match self.deleted_markers.get(&partition.to_string()) {
            Some(&(from, next)) if from == committed.get() => Offset::new(next),
            _ => committed,
        }
    }
}
