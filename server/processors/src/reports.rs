//! The task reports of all brokers, and the status of a processor that follows from them.
//!
//! The metadata says where each task belongs. A report counts only if it comes from that broker in its current term as
//! leader. The last report of a dead broker therefore never shows a task as running.

use std::collections::BTreeMap;

use client::follower::{Follower, Progress};
use deployment::ProcessorName;
use deployment::placement::{Layout, PartitionLayout, Placement};
use deployment::report::{ReportKey, TASKS_TOPIC, TaskReport};
use deployment::running::{Deployed, TaskPhase, TaskStatus};
use model::record_batch::Record;
use model::{BrokerId, Offset, PartitionIndex};
use tokio::sync::watch;

use crate::deployments::Processor;

pub(crate) type ReportsByTask = BTreeMap<ReportKey, TaskReport>;

/// The contents of the tasks topic.
#[derive(Default)]
pub(crate) struct Reports {
    pub(crate) known: watch::Sender<ReportsByTask>,
    pub(crate) progress: Progress,
}

impl Reports {
    /// Completes the tasks that run on `broker`, which are sorted by partition, with those of the other brokers.
    pub(crate) fn all_tasks(
        &self,
        layout: &dyn Layout,
        deployed: &Deployed,
        broker: BrokerId,
        local: Vec<TaskStatus>,
    ) -> Vec<TaskStatus> {
        let input = deployed.deployment.input.as_str();
        if layout.topic(input).is_none() {
            return local;
        }
        let is_offline = layout.partitions(TASKS_TOPIC).iter().any(|(_, it)| it.leader.is_none());
        let known = self.known.borrow();
        let tasks = layout
            .tasks(&deployed.name, input)
            .into_iter()
            .map(|(index, partition)| {
                let current = if partition.leader == Some(broker) {
                    let at = local.binary_search_by_key(&index, |task| task.partition);
                    at.ok().map(|at| &local[at])
                } else {
                    let report = current(&known, &deployed.name, index, &partition);
                    report.filter(|_| !is_offline).map(|report| &report.status)
                };
                if let Some(current) = current {
                    return current.clone();
                }
                let phase = match partition.leader {
                    None => TaskPhase::BackingOff {
                        reason: match layout.partition(input, index).and_then(|it| it.leader) {
                            _ if let Some(fault) = layout.fault() => fault,
                            Some(_) => "the task waits for a worker".to_owned(),
                            None => format!("partition {index} of {input} has no leader"),
                        },
                    },
                    Some(leader) if is_offline && leader != broker => TaskPhase::BackingOff {
                        reason: format!(
                            "the state is unknown because {TASKS_TOPIC} has no leader: ask broker {leader}"
                        ),
                    },
                    Some(_) => TaskPhase::Restoring,
                };
                let last = last(&known, &deployed.name, index);
                let owner = partition
                    .leader
                    .or(last.map(|it| it.broker))
                    .or(partition.replicas.first().copied());
                let broker = owner.unwrap_or(broker);
                match last {
                    // The counts still hold, but the input may have grown.
                    Some(last) => TaskStatus {
                        broker,
                        phase,
                        end_offset: None,
                        right_end_offset: None,
                        restore: None,
                        ..last.clone()
                    },
                    None => TaskStatus::new(index, broker, phase),
                }
            });
        tasks.collect()
    }

    /// Returns when the other brokers have applied the deployment at `offset`, and their tasks have a position.
    pub(crate) async fn settled(&self, layout: &dyn Layout, deployed: &Deployed, offset: Offset, broker: BrokerId) {
        let is_settled = |report: &TaskReport| has_applied(report, offset);
        let mut known = self.known.subscribe();
        for (index, partition) in layout.partitions(deployed.deployment.input.as_str()) {
            if partition.leader.is_some_and(|leader| leader != broker) {
                // `self` holds the sender, so the wait cannot fail.
                let _ = known
                    .wait_for(|known| current(known, &deployed.name, index, &partition).is_some_and(is_settled))
                    .await;
            }
        }
    }

    /// Like [`Reports::settled`], for workers. Their tasks have no owner until the group has rebalanced, so this reads the layout
    /// again at each change, and also waits for this worker's own reports.
    pub(crate) async fn settled_on_workers(&self, placement: &dyn Placement, processor: &Processor) {
        let Deployed { name, deployment, .. } = &processor.deployed;
        let mut known = self.known.subscribe();
        loop {
            let change = placement.next_change();
            let tasks = placement.layout().tasks(name, deployment.input.as_str());
            let is_settled = {
                let known = known.borrow_and_update();
                let mut reports = tasks.iter().map(|(index, task)| current(&known, name, *index, task));
                reports.all(|report| report.is_some_and(|it| has_applied(it, processor.offset)))
            };
            if is_settled {
                return;
            }
            tokio::select! {
                () = change => {}
                _ = known.changed() => {}
            }
        }
    }
}

fn has_applied(TaskReport { assignment, status }: &TaskReport, offset: Offset) -> bool {
    assignment.deployment_offset >= offset
        && (status.position.is_some() || matches!(status.phase, TaskPhase::Stopped { .. }))
}

fn key(name: &ProcessorName, partition: PartitionIndex, broker: BrokerId) -> ReportKey {
    ReportKey {
        name: name.clone(),
        partition,
        broker,
    }
}

fn current<'a>(
    known: &'a ReportsByTask,
    name: &ProcessorName,
    index: PartitionIndex,
    partition: &PartitionLayout,
) -> Option<&'a TaskReport> {
    let report = known.get(&key(name, index, partition.leader?))?;
    (report.assignment.leader_epoch >= partition.leader_epoch).then_some(report)
}

/// The status from the task's most recent owner.
fn last<'a>(known: &'a ReportsByTask, name: &ProcessorName, index: PartitionIndex) -> Option<&'a TaskStatus> {
    let reports = known.range(key(name, index, BrokerId::new(0))..=key(name, index, BrokerId::new(i32::MAX)));
    let (_, report) = reports.max_by_key(|(_, report)| report.assignment.leader_epoch)?;
    Some(&report.status)
}

impl Follower for Reports {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn reset(&self) {
        self.known.send_modify(ReportsByTask::clear);
    }

    fn take(&self, records: Vec<Record>, _: bool) {
        self.known.send_modify(|known| {
            for record in records {
                let Some(key) = record.key.and_then(|key| ReportKey::decode(&key)) else {
                    continue;
                };
                match record.value.and_then(|value| TaskReport::decode(&key, &value)) {
                    Some(report) => known.insert(key, report),
                    None => known.remove(&key),
                };
            }
        });
    }
}
