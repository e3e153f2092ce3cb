//! The settings of one consumer group or share group: its own values within the broker's bounds, or else the broker's defaults.

use std::time::Duration;

use crate::check::iso_duration;
use crate::group_checks::clamped;
use crate::layers::{BrokerValues, Configs};
use crate::{BrokerSettings, Scope, lookup};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupOptions {
    pub consumer: MemberTiming,
    pub share: MemberTiming,
    /// `None` unless the group sets it.
    pub offset_reset: Option<OffsetReset>,
    pub reads_committed: bool,
    pub deliveries_max: i16,
    pub locks_max: i64,
    pub lock_duration: Duration,
    pub allows_renewal: bool,
    pub dead_letter_topic: Option<String>,
    pub copies_dead_letters: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemberTiming {
    pub heartbeat_interval: Duration,
    pub session_timeout: Duration,
    pub assignment_interval: Duration,
}

/// Where a share group starts in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetReset {
    Earliest,
    Latest,
    Ago(Duration),
}

impl OffsetReset {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => iso_duration(text.strip_prefix("by_duration:")?).map(OffsetReset::Ago),
        }
    }
}

impl GroupOptions {
    /// An invalid override is ignored.
    #[must_use]
    pub fn resolve(overrides: &Configs, broker: &BrokerSettings) -> Self {
        match overrides.is_empty() {
            true => broker.group_defaults.clone(),
            false => GroupOptions::read(overrides, &broker.group_values),
        }
    }

    pub(crate) fn read(overrides: &Configs, broker: &BrokerValues) -> Self {
        let text = |name: &str| {
            let key = lookup(Scope::Group, name).expect("the table has this key");
            let own = overrides.get(name).filter(|it| key.parse(it).is_ok());
            let text = own
                .map(|it| clamped(key, it, broker))
                .or_else(|| broker.by_synonyms(key.synonyms));
            text.as_deref()
                .or(key.default_text())
                .unwrap_or_default()
                .trim()
                .to_owned()
        };
        let millis = |name: &str| Duration::from_millis(text(name).parse().unwrap_or_default());
        let timing = |kind: &str| MemberTiming {
            heartbeat_interval: millis(&format!("{kind}.heartbeat.interval.ms")),
            session_timeout: millis(&format!("{kind}.session.timeout.ms")),
            assignment_interval: millis(&format!("{kind}.assignment.interval.ms")),
        };
        GroupOptions {
            consumer: timing("consumer"),
            share: timing("share"),
            offset_reset: overrides
                .get("share.auto.offset.reset")
                .and_then(|it| OffsetReset::parse(it.trim())),
            reads_committed: text("share.isolation.level") == "read_committed",
            deliveries_max: text("share.delivery.count.limit").parse().unwrap_or(i16::MAX),
            locks_max: text("share.partition.max.record.locks").parse().unwrap_or_default(),
            lock_duration: millis("share.record.lock.duration.ms"),
            allows_renewal: text("share.renew.acknowledge.enable").eq_ignore_ascii_case("true"),
            dead_letter_topic: Some(text("errors.deadletterqueue.topic.name")).filter(|it| !it.is_empty()),
            copies_dead_letters: text("errors.deadletterqueue.copy.record.enable").eq_ignore_ascii_case("true"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BrokerConfigs;

    #[test]
    fn a_groups_own_value_wins_within_the_brokers_bounds() {
        let configs = |pairs: &[(&str, &str)]| pairs.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        let broker = BrokerConfigs::from_static(configs(&[("group.share.delivery.count.limit", "3")]));
        let own = configs(&[
            ("share.record.lock.duration.ms", "900000"),
            ("consumer.session.timeout.ms", "50000"),
            ("share.auto.offset.reset", "by_duration:P1DT2M0.5S"),
        ]);
        let it = GroupOptions::read(&own, &broker.values().of_groups());
        assert_eq!((it.deliveries_max, it.lock_duration.as_secs()), (3, 60));
        assert_eq!([it.consumer, it.share].map(|it| it.session_timeout.as_secs()), [50, 45]);
        assert_eq!(
            it.offset_reset,
            Some(OffsetReset::Ago(Duration::from_millis(86_520_500)))
        );
    }
}
