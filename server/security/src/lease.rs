//! How long a node may trust the users and ACLs that it knows.
//!
//! A node that is frozen or cut off misses changes, and would go on allowing what has been revoked. Its lease therefore ends unless
//! it learns again and again that it has missed nothing. A node that never renews its lease, such as a worker, never loses it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use model::Monotonic;

/// Longer than the election of a controller.
pub(crate) const LEASE: Duration = Duration::from_secs(5);
const NEVER: u64 = u64::MAX;

#[derive(Debug)]
pub struct Lease {
    ends_at_ms: AtomicU64,
    lapses: AtomicU64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "this node cannot follow the controllers, so its users and ACLs may be out of date; it serves only super users, and takes no \
     API token or session"
)]
pub struct Outdated;

impl Default for Lease {
    fn default() -> Self {
        Lease {
            ends_at_ms: AtomicU64::new(NEVER),
            lapses: AtomicU64::new(0),
        }
    }
}

impl Lease {
    /// The node knows all changes that were made up to `age` before `now`.
    pub fn renew(&self, age: Duration, now: Monotonic) {
        let end = millis((now.since_start() + LEASE).saturating_sub(age));
        // The lapse is counted first, so that a reader of the new end also sees it.
        if self.has_ended(now) && end > millis(now.since_start()) {
            self.lapses.fetch_add(1, Ordering::SeqCst);
        }
        let later = |known| (known == NEVER || known < end).then_some(end);
        let _unchanged = self.ends_at_ms.fetch_update(Ordering::SeqCst, Ordering::SeqCst, later);
    }

    /// No change is made without this node, because it is the only controller. That holds until the next renewal.
    pub fn hold(&self) {
        self.ends_at_ms.store(NEVER, Ordering::SeqCst);
    }

    /// Whether it cannot end, so that a request need not read the clock.
    #[inline]
    pub(crate) fn is_held(&self) -> bool {
        self.ends_at_ms.load(Ordering::SeqCst) == NEVER
    }

    #[must_use]
    pub fn has_ended(&self, now: Monotonic) -> bool {
        millis(now.since_start()) >= self.ends_at_ms.load(Ordering::SeqCst)
    }

    /// # Errors
    /// If it has ended.
    pub fn check(&self, now: Monotonic) -> Result<(), Outdated> {
        if self.has_ended(now) { Err(Outdated) } else { Ok(()) }
    }

    /// How often it has been renewed after its end.
    #[must_use]
    pub fn lapses(&self) -> u64 {
        self.lapses.load(Ordering::SeqCst)
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(NEVER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_counts_from_the_newest_confirmation() {
        let (lease, at, seconds) = (
            Lease::default(),
            |it: u64| Monotonic::from_millis(it * 1000),
            Duration::from_secs,
        );
        assert!(!lease.has_ended(at(100)));
        lease.renew(seconds(1), at(100));
        lease.renew(seconds(3), at(101));
        assert_eq!([103, 104].map(|it| lease.has_ended(at(it))), [false, true]);
        // A response that was sent before a freeze arrives after it.
        lease.renew(seconds(20), at(120));
        assert_eq!((lease.has_ended(at(120)), lease.lapses()), (true, 0));
        lease.renew(seconds(0), at(121));
        assert_eq!((lease.has_ended(at(121)), lease.lapses()), (false, 1));
        lease.hold();
        assert!(!lease.has_ended(at(1000)));
    }
}
