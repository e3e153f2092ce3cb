//! Renders keys and values in the requested format or through the topic's serde.
//!
//! If a serde rejects an item, traps or returns an invalid result, the response contains the stored bytes and the
//! reason.

use bytes::Bytes;
use model::TopicName;
use plugin::serde::{Datum, Part};
use serde_json::value::RawValue;

use crate::coders::{Coders, ItemError, Role};
use crate::format::{Format, Rendered};

/// Renders the keys or the values of records, in order.
pub(crate) async fn show_part(
    coders: &Coders,
    topic: &TopicName,
    part: Part,
    wanted: Option<Format>,
    stored: Vec<Option<Bytes>>,
) -> Vec<Rendered> {
    let format = match (wanted, part) {
        (Some(format), _) => format,
        (None, Part::Key) => Format::Text,
        (None, Part::Value) => Format::Json,
    };
    let is_for_serde = matches!(wanted, None | Some(Format::Json));
    let bound = coders.bound(topic, Role::serde_of(part)).filter(|_| is_for_serde);
    let Some(bound) = bound else {
        return stored.iter().map(|stored| format.show(stored.as_deref())).collect();
    };
    let items: Vec<Bytes> = stored.iter().flatten().cloned().collect();
    if items.is_empty() {
        return stored.iter().map(|_| Rendered::default()).collect();
    }
    match coders.decode(&bound, items).await {
        Ok(decoded) => {
            let mut decoded = decoded.into_iter();
            let mut show = |stored: Bytes| match decoded.next() {
                Some(answer) => show(&stored, answer),
                None => Rendered::bytes(&stored, "the serde returned no result".to_owned()),
            };
            let shown = stored
                .into_iter()
                .map(|stored| stored.map(&mut show).unwrap_or_default());
            shown.collect()
        }
        Err(error) => {
            let show = |stored: Bytes| Rendered::bytes(&stored, error.to_string());
            stored
                .into_iter()
                .map(|stored| stored.map_or_else(Rendered::default, show))
                .collect()
        }
    }
}

fn show(stored: &Bytes, decoded: Result<Datum, ItemError>) -> Rendered {
    match decoded {
        Ok(Datum::Json(text)) => match serde_json::from_str::<&RawValue>(&text) {
            Ok(json) => Rendered::json(json.to_owned()),
            Err(error) => Rendered::bytes(stored, format!("the serde's output is not JSON: {error}")),
        },
        Ok(Datum::Text(text)) => Rendered::text(&text),
        Ok(Datum::Raw(bytes)) => Rendered::bytes(
            &bytes,
            "the serde returned bytes that are neither JSON nor text".to_owned(),
        ),
        Err(error) => Rendered::bytes(stored, error.to_string()),
    }
}
