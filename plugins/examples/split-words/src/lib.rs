//! Splits text into words. Each word becomes the key of a row whose value is `1`.

use std::collections::BTreeSet;

use millstream_sdk::{Descriptor, Output, Plugin, Row, Transform, host, transform};

struct SplitWords {
    stop_words: BTreeSet<String>,
}

impl Plugin for SplitWords {
    fn describe() -> Descriptor {
        let doc = "Splits a JSON string or plain text into lower-case words.";
        Descriptor::new("split-words", "0.1.0", doc).optional("stop_words", "Comma-separated words to drop.", None)
    }

    fn start() -> Result<Self, String> {
        let stop_words = host::config("stop_words").unwrap_or_default().to_lowercase();
        Ok(SplitWords {
            stop_words: stop_words.split(',').map(|word| word.trim().to_owned()).collect(),
        })
    }
}

impl Transform for SplitWords {
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        let text = str::from_utf8(row.value().unwrap_or_default()).map_err(|_| "the value is not UTF-8")?;
        let text = serde_json::from_str::<String>(text)
            .as_deref()
            .unwrap_or(text)
            .to_lowercase();
        for word in text.split(|letter: char| !letter.is_ascii_alphanumeric()) {
            if !word.is_empty() && !self.stop_words.contains(word) {
                output.row(Some(word.as_bytes()), Some(b"1"));
            }
        }
        Ok(())
    }
}

transform!(SplitWords);
