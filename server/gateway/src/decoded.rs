//! Renders keys and values in the requested format, through the topic's serde, or by their schema.
//!
//! If a serde rejects an item, traps or returns an invalid result, the response contains the stored bytes and the
//! reason. If it cannot run at the moment, the read fails, because the reader would otherwise pass valid records.

use bytes::Bytes;
use client::CallContext;
use model::TopicName;
use model::record_batch::Record;
use plugin::serde::{Datum, Part};
use processors::coders::{Bound, Coders, ItemError, PluginUnavailable, Role};
use serde_json::value::RawValue;

use crate::format::{Format, ReadFormat, Rendered};
use crate::gateway::Shared;
use crate::problem::Problem;
use crate::schema_access::SchemaUser;
use crate::schema_reading::{Decoders, Decoding};

/// The serde that decodes this part in the wanted format.
pub(crate) fn serde_for(coders: &Coders, topic: &TopicName, part: Part, wanted: Option<ReadFormat>) -> Option<Bound> {
    let is_for_serde = matches!(
        wanted,
        None | Some(ReadFormat::Json | ReadFormat::Auto | ReadFormat::Schema)
    );
    coders.bound(topic, Role::serde_of(part)).filter(|_| is_for_serde)
}

/// Renders the records of a topic for a caller.
#[derive(Clone, Copy)]
pub struct Renderer<'a> {
    pub gateway: &'a Shared,
    pub caller: &'a CallContext,
    pub topic: &'a TopicName,
    pub decoding: Decoding,
}

impl Renderer<'_> {
    /// Renders the keys or the values, in order.
    ///
    /// # Errors
    /// If the format is `schema`, and the registry cannot be read, or if the serde cannot run at the moment.
    pub async fn show(
        self,
        part: Part,
        mut wanted: Option<ReadFormat>,
        records: &[&Record],
    ) -> Result<Vec<Rendered>, Problem> {
        let mut stored = Vec::from_iter(records.iter().map(|it| {
            if part == Part::Key {
                it.key.clone()
            } else {
                it.value.clone()
            }
        }));
        let mut decoded = Vec::new();
        if wanted == Some(ReadFormat::Schema) {
            wanted = Some(ReadFormat::Auto);
            let records = Vec::from_iter(records.iter().copied().cloned());
            decoded = Box::pin(self.decode(part, records)).await?;
            stored
                .iter_mut()
                .zip(&decoded)
                .filter(|it| it.1.is_some())
                .for_each(|it| *it.0 = None);
        }
        let mut shown = match self.decoding.is_exact {
            true => show_part_for_line(&self.gateway.coders, self.topic, part, wanted, stored).await?,
            false => show_part(&self.gateway.coders, self.topic, part, wanted, stored).await?,
        };
        for (shown, decoded) in shown.iter_mut().zip(decoded) {
            decoded.into_iter().for_each(|it| *shown = it);
        }
        Ok(shown)
    }

    /// `None` for each record that names no schema.
    pub(crate) async fn decode(self, part: Part, records: Vec<Record>) -> Result<Vec<Option<Rendered>>, Problem> {
        let (registry, user) = (
            &self.gateway.plugins.registry,
            SchemaUser::new(&self.gateway.client, self.caller),
        );
        let has_serde = serde_for(&self.gateway.coders, self.topic, part, None).is_some();
        let part = if part == Part::Key {
            schemas::Part::Key
        } else {
            schemas::Part::Value
        };
        let decoders = Decoders::find(registry, &user, self.topic, part, has_serde, &records).await?;
        decoders.render(records, self.decoding).await
    }
}

/// Knows no schemas.
pub(crate) async fn show_part(
    coders: &Coders,
    topic: &TopicName,
    part: Part,
    wanted: Option<ReadFormat>,
    stored: Vec<Option<Bytes>>,
) -> Result<Vec<Rendered>, PluginUnavailable> {
    let Some(bound) = serde_for(coders, topic, part, wanted) else {
        let show = |stored: &[u8]| show_stored(part, wanted, stored);
        return Ok(stored
            .iter()
            .map(|it| it.as_deref().map(show).unwrap_or_default())
            .collect());
    };
    let decoded = decode(coders, &bound, stored).await?;
    match wanted {
        Some(ReadFormat::Auto) => Ok(labelled(decoded, Format::Json)),
        _ => Ok(decoded),
    }
}

/// Like [`show_part`], but each result names its format, so that it can be written to the topic again. Under `auto`, it
/// also fits on one line unchanged.
async fn show_part_for_line(
    coders: &Coders,
    topic: &TopicName,
    part: Part,
    wanted: Option<ReadFormat>,
    stored: Vec<Option<Bytes>>,
) -> Result<Vec<Rendered>, PluginUnavailable> {
    let mut shown = show_part(coders, topic, part, wanted, stored.clone()).await?;
    match wanted {
        Some(ReadFormat::Text) => return Ok(labelled(shown, Format::Text)),
        Some(ReadFormat::Json) => return Ok(labelled(shown, Format::Json)),
        Some(ReadFormat::Base64) => return Ok(labelled(shown, Format::Base64)),
        None => return Ok(shown),
        Some(ReadFormat::Auto | ReadFormat::Schema) => {}
    }
    let is_decoded = serde_for(coders, topic, part, wanted).is_some();
    for (shown, stored) in shown.iter_mut().zip(stored) {
        let Some(stored) = stored else { continue };
        let is_exact = match (shown.value.as_deref().map(RawValue::get), shown.format) {
            (None | Some("null"), _) => false,
            (Some(json), Some(Format::Json)) => {
                is_decoded || (json.len() == stored.len() && !json.contains(['\n', '\r']))
            }
            (Some(_), _) => true,
        };
        if !is_exact {
            *shown = Rendered::text_or_base64(&stored);
        }
    }
    Ok(shown)
}

fn labelled(shown: Vec<Rendered>, format: Format) -> Vec<Rendered> {
    shown.into_iter().map(|it| it.labelled(format)).collect()
}

fn show_stored(part: Part, wanted: Option<ReadFormat>, stored: &[u8]) -> Rendered {
    let format = match (wanted, part) {
        (Some(ReadFormat::Auto | ReadFormat::Schema), Part::Key) => return Rendered::text_or_base64(stored),
        (Some(ReadFormat::Auto | ReadFormat::Schema), Part::Value) => return Rendered::detected(stored),
        (Some(ReadFormat::Text), _) | (None, Part::Key) => Format::Text,
        (Some(ReadFormat::Json), _) | (None, Part::Value) => Format::Json,
        (Some(ReadFormat::Base64), _) => Format::Base64,
    };
    let mut shown = format.show(Some(stored));
    if let (Some(error), None, Part::Value) = (&mut shown.error, wanted, part) {
        error.push_str(match stored {
            [0, 0, _, _, _, ..] => "; use value_format=schema to decode it by its schema, or value_format=auto",
            _ => "; use value_format=auto to read JSON, text and bytes",
        });
    }
    shown
}

async fn decode(
    coders: &Coders,
    bound: &Bound,
    stored: Vec<Option<Bytes>>,
) -> Result<Vec<Rendered>, PluginUnavailable> {
    let items: Vec<Bytes> = stored.iter().flatten().cloned().collect();
    if items.is_empty() {
        return Ok(stored.iter().map(|_| Rendered::default()).collect());
    }
    let mut answers = match coders.decode(bound, items).await {
        Err(error) if error.is_temporary => return Err(error),
        answers => answers.map(Vec::into_iter),
    };
    let mut show_next = |stored: Bytes| match answers.as_mut().map(Iterator::next) {
        Ok(Some(answer)) => show(&stored, answer),
        Ok(None) => Rendered::bytes(&stored, "the serde returned no result".to_owned()),
        Err(error) => Rendered::unchecked(&stored, error.to_string()),
    };
    let shown = stored.into_iter().map(|it| it.map(&mut show_next).unwrap_or_default());
    Ok(shown.collect())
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
        Err(error @ ItemError::NotTried) => Rendered::unchecked(stored, error.to_string()),
        Err(error) => Rendered::bytes(stored, error.to_string()),
    }
}
