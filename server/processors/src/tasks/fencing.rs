//! Takes over a task's transactional id, and shows in its status and log what that waits for.

use std::time::Duration;

use client::ProducerOptions;
use deployment::running::TaskPhase;
use model::causes::describe;
use plugin::logs::Level;
use tokio::time::timeout;

use super::halt::Halt;
use super::parts::producer_options;
use super::run::Job;

/// After this, the status says what the task waits for.
const SILENT_WAIT_MAX: Duration = Duration::from_secs(5);

impl Job {
    /// Fences the earlier tasks of this partition, and returns when their last transaction has ended.
    pub(super) async fn take_over_transactions(&mut self) -> Result<(), Halt> {
        if let Err(halt) = self.parts.check_assigned(&self.name, &self.inputs.partitions[0]) {
            self.check_commands()?;
            return Err(halt);
        }

        let id = self.name.transactional_id(self.partition());
        let written = self.deployment.written_topics().map(|(_, topic)| topic.clone());
        let options = ProducerOptions {
            inherited_topics: written.chain([self.name.dead_letter_topic()]).collect(),
            ..producer_options()
        };

        let mut starting = self.task_log.fence(&id, options);
        let started = match timeout(SILENT_WAIT_MAX, &mut starting).await {
            Ok(started) => started,
            Err(_) => {
                let reason = format!(
                    "it waits for the coordinator of {id}, or for a partition of its last transaction to accept writes"
                );
                self.entry.set_phase(TaskPhase::BackingOff { reason });
                let started = starting.await;
                self.entry.set_phase(TaskPhase::Restoring);
                started
            }
        };

        match (started, self.deployment.is_exactly_once()) {
            (Ok(producer), true) => self.task_log.use_transactions(producer),
            (Ok(_), false) => {}
            (Err(error), true) => return Err(Halt::Again(describe(&error))),
            // A change to `at_least_once` must help when transactions do not work.
            (Err(error), false) => {
                let message = format!("cannot end the last transaction of {id}: {}", describe(&error));
                self.log(Level::Warn, message, Vec::new());
            }
        }
        Ok(())
    }
}
