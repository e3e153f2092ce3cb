//! The rows that a test sends and expects, and how an expected row is compared with a result.

use std::fmt;

use anyhow::ensure;
use model::PartitionIndex;
use serde_json::Value;
use yaml_rust2::Yaml;

use super::document::Node;
use crate::duration::duration_ms;

const INPUT_FIELDS: &[&str] = &["key", "key_hex", "value", "value_hex", "time", "headers", "side"];
const EXPECTED_FIELDS: &[&str] = &["key", "key_hex", "value", "value_hex", "time", "headers", "output"];

/// A key, a value or the value of a header.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) enum Data {
    #[default]
    Null,
    Bytes(Vec<u8>),
    /// JSON text. It matches any JSON with the same content.
    Json(String),
}

/// What a partitioner answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    Partition(PartitionIndex),
    /// The producer chooses.
    Default,
}

/// A row that is sent, expected or written. An expected row matches anything in the parts that it omits.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub(super) struct Record {
    /// The index of the input or the output.
    pub(super) topic: u32,
    /// The name of a pipeline's output, for the report.
    pub(super) topic_name: Option<String>,
    pub(super) key: Option<Data>,
    pub(super) value: Option<Data>,
    pub(super) time: Option<i64>,
    pub(super) partition: Option<Choice>,
    pub(super) headers: Vec<(String, Data)>,
}

impl Record {
    /// The caller reads the `other_fields`.
    pub(super) fn input(node: &Node<'_>, other_fields: &[&str]) -> anyhow::Result<Self> {
        node.allow(&[INPUT_FIELDS, other_fields].concat())?;
        let side = node.field("side", |side| match side.text()?.as_str() {
            "left" => Ok(0),
            "right" => Ok(1),
            _ => Err(side.error("expected left or right")),
        })?;
        Record::parse(node, side)
    }

    pub(super) fn expected(node: &Node<'_>, other_fields: &[&str]) -> anyhow::Result<Self> {
        node.allow(&[EXPECTED_FIELDS, other_fields].concat())?;
        let output = node.field("output", |output| {
            let index = output.scalar().and_then(|index| u32::try_from(index.as_i64()?).ok());
            index.ok_or_else(|| output.error("expected the index of an output, such as 1"))
        })?;
        Record::parse(node, output)
    }

    fn parse(node: &Node<'_>, topic: Option<u32>) -> anyhow::Result<Self> {
        let headers = node.field("headers", Node::entries)?.unwrap_or_default();
        let headers = headers
            .into_iter()
            .map(|(name, value)| Ok((name, Data::parse(&value)?)));
        Ok(Record {
            topic: topic.unwrap_or(0),
            topic_name: None,
            key: Data::part(node, "key")?,
            value: Data::part(node, "value")?,
            time: node.field("time", time)?,
            partition: node.field("partition", choice)?,
            headers: headers.collect::<anyhow::Result<_>>()?,
        })
    }

    /// The written row may have more headers, such as those of its window.
    pub(super) fn matches(&self, written: &Record) -> bool {
        let part = |expected: &Option<Data>, written: &Option<Data>| {
            let written = written.as_ref().and_then(Data::bytes);
            expected.as_ref().is_none_or(|expected| expected.matches(written))
        };
        let has_header = |(name, value): &(String, Data)| {
            let mut headers = written.headers.iter();
            headers.any(|(other, data)| other == name && value.matches(data.bytes()))
        };
        self.topic == written.topic
            && part(&self.key, &written.key)
            && part(&self.value, &written.value)
            && self.time.is_none_or(|time| written.time == Some(time))
            && self.partition.is_none_or(|choice| written.partition == Some(choice))
            && self.headers.iter().all(has_header)
    }
}

/// The form of an expected row, so that a result can be pasted into a test file.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = Vec::new();
        fields.extend((self.topic != 0).then(|| match &self.topic_name {
            Some(name) => format!("topic: \"{name}\""),
            None => format!("output: {}", self.topic),
        }));
        for (name, data) in [("key", &self.key), ("value", &self.value)] {
            fields.extend(data.as_ref().map(|data| data.shown(name)));
        }
        fields.extend(self.partition.map(|choice| match choice {
            Choice::Partition(index) => format!("partition: {index}"),
            Choice::Default => "partition: null".to_owned(),
        }));
        fields.extend(self.time.map(|time| format!("time: {time}")));
        let headers: Vec<_> = self.headers.iter().map(|(name, data)| data.shown(name)).collect();
        fields.extend((!headers.is_empty()).then(|| format!("headers: {{ {} }}", headers.join(", "))));
        write!(f, "{{ {} }}", fields.join(", "))
    }
}

impl Data {
    pub(super) fn of(bytes: Option<&[u8]>) -> Self {
        bytes.map_or(Data::Null, |bytes| Data::Bytes(bytes.to_vec()))
    }

    pub(super) fn bytes(&self) -> Option<&[u8]> {
        match self {
            Data::Null => None,
            Data::Bytes(bytes) => Some(bytes),
            Data::Json(text) => Some(text.as_bytes()),
        }
    }

    fn part(row: &Node<'_>, name: &str) -> anyhow::Result<Option<Self>> {
        let (plain, hex) = (row.field(name, Data::parse)?, row.field(&format!("{name}_hex"), hex)?);
        ensure!(
            plain.is_none() || hex.is_none(),
            row.error(format_args!("set only one of {name} and {name}_hex"))
        );
        Ok(plain.or(hex))
    }

    fn parse(node: &Node<'_>) -> anyhow::Result<Self> {
        Ok(match node.scalar() {
            Some(Yaml::Null) => Data::Null,
            Some(Yaml::String(text)) => Data::Bytes(text.into_bytes()),
            _ => Data::Json(node.json_text()?),
        })
    }

    fn matches(&self, written: Option<&[u8]>) -> bool {
        let (Data::Json(expected), Some(written)) = (self, written) else {
            return self.bytes() == written;
        };
        let parsed = serde_json::from_str(expected)
            .ok()
            .zip(serde_json::from_slice(written).ok());
        parsed.is_some_and(|(expected, written)| is_same_json(&expected, &written))
    }

    fn shown(&self, name: &str) -> String {
        let Some(bytes) = self.bytes() else {
            return format!("{name}: null");
        };
        let Ok(text) = str::from_utf8(bytes) else {
            let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            return format!("{name}_hex: \"{digits}\"");
        };
        let is_structure = serde_json::from_str(text).is_ok_and(|json: Value| json.is_object() || json.is_array());
        match self {
            Data::Bytes(_) if !is_structure || text.contains('\n') => format!("{name}: {}", Value::from(text)),
            _ => format!("{name}: {text}"),
        }
    }
}

/// Languages differ in whether they write `3` or `3.0`. Two integers are compared exactly.
fn is_same_json(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => match left.as_i128().zip(right.as_i128()) {
            Some((left, right)) => left == right,
            None => left.as_f64() == right.as_f64(),
        },
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| is_same_json(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            let is_in_right = |(name, left)| right.get(name).is_some_and(|right| is_same_json(left, right));
            left.len() == right.len() && left.iter().all(is_in_right)
        }
        _ => left == right,
    }
}

/// YAML reads `0010` as the number 10, so a number is refused instead of guessed.
fn hex(node: &Node<'_>) -> anyhow::Result<Data> {
    let digit = |digit: &u8| u8::try_from(char::from(*digit).to_digit(16)?).ok();
    let byte = |pair: &[u8]| Some(digit(pair.first()?)? << 4 | digit(pair.get(1)?)?);
    let bytes = node
        .scalar()
        .and_then(|text| text.as_str()?.as_bytes().chunks(2).map(byte).collect());
    bytes
        .map(Data::Bytes)
        .ok_or_else(|| node.error("expected pairs of hex digits in quotes"))
}

fn choice(node: &Node<'_>) -> anyhow::Result<Choice> {
    if node.scalar() == Some(Yaml::Null) {
        return Ok(Choice::Default);
    }

    let index = node.text()?.parse::<i32>().ok().and_then(PartitionIndex::from_wire);
    index
        .map(Choice::Partition)
        .ok_or_else(|| node.error("expected the number of a partition, or null"))
}

fn time(node: &Node<'_>) -> anyhow::Result<i64> {
    let text = node.text()?;
    let millis = text.parse().ok().or_else(|| duration_ms(&text));
    let millis = millis.or_else(|| plugin::calendar::parse_millis(&text));
    millis.filter(|millis| *millis >= 0).ok_or_else(|| {
        node.error("expected milliseconds since 1970, a duration since then such as 90s, or an RFC 3339 time")
    })
}

#[cfg(test)]
mod tests {
    use super::super::document::load;
    use super::*;

    fn expected(text: &str) -> Record {
        Record::expected(&Node::root(&load(text.as_bytes()).unwrap()), &[]).unwrap()
    }

    #[test]
    fn only_the_given_parts_are_compared() {
        let written =
            expected(r#"{key: a, value: '{"n": 3.0, "id": 9007199254740993}', time: 5, headers: {h: x, i: y}}"#);
        for (text, matches) in [
            ("{}", true),
            ("{key: a, time: 5ms, headers: {i: y}}", true),
            ("{key_hex: '61', value: {id: 9007199254740993, n: 3}}", true),
            ("{value: {id: 9007199254740992, n: 3}}", false),
            ("{value: {n: 3}}", false),
            (r#"{value: '{"n":3.0,"id":9007199254740993}'}"#, false),
            ("{key: null}", false),
            ("{key: b}", false),
            ("{time: 6}", false),
            ("{output: 1}", false),
            ("{headers: {h: y}}", false),
        ] {
            assert_eq!(expected(text).matches(&written), matches, "{text}");
        }
        assert!(!expected("{value: ''}").matches(&expected("{value: null}")));
    }

    #[test]
    fn a_printed_result_matches_itself() {
        for text in [
            r#"{output: 2, key_hex: "00ff", value: '{"a":[1,"ä"]}', time: 7, headers: {h: null, n: "1"}}"#,
            r#"{key: null, value: "two\nlines"}"#,
        ] {
            let written = expected(text);
            assert!(expected(&written.to_string()).matches(&written), "{written}");
        }
    }
}
