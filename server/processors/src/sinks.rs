//! The cluster's sinks and their status, as this node knows them. [`crate::changes`] has the methods that change them.

use std::collections::BTreeMap;

use client::Isolation;
use client::admin::OffsetSpec;
use deployment::ProcessorName;
use deployment::running::{Deployed, ProcessorStatus};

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
        let mut specs = BTreeMap::new();
        for status in &statuses {
            let input = &status.deployed.deployment.input;
            specs.extend(
                status
                    .tasks
                    .iter()
                    .map(|task| (input.partition(task.partition), OffsetSpec::Latest)),
            );
        }

        let listing = self
            .client
            .list_available_offsets(&self.context, &specs, Isolation::ReadUncommitted);
        let listed = listing.await;
        for ProcessorStatus { deployed, tasks, .. } in &mut statuses {
            for task in tasks {
                let end = listed.get(&deployed.deployment.input.partition(task.partition));
                task.end_offset = end.and_then(|end| Some(end.as_ref().ok()?.as_ref()?.offset));
            }
        }
        statuses
    }
}
