//! The exports `transforming` (typed rows) and `processing` (columns and timers).

use plugin::state::{Clock, SharedState, Timer};
use plugin::{Batch, CallError, ColumnsError, Output, Rejection, Transform, Trap, TrapKind};

use crate::bindings::exports::millstream::plugin::{processing, transforming};
use crate::bindings::millstream::plugin::{timers, types};
use crate::guest_batch::GuestBatch;
use crate::host::output_row;
use crate::instance::{self, CallSettings, Instance, Items, failure};

impl Transform for Instance<processing::Guest> {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let purpose = CallSettings {
            state: Some(state.clone()),
            ..CallSettings::of_rows(rows)
        };
        let answer = self.call_with_output(purpose, output, |store, guest| {
            let rows = GuestBatch::new(rows, store);
            guest.call_process(store, rows.argument())
        })?;
        Ok(instance::rejections(answer.map_err(failure)?))
    }

    fn forget(&mut self) {
        self.discard();
    }

    fn restarts_to_forget(&self) -> bool {
        true
    }

    fn on_timers(&mut self, timers: &[Timer], state: &SharedState, output: &mut Output) -> Result<(), CallError> {
        let purpose = CallSettings {
            first_offset: timers.first().map_or(0, |timer| timer.at.millis()),
            state: Some(state.clone()),
            output: None,
            items: Items::of_sizes(timers.iter().map(|timer| timer.key.len())),
        };
        let fired: Vec<_> = timers.iter().map(fired).collect();
        let answer = self.call_with_output(purpose, output, |store, guest| guest.call_on_timers(store, &fired))?;
        answer.map_err(failure)
    }
}

fn fired(timer: &Timer) -> timers::Fired<'_> {
    timers::Fired {
        clock: match timer.clock {
            Clock::EventTime => timers::Clock::EventTime,
            Clock::WallClock => timers::Clock::WallClock,
        },
        at: timer.at.millis(),
        key: &timer.key,
        tag: &timer.tag,
    }
}

impl Transform for Instance<transforming::Guest> {
    fn transform(
        &mut self,
        rows: &Batch,
        state: &SharedState,
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let columns = rows.columns();
        let source = types::Source {
            input: columns.input,
            partition: columns.partition,
            base_offset: columns.base_offset,
            offset_deltas: &columns.offset_deltas,
        };
        let headers = || rows.rows().flat_map(|row| row.headers());
        let names: Vec<_> = headers().map(|(name, _)| plugin::error::lossy(name)).collect();
        let headers: Vec<_> = headers()
            .zip(&names)
            .map(|((_, value), name)| types::HeaderParam { name, value })
            .collect();
        let mut rest = &headers[..];
        let messages: Vec<_> = rows
            .rows()
            .map(|row| types::MessageParam {
                key: row.key(),
                value: row.value(),
                headers: rest
                    .split_off(..row.headers().count())
                    .expect("all headers were collected"),
                timestamp: row.timestamp().millis(),
            })
            .collect();
        let purpose = CallSettings {
            state: Some(state.clone()),
            ..CallSettings::of_rows(rows)
        };
        let (answer, _) = self.call(purpose, |store, guest| guest.call_transform(store, source, &messages))?;
        let answers = answer.map_err(failure)?;
        if answers.len() != rows.len() {
            return Err(ColumnsError::Length {
                column: "results",
                got: answers.len(),
                expected: rows.len(),
            }
            .into());
        }
        let mut rejections = Vec::new();
        for (row, answer) in (0u32..).zip(answers) {
            let routed = answer.unwrap_or_else(|reason| {
                rejections.push(types::Rejection { row, reason });
                Vec::new()
            });
            for transforming::Routed {
                output: index,
                partition,
                message,
            } in routed
            {
                let result =
                    output_row(index, partition, message).map_err(|reason| Trap::new(TrapKind::BadReply, reason))?;
                output.send(plugin::OutputRow {
                    origin: Some(row),
                    ..result
                })?;
            }
        }
        Ok(instance::rejections(rejections))
    }

    fn forget(&mut self) {
        self.discard();
    }

    fn restarts_to_forget(&self) -> bool {
        true
    }

    /// A message carries the headers that the plugin wants.
    fn inherits_headers(&self) -> bool {
        false
    }
}
