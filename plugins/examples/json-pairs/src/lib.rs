//! Joins two JSON values into the array `[left,right]`. A missing side or a null value becomes `null`.

use millstream_sdk::{Descriptor, Joiner, Output, Plugin, Row, joiner};
use serde::de::IgnoredAny;

struct JsonPairs;

impl Plugin for JsonPairs {
    fn describe() -> Descriptor {
        Descriptor::new(
            "json-pairs",
            "0.1.0",
            "Joins two JSON values into the array [left,right].",
        )
    }

    fn start() -> Result<Self, String> {
        Ok(JsonPairs)
    }
}

impl Joiner for JsonPairs {
    fn join(&mut self, left: Option<&Row<'_>>, right: Option<&Row<'_>>, output: &mut Output) -> Result<(), String> {
        let key = left.and_then(Row::key).or_else(|| right?.key());
        let pair = format!("[{},{}]", json("left", left)?, json("right", right)?);
        output.row(key, Some(pair.as_bytes()));
        Ok(())
    }
}

/// The value is checked but not rewritten, so numbers keep all their digits.
fn json<'a>(side: &str, row: Option<&Row<'a>>) -> Result<&'a str, String> {
    let text = str::from_utf8(row.and_then(Row::value).unwrap_or(b"null")).ok();
    text.filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok())
        .ok_or_else(|| format!("the {side} value is not JSON"))
}

joiner!(JsonPairs);
