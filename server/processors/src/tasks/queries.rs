//! Brings state queries to a task, which answers them between two steps.

use std::time::Duration;

use plugin::state::{QueryError, StatePage, StateQuery};
use tokio::sync::{Mutex, mpsc, oneshot};

/// The queries that can wait for one task.
const WAITING_MAX: usize = 16;
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct Query {
    pub(super) query: StateQuery,
    pub(super) answer: oneshot::Sender<Result<StatePage, QueryError>>,
}

pub(super) struct Queries {
    sender: mpsc::Sender<Query>,
    /// Only the task takes the lock.
    receiver: Mutex<mpsc::Receiver<Query>>,
}

impl Default for Queries {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        Queries {
            sender,
            receiver: receiver.into(),
        }
    }
}

impl Queries {
    pub(super) async fn ask(&self, query: StateQuery) -> Result<StatePage, QueryError> {
        let (answer, answered) = oneshot::channel();
        let asked = async {
            self.sender.send(Query { query, answer }).await.ok()?;
            answered.await.ok()
        };
        let answer = tokio::time::timeout(ANSWER_WAIT_MAX, asked).await.ok().flatten();
        answer.unwrap_or_else(|| Err(unavailable("does not answer")))
    }

    /// Waits for a query. Cancelling it loses none.
    pub(super) async fn next(&self) -> Query {
        let mut receiver = self.receiver.lock().await;
        receiver.recv().await.expect("the sender lives as long as the receiver")
    }

    pub(super) fn waiting(&self) -> Option<Query> {
        self.receiver.try_lock().ok()?.try_recv().ok()
    }

    /// Fails all waiting and later queries at once. Call it when no run is left to answer.
    pub(super) fn close(&self) {
        if let Ok(mut receiver) = self.receiver.try_lock() {
            receiver.close();
            while receiver.try_recv().is_ok() {}
        }
    }
}

impl Query {
    pub(super) fn refuse(self, why: &str) {
        // The client may have left.
        let _ = self.answer.send(Err(unavailable(why)));
    }
}

pub(super) fn unavailable(why: &str) -> QueryError {
    QueryError::Unavailable(format!("the task {why}"))
}
