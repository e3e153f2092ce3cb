//! Decodes the keys that have a schema, for the steps that read `key_json`. The records keep their stored keys.

use std::sync::Arc;

use deployment::stage::{Source, Stage, Step};
use expression::Header;
use plugin::schemas::{Decode, Decoder, KEY_SCHEMA_HEADER};

use crate::file::fields::{reads_key_json, source_reads_key_json};

/// Whether a stage may decode the keys of its input. A lookup does if its table has decoded keys.
#[must_use]
pub fn decodes_keys(stage: &Stage) -> bool {
    let time = match &stage.source {
        Source::Topic { time } => time.as_deref(),
        Source::Repartition { .. } => None,
    };
    stage.lookup_topics().next().is_some() || reads_keys(time, &stage.before) || reads_keys(None, &stage.after)
}

fn reads_keys(time: Option<&str>, steps: &[Step]) -> bool {
    let reads = |step: &Step| step.action.read_format().is_some() || reads_key_json(&step.action);
    time.is_some_and(source_reads_key_json) || steps.iter().any(reads)
}

/// The decoders for the values and the keys that reach some steps.
pub(super) fn decoders(
    topic: Option<Arc<dyn Decoder>>,
    time: Option<&str>,
    steps: &[Step],
) -> [Option<Arc<dyn Decoder>>; 2] {
    let reads_events = steps.iter().any(|step| step.action.read_format().is_some());
    let converting = topic.as_ref().filter(|_| reads_events);
    let values = converting.and_then(|decoder| decoder.with_connect_types()).or(topic);

    let keys = values.as_ref().filter(|_| reads_keys(time, steps));
    let keys = keys.and_then(|decoder| decoder.of_keys());
    [values, keys]
}

/// Decodes the keys of one call.
pub(super) struct KeyReader<'a>(Option<Box<Decode<'a>>>);

impl<'a> KeyReader<'a> {
    pub(super) fn new(decoder: Option<&'a dyn Decoder>) -> Self {
        KeyReader(decoder.map(|decoder| decoder.begin(None)))
    }

    /// `None` for a key without a schema. It fails with the reason to reject the record.
    #[inline]
    pub(super) fn json(&mut self, key: Option<&[u8]>, headers: &[Header<'_>]) -> Result<Option<Vec<u8>>, String> {
        let (Some(decode), Some(key)) = (&mut self.0, key) else {
            return Ok(None);
        };
        let header = headers.iter().rfind(|(name, _)| *name == KEY_SCHEMA_HEADER.as_bytes());

        let mut json = Vec::new();
        let decoded = decode(key, header.and_then(|(_, value)| *value), &mut json);
        Ok(decoded.transpose()?.map(|()| json))
    }
}
