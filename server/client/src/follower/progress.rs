//! How far a follower has read its topic. Requests wait on it, so that they see the changes of other nodes.

use model::Offset;
use tokio::sync::watch;
use tokio::time::Instant;

/// Only [`super::follow`] changes it. It moves on after the follower has taken records, and goes back before the follower is reset.
/// It therefore never promises more than the follower's state has.
#[derive(Default)]
pub struct Progress(watch::Sender<Position>);

#[derive(Default)]
pub struct Position {
    /// All records below it have been applied.
    pub next: Offset,
    /// When the end of the topic was last reached. Before the first time, an entry may be missing or outdated.
    pub end_reached_at: Option<Instant>,
    /// Why the last fetch has failed.
    pub failure: Option<String>,
}

impl Progress {
    /// Drop it before an `await`.
    #[must_use]
    pub fn position(&self) -> watch::Ref<'_, Position> {
        self.0.borrow()
    }

    #[must_use]
    pub fn next(&self) -> Offset {
        self.position().next
    }

    #[must_use]
    pub fn has_reached_end(&self) -> bool {
        self.position().end_reached_at.is_some()
    }

    #[must_use]
    pub fn changes(&self) -> watch::Receiver<Position> {
        self.0.subscribe()
    }

    /// Returns when all records below `end` have been applied.
    pub async fn catch_up(&self, end: Offset) {
        drop(self.changes().wait_for(|position| position.next >= end).await);
    }

    pub(super) fn advance(&self, next: Offset, is_at_end: bool) {
        self.0.send_modify(|position| {
            position.next = next;
            position.failure = None;
            if is_at_end {
                position.end_reached_at = Some(Instant::now());
            }
        });
    }

    pub(super) fn note_failure(&self, cause: String) {
        self.0.send_modify(|position| position.failure = Some(cause));
    }

    pub(super) fn reset(&self) {
        self.0.send_replace(Position::default());
    }
}
