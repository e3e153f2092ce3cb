//! Limits how many requests or tasks hold records at once. Those that wait for one partition do not stop the others.
//!
//! - Each request has a subject, such as its topic. One subject never has all turns, and its further requests wait without one.
//! - A turn that has lasted long makes room for another, up to a larger limit. Several subjects can therefore wait for
//!   the same broker.
//! - A turn can also wait for room in an account.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::Account;

/// The limit on all turns, stalled ones included, as a multiple of that on working ones.
const TURNS_PER_WORKING_MAX: usize = 8;

pub struct Turns {
    working_max: usize,
    /// A request that has worked for this long probably waits for a partition.
    stalled_after: Duration,
    needed_room: Option<(Account, usize)>,
    subjects: SubjectLimit,
    /// Keeps the waiting requests in order. Only its holder waits for `ended`.
    next_number: tokio::sync::Mutex<u64>,
    current: Arc<CurrentTurns>,
}

#[derive(Default)]
struct CurrentTurns {
    /// When each turn began, by its number.
    begun: Mutex<BTreeMap<u64, Instant>>,
    ended: Notify,
}

/// It ends when dropped.
pub struct Turn {
    current: Arc<CurrentTurns>,
    number: u64,
    _of_subject: OwnedSemaphorePermit,
}

/// The same number of permits for each subject.
pub struct SubjectLimit {
    permits: usize,
    /// A semaphore lives as long as a request holds or awaits it.
    semaphores: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

impl Turns {
    #[must_use]
    pub fn new(working_max: usize, stalled_after: Duration) -> Self {
        Turns {
            working_max,
            stalled_after,
            needed_room: None,
            subjects: SubjectLimit::new(working_max - working_max / 4),
            next_number: tokio::sync::Mutex::default(),
            current: Arc::default(),
        }
    }

    /// Lets a turn begin only when `account` has room for `bytes`.
    #[must_use]
    pub fn needing_room(mut self, account: Account, bytes: usize) -> Self {
        self.needed_room = Some((account, bytes));
        self
    }

    pub async fn take(&self, subject: String) -> Turn {
        let of_subject = self.subjects.acquire(subject).await;

        let mut next_number = self.next_number.lock().await;
        while let Some(until) = self.busy_until() {
            let _ = timeout_at(until, self.current.ended.notified()).await;
        }
        if let Some((account, bytes)) = self.needed_room {
            account.charge(0).await_set(bytes).await;
        }

        let number = *next_number;
        *next_number += 1;
        self.current.begun().insert(number, Instant::now());
        Turn {
            current: self.current.clone(),
            number,
            _of_subject: of_subject,
        }
    }

    /// When to look again unless a turn ends before. `None` if there is room now.
    fn busy_until(&self) -> Option<Instant> {
        let begun = self.current.begun();
        let now = Instant::now();
        if begun.len() >= self.working_max * TURNS_PER_WORKING_MAX {
            return Some(now + self.stalled_after);
        }

        let stalls_at = *begun.values().nth_back(self.working_max - 1)? + self.stalled_after;
        (stalls_at > now).then_some(stalls_at)
    }
}

impl CurrentTurns {
    fn begun(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.current.begun().remove(&self.number);
        self.current.ended.notify_one();
    }
}

impl SubjectLimit {
    #[must_use]
    pub fn new(permits: usize) -> Self {
        SubjectLimit {
            permits,
            semaphores: Mutex::default(),
        }
    }

    pub async fn acquire(&self, subject: String) -> OwnedSemaphorePermit {
        let permit = self.semaphore(subject).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    fn semaphore(&self, subject: String) -> Arc<Semaphore> {
        let mut semaphores = self.semaphores.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(semaphore) = semaphores.get(&subject).and_then(Weak::upgrade) {
            return semaphore;
        }

        semaphores.retain(|_, semaphore| semaphore.strong_count() > 0);
        let semaphore = Arc::new(Semaphore::new(self.permits));
        semaphores.insert(subject, Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::time::timeout;

    use super::*;

    const HANG: Duration = Duration::from_mins(1);

    #[tokio::test(start_paused = true)]
    async fn one_subject_never_has_all_turns() {
        let turns = Turns::new(4, Duration::from_secs(1));
        let take = |subject: &str| turns.take(subject.to_owned());
        let mut held = vec![take("frozen").await, take("frozen").await, take("frozen").await];
        assert!(take("healthy").now_or_never().is_some());

        let mut waiting = Box::pin(take("frozen"));
        assert!(timeout(HANG, &mut waiting).await.is_err());
        assert!(take("healthy").now_or_never().is_some());

        held.pop();
        assert!(waiting.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_turns_make_room_up_to_a_limit() {
        let turns = Turns::new(4, Duration::from_secs(1));
        let mut held = Vec::new();
        for subject in 0..4 * TURNS_PER_WORKING_MAX {
            if subject > 0 && subject % 4 == 0 {
                assert!(turns.take(subject.to_string()).now_or_never().is_none());
            }
            held.push(timeout(HANG, turns.take(subject.to_string())).await.unwrap());
        }

        let mut waiting = Box::pin(turns.take("next".to_owned()));
        assert!(timeout(HANG, &mut waiting).await.is_err());
        held.clear();
        assert!(waiting.now_or_never().is_some());
    }

    #[tokio::test]
    async fn subjects_without_requests_are_forgotten() {
        let limit = SubjectLimit::new(1);
        for subject in 0..10 {
            drop(limit.acquire(subject.to_string()).await);
        }
        assert_eq!(limit.semaphores.lock().unwrap().len(), 1);
    }
}
