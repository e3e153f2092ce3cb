//! Collects and validates the rows that a plugin emits (`output` in WIT).
//!
//! An [`Output`] belongs to one call and is discarded if the call fails.

use std::borrow::Cow;

use bytes::Bytes;
use model::{PartitionIndex, Timestamp};

use crate::batch::Batch;
use crate::columns::{self, ColumnsError, NULL, ROWS_MAX, span_bytes};

/// Maximum bytes emitted per call.
pub const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The maximum number of headers in one call. A header uses memory even if its name and value are empty.
const OUTPUT_HEADERS_MAX: usize = 1 << 20;

/// The columns of emitted rows before they have been checked.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct RowsColumns {
    /// The output index of each row. If empty, all rows go to the first output.
    pub outputs: Vec<u32>,
    /// The partition of each row. −1 or an empty column partitions by key.
    pub partitions: Vec<i32>,
    /// The timestamp of each row. If empty, rows use their origin's timestamp.
    pub timestamps: Vec<i64>,
    /// The input row or firing that produced each row, or [`NULL`] for none.
    pub origins: Vec<u32>,
    /// Key and value spans, 4 entries per row. The length determines the row count.
    pub spans: Vec<u32>,
    pub header_index: Vec<u32>,
    pub header_spans: Vec<u32>,
    pub arena: Bytes,
}

/// Bounds for the indexes in emitted rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputBounds {
    /// Number of outputs that the deployment has.
    pub outputs: u32,
    /// Number of input rows, or of firings.
    pub origins: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub name: Cow<'static, str>,
    pub value: Option<Bytes>,
}

/// An emitted row. By default it has its origin's timestamp and is partitioned by key.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct OutputRow {
    pub output: u32,
    pub partition: Option<PartitionIndex>,
    pub timestamp: Option<Timestamp>,
    pub origin: Option<u32>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

impl OutputRow {
    /// Bytes of key, value and headers.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        let headers: usize = self
            .headers
            .iter()
            .map(|header| header.name.len() + length(&header.value))
            .sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// Collects the rows emitted by one call.
#[derive(Debug)]
pub struct Output {
    bounds: OutputBounds,
    /// The rows that can be forwarded.
    input: Option<Batch>,
    rows: Vec<OutputRow>,
    size_bytes: usize,
    headers: usize,
}

impl Output {
    #[must_use]
    pub fn new(bounds: OutputBounds) -> Self {
        Output {
            bounds,
            input: None,
            rows: Vec::new(),
            size_bytes: 0,
            headers: 0,
        }
    }

    /// An output whose origins are the rows of `input`.
    #[must_use]
    pub fn of_rows(outputs: u32, input: &Batch) -> Self {
        let origins = u32::try_from(input.len()).expect("a batch's rows are bounded");
        Output {
            input: Some(input.clone()),
            ..Output::new(OutputBounds { outputs, origins })
        }
    }

    /// Adds input rows unchanged, without copying their bytes.
    ///
    /// # Errors
    /// If a row or the output does not exist, or the call exceeds its output limit.
    pub fn forward(&mut self, output: u32, rows: &[u32]) -> Result<(), ColumnsError> {
        self.check_output(output)?;
        self.check_limits(rows.len(), 0, 0)?;
        let input = self.input.as_ref().ok_or(ColumnsError::NoInput)?;
        let forward = |(at, &origin): (usize, &u32)| {
            self.check_origin(at, origin)?;
            let row = input.row(origin as usize);
            Ok(OutputRow {
                output,
                origin: Some(origin),
                key: row.shared_key(),
                value: row.shared_value(),
                ..OutputRow::default()
            })
        };
        let rows = rows
            .iter()
            .enumerate()
            .map(forward)
            .collect::<Result<_, ColumnsError>>()?;
        self.add(rows)
    }

    /// Takes a guest's columns. Keys and values are copied into one buffer: a slice would keep the whole arena alive
    /// while only the slice counts against the limit.
    ///
    /// # Errors
    /// If the columns are unsound or refer to outputs or origins that are not there; nothing of them was taken.
    pub fn emit(&mut self, columns: &RowsColumns) -> Result<(), ColumnsError> {
        let rows = columns.spans.len() / 4;
        columns::check_limit("rows", rows, ROWS_MAX)?;
        columns::check_length("spans", columns.spans.len(), 4 * rows)?;
        columns::check_optional_length("outputs", columns.outputs.len(), rows)?;
        columns::check_optional_length("partitions", columns.partitions.len(), rows)?;
        columns::check_optional_length("timestamps", columns.timestamps.len(), rows)?;
        columns::check_optional_length("origins", columns.origins.len(), rows)?;
        columns::check_spans("spans", &columns.spans, &columns.arena)?;
        columns::check_headers(rows, &columns.header_index, &columns.header_spans, &columns.arena)?;
        // Spans may overlap, so the size is checked before anything is copied.
        let size_bytes = span_bytes(&columns.spans).saturating_add(span_bytes(&columns.header_spans));
        self.check_limits(rows, columns.header_spans.len() / 4, size_bytes)?;
        let mut copies = Vec::with_capacity(span_bytes(&columns.spans));
        for span in 0..2 * rows {
            copies.extend_from_slice(columns::bytes_at(&columns.spans, span, &columns.arena).unwrap_or_default());
        }
        let (mut copies, mut taken) = (Bytes::from(copies), Vec::with_capacity(rows));
        for row in 0..rows {
            taken.push(self.read(columns, row, &mut copies)?);
        }
        self.add(taken)
    }

    /// Adds one row.
    ///
    /// # Errors
    /// If the row refers to an unknown output or origin, or the call exceeds its output limit.
    pub fn send(&mut self, row: OutputRow) -> Result<(), ColumnsError> {
        self.check_output(row.output)?;
        if let Some(origin) = row.origin {
            self.check_origin(0, origin)?;
        }
        let (headers, size_bytes) = (row.headers.len(), row.size_bytes());
        self.check_limits(1, headers, size_bytes)?;
        self.size_bytes += size_bytes;
        self.headers += headers;
        self.rows.push(row);
        Ok(())
    }

    /// Like [`Output::send`] for each row, without moving them.
    ///
    /// # Errors
    /// See [`Output::send`]. No row is added then.
    pub fn send_all(&mut self, rows: Vec<OutputRow>) -> Result<(), ColumnsError> {
        for (at, row) in rows.iter().enumerate() {
            self.check_output(row.output)?;
            row.origin.map_or(Ok(()), |origin| self.check_origin(at, origin))?;
        }
        self.add(rows)
    }

    #[must_use]
    pub fn rows(&self) -> &[OutputRow] {
        &self.rows
    }

    #[must_use]
    pub fn into_rows(self) -> Vec<OutputRow> {
        self.rows
    }

    #[must_use]
    pub fn bounds(&self) -> OutputBounds {
        self.bounds
    }

    /// Takes the rows emitted so far and leaves this output empty.
    #[must_use]
    pub fn take(&mut self) -> Output {
        std::mem::replace(self, Output::new(self.bounds))
    }

    fn add(&mut self, rows: Vec<OutputRow>) -> Result<(), ColumnsError> {
        let size_bytes = rows.iter().map(OutputRow::size_bytes).sum();
        let headers = rows.iter().map(|row| row.headers.len()).sum();
        self.check_limits(rows.len(), headers, size_bytes)?;
        self.size_bytes += size_bytes;
        self.headers += headers;
        match self.rows.is_empty() {
            true => self.rows = rows,
            false => self.rows.extend(rows),
        }
        Ok(())
    }

    /// Whether this much more output fits into the call.
    fn check_limits(&self, rows: usize, headers: usize, size_bytes: usize) -> Result<(), ColumnsError> {
        columns::check_limit("rows in one call", self.rows.len() + rows, ROWS_MAX)?;
        columns::check_limit("headers in one call", self.headers + headers, OUTPUT_HEADERS_MAX)?;
        columns::check_limit(
            "bytes in one call",
            self.size_bytes.saturating_add(size_bytes),
            OUTPUT_BYTES_MAX,
        )
    }

    fn check_output(&self, output: u32) -> Result<(), ColumnsError> {
        let outputs = self.bounds.outputs;
        match output < outputs {
            true => Ok(()),
            false => Err(ColumnsError::Output { output, outputs }),
        }
    }

    fn check_origin(&self, row: usize, origin: u32) -> Result<(), ColumnsError> {
        below("origins", row, origin, self.bounds.origins)
    }

    fn read(&self, columns: &RowsColumns, row: usize, copies: &mut Bytes) -> Result<OutputRow, ColumnsError> {
        let output = columns.outputs.get(row).copied().unwrap_or(0);
        self.check_output(output)?;
        let origin = columns.origins.get(row).copied().filter(|origin| *origin != NULL);
        if let Some(origin) = origin {
            self.check_origin(row, origin)?;
        }
        let partition = columns.partitions.get(row).copied().unwrap_or(-1);
        let timestamp = columns.timestamps.get(row).copied();
        for (column, value, least) in [
            ("partitions", Some(i64::from(partition)), -1),
            ("timestamps", timestamp, 0),
        ] {
            if let Some(value) = value.filter(|value| *value < least) {
                return Err(ColumnsError::Range {
                    column,
                    row,
                    value,
                    limit: least,
                });
            }
        }
        let mut copy = |span| Some(copies.split_to(columns::bytes_at(&columns.spans, span, &columns.arena)?.len()));
        Ok(OutputRow {
            output,
            partition: PartitionIndex::from_wire(partition),
            timestamp: timestamp.map(Timestamp::from_millis),
            origin,
            key: copy(2 * row),
            value: copy(2 * row + 1),
            headers: headers_at(columns, row)?,
        })
    }
}

fn copy_at(spans: &[u32], index: usize, arena: &[u8]) -> Option<Bytes> {
    columns::bytes_at(spans, index, arena).map(Bytes::copy_from_slice)
}

fn below(column: &'static str, row: usize, value: u32, limit: u32) -> Result<(), ColumnsError> {
    if value < limit {
        Ok(())
    } else {
        Err(ColumnsError::Range {
            column,
            row,
            value: i64::from(value),
            limit: i64::from(limit),
        })
    }
}

fn headers_at(columns: &RowsColumns, row: usize) -> Result<Vec<Header>, ColumnsError> {
    let Some(sums) = columns.header_index.get(row..row + 2) else {
        return Ok(Vec::new());
    };
    (sums[0] as usize..sums[1] as usize)
        .map(|header| {
            let name = columns::bytes_at(&columns.header_spans, 2 * header, &columns.arena).unwrap_or_default();
            let name = std::str::from_utf8(name).map_err(|_| ColumnsError::HeaderNameText(header))?;
            let value = copy_at(&columns.header_spans, 2 * header + 1, &columns.arena);
            Ok(Header {
                name: Cow::Owned(name.to_owned()),
                value,
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn output() -> Output {
        Output::new(OutputBounds { outputs: 1, origins: 2 })
    }

    fn two_rows() -> RowsColumns {
        RowsColumns {
            origins: vec![1, NULL],
            spans: vec![0, 1, 1, 2, 0, NULL, 3, 0],
            header_index: vec![0, 0, 1],
            header_spans: vec![0, 1, 2, 1],
            arena: Bytes::from_static(b"abcd"),
            ..RowsColumns::default()
        }
    }

    #[test]
    fn columns_become_rows() {
        let mut output = output();
        output.emit(&two_rows()).unwrap();
        let header = Header {
            name: "a".into(),
            value: Some(Bytes::from_static(b"c")),
        };
        let first = OutputRow {
            origin: Some(1),
            key: Some(Bytes::from_static(b"a")),
            value: Some(Bytes::from_static(b"bc")),
            ..OutputRow::default()
        };
        let second = OutputRow {
            value: Some(Bytes::new()),
            headers: vec![header],
            ..OutputRow::default()
        };
        assert_eq!(output.into_rows(), [first, second]);
    }

    #[test]
    fn references_outside_the_call_are_refused() {
        for columns in [
            RowsColumns {
                origins: vec![2, 0],
                ..two_rows()
            },
            RowsColumns {
                partitions: vec![0, -2],
                ..two_rows()
            },
            RowsColumns {
                timestamps: vec![-1, 0],
                ..two_rows()
            },
        ] {
            let mut output = output();
            assert!(
                matches!(output.emit(&columns), Err(ColumnsError::Range { .. })),
                "{columns:?}"
            );
            assert!(output.rows().is_empty());
        }
        let (mut output, columns) = (
            output(),
            RowsColumns {
                outputs: vec![0, 1],
                ..two_rows()
            },
        );
        assert!(matches!(
            output.emit(&columns),
            Err(ColumnsError::Output { output: 1, outputs: 1 })
        ));
        assert!(output.rows().is_empty());
    }

    proptest! {
        #[test]
        fn foreign_columns_never_panic(
            column in 0..4usize,
            values in prop::collection::vec(prop_oneof![0..6u32, Just(NULL), any::<u32>()], 0..10),
        ) {
            let mut columns = two_rows();
            match column {
                0 => columns.spans = values,
                1 => columns.header_index = values,
                2 => columns.header_spans = values,
                _ => columns.origins = values,
            }
            let _ = output().emit(&columns);
        }
    }

    #[test]
    fn single_rows_count_towards_the_limit() {
        let row = OutputRow {
            value: Some(vec![0; OUTPUT_BYTES_MAX / 64].into()),
            ..OutputRow::default()
        };
        let mut output = output();
        let sent = (0..65).filter(|_| output.send(row.clone()).is_ok()).count();
        assert_eq!((sent, output.rows().len()), (64, 64));
    }

    #[test]
    fn rows_do_not_keep_their_arena_alive() {
        let columns = RowsColumns {
            arena: vec![b'a'; 1 << 20].into(),
            ..two_rows()
        };
        let mut output = output();
        output.emit(&columns).unwrap();
        assert!(columns.arena.is_unique());
        assert_eq!(output.rows().len(), 2);
    }

    #[test]
    fn overlapping_and_empty_headers_are_bounded() {
        for (count, name_bytes, limit) in [
            (65, 1 << 20, "bytes in one call"),
            (OUTPUT_HEADERS_MAX + 1, 0, "headers in one call"),
        ] {
            let columns = RowsColumns {
                header_index: vec![0, 0, u32::try_from(count).unwrap()],
                header_spans: [0, name_bytes, 0, NULL].repeat(count),
                // Not UTF-8: reading a name before checking the size would give a different error.
                arena: vec![0xff; 1 << 20].into(),
                ..two_rows()
            };
            let error = output().emit(&columns).unwrap_err().to_string();
            assert!(error.contains(limit), "{error}");
        }
    }
}
