//! The `timers` import.

use model::Timestamp;
use plugin::state::{Clock, Timer};
use wasmtime::Result;

use super::HostState;
use crate::bindings::millstream::plugin::timers;

impl timers::Host for HostState {
    fn set(&mut self, clock: timers::Clock, at: i64, key: Vec<u8>, tag: String) -> Result<()> {
        let timer = Timer {
            clock: of(clock),
            at: Timestamp::from_millis(at),
            key: key.into(),
            tag,
        };
        self.with_state(|state| Ok(state.set_timer(&timer)?))
    }

    fn cancel(&mut self, clock: timers::Clock, key: Vec<u8>, tag: String) -> Result<()> {
        self.with_state(|state| Ok(state.cancel_timer(of(clock), &key, &tag)?))
    }
}

fn of(clock: timers::Clock) -> Clock {
    match clock {
        timers::Clock::EventTime => Clock::EventTime,
        timers::Clock::WallClock => Clock::WallClock,
    }
}
