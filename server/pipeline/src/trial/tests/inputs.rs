//! Random records, in partitions that differ in their length, in how fast their time runs, and in their disorder.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::Value;

use super::shapes::TICK_MS;

/// In 2004.
const START_MS: i64 = 100_000 * TICK_MS;
/// How far the field `at` is ahead of the timestamp.
pub(super) const AT_LEAD_MS: i64 = TICK_MS;
/// The keys of the lookup table. The value of each is ten times as much.
pub(super) const TABLE_KEYS: [i64; 2] = [0, 2];

pub(super) type Object = BTreeMap<String, Value>;

pub(super) struct Inputs {
    /// The left side first, and each side in the order of its partitions.
    pub(super) logs: Vec<Log>,
    /// The timestamp that all partitions have reached when the pipeline is edited.
    pub(super) edit_ms: i64,
}

pub(super) struct Log {
    pub(super) is_right: bool,
    pub(super) partition: i32,
    pub(super) events: Vec<Event>,
    /// How many of them come before the edit.
    pub(super) before_edit: usize,
}

pub(super) struct Event {
    pub(super) key: Option<String>,
    pub(super) value: Option<Object>,
    pub(super) timestamp: i64,
}

/// The speed and the records of each partition.
pub(super) type Topic = Vec<(i64, Vec<Draw>)>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Draw {
    key: Option<i64>,
    n: Option<i64>,
    g: i64,
    is_tombstone: bool,
    /// In ticks.
    gain: i64,
    behind: i64,
}

impl Inputs {
    /// With an edit, a record in the middle of each partition brings it to one time. That record has no key, and nothing else
    /// happens at its time. So the old version does all that is due before that time, and the new one the rest.
    pub(super) fn new(left: &Topic, right: Option<&Topic>, has_edit: bool) -> Self {
        let (mut logs, mut rests) = (Vec::new(), Vec::new());
        // The model of a join has no tombstones.
        let mut maker = Maker {
            has_tombstones: right.is_none(),
            id: 0,
        };
        for (is_right, topic) in [(false, left)].into_iter().chain(right.map(|it| (true, it))) {
            for (partition, (speed, draws)) in (0..).zip(topic) {
                let (first, rest) = draws.split_at(if has_edit { draws.len() / 2 } else { draws.len() });
                rests.push((*speed, rest));
                logs.push(Log {
                    is_right,
                    partition,
                    events: maker.events(first, *speed, START_MS),
                    before_edit: first.len() + usize::from(has_edit),
                });
            }
        }
        if !has_edit {
            let edit_ms = i64::MAX / 2;
            return Inputs { logs, edit_ms };
        }
        let events = logs.iter().flat_map(|log| &log.events);
        let latest = events.map(|it| it.timestamp).max().unwrap_or(START_MS);
        let edit_ms = latest + TICK_MS / 2;
        for (log, (speed, rest)) in logs.iter_mut().zip(rests) {
            log.events.push(Event {
                key: None,
                value: Some(object([("at", edit_ms + AT_LEAD_MS)])),
                timestamp: edit_ms,
            });
            log.events.extend(maker.events(rest, speed, latest));
        }
        Inputs { logs, edit_ms }
    }
}

struct Maker {
    has_tombstones: bool,
    id: i64,
}

impl Maker {
    fn events(&mut self, draws: &[Draw], speed: i64, mut clock: i64) -> Vec<Event> {
        let mut events = Vec::new();
        for draw in draws {
            (clock, self.id) = (clock + speed * draw.gain * TICK_MS, self.id + 1);
            let timestamp = clock - draw.behind * TICK_MS;
            let fields = [("id", self.id), ("g", draw.g), ("at", timestamp + AT_LEAD_MS)];
            let value = object(fields.into_iter().chain(draw.n.map(|n| ("n", n))));
            events.push(Event {
                key: draw.key.map(|key| key.to_string()),
                value: Some(value).filter(|_| !(draw.is_tombstone && self.has_tombstones)),
                timestamp,
            });
        }
        events
    }
}

pub(super) fn object(fields: impl IntoIterator<Item = (&'static str, i64)>) -> Object {
    let fields = fields.into_iter();
    fields
        .map(|(name, number)| (name.to_owned(), Value::from(number)))
        .collect()
}

pub(super) fn any_topic() -> impl Strategy<Value = Topic> {
    let (key, n) = (
        prop::option::weighted(0.93, 0..3_i64),
        prop::option::weighted(0.93, 0..12_i64),
    );
    let behind = prop_oneof![3 => Just(0_i64), 1 => 0..8_i64];
    let draw = (key, n, 0..3_i64, prop::bool::weighted(0.05), 0..3_i64, behind);
    let draw = draw.prop_map(|(key, n, g, is_tombstone, gain, behind)| Draw {
        key,
        n,
        g,
        is_tombstone,
        gain,
        behind,
    });
    prop::collection::vec((1..4_i64, prop::collection::vec(draw, 0..24)), 1..4)
}
