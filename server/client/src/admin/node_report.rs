//! When a node started, and its latest warnings.
//!
//! No Kafka request asks for these. A broker adds them as a tagged field to its DescribeLogDirs response if the request
//! has the same tag. Apache Kafka ignores the tag.
//!
//! ```text
//! started_at i64 | for each warning: time i64 | count u32 | message | fields       text: length u16 | UTF-8
//! ```

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes};
use model::Timestamp;

const WARNINGS_MAX: usize = 50;
const TEXT_BYTES_MAX: usize = 512;

/// What a node tells about its process.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeReport {
    pub started_at: Timestamp,
    /// Oldest first.
    warnings: VecDeque<Warning>,
}

/// A warning or error in the server log, with the time and fields of its latest occurrence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Warning {
    pub time: Timestamp,
    pub count: u32,
    pub message: String,
    pub fields: String,
}

impl NodeReport {
    /// Kafka numbers its own tags from 0.
    pub const TAG: u32 = 0x4d53;

    #[must_use]
    pub fn new(started_at: Timestamp) -> Self {
        NodeReport {
            started_at,
            warnings: VecDeque::new(),
        }
    }

    pub fn warnings(&self) -> impl Iterator<Item = &Warning> {
        self.warnings.iter()
    }

    /// Adds a warning. A repeated message keeps one entry, so that it cannot push out the others.
    pub fn warn(&mut self, time: Timestamp, message: &str, fields: &str) {
        let [message, fields] =
            [message, fields].map(|text| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned());
        let earlier = self.warnings.iter().position(|it| it.message == message);
        let earlier = earlier.and_then(|index| self.warnings.remove(index));
        if self.warnings.len() == WARNINGS_MAX {
            self.warnings.pop_front();
        }
        let count = earlier.map_or(1, |it| it.count.saturating_add(1));
        self.warnings.push_back(Warning {
            time,
            count,
            message,
            fields,
        });
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        bytes.put_i64(self.started_at.millis());
        for warning in &self.warnings {
            bytes.put_i64(warning.time.millis());
            bytes.put_u32(warning.count);
            put_text(&mut bytes, &warning.message);
            put_text(&mut bytes, &warning.fields);
        }
        bytes.into()
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let time = |bytes: &mut &[u8]| Timestamp::from_wire(bytes.try_get_i64().ok()?);
        let mut report = NodeReport::new(time(&mut bytes)?);
        while !bytes.is_empty() && report.warnings.len() < WARNINGS_MAX {
            report.warnings.push_back(Warning {
                time: time(&mut bytes)?,
                count: bytes.try_get_u32().ok()?,
                message: take_text(&mut bytes)?,
                fields: take_text(&mut bytes)?,
            });
        }
        Some(report)
    }
}

/// Cuts a text that is too long for its length field.
pub(super) fn put_text(bytes: &mut Vec<u8>, text: &str) {
    let text = &text[..text.floor_char_boundary(usize::from(u16::MAX))];
    bytes.put_u16(u16::try_from(text.len()).expect("the text was cut"));
    bytes.put_slice(text.as_bytes());
}

pub(super) fn take_text(bytes: &mut &[u8]) -> Option<String> {
    let length = usize::from(bytes.try_get_u16().ok()?);
    String::from_utf8(bytes.split_off(..length)?.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_warning_keeps_one_entry_and_the_oldest_are_dropped() {
        let mut report = NodeReport::default();
        for number in 0..100 {
            report.warn(Timestamp::from_millis(number), &number.to_string(), "");
            report.warn(Timestamp::from_millis(number), "again", &"€".repeat(30_000));
        }
        assert_eq!(report.warnings.len(), WARNINGS_MAX);
        assert_eq!((&*report.warnings[0].message, report.warnings[49].count), ("51", 100));
        let bytes = report.encode();
        for length in 0..=bytes.len() {
            assert_eq!(
                NodeReport::decode(&bytes[..length]).as_ref() == Some(&report),
                length == bytes.len()
            );
        }
    }
}
