//! Session windows: the rows of a key share a session if they are at most the gap apart.
//!
//! A session is `[first, last]` with both ends included. It closes when stream time exceeds `last + gap + grace`. Open
//! sessions of a key are more than the gap apart, so a row can bridge at most two.
//!
//! ```text
//! Windows | key | last   ──►   time: first, value: accumulator
//! ```

use model::Timestamp;
use plugin::Window;
use plugin::state::Clock;

use super::call::Call;
use super::updates::Update;
use super::{Event, Pattern};
use crate::changelog::ChangelogError;
use crate::definition::Session;
use crate::emit::Emit;
use crate::store::ScanLimit;
use crate::task::entry_format::{Key, Parts, Stored, Table, time_of};
use crate::task::setback::Setback;

const IN_REACH: ScanLimit = ScanLimit {
    entries: 2,
    bytes: usize::MAX,
};

impl Session {
    fn closes_at(&self, last: i64) -> i64 {
        last + self.gap_ms + self.grace_ms + 1
    }
}

impl Pattern for Session {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(key) = call.key(event) else { return Ok(()) };
        let (time, now) = (event.time, call.observe(event));
        let sessions = Key::new(Table::Windows).bytes(key);
        let from = sessions
            .clone()
            .number((time - self.gap_ms).max(now - self.gap_ms - self.grace_ms));
        let mut replaced = Vec::new();
        for (entry, session) in call.entries().scan(&from, &sessions.clone().end(), IN_REACH)? {
            if session.time <= time + self.gap_ms {
                replaced.push((session.time, time_of(&entry)?, session.value.unwrap_or_default(), entry));
            }
        }
        let first = replaced.first().map_or(time, |(first, ..)| time.min(*first));
        let last = replaced.last().map_or(time, |(_, last, ..)| time.max(*last));
        if now >= self.closes_at(last) {
            call.late(event, now);
            return Ok(());
        }
        call.outcome.had_harmful_disorder |= now - time > self.grace_ms;
        let (mut parts, session, mut is_new) = (Vec::with_capacity(replaced.len() + 1), window(first, last), true);
        for (old_first, old_last, accumulator, entry) in replaced {
            call.entries().remove(&entry);
            call.entries()
                .cancel_timer(Clock::EventTime, self.closes_at(old_last), &entry);
            call.withdraw(self.emit, key, window(old_first, old_last), session)?;
            is_new &= (old_first, old_last) != (first, last);
            parts.push(accumulator);
        }
        parts.push(event.accumulator.clone());
        let (entry, accumulator) = (sessions.number(last), call.merge(vec![parts])?.remove(0));
        call.entries()
            .insert(&entry, &Stored::new(first, Some(accumulator.clone())));
        call.set_timer(self.closes_at(last), &entry);
        let update = Update {
            window: session,
            accumulator,
            time: last,
            is_new,
        };
        call.update(self.emit, key, update)
    }

    fn on_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        if self.emit == Emit::Final
            && let Some(session) = call.entries().get(entry)?
        {
            let mut parts = Parts::of(entry)?;
            let (key, last) = (parts.bytes()?, parts.number()?);
            call.fire(
                &key,
                window(session.time, last),
                session.value.unwrap_or_default(),
                last,
                true,
            );
        }
        call.entries().remove(entry);
        Ok(())
    }

    fn due_at(&self, entry: &[u8]) -> Result<Option<i64>, ChangelogError> {
        Ok(Some(self.closes_at(time_of(entry)?)))
    }

    fn window_and_time(&self, mut rest: Parts<'_>, first: i64) -> Result<(Option<Window>, i64), ChangelogError> {
        let last = rest.number()?;
        Ok((Some(window(first, last)), last))
    }
}

fn window(first: i64, last: i64) -> Window {
    Window {
        start: Timestamp::from_millis(first),
        end: Timestamp::from_millis(last),
    }
}
