//! Brings state queries to a task, which answers them between two steps.
//!
//! A run that has failed has no task. It restores the last commit for each query, and holds neither a module nor a store in between.

use std::time::Duration;

use model::causes::describe;
use plugin::state::{QueryError, StatePage, StateQuery};
use streams::Task;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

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

    /// Fails all waiting and later queries at once. Call it when no run is left to answer.
    pub(super) fn close(&self) {
        if let Ok(mut receiver) = self.receiver.try_lock() {
            receiver.close();
            while receiver.try_recv().is_ok() {}
        }
    }
}

impl Query {
    fn refuse(self, why: &str) {
        // The client may have left.
        let _ = self.answer.send(Err(unavailable(why)));
    }
}

pub(super) fn unavailable(why: &str) -> QueryError {
    QueryError::Unavailable(format!("the task {why}"))
}

impl Job {
    /// Answers from the last commit, until this time or a command to stop.
    pub(super) async fn answer_without_task(&mut self, until: Option<Instant>) -> Result<(), Halt> {
        while let Some(query) = self.next_query(until).await? {
            let restored = Box::pin(self.restore_for_reading()).await;
            self.entry.set_restored(None);

            match restored {
                // A query that fails must not replace the reason why the run has failed.
                Ok(task) => drop(self.answer(task, query).await),
                Err(Halt::Again(reason) | Halt::Store(reason) | Halt::Stop(reason)) => {
                    query.refuse(&format!("cannot read its state: {reason}"));
                }
                Err(asked @ Halt::Asked(_)) => return Err(asked),
            }
        }
        Ok(())
    }

    /// Answers while a task waits to repeat a call of its plugin.
    pub(super) async fn answer_for(&mut self, mut task: Task, wait: Duration) -> Result<Task, Halt> {
        let until = Instant::now() + wait;
        while let Some(query) = self.next_query(Some(until)).await? {
            if task.is_committed() {
                task = self.answer(task, query).await?;
            } else {
                query.refuse("is backing off");
            }
        }
        Ok(task)
    }

    /// The next query whose client still waits. `None` once the time has come.
    async fn next_query(&mut self, until: Option<Instant>) -> Result<Option<Query>, Halt> {
        loop {
            self.check_commands()?;
            tokio::select! {
                biased;
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => return Ok(None),
                _ = self.commands.changed() => {}
                query = self.entry.queries.next() => {
                    if !query.answer.is_closed() {
                        return Ok(Some(query));
                    }
                }
            }
        }
    }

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
