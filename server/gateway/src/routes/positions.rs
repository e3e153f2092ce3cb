//! Parses the query parameters that name a partition, a position or a period.

use deployment::records::FromError;
use model::{PartitionIndex, Timestamp};

use crate::problem::Problem;
use crate::read::{Cursor, From, parse_time};

pub(super) fn partition(index: Option<i32>) -> Result<Option<PartitionIndex>, Problem> {
    let check =
        |index| PartitionIndex::from_wire(index).ok_or_else(|| Problem::invalid("`partition` must not be negative"));
    index.map(check).transpose()
}

/// An empty parameter counts as absent.
pub(super) fn start(from: Option<&str>, cursor: Option<&str>) -> Result<Option<From>, Problem> {
    let start = match [from, cursor].map(|text| text.filter(|text| !text.is_empty())) {
        [None, None] => return Ok(None),
        [Some(_), Some(_)] => Err(Problem::invalid("`from` and `cursor` cannot be used together")),
        [Some(from), None] => From::parse(from).ok_or_else(|| Problem::invalid(format!("`from`: {FromError}"))),
        [None, Some(cursor)] => Cursor::parse(cursor)
            .map(From::Cursor)
            .ok_or_else(|| Problem::invalid("invalid `cursor`; use the `next` value of a previous response")),
    };
    start.map(Some)
}

pub fn time(name: &str, text: Option<&str>) -> Result<Option<Timestamp>, Problem> {
    let invalid = || {
        Problem::invalid(format!(
            "`{name}` must be milliseconds since 1970 or an RFC 3339 time, such as 2026-01-31T10:00:00Z"
        ))
    };
    let text = text.filter(|text| !text.is_empty());
    text.map(|text| parse_time(text).ok_or_else(invalid)).transpose()
}

/// Like [`time`], but a number is always milliseconds.
pub(super) fn record_timestamp(text: Option<&str>) -> Result<Option<Timestamp>, Problem> {
    match text.and_then(|text| Timestamp::from_wire(text.parse().ok()?)) {
        None => time("timestamp", text),
        millis => Ok(millis),
    }
}

pub(super) fn period(
    since: Option<&str>,
    until: Option<&str>,
) -> Result<(Option<Timestamp>, Option<Timestamp>), Problem> {
    match (time("since", since)?, time("until", until)?) {
        (Some(since), Some(until)) if since > until => Err(Problem::invalid("`since` must not be after `until`")),
        period => Ok(period),
    }
}
