//! Finds the topics that match a consumer's pattern. Like Kafka's RE2, the engine takes linear time.

use std::time::{Duration, Instant};

use protocol::Text;
use regex::bytes::RegexBuilder;
use security::{CallContext, Operation, Resource};

use crate::internal_topics::is_own;
use crate::node::Broker;

/// The pattern is part of a record's key.
const PATTERN_BYTES_MAX: usize = i16::MAX as usize;
const COMPILED_BYTES_MAX: usize = 2 << 20;
/// The other groups of the coordinator wait meanwhile.
const TIME_MAX: Duration = Duration::from_secs(2);
/// The most time that one topic adds to the total. A longer match means that the node was paused, which is not the pattern's fault.
const TIME_PER_TOPIC_MAX: Duration = Duration::from_millis(20);

/// The pattern must match a whole name. The nodes' own topics never match.
pub(super) fn matching(broker: &Broker, caller: &CallContext, pattern: &str) -> Result<Vec<Text>, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("the pattern is longer than {PATTERN_BYTES_MAX} bytes"));
    }
    // Topic names are ASCII, and a class such as `\w` is large in Unicode.
    let compile = |text: &str| {
        RegexBuilder::new(text)
            .unicode(text.contains(r"\p"))
            .size_limit(COMPILED_BYTES_MAX)
            .build()
    };
    let pattern = unquoted(pattern);
    // `a)|(b` is only valid within the parentheses.
    let regex = compile(&pattern)
        .and_then(|_| compile(&format!("^(?:{pattern})$")))
        .map_err(|error| error.to_string())?;
    let (mut found, mut spent) = (Vec::new(), Duration::ZERO);
    for topic in broker.view().image.topics.iter() {
        let (name, start) = (topic.name.as_str(), Instant::now());
        // The time that a match takes would tell about the names of hidden topics.
        if !is_own(&topic.name)
            && broker
                .authorizer()
                .allows(caller, Operation::Describe, Resource::Topic(name))
            && regex.is_match(name.as_bytes())
        {
            found.push(name.into());
        }
        spent += start.elapsed().min(TIME_PER_TOPIC_MAX);
        if spent > TIME_MAX {
            return Err(format!(
                "matching the pattern takes more than {} seconds",
                TIME_MAX.as_secs()
            ));
        }
    }
    Ok(found)
}

/// Replaces `\Q…\E`, which Java's `Pattern.quote` writes.
fn unquoted(mut rest: &str) -> String {
    let mut pattern = String::new();
    while let Some((before, after)) = rest.split_once(r"\Q") {
        let (literal, after) = after.split_once(r"\E").unwrap_or((after, ""));
        pattern.extend([before, &regex::escape(literal)]);
        rest = after;
    }
    pattern + rest
}

#[cfg(test)]
mod tests {
    #[test]
    fn quoted_text_is_literal() {
        assert_eq!(super::unquoted(r"a|\Qb.c\E.*\Q+"), r"a|b\.c.*\+");
    }
}
