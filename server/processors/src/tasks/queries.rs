//! Brings state queries to a task, which answers them between two steps.

use std::time::Duration;

use model::causes::describe;
use plugin::running::TaskPhase;
use plugin::state::{QueryError, StatePage, StateQuery};
use streams::Task;
use tokio::sync::{Mutex, mpsc, oneshot};

use super::run::{Halt, Job};

/// The queries that can wait for one task.
const WAITING_MAX: usize = 16;
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct Query {
    query: StateQuery,
    answer: oneshot::Sender<Result<StatePage, QueryError>>,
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
}

/// Why a task in this phase answers no query.
pub(super) fn refusal(phase: TaskPhase) -> Option<QueryError> {
    match phase {
        TaskPhase::Running | TaskPhase::Paused => None,
        TaskPhase::Restoring => Some(unavailable("is restoring its state")),
        TaskPhase::BackingOff { reason } => Some(unavailable(&format!("is backing off: {reason}"))),
        TaskPhase::Stopped { reason } => Some(unavailable(&format!("has stopped: {reason}"))),
    }
}

fn unavailable(why: &str) -> QueryError {
    QueryError::Unavailable(format!("the task {why}"))
}

impl Job {
    pub(super) async fn answer(&self, mut task: Task, Query { query, answer }: Query) -> Result<Task, Halt> {
        if answer.is_closed() {
            return Ok(task);
        }
        task.set_wall_clock(client::clock::now());
        self.on_pool(move || {
            let page = task.query(&query).map_err(|error| match error {
                streams::QueryError::UnknownStore(_) | streams::QueryError::Cursor => {
                    QueryError::Invalid(error.to_string())
                }
                streams::QueryError::Plugin(_) | streams::QueryError::Store(_) => {
                    QueryError::Unavailable(describe(&error))
                }
            });
            // The client may have left.
            let _ = answer.send(page);
            task
        })
        .await
    }
}
