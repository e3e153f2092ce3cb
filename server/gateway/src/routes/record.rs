//! `GET /api/v1/topics/{topic}/partitions/{partition}/records/{offset}`: one record, or the bytes of its key or value.

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use client::admin::OffsetSpec;
use client::{FetchLimits, Isolation, Start};
use model::record_batch::Record;
use model::{Offset, PartitionIndex};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::consume::{Formats, ReadRecord};
use super::parameters::{Caller, Parameters, topic_name};
use crate::bodies::{OCTET_STREAM, RawBytes};
use crate::format::ReadFormat;
use crate::gateway::Gateway;
use crate::isolation::{IsolationLevel, isolation};
use crate::problem::Problem;
use crate::read::{From, Reader, within_budget};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct RecordParameters {
    /// The format of the key (default `auto`).
    key_format: Option<ReadFormat>,
    /// The format of the value (default `auto`).
    value_format: Option<ReadFormat>,
    /// Return only the stored bytes of this part.
    raw: Option<RecordPart>,
    /// Whether the records of open and aborted transactions are returned (default `read_committed`).
    isolation_level: Option<IsolationLevel>,
}

/// The key or the value of a record.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RecordPart {
    Key,
    Value,
}

/// Read one record
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}",
    tag = "records",
    operation_id = "read_record",
    params(
        ("partition" = i32, Path, description = "The partition", minimum = 0),
        ("offset" = i64, Path, description = "The record's offset", minimum = 0),
        RecordParameters,
    ),
    responses(
        (status = 200, description = "The record", content((ReadRecord = "application/json"), (RawBytes = "application/octet-stream"))),
        (status = 204, description = "The part that `raw` names is null"),
    )
)]
pub(crate) async fn read(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    path: Result<Path<(String, i32, i64)>, PathRejection>,
    Parameters(wanted): Parameters<RecordParameters>,
) -> Result<Response, Problem> {
    let Path((topic, partition, offset)) = path?;
    let topic = topic_name(&topic)?;
    let position = PartitionIndex::from_wire(partition).zip(Offset::from_wire(offset));
    let (partition, offset) =
        position.ok_or_else(|| Problem::invalid("the partition and the offset must not be negative"))?;
    let reader = Reader::new(&gateway.reads, &context, &topic).with_isolation(isolation(wanted.isolation_level));
    let record = find(&reader, partition, offset).await?;
    let (name, bytes) = match wanted.raw {
        Some(RecordPart::Key) => ("key", record.key),
        Some(RecordPart::Value) => ("value", record.value),
        None => {
            let auto = Some(ReadFormat::Auto);
            let formats = Formats::new(wanted.key_format.or(auto), wanted.value_format.or(auto));
            return Ok(Json(
                formats
                    .show(&gateway, &context, &topic, &[(partition, record)])
                    .await?
                    .pop(),
            )
            .into_response());
        }
    };
    let disposition = format!("attachment; filename=\"{topic}-{partition}-{offset}.{name}\"");
    Ok(match bytes {
        Some(bytes) => (
            [(CONTENT_TYPE, OCTET_STREAM), (CONTENT_DISPOSITION, &disposition)],
            bytes,
        )
            .into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

async fn find(reader: &Reader<'_>, index: PartitionIndex, offset: Offset) -> Result<Record, Problem> {
    reader.select(Some(index), &From::Earliest).await?;
    let mut absence = match look(reader, index, offset).await? {
        Ok(record) => return Ok(record),
        Err(absence) => absence,
    };
    if reader.isolation == Isolation::ReadCommitted {
        let uncommitted = reader.with_isolation(Isolation::ReadUncommitted);
        absence = match (absence, look(&uncommitted, index, offset).await?) {
            (Absence::BeyondEnd(start), Ok(_)) => Absence::HeldBack(start),
            (_, Ok(_)) => Absence::Aborted,
            (_, Err(absence)) => absence,
        };
    }
    let detail = format!(
        "{} has no record at offset {offset}: {absence}",
        reader.partition(index)
    );
    Err(Problem::not_found("record_not_found", detail))
}

/// Why an offset has no record.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Absence {
    #[error("the records end before offset {0}")]
    BeyondEnd(Offset),
    #[error("the records before {0} are deleted")]
    Deleted(Offset),
    #[error("compaction removed it, or it is a transaction marker")]
    Gap,
    #[error(
        "an open transaction holds back the records from offset {0} on; `isolation_level=read_uncommitted` reads them"
    )]
    HeldBack(Offset),
    #[error("its transaction was aborted; `isolation_level=read_uncommitted` reads it")]
    Aborted,
}

async fn look(reader: &Reader<'_>, index: PartitionIndex, offset: Offset) -> Result<Result<Record, Absence>, Problem> {
    let ends = reader.list(&[index], OffsetSpec::Latest).await?;
    if let Some(end) = ends.get(&index).filter(|end| offset >= **end) {
        return Ok(Err(Absence::BeyondEnd(*end)));
    }
    let limits = FetchLimits {
        records_max: 1,
        bytes_max: 1,
        isolation: reader.isolation,
        ..FetchLimits::default()
    };
    let partition = reader.partition(index);
    let client = reader.client();
    let fetch = || client.fetch(reader.context, &partition, Start::Offset(offset), &limits);
    let (mut fetched, _memory) = match within_budget(fetch).await {
        Err(client::Error::OutOfRange { log_start, .. }) => return Ok(Err(Absence::Deleted(log_start))),
        fetched => fetched?,
    };

    let record = fetched.records.pop_if(|record| record.offset == offset);
    Ok(record.ok_or(Absence::Gap))
}
