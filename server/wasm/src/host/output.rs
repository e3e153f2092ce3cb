//! The `output` import, which collects a plugin's results.
//!
//! Rows are validated immediately, so invalid rows trap at the call that emits them.

use std::borrow::Cow;

use model::{PartitionIndex, Timestamp};
use plugin::{Header, Output, OutputRow, RowsColumns};
use wasmtime::Result;
use wasmtime::error::Error;

use super::HostState;
use crate::bindings::millstream::plugin::{output, types};

impl HostState {
    fn output(&mut self) -> Result<&mut Output> {
        let closed = || Error::msg("rows can be emitted only during `fire`, `join`, `process` and `on-timers`");
        self.call.output.as_mut().ok_or_else(closed)
    }
}

impl output::Host for HostState {
    fn emit(&mut self, rows: output::Rows) -> Result<()> {
        let columns = RowsColumns {
            outputs: rows.outputs,
            partitions: rows.partitions,
            timestamps: rows.timestamps,
            origins: rows.origins,
            spans: rows.spans,
            header_index: rows.header_index,
            header_spans: rows.header_spans,
            arena: rows.arena.into(),
        };
        Ok(self.output()?.emit(&columns)?)
    }

    fn forward(&mut self, output: u32, rows: Vec<u32>) -> Result<()> {
        Ok(self.output()?.forward(output, &rows)?)
    }

    fn send(&mut self, output: u32, partition: Option<u32>, message: types::MessageResult) -> Result<()> {
        let row = output_row(output, partition, message).map_err(Error::msg)?;
        Ok(self.output()?.send(row)?)
    }
}

pub(crate) fn output_row(
    output: u32,
    partition: Option<u32>,
    message: types::MessageResult,
) -> Result<OutputRow, String> {
    let partition = partition.map(|partition| {
        let number = i32::try_from(partition).ok().and_then(PartitionIndex::from_wire);
        number.ok_or_else(|| format!("{partition} is not a valid partition"))
    });
    let headers = message.headers.into_iter().map(|header| Header {
        name: Cow::Owned(header.name),
        value: header.value.map(Into::into),
    });
    Ok(OutputRow {
        output,
        partition: partition.transpose()?,
        timestamp: Some(Timestamp::from_millis(message.timestamp)),
        origin: None,
        key: message.key.map(Into::into),
        value: message.value.map(Into::into),
        headers: headers.collect(),
    })
}
