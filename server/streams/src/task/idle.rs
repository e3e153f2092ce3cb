//! Lets stream time follow the clock while no rows arrive, so that the last windows close.
//!
//! After [`TaskOptions::idle_after`], stream time gains the time for which the task has been idle, up to the wall clock.
//! Processing time is the wall clock itself. Stream time moves only if that closes something, so an idle task does not
//! keep writing to its changelog.

use std::time::Duration;

use deployment::operation::TimeSource;
use model::{Monotonic, Timestamp};

use super::TaskOptions;
use super::operator::Operator;
use super::setback::Halt;
use super::step::Step;

/// How long a task waits before it asks again whether the processors upstream still owe a result.
const OWED_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default)]
pub(super) struct Idle {
    /// When the last rows arrived.
    since: Option<Monotonic>,
    /// Stream time after the last rows. Set once the idle time has passed.
    base: Option<Timestamp>,
    next: Next,
}

#[derive(Clone, Copy, Default)]
enum Next {
    #[default]
    Unknown,
    At(Monotonic),
    /// Nothing is open.
    Never,
}

impl Idle {
    pub(super) fn since(now: Monotonic) -> Self {
        Idle {
            since: Some(now),
            ..Idle::default()
        }
    }

    /// The idle time of a restored task begins with its first call.
    pub(super) fn start(&mut self, now: Monotonic) {
        self.since.get_or_insert(now);
    }

    pub(super) fn deadline(&self, options: &TaskOptions) -> Option<Monotonic> {
        match self.next {
            Next::Unknown => Some(self.since?.plus(idle_after(options)?)),
            Next::At(at) => Some(at),
            Next::Never => None,
        }
    }

    pub(super) fn follow_clock(&mut self, operator: &mut dyn Operator, step: &mut Step<'_>) -> Result<(), Halt> {
        let core = operator.core();
        let idle_for = core.schedule.now().since(self.since.unwrap_or_default());
        if idle_after(&core.options).is_none_or(|idle_after| idle_for < idle_after) {
            return Ok(());
        }
        let (Some(stream_time), Some(wall_clock)) = (core.stream_time, core.wall_clock) else {
            self.next = Next::Never;
            return Ok(());
        };
        let idle_ms = i64::try_from(idle_for.as_millis()).unwrap_or(i64::MAX);
        let gained = Timestamp::from_millis(self.base.get_or_insert(stream_time).millis().saturating_add(idle_ms));
        let now = match core.options.time {
            TimeSource::Processing => wall_clock,
            _ => gained.min(wall_clock),
        };
        let reached = core.idle_limit().map_or(now, |limit| limit.min(now));
        if operator.next_close()?.is_some_and(|close| close <= reached) {
            let core = operator.core_mut();
            (core.stream_time, core.last_row) = (core.stream_time.max(Some(reached)), None);
            core.uncommitted.is_changed = true;
            operator.catch_up(step)?;
        }
        // Many windows take several steps to close, so the last may have closed before this call, or before a restore.
        let (next_close, core) = (operator.next_close()?, operator.core_mut());
        if next_close.is_none() && core.last_row.is_none() && !core.tally.has_closed_all {
            (core.tally.has_closed_all, core.uncommitted.is_changed) = (true, true);
        }
        let lag_ms = wall_clock.millis() - now.millis();
        let on_wall_clock = |close: Timestamp| Timestamp::from_millis(close.millis().saturating_add(lag_ms));
        self.next = match next_close {
            Some(close) if reached < close && close <= now => Next::At(operator.core().schedule.now().plus(OWED_PAUSE)),
            Some(close) => Next::At(operator.core().monotonic(on_wall_clock(close))),
            None => Next::Never,
        };
        Ok(())
    }
}

fn idle_after(options: &TaskOptions) -> Option<Duration> {
    match options.time {
        TimeSource::Processing => Some(Duration::ZERO),
        _ => options.idle_after,
    }
}
