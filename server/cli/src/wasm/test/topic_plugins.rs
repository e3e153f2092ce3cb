//! Runs the steps of a test on a partitioner or a serde. Each record gets its own call, so that a trap rejects only that record.

use bytes::Bytes;
use plugin::partitioner::Topic;
use plugin::serde::{Datum, Part, json_of_key, key_of_json};
use plugin::{Batch, Partitioner, Serde, Trap};

use super::difference::Results;
use super::file::Step;
use super::records::{Choice, Data, Record};

pub(super) fn partition(partitioner: &mut dyn Partitioner, topic: &Topic, sent: &[Record], batch: &Batch) -> Results {
    let mut results = Results::default();
    for (index, record) in sent.iter().enumerate() {
        match with_second_try(|| partitioner.partition(topic, &batch.slice(index..index + 1))) {
            Ok(chosen) => {
                let chosen = chosen.first().copied().flatten();
                results.written.push(Record {
                    partition: Some(chosen.map_or(Choice::Default, Choice::Partition)),
                    ..record.clone()
                });
            }
            Err(trap) => results.rejected.push(trap.reason),
        }
    }
    results
}

pub(super) fn convert(serde: &mut dyn Serde, topic: &str, step: &Step) -> Results {
    let mut outcomes = Vec::new();
    for record in &step.send {
        outcomes.push(converted(record, |part, bytes| encode(serde, topic, part, bytes)));
    }
    for record in &step.decode {
        outcomes.push(converted(record, |part, bytes| decode(serde, topic, part, bytes)));
    }

    let mut results = Results::default();
    for outcome in outcomes {
        match outcome {
            Ok(record) => results.written.push(record),
            Err(error) => results.rejected.push(format!("{error:#}")),
        }
    }
    results
}

/// A node also repeats a call that runs out of time, and then allows for work on first use.
pub(super) fn with_second_try<T>(mut call: impl FnMut() -> Result<T, Trap>) -> Result<T, Trap> {
    match call() {
        Err(trap) if trap.kind.is_transient() => call(),
        answer => answer,
    }
}

/// Nulls bypass a serde, as on a node.
fn converted(record: &Record, mut convert: impl FnMut(Part, &[u8]) -> anyhow::Result<Data>) -> anyhow::Result<Record> {
    let mut record = record.clone();
    for (part, data) in [(Part::Key, &mut record.key), (Part::Value, &mut record.value)] {
        if let Some(bytes) = data.as_ref().and_then(Data::bytes) {
            *data = Some(convert(part, bytes)?);
        }
    }
    Ok(record)
}

/// A test gives a string as bare text, which is the form that keys have in a pipeline.
fn encode(serde: &mut dyn Serde, topic: &str, part: Part, given: &[u8]) -> anyhow::Result<Data> {
    let items = [Datum::Json(json_of_key(given)?)];
    let answers = with_second_try(|| serde.encode(topic, part, &items))?;
    Ok(Data::Bytes(only(answers)?.to_vec()))
}

fn decode(serde: &mut dyn Serde, topic: &str, part: Part, stored: &[u8]) -> anyhow::Result<Data> {
    let answers = with_second_try(|| serde.decode(topic, part, &[Bytes::copy_from_slice(stored)]))?;
    let json = only(answers)?
        .into_json()
        .map_err(|error| anyhow::anyhow!("the serde's output is {error}"))?;
    Ok(Data::Bytes(key_of_json(json).into_bytes()))
}

fn only<T>(mut answers: Vec<Result<T, String>>) -> anyhow::Result<T> {
    plugin::serde::check_items(answers.len(), 1)?;
    answers.remove(0).map_err(anyhow::Error::msg)
}
