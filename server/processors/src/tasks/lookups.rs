//! Makes a run wait for the tables of its `lookup` steps, and halts it if one of them no longer follows its topic.
//!
//! If other processors fill a table, a record also waits for all that they had to read when it arrived:
//!
//! ```text
//! note the end of the input ──► wait for those processors ──► read the tables to their ends ──► process the input up to that end
//! ```

use std::sync::Arc;
use std::time::Duration;

use client::{Isolation, Start};
use deployment::operation::EmitSpec;
use deployment::pipeline::{DeployedPipeline, Intent, PipelineName};
use deployment::running::Deployed;
use model::Offset;
use model::causes::describe;
use security::Operation;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::halt::Halt;
use super::parts::TaskParts;
use super::rows::Step;
use super::run::Job;
use super::tables::{Table, unreadable};
use super::upstream::{await_reading, await_results, ends_of, processors_filling};

/// How often a task that waits for a table looks for a command.
const COMMAND_INTERVAL: Duration = Duration::from_millis(100);

/// Follows the processors that fill the tables of a run.
#[derive(Default)]
pub(super) struct FillerWatch {
    /// The generation of the deployments that `fillers` are from.
    generation: Option<u64>,
    /// Each comes after those that write its inputs.
    fillers: Vec<Deployed>,
    /// A pipeline whose replay is deleting rows from a table, or from a topic that fills one. Its stages may be missing meanwhile.
    replayed: Option<PipelineName>,
    /// The tables are complete for the records of the input below this offset.
    covered: Offset,
    /// It holds at most one future, which gives the next value of `covered`.
    round: JoinSet<Offset>,
}

impl Job {
    /// Whether the tables have all that these rows must see. If not, [`Job::awaits_fillers`] says when to try again.
    pub(super) fn tables_cover(&mut self, steps: &[Step]) -> bool {
        if self.stage.tables.is_empty() {
            return true;
        }
        self.find_fillers();

        let watch = &mut self.stage.fillers;
        let next = steps[0].next;
        if steps[0].batch.is_empty() {
            return true;
        }
        if watch.replayed.is_some() {
            // The end of the replay is a change, which ends the round.
            watch.round.spawn(std::future::pending());
            return false;
        }
        if watch.fillers.is_empty() || next <= watch.covered {
            return true;
        }

        let end = self.entry.ends()[0].map_or(next, |end| end.max(next));
        let filling = fill(self.parts.clone(), watch.fillers.clone(), self.stage.tables.clone());
        watch.round.spawn(async move {
            filling.await;
            end
        });
        false
    }

    /// Waits a little for the processors that fill the tables. Returns whether the task must go on waiting.
    pub(super) async fn awaits_fillers(&mut self) -> bool {
        if self.stage.fillers.round.is_empty() {
            return false;
        }
        self.find_fillers();

        // The next read reports a table that has failed.
        if self.check_tables().is_err() {
            self.stage.fillers.round = JoinSet::new();
        }

        let watch = &mut self.stage.fillers;
        if let Ok(Some(Ok(end))) = timeout(COMMAND_INTERVAL, watch.round.join_next()).await {
            watch.covered = end;
        }

        let is_waiting = !watch.round.is_empty();
        self.entry.set_awaits_table(is_waiting, watch.replayed.as_ref());
        is_waiting
    }

    /// Any change may be the replay of a filler, so it ends the round.
    fn find_fillers(&mut self) {
        let generation = Some(*self.parts.deployments.generations().borrow());
        if self.stage.fillers.generation == generation {
            return;
        }

        let processors = self.parts.deployments.processors().into_iter();
        let deployed = Vec::from_iter(processors.map(|processor| processor.deployed));
        let mut fillers = Vec::new();
        for topic in self.deployment.lookup_topics() {
            for filler in processors_filling(topic, &self.deployment, &deployed) {
                if !fillers.contains(&filler) {
                    fillers.push(filler);
                }
            }
        }

        let filler_inputs = fillers.iter().flat_map(|filler| filler.deployment.inputs());
        let needed = Vec::from_iter(self.deployment.lookup_topics().chain(filler_inputs));
        let mut pipelines = self.parts.deployments.pipelines().into_iter();
        let replayed = pipelines.find(|DeployedPipeline { record, .. }| {
            record.unfinished == Some(Intent::Replay) && record.has_table() && needed.contains(&&record.to)
        });

        self.stage.fillers = FillerWatch {
            generation,
            replayed: replayed.map(|pipeline| pipeline.name),
            fillers,
            ..FillerWatch::default()
        };
    }

    /// Returns when the stage's tables have all records that their topics have now.
    pub(super) async fn load_tables(&mut self) -> Result<(), Halt> {
        let parts = &self.parts;
        let mut tables = Vec::new();
        for (topic, format) in self.deployment.stage.iter().flat_map(|stage| stage.lookup_tables()) {
            let allowed = parts.client.authorize(&self.owner, Operation::Read, topic);
            allowed.map_err(|error| unreadable(topic, &describe(&error)))?;
            let table = parts.tables.get(parts, topic, format, self.serdes_of(topic));
            tables.push(table.ok_or_else(|| unreadable(topic, "the topic does not exist"))?);
        }

        // The task keeps them while it backs off, so that they are not read again.
        self.stage.tables.clone_from(&tables);
        self.stage.fillers = FillerWatch::default();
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

/// Returns when the tables have the results of all that the fillers have to read now.
async fn fill(parts: Arc<TaskParts>, fillers: Vec<Deployed>, tables: Vec<Arc<Table>>) {
    for filler in &fillers {
        // Its author has accepted that its results are as old as its interval, which can be hours.
        if filler.deployment.operation.emit == Some(EmitSpec::Interval) {
            await_reading(&parts.client, &*parts.placement, &parts.deployments, filler).await;
        } else {
            await_results(&parts.client, &*parts.placement, &parts.deployments, filler).await;
        }
    }

    for table in tables {
        let mut progress = table.progress();
        let partitions = table.partitions();
        for (partition, end) in partitions.iter().zip(ends_of(&parts, &partitions).await) {
            while !table.has_reached(partition.partition, end) {
                // The table has the sender, so the wait cannot fail.
                let _ = progress.changed().await;
            }
        }
    }
}
