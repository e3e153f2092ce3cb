//! Enforces a listener's connection quotas: in total, per client address and per second.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The window of the creation rate. As in Kafka (KIP-612), no connection is delayed for longer than one window.
const RATE_WINDOW: Duration = Duration::from_secs(1);

/// The connection limits of one listener. The default has no limits.
#[derive(Clone, Debug)]
pub struct ConnectionQuotas {
    /// `max.connections`
    pub total_max: usize,
    /// `max.connections.per.ip`
    pub per_address_max: usize,
    /// `max.connections.per.ip.overrides`
    pub per_address_overrides: BTreeMap<IpAddr, usize>,
    /// `max.connection.creation.rate`
    pub per_second_max: usize,
}

impl Default for ConnectionQuotas {
    fn default() -> Self {
        ConnectionQuotas {
            total_max: usize::MAX,
            per_address_max: usize::MAX,
            per_address_overrides: BTreeMap::new(),
            per_second_max: usize::MAX,
        }
    }
}

/// A shared handle to a listener's quotas and connection counts.
#[derive(Clone)]
pub struct Admission(Arc<Mutex<State>>);

struct State {
    quotas: ConnectionQuotas,
    total: usize,
    /// Has no zero entries.
    by_address: BTreeMap<IpAddr, usize>,
    window_start: Instant,
    accepted_in_window: usize,
}

/// Counts as one open connection until it is dropped.
pub(crate) struct Permit {
    admission: Admission,
    address: IpAddr,
}

impl Admission {
    pub(crate) fn new(quotas: ConnectionQuotas) -> Self {
        Admission(Arc::new(Mutex::new(State {
            quotas,
            total: 0,
            by_address: BTreeMap::new(),
            window_start: Instant::now(),
            accepted_in_window: 0,
        })))
    }

    /// Applies to new connections. Open connections stay open.
    pub fn set_quotas(&self, quotas: ConnectionQuotas) {
        self.lock().quotas = quotas;
    }

    /// Counts a new connection. The error is the configuration key whose limit is reached.
    pub(crate) fn admit(&self, address: IpAddr) -> Result<Permit, &'static str> {
        // A dual-stack socket reports IPv4 clients as `::ffff:a.b.c.d`.
        let address = address.to_canonical();
        let mut state = self.lock();
        let (limit, key) = match state.quotas.per_address_overrides.get(&address) {
            Some(limit) => (*limit, "max.connections.per.ip.overrides"),
            None => (state.quotas.per_address_max, "max.connections.per.ip"),
        };
        if state.by_address.get(&address).copied().unwrap_or(0) >= limit {
            return Err(key);
        }
        if state.total >= state.quotas.total_max {
            return Err("max.connections");
        }
        state.total += 1;
        *state.by_address.entry(address).or_default() += 1;
        Ok(Permit {
            admission: self.clone(),
            address,
        })
    }

    /// Counts a new connection against the rate. If the current window is full, returns when the connection may start.
    pub(crate) fn throttle(&self, now: Instant) -> Option<Instant> {
        let mut state = self.lock();
        let window_end = state.window_start + RATE_WINDOW;
        if now >= window_end || state.accepted_in_window >= state.quotas.per_second_max {
            (state.window_start, state.accepted_in_window) = (now.max(window_end), 0);
        }
        state.accepted_in_window += 1;
        Some(state.window_start).filter(|start| *start > now)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut state = self.admission.lock();
        state.total -= 1;
        if let Some(count) = state.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                state.by_address.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_rejects_by_its_key_until_a_connection_closes() {
        let admission = Admission::new(ConnectionQuotas {
            total_max: 3,
            per_address_max: 1,
            per_address_overrides: [("10.0.0.2".parse().unwrap(), 2)].into(),
            ..ConnectionQuotas::default()
        });
        let admit = |address: &str| admission.admit(address.parse().unwrap());
        let open = ["10.0.0.1", "10.0.0.2", "::ffff:10.0.0.2"].map(|address| admit(address).unwrap());
        assert_eq!(admit("10.0.0.1").err(), Some("max.connections.per.ip"));
        assert_eq!(admit("10.0.0.2").err(), Some("max.connections.per.ip.overrides"));
        assert_eq!(admit("10.0.0.3").err(), Some("max.connections"));
        drop(open);
        assert!(admit("10.0.0.1").is_ok());
    }

    #[test]
    fn connections_above_the_rate_wait_for_the_next_window() {
        let admission = Admission::new(ConnectionQuotas {
            per_second_max: 2,
            ..ConnectionQuotas::default()
        });
        let first = Instant::now() + RATE_WINDOW;
        let (second, third) = (first + RATE_WINDOW, first + 2 * RATE_WINDOW);
        let delays = [first, first, first, second, second].map(|now| admission.throttle(now));
        assert_eq!(delays, [None, None, Some(second), None, Some(third)]);
    }
}
