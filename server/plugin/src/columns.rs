//! Byte ranges (spans) in a shared buffer (the arena), and validation of untrusted spans.
//!
//! A span is two `u32`s: a position in the arena and a length. The length [`NULL`] means null at any position. Headers
//! use an index of prefix sums: row `i` has headers `index[i]..index[i + 1]`, each with a name span and a value span.
//!
//! ```text
//! spans   | key pos, key len, value pos, value len | key pos, …      4 per row
//! index   | 0 | 2 | 2 | 5 |                                          rows + 1, or empty
//! headers | name pos, name len, value pos, value len | …             4 per header
//! ```

use bytes::Bytes;

/// Represents null as a span length and "none" as an index.
pub const NULL: u32 = u32::MAX;

/// Maximum rows per batch or reply.
pub const ROWS_MAX: usize = 1 << 20;

/// Maximum arena size in bytes.
pub const ARENA_BYTES_MAX: usize = 256 << 20;

/// A column validation error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ColumnsError {
    #[error("column {column} has {got} entries, expected {expected}")]
    Length {
        column: &'static str,
        got: usize,
        expected: usize,
    },
    #[error("column {column} has {got} entries, expected a multiple of {unit}")]
    Uneven {
        column: &'static str,
        got: usize,
        unit: usize,
    },
    #[error("span {index} of {column} (position {position}, length {length}) is outside the arena of {arena} bytes")]
    Span {
        column: &'static str,
        index: usize,
        position: u32,
        length: u32,
        arena: usize,
    },
    #[error("header-index is invalid at entry {0}; it must ascend from 0 to the number of headers")]
    HeaderIndex(usize),
    #[error("header {0} has no name")]
    HeaderName(usize),
    #[error("the name of header {0} is not UTF-8")]
    HeaderNameText(usize),
    #[error("entry {row} of {column} is {value}, the limit is {limit}")]
    Range {
        column: &'static str,
        row: usize,
        value: i64,
        limit: i64,
    },
    #[error("the plugin wrote to output {output}, but the last output of the processor is {}", outputs.saturating_sub(1))]
    Output { output: u32, outputs: u32 },
    #[error("this call has no input rows to forward")]
    NoInput,
    #[error("{got} {what}, the limit is {limit}")]
    TooMany {
        what: &'static str,
        got: usize,
        limit: usize,
    },
}

/// # Errors
/// If the column does not have the expected length.
pub fn check_length(column: &'static str, got: usize, expected: usize) -> Result<(), ColumnsError> {
    if got == expected {
        Ok(())
    } else {
        Err(ColumnsError::Length { column, got, expected })
    }
}

/// Checks the length of a column that may be empty.
pub(crate) fn check_optional_length(column: &'static str, got: usize, expected: usize) -> Result<(), ColumnsError> {
    if got == 0 {
        Ok(())
    } else {
        check_length(column, got, expected)
    }
}

pub(crate) fn check_limit(what: &'static str, got: usize, limit: usize) -> Result<(), ColumnsError> {
    if got <= limit {
        Ok(())
    } else {
        Err(ColumnsError::TooMany { what, got, limit })
    }
}

/// Checks that every span is null or inside the arena.
pub(crate) fn check_spans(column: &'static str, spans: &[u32], arena: &[u8]) -> Result<(), ColumnsError> {
    check_limit("bytes in the arena", arena.len(), ARENA_BYTES_MAX)?;
    if !spans.len().is_multiple_of(2) {
        return Err(ColumnsError::Uneven {
            column,
            got: spans.len(),
            unit: 2,
        });
    }
    for (index, span) in spans.chunks_exact(2).enumerate() {
        let (position, length) = (span[0], span[1]);
        let end = u64::from(position) + u64::from(length);
        if length != NULL && end > arena.len() as u64 {
            return Err(ColumnsError::Span {
                column,
                index,
                position,
                length,
                arena: arena.len(),
            });
        }
    }
    Ok(())
}

/// The bytes of each span, or `None` where it is null.
///
/// # Errors
/// If a span is outside the arena, or there are too many.
pub fn parts<'a>(spans: &[u32], arena: &'a [u8]) -> Result<Vec<Option<&'a [u8]>>, ColumnsError> {
    check_limit("spans", spans.len() / 2, 2 * ROWS_MAX)?;
    check_spans("spans", spans, arena)?;
    Ok((0..spans.len() / 2)
        .map(|index| bytes_at(spans, index, arena))
        .collect())
}

/// Checks that the prefix sums match the spans and that every header has a name.
pub(crate) fn check_headers(rows: usize, index: &[u32], spans: &[u32], arena: &[u8]) -> Result<(), ColumnsError> {
    if !spans.len().is_multiple_of(4) {
        return Err(ColumnsError::Uneven {
            column: "header-spans",
            got: spans.len(),
            unit: 4,
        });
    }
    let headers = spans.len() / 4;
    if index.is_empty() {
        return check_length("header-spans", headers, 0);
    }
    check_length("header-index", index.len(), rows + 1)?;
    let mut least = 0;
    for (entry, sum) in index.iter().enumerate() {
        let starts_well = entry > 0 || *sum == 0;
        if *sum < least || *sum as usize > headers || !starts_well {
            return Err(ColumnsError::HeaderIndex(entry));
        }
        least = *sum;
    }
    if least as usize != headers {
        return Err(ColumnsError::HeaderIndex(index.len() - 1));
    }
    check_spans("header-spans", spans, arena)?;
    match spans.chunks_exact(4).position(|header| header[1] == NULL) {
        Some(header) => Err(ColumnsError::HeaderName(header)),
        None => Ok(()),
    }
}

/// The sum of the spans' lengths.
pub(crate) fn span_bytes(spans: &[u32]) -> usize {
    let lengths = spans.iter().skip(1).step_by(2).filter(|length| **length != NULL);
    lengths.fold(0, |sum, length| sum.saturating_add(*length as usize))
}

/// The bytes of span `index`, or `None` if it is null or out of bounds.
#[inline]
pub(crate) fn bytes_at<'a>(spans: &[u32], index: usize, arena: &'a [u8]) -> Option<&'a [u8]> {
    let (start, end) = edges(spans, index)?;
    arena.get(start..end)
}

/// The span as a zero-copy slice that keeps the arena alive.
pub(crate) fn share_at(spans: &[u32], index: usize, arena: &Bytes) -> Option<Bytes> {
    let (start, end) = edges(spans, index)?;
    (end <= arena.len()).then(|| arena.slice(start..end))
}

#[inline]
fn edges(spans: &[u32], index: usize) -> Option<(usize, usize)> {
    let (position, length) = (*spans.get(2 * index)?, *spans.get(2 * index + 1)?);
    (length != NULL).then_some((position as usize, position as usize + length as usize))
}
