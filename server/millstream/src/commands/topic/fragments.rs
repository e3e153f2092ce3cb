//! Recognises input that `topic produce` would cut into useless fragments, by its first line.

use anyhow::bail;
use cli::output::tell;
use model::TopicName;
use serde_json::value::RawValue;

const SIGNATURE_BYTES: usize = 512;

/// Refuses a binary file or indented JSON. Warns of JSON that may be meant as several records.
pub(super) fn check_first_line(line: &[u8], topic: &TopicName) -> anyhow::Result<()> {
    let load = format!("`millstream topic load {topic} FILE`");
    let text = line.trim_ascii();

    let kind = match text {
        b"[" | b"[{" | b"[ {" => Some("a JSON array over several lines"),
        b"{" => Some("a JSON object over several lines"),
        [b'[', b'{', .., b'}', b','] => Some("a JSON array over several lines"),
        _ => ingest::binary_format(&line[..line.len().min(SIGNATURE_BYTES)]),
    };
    if let Some(kind) = kind {
        bail!(
            "the input is {kind}, so its lines are no records; {load} reads JSON and CSV, also compressed, and --raw writes the lines anyway"
        );
    }

    if text.starts_with(b"[{") {
        tell(&format!(
            "warning: the first line begins a JSON array, and is one record; {load} writes one for each item"
        ));
    } else if text.starts_with(b"{\"") && serde_json::from_slice::<&RawValue>(text).is_err_and(|error| error.is_eof()) {
        tell(&format!(
            "warning: the first line is only the start of a JSON object; {load} reads JSON over several lines"
        ));
    }
    Ok(())
}
