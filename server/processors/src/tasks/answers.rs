//! Answers the state queries of a run.
//!
//! A run that has failed has no task. It restores the last commit for each query, and holds neither a module nor a store in between.

use std::time::Duration;

use model::causes::describe;
use plugin::state::QueryError;
use streams::Task;
use tokio::time::{Instant, sleep_until};

use super::halt::Halt;
use super::queries::Query;
use super::run::Job;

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
