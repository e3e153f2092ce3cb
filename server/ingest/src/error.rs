//! What can be wrong with a whole input, and with one of its items.
//!
//! A message puts a parameter in backticks, as in `time_format=dmy`, so that the command line can show it as a flag. Text from the
//! input is in double quotes.

use crate::limits::{COLUMNS_MAX, DEPTH_MAX, ITEM_BYTES_MAX};
use std::{fmt, io};

const QUOTED_CHARACTERS_MAX: usize = 60;

/// The input cannot be read any further.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read the data")]
    Io(#[from] io::Error),
    #[error("`{name}` {reason}")]
    Parameter { name: &'static str, reason: String },
    #[error("the data is empty")]
    Empty,
    #[error("the data is {0}, which cannot be read; convert or unpack it to CSV or JSON first")]
    Unsupported(&'static str),
    #[error("the content type {0} is not supported; send JSON or CSV, or set `format`")]
    UnsupportedType(String),
    #[error("the content type of the multipart form names no boundary; let the HTTP library set that header")]
    Multipart,
    #[error(
        "the body is declared as a form, but is neither a form nor JSON; send the header \"content-type: text/csv\" for a table, or \
         \"content-type: text/plain\" for lines, or set `format=csv` or `format=lines`; with curl, also use --data-binary, because -d removes line ends"
    )]
    NoForm,
    #[error(
        "the text is not UTF-8, and parts of it do not look Western European; name its encoding, such as `encoding=windows-1252`, \
         `encoding=windows-1251` or `encoding=shift_jis`"
    )]
    UnknownEncoding,
    #[error("the table has no rows below its header")]
    NoRows,
    #[error(
        "line {0} looks like data, not like column names; set `header=none` if there are no names, or `header={0}` if it has them"
    )]
    NoHeader(u64),
    #[error("line {line}: {cell} can be a fraction or have a thousands separator; set `decimal=.` or `decimal=,`")]
    OpenDecimal { line: u64, cell: String },
    #[error(
        "column {column} has amounts in {first} and in {other}, and numbers would lose the difference; load it as text, or save the currency in a column of its own"
    )]
    MixedCurrencies { column: String, first: char, other: char },
    #[error(
        "no date shows the order of day, month and year in {0}; set `time_format=dmy`, `time_format=mdy` or a pattern"
    )]
    OpenDateOrder(String),
    #[error(
        "{0} can be a Unix time or a date without separators; set `time_format` to s, to ms, or to a pattern such as %Y%m%d%H%M"
    )]
    OpenNumber(String),
    #[error("the records are larger than the limit of {0} bytes")]
    TooLarge(u64),
    /// After this item, it is not known where the next one begins.
    #[error(transparent)]
    Item(#[from] BadItem),
}

/// Where an item begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// From 1.
    pub line: u64,
    /// Its number in a JSON array, from 1. A whole array is often on one line.
    pub item: Option<u64>,
}

/// An item that cannot become a record.
#[derive(PartialEq, Eq, Debug, thiserror::Error)]
#[error("{position}: {flaw}")]
pub struct BadItem {
    pub position: Position,
    pub flaw: Flaw,
}

#[derive(PartialEq, Eq, Debug, thiserror::Error)]
pub enum Flaw {
    #[error("the line is longer than {} MiB", ITEM_BYTES_MAX >> 20)]
    LongLine,
    #[error("the JSON value is larger than {} MiB; if its records are in an array, name that with `items`", ITEM_BYTES_MAX >> 20)]
    LongValue,
    #[error("the JSON is nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("invalid JSON: {0}")]
    InvalidJson(String),
    #[error("there is no array {0}, which `items` names")]
    NoItems(String),
    #[error("the text is not valid UTF-8; repair it, or name another encoding with `encoding`")]
    DamagedText,
    #[error("a quote opens a cell, and is never closed")]
    UnclosedQuote,
    #[error("a cell goes on after its closing quote; a quote inside a quoted cell must be doubled")]
    TextAfterQuote,
    #[error("the row has more than {COLUMNS_MAX} cells")]
    TooManyCells,
    #[error(
        "the row has {cells} cells, but the table has only {columns}; quote cells that contain the separator, or check `separator` and `header`"
    )]
    SurplusCells { cells: usize, columns: usize },
    #[error("the column name {0} is repeated; if this line is not the header, set `header`")]
    RepeatedName(String),
    #[error("{cell} in column {column} is not of the type {wanted}")]
    WrongType {
        cell: String,
        column: String,
        wanted: &'static str,
    },
    #[error("there is no field {name}, which `{parameter}` names")]
    MissingField { parameter: &'static str, name: String },
    /// The value lacks a field that the records inside it may have.
    #[error("{missing}; {advice}")]
    Wrapper { missing: Box<Flaw>, advice: String },
    #[error("the key cannot be written: {0}")]
    InvalidKey(String),
    #[error("the time is empty")]
    EmptyTime,
    #[error("{0} is not a valid time in a known spelling; give its pattern, such as `time_format=%d.%m.%Y`")]
    UnknownTime(String),
    #[error("the time {text} does not match `time_format`: {reason}")]
    TimeMismatch { text: String, reason: String },
    #[error(
        "the order of day, month and year in {0} is not clear; set `time_format=dmy`, `time_format=mdy` or a pattern"
    )]
    OpenDate(String),
    #[error("the unit of the time {0} is not clear; set `time_format` to s, to ms, or to a pattern such as %Y%m%d")]
    OpenUnit(String),
    #[error("the time {text} is not in the unit of the first time, which is {unit}")]
    MixedUnits { text: String, unit: &'static str },
    #[error(
        "the time {0} is not in the years 1970 to 9999, so a record cannot have it; without `time`, it stays in the value"
    )]
    TimeOutOfRange(String),
    #[error("an exported record must be a JSON object; export the records to a .jsonl or .json file")]
    NoRecord,
    #[error("the CloudEvent has no attribute \"{0}\"")]
    MissingAttribute(&'static str),
    #[error("\"data_base64\" of the CloudEvent is not base64")]
    InvalidBase64,
}

impl Position {
    #[must_use]
    pub fn of_line(line: u64) -> Self {
        Position { line, item: None }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.item {
            Some(item) => write!(out, "line {}, item {item}", self.line),
            None => write!(out, "line {}", self.line),
        }
    }
}

impl Flaw {
    pub(crate) fn at_line(self, line: u64) -> BadItem {
        BadItem {
            position: Position::of_line(line),
            flaw: self,
        }
    }
}

impl Error {
    pub(crate) fn parameter(name: &'static str, reason: impl Into<String>) -> Self {
        Error::Parameter {
            name,
            reason: reason.into(),
        }
    }
}

/// Shortens a text from the input, and escapes what a terminal would act on.
pub(crate) fn quoted(text: impl AsRef<[u8]>) -> String {
    let text = String::from_utf8_lossy(text.as_ref());
    match text.char_indices().nth(QUOTED_CHARACTERS_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}
