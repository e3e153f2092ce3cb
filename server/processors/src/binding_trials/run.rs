//! Takes the records of a trial through the plugins, one at a time, so that a bad record does not repeat what others have printed.

use std::slice;

use bytes::Bytes;
use deployment::running::DeploymentError;
use model::record_batch::RecordHeader;
use model::{Offset, PartitionIndex};
use pipeline::trial::TopicRecord;
use pipeline::trial::preview::Sample;
use plugin::partitioner::Topic;
use plugin::serde::{Datum, DatumError, Part};
use plugin::{InstanceSettings, Module, Partitioner, Serde, Trap, Validator};

use crate::coders::calls::{self, Answers};
use crate::coders::{ItemError, NewRow, Role};

/// What the plugins of a trial may return together, including their reasons.
const OUTPUT_BYTES_MAX: usize = 16 << 20;

pub(super) struct Run<'a> {
    instances: Instances,
    topic: Topic,
    budget: Budget<'a>,
}

#[derive(Default)]
pub(super) struct Instances {
    key_serde: Option<Box<dyn Serde>>,
    value_serde: Option<Box<dyn Serde>>,
    partitioner: Option<Box<dyn Partitioner>>,
    validator: Option<Box<dyn Validator>>,
}

#[derive(Default)]
pub struct TriedRecord {
    /// Where a stored record is.
    pub partition: Option<PartitionIndex>,
    pub offset: Option<Offset>,
    pub key: Option<TriedPart>,
    pub value: Option<TriedPart>,
    pub chosen_partition: Option<PartitionIndex>,
    pub partitioner_error: Option<StepError>,
    pub rejection: Option<StepError>,
}

/// A key or a value that is not null.
#[derive(Default)]
pub struct TriedPart {
    /// `None` if it cannot be encoded.
    pub stored: Option<Bytes>,
    /// The JSON that the serde makes of the stored bytes.
    pub decoded: Option<String>,
    pub error: Option<StepError>,
}

/// Why one plugin has no result for one record.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Failed(ItemError),
    #[error("not tested: {0}")]
    Unavailable(Trap),
    #[error("the text is not JSON, which a serde needs; put a string in double quotes")]
    Input,
    #[error("the serde's output is {0}")]
    Output(DatumError),
    #[error("not tested: the test has reached its time limit; try fewer records")]
    OutOfTime,
    #[error("not tested: the test has reached its size limit; try fewer records")]
    OutOfRoom,
}

struct Budget<'a> {
    is_overdue: &'a dyn Fn() -> bool,
    room_bytes: usize,
}

impl<'a> Run<'a> {
    pub(super) fn new(instances: Instances, topic: Topic, is_overdue: &'a dyn Fn() -> bool) -> Self {
        let budget = Budget {
            is_overdue,
            room_bytes: OUTPUT_BYTES_MAX,
        };
        Run {
            instances,
            topic,
            budget,
        }
    }

    pub(super) fn write(&mut self, mut record: TopicRecord) -> TriedRecord {
        let mut tried = TriedRecord {
            key: record.key.take().and_then(|text| self.write_part(Part::Key, text)),
            value: record.value.take().and_then(|text| self.write_part(Part::Value, text)),
            ..TriedRecord::default()
        };

        let is_encoded = tried.key.iter().chain(&tried.value).all(|part| part.stored.is_some());
        if is_encoded {
            self.place_and_validate(&record, &mut tried);
        }
        tried
    }

    pub(super) fn read(&mut self, sample: Sample) -> TriedRecord {
        let mut record = sample.record;
        let mut tried = TriedRecord {
            partition: Some(sample.partition),
            offset: Some(sample.offset),
            key: record.key.take().map(|stored| self.read_part(Part::Key, stored)),
            value: record.value.take().map(|stored| self.read_part(Part::Value, stored)),
            ..TriedRecord::default()
        };

        self.place_and_validate(&record, &mut tried);
        tried
    }

    fn write_part(&mut self, part: Part, text: Bytes) -> Option<TriedPart> {
        match self.encode(part, text) {
            Ok(stored) => Some(self.read_part(part, stored?)),
            Err(error) => Some(TriedPart {
                error: Some(error),
                ..TriedPart::default()
            }),
        }
    }

    fn read_part(&mut self, part: Part, stored: Bytes) -> TriedPart {
        let mut tried = TriedPart::default();
        match self.decode(part, &stored) {
            Ok(decoded) => tried.decoded = decoded,
            Err(error) => tried.error = Some(error),
        }

        tried.stored = Some(stored);
        tried
    }

    /// As in a write over HTTP, JSON's null bypasses the serde and gives `None`.
    fn encode(&mut self, part: Part, text: Bytes) -> Result<Option<Bytes>, StepError> {
        let Some(serde) = self.instances.serde(part) else {
            return Ok(Some(text));
        };
        let datum = Datum::from_json(&text).map_err(|_| StepError::Input)?;
        if matches!(&datum, Datum::Json(json) if json == "null") {
            return Ok(None);
        }

        let topic = &self.topic.name;
        let stored = self.budget.call(|| calls::encode(serde, topic, part, &[datum]))?;
        self.budget.spend(stored.len())?;
        Ok(Some(stored))
    }

    fn decode(&mut self, part: Part, stored: &Bytes) -> Result<Option<String>, StepError> {
        let Some(serde) = self.instances.serde(part) else {
            return Ok(None);
        };

        let topic = &self.topic.name;
        let datum = self
            .budget
            .call(|| calls::decode(serde, topic, part, slice::from_ref(stored)))?;
        let json = datum.into_json().map_err(StepError::Output)?;
        self.budget.spend(json.len())?;
        Ok(Some(json))
    }

    /// Both plugins see the stored bytes.
    fn place_and_validate(&mut self, record: &TopicRecord, tried: &mut TriedRecord) {
        let headers = record.headers.iter().map(|header| RecordHeader {
            key: Bytes::copy_from_slice(header.name.as_bytes()),
            value: header.value.clone(),
        });
        let rows = [NewRow {
            timestamp: record.timestamp,
            key: tried.key.as_ref().and_then(|part| part.stored.clone()),
            value: tried.value.as_ref().and_then(|part| part.stored.clone()),
            headers: headers.collect(),
        }];
        let topic = &self.topic;

        if let Some(partitioner) = self.instances.partitioner.as_deref_mut() {
            match self.budget.call(|| calls::partition(partitioner, topic, &rows)) {
                Ok(chosen) => tried.chosen_partition = chosen,
                Err(error) => tried.partitioner_error = Some(error),
            }
        }
        if let Some(validator) = self.instances.validator.as_deref_mut() {
            tried.rejection = self
                .budget
                .call(|| calls::validate(validator, &topic.name, &rows))
                .err();
        }
    }
}

impl Instances {
    pub(super) fn start(
        &mut self,
        role: Role,
        module: &dyn Module,
        settings: InstanceSettings,
    ) -> Result<(), DeploymentError> {
        match role {
            Role::KeySerde => self.key_serde = Some(module.serde(settings)?),
            Role::ValueSerde => self.value_serde = Some(module.serde(settings)?),
            Role::Partitioner => self.partitioner = Some(module.partitioner(settings)?),
            Role::Validator => self.validator = Some(module.validator(settings)?),
        }
        Ok(())
    }

    fn serde(&mut self, part: Part) -> Option<&mut (dyn Serde + 'static)> {
        match part {
            Part::Key => self.key_serde.as_deref_mut(),
            Part::Value => self.value_serde.as_deref_mut(),
        }
    }
}

impl Budget<'_> {
    /// Makes a call with one item, unless a limit has been reached.
    fn call<T>(&mut self, call: impl FnOnce() -> Answers<T>) -> Result<T, StepError> {
        if (self.is_overdue)() {
            return Err(StepError::OutOfTime);
        }
        if self.room_bytes == 0 {
            return Err(StepError::OutOfRoom);
        }

        let error = match call().map(|mut answers| answers.pop().expect("each item has an answer")) {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(ItemError::Refused(reason))) => StepError::Refused(reason),
            Ok(Err(error)) => StepError::Failed(error),
            Err(trap) => StepError::Unavailable(trap),
        };
        self.spend(error.to_string().len())?;
        Err(error)
    }

    fn spend(&mut self, size_bytes: usize) -> Result<(), StepError> {
        self.room_bytes = self.room_bytes.saturating_sub(size_bytes);
        if self.room_bytes == 0 {
            return Err(StepError::OutOfRoom);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_call_begins_after_the_time_limit() {
        let mut budget = Budget {
            is_overdue: &|| true,
            room_bytes: OUTPUT_BYTES_MAX,
        };
        let answer = budget.call::<()>(|| panic!("the plugin was called"));
        assert!(matches!(answer, Err(StepError::OutOfTime)));
    }
}
