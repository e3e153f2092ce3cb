//! A node's quotas and meters, as its connections, its HTTP API and its processors share them.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use model::Monotonic;
use security::quotas::{Meters, Quota, QuotaKind, QuotaTable};

/// A shared handle.
#[derive(Clone)]
pub struct Quotas(Arc<Shared>);

struct Shared {
    table: ArcSwap<QuotaTable>,
    /// It spares a node without quotas the table.
    is_empty: AtomicBool,
    meters: Mutex<Meters>,
    /// In the order of [`QuotaKind::ALL`].
    throttled: [AtomicU64; QuotaKind::ALL.len()],
    start: Instant,
}

impl Default for Quotas {
    fn default() -> Self {
        Quotas(Arc::new(Shared {
            table: ArcSwap::default(),
            is_empty: AtomicBool::new(true),
            meters: Mutex::default(),
            throttled: Default::default(),
            start: Instant::now(),
        }))
    }
}

impl Quotas {
    pub fn set_table(&self, table: QuotaTable) {
        let is_empty = table.is_empty();
        self.0.table.store(Arc::new(table));
        self.0.is_empty.store(is_empty, Ordering::Release);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty.load(Ordering::Acquire)
    }

    /// `None` if no quota of this kind applies.
    #[must_use]
    pub fn budget(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Budget> {
        Some(Budget {
            quota: self.0.table.load().find(kind, user, client_id)?,
            node: self.0.clone(),
        })
    }

    /// How many charges have left their caller over its quota.
    pub fn throttled(&self) -> impl Iterator<Item = (QuotaKind, u64)> {
        let counts = self.0.throttled.iter().map(|it| it.load(Ordering::Relaxed));
        QuotaKind::ALL.into_iter().zip(counts)
    }
}

/// One quota of one caller.
#[derive(Clone)]
pub struct Budget {
    pub quota: Quota,
    node: Arc<Shared>,
}

impl Budget {
    /// How long the caller must wait.
    #[must_use]
    pub fn delay(&self) -> Duration {
        self.add(0.0)
    }

    /// Returns how long the caller must wait afterwards.
    pub fn charge(&self, count: usize) -> Duration {
        self.add(count as f64)
    }

    /// Like [`Budget::charge`], for [`QuotaKind::RequestTime`].
    pub fn charge_time(&self, busy: Duration) -> Duration {
        self.add(busy.as_secs_f64() * 100.0)
    }

    pub fn refund(&self, count: usize) {
        self.add(-(count as f64));
    }

    fn add(&self, amount: f64) -> Duration {
        let mut meters = self.node.meters.lock().unwrap_or_else(PoisonError::into_inner);
        let delay = meters.charge(&self.quota, amount, Monotonic::from_start(self.node.start.elapsed()));
        if amount > 0.0 && !delay.is_zero() {
            self.node.throttled[self.quota.kind() as usize].fetch_add(1, Ordering::Relaxed);
        }
        delay
    }
}

tokio::task_local! {
    /// The nanoseconds of the request that is being [`timed`].
    static BUSY: Arc<AtomicU64>;
}

/// Also returns how long a thread was busy with `work`, which leaves out its waits.
pub async fn timed<T>(work: impl Future<Output = T>) -> (T, Duration) {
    let busy = Arc::new(AtomicU64::new(0));
    let done = add_time(Some(busy.clone()), work).await;
    (done, Duration::from_nanos(busy.load(Ordering::Relaxed)))
}

/// Counts the time of a task for the request that spawns it, if that is being [`timed`].
pub fn part_of_request<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
    add_time(BUSY.try_with(Arc::clone).ok(), Box::pin(work))
}

async fn add_time<T>(busy: Option<Arc<AtomicU64>>, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let polling = poll_fn(|context| {
        let Some(busy) = &busy else {
            return work.as_mut().poll(context);
        };
        let start = Instant::now();
        let polled = BUSY.sync_scope(busy.clone(), || work.as_mut().poll(context));
        busy.fetch_add(start.elapsed().as_nanos() as u64, Ordering::Relaxed);
        polled
    });
    polling.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_time_of_a_request_includes_that_of_its_tasks() {
        const WORK: Duration = Duration::from_millis(20);
        let inner = || part_of_request(async { std::thread::sleep(WORK) });
        let outer = move || part_of_request(async move { tokio::spawn(inner()).await.unwrap() });
        let ((), busy) = timed(async { tokio::spawn(outer()).await.unwrap() }).await;
        assert!(busy >= WORK, "{busy:?}");
    }
}
