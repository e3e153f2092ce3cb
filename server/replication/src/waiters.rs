//! The requests waiting for a partition to reach an offset. Producers wait for durability, and consumers for new
//! records.
//!
//! The caller stores each waiter's wake-up handle under its [`WaiterId`]. Each id is removed once, when its offset is
//! reached or the wait is cancelled. The limits on connections and in-flight requests bound the number of waiters.

use std::collections::BTreeSet;

use model::Offset;

/// Identifies a waiter within a partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct WaiterId {
    offset: Offset,
    number: u64,
}

/// The waiters of one partition, by the offset that they wait for.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    waiting: BTreeSet<WaiterId>,
}

/// Numbers the waiters, so that ids are unique across a partition's producers and consumers.
#[derive(Debug, Default)]
pub(crate) struct WaiterNumbers(u64);

impl Waiters {
    /// Adds a waiter for `offset`, an exclusive end offset.
    pub(crate) fn add(&mut self, offset: Offset, numbers: &mut WaiterNumbers) -> WaiterId {
        let number = numbers.0;
        let id = WaiterId { offset, number };
        numbers.0 += 1;
        self.waiting.insert(id);
        id
    }

    /// Cancels a wait. Returns false if the offset has already been reached.
    pub(crate) fn remove(&mut self, id: WaiterId) -> bool {
        self.waiting.remove(&id)
    }

    /// Removes the waiters for offsets up to `end` and returns them ordered by offset, then by arrival.
    pub(crate) fn take_reached(&mut self, end: Offset) -> impl Iterator<Item = WaiterId> + use<> {
        if self.waiting.first().is_none_or(|first| first.offset > end) {
            return BTreeSet::new().into_iter();
        }
        let later = self.waiting.split_off(&WaiterId {
            offset: end.plus(1),
            number: 0,
        });
        std::mem::replace(&mut self.waiting, later).into_iter()
    }

    /// Removes all waiters, because the partition was deleted or lost its leader.
    pub(crate) fn take_all(&mut self) -> impl Iterator<Item = WaiterId> + use<> {
        std::mem::take(&mut self.waiting).into_iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn those_who_wait_for_what_is_reached_come_out_in_order() {
        let (mut waiters, mut numbers) = (Waiters::default(), WaiterNumbers::default());
        let ids: Vec<WaiterId> = [5, 3, 9, 3, 8]
            .iter()
            .map(|offset| waiters.add(Offset::new(*offset), &mut numbers))
            .collect();
        assert_eq!(waiters.take_reached(Offset::new(2)).count(), 0);
        let reached: Vec<WaiterId> = waiters.take_reached(Offset::new(8)).collect();
        assert_eq!(reached, [ids[1], ids[3], ids[0], ids[4]]);
        assert_eq!(waiters.take_all().collect::<Vec<_>>(), [ids[2]]);
        assert!(waiters.is_empty());
    }

    #[test]
    fn who_gives_up_is_not_woken() {
        let (mut waiters, mut numbers) = (Waiters::default(), WaiterNumbers::default());
        let id = waiters.add(Offset::new(1), &mut numbers);
        assert!(waiters.remove(id));
        assert_eq!(waiters.take_reached(Offset::new(10)).count(), 0);
        assert!(!waiters.remove(id));
    }
}
