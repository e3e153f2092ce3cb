//! A windowed join of two streams.
//!
//! A left row at time `l` and a right row at time `r` with the same key join if `l - before <= r <= l + after`. A row
//! closes when stream time exceeds the last time of a partner plus the grace period. A row that arrives closed joins
//! nothing. A row of a preserved side that has no partner when it closes is emitted alone.
//!
//! A row is kept for `before + after + grace`, which is as long as an open row of the other side can reach it. A row that
//! has never had a partner is kept 1 ms longer. Its timer thus tells that it is unmatched, and release 0.2.0 can still read the row.
//!
//! ```text
//! Left | key | time | offset, Right | …   ──►   value; marked while it is to be emitted alone
//! ```

use bytes::Bytes;
use deployment::operation::JoinKind;
use model::Offset;
use plugin::state::Clock;

use super::call::Call;
use super::results::{Match, Side};
use super::{Event, Pattern};
use crate::definition::StreamStream;
use crate::store::StoreError;
use crate::task::entries::Entries;
use crate::task::entry_format::{Key, Parts, Stored, Table};
use crate::task::setback::Setback;
use crate::task::{DeadLetterSource, Refused};

/// Whether the rows of an input give a result without a partner.
pub(super) fn is_preserved(kind: JoinKind, input: u32) -> bool {
    kind == JoinKind::Outer || (kind == JoinKind::Left && input == 0)
}

pub(super) fn side_table(input: u32) -> Table {
    if input == 0 { Table::Left } else { Table::Right }
}

impl StreamStream {
    /// How far the partners of an input's rows can be behind and ahead.
    fn reach_ms(&self, input: u32) -> (i64, i64) {
        if input == 0 {
            (self.before_ms, self.after_ms)
        } else {
            (self.after_ms, self.before_ms)
        }
    }

    fn expires_at(&self, time: i64) -> i64 {
        time + self.before_ms + self.after_ms + self.grace_ms + 1
    }

    /// Counts a stored row as used when it gets its first partner. Returns whether it has that partner only now and is not
    /// marked. On a preserved side, such a row has been emitted alone.
    fn note_partner(&self, entry: &[u8], row: &Stored, call: &mut Call<'_>) -> Result<bool, Setback> {
        let expires_at = self.expires_at(row.time);
        if row.is_marked {
            call.outcome.released += 1;
        } else if call.entries().has_timer(Clock::EventTime, expires_at + 1, entry)? {
            call.entries().cancel_timer(Clock::EventTime, expires_at + 1, entry);
            call.set_timer_again(expires_at, entry);
            call.outcome.released += 1;
            return Ok(true);
        }
        Ok(false)
    }
}

impl Pattern for StreamStream {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        call.core.note_delay(&event.row, event.time);
        let (input, time, now) = (event.row.input(), event.time, call.observe(event));
        let Some(value) = call.value(event) else { return Ok(()) };
        let (own, (behind_ms, ahead_ms)) = (Side { value, time }, self.reach_ms(input));
        let (closes_at, is_preserved) = (time + ahead_ms + self.grace_ms + 1, is_preserved(self.kind, input));
        let shared_key = event.key.map(Bytes::copy_from_slice);
        let pair = |other: Option<Side>| Match {
            headers: event.row.copied_headers(),
            ..matched(shared_key.clone(), (input, event.row.offset()), own.clone(), other)
        };
        let Some(key) = event.key.filter(|_| now < closes_at) else {
            match (is_preserved, event.key) {
                (true, None) => {
                    *call.alone(false) += 1;
                    call.join(pair(None));
                }
                (true, Some(_)) => {
                    call.outcome.count_late(&event.row);
                    call.join(pair(None));
                }
                (false, None) => call.outcome.refuse(&event.row, Refused::NullKey),
                (false, Some(_)) => call.late(event, now),
            }
            return Ok(());
        };
        let others = Key::new(side_table(1 - input)).bytes(key);
        let partners = call.all(
            &others.clone().number(time - behind_ms),
            &others.number(time + ahead_ms + 1),
        )?;
        let is_alone = partners.is_empty();
        let is_marked = is_preserved && is_alone;
        call.outcome.unused.waiting += u64::from(is_alone);
        let mut meets_unmarked = false;
        for (entry, partner) in partners {
            meets_unmarked |= self.note_partner(&entry, &partner, call)?;
            if partner.is_marked {
                call.entries().put(
                    &entry,
                    &Stored {
                        is_marked: false,
                        ..partner.clone()
                    },
                );
            }
            call.join(pair(Some(Side {
                value: partner.value.unwrap_or_default(),
                time: partner.time,
            })));
            call.check_pending()?;
        }
        call.outcome.unused.partly_late += u64::from(meets_unmarked && self::is_preserved(self.kind, 1 - input));
        let entry = Key::new(side_table(input))
            .bytes(key)
            .number(time)
            .number(event.row.offset().get());
        call.entries().insert(
            &entry,
            &Stored {
                time,
                is_marked,
                value: Some(own.value.clone()),
            },
        );
        let expires_at = self.expires_at(time) + i64::from(is_alone);
        call.set_timer(if is_marked { closes_at } else { expires_at }, &entry);
        Ok(())
    }

    fn releases_at(&self, due: i64, entry: &[u8], entries: &Entries) -> Result<Option<i64>, StoreError> {
        Ok(entries.get(entry)?.is_some_and(|row| row.is_marked).then_some(due))
    }

    fn on_timer(&self, entry: &[u8], call: &mut Call<'_>) -> Result<(), Setback> {
        let Some(row) = call.entries().get(entry)? else {
            return Ok(());
        };
        if row.is_marked {
            let mut parts = Parts::of(entry)?;
            let input = u32::from(!parts.is_in(Table::Left));
            let (key, time, offset) = (parts.bytes()?, parts.number()?, Offset::new(parts.number()?));
            let own = Side {
                value: row.value.clone().unwrap_or_default(),
                time,
            };
            call.join(matched(Some(key), (input, offset), own, None));
        }
        let is_alone = row.is_marked || call.due > self.expires_at(row.time);
        let expires_at = self.expires_at(row.time) + i64::from(is_alone);
        if call.stream_time() >= expires_at {
            call.entries().remove(entry);
            call.outcome.released += u64::from(is_alone);
            call.outcome.unused.unmatched += u64::from(is_alone);
            return Ok(());
        }
        call.set_timer(expires_at, entry);
        if row.is_marked {
            call.entries().put(
                entry,
                &Stored {
                    is_marked: false,
                    ..row
                },
            );
        }
        Ok(())
    }
}

/// The row stays in the state if its match fails, so its dead letter must not be redriven.
fn matched(key: Option<Bytes>, (input, offset): (u32, Offset), own: Side, other: Option<Side>) -> Match {
    Match {
        key,
        time: other.as_ref().map_or(own.time, |other| other.time.max(own.time)),
        sides: if input == 0 {
            [Some(own), other]
        } else {
            [other, Some(own)]
        },
        input,
        headers: Vec::new(),
        source: DeadLetterSource::Result(Some(offset)),
    }
}
