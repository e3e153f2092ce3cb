//! Runs the steps of one test on a new instance of a plugin, with the task code and the limits of a node.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use model::{Offset, PartitionIndex, Timestamp, TopicName};
use plugin::partitioner::Topic;
use plugin::schemas::Catalog;
use plugin::{
    Batch, BatchBuilder, InstanceLimits, InstanceSettings, Logs, Module, Partitioner, Serde, Task, Validator, World,
};
use streams::emit::window_headers;
use streams::trial::Trial;
use streams::{Definition, Emit, Plugin, Refusal, Refused, ResultRow, TaskOptions};

use super::Run;
use super::difference::Results;
use super::file::{Deployment, Step};
use super::records::{Choice, Data, Record};
use super::topic_plugins;
use crate::time::now_ms;

const INPUTS: [&str; 2] = ["input", "right"];
const PARTITION: PartitionIndex = PartitionIndex::new(0);

pub(super) struct Runner {
    subject: Subject,
    /// The next offset of each input.
    offsets: [Offset; 2],
}

enum Subject {
    Processor {
        trial: Box<Trial>,
        emit: Option<Emit>,
    },
    Validator(Box<dyn Validator>),
    Partitioner {
        partitioner: Box<dyn Partitioner>,
        topic: Topic,
    },
    Serde(Box<dyn Serde>),
}

impl Runner {
    pub(super) fn start(
        module: &dyn Module,
        deployment: &Deployment,
        logs: &Arc<Logs>,
        schemas: Arc<dyn Catalog>,
    ) -> anyhow::Result<Self> {
        let world = module.info().world;
        let mut settings = settings(module, deployment, logs, schemas);
        if matches!(world, World::Partitioner | World::Serde | World::Validator) {
            let is_plain = deployment.definition == Definition::Transform;
            ensure!(is_plain, "a {world} takes no window or join");
            settings.limits = InstanceLimits::REQUEST;
        }
        ensure!(
            deployment.partitions.is_none() || world == World::Partitioner,
            "only a partitioner takes `partitions`"
        );

        let subject = match world {
            World::Partitioner => Subject::Partitioner {
                partitioner: module.partitioner(settings)?,
                topic: Topic {
                    name: TopicName::new(INPUTS[0])?,
                    partitions: deployment
                        .partitions
                        .context("a partitioner needs `partitions` in its deployment")?,
                    offline: Vec::new(),
                },
            },
            World::Serde => Subject::Serde(module.serde(settings)?),
            World::Validator => Subject::Validator(module.validator(settings)?),
            _ => {
                deployment.operation.kind().check_module(Some(world))?;
                let mut options = TaskOptions {
                    outputs: u32::try_from(settings.task.outputs.len())?,
                    ..TaskOptions::of(&deployment.operation)?
                };
                // A node stores accumulators wherever a call ends, so each record must find a stored one.
                if deployment.operation.window.is_some() {
                    options.limits.rows_per_call = 1;
                }
                let plugin = Plugin::start(&deployment.definition, Some(module), settings)?;
                Subject::Processor {
                    trial: Box::new(Trial::new(options, plugin, Timestamp::from_millis(now_ms()))?),
                    emit: deployment.definition.emit(),
                }
            }
        };
        let offsets = [Offset::ZERO; 2];
        Ok(Runner { subject, offsets })
    }

    /// `rows` are of one input.
    fn batch(&mut self, rows: &[Record]) -> anyhow::Result<Batch> {
        let input = rows.first().map_or(0, |row| row.topic);
        let offset = &mut self.offsets[input as usize];
        let mut batch = BatchBuilder::new(input, PARTITION, *offset);
        for row in rows {
            let [key, value] = [&row.key, &row.value].map(|part| part.as_ref().and_then(Data::bytes));
            let headers = row.headers.iter().map(|(name, value)| (name.as_bytes(), value.bytes()));
            let time = Timestamp::from_millis(row.time.unwrap_or(0));
            batch
                .push(*offset, time, key, value, headers)
                .context("the step sends too much")?;
            *offset = offset.plus(1);
        }
        Ok(batch.finish())
    }
}

impl Run for Runner {
    fn run(&mut self, step: &Step) -> anyhow::Result<Results> {
        ensure!(
            step.decode.is_empty() || matches!(self.subject, Subject::Serde(_)),
            "only a serde takes `decode`"
        );

        // The sides of a join arrive in the order of the file.
        let runs = step.send.chunk_by(|one, next| one.topic == next.topic);
        let batches = runs.map(|rows| self.batch(rows)).collect::<anyhow::Result<Vec<_>>>()?;
        let mut results = Results::default();
        match &mut self.subject {
            Subject::Partitioner { partitioner, topic } => {
                if let Some(batch) = batches.first() {
                    results = topic_plugins::partition(partitioner.as_mut(), topic, &step.send, batch);
                }
            }
            Subject::Serde(serde) => results = topic_plugins::convert(serde.as_mut(), INPUTS[0], step),
            Subject::Validator(validator) => {
                for batch in &batches {
                    let rejections = topic_plugins::with_second_try(|| validator.validate(INPUTS[0], batch))?;
                    results
                        .rejected
                        .extend(rejections.into_iter().map(|rejection| rejection.reason));
                }
            }
            Subject::Processor { trial, emit } => {
                if step.wait_ms > 0 {
                    let wait = Duration::from_millis(step.wait_ms.unsigned_abs());
                    trial.wait(wait).context("the task stopped")?;
                }
                for batch in &batches {
                    trial.push(batch).context("the task stopped")?;
                }
                let delivery = trial.take();
                results.written = delivery.results.iter().map(|row| written(row, *emit)).collect();
                results.rejected = delivery.dead_letters.into_iter().map(|letter| letter.reason).collect();
                results.skipped = delivery.refusals.iter().map(skipped).collect();
            }
        }
        Ok(results)
    }
}

fn settings(
    module: &dyn Module,
    deployment: &Deployment,
    logs: &Arc<Logs>,
    schemas: Arc<dyn Catalog>,
) -> InstanceSettings {
    let inputs = INPUTS.iter().take(deployment.definition.inputs());
    InstanceSettings {
        task: Task {
            application: "test".to_owned(),
            processor: "test".to_owned(),
            version: "1".to_owned(),
            partition: PARTITION,
            inputs: inputs.map(|name| (*name).to_owned()).collect(),
            outputs: [&["output".to_owned()], deployment.extra_outputs.as_slice()].concat(),
            stores: module.info().descriptor.stores.clone(),
            attempt: 0,
            replaying: false,
        },
        config: Arc::new(deployment.config.clone()),
        limits: InstanceLimits::of_processor(deployment.limits),
        logs: Arc::clone(logs),
        measurements: Arc::default(),
        schemas: Some(schemas),
    }
}

/// The record as a consumer of the output would see it.
fn written(row: &ResultRow, emit: Option<Emit>) -> Record {
    let of_window = row.window.zip(emit).map(|(window, emit)| window_headers(window, emit));
    let headers = of_window.iter().flatten().chain(&row.headers);
    Record {
        topic: row.output,
        topic_name: None,
        key: Some(Data::of(row.key.as_deref())),
        value: Some(Data::of(row.value.as_deref())),
        time: Some(row.timestamp.millis()),
        partition: row.partition.map(Choice::Partition),
        headers: headers
            .map(|header| (header.name.to_string(), Data::of(header.value.as_deref())))
            .collect(),
    }
}

fn skipped(refusal: &Refusal) -> String {
    let why = match refusal.why {
        Refused::NullKey => "has no key",
        Refused::NullValue => "has no value",
        Refused::Late { .. } => "is late",
    };
    let side = if refusal.input == 0 { "" } else { " of the right side" };
    format!("the record at offset {}{side} {why}", refusal.offset.get())
}
