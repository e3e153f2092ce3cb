//! The connections of a listener that have not yet logged in, or by HTTP have sent no request. They have a bound of their own.
//!
//! A new one closes the oldest. If it had to wait instead, silent connections could keep all clients out.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::task::{AbortHandle, JoinSet};

const SEATS_MAX: usize = 16_384;
const CROWD_MIN: usize = 256;

/// The tasks, oldest first. The handle is `None` while its task is spawned.
type Seats = Mutex<BTreeMap<u64, Option<AbortHandle>>>;

pub struct Lobby {
    seats: Arc<Seats>,
    seats_max: usize,
    entered: u64,
}

/// Its task can be aborted until it is dropped.
pub struct Seat(Arc<Seats>, u64);

impl Default for Lobby {
    fn default() -> Self {
        Lobby {
            seats: Arc::default(),
            seats_max: SEATS_MAX,
            entered: 0,
        }
    }
}

impl Lobby {
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        tasks: &mut JoinSet<()>,
        serve: impl FnOnce(Seat) -> F,
    ) {
        self.entered += 1;
        lock(&self.seats).insert(self.entered, None);
        let task = tasks.spawn(serve(Seat(self.seats.clone(), self.entered)));
        let mut seats = lock(&self.seats);
        seats.entry(self.entered).and_modify(|it| *it = Some(task));
        let oldest = (seats.len() > self.seats_max).then(|| seats.pop_first()?.1);
        drop(seats);
        oldest.flatten().inspect(|it| it.abort());
    }
}

impl Seat {
    pub(crate) fn is_in_crowd(&self) -> bool {
        lock(&self.0).len() >= CROWD_MIN
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        lock(&self.0).remove(&self.1);
    }
}

fn lock(seats: &Seats) -> MutexGuard<'_, BTreeMap<u64, Option<AbortHandle>>> {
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
            lobby.spawn(&mut tasks, |seat| {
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

    fn is_open(mut closed: tokio::sync::oneshot::Receiver<()>) -> bool {
        closed.try_recv() == Err(tokio::sync::oneshot::error::TryRecvError::Empty)
    }
}
