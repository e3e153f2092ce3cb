//! The lag of consumer groups and queues, from the last sample of the cluster.
//!
//! An unknown lag must not look small. Each lag is therefore a range, and the metric with the plain name is its upper end,
//! which may be infinite.

use std::collections::BTreeMap;

use monitor::stats::Stats;
use monitor::stats::groups::GroupFigures;
use monitor::stats::meter::MINUTE_MS;

use super::{Figure, OTHER};

/// Maximum pairs of group and topic. Those with the least lag are summed.
const LAGS_MAX: usize = 5000;
const GROUP_NAME_BYTES_MAX: usize = 256;
/// An older sample gives no upper limit.
const SAMPLE_AGE_MS_MAX: i64 = 3 * MINUTE_MS;
/// The topic label of a group whose coordinator does not answer.
const UNKNOWN_TOPIC: &str = "(unknown)";
const UNKNOWN: Lag = Lag {
    min: 0.0,
    max: f64::INFINITY,
};

#[derive(Clone, Copy, Default)]
struct Lag {
    min: f64,
    max: f64,
}

pub(super) fn figures(stats: &Stats, now: i64) -> Vec<Figure> {
    let is_current = now - stats.sampled_at <= SAMPLE_AGE_MS_MAX;
    let mut figures = vec![Figure::gauge(
        "millstream_cluster_groups_complete",
        "1 if this broker has a recent sample in which all group coordinators answered.",
        (is_current && stats.groups.is_complete).into(),
    )];
    // Before the first sample, there are only the names from the saved history.
    if stats.sampled_at == 0 {
        return figures;
    }
    let overtaken = stats
        .groups
        .by_name
        .values()
        .filter(|it| it.missed_records_in(now).is_some());
    figures.push(Figure::gauge(
        "millstream_cluster_groups_with_missed_records",
        "Groups whose records were deleted before they committed them, in the last 24 hours.",
        (overtaken.count() + stats.groups.queues_with_missed_records(now).count()) as f64,
    ));
    for ((group, topic), lag) in bounded(lags(stats)) {
        let range = [
            Figure::gauge(
                "millstream_cluster_group_lag_records",
                "Records that a group has not committed. If that is unknown, the most that it can be.",
                if is_current { lag.max } else { UNKNOWN.max },
            ),
            Figure::gauge(
                "millstream_cluster_group_lag_min_records",
                "The lag of a group in the partitions in which it is known.",
                lag.min,
            ),
        ];
        figures.extend(range.map(|it| it.with("group", &group).with("topic", topic)));
    }
    figures
}

/// By group and topic. Groups whose names look the same are summed.
fn lags(stats: &Stats) -> BTreeMap<(String, &str), Lag> {
    let mut lags = BTreeMap::<_, Lag>::new();
    for (name, group) in &stats.groups.by_name {
        let name = label(name);
        if group.current.description.is_none() {
            lags.insert((name, UNKNOWN_TOPIC), UNKNOWN);
            continue;
        }
        for (topic, lag) in by_topic(&group.current) {
            if stats.topics.by_name.contains_key(topic) {
                lags.entry((name.clone(), topic)).or_default().add(lag);
            }
        }
    }
    for (name, queue) in &stats.groups.queues {
        if queue.progress.is_none() {
            lags.insert((label(name.as_str()), UNKNOWN_TOPIC), UNKNOWN);
        }
        for row in queue.progress.iter().flatten() {
            let lag = row.lag.map_or(UNKNOWN, |it| Lag {
                min: it as f64,
                max: it as f64,
            });
            lags.entry((label(name.as_str()), row.partition.topic.as_str()))
                .or_default()
                .add(lag);
        }
    }
    lags
}

fn label(group: &str) -> String {
    group[..group.floor_char_boundary(GROUP_NAME_BYTES_MAX)].replace(char::is_control, "?")
}

fn by_topic(group: &GroupFigures) -> BTreeMap<&str, Lag> {
    let mut lags: BTreeMap<_, _> = group.topics.iter().map(|it| (it.as_str(), Lag::default())).collect();
    let committed = group.positions.iter().map(|it| (&it.partition, it.lag, it.lag));
    let uncommitted = group.uncommitted.iter().map(|(it, records)| (it, None, *records));
    for (partition, min, max) in committed.chain(uncommitted) {
        lags.entry(partition.topic.as_str()).or_default().add(Lag {
            min: min.map_or(UNKNOWN.min, |it| it as f64),
            max: max.map_or(UNKNOWN.max, |it| it as f64),
        });
    }
    lags
}

fn bounded(lags: BTreeMap<(String, &str), Lag>) -> Vec<((String, &str), Lag)> {
    let mut lags = Vec::from_iter(lags);
    if lags.len() > LAGS_MAX {
        lags.sort_by(|(_, one), (_, other)| other.max.total_cmp(&one.max));
        let mut rest = Lag::default();
        lags.drain(LAGS_MAX..).for_each(|(_, lag)| rest.add(lag));
        lags.push(((OTHER.to_owned(), OTHER), rest));
    }
    lags
}

impl Lag {
    fn add(&mut self, other: Lag) {
        self.min += other.min;
        self.max += other.max;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::tests::lines;
    use monitor::stats::groups::Group;
    use monitor::stats::script::Script;

    fn values(stats: &Stats, age_ms: i64) -> Vec<String> {
        let lines = lines(figures(stats, stats.sampled_at + age_ms));
        let short = |line: &String| line.replace("millstream_cluster_", "").replace("group=\"g\",", "");
        lines.iter().map(short).collect()
    }

    fn expected(topic: &str, min: &str, max: &str, complete: u8) -> [String; 4] {
        [
            format!("group_lag_min_records{{topic=\"{topic}\"}} {min}"),
            format!("group_lag_records{{topic=\"{topic}\"}} {max}"),
            format!("groups_complete {complete}"),
            "groups_with_missed_records 0".to_owned(),
        ]
    }

    #[test]
    fn a_lag_that_is_unknown_is_not_small() {
        let mut script = Script::new();
        script.run(10_000, 5, 2);
        assert_eq!(values(&script.stats, 0), expected("t", "30", "30", 1));
        assert_eq!(values(&script.stats, 4 * MINUTE_MS), expected("t", "30", "inf", 0));

        let mut sample = script.sample();
        sample.ends.clear();
        script.observe(&sample);
        assert_eq!(values(&script.stats, 0), expected("t", "0", "inf", 1));

        sample.groups.clear();
        sample.has_all_groups = false;
        script.observe(&sample);
        assert_eq!(values(&script.stats, 0), expected(UNKNOWN_TOPIC, "0", "inf", 0));
    }

    #[test]
    fn a_partition_without_a_commit_counts_with_all_its_records() {
        let mut script = Script::new();
        script.run(10_000, 5, 2);
        let mut sample = script.sample();
        for group in sample.groups.values_mut() {
            group.description.members[0].assignment = group.committed.drain(..).map(|(it, _)| it).collect();
        }
        script.observe(&sample);
        assert_eq!(values(&script.stats, 0), expected("t", "0", "50", 1));
    }

    #[test]
    fn the_smallest_lags_beyond_the_limit_are_summed() {
        let mut script = Script::new();
        script.run(10_000, 1, 0);
        let groups = &mut script.stats.groups.by_name;
        let model: Group = groups["g"].clone();
        groups.get_mut("g").unwrap().current.positions[0].lag = Some(11);
        groups.extend((0..LAGS_MAX + 2).map(|number| (number.to_string(), model.clone())));
        let lines = values(&script.stats, 0);
        assert_eq!(lines.len(), 2 * (LAGS_MAX + 1) + 2);
        for line in [r#"{topic="t"} 11"#, r#"{group="(other)",topic="(other)"} 30"#] {
            assert!(lines.contains(&format!("group_lag_records{line}")), "{line}");
        }
    }
}
