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

    /// A secret is a parameter that the node does not show.
    fn secret(&mut self, name: String) -> Result<Option<String>> {
        context::Host::config(self, name)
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_secret_is_read_from_the_configuration() {
        let mut host = HostState::undeployed(0, Duration::ZERO);
        host.settings.config = Arc::new(BTreeMap::from([("token".to_owned(), "hush".to_owned())]));

        let secret = context::Host::secret(&mut host, "token".to_owned()).unwrap();
        assert_eq!(secret.as_deref(), Some("hush"));
    }
}
