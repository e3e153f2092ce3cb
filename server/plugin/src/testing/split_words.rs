//! The first half of a word count: one row for each word of a text, with the word as its key.

use bytes::Bytes;

use crate::batch::Batch;
use crate::error::{CallError, Rejection, lossy};
use crate::output::{Output, OutputRow};
use crate::state::SharedState;
use crate::transform::Transform;

/// A value is a JSON string or plain text. A word is a run of `a-z` and `0-9` in the lower-cased text.
#[derive(Clone, Debug, Default)]
pub struct SplitWords {
    pub stop_words: Vec<String>,
}

impl Transform for SplitWords {
    fn transform(&mut self, rows: &Batch, _: &SharedState, output: &mut Output) -> Result<Vec<Rejection>, CallError> {
        for (index, row) in (0u32..).zip(rows.rows()) {
            let value = row.value().unwrap_or_default();
            let text = serde_json::from_slice(value).unwrap_or_else(|_| lossy(value).into_owned());
            let text: String = text.to_lowercase();
            for word in text.split(|letter: char| !letter.is_ascii_alphanumeric()) {
                if !word.is_empty() && self.stop_words.iter().all(|stop_word| stop_word != word) {
                    output.send(OutputRow {
                        origin: Some(index),
                        key: Some(Bytes::copy_from_slice(word.as_bytes())),
                        value: Some(Bytes::from_static(b"1")),
                        ..OutputRow::default()
                    })?;
                }
            }
        }
        Ok(Vec::new())
    }
}
