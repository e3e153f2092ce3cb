//! The byte rate limit for replicas that are catching up (KIP-73).

use std::time::Duration;

use model::Monotonic;

/// How much unused rate is saved up.
const BURST: Duration = Duration::from_secs(1);

/// A token bucket that can go into debt, because the size of a fetch is known only afterwards.
#[derive(Debug, Default)]
pub struct Throttle {
    balance_bytes: f64,
    refilled_at: Monotonic,
}

impl Throttle {
    /// Whether more bytes may be copied now. The rate may differ from call to call.
    pub fn allows(&mut self, bytes_per_second: u64, now: Monotonic) -> bool {
        let rate = bytes_per_second as f64;
        let earned = rate * now.since(self.refilled_at).as_secs_f64();
        self.balance_bytes = (self.balance_bytes + earned).min(rate * BURST.as_secs_f64());
        self.refilled_at = self.refilled_at.max(now);
        self.balance_bytes > 0.0
    }

    pub fn spend(&mut self, bytes: usize) {
        self.balance_bytes -= bytes as f64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_fetch_is_paid_off_at_the_current_rate() {
        let (mut throttle, at) = (Throttle::default(), Monotonic::from_millis);
        assert!(throttle.allows(1000, at(60_000)));
        throttle.spend(10_000);
        assert!(!throttle.allows(1000, at(68_000)), "a minute of rest saves one second");
        assert!(throttle.allows(1_000_000, at(68_002)));
    }
}
