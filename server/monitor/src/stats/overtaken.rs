//! Remembers that records were deleted before a group or a queue had read them.

use serde::{Deserialize, Serialize};

use super::meter::DAY_MS;

/// The partition, the reader's offset that the log start has passed, and when that was seen. The history file stores it as a list.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Overtaken(pub(super) String, pub(super) i64, pub(super) i64);

impl Overtaken {
    pub(super) fn in_last_day(&self, now: i64) -> Option<&String> {
        let Overtaken(partition, _, seen_at) = self;
        (now - seen_at < DAY_MS).then_some(partition)
    }
}
