//! What a consumer reads: a subscription, or partitions that its client chose.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{TopicName, TopicPartition};
use regex_lite::{Regex, RegexBuilder};

use super::error::Error;

/// Maximum topics that a subscription lists.
pub const TOPICS_MAX: usize = 1000;
const PATTERN_BYTES_MAX: usize = 1024;
const COMPILED_PATTERN_BYTES_MAX: usize = 64 * 1024;

#[derive(Clone, PartialEq, Debug, Default)]
pub enum Source {
    #[default]
    Nothing,
    Topics(BTreeSet<TopicName>),
    Pattern(Pattern),
    /// The consumer does not join its group.
    Partitions(BTreeSet<TopicPartition>),
}

impl Source {
    pub fn pattern(text: &str) -> Result<Self, Error> {
        if text.len() > PATTERN_BYTES_MAX {
            return Err(Error::InvalidPattern(format!(
                "is longer than {PATTERN_BYTES_MAX} bytes"
            )));
        }
        let compile = |text: &str| RegexBuilder::new(text).size_limit(COMPILED_PATTERN_BYTES_MAX).build();
        // The text is checked alone first, because `a)(b` would be valid between the parentheses.
        match compile(text).and_then(|_| compile(&format!("^(?:{text})$"))) {
            Ok(regex) => Ok(Source::Pattern(Pattern(Arc::new(regex)))),
            Err(error) => Err(Error::InvalidPattern(error.to_string())),
        }
    }

    pub(super) fn subscribes_to(&self, topic: &TopicName) -> bool {
        match self {
            Source::Topics(topics) => topics.contains(topic),
            Source::Pattern(pattern) => pattern.matches(topic),
            Source::Nothing | Source::Partitions(_) => false,
        }
    }

    /// As in Kafka's consumer, changing the kind of source requires unsubscribing first.
    pub(super) fn can_become(&self, other: &Source) -> bool {
        [self, other].contains(&&Source::Nothing) || std::mem::discriminant(self) == std::mem::discriminant(other)
    }
}

/// A regular expression for whole topic names.
#[derive(Clone, Debug)]
pub struct Pattern(Arc<Regex>);

impl Pattern {
    /// Internal topics never match.
    pub(super) fn matches(&self, topic: &TopicName) -> bool {
        !topic.as_str().starts_with("__") && self.0.is_match(topic.as_str())
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}
