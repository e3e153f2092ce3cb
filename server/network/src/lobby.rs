//! The connections of a listener that have not yet logged in, or by HTTP have sent no request. They have a bound of their own.
//!
//! A new one closes the oldest. If it had to wait instead, silent connections could keep all clients out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::task::{AbortHandle, JoinSet};

const SEATS_MAX: usize = 16_384;
/// A connection belongs to a crowd if this many wait in all, and this many of them come from its address.
const CROWD_MIN: usize = 256;
const CROWD_PER_ADDRESS_MIN: usize = 8;

#[derive(Default)]
struct Seats {
    /// Oldest first. The handle is `None` while its task is spawned.
    tasks: BTreeMap<u64, Option<AbortHandle>>,
    by_address: BTreeMap<IpAddr, usize>,
}

pub struct Lobby {
    seats: Arc<Mutex<Seats>>,
    seats_max: usize,
    entered: u64,
}

/// Its task can be aborted until it is dropped.
pub struct Seat {
    seats: Arc<Mutex<Seats>>,
    number: u64,
    address: IpAddr,
}

impl Default for Lobby {
    fn default() -> Self {
        Lobby::with_seats(SEATS_MAX)
    }
}

impl Lobby {
    #[must_use]
    pub fn with_seats(seats_max: usize) -> Self {
        Lobby {
            seats: Arc::default(),
            seats_max,
            entered: 0,
        }
    }

    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        tasks: &mut JoinSet<()>,
        address: IpAddr,
        serve: impl FnOnce(Seat) -> F,
    ) {
        self.entered += 1;
        let mut seats = lock(&self.seats);
        seats.tasks.insert(self.entered, None);
        *seats.by_address.entry(address).or_default() += 1;
        drop(seats);
        let (seats, number) = (self.seats.clone(), self.entered);
        let task = tasks.spawn(serve(Seat { seats, number, address }));
        let mut seats = lock(&self.seats);
        seats.tasks.entry(number).and_modify(|it| *it = Some(task));
        let oldest = (seats.tasks.len() > self.seats_max).then(|| seats.tasks.pop_first()?.1);
        drop(seats);
        oldest.flatten().inspect(|it| it.abort());
    }
}

impl Seat {
    pub(crate) fn is_in_crowd(&self) -> bool {
        let seats = lock(&self.seats);
        // A crowd with very many addresses has few connections at each.
        seats.by_address.len() >= CROWD_MIN
            || (seats.tasks.len() >= CROWD_MIN && seats.by_address.get(&self.address) >= Some(&CROWD_PER_ADDRESS_MIN))
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut seats = lock(&self.seats);
        seats.tasks.remove(&self.number);
        if let Some(others) = seats.by_address.remove(&self.address).filter(|it| *it > 1) {
            seats.by_address.insert(self.address, others - 1);
        }
    }
}

fn lock(seats: &Mutex<Seats>) -> MutexGuard<'_, Seats> {
    seats.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_connection_closes_the_oldest_that_still_waits() {
        let (mut lobby, mut tasks) = (Lobby::default(), JoinSet::new());
        lobby.seats_max = 2;
        let connections = [true, false, false, false].map(|has_logged_in| {
            let (open, closed) = tokio::sync::oneshot::channel::<()>();
            lobby.spawn(&mut tasks, [127, 0, 0, 1].into(), |seat| {
                let held = (open, (!has_logged_in).then_some(seat));
                async move {
                    let _held = held;
                    std::future::pending().await
                }
            });
            closed
        });
        assert!(tasks.join_next().await.unwrap().unwrap_err().is_cancelled());
        assert_eq!(connections.map(is_open), [true, false, true, true]);
    }

    #[tokio::test]
    async fn a_connection_from_another_address_is_not_part_of_a_crowd() {
        let (mut lobby, mut tasks, mut seats) = (Lobby::default(), JoinSet::new(), Vec::new());
        let mut enter = |address: [u8; 4]| {
            lobby.spawn(&mut tasks, address.into(), |seat| {
                seats.push(seat);
                async {}
            });
            seats.last().unwrap().is_in_crowd()
        };
        assert_eq!((0..CROWD_MIN).filter(|_| enter([10, 0, 0, 1])).count(), 1);
        assert!(!enter([10, 0, 0, 2]));
        assert_eq!((0..=255).filter(|it| enter([10, 0, 1, *it])).count(), 3);
        seats.clear();
        assert!(lock(&lobby.seats).by_address.is_empty());
    }

    fn is_open(mut closed: tokio::sync::oneshot::Receiver<()>) -> bool {
        closed.try_recv() == Err(tokio::sync::oneshot::error::TryRecvError::Empty)
    }
}
