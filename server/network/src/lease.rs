//! The clock of a node's [`Lease`](security::Lease), and the wait for its renewal.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use model::Monotonic;
use security::Outdated;
use tokio::time::sleep;

/// A node that was only frozen or overloaded has caught up by then.
const RENEWAL_WAIT_MAX: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// One clock for the whole process.
#[must_use]
pub fn monotonic() -> Monotonic {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Monotonic::from_start(START.elapsed())
}

/// # Errors
/// If `check` still fails after a short wait.
pub async fn await_renewal(check: impl Fn() -> Result<(), Outdated>) -> Result<(), Outdated> {
    let deadline = monotonic().plus(RENEWAL_WAIT_MAX);
    loop {
        match check() {
            Err(_) if monotonic() < deadline => sleep(CHECK_INTERVAL).await,
            checked => return checked,
        }
    }
}
