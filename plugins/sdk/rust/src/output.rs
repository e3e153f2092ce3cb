//! Collects the rows that a plugin writes and passes them to the host as columns.
//!
//! The rows of one output keep the order in which they were written.

use crate::bindings::millstream::plugin::output;
use crate::rows::{Row, append};

/// A new row for [`Output::emit`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Record<'a> {
    /// 0 is the output topic. The deployment's extra outputs follow.
    pub output: u32,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// Added after the headers that the row inherits.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
    /// `None` inherits the timestamp of the current row, match or window.
    pub timestamp: Option<i64>,
}

/// Collects the results of one call.
pub struct Output {
    /// The row, match or firing that new rows derive from. Timers have none.
    pub(crate) origin: Option<u32>,
    emitted: output::Rows,
    /// Input rows by output. These and `emitted` are never pending together, which keeps the order.
    forwarded: Vec<(u32, Vec<u32>)>,
}

impl Output {
    /// Writes a new row to output 0.
    pub fn row(&mut self, key: Option<&[u8]>, value: Option<&[u8]>) {
        self.emit(Record {
            key,
            value,
            ..Record::default()
        });
    }

    /// Writes a new row.
    pub fn emit(&mut self, record: Record<'_>) {
        self.flush_forwarded();
        // A column has a value for every row of a call to the host, or for none.
        if record.timestamp.is_some() == self.emitted.timestamps.is_empty() {
            self.flush_emitted();
        }
        let rows = &mut self.emitted;
        rows.outputs.push(record.output);
        rows.timestamps.extend(record.timestamp);
        rows.origins.extend(self.origin);
        for part in [record.key, record.value] {
            rows.spans.extend(append(&mut rows.arena, part));
        }
        if record.headers.is_empty() && rows.header_index.is_empty() {
            return;
        }
        // Rows before the first header have none.
        rows.header_index.resize(rows.outputs.len(), 0);
        for part in record
            .headers
            .iter()
            .flat_map(|(name, value)| [Some(name.as_bytes()), *value])
        {
            rows.header_spans.extend(append(&mut rows.arena, part));
        }
        let headers = u32::try_from(rows.header_spans.len() / 4).expect("a guest's memory has 32 bits");
        rows.header_index.push(headers);
    }

    /// Writes an input row to output 0 without copying it. Only a transform can forward rows.
    pub fn forward(&mut self, row: &Row<'_>) {
        self.forward_to(0, row);
    }

    /// Writes an input row to an output without copying it. Only a transform can forward rows.
    pub fn forward_to(&mut self, output: u32, row: &Row<'_>) {
        self.flush_emitted();
        let row = u32::try_from(row.index()).expect("a guest's memory has 32 bits");
        match self.forwarded.iter_mut().find(|(index, _)| *index == output) {
            Some((_, rows)) => rows.push(row),
            None => self.forwarded.push((output, vec![row])),
        }
    }

    /// Passes everything that `write` writes to the host.
    pub(crate) fn collect<R>(write: impl FnOnce(&mut Output) -> R) -> R {
        let mut output = Output {
            origin: None,
            emitted: no_rows(),
            forwarded: Vec::new(),
        };
        let result = write(&mut output);
        output.flush_emitted();
        output.flush_forwarded();
        result
    }

    fn flush_emitted(&mut self) {
        if !self.emitted.outputs.is_empty() {
            output::emit(&std::mem::replace(&mut self.emitted, no_rows()));
        }
    }

    fn flush_forwarded(&mut self) {
        for (index, rows) in self.forwarded.drain(..) {
            output::forward(index, &rows);
        }
    }
}

fn no_rows() -> output::Rows {
    output::Rows {
        outputs: Vec::new(),
        partitions: Vec::new(),
        timestamps: Vec::new(),
        origins: Vec::new(),
        spans: Vec::new(),
        header_index: Vec::new(),
        header_spans: Vec::new(),
        arena: Vec::new(),
    }
}
