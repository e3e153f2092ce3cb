//! The reasons for interrupting a run. Each says whether the task is restored or stops.

use tokio::task::JoinError;

use super::launch::panic_text;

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

impl From<JoinError> for Halt {
    fn from(error: JoinError) -> Self {
        match error.try_into_panic() {
            Ok(panic) => Halt::Stop(format!("the task panicked: {}", panic_text(&*panic))),
            Err(_) => Halt::Asked(None),
        }
    }
}
