//! Turns the key of a request into the bytes that records with that key have.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use model::TopicName;
use plugin::serde::{Datum, Part};
use processors::coders::Bound;
use registry::Wanted;
use schemas::Style;
use schemas::store::{Code, Deleted, Source};
use serde_json::Value;

use crate::decoded::serde_for;
use crate::format::{ReadFormat, is_json};
use crate::gateway::Gateway;
use crate::latest::KeyForm;
use crate::problem::Problem;
use crate::schema_reading::ID_PREFIX_BYTES;

/// A key with a schema has other bytes for each version of that schema. Any other key has one form.
pub(super) async fn stored_forms(
    gateway: &Gateway,
    topic: &TopicName,
    key: &str,
    format: ReadFormat,
) -> Result<Vec<KeyForm>, Problem> {
    if format == ReadFormat::Json && !is_json(key) {
        return Err(invalid(
            "is not JSON; put text in double quotes, or use key_format=text",
        ));
    }

    let plain = match serde_for(&gateway.coders, topic, Part::Key, Some(format)) {
        Some(serde) => by_serde(gateway, &serde, key).await?,
        None if format == ReadFormat::Base64 => {
            // An unescaped `+` in a query arrives as a space.
            let decoded = STANDARD.decode(key.replace(' ', "+"));
            decoded
                .map_err(|error| invalid(&format!("is not base64: {error}")))?
                .into()
        }
        None => Bytes::copy_from_slice(key.as_bytes()),
    };

    let mut forms = Vec::new();
    if format == ReadFormat::Schema {
        forms.extend(by_schemas(gateway, topic, json_readings(key)).await?);
    }
    let has_schema_header = (!forms.is_empty()).then_some(false);
    forms.push(KeyForm {
        bytes: plain,
        has_schema_header,
    });
    Ok(forms)
}

/// A serde or a schema may take `80331` both as a number and as a text. These are the forms of the text.
pub(super) async fn forms_as_text(
    gateway: &Gateway,
    topic: &TopicName,
    key: &str,
    format: ReadFormat,
) -> Result<Vec<KeyForm>, Problem> {
    let mut forms = Vec::new();
    if format == ReadFormat::Json || !is_json(key) {
        return Ok(forms);
    }

    let text = Value::from(key).to_string();
    if let Some(serde) = serde_for(&gateway.coders, topic, Part::Key, Some(format)) {
        let answers = gateway.coders.encode(&serde, vec![Datum::Json(text.clone())]).await?;
        forms.extend(answers.into_iter().flatten().map(|bytes| KeyForm {
            bytes,
            has_schema_header: Some(false),
        }));
    }
    if format == ReadFormat::Schema {
        forms.extend(by_schemas(gateway, topic, vec![text]).await?);
    }
    Ok(forms)
}

async fn by_serde(gateway: &Gateway, serde: &Bound, key: &str) -> Result<Bytes, Problem> {
    let items = json_readings(key).into_iter().map(Datum::Json).collect();
    let answers = gateway.coders.encode(serde, items).await?;
    match answers.into_iter().min_by_key(Result::is_err) {
        Some(Ok(bytes)) => Ok(bytes),
        Some(Err(error)) => Err(invalid(&format!("cannot be encoded by the topic's serde: {error}"))),
        None => Err(invalid("got no result from the topic's serde")),
    }
}

/// The right to read a topic includes that to see its subjects.
async fn by_schemas(gateway: &Gateway, topic: &TopicName, readings: Vec<String>) -> Result<Vec<KeyForm>, Problem> {
    let subject = schemas::Part::Key.subject(topic.as_str());
    let sources: Vec<Source> = match gateway.plugins.registry.load(&[Wanted::Subject(subject.clone())]).await {
        Ok(store) => {
            let subject = store.alias(&subject).unwrap_or(subject);
            let versions = store.versions(&subject, Deleted::Included).unwrap_or_default();
            versions.into_iter().map(|version| store.source(version)).collect()
        }
        // A worker without a registry can still find other keys.
        Err(error) if error.code == Code::NotPermitted => Vec::new(),
        Err(error) => return Err(error.into()),
    };

    tokio::task::spawn_blocking(move || encode(sources, &readings)).await?
}

/// Leaves out the versions that the key does not fit.
fn encode(sources: Vec<Source>, readings: &[String]) -> Result<Vec<KeyForm>, Problem> {
    let mut forms = Vec::new();
    for source in sources {
        let schema = source.schema()?;
        let encode = |json: &String| schema.encode(source.version.id, json, None, Style::Plain).ok();
        let Some(framed) = readings.iter().find_map(encode).map(Bytes::from) else {
            continue;
        };

        // A producer may put the id into a header instead, together with the one byte that names Protobuf's first message.
        let is_protobuf = source.version.content.format == schemas::Format::Protobuf;
        forms.push(KeyForm {
            bytes: framed.slice(ID_PREFIX_BYTES + usize::from(is_protobuf)..),
            has_schema_header: Some(true),
        });
        forms.push(KeyForm {
            bytes: framed,
            has_schema_header: None,
        });
    }
    Ok(forms)
}

/// The key as the JSON that it is, if it is any, and as a string. So text needs no quotes.
fn json_readings(key: &str) -> Vec<String> {
    let as_written = is_json(key).then(|| key.to_owned());
    as_written.into_iter().chain([Value::from(key).to_string()]).collect()
}

fn invalid(reason: &str) -> Problem {
    Problem::invalid(format!("invalid query: `key` {reason}")).of_field("key")
}
