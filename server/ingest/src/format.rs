//! Chooses the format: by the parameter, then by the content type or the file name, and then by the content.

use encoding_rs::Encoding;
use serde::de::IgnoredAny;

use crate::error::{Error, quoted};
use crate::form;
use crate::options::Options;

/// Senders use these when they know nothing about the content. Windows gives a CSV file Excel's type.
const DEFAULT_TYPES: [&str; 9] = [
    "",
    "*/*",
    "text/plain",
    "application/octet-stream",
    "binary/octet-stream",
    "application/gzip",
    "application/x-gzip",
    "application/zstd",
    "application/vnd.ms-excel",
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    Json,
    Ndjson,
    Csv,
    Lines,
    Form,
    /// Structured events: one, or an array.
    CloudEvents,
    /// Each line, or each item of an array, describes a whole record, as in an export. The reader passes it on as it is.
    Records,
}

/// What the sender says about the data.
#[derive(Clone, Default, Debug)]
pub struct Declared {
    kind: Kind,
    pub(crate) charset: Option<&'static Encoding>,
    pub(crate) has_tabs: bool,
}

#[derive(Clone, Default, Debug)]
enum Kind {
    #[default]
    Unknown,
    Known(Format),
    /// curl and many libraries declare any body as a form.
    FormOrJson,
    Multipart,
    Binary(&'static str),
    Other(String),
}

impl Format {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        match name {
            "json" => Some(Format::Json),
            "ndjson" | "jsonl" => Some(Format::Ndjson),
            "csv" | "tsv" => Some(Format::Csv),
            "lines" => Some(Format::Lines),
            "form" => Some(Format::Form),
            "records" => Some(Format::Records),
            _ => None,
        }
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Format::Json => "json",
            Format::Ndjson => "ndjson",
            Format::Csv => "csv",
            Format::Lines => "lines",
            Format::Form => "form",
            Format::CloudEvents => "cloudevents",
            Format::Records => "records",
        }
    }
}

impl Declared {
    #[must_use]
    pub fn new(content_type: Option<&str>, file_name: Option<&str>) -> Self {
        let content_type = content_type.unwrap_or_default().to_ascii_lowercase();
        let mut parts = content_type.split(';').map(str::trim);
        let essence = parts.next().unwrap_or_default();
        let charset = parts.find_map(|part| part.strip_prefix("charset="));

        let file_name = file_name.unwrap_or_default().to_ascii_lowercase();
        let mut endings = file_name.split_once('.').unwrap_or_default().1.rsplit('.');
        let ending = endings
            .find(|ending| !matches!(*ending, "gz" | "gzip" | "zst" | "zstd"))
            .unwrap_or_default();

        let kind = match Kind::of_type(essence) {
            certain @ (Kind::Known(_) | Kind::Multipart) => certain,
            vague => Kind::of_ending(ending).unwrap_or(vague),
        };
        Declared {
            kind,
            charset: charset.and_then(|label| Encoding::for_label_no_replacement(label.trim_matches('"').as_bytes())),
            has_tabs: essence == "text/tab-separated-values" || ending == "tsv",
        }
    }

    /// For a sender that is known to use this format unless it says otherwise.
    #[must_use]
    pub fn or(mut self, format: Format) -> Self {
        if matches!(self.kind, Kind::Unknown | Kind::FormOrJson) {
            self.kind = Kind::Known(format);
        }
        self
    }

    #[must_use]
    pub fn format(&self) -> Option<Format> {
        match self.kind {
            Kind::Known(format) => Some(format),
            _ => None,
        }
    }

    /// The format of data whose type says too little. `head` is its beginning.
    pub(crate) fn guess(&self, head: &[u8], options: &Options) -> Result<Format, Error> {
        let text = head.trim_ascii();
        let has_fields = options.table_parameter().or(options.field_parameter()).is_some();

        match &self.kind {
            Kind::Multipart => Err(Error::Multipart),
            Kind::Binary(name) => Err(Error::Unsupported(name)),
            _ if has_object_on_each_line(text) => Ok(Format::Ndjson),
            _ if is_meant_as_json(text) => Ok(Format::Json),
            Kind::FormOrJson if serde_json::from_slice::<IgnoredAny>(text).is_ok() => Ok(Format::Json),
            Kind::FormOrJson if form::is_form(text) => Ok(Format::Form),
            Kind::FormOrJson => Err(Error::NoForm),
            Kind::Other(essence) => Err(Error::UnsupportedType(quoted(essence))),
            _ if text.contains(&0) => Err(Error::Unsupported("binary")),
            _ if is_markup(text) => Err(Error::Unsupported("XML or HTML")),
            _ if has_fields => Ok(Format::Csv),
            _ => Ok(Format::Lines),
        }
    }
}

impl Kind {
    fn of_type(essence: &str) -> Self {
        match essence {
            "application/cloudevents+json" | "application/cloudevents-batch+json" => Kind::Known(Format::CloudEvents),
            "application/x-ndjson" | "application/ndjson" | "application/jsonl" | "application/jsonlines" => {
                Kind::Known(Format::Ndjson)
            }
            "text/csv" | "application/csv" | "text/tab-separated-values" => Kind::Known(Format::Csv),
            "application/x-www-form-urlencoded" => Kind::FormOrJson,
            "multipart/form-data" => Kind::Multipart,
            _ if is_json_type(essence) => Kind::Known(Format::Json),
            _ if DEFAULT_TYPES.contains(&essence) => Kind::Unknown,
            _ => Kind::Other(essence.to_owned()),
        }
    }

    fn of_ending(ending: &str) -> Option<Self> {
        match ending {
            "csv" | "tsv" | "psv" => Some(Kind::Known(Format::Csv)),
            "json" | "geojson" => Some(Kind::Known(Format::Json)),
            "ndjson" | "jsonl" => Some(Kind::Known(Format::Ndjson)),
            "txt" | "log" => Some(Kind::Unknown),
            "xlsx" | "xls" | "ods" => Some(Kind::Binary("a workbook")),
            "parquet" => Some(Kind::Binary("a Parquet file")),
            "zip" => Some(Kind::Binary("a zip file")),
            "xml" | "html" => Some(Kind::Binary("XML or HTML")),
            "yaml" | "yml" => Some(Kind::Binary("YAML")),
            _ => None,
        }
    }
}

pub(crate) fn is_json_type(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default().trim();
    essence
        .rsplit(['/', '+'])
        .next()
        .is_some_and(|suffix| suffix.eq_ignore_ascii_case("json"))
}

/// Reading such data by lines lets the reader go on after a broken object.
fn has_object_on_each_line(text: &[u8]) -> bool {
    let mut lines = text
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.trim_ascii().is_empty());
    let is_object = |line: &[u8]| line.starts_with(b"{") && serde_json::from_slice::<IgnoredAny>(line).is_ok();

    text.contains(&b'\n')
        && lines.next().is_some_and(is_object)
        && lines.all(|line| !line.trim_ascii().starts_with(b"\""))
}

/// Broken JSON counts too, so that it is refused. A log line such as `[10:00:05] started` does not.
fn is_meant_as_json(text: &[u8]) -> bool {
    match text {
        [b'{', ..] => true,
        [b'[', rest @ ..] if matches!(rest.trim_ascii_start(), [b'{' | b'"', ..]) => true,
        [b'[', ..] => {
            let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
            values.find_map(Result::err).is_none_or(|error| error.is_eof())
        }
        _ => false,
    }
}

/// A failed download often leaves a web page under the name of the file.
pub(crate) fn is_markup(text: &[u8]) -> bool {
    let begins_with = |start: &str| {
        text.get(..start.len())
            .is_some_and(|own| own.eq_ignore_ascii_case(start.as_bytes()))
    };
    ["<?xml", "<!doctype", "<html"].into_iter().any(begins_with)
}
