//! The name of an object, relative to the URL of its bucket.

use std::fmt;

/// The limit of S3.
const NAME_BYTES_MAX: usize = 1024;
/// The limit of most file systems.
const PART_BYTES_MAX: usize = 255;

/// Parts with `/` between them. No part is empty or begins with a dot, so a name stays below the URL and clear of drafts.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct ObjectName(String);

impl ObjectName {
    /// `None` unless each part consists of letters, digits and `-_.=`, which mean the same in a URL and in a path.
    #[must_use]
    pub fn new(text: &str) -> Option<Self> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte);
        let is_part = |part: &str| {
            (1..=PART_BYTES_MAX).contains(&part.len()) && !part.starts_with('.') && part.bytes().all(is_allowed)
        };

        (text.len() <= NAME_BYTES_MAX && text.split('/').all(is_part)).then(|| ObjectName(text.to_owned()))
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_leave_its_url() {
        let long = "a".repeat(PART_BYTES_MAX + 1);
        for text in [
            "", "/a", "a/", "a//b", "..", "a/../b", "./a", ".a", "a\\b", "%2e%2e", "a?b", "a#b", "a\0", "a b", &long,
        ] {
            assert_eq!(ObjectName::new(text), None, "{text}");
        }
        assert!(ObjectName::new("shop/date=2026-01-31/a_1.jsonl.gz").is_some());
    }
}
