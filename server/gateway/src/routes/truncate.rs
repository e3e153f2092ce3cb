//! `DELETE /api/v1/topics/{topic}/records`: deletes records from the start of partitions.

use axum::Json;
use axum::extract::State;
use client::{Isolation, Start};
use model::{Offset, PartitionIndex};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::parameters::{Caller, WritableTopic};
use crate::bodies::{SmallBody, at_most};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};

/// Maximum partitions per delete request.
const PARTITIONS_MAX: usize = 10_000;

/// The records to delete.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Truncate {
    #[serde(deserialize_with = "at_most::<_, _, PARTITIONS_MAX>")]
    #[schema(max_items = 10_000)]
    partitions: Vec<TruncatePartition>,
}

/// Deletes the first records of a partition.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TruncatePartition {
    #[schema(minimum = 0)]
    partition: i32,
    /// Delete records before this offset. If omitted, all records up to the oldest open transaction are deleted.
    #[schema(minimum = 0)]
    before: Option<i64>,
}

/// The new log start offsets.
#[derive(Serialize, ToSchema)]
pub(crate) struct Truncated {
    partitions: Vec<TruncatedPartition>,
}

/// The new log start offset of a partition.
#[derive(Serialize, ToSchema)]
pub(crate) struct TruncatedPartition {
    partition: i32,
    start: i64,
    /// True if the deletion has stopped at an open transaction. Absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    held_back: Option<bool>,
}

/// Delete records from the start of partitions
#[utoipa::path(
    delete,
    path = "/api/v1/topics/{topic}/records",
    tag = "records",
    operation_id = "delete_records",
    request_body = Truncate,
    responses(
        (status = 200, description = "The records were deleted", body = Truncated),
        (status = "default", description = "The request failed; records may already be deleted from earlier partitions in the request",
            body = Document),
    )
)]
pub(crate) async fn truncate(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    WritableTopic(topic): WritableTopic,
    body: SmallBody,
) -> Result<Json<Truncated>, Problem> {
    let wanted: Truncate = body.parse()?;
    let mut checked = Vec::new();
    for row in wanted.partitions {
        let partition = PartitionIndex::from_wire(row.partition);
        let before = row
            .before
            .map(|before| Offset::from_wire(before).ok_or(before))
            .transpose();
        match (partition, before) {
            (Some(partition), Ok(before)) => checked.push((partition, before)),
            _ => return Err(Problem::invalid("`partition` and `before` must not be negative")),
        }
    }
    let mut partitions = Vec::new();
    for (partition, before) in checked {
        let name = topic.partition(partition);
        let (before, is_held_back) = match before {
            Some(before) => (before, false),
            // An open transaction would otherwise commit without its first records.
            None => {
                let end = |isolation| gateway.client.position(&context, &name, Start::Latest, isolation);
                let high_watermark = end(Isolation::ReadUncommitted).await?;
                let last_stable_offset = end(Isolation::ReadCommitted).await?;
                (last_stable_offset, last_stable_offset < high_watermark)
            }
        };
        let start = gateway.client.delete_records(&context, &name, Some(before)).await?;
        partitions.push(TruncatedPartition {
            partition: partition.get(),
            start: start.get(),
            held_back: is_held_back.then_some(true),
        });
    }
    Ok(Json(Truncated { partitions }))
}
