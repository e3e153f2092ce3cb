//! Timers with one deadline per key. They fire in deadline order, and ties fire in the order in which they were set.

use std::collections::BTreeMap;

use model::Monotonic;

/// A deadline and a sequence number that distinguishes successive timers with the same key.
type Due = (Monotonic, u64);

#[derive(Debug)]
pub(crate) struct Timers<Key> {
    by_due: BTreeMap<Due, Key>,
    by_key: BTreeMap<Key, Due>,
    settings: u64,
}

impl<Key: Ord + Clone> Timers<Key> {
    pub(crate) fn new() -> Self {
        Timers {
            by_due: BTreeMap::new(),
            by_key: BTreeMap::new(),
            settings: 0,
        }
    }

    /// Sets or replaces the key's deadline.
    pub(crate) fn set(&mut self, key: Key, deadline: Monotonic) {
        self.cancel(&key);
        self.settings += 1;
        let due = (deadline, self.settings);
        self.by_due.insert(due, key.clone());
        self.by_key.insert(key, due);
    }

    pub(crate) fn set_if_absent(&mut self, key: Key, deadline: Monotonic) {
        if !self.by_key.contains_key(&key) {
            self.set(key, deadline);
        }
    }

    pub(crate) fn cancel(&mut self, key: &Key) {
        if let Some(due) = self.by_key.remove(key) {
            self.by_due.remove(&due);
        }
    }

    pub(crate) fn next(&self) -> Option<Monotonic> {
        self.by_due.keys().next().map(|(deadline, _)| *deadline)
    }

    /// Returns a snapshot of the timers due at `now`. Timers set while handling them wait for the next tick.
    pub(crate) fn due(&self, now: Monotonic) -> Vec<(Key, Due)> {
        self.by_due
            .range(..=(now, u64::MAX))
            .map(|(due, key)| (key.clone(), *due))
            .collect()
    }

    /// Removes a timer. Returns false if it was cancelled or reset.
    pub(crate) fn take(&mut self, key: &Key, due: Due) -> bool {
        if self.by_key.get(key) != Some(&due) {
            return false;
        }
        self.cancel(key);
        true
    }

    pub(crate) fn is_set(&self, key: &Key) -> bool {
        self.by_key.contains_key(key)
    }

    pub(crate) fn clear(&mut self) {
        self.by_due.clear();
        self.by_key.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_that_was_set_again_while_due_does_not_fire() {
        let mut timers = Timers::new();
        timers.set("a", Monotonic::from_millis(5));
        timers.set("b", Monotonic::from_millis(5));
        let due = timers.due(Monotonic::from_millis(5));
        assert_eq!(due.iter().map(|(key, _)| *key).collect::<Vec<_>>(), ["a", "b"]);
        timers.set("b", Monotonic::from_millis(9));
        assert!(timers.take(&due[0].0, due[0].1));
        assert!(!timers.take(&due[1].0, due[1].1));
        assert_eq!(timers.next(), Some(Monotonic::from_millis(9)));
    }
}
