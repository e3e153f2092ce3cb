//! The bytes that one holder has of an account.

use tokio::sync::MutexGuard;

use crate::Account;

/// They return to the account when it is dropped.
#[derive(Debug)]
pub struct Charge {
    account: Account,
    bytes: usize,
}

/// The right to exceed the budget. One holder of an account has it at a time, until it is dropped.
#[derive(Debug)]
pub struct Overdraft {
    _only_holder: MutexGuard<'static, ()>,
}

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the node's memory budget of {} MiB is used up (millstream.memory.bytes)", limit_bytes >> 20)]
pub struct Shortage {
    limit_bytes: usize,
}

impl Charge {
    pub(crate) fn new(account: Account, bytes: usize) -> Self {
        let mut charge = Charge { account, bytes: 0 };
        charge.set(bytes);
        charge
    }

    #[must_use]
    pub fn account(&self) -> Account {
        self.account
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The size for a holder that can do with less: half of what all others leave. Holders that keep to it end up with equal
    /// parts, and one such part stays free for the next.
    #[must_use]
    pub fn fair_bytes(&self) -> usize {
        let of_others = self.account.used_bytes().saturating_sub(self.bytes);
        self.account.allowed_bytes().saturating_sub(of_others) / 2
    }

    /// Changes the size, whether or not the budget has room.
    pub fn set(&mut self, bytes: usize) {
        if bytes > self.bytes {
            self.account.add(bytes - self.bytes);
        } else if bytes < self.bytes {
            self.account.release(self.bytes - bytes);
        }
        self.bytes = bytes;
    }

    /// # Errors
    /// If the charge would grow, and there is no room or others already wait for it. The size then stays.
    pub fn try_set(&mut self, bytes: usize) -> Result<(), Shortage> {
        if bytes > self.bytes && (!self.has_room_for(bytes) || self.account.is_awaited()) {
            self.account.count_shortage();
            let limit_bytes = self.account.limit_bytes();
            return Err(Shortage { limit_bytes });
        }

        self.set(bytes);
        Ok(())
    }

    /// Waits in line for room. A size that can never fit is granted once the account has no other holder. Cancel safe.
    pub async fn await_set(&mut self, bytes: usize) {
        if self.try_set(bytes).is_ok() {
            return;
        }

        let account = self.account;
        let take = || {
            let is_granted = self.has_room_for(bytes) || account.used_bytes() == self.bytes;
            if is_granted {
                self.set(bytes);
            }
            is_granted
        };
        Box::pin(account.wait_in_line(take)).await;
    }

    /// Waits for room or for the overdraft, whichever comes first. Holders that grow in steps could otherwise all wait for each
    /// other. Cancel safe.
    pub async fn await_set_or_overdraw(&mut self, bytes: usize) -> Option<Overdraft> {
        let account = self.account;
        let overdraft = tokio::select! {
            biased;
            () = self.await_set(bytes) => None,
            guard = account.lock_overdraft() => Some(Overdraft { _only_holder: guard }),
        };

        self.set(bytes);
        overdraft
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        bytes.saturating_sub(self.bytes) <= self.account.room_bytes()
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use crate::{Budget, Purpose};

    #[test]
    fn a_refused_charge_keeps_its_size_and_can_always_shrink() {
        static BUDGET: Budget = Budget::new(32 << 20);
        let mut table = BUDGET.account(Purpose::LookupTables).charge(0);
        table.try_set(16 << 20).unwrap();

        let refusal = table.try_set(17 << 20).unwrap_err().to_string();
        assert!(refusal.contains("32 MiB"), "{refusal}");
        assert_eq!(table.account().used_bytes(), 16 << 20);

        let _connections = BUDGET.account(Purpose::Connections).charge(30 << 20);
        table.try_set(15 << 20).unwrap();
    }

    #[test]
    fn threads_that_ask_at_the_same_moment_are_not_refused_while_there_is_room() {
        static BUDGET: Budget = Budget::new(1 << 30);
        std::thread::scope(|threads| {
            for _ in 0..4 {
                threads.spawn(|| {
                    for _ in 0..50_000 {
                        BUDGET.account(Purpose::Plugins).charge(0).try_set(1).unwrap();
                    }
                });
            }
        });
    }

    #[test]
    fn holders_that_can_do_with_less_share_equally_and_give_way_to_others() {
        static BUDGET: Budget = Budget::new(3200);
        let mut caches = [2000, 0, 0].map(|bytes| BUDGET.account(Purpose::Caches).charge(bytes));

        for (table_bytes, cache_bytes) in [(0, 475), (1300, 175)] {
            let _table = BUDGET.account(Purpose::LookupTables).charge(table_bytes);
            for turn in 0..30 {
                let cache = &mut caches[turn % 3];
                cache.set(cache.fair_bytes());
            }
            assert!(caches.iter().all(|cache| cache.bytes().abs_diff(cache_bytes) <= 2));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_charge_beyond_the_budget_gets_its_turn_before_later_small_ones() {
        static BUDGET: Budget = Budget::new(3200);
        let account = BUDGET.account(Purpose::HttpReads);
        let earlier = account.charge(1);

        let mut large = account.charge(0);
        let mut waiting = pin!(large.await_set(5000));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(account.charge(0).try_set(1).is_err());

        drop(earlier);
        assert!(waiting.now_or_never().is_some());
        assert_eq!(account.used_bytes(), 5000);
    }

    #[tokio::test(start_paused = true)]
    async fn one_holder_at_a_time_overdraws_a_full_account() {
        static BUDGET: Budget = Budget::new(3200);
        let account = BUDGET.account(Purpose::HttpReads);
        let _all = account.charge(400);

        let mut first = account.charge(0);
        let overdraft = first.await_set_or_overdraw(100).now_or_never().unwrap();
        assert_eq!(account.used_bytes(), 500);

        let mut second = account.charge(0);
        let mut waiting = pin!(second.await_set_or_overdraw(100));
        assert!(waiting.as_mut().now_or_never().is_none());

        drop(overdraft);
        assert!(waiting.now_or_never().unwrap().is_some());
    }
}
