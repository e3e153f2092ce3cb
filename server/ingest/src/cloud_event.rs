//! Turns CloudEvents into records in the binary mode of their Kafka binding.
//!
//! The data becomes the value, `datacontenttype` the header `content-type`, and each other attribute a header such as `ce_id`.
//! `partitionkey` also becomes the key. An event gives the same record in each of the HTTP modes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use model::record_batch::RecordHeader;
use percent_encoding::percent_decode;

use crate::error::{BadItem, Flaw, Position};
use crate::format::is_json_type;
use crate::json::{self, for_each_field, plain_text, utf8};
use crate::limits::COLUMNS_MAX;
use crate::options::Options;
use crate::reader::{Record, RecordMaker};

/// A request with this header is an event in binary mode, unless its content type is that of a structured one.
pub const VERSION_HEADER: &str = "ce-specversion";
const REQUIRED: [&str; 4] = ["id", "source", "specversion", "type"];
const CONTENT_TYPE: &str = "content-type";

/// The record headers for the HTTP headers of an event in binary mode. The names must be in lowercase.
pub fn headers<'a>(of_request: impl Iterator<Item = (&'a str, &'a [u8])>) -> Vec<RecordHeader> {
    let attribute = |(name, value): (&str, &[u8])| match name.strip_prefix("ce-") {
        Some(attribute) => Some(header(attribute, percent_decode(value).collect())),
        None => (name == CONTENT_TYPE).then(|| header("datacontenttype", value.to_vec())),
    };

    // HTTP does not keep the order of different headers.
    let mut attributes: Vec<RecordHeader> = of_request.filter_map(attribute).collect();
    attributes.sort_by(|one, other| one.key.cmp(&other.key));
    attributes
}

/// The record for an event in binary mode. `attributes` comes from [`headers`].
pub fn binary(attributes: Vec<RecordHeader>, body: &[u8], options: &Options) -> Result<Record, BadItem> {
    let data = (!body.is_empty()).then(|| body.to_vec());
    record(attributes, data, Position::of_line(1), &mut RecordMaker::new(options)).map_err(|flaw| flaw.at_line(1))
}

pub(crate) fn structured(event: &[u8], position: Position, maker: &mut RecordMaker) -> Result<Record, Flaw> {
    let mut fields = Vec::new();
    for_each_field(utf8(event)?, |name, json| {
        if json != "null" && fields.len() <= COLUMNS_MAX {
            fields.push((name.to_owned(), json));
        }
    })?;
    if fields.len() > COLUMNS_MAX {
        return Err(Flaw::TooManyCells);
    }

    let mut attributes = Vec::new();
    let mut written = None;
    let mut data = None;
    for (name, json) in fields {
        match name.as_str() {
            "data" => written = Some(json),
            "data_base64" => data = Some(STANDARD.decode(&*plain_text(json)?).map_err(|_| Flaw::InvalidBase64)?),
            _ => attributes.push(header(&name, plain_text(json)?.as_bytes().to_vec())),
        }
    }

    if let Some(json) = written {
        let text = if may_be_json(&attributes) {
            json.into()
        } else {
            plain_text(json)?
        };
        data = Some(text.as_bytes().to_vec());
    }
    record(attributes, data, position, maker)
}

fn record(
    mut attributes: Vec<RecordHeader>,
    data: Option<Vec<u8>>,
    position: Position,
    maker: &mut RecordMaker,
) -> Result<Record, Flaw> {
    if let Some(name) = REQUIRED
        .into_iter()
        .find(|name| value_of(&attributes, &format!("ce_{name}")).is_none())
    {
        return Err(Flaw::MissingAttribute(name));
    }

    let is_json = |data: &[u8]| match value_of(&attributes, CONTENT_TYPE) {
        Some(_) => may_be_json(&attributes),
        None => utf8(data).is_ok_and(|text| json::validate(text).is_ok()),
    };
    let mut record = match data {
        Some(mut data) if is_json(&data) => maker.of_json(&mut data, position)?,
        other => maker.of_bytes(other.as_deref(), position)?,
    };

    if let (None, Some(key)) = (&record.key, value_of(&attributes, "ce_partitionkey")) {
        record.key = maker.key(&serde_json::Value::from(utf8(key)?).to_string())?;
    }
    attributes.sort_by(|one, other| one.key.cmp(&other.key));
    attributes.dedup();
    record.headers = attributes;
    Ok(record)
}

fn header(attribute: &str, value: Vec<u8>) -> RecordHeader {
    let key = match attribute {
        "datacontenttype" => Bytes::from_static(CONTENT_TYPE.as_bytes()),
        _ => Bytes::from(format!("ce_{attribute}")),
    };
    RecordHeader {
        key,
        value: Some(value.into()),
    }
}

fn value_of<'a>(headers: &'a [RecordHeader], name: &str) -> Option<&'a [u8]> {
    headers.iter().find(|header| header.key == name)?.value.as_deref()
}

fn may_be_json(attributes: &[RecordHeader]) -> bool {
    value_of(attributes, CONTENT_TYPE).is_none_or(|given| utf8(given).is_ok_and(is_json_type))
}
