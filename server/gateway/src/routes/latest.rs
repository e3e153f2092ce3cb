//! `GET /api/v1/topics/{topic}/latest`: the newest record of a key.

mod key;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use utoipa::IntoParams;

use super::consume::{Formats, ReadRecord};
use super::parameters::{Caller, NamedTopic, Parameters};
use crate::format::ReadFormat;
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};
use crate::read::Reader;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct LatestParameters {
    /// The key, in `key_format`.
    key: String,
    /// The format of the key in the request and the response. The default `auto` takes text, or JSON for the topic's key serde.
    key_format: Option<ReadFormat>,
    /// The format of the value (default `auto`).
    value_format: Option<ReadFormat>,
}

/// Read the latest record of a key
///
/// Sees every write that was committed before the request. If several partitions have the key, the timestamp decides between
/// their last records. The first request reads the whole topic to build an index.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/latest",
    tag = "records",
    operation_id = "read_latest_record",
    params(LatestParameters),
    responses(
        (status = 200, description = "The record", body = ReadRecord),
        (status = 404, description = "The topic does not exist, or the key has no record or a tombstone", body = Document),
    )
)]
pub(crate) async fn read(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    Parameters(wanted): Parameters<LatestParameters>,
) -> Result<Response, Problem> {
    let key_format = wanted.key_format.unwrap_or(ReadFormat::Auto);
    let keys = key::stored_forms(&gateway, &topic, &wanted.key, key_format).await?;

    let reader = Reader::new(&gateway.reads, &context, &topic);
    let mut found = gateway.latest_records.find(&reader, &gateway.plugins, &keys).await?;
    if found.is_none() {
        let texts = key::forms_as_text(&gateway, &topic, &wanted.key, key_format).await?;
        if !texts.is_empty() {
            found = gateway.latest_records.find(&reader, &gateway.plugins, &texts).await?;
        }
    }

    let Some((index, record)) = found else {
        let detail = format!("topic {topic} has no record with the key {:?}", wanted.key);
        return Err(Problem::not_found("record_not_found", detail));
    };
    if record.value.is_none() {
        let partition = reader.partition(index);
        let detail = format!(
            "the key {:?} was deleted by a tombstone at offset {} of {partition}",
            wanted.key, record.offset
        );
        return Err(Problem::not_found("record_not_found", detail));
    }

    let formats = Formats::new(Some(key_format), wanted.value_format.or(Some(ReadFormat::Auto)));
    let mut shown = formats.show(&gateway, &context, &topic, &[(index, record)]).await?;
    Ok(Json(shown.pop()).into_response())
}
