//! The reasons for interrupting a run. Each says whether the task is restored or stops.

#[derive(Debug)]
pub(super) enum Halt {
    /// The supervisor requested a stop.
    Asked(Option<String>),
    /// A transient error. The task is restored and retries.
    Again(String),
    /// The local store failed. It is wiped and restored from the changelog.
    Store(String),
    /// A permanent error.
    Stop(String),
}
