//! Reads the records of one file, a chunk at a time.

use std::borrow::Cow;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use model::Timestamp;
use model::record_batch::RecordHeader;

use crate::csv::{Spans, TableReader};
use crate::error::{BadItem, Error, Flaw, Position};
use crate::field::{Field, Search, key_of};
use crate::format::Format;
use crate::json::{self, plain_text, utf8};
use crate::limits::ITEM_BYTES_MAX;
use crate::lines::Lines;
use crate::options::Options;
use crate::plan::FilePlan;
use crate::sample::wrapper_advice;
use crate::time::{TimeReader, TimeSurvey};
use crate::{cloud_event, form};

/// The last item of a chunk can exceed it.
const CHUNK_BYTES: u64 = 1 << 20;
const CHUNK_ITEMS_MAX: usize = 8192;
/// Keys and values share blocks, which grow to this size.
const BLOCK_BYTES_MAX: usize = 64 << 10;

pub struct Reader {
    items: Items,
    format: Format,
    maker: RecordMaker,
    /// The current item.
    buffer: Vec<u8>,
    /// The size of all items so far, the bad ones too.
    output_bytes: u64,
    output_bytes_max: u64,
}

/// Consecutive items.
pub struct Chunk {
    pub items: Vec<Result<Record, BadItem>>,
    pub is_last: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub position: Position,
    pub key: Option<Bytes>,
    /// JSON has no spaces between its tokens. Only a CloudEvent can lack a value.
    pub value: Option<Bytes>,
    pub timestamp: Option<Timestamp>,
    pub headers: Vec<RecordHeader>,
}

enum Items {
    Rows(Box<TableReader>),
    Json(json::Items),
    Lines(Lines),
}

/// Gives values their keys and times.
pub(crate) struct RecordMaker {
    key: Option<Field>,
    time: Option<Field>,
    /// The date and the time of day, which count if no field has the whole name.
    time_halves: Option<[Field; 2]>,
    has_json_keys: bool,
    times: TimeReader,
    survey: Option<TimeSurvey>,
    block: BytesMut,
    stored_bytes: usize,
}

impl Reader {
    pub(crate) fn open(file: &FilePlan, options: &Options) -> Result<Self, Error> {
        let mut input = file.open()?;
        let items = match (&file.table, file.format) {
            (Some(table), _) => Items::Rows(Box::new(TableReader::open(input, table, options)?)),
            (None, Format::Json | Format::CloudEvents) => Items::Json(json::Items::new(input, options.items.clone())),
            (None, Format::Records) if input.fill_buf()?.starts_with(b"[") => {
                Items::Json(json::Items::new(input, None))
            }
            (None, Format::Lines) => Items::Lines(Lines::keeping_cr(input)),
            (None, _) => Items::Lines(Lines::new(input)),
        };

        Ok(Reader {
            items,
            format: file.format,
            maker: RecordMaker::new(options),
            buffer: Vec::new(),
            output_bytes: 0,
            output_bytes_max: options.output_bytes_max,
        })
    }

    /// Reads about a MiB of records.
    pub fn read_chunk(&mut self) -> Result<Chunk, Error> {
        let end_bytes = self.output_bytes + CHUNK_BYTES;
        let mut items = Vec::new();

        while items.len() < CHUNK_ITEMS_MAX && self.output_bytes < end_bytes {
            match self.read()? {
                Some(item) => items.push(item),
                None => return Ok(Chunk { items, is_last: true }),
            }
        }
        Ok(Chunk { items, is_last: false })
    }

    /// Reads one item. Returns `None` after the last.
    pub fn read(&mut self) -> Result<Option<Result<Record, BadItem>>, Error> {
        let Some(position) = self.advance()? else {
            return Ok(None);
        };
        let item = self.convert(position).map_err(|flaw| BadItem { position, flaw });

        self.output_bytes += self.buffer.len() as u64;
        if self.output_bytes > self.output_bytes_max {
            return Err(Error::TooLarge(self.output_bytes_max));
        }

        match (item, &self.items) {
            // A missing quote or bracket makes one item of several, so skipping it would lose good ones.
            (
                Err(
                    bad @ BadItem {
                        flaw: Flaw::InvalidJson(_),
                        ..
                    },
                ),
                Items::Json(_),
            ) => Err(bad.into()),
            (item, _) => Ok(Some(item)),
        }
    }

    /// Shows times to the survey until it is settled.
    pub(crate) fn survey_times(mut self, survey: TimeSurvey) -> Result<TimeSurvey, Error> {
        self.maker.survey = Some(survey);
        while self.maker.survey.as_ref().is_some_and(|survey| !survey.is_settled) && self.read()?.is_some() {}
        Ok(self.maker.survey.unwrap_or_default())
    }

    fn advance(&mut self) -> Result<Option<Position>, Error> {
        let line = match &mut self.items {
            Items::Json(items) => return items.read(&mut self.buffer),
            Items::Rows(rows) => rows.advance()?,
            Items::Lines(lines) if self.format == Format::Lines => lines.read(&mut self.buffer)?.map(|_| lines.number),
            Items::Lines(lines) => lines.read_filled(&mut self.buffer)?.then_some(lines.number),
        };
        Ok(line.map(Position::of_line))
    }

    fn convert(&mut self, position: Position) -> Result<Record, Flaw> {
        let Reader { maker, buffer, .. } = self;
        match (&mut self.items, self.format) {
            (Items::Rows(rows), _) => {
                let spans = rows.write_row(buffer)?;
                maker.of_row(buffer, spans, position)
            }
            (_, Format::Lines) => maker.of_bytes(Some(buffer), position),
            (_, Format::Records) => {
                if !buffer.trim_ascii_start().starts_with(b"{") {
                    return Err(Flaw::NoRecord);
                }
                json::validate(utf8(buffer)?)?;
                // The other spaces stay, because those in a value are stored.
                buffer.retain(|byte| !matches!(byte, b'\r' | b'\n'));
                maker.of_bytes(Some(buffer), position)
            }
            (_, Format::CloudEvents) => cloud_event::structured(buffer, position, maker),
            (_, Format::Form) => {
                form::write_object(std::mem::take(buffer).trim_ascii(), buffer)?;
                maker.of_json(buffer, position)
            }
            _ => maker.of_json(buffer, position),
        }
    }
}

impl RecordMaker {
    pub(crate) fn new(options: &Options) -> Self {
        RecordMaker {
            key: options.key.clone(),
            time: options.time.clone(),
            time_halves: options.time.as_ref().and_then(Field::halves),
            has_json_keys: options.has_json_keys,
            times: TimeReader::new(
                options.time_format.clone(),
                options.time_unit,
                options.time_zone.clone(),
            ),
            survey: None,
            block: BytesMut::new(),
            stored_bytes: 0,
        }
    }

    /// Validates the value, and compacts it in place.
    pub(crate) fn of_json(&mut self, value: &mut Vec<u8>, position: Position) -> Result<Record, Flaw> {
        let text = utf8(value)?;
        let mut key = Search::new(self.key.as_ref());
        let mut time = Search::new(self.time.as_ref());

        if self.key.is_none() && self.time.is_none() {
            json::validate(text)?;
        } else {
            json::for_each_field(text, |name, json| {
                key.offer(name, json);
                time.offer(name, json);
            })?;
        }

        let first_value = (position == Position::of_line(1)).then_some(text);
        let explain = |missing| match first_value.and_then(wrapper_advice) {
            Some(advice) => Flaw::Wrapper {
                missing: Box::new(missing),
                advice,
            },
            None => missing,
        };
        let key = key.finish().map_err(explain)?;
        let time = match (time.finish(), &self.time_halves) {
            (Err(_), Some([date, time])) => Some(joined_time(date.find(text)?, time.find(text)?)?),
            (found, _) => found.map_err(explain)?.map(Cow::Borrowed),
        };

        let mut record = self.without_value(key, time.as_deref(), position)?;
        json::compact(value)?;
        record.value = Some(self.store(value));
        Ok(record)
    }

    /// For a value that has no fields.
    pub(crate) fn of_bytes(&mut self, value: Option<&[u8]>, position: Position) -> Result<Record, Flaw> {
        Search::new(self.key.as_ref().or(self.time.as_ref())).finish()?;

        let mut record = self.without_value(None, None, position)?;
        record.value = value.map(|value| self.store(value));
        Ok(record)
    }

    fn of_row(&mut self, value: &[u8], spans: Spans, position: Position) -> Result<Record, Flaw> {
        if value.len() > ITEM_BYTES_MAX {
            return Err(Flaw::LongLine);
        }

        let json = |span: Range<usize>| {
            if span.is_empty() {
                Ok("null")
            } else {
                utf8(&value[span])
            }
        };
        let time = match (spans.time.map(json).transpose()?, spans.time_of_day) {
            (Some(date), Some(time)) => Some(joined_time(date, json(time)?)?),
            (whole, _) => whole.map(Cow::Borrowed),
        };

        let mut record = self.without_value(spans.key.map(json).transpose()?, time.as_deref(), position)?;
        record.value = Some(self.store(value));
        Ok(record)
    }

    /// The key and the time are JSON.
    fn without_value(&mut self, key: Option<&str>, time: Option<&str>, position: Position) -> Result<Record, Flaw> {
        Ok(Record {
            position,
            timestamp: time.map(|json| self.timestamp(json)).transpose()?,
            key: key.map_or(Ok(None), |json| self.key(json))?,
            value: None,
            headers: Vec::new(),
        })
    }

    pub(crate) fn key(&mut self, json: &str) -> Result<Option<Bytes>, Flaw> {
        if self.has_json_keys && json != "null" {
            let mut key = json.as_bytes().to_vec();
            json::compact(&mut key)?;
            return Ok(Some(self.store(&key)));
        }
        Ok(key_of(json)?.map(|key| self.store(&key)))
    }

    fn timestamp(&mut self, json: &str) -> Result<Timestamp, Flaw> {
        let text = plain_text(json)?;
        if let Some(survey) = &mut self.survey {
            survey.add(&text);
        }
        self.times.read(&text)
    }

    fn store(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.len() > BLOCK_BYTES_MAX / 16 {
            return Bytes::copy_from_slice(bytes);
        }

        self.stored_bytes = self.stored_bytes.saturating_add(bytes.len());
        if self.block.capacity() < bytes.len() {
            self.block = BytesMut::with_capacity(4 * self.stored_bytes.min(BLOCK_BYTES_MAX / 4));
        }
        self.block.extend_from_slice(bytes);
        self.block.split().freeze()
    }
}

/// A JSON string with the date and the time of day. An empty time of day is midnight.
fn joined_time<'a>(date: &'a str, time: &str) -> Result<Cow<'a, str>, Flaw> {
    if date == "null" || matches!(time, "null" | "\"\"") {
        return Ok(date.into());
    }

    let joined = format!("{} {}", plain_text(date)?, plain_text(time)?);
    Ok(serde_json::Value::from(joined).to_string().into())
}
