//! What is stored about one group's progress in one partition.

use super::runs::Runs;

/// Kafka's codes for the states of a record.
pub(super) const AVAILABLE: i8 = 0;
pub(super) const ACCEPTED: i8 = 2;
pub(super) const ARCHIVING: i8 = 3;
pub(super) const ARCHIVED: i8 = 4;

/// The whole state, or an update to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredState {
    /// It rises when an operator sets the offsets.
    pub state_epoch: i32,
    pub leader_epoch: i32,
    /// All records before it are finished.
    pub start: i64,
    /// How many later offsets are finished too. -1 if that is not known.
    pub finished: i32,
    /// The delivery count and the state. An offset without them has not been delivered.
    pub(super) records: Runs<(i16, i8)>,
}

impl StoredState {
    /// The higher delivery count wins, and then the later state. An update that comes late or twice therefore undoes nothing.
    pub(super) fn merge(&mut self, update: &StoredState) {
        self.leader_epoch = self.leader_epoch.max(update.leader_epoch);
        if update.start >= self.start {
            (self.start, self.finished) = (update.start, update.finished);
        }
        for (offsets, new) in update.records.iter() {
            let older = self.records.within(offsets).filter(|(_, old)| *old < Some(new));
            Vec::from_iter(older.map(|it| it.0))
                .into_iter()
                .for_each(|it| self.records.set(it, *new));
        }
        self.records.remove(i64::MIN..self.start);
    }
}

/// The records of a state as a message's own type of `StateBatch`.
macro_rules! state_batches {
    ($state:expr, $module:ident) => {
        Vec::from_iter(
            $state
                .records
                .iter()
                .map(|(offsets, &(delivery_count, delivery_state))| $module::StateBatch {
                    first_offset: offsets.start,
                    last_offset: offsets.end - 1,
                    delivery_count,
                    delivery_state,
                    ..Default::default()
                }),
        )
    };
}

/// The state in a message with `start_offset` and `state_batches`, and these other fields.
macro_rules! stored_state {
    ($message:expr, $($field:ident: $name:ident),+) => {{
        let mut state = StoredState { start: $message.start_offset, $($field: $message.$name,)+ ..Default::default() };
        for it in &$message.state_batches {
            state.records.set(it.first_offset.max(0)..it.last_offset.saturating_add(1), (it.delivery_count, it.delivery_state));
        }
        state
    }};
}

pub(super) use {state_batches, stored_state};
