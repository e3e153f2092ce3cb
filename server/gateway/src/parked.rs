//! Keeps what a stream has read ahead while its client reads, and frees it if that takes too long for the memory budget.
//!
//! A response's body is not polled while its client is slow, so it cannot do that itself.

use std::time::Duration;

use memory::Account;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// A fast client takes a piece within this time, so its stream keeps its records even when memory is used up.
const KEPT_MIN: Duration = Duration::from_millis(50);

pub(crate) struct Parked<T> {
    /// Dropping it ends the keeper's wait.
    waiting: oneshot::Sender<()>,
    keeper: JoinHandle<Option<T>>,
}

impl<T: Send + 'static> Parked<T> {
    pub(crate) fn new(value: T, account: Account) -> Self {
        let (waiting, taken) = oneshot::channel();
        let keeper = tokio::spawn(async move {
            let wanted_back = async {
                tokio::time::sleep(KEPT_MIN).await;
                account.wanted_back().await;
            };
            tokio::select! {
                biased;
                _ = taken => Some(value),
                () = wanted_back => None,
            }
        });
        Parked { waiting, keeper }
    }

    /// `None` if it was freed.
    pub(crate) async fn take(self) -> Option<T> {
        drop(self.waiting);
        self.keeper.await.ok()?
    }
}
