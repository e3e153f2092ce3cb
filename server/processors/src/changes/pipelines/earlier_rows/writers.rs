//! Tells the records of a pipeline from those of others in the same topic.
//!
//! The results of a table name their pipeline in a header. Other results have only the producer id of their task, which a
//! coordinator knows if the task uses transactions, and until it gets the next one. Anything else is refused instead of guessed.

use std::collections::BTreeMap;

use deployment::ProcessorName;
use deployment::pipeline::PipelineName;
use deployment::table::PIPELINE_HEADER;
use model::record_batch::Record;
use model::{ProducerId, TopicPartition};

use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WrittenBy {
    Pipeline,
    Other,
}

pub(super) struct Writers<'a> {
    pipeline: &'a PipelineName,
    /// `None` if all rows of the pipeline have the header.
    producers: Option<BTreeMap<ProducerId, WrittenBy>>,
}

impl<'a> Writers<'a> {
    pub(super) fn by_header(pipeline: &'a PipelineName) -> Self {
        Writers {
            pipeline,
            producers: None,
        }
    }

    /// A producer that is missing from the list only causes a refusal.
    pub(super) async fn by_producer(plugins: &Plugins, pipeline: &'a PipelineName) -> Result<Self, Error> {
        let listed = match plugins.client.list_transactions(&plugins.context).await {
            Ok(list) => list.transactions,
            Err(client::Error::Unsupported(_)) => Vec::new(),
            Err(error) => return Err(error.into()),
        };

        let mut producers = BTreeMap::new();
        for listing in listed {
            let processor = ProcessorName::of_transactional_id(&listing.transactional_id);
            let owner = processor.and_then(|name| PipelineName::before_dot(name.as_str()));
            producers.insert(listing.producer_id, WrittenBy::of(owner.as_ref() == Some(pipeline)));
        }

        Ok(Writers {
            pipeline,
            producers: Some(producers),
        })
    }

    pub(super) fn of(
        &self,
        partition: &TopicPartition,
        record: &Record,
        producer: Option<ProducerId>,
    ) -> Result<WrittenBy, Error> {
        let pipeline = self.pipeline;
        if let Some(header) = record.headers.iter().rfind(|header| header.key == PIPELINE_HEADER) {
            let is_own = header.value.as_deref() == Some(pipeline.as_str().as_bytes());
            return Ok(WrittenBy::of(is_own));
        }
        let Some(producers) = &self.producers else {
            return Ok(WrittenBy::Other);
        };

        producer.and_then(|id| producers.get(&id).copied()).ok_or_else(|| {
            let topic = &partition.topic;
            let offset = record.offset;
            let detail = format!(
                "the replay must delete the earlier rows of pipeline {pipeline} in {topic}, but cannot tell who wrote offset {offset} \
                 of {partition}: it is not from a table, and its producer has no known transactional id; set `to` to a new topic, or \
                 pause the pipeline and delete topic {topic} first"
            );
            Error::new(Refusal::OutputInUse, detail)
        })
    }
}

impl WrittenBy {
    fn of(is_own: bool) -> Self {
        if is_own { WrittenBy::Pipeline } else { WrittenBy::Other }
    }
}
