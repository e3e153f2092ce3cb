//! Starts and stops tasks, so that each deployed processor has one for every input partition that this node leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use deployment::placement::Layout;
use deployment::report::TaskAssignment;
use deployment::running::{Deployed, TaskPhase};
use deployment::{Deployment, ProcessorName};
use model::causes::describe;
use model::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use streams::Limits;
use tokio::sync::watch;
use tokio::task::{Id, JoinError, JoinHandle, JoinSet};
use tracing::{error, warn};

use super::board::TaskEntry;
use super::ends::keep_ends_current;
use super::inputs::FETCH_WAIT;
use super::launch::{Command, Launch, Launcher, panic_text};
use super::parts::TaskParts;
use super::task_log::TaskLog;
use crate::deployments::Processor;

/// Starts and stops tasks for as long as the node runs.
pub(crate) struct Supervisor {
    stop: watch::Sender<bool>,
    supervising: JoinHandle<()>,
}

impl Supervisor {
    pub(crate) fn start(parts: TaskParts, launcher: Launcher) -> Self {
        let (stop, stopped) = watch::channel(false);
        let parts = Arc::new(parts);
        let supervising = tokio::spawn(async move {
            tokio::select! {
                () = Supervision::new(parts.clone(), launcher).run(stopped) => {}
                never = keep_ends_current(&parts) => match never {},
            }
        });
        Supervisor { stop, supervising }
    }

    /// Stops every task after its current step and a last commit. Tasks still running after `wait` are aborted.
    pub(crate) async fn stop(self, wait: Duration) {
        self.stop.send_replace(true);
        let mut supervising = self.supervising;
        if tokio::time::timeout(wait, &mut supervising).await.is_err() {
            warn!("aborting tasks that did not stop in time");
            supervising.abort();
            let _ = supervising.await;
        }
    }

    /// Ends all tasks where they are, as a crash does.
    #[cfg(test)]
    pub(crate) async fn kill(self) {
        self.supervising.abort();
        let _ = self.supervising.await;
    }
}

/// A reconciliation wakes the resting tasks, which would otherwise be shown as running although they may not process a record.
async fn await_end_of_lease(parts: &TaskParts) {
    loop {
        tokio::time::sleep(FETCH_WAIT).await;
        if parts.client.authorizer().is_outdated(client::clock::monotonic()) {
            return;
        }
    }
}

type Key = (ProcessorName, PartitionIndex);

/// The identity of a task. If any field changes, the task is replaced.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Identity {
    /// The deployment with `paused` cleared, because pausing does not replace a task.
    deployment: Deployment,
    input: TopicId,
    /// For a join: the id of the right side, and the partition counts of both sides.
    right: Option<(TopicId, [usize; 2])>,
    changelog: Option<TopicId>,
    leader_epoch: LeaderEpoch,
    result_bytes: usize,
}

#[derive(Clone)]
struct Wanted {
    processor: Processor,
    identity: Identity,
}

impl Wanted {
    fn deployed(&self) -> &Deployed {
        &self.processor.deployed
    }

    fn assignment(&self) -> TaskAssignment {
        TaskAssignment {
            leader_epoch: self.identity.leader_epoch,
            deployment_offset: self.processor.offset,
        }
    }

    fn command(&self) -> Command {
        if self.deployed().deployment.paused {
            Command::Pause
        } else {
            Command::Run
        }
    }
}

struct Run {
    wanted: Wanted,
    commands: watch::Sender<Command>,
    entry: Arc<TaskEntry>,
    /// A stop was requested. A replacement can start once this run has ended.
    is_stopping: bool,
    has_ended: bool,
}

impl Run {
    fn stop(&mut self, reason: Option<String>) {
        self.is_stopping = true;
        self.commands.send_replace(Command::Stop(reason));
    }
}

struct Supervision {
    parts: Arc<TaskParts>,
    launcher: Launcher,
    runs: BTreeMap<Key, Run>,
    tasks: JoinSet<()>,
    keys: BTreeMap<Id, Key>,
    /// The processors whose local stores are kept, or `None` before the first cleanup.
    kept: Option<Vec<ProcessorName>>,
}

impl Supervision {
    fn new(parts: Arc<TaskParts>, launcher: Launcher) -> Self {
        Supervision {
            parts,
            launcher,
            runs: BTreeMap::new(),
            tasks: JoinSet::new(),
            keys: BTreeMap::new(),
            kept: None,
        }
    }

    async fn run(mut self, mut stopped: watch::Receiver<bool>) {
        let mut deployments = self.parts.deployments.generations();
        loop {
            let generation = *deployments.borrow_and_update();
            let change = self.parts.placement.next_change();
            if let Some(processors) = self.parts.deployments.all() {
                self.reconcile(&processors, &*self.parts.placement.layout());
                self.tidy(&processors).await;
                self.parts.board.set_reconciled(generation);
            }
            let changed = tokio::select! {
                changed = deployments.changed() => changed,
                () = change => Ok(()),
                () = await_end_of_lease(&self.parts) => Ok(()),
                Some(ended) = self.tasks.join_next_with_id() => { self.take_end(ended); Ok(()) }
                _ = stopped.wait_for(|stopped| *stopped) => break,
            };
            if changed.is_err() {
                break;
            }
        }
        for run in self.runs.values() {
            run.commands.send_replace(Command::Stop(None));
        }
        while self.tasks.join_next().await.is_some() {}
    }

    /// Reconciles the running tasks with the desired ones. A replacement starts only after the old run has ended.
    fn reconcile(&mut self, processors: &[Processor], layout: &dyn Layout) {
        let wanted = self.wanted(processors, layout);
        let names: BTreeMap<_, _> = processors
            .iter()
            .map(|processor| (&processor.deployed.name, &processor.deployed.deployment))
            .collect();
        let mut gone = Vec::new();
        for (key, run) in &mut self.runs {
            if wanted.contains_key(key) {
                continue;
            }
            let missing = names.get(&key.0).filter(|deployment| {
                let input = deployment.input.as_str();
                layout.topic(input).is_none()
            });
            let reason = missing.map(|deployment| format!("topic {} was deleted", deployment.input));
            match (run.has_ended, reason) {
                (false, reason) => run.stop(reason),
                (true, Some(_)) => {}
                (true, None) => gone.push(key.clone()),
            }
        }
        for key in gone {
            self.runs.remove(&key);
            self.parts.board.remove(&key.0, key.1);
        }
        self.parts.board.keep_only(|name| names.contains_key(name));
        for (key, wanted) in wanted {
            self.reconcile_task(key, wanted);
        }
    }

    fn reconcile_task(&mut self, key: Key, wanted: Wanted) {
        let Some(run) = self.runs.get_mut(&key) else {
            return self.start(key, wanted);
        };
        let is_same = run.wanted.identity == wanted.identity;
        let is_redeployed = run.wanted.processor.offset != wanted.processor.offset;
        if run.has_ended {
            if run.is_stopping || !is_same || is_redeployed {
                self.start(key, wanted);
            }
        } else if run.is_stopping {
            // The task restarts once this run has ended. A deleted processor's last step can take seconds, and a new one of its
            // name must not count as started meanwhile.
            self.parts.board.add_awaited(&key.0, key.1);
        } else if run.entry.has_stopped() {
            if !is_same || is_redeployed {
                // Whoever has resumed the processor must not see the old failure.
                run.entry.set_phase(TaskPhase::Restoring);
                run.stop(None);
            }
        } else if is_same {
            let command = wanted.command();
            run.wanted = wanted;
            run.commands.send_if_modified(|current| {
                let changes = *current != command;
                *current = command;
                changes
            });
            run.entry.assign(run.wanted.assignment());
        } else {
            run.stop(None);
        }
    }

    fn start(&mut self, key: Key, wanted: Wanted) {
        let (name, partition) = key.clone();
        let of = |topic| TopicPartition { topic, partition };
        let inputs = Vec::from_iter(wanted.deployed().deployment.inputs().cloned().map(of));
        let entry = self.parts.board.add(&name, partition, inputs, TaskPhase::Restoring);
        entry.assign(wanted.assignment());

        let changelog_id = wanted.identity.changelog.unwrap_or_default();
        let task_log = TaskLog::new(
            self.parts.client.clone(),
            self.parts.placement.clone(),
            of(name.changelog_topic()),
            changelog_id,
        );
        let (commands, heard) = watch::channel(wanted.command());
        let task = self.tasks.spawn((self.launcher)(Launch {
            parts: self.parts.clone(),
            processor: wanted.processor.clone(),
            assignment: wanted.assignment(),
            entry: entry.clone(),
            commands: heard,
            task_log,
            input_id: wanted.identity.input,
            right_id: wanted.identity.right.map(|(id, _)| id),
            changelog_id,
            result_bytes: wanted.identity.result_bytes,
        }));

        self.keys.insert(task.id(), key.clone());
        let run = Run {
            wanted,
            commands,
            entry,
            is_stopping: false,
            has_ended: false,
        };
        self.runs.insert(key, run);
    }

    fn take_end(&mut self, ended: Result<(Id, ()), JoinError>) {
        let id = match &ended {
            Ok((id, ())) => *id,
            Err(error) => error.id(),
        };
        let run = self.keys.remove(&id).and_then(|key| self.runs.get_mut(&key));
        let Some(run) = run else { return };
        run.has_ended = true;
        run.entry.queries.close();
        if let Err(error) = ended {
            let reason = match error.try_into_panic() {
                Ok(panic) => format!("the task panicked: {}", panic_text(&*panic)),
                Err(_) => "the task was aborted".to_owned(),
            };
            error!(plugin = %run.wanted.deployed().name, reason, "task stopped");
            run.entry.set_phase(TaskPhase::Stopped { reason });
        }
    }

    fn wanted(&self, processors: &[Processor], layout: &dyn Layout) -> BTreeMap<Key, Wanted> {
        let mut wanted = BTreeMap::new();
        for processor in processors {
            let Deployed { name, deployment, .. } = &processor.deployed;
            let Some(input) = layout.topic(deployment.input.as_str()) else {
                self.show_missing(processor);
                continue;
            };
            let changelog = layout.topic(name.changelog_topic().as_str()).map(|topic| topic.id);
            let right = deployment
                .inputs()
                .nth(1)
                .and_then(|right| layout.topic(right.as_str()));
            let right = right.map(|right| (right.id, [input.partitions, right.partitions]));
            let result_bytes = Self::result_bytes(deployment, layout);
            for (index, partition) in layout.tasks(name, deployment.input.as_str()) {
                if partition.leader != Some(self.parts.placement.node()) {
                    continue;
                }
                let identity = Identity {
                    deployment: Deployment {
                        paused: false,
                        ..Deployment::clone(deployment)
                    },
                    input: input.id,
                    right,
                    changelog,
                    leader_epoch: partition.leader_epoch,
                    result_bytes,
                };
                let processor = processor.clone();
                wanted.insert((name.clone(), index), Wanted { processor, identity });
            }
        }
        wanted
    }

    /// The largest result that one of the outputs may accept.
    fn result_bytes(deployment: &Deployment, layout: &dyn Layout) -> usize {
        let limits = deployment
            .outputs()
            .map(|output| layout.limits(output.as_str()).max_message_bytes as usize);
        let largest = limits.max().unwrap_or(0);
        largest.clamp(Limits::PANE_BYTES, Limits::default().call_bytes)
    }

    /// Publishes a stopped status for a processor whose input topic is missing, since it has no task to report that.
    fn show_missing(&self, processor: &Processor) {
        let Deployed { name, deployment, .. } = &processor.deployed;
        if self.parts.board.of(name).is_empty() {
            let reason = format!("topic {} does not exist", deployment.input);
            let phase = TaskPhase::Stopped { reason };
            let entry = self.parts.board.add(name, PartitionIndex::new(0), Vec::new(), phase);
            entry.queries.close();
        }
    }

    /// Removes the local stores of deleted processors once their tasks have ended.
    async fn tidy(&mut self, processors: &[Processor]) {
        let deployed = processors.iter().map(|processor| &processor.deployed.name);
        let mut names: Vec<ProcessorName> = deployed
            .chain(self.runs.keys().map(|(name, _)| name))
            .cloned()
            .collect();
        names.sort();
        names.dedup();
        let has_lost = match &self.kept {
            None => true,
            Some(kept) => kept.iter().any(|name| !names.contains(name)),
        };
        self.kept = Some(names.clone());
        if !has_lost {
            return;
        }
        let stores = self.parts.stores.clone();
        let kept = tokio::task::spawn_blocking(move || stores.keep_only(&names)).await;
        if let Ok(Err(error)) = kept {
            warn!(
                error = describe(&error),
                "cannot remove the local stores of deleted processors"
            );
        }
    }
}
