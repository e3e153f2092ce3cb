//! The cluster's sinks and their status, as this node knows them. [`crate::changes`] has the methods that change them.

use std::collections::BTreeMap;

use client::Isolation;
use client::admin::OffsetSpec;
use deployment::ProcessorName;
use deployment::running::{Deployed, ProcessorStatus, TaskStatus};
use model::{Offset, TopicPartition};

use crate::counter::Counter;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

impl Plugins {
    /// All sinks, sorted by name.
    pub fn sinks(&self) -> Vec<Deployed> {
        let mut deployed = self.processors();
        deployed.retain(|deployed| deployed.deployment.is_sink());
        deployed
    }

    pub fn find_sink(&self, name: &ProcessorName) -> Result<Deployed, Error> {
        let found = self.processor(name).filter(|deployed| deployed.deployment.is_sink());
        found.ok_or_else(|| Error::new(Refusal::UnknownSink, format!("sink {name} does not exist")))
    }

    /// As the tasks have last reported it.
    pub fn reported_sink_statuses(&self) -> Vec<ProcessorStatus> {
        self.sinks().into_iter().map(|sink| self.status_of(sink)).collect()
    }

    /// With the current ends of the inputs. So at a lag of 0, all that was written before this call is finished.
    pub async fn sink_statuses(&self, sinks: Vec<Deployed>) -> Vec<ProcessorStatus> {
        let mut statuses = Vec::from_iter(sinks.into_iter().map(|sink| self.status_of(sink)));
        let starts = self.input_offsets(&statuses, OffsetSpec::Earliest).await;
        let ends = self.input_offsets(&statuses, OffsetSpec::Latest).await;

        let mut counter = Counter::new(&self.client, &self.context);
        for ProcessorStatus { deployed, tasks, .. } in &mut statuses {
            let input = &deployed.deployment.input;
            for task in &mut *tasks {
                task.end_offset = ends.get(&input.partition(task.partition)).copied();
            }

            // Nothing is read of a backlog that is too large to count. Otherwise each poll of the status would slow the sink down.
            let lags = tasks.iter().filter_map(TaskStatus::sink_lag);
            if lags.fold(0, i64::saturating_add) > counter.offsets_left {
                continue;
            }
            for task in tasks {
                let partition = input.partition(task.partition);
                count_empty_offsets(&mut counter, task, &partition, starts.get(&partition).copied()).await;
            }
        }
        statuses
    }

    /// A partition that does not answer is left out.
    async fn input_offsets(&self, statuses: &[ProcessorStatus], spec: OffsetSpec) -> BTreeMap<TopicPartition, Offset> {
        let mut specs = BTreeMap::new();
        for ProcessorStatus { deployed, tasks, .. } in statuses {
            let input = &deployed.deployment.input;
            specs.extend(tasks.iter().map(|task| (input.partition(task.partition), spec)));
        }

        let listing = self
            .client
            .list_available_offsets(&self.context, &specs, Isolation::ReadUncommitted);
        let listed = listing.await.into_iter();
        listed
            .filter_map(|(partition, found)| Some((partition, found.ok()??.offset)))
            .collect()
    }
}

/// Offsets below the log start stay in the lag, because their records were deleted before their delivery.
async fn count_empty_offsets(
    counter: &mut Counter<'_>,
    task: &mut TaskStatus,
    partition: &TopicPartition,
    log_start: Option<Offset>,
) {
    let (Some(progress), Some(log_start), Some(end)) = (&mut task.sink, log_start, task.end_offset) else {
        return;
    };

    let start = progress.next.max(task.position.unwrap_or(end).max(log_start).get());
    if start < end.get() {
        let unread = counter.count(partition, start..end.get(), |_| true).await;
        progress.empty_offsets = end.get() - start - unread.records;
    }
}
