//! Resource limits per instance.

use memory::{Account, Charge};
use wasmtime::ResourceLimiter;

use crate::idle;

/// A component is three to forty core instances, depending on the language it was written in.
pub(crate) const CORE_INSTANCES_MAX: usize = 64;
pub(crate) const TABLES_MAX: usize = 64;
pub(crate) const TABLE_ELEMENTS_MAX: usize = 100_000;
pub(crate) const MEMORIES_MAX: usize = 4;
/// Maximum resource handles, which are open stores.
pub(crate) const HANDLES_MAX: usize = 1_000;
/// Bytes of lists and texts that one call may move between host and guest, as the host counts them.
pub(crate) const HOST_CALL_BYTES_MAX: usize = 128 << 20;
/// Native stack of a guest.
pub(crate) const STACK_BYTES_MAX: usize = 512 << 10;
/// What an instance has after this many calls is what it needs, such as tables that it builds on first use. A new one would
/// need as much.
const FIRST_CALLS: u32 = 4;
/// An instance that has then used this share of its remaining memory is replaced between two calls, as memory never shrinks.
const RECYCLE_ABOVE_PERCENT: usize = 60;
/// The instances of a module share their initial memory until they write to it, so at most this much of it is charged.
const INITIAL_CHARGE_BYTES_MAX: usize = 1 << 20;

/// The instance asked for more memory than it may have.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the instance asked for {wanted} bytes of memory, the limit is {limit}")]
pub(crate) struct MemoryExceeded {
    wanted: usize,
    limit: usize,
}

/// Tracks the memory of one instance.
#[derive(Debug)]
pub(crate) struct Limiter {
    memory_limit: usize,
    memory_bytes: usize,
    /// See [`FIRST_CALLS`].
    needed_bytes: usize,
    first_calls_left: u32,
    /// `None` while a module only describes itself. One does so at a time, and it must not fail for a passing reason.
    charge: Option<Charge>,
}

impl Limiter {
    pub(crate) fn new(memory_limit: usize) -> Self {
        Limiter {
            memory_limit,
            memory_bytes: 0,
            needed_bytes: 0,
            first_calls_left: FIRST_CALLS,
            charge: None,
        }
    }

    pub(crate) fn draw_on(&mut self, account: Account) {
        self.charge = Some(account.charge(0));
    }

    pub(crate) fn end_call(&mut self) {
        if self.first_calls_left > 0 {
            self.first_calls_left -= 1;
            self.needed_bytes = self.memory_bytes;
        }
    }

    pub(crate) fn wants_recycling(&self) -> bool {
        self.memory_bytes - self.needed_bytes > (self.memory_limit - self.needed_bytes) / 100 * RECYCLE_ABOVE_PERCENT
    }
}

impl ResourceLimiter for Limiter {
    /// Traps at the limit to preserve the reason. Most guests would simply abort if growth failed.
    fn memory_growing(&mut self, current: usize, desired: usize, _maximum: Option<usize>) -> wasmtime::Result<bool> {
        let wanted = self.memory_bytes.saturating_add(desired.saturating_sub(current));
        if wanted > self.memory_limit {
            let limit = self.memory_limit;
            return Err(MemoryExceeded { wanted, limit }.into());
        }

        if let Some(charge) = &mut self.charge {
            let added = wanted - self.memory_bytes;
            let charged = if current == 0 {
                added.min(INITIAL_CHARGE_BYTES_MAX)
            } else {
                added
            };
            let account = charge.account();
            idle::free_idle_instances(&|| account.room_bytes() >= charged);
            charge.try_set(charge.bytes() + charged)?;
        }
        self.memory_bytes = wanted;
        Ok(true)
    }

    fn table_growing(&mut self, _current: usize, desired: usize, _maximum: Option<usize>) -> wasmtime::Result<bool> {
        Ok(desired <= TABLE_ELEMENTS_MAX)
    }

    fn instances(&self) -> usize {
        CORE_INSTANCES_MAX
    }

    fn tables(&self) -> usize {
        TABLES_MAX
    }

    fn memories(&self) -> usize {
        MEMORIES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_holds_for_all_memories_together() {
        let mut limiter = Limiter::new(1_000);
        assert!(limiter.memory_growing(0, 400, None).unwrap());
        assert!(limiter.memory_growing(0, 200, None).unwrap());
        assert!(!limiter.wants_recycling());
        assert!(limiter.memory_growing(400, 401, None).unwrap());
        assert!(limiter.wants_recycling());
        let error = limiter.memory_growing(200, 600, None).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the instance asked for 1001 bytes of memory, the limit is 1000"
        );
    }

    #[test]
    fn only_memory_that_grows_after_the_first_calls_causes_a_restart() {
        let mut limiter = Limiter::new(1_000);
        limiter.memory_growing(0, 800, None).unwrap();
        for _ in 0..2 * FIRST_CALLS {
            limiter.end_call();
            assert!(!limiter.wants_recycling());
        }

        limiter.memory_growing(800, 921, None).unwrap();
        limiter.end_call();
        assert!(limiter.wants_recycling());
    }
}
