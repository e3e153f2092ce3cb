//! Reports the faults of processors and validators to the cluster's health.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use deployment::records::{DEPLOYMENTS_TOPIC, PLUGINS_TOPIC};
use deployment::running::ProcessorStatus;
use deployment::write_rules::{Binding, WriteRules};
use model::{BrokerId, Fault, FaultCode, Impact, PartitionIndex, TopicName};
use plugin::logs::Level;
use tracing::warn;

use crate::deployments::Processor;
use crate::plugins::Plugins;

impl Plugins {
    /// The faults for `cluster health`. A processor's are reported by one broker: the first that is up and has a task of it.
    /// Each worker reports all, because it is asked alone.
    #[must_use]
    pub fn faults(&self) -> Vec<Fault> {
        let (id, layout, mut found) = (self.placement.node(), self.placement.layout(), Vec::new());
        let live = Vec::from_iter(layout.nodes().iter().filter(|it| it.is_live).map(|it| it.id));
        found.extend(self.registry.fault(id, layout.topic(schemas::store::TOPIC).is_some()));
        for processor in self.deployments.processors() {
            let deployed = &processor.deployed;
            let (mut status, mut faults) = self.examine(&processor);
            // The cluster's health needs no right to read any topic.
            if self.client.authorizer().has_policy() {
                status.hide_reasons();
                faults = status.faults(client::clock::now());
            }
            // Each broker has an entry of its own for a processor whose input is missing.
            let reporter = match layout.topic(deployed.deployment.input.as_str()) {
                Some(_) => status
                    .tasks
                    .iter()
                    .map(|task| task.broker)
                    .find(|broker| live.contains(broker)),
                None => live.first().copied(),
            };
            let is_reporter = reporter == Some(id) || self.placement.is_worker();
            // A disconnected worker has a fault of its own, which explains why all its tasks retry.
            let is_explained = |fault: &Fault| fault.impact == Impact::Delayed && self.worker_fault().is_some();
            let shown = faults.into_iter().filter(|fault| is_reporter && !is_explained(fault));
            found.extend(shown.map(|fault| {
                let noun = if deployed.deployment.is_sink() {
                    "Sink"
                } else {
                    "Processor"
                };
                let detail = format!("{noun} {} {}. {}", deployed.name, fault.condition, fault.detail);
                Fault::of_cluster(FaultCode::ProcessorFault, detail, fault.remedy).caused_by(&[id])
            }));
        }
        let reports_pipelines = live.first() == Some(&id) || self.placement.is_worker();
        let now = client::clock::now();
        let pipelines = self.pipelines().into_iter();
        let pipelines = pipelines.filter(|pipeline| reports_pipelines && !pipeline.record.is_at_work(now));
        found.extend(pipelines.filter_map(|pipeline| {
            let fault = pipeline.record.unfinished_change(&pipeline.name, now)?;
            let detail = format!("Pipeline {} {}. {}", pipeline.name, fault.condition, fault.detail);

            Some(Fault::of_cluster(FaultCode::ProcessorFault, detail, fault.remedy).caused_by(&[id]))
        }));
        found.extend(self.connections.failure().map(|failure| {
            let detail = format!("Node {id} cannot read its connections again, and keeps the earlier ones: {failure}.");
            Fault::of_cluster(
                FaultCode::InvalidConnections,
                detail,
                "Correct the file of millstream.connections.file.",
            )
            .caused_by(&[id])
        }));
        found.extend(self.loading_modules());
        found.extend(self.source_faults());
        found.extend(self.unenforced_validators());
        found
    }

    /// A node without its cache of native code, as after a restore, compiles every module first. That can take a minute.
    fn loading_modules(&self) -> Option<Fault> {
        if self.has_read(PLUGINS_TOPIC, &self.modules.progress) {
            return None;
        }
        if self.has_read(DEPLOYMENTS_TOPIC, &self.deployments.progress) && self.deployments.processors().is_empty() {
            return None;
        }

        let id = self.placement.node();
        let detail = format!("Node {id} is still loading its modules, so processors that need them do not run there.");
        let remedy = "Wait. It ends by itself when the node has read and compiled them.";
        Some(Fault::of_cluster(FaultCode::ProcessorFault, detail, remedy).caused_by(&[id]))
    }

    /// The partitions with a validator that a Kafka broker can lead. The first Millstream broker that is up reports them.
    fn unenforced_validators(&self) -> Option<Fault> {
        let layout = self.placement.layout();
        let nodes = layout.nodes();
        let is_kafka = |id: &BrokerId| nodes.iter().any(|it| it.id == *id && !it.runs_plugins);
        let reporter = nodes.iter().find(|it| it.is_live && it.runs_plugins);
        reporter.filter(|it| it.id == self.placement.node())?;
        nodes.iter().find(|it| !it.runs_plugins)?;
        let is_bound = |name: &TopicName| {
            let topic = layout.topic(name.as_str());
            topic.is_some_and(|it| matches!(self.deployments.validator(name, it.id), Binding::Bound(_)))
        };
        let bound = self.deployments.validated_topics().into_iter().filter(is_bound);
        let mut partitions = Vec::new();
        for name in BTreeSet::from_iter(bound.chain(layout.topics_with_schema_validation())) {
            let exposed = layout
                .partitions(name.as_str())
                .into_iter()
                .filter(|(_, it)| it.replicas.iter().any(is_kafka));
            partitions.extend(exposed.map(|(partition, _)| name.partition(partition)));
        }
        let first = partitions.first()?;
        let detail = format!(
            "{first} has a validator or schema validation, and a replica on an Apache Kafka broker, which accepts any record while it leads."
        );
        let remedy = "Move these partitions to Millstream brokers, or turn the validation off.";

        Some(
            Fault::of_cluster(FaultCode::UnenforcedValidator, detail, remedy)
                .caused_by(&[self.placement.node()])
                .affecting(partitions),
        )
    }

    /// Finds a processor's faults, and logs those of its records that are new. No single task can see them.
    pub(crate) fn examine(&self, processor: &Processor) -> (ProcessorStatus, Vec<Fault>) {
        let (status, now) = (self.status_of(processor.deployed.clone()), client::clock::now());
        let faults = status.faults(now);
        let mut logged = processor.logged_faults.lock().unwrap_or_else(PoisonError::into_inner);
        for fault in faults.iter().filter(|fault| {
            !status.deployed.deployment.is_sink() && fault.impact == Impact::Degraded && !logged.contains(&fault.code)
        }) {
            warn!(plugin = %status.deployed.name, fault = fault.code.name(), detail = fault.detail, "processor gives incomplete results");
            let message = format!("the processor {}. {} {}", fault.condition, fault.detail, fault.remedy);
            // By this field, the merged log takes the entry from only one broker.
            let fields = vec![("processor_fault".to_owned(), fault.code.name().to_owned())];
            processor
                .logs
                .push_from_node(now, PartitionIndex::new(0), Level::Warn, message, fields);
        }
        *logged = faults.iter().map(|it| it.code).collect();
        (status, faults)
    }
}
