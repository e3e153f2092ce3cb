//! Keeps the topics that a worker creates for itself within the limits of its cluster.
//!
//! An older Kafka lacks some keys, and a hosted service has a policy for new topics. No request tells those limits, and their
//! messages follow no rule. So after a refusal, validating requests find what the cluster accepts, one setting at a time.
//!
//! Invariants:
//! - A setting on which results depend is left out only if the cluster's default is known to be as good. Otherwise the error
//!   names it.
//! - A topic gets fewer replicas only because of a policy, never because brokers are down.

use std::collections::BTreeMap;

use client::admin::{CreatedTopic, NewTopic};
use client::{CallContext, Client, Error};
use model::ErrorCode;
use tracing::warn;

const MIB: i64 = 1 << 20;
/// The sizes that are tried instead of a refused one, the nearest first.
const LARGER_SEGMENTS: [i64; 4] = [16 * MIB, 50 * MIB, 100 * MIB, 256 * MIB];
const SMALLER_BATCHES: [i64; 7] = [16 * MIB, 10_000_000, 8 * MIB, 8_000_000, 4 * MIB, 2 * MIB, MIB + 12];
/// Room for the headers of a dead letter, a late record or a repartitioned one, beyond the limit of the input.
pub(crate) const ADDED_HEADER_BYTES: i32 = 64 << 10;
/// Most services want three.
const REPLICATION_FACTORS: [u16; 5] = [3, 4, 5, 2, 1];
/// For a cluster that refuses -1.
const THOUSAND_YEARS_MS: i64 = 1000 * 365 * 86_400_000;
/// Before Kafka 3.6, this one key limits timestamps in both directions.
const TIMESTAMP_DIFFERENCE_KEY: &str = "message.timestamp.difference.max.ms";

/// Creates a topic, with the nearest settings that the cluster accepts.
pub(crate) async fn create(client: &Client, context: &CallContext, topic: &NewTopic) -> Result<CreatedTopic, Error> {
    let refusal = match client.create_topic(context, topic, false).await {
        Err(error) if is_limit(&error) => error,
        created => return created,
    };

    let fitted = Box::pin(Trial::new(client, context, topic).fit(refusal)).await?;
    client.create_topic(context, &fitted, false).await
}

/// Changes a topic that does not exist to the nearest settings that the cluster accepts. Returns what the cluster would create.
pub(crate) async fn fit(client: &Client, context: &CallContext, topic: &mut NewTopic) -> Result<CreatedTopic, Error> {
    let refusal = match client.create_topic(context, topic, true).await {
        Err(error) if is_limit(&error) => error,
        checked => return checked,
    };

    *topic = Box::pin(Trial::new(client, context, topic).fit(refusal)).await?;
    client.create_topic(context, topic, true).await
}

/// Whether the cluster has refused a setting, and not the caller or the name.
pub(crate) fn is_limit(error: &Error) -> bool {
    matches!(
        error.code(),
        ErrorCode::PolicyViolation | ErrorCode::InvalidConfig | ErrorCode::InvalidReplicationFactor
    )
}

struct Trial<'a> {
    client: &'a Client,
    context: &'a CallContext,
    wanted: &'a NewTopic,
    /// What the cluster has accepted so far.
    accepted: NewTopic,
}

impl<'a> Trial<'a> {
    fn new(client: &'a Client, context: &'a CallContext, wanted: &'a NewTopic) -> Self {
        let accepted = NewTopic {
            configs: BTreeMap::new(),
            ..wanted.clone()
        };
        Trial {
            client,
            context,
            wanted,
            accepted,
        }
    }

    /// `refusal` is that of the wanted topic.
    async fn fit(mut self, refusal: Error) -> Result<NewTopic, Error> {
        let Some(defaults) = self.fit_replicas().await? else {
            return Err(refusal);
        };

        for (key, value) in &self.wanted.configs {
            let Some(error) = self.try_setting(key, value).await? else {
                continue;
            };
            if self.try_alternatives(key, value).await? {
                continue;
            }

            let default = defaults.configs.get(key).and_then(|(default, _)| default.as_deref());
            if default.is_some_and(|default| is_as_good(key, value, default)) {
                continue;
            }
            if let Some(consequence) = consequence_without(key, value) {
                let topic = &self.wanted.name;
                return Err(Error::Refused {
                    what: format!("topic {topic} needs {key}={value}, or {consequence}, but the cluster refuses that"),
                    code: error.code(),
                    message: error.message().map(str::to_owned),
                });
            }
            warn!(topic = %self.wanted.name, key, value, default, "the cluster refuses a setting; using its default");
        }
        Ok(self.accepted)
    }

    /// Returns the topic that the cluster would create without any configuration. `None` if no number of replicas helps.
    async fn fit_replicas(&mut self) -> Result<Option<CreatedTopic>, Error> {
        let is_policy = match self.validate(&self.accepted).await? {
            Ok(topic) => return Ok(Some(topic)),
            Err(error) => error.code() == ErrorCode::PolicyViolation,
        };

        let wanted = self.wanted.replication_factor;
        let is_allowed = |factor: &u16| is_policy || wanted.is_some_and(|wanted| *factor > wanted);
        for factor in Vec::from_iter(REPLICATION_FACTORS.into_iter().filter(is_allowed)) {
            self.accepted.replication_factor = Some(factor);
            if let Ok(topic) = self.validate(&self.accepted).await? {
                warn!(topic = %self.wanted.name, wanted, factor, "the cluster demands another replication factor");
                return Ok(Some(topic));
            }
        }
        Ok(None)
    }

    /// Returns whether the cluster accepts one of them.
    async fn try_alternatives(&mut self, key: &str, value: &str) -> Result<bool, Error> {
        for (other_key, other_value) in alternatives(key, value) {
            if self.try_setting(other_key, &other_value.to_string()).await?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Keeps the setting, or returns its refusal.
    async fn try_setting(&mut self, key: &str, value: &str) -> Result<Option<Error>, Error> {
        let mut topic = self.accepted.clone();
        topic.configs.insert(key.to_owned(), value.to_owned());

        let refusal = self.validate(&topic).await?.err();
        if refusal.is_none() {
            self.accepted = topic;
        }
        Ok(refusal)
    }

    /// The inner error is a limit of the cluster.
    async fn validate(&self, topic: &NewTopic) -> Result<Result<CreatedTopic, Error>, Error> {
        match self.client.create_topic(self.context, topic, true).await {
            Err(error) if !is_limit(&error) => Err(error),
            checked => Ok(checked),
        }
    }
}

/// Settings that serve as well as a refused one, the best first.
fn alternatives<'a>(key: &'a str, value: &str) -> Vec<(&'a str, i64)> {
    let Ok(wanted) = value.parse::<i64>() else {
        return Vec::new();
    };
    let values = match key {
        "segment.bytes" => Vec::from_iter(LARGER_SEGMENTS.into_iter().filter(|size| *size > wanted)),
        "max.message.bytes" => {
            let mut sizes = Vec::from(SMALLER_BATCHES);
            sizes.push(wanted.saturating_sub(ADDED_HEADER_BYTES.into()));
            sizes.retain(|size| (MIB..wanted).contains(size));
            sizes.sort_unstable_by(|one, other| other.cmp(one));
            sizes
        }
        "retention.ms" if wanted < 0 => vec![THOUSAND_YEARS_MS],
        "retention.bytes" if wanted < 0 => vec![i64::MAX],
        "message.timestamp.before.max.ms" | "message.timestamp.after.max.ms" if wanted == i64::MAX => {
            return vec![(TIMESTAMP_DIFFERENCE_KEY, wanted)];
        }
        _ => Vec::new(),
    };
    values.into_iter().map(|value| (key, value)).collect()
}

fn is_as_good(key: &str, wanted: &str, default: &str) -> bool {
    let limit = |text: &str| {
        text.parse::<i64>()
            .ok()
            .map(|limit| if limit < 0 { i64::MAX } else { limit })
    };
    let keeps_longer = key.starts_with("retention.") && limit(wanted).is_some() && limit(default) >= limit(wanted);
    default == wanted || keeps_longer
}

/// What goes wrong unnoticed without a setting. The other keys cost only disk space or speed, or make a write fail with its cause.
fn consequence_without(key: &str, value: &str) -> Option<&'static str> {
    match (key, value) {
        ("cleanup.policy", "delete") => Some("compaction would remove its records"),
        ("cleanup.policy", _) => Some("retention would delete its state"),
        ("retention.ms" | "retention.bytes", _) => Some("retention could delete its records before they are read"),
        ("message.timestamp.type", _) => Some("its records would lose their event times"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_size_gives_way_to_the_nearest_others() {
        let values = |key, value: i64| {
            Vec::from_iter(
                alternatives(key, &value.to_string())
                    .into_iter()
                    .map(|(_, value)| value),
            )
        };
        assert_eq!(values("segment.bytes", 16 * MIB), [50 * MIB, 100 * MIB, 256 * MIB]);
        assert_eq!(
            values("max.message.bytes", 3 * MIB + (64 << 10)),
            [3 * MIB, 2 * MIB, MIB + 12]
        );
        assert!(values("retention.ms", 3_600_000).is_empty());
    }

    #[test]
    fn a_default_replaces_a_retention_only_if_it_keeps_as_much() {
        for (wanted, default, expected) in [
            ("-1", "-1", true),
            ("5", "-1", true),
            ("5", "6", true),
            ("5", "4", false),
        ] {
            assert_eq!(is_as_good("retention.ms", wanted, default), expected);
        }
        assert!(!is_as_good("retention.ms", "-1", "604800000"));
        assert!(!is_as_good("cleanup.policy", "compact", "compact,delete"));
    }
}
