//! Counts the memory of each purpose, and works out how much more it may take.
//!
//! ```text
//! | uncounted | one reserve for each purpose | shared: whoever asks first, up to the maximum of its purpose |
//! ```
//! The counters have no common lock, so threads that ask at the same moment can each be given the same free bytes.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard, Notify};
use tokio::time::{Instant, sleep, timeout};

use crate::{Charge, Purpose};

/// This part of the budget is left for what has no charge, such as metadata, compiled modules and the allocator's free pages.
const UNCOUNTED_DIVISOR: usize = 8;
/// Each purpose can always have this part, so none can starve another.
const RESERVE_DIVISOR: usize = 32;
/// How often those who wait look at the budget again. Only their own purpose wakes them earlier.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Memory that is kept only to save work is given back after this time, even if nobody needs it.
const HOLD_MAX: Duration = Duration::from_secs(5);

static PROCESS: Budget = Budget::new(usize::MAX);

#[derive(Debug)]
pub struct Budget {
    limit_bytes: AtomicUsize,
    ledgers: [Ledger; Purpose::ALL.len()],
}

#[derive(Debug)]
struct Ledger {
    used_bytes: AtomicUsize,
    shortages: AtomicU64,
    /// Keeps those who wait in order. Only its holder waits for `released`.
    line: Mutex<()>,
    /// How many are in the line. Trying its lock would not tell, because others who try it hold it for a moment.
    waiting: AtomicUsize,
    released: Notify,
    overdraft: Mutex<()>,
}

/// Counts as waiting until it is dropped.
struct Waiter(&'static Ledger);

/// One purpose's part of a budget.
#[derive(Clone, Copy, Debug)]
pub struct Account {
    budget: &'static Budget,
    purpose: Purpose,
}

impl Budget {
    #[must_use]
    pub const fn new(limit_bytes: usize) -> Self {
        Budget {
            limit_bytes: AtomicUsize::new(limit_bytes),
            ledgers: [const { Ledger::new() }; Purpose::ALL.len()],
        }
    }

    /// It has no limit until a node sets one.
    #[must_use]
    pub fn of_process() -> &'static Budget {
        &PROCESS
    }

    pub fn set_limit(&self, bytes: usize) {
        self.limit_bytes.store(bytes, Ordering::Relaxed);
    }

    #[must_use]
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn account(&'static self, purpose: Purpose) -> Account {
        Account { budget: self, purpose }
    }

    fn reserve_bytes(&self) -> usize {
        self.limit_bytes() / RESERVE_DIVISOR
    }

    fn shared_bytes(&self) -> usize {
        let limit = self.limit_bytes();
        limit - limit / UNCOUNTED_DIVISOR - self.ledgers.len() * self.reserve_bytes()
    }
}

impl Ledger {
    const fn new() -> Self {
        Ledger {
            used_bytes: AtomicUsize::new(0),
            shortages: AtomicU64::new(0),
            line: Mutex::const_new(()),
            waiting: AtomicUsize::new(0),
            released: Notify::const_new(),
            overdraft: Mutex::const_new(()),
        }
    }
}

impl Waiter {
    fn new(ledger: &'static Ledger) -> Self {
        ledger.waiting.fetch_add(1, Ordering::Relaxed);
        Waiter(ledger)
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Account {
    /// Counts memory that is in use, whether or not the budget has room for it.
    #[must_use]
    pub fn charge(self, bytes: usize) -> Charge {
        Charge::new(self, bytes)
    }

    #[must_use]
    pub fn used_bytes(self) -> usize {
        self.ledger().used_bytes.load(Ordering::Relaxed)
    }

    /// How much more this purpose may take now.
    #[must_use]
    pub fn room_bytes(self) -> usize {
        self.allowed_bytes().saturating_sub(self.used_bytes())
    }

    /// How much this purpose may have on an otherwise idle node.
    #[must_use]
    pub fn bytes_max(self) -> usize {
        let budget = self.budget;
        (budget.reserve_bytes() + budget.shared_bytes()).min(self.purpose.bytes_max(budget.limit_bytes()))
    }

    /// Whether more is used than is left.
    #[must_use]
    pub fn is_short(self) -> bool {
        self.used_bytes() > self.room_bytes()
    }

    /// Whether somebody waits for this account's memory.
    #[must_use]
    pub fn is_awaited(self) -> bool {
        self.ledger().waiting.load(Ordering::Relaxed) > 0
    }

    /// How often work had to wait, was refused or had to give memory back.
    #[must_use]
    pub fn shortages(self) -> u64 {
        self.ledger().shortages.load(Ordering::Relaxed)
    }

    /// Returns when memory that is held for a slow client should be freed, although its contents must then be read again.
    pub async fn wanted_back(self) {
        let until = Instant::now() + HOLD_MAX;
        let mut is_wanted = self.room_bytes() == 0;
        while !is_wanted && Instant::now() < until {
            sleep(CHECK_INTERVAL).await;
            is_wanted = self.is_short() || self.is_awaited();
        }

        if is_wanted {
            self.count_shortage();
        }
    }

    pub(crate) async fn lock_overdraft(self) -> MutexGuard<'static, ()> {
        self.ledger().overdraft.lock().await
    }

    pub(crate) fn limit_bytes(self) -> usize {
        self.budget.limit_bytes()
    }

    /// How much this purpose may have in all, beside what the others use now.
    pub(crate) fn allowed_bytes(self) -> usize {
        let budget = self.budget;
        let reserve = budget.reserve_bytes();

        let mut shared = budget.shared_bytes();
        for other in Purpose::ALL.into_iter().filter(|other| *other != self.purpose) {
            shared = shared.saturating_sub(budget.account(other).used_bytes().saturating_sub(reserve));
        }
        (reserve + shared).min(self.purpose.bytes_max(budget.limit_bytes()))
    }

    /// Waits behind earlier callers until `take` succeeds.
    pub(crate) async fn wait_in_line(self, mut take: impl FnMut() -> bool) {
        let _counted = Waiter::new(self.ledger());
        let _first = self.ledger().line.lock().await;
        while !take() {
            let _ = timeout(CHECK_INTERVAL, self.ledger().released.notified()).await;
        }
    }

    pub(crate) fn add(self, bytes: usize) {
        self.ledger().used_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn release(self, bytes: usize) {
        self.ledger().used_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.ledger().released.notify_one();
    }

    pub(crate) fn count_shortage(self) {
        self.ledger().shortages.fetch_add(1, Ordering::Relaxed);
    }

    fn ledger(self) -> &'static Ledger {
        &self.budget.ledgers[self.purpose as usize]
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn all_purposes_together_stay_within_the_budget_and_each_keeps_its_reserve() {
        static BUDGET: Budget = Budget::new(3200);
        for first in 0..Purpose::ALL.len() {
            let mut accounts = Purpose::ALL.map(|purpose| BUDGET.account(purpose));
            accounts.rotate_left(first);

            let charges = accounts.map(|account| account.charge(account.room_bytes()));
            assert_eq!(charges[0].bytes(), accounts[0].bytes_max());
            assert!(charges.iter().all(|charge| charge.bytes() >= 100));
            assert_eq!(charges.iter().map(Charge::bytes).sum::<usize>(), 2800);
        }
    }

    #[test]
    fn a_purpose_beyond_the_budget_leaves_the_others_their_reserves() {
        static BUDGET: Budget = Budget::new(3200);
        let _connections = BUDGET.account(Purpose::Connections).charge(10_000);
        assert_eq!(BUDGET.account(Purpose::KafkaRequests).room_bytes(), 100);
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_wanted_back_sooner_the_less_is_left() {
        static BUDGET: Budget = Budget::new(3200);
        let account = BUDGET.account(Purpose::KafkaResponses);

        for (used_bytes, held) in [(200, HOLD_MAX), (201, CHECK_INTERVAL)] {
            let _charge = account.charge(used_bytes);
            let start = Instant::now();
            account.wanted_back().await;
            assert_eq!(start.elapsed(), held);
        }

        let _all = account.charge(400);
        assert!(account.wanted_back().now_or_never().is_some());
        assert_eq!(account.shortages(), 2);
    }
}
