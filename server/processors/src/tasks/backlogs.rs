//! Knows which pipelines and processors of this node are behind, so that their tasks [commit less often](streams::Task::set_behind).
//!
//! A later stage keeps up with the one before it, so it cannot tell by its own input. No result depends on this.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use model::Monotonic;
use streams::task::BEHIND_INTERVAL;

/// By the name of a pipeline or of a plain processor: until when it counts as behind.
#[derive(Default)]
pub(super) struct Backlogs(Mutex<BTreeMap<String, Monotonic>>);

impl Backlogs {
    /// Call it before each step of a task. `backlog_since` is when that task was last at the end of its input, unless it is there now.
    ///
    /// A commit upstream brings up to one interval's records at once. Only a backlog that lasts longer counts. Otherwise a pipeline
    /// that has caught up could keep itself behind.
    pub(super) fn is_behind(&self, name: &str, backlog_since: Option<Monotonic>, now: Monotonic) -> bool {
        let mut behind = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        behind.retain(|_, until| *until > now);
        if backlog_since.is_some_and(|since| now.since(since) > BEHIND_INTERVAL) {
            behind.insert(name.to_owned(), now.plus(BEHIND_INTERVAL));
        }
        behind.contains_key(name)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_lasting_backlog_of_one_task_puts_only_its_pipeline_behind_and_only_for_a_while() {
        let backlogs = Backlogs::default();
        let at = |millis| Monotonic::default().plus(Duration::from_millis(millis));

        assert!(!backlogs.is_behind("a", Some(at(0)), at(500)));
        assert!(backlogs.is_behind("a", Some(at(0)), at(501)));
        assert!(backlogs.is_behind("a", None, at(1_000)));
        assert!(!backlogs.is_behind("b", None, at(1_000)));
        assert!(!backlogs.is_behind("a", None, at(1_001)));
    }
}
