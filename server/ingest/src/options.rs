//! The parameters of the route `ingest` and of `topic load`.

use std::collections::BTreeMap;

use encoding_rs::Encoding;
use jiff::tz::TimeZone;
use schemas::Outline;

use crate::csv::{ColumnType, Decimal, Header};
use crate::error::{Error, quoted};
use crate::field::Field;
use crate::format::Format;
use crate::time::{TimeFormat, Unit};

/// The parameters that messages can name.
pub const PARAMETER_NAMES: [&str; 15] = [
    "format",
    "items",
    "key",
    "time",
    "time_format",
    "time_zone",
    "types",
    "decimal",
    "separator",
    "encoding",
    "header",
    "key_format",
    "value_format",
    "on_error",
    "sort",
];

/// The parameters as the user has written them.
#[derive(Clone, Copy, Default, Debug)]
pub struct Parameters<'a> {
    pub format: Option<&'a str>,
    pub items: Option<&'a str>,
    pub key: Option<&'a str>,
    pub time: Option<&'a str>,
    pub time_format: Option<&'a str>,
    pub time_zone: Option<&'a str>,
    pub types: Option<&'a str>,
    pub decimal: Option<&'a str>,
    pub separator: Option<&'a str>,
    pub encoding: Option<&'a str>,
    pub header: Option<&'a str>,
}

/// Valid parameters, and what the caller knows about the topic.
#[derive(Clone, Debug)]
pub struct Options {
    /// Keys stay JSON, because a serde or a schema encodes them.
    pub has_json_keys: bool,
    /// The schema of the values, which gives columns their types.
    pub schema: Option<Outline>,
    /// The limit for all values of one input. Each row of a table repeats its header, so a small input can give large values.
    pub output_bytes_max: u64,
    pub(crate) format: Option<Format>,
    pub(crate) items: Option<String>,
    pub(crate) key: Option<Field>,
    pub(crate) time: Option<Field>,
    pub(crate) time_format: Option<TimeFormat>,
    /// The unit of the first Unix time in any of the files.
    pub(crate) time_unit: Option<Unit>,
    pub(crate) time_zone: TimeZone,
    pub(crate) types: BTreeMap<String, ColumnType>,
    pub(crate) decimal: Option<Decimal>,
    pub(crate) separator: Option<u8>,
    pub(crate) encoding: Option<&'static Encoding>,
    pub(crate) header: Option<Header>,
}

impl Options {
    pub fn parse(given: &Parameters<'_>) -> Result<Self, Error> {
        for (name, value) in [("time_format", given.time_format), ("time_zone", given.time_zone)] {
            if value.is_some() && given.time.is_none() {
                return Err(Error::parameter(name, "needs `time`"));
            }
        }

        let format = |text| {
            parsed(
                "format",
                text,
                Format::parse,
                "json, ndjson, csv, lines, form or records",
            )
        };
        let time_format = |text| {
            parsed(
                "time_format",
                text,
                TimeFormat::parse,
                "s, ms, us, ns, dmy, mdy or a pattern such as %d.%m.%Y",
            )
        };
        let time_zone = |text| parsed("time_zone", text, zone, "a zone such as Europe/Berlin or +01:00");
        let decimal = |text| parsed("decimal", text, Decimal::parse, "\".\" or \",\"");
        let separator = |text| {
            parsed(
                "separator",
                text,
                separator,
                "tab, or one ASCII character such as \";\"",
            )
        };
        let encoding = |text| {
            parsed(
                "encoding",
                text,
                encoding,
                "an encoding such as utf-8, utf-16le or windows-1250",
            )
        };
        let header = |text| parsed("header", text, Header::parse, "a line number or none");
        let types = |text| {
            parsed(
                "types",
                text,
                types,
                "a list such as zip:text,total:number,paid:boolean,tags:json",
            )
        };

        Ok(Options {
            has_json_keys: false,
            schema: None,
            output_bytes_max: u64::MAX,
            format: given.format.map(format).transpose()?,
            items: given.items.map(str::to_owned),
            key: given.key.map(|name| Field::new("key", name)),
            time: given.time.map(|name| Field::new("time", name)),
            time_format: given.time_format.map(time_format).transpose()?,
            time_unit: None,
            time_zone: given.time_zone.map_or(Ok(TimeZone::UTC), time_zone)?,
            types: given.types.map(types).transpose()?.unwrap_or_default(),
            decimal: given.decimal.map(decimal).transpose()?,
            separator: given.separator.map(separator).transpose()?,
            encoding: given.encoding.map(encoding).transpose()?,
            header: given.header.map(header).transpose()?,
        })
    }

    /// The first parameter that only a table can have.
    pub(crate) fn table_parameter(&self) -> Option<&'static str> {
        let given = [
            ("types", !self.types.is_empty()),
            ("decimal", self.decimal.is_some()),
            ("separator", self.separator.is_some()),
            ("header", self.header.is_some()),
        ];
        given.into_iter().find_map(|(name, is_given)| is_given.then_some(name))
    }

    /// The first parameter that names a field.
    pub(crate) fn field_parameter(&self) -> Option<&'static str> {
        self.key.as_ref().or(self.time.as_ref()).map(Field::parameter)
    }

    /// Refuses a parameter that the format would ignore.
    pub(crate) fn check_use_with(&self, format: Format) -> Result<(), Error> {
        let unused = [
            self.table_parameter().filter(|_| format != Format::Csv),
            self.field_parameter()
                .filter(|_| matches!(format, Format::Lines | Format::Records)),
            (self.items.is_some() && format != Format::Json).then_some("items"),
        ];
        match unused.into_iter().flatten().next() {
            Some(name) => Err(Error::parameter(
                name,
                format!(
                    "cannot be used here, because the data is read with `format={}`",
                    format.name()
                ),
            )),
            None => Ok(()),
        }
    }
}

fn parsed<T>(name: &'static str, text: &str, parse: fn(&str) -> Option<T>, expected: &str) -> Result<T, Error> {
    parse(text).ok_or_else(|| Error::parameter(name, format!("must be {expected}, not {}", quoted(text))))
}

fn zone(name: &str) -> Option<TimeZone> {
    // The plus of an offset becomes a space in a URL.
    expression::zone(name.trim_start()).ok()
}

fn separator(text: &str) -> Option<u8> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Some(b'\t'),
        [b'"' | b'\r' | b'\n'] => None,
        [byte] => Some(*byte),
        _ => None,
    }
}

fn encoding(label: &str) -> Option<&'static Encoding> {
    let find = |label: &str| Encoding::for_label_no_replacement(label.as_bytes());
    find(label).or_else(|| find(&label.replace('-', "")))
}

/// A name can contain commas and colons, so an entry ends only at a type.
fn types(list: &str) -> Option<BTreeMap<String, ColumnType>> {
    let mut types = BTreeMap::new();
    let mut name = String::new();

    for piece in list.split(',') {
        let typed = piece
            .rsplit_once(':')
            .and_then(|(end, kind)| Some((end, ColumnType::parse(kind.trim())?)));
        match typed {
            Some((end, kind)) => {
                name.push_str(end);
                types.insert(name.trim().to_owned(), kind);
                name.clear();
            }
            None => name.extend([piece, ","]),
        }
    }
    name.is_empty().then_some(types)
}
