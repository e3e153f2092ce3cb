//! Keeps the first row of each key. A timer forgets the key after a span of event time.

use millstream_sdk::timers::{self, Clock, Timer};
use millstream_sdk::{Descriptor, Output, Plugin, Row, Store, Transform, host, transform};

struct Deduplicate {
    seen: Store,
    within_ms: i64,
}

impl Plugin for Deduplicate {
    fn describe() -> Descriptor {
        Descriptor::new("deduplicate", "0.1.0", "Keeps the first row of each key.")
            .required(
                "within_ms",
                "Milliseconds of event time after which a key is forgotten.",
            )
            .store("seen")
    }

    fn start() -> Result<Self, String> {
        let within_ms = host::config("within_ms").and_then(|text| text.parse().ok());
        Ok(Deduplicate {
            seen: Store::open("seen"),
            within_ms: within_ms
                .filter(|ms| *ms > 0)
                .ok_or("within_ms must be a positive integer")?,
        })
    }
}

impl Transform for Deduplicate {
    /// Rows without a key are never duplicates.
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        if let Some(key) = row.key() {
            if self.seen.get(key).is_some() {
                return Ok(());
            }
            self.seen.put(key, b"1");
            timers::set(
                Clock::EventTime,
                row.timestamp().saturating_add(self.within_ms),
                key,
                "forget",
            );
        }
        output.forward(row);
        Ok(())
    }

    fn on_timer(&mut self, timer: &Timer, _output: &mut Output) {
        self.seen.remove(&timer.key);
    }
}

transform!(Deduplicate);
