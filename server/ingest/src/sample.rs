//! Describes the first records, for a person who is about to choose a key and a time.

use std::collections::BTreeMap;

use crate::csv::ColumnType;
use crate::error::quoted;
use crate::format::Format;
use crate::json::{for_each_field, plain_text, utf8};
use crate::plan::FilePlan;
use crate::reader::Record;
use crate::time::{is_date, is_recent_unix_time};

const RECORDS_MAX: usize = 20;
/// The last record can exceed it.
const BYTES_MAX: usize = 1 << 20;
const FIELDS_MAX: usize = 1000;

#[derive(Default)]
pub struct Sample {
    pub records: Vec<Record>,
    bytes: usize,
}

#[derive(PartialEq, Eq, Debug)]
pub struct SampledColumn {
    pub name: String,
    pub kind: ColumnType,
    /// Whether all its values in the sample look like times.
    pub is_time: bool,
}

impl Sample {
    /// Keeps the record if there is room.
    pub fn offer(&mut self, record: &Record) {
        if self.records.len() < RECORDS_MAX && self.bytes < BYTES_MAX {
            self.bytes += record.value.as_ref().map_or(0, |value| value.len());
            self.records.push(record.clone());
        }
    }

    /// The columns of a table, or the top-level fields of the sampled values.
    #[must_use]
    pub fn columns(&self, file: &FilePlan) -> Vec<SampledColumn> {
        let mut names = Vec::new();
        let mut values = BTreeMap::<String, Vec<&str>>::new();
        self.for_each_field(|name, json| {
            if !values.contains_key(name) && names.len() < FIELDS_MAX {
                names.push(name.to_owned());
                values.insert(name.to_owned(), Vec::new());
            }
            if let Some(known) = values
                .get_mut(name)
                .filter(|known| json != "null" && known.len() < RECORDS_MAX)
            {
                known.push(json);
            }
        });

        let column = |name: &str, kind: Option<ColumnType>| {
            let values = values.get(name).map_or(&[][..], Vec::as_slice);
            let is_time = |json: &&str| plain_text(json).is_ok_and(|text| is_date(&text) || is_recent_unix_time(&text));
            SampledColumn {
                name: name.to_owned(),
                kind: kind.unwrap_or_else(|| shared_type(values)),
                is_time: !values.is_empty() && values.iter().all(is_time),
            }
        };
        match (&file.table, file.format) {
            (Some(table), _) => table.columns().map(|(name, kind)| column(name, Some(kind))).collect(),
            (None, Format::Lines | Format::Records) => Vec::new(),
            (None, _) => names.iter().map(|name| column(name, None)).collect(),
        }
    }

    /// A warning for JSON that probably wraps the wanted records. `count` is the number of all records.
    #[must_use]
    pub fn wrapper_warning(&self, file: &FilePlan, count: u64) -> Option<String> {
        if !matches!(file.format, Format::Json | Format::Ndjson) {
            return None;
        }

        let mut export_fields = 0;
        self.for_each_field(|name, _| {
            export_fields += usize::from(matches!(name, "partition" | "offset" | "timestamp" | "headers"));
        });

        if export_fields > 0 && export_fields == 4 * self.records.len() {
            return Some("the data looks like exported records, but each becomes a value; `format=records` restores their keys and times".to_owned());
        }
        let only = self.records.first().filter(|_| count == 1)?;
        let advice = wrapper_advice(utf8(only.value.as_ref()?).ok()?)?;
        Some(format!("all the data is one record; {advice}"))
    }

    fn for_each_field<'a>(&'a self, mut visit: impl FnMut(&str, &'a str)) {
        for value in self
            .records
            .iter()
            .filter_map(|record| utf8(record.value.as_ref()?).ok())
        {
            // A value that is not JSON has no fields.
            let _ = for_each_field(value, &mut visit);
        }
    }
}

/// How to get at the records that one value seems to contain.
pub(crate) fn wrapper_advice(value: &str) -> Option<String> {
    if ["\"{\\\"", "\"[{"].iter().any(|start| value.starts_with(start)) {
        return Some("it is a string that contains JSON, so the sender may have encoded it twice".to_owned());
    }

    let mut array = None;
    let mut fields = 0;
    let mut collections = 0;
    let visit = |name: &str, json: &str| {
        fields += 1;
        collections += usize::from(json.starts_with(['{', '[']));
        if array.is_none()
            && json
                .strip_prefix('[')
                .is_some_and(|items| items.trim_ascii_start().starts_with('{'))
        {
            array = Some(quoted(name));
        }
    };
    for_each_field(value, visit).ok()?;

    if let Some(array) = array {
        return Some(format!(
            "for one record from each item of {array}, name that array with `items`"
        ));
    }
    (fields > 1 && collections == fields)
        .then(|| "if it is a table, save it as an array of objects, in pandas with orient=\"records\"".to_owned())
}

fn shared_type(values: &[&str]) -> ColumnType {
    let types = values.iter().map(|json| match json.as_bytes() {
        [b'"', ..] => ColumnType::Text,
        [b't' | b'f', ..] => ColumnType::Boolean,
        [b'{' | b'[', ..] => ColumnType::Json,
        _ => ColumnType::Number,
    });
    types
        .reduce(|one, other| if one == other { one } else { ColumnType::Json })
        .unwrap_or(ColumnType::Text)
}
