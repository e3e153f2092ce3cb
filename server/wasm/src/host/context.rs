//! The `context` import: task identity and configuration.

use wasmtime::Result;
use wasmtime::error::Error;

use super::HostState;
use crate::bindings::millstream::plugin::{context, types};

impl types::Host for HostState {}

impl context::Host for HostState {
    fn current(&mut self) -> Result<types::TaskResult> {
        let task = &self.settings.task;
        Ok(types::TaskResult {
            application: task.application.clone(),
            processor: task.processor.clone(),
            version: task.version.clone(),
            partition: task.partition.get().unsigned_abs(),
            inputs: task.inputs.clone(),
            outputs: task.outputs.clone(),
            stores: task.stores.clone(),
            attempt: task.attempt,
            replaying: task.replaying,
        })
    }

    fn config(&mut self, name: String) -> Result<Option<String>> {
        Ok(self.settings.config.get(&name).cloned())
    }

    /// A deployment has no secrets yet.
    fn secret(&mut self, _name: String) -> Result<Option<String>> {
        Ok(None)
    }

    /// -1 before the first row.
    fn stream_time(&mut self) -> Result<i64> {
        if self.call.state.is_none() {
            return Err(Error::msg(
                "stream-time is available only while a transform handles rows or timers",
            ));
        }
        self.with_state(|state| Ok(state.stream_time().map_or(-1, |time| time.millis())))
    }

    fn now(&mut self) -> Result<i64> {
        match self.call.state {
            Some(_) => self.with_state(|state| Ok(state.now().millis())),
            None => Ok(super::now().millis()),
        }
    }

    fn seed(&mut self) -> Result<u64> {
        Ok(HostState::seed(self))
    }
}
