//! Makes a run wait for the tables of its `lookup` steps, and halts it if one of them no longer follows its topic.

use std::time::Duration;

use client::{Isolation, Start};
use model::causes::describe;
use security::Operation;
use tokio::time::timeout;

use super::halt::Halt;
use super::run::Job;
use super::tables::{Table, unreadable};

/// How often a task that waits for a table looks for a command.
const COMMAND_INTERVAL: Duration = Duration::from_millis(100);

impl Job {
    /// Returns when the stage's tables have all records that their topics have now.
    pub(super) async fn load_tables(&mut self) -> Result<(), Halt> {
        let parts = &self.parts;
        let mut tables = Vec::new();
        for topic in self.deployment.stage.iter().flat_map(|stage| stage.lookup_topics()) {
            let allowed = parts.client.authorize(&self.owner, Operation::Read, topic);
            allowed.map_err(|error| unreadable(topic, &describe(&error)))?;
            let table = parts.tables.get(parts, topic, self.serdes_of(topic));
            tables.push(table.ok_or_else(|| unreadable(topic, "the topic does not exist"))?);
        }

        // The task keeps them while it backs off, so that they are not read again.
        self.stage.tables.clone_from(&tables);
        for table in tables {
            self.await_table(&table).await?;
        }
        self.check_tables()
    }

    async fn await_table(&mut self, table: &Table) -> Result<(), Halt> {
        let parts = self.parts.clone();
        let mut progress = table.progress();
        for partition in table.partitions() {
            let end = parts
                .client
                .position(&parts.context, &partition, Start::Latest, Isolation::ReadUncommitted);
            let end = end.await.map_err(|error| unreadable(&table.topic, &describe(&error)))?;

            while !table.has_reached(partition.partition, end) {
                self.check_commands()?;
                table.check()?;
                drop(timeout(COMMAND_INTERVAL, progress.changed()).await);
            }
        }
        Ok(())
    }

    /// # Errors
    /// If a table does not follow its topic.
    pub(super) fn check_tables(&self) -> Result<(), Halt> {
        for table in &self.stage.tables {
            table.check()?;
            if table.serdes != self.serdes_of(&table.topic) {
                return Err(unreadable(&table.topic, "its serdes have changed"));
            }
        }
        Ok(())
    }
}
