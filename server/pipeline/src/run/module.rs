//! Calls a transform that declares no store, and finds the origin of each result.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::Timestamp;
use plugin::keying::check_rejections;
use plugin::state::{Clock, KeyRange, Scanned, SharedState, State, StateError, Timer};
use plugin::{Batch, BatchBuilder, CallError, Output, OutputBounds, OutputRow, Rejection, Transform, Trap, TrapKind};

use super::Label;
use super::chain::origin_of;

/// The results in the order of their origins, and the rejections. Both refer to the module's inputs.
type Reply = (Vec<OutputRow>, Vec<Rejection>);

pub(super) struct ModuleStep {
    pub label: Label,
    /// See [`super::step::Step::is_in_table`].
    pub is_in_table: bool,
    transform: Box<dyn Transform>,
    clock: Option<fn() -> Timestamp>,
    /// The module has left out the origin of a result. Only a call for each record tells where its results belong.
    hides_origins: bool,
}

impl ModuleStep {
    pub(super) fn new(
        label: Label,
        transform: Box<dyn Transform>,
        clock: Option<fn() -> Timestamp>,
        is_in_table: bool,
    ) -> Self {
        ModuleStep {
            label,
            is_in_table,
            transform,
            clock,
            hides_origins: false,
        }
    }

    /// The inputs have their origins in `batch`, in ascending order. Each result has a timestamp and all its headers.
    pub(super) fn call(&mut self, batch: &Batch, inputs: &[OutputRow]) -> Result<Reply, CallError> {
        let label = self.label;
        self.reply(batch, inputs).map_err(|error| match error {
            CallError::Trap(trap) => CallError::Trap(Trap::new(trap.kind, label.blame(trap.reason))),
            failure => failure,
        })
    }

    pub(super) fn forget(&mut self) {
        self.transform.forget();
    }

    fn reply(&mut self, batch: &Batch, inputs: &[OutputRow]) -> Result<Reply, CallError> {
        if inputs.is_empty() {
            return Ok(Reply::default());
        }
        let rows = batch_of(batch, inputs)?;
        // Collecting the results in an output bounds them, with their inherited headers.
        let mut results = Output::new(OutputBounds {
            outputs: 1,
            origins: inputs.len() as u32,
        });
        let (mut rejections, mut start) = (Vec::new(), 0);
        while start < rows.len() {
            let end = if self.hides_origins { start + 1 } else { rows.len() };
            let part = rows.slice(start..end);
            let (made, rejected) = self.transform(&part)?;
            if end - start > 1 && made.iter().any(|row| row.origin.is_none()) {
                self.hides_origins = true;
                self.forget();
                continue;
            }
            for mut row in made {
                let input = start + row.origin.unwrap_or(0) as usize;
                if row.origin.is_some() && self.transform.inherits_headers() {
                    row.headers.splice(..0, inputs[input].headers.iter().cloned());
                }
                // The chain knows a forwarded value by its place in its own batch.
                if part.row(input - start).has_forwarded(row.value.as_deref()) {
                    row.value.clone_from(&inputs[input].value);
                }
                row.timestamp = row.timestamp.or(Some(rows.row(input).timestamp()));
                row.origin = Some(input as u32);
                results.send(row)?;
            }
            rejections.extend(rejected.into_iter().map(|it| Rejection {
                row: start as u32 + it.row,
                reason: it.reason,
            }));
            start = end;
        }
        let mut results = results.into_rows();
        results.sort_by_key(origin_of);
        Ok((results, rejections))
    }

    fn transform(&mut self, rows: &Batch) -> Result<Reply, CallError> {
        let latest = || rows.rows().map(|row| row.timestamp()).max().unwrap_or_default();
        let now = self.clock.map_or_else(latest, |clock| clock());
        let state: SharedState = Arc::new(Mutex::new(NoState { now }));
        let mut output = Output::of_rows(1, rows);
        let rejections = self.transform.transform(rows, &state, &mut output)?;
        check_rejections(&rejections, rows.len())?;
        Ok((output.into_rows(), rejections))
    }
}

/// The offsets of a batch must rise, so records from one row take the offsets that follow it.
fn batch_of(batch: &Batch, inputs: &[OutputRow]) -> Result<Batch, Trap> {
    let mut next = batch.row(0).offset();
    let mut builder = BatchBuilder::new(batch.input(), batch.partition(), next);
    builder.reserve(inputs.len(), inputs.iter().map(OutputRow::size_bytes).sum());
    for input in inputs {
        let origin = batch.row(origin_of(input) as usize);
        let (offset, timestamp) = (next.max(origin.offset()), input.timestamp.unwrap_or(origin.timestamp()));
        let headers = input.headers.iter().map(|it| (it.name.as_bytes(), it.value.as_deref()));
        let pushed = builder.push(offset, timestamp, input.key.as_deref(), input.value.as_deref(), headers);
        pushed.map_err(|_| Trap::new(TrapKind::Memory, "the records are too large for one call"))?;
        next = offset.plus(1);
    }
    Ok(builder.finish())
}

struct NoState {
    now: Timestamp,
}

fn refuse<T>() -> Result<T, StateError> {
    let reason = "this step has neither state nor timers, because its module declares no store; declare one, even for timers alone";
    Err(StateError(reason.to_owned()))
}

impl State for NoState {
    fn get(&mut self, _store: &str, _key: &[u8]) -> Result<Option<Bytes>, StateError> {
        refuse()
    }

    fn put(&mut self, _store: &str, _key: &[u8], _value: &[u8], _ttl_ms: Option<u64>) -> Result<(), StateError> {
        refuse()
    }

    fn remove(&mut self, _store: &str, _key: &[u8]) -> Result<(), StateError> {
        refuse()
    }

    fn scan(&mut self, _store: &str, _keys: &KeyRange, _limit: usize, _reverse: bool) -> Result<Scanned, StateError> {
        refuse()
    }

    fn set_timer(&mut self, _timer: &Timer) -> Result<(), StateError> {
        refuse()
    }

    fn cancel_timer(&mut self, _clock: Clock, _key: &[u8], _tag: &str) -> Result<(), StateError> {
        refuse()
    }

    fn stream_time(&self) -> Option<Timestamp> {
        None
    }

    fn now(&self) -> Timestamp {
        self.now
    }
}
