//! Pairs the results of a processor with those of its shadow.
//!
//! Results can be partners if they have the same output, timestamp, key and window. Among those, equal results pair up
//! first, because tasks that write to the same partition do so in no fixed order. The rest pair up by occurrence.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::record_batch::Record;
use model::{Timestamp, TopicPartition};

pub(crate) const WINDOW_HEADERS: [&str; 2] = ["window.start", "window.end"];

/// A result and where it was read.
#[derive(Debug)]
pub struct OutputRecord {
    /// The index of the processor's output.
    pub output: usize,
    pub partition: TopicPartition,
    pub record: Record,
}

/// The fate of one result, or of two partners.
#[derive(Debug)]
pub enum Pair<'a> {
    Same,
    /// The processor's result and the shadow's.
    Changed(&'a OutputRecord, &'a OutputRecord),
    /// Only the processor has it.
    Missing(&'a OutputRecord),
    /// Only the shadow has it.
    Extra(&'a OutputRecord),
}

type Identity<'a> = (Timestamp, usize, Option<&'a Bytes>, [Option<&'a Bytes>; 2]);
type Content<'a> = (Option<&'a Bytes>, Vec<(&'a Bytes, Option<&'a Bytes>)>);

/// Reports every result once, in the order of their timestamps.
pub fn pair<'a>(primary: &'a [OutputRecord], shadow: &'a [OutputRecord], mut report: impl FnMut(Pair<'a>)) {
    let mut groups: BTreeMap<Identity<'a>, [Vec<&'a OutputRecord>; 2]> = BTreeMap::new();
    for (side, results) in [primary, shadow].into_iter().enumerate() {
        for result in results {
            groups.entry(result.identity()).or_default()[side].push(result);
        }
    }
    for [mut primary, shadow] in groups.into_values() {
        let mut unpaired: BTreeMap<Content<'a>, VecDeque<usize>> = BTreeMap::new();
        for (index, result) in shadow.iter().enumerate() {
            unpaired.entry(result.content()).or_default().push_back(index);
        }
        primary.retain(|result| {
            let partner = unpaired.get_mut(&result.content()).and_then(VecDeque::pop_front);
            partner.inspect(|_| report(Pair::Same)).is_none()
        });
        let mut rest: Vec<usize> = unpaired.into_values().flatten().collect();
        rest.sort_unstable();
        let mut rest = rest.into_iter().map(|index| shadow[index]);
        for result in primary {
            report(match rest.next() {
                Some(partner) => Pair::Changed(result, partner),
                None => Pair::Missing(result),
            });
        }
        rest.map(Pair::Extra).for_each(&mut report);
    }
}

/// The values of the headers `window.start` and `window.end`.
pub(crate) fn window_of(record: &Record) -> [Option<&Bytes>; 2] {
    WINDOW_HEADERS.map(|name| record.headers.iter().find(|header| header.key == name)?.value.as_ref())
}

impl OutputRecord {
    pub fn window(&self) -> [Option<&Bytes>; 2] {
        window_of(&self.record)
    }

    /// The names of the headers whose values differ from those of `other`, sorted.
    pub fn changed_headers<'a>(&'a self, other: &'a OutputRecord) -> impl Iterator<Item = &'a Bytes> {
        let mut values: BTreeMap<&Bytes, [Vec<Option<&Bytes>>; 2]> = BTreeMap::new();
        for (side, result) in [self, other].into_iter().enumerate() {
            for header in &result.record.headers {
                values.entry(&header.key).or_default()[side].push(header.value.as_ref());
            }
        }
        let changed = values.into_iter().filter(|(_, [own, others])| own != others);
        changed.map(|(name, _)| name)
    }

    fn identity(&self) -> Identity<'_> {
        let record = &self.record;
        (record.timestamp, self.output, record.key.as_ref(), self.window())
    }

    fn content(&self) -> Content<'_> {
        let headers = self.record.headers.iter().map(|it| (&it.key, it.value.as_ref()));
        (self.record.value.as_ref(), headers.collect())
    }
}

#[cfg(test)]
mod tests {
    use model::record_batch::RecordHeader;
    use model::{Offset, PartitionIndex, TopicName};

    use super::*;

    /// Each word is a key, a window's start, a timestamp and a value of one character each.
    fn results(words: &str) -> Vec<OutputRecord> {
        let result = |word: &str| OutputRecord {
            output: 0,
            partition: TopicPartition {
                topic: TopicName::new(word).unwrap(),
                partition: PartitionIndex::new(0),
            },
            record: Record {
                offset: Offset::ZERO,
                timestamp: Timestamp::from_millis(word[2..3].parse().unwrap()),
                key: Some(word[..1].to_owned().into()),
                value: Some(word[3..].to_owned().into()),
                headers: vec![RecordHeader {
                    key: "window.start".into(),
                    value: Some(word[1..2].to_owned().into()),
                }],
            },
        };
        words.split_whitespace().map(result).collect()
    }

    #[test]
    fn a_header_has_changed_if_its_values_differ_or_one_side_lacks_it() {
        let mut results = results("a01x a01x");
        for (result, headers) in results.iter_mut().zip(["a1 b1 c1 d1", "b1 c2 d1 d1 e1"]) {
            result
                .record
                .headers
                .extend(headers.split(' ').map(|header| RecordHeader {
                    key: header[..1].into(),
                    value: Some(header[1..].into()),
                }));
        }
        let changed: Vec<_> = results[0].changed_headers(&results[1]).collect();
        assert_eq!(changed, ["a", "c", "d", "e"]);
    }

    #[test]
    fn results_pair_by_key_window_timestamp_and_occurrence() {
        for (primary, shadow, expected) in [
            ("a01x b01y", "b01y a01x", "= ="),
            ("a01x", "b01x", "-a01x +b01x"),
            ("a01x", "a11x", "-a01x +a11x"),
            ("a02x", "a01x", "+a01x -a02x"),
            ("a01x a01y a01z", "a01q a01y a01p a01r", "= a01x>a01q a01z>a01p +a01r"),
            ("a01x a01x a01y", "a01y a01x", "= = -a01x"),
        ] {
            let mut found = Vec::new();
            pair(&results(primary), &results(shadow), |pair| {
                found.push(match pair {
                    Pair::Same => "=".to_owned(),
                    Pair::Changed(old, new) => format!("{}>{}", old.partition.topic, new.partition.topic),
                    Pair::Missing(old) => format!("-{}", old.partition.topic),
                    Pair::Extra(new) => format!("+{}", new.partition.topic),
                });
            });
            assert_eq!(found.join(" "), expected, "{primary} against {shadow}");
        }
    }
}
