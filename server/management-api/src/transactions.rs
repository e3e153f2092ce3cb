//! Routes to list, describe and abort the transactions of all producers.

use api::transactions::{PartitionProducers, TransactionDetail, TransactionSummary};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use client::CallContext;
use client::admin::TransactionAbort;
use client::clock::now;
use deployment::ProcessorName;
use gateway::Gateway;
use gateway::bodies::{SmallBody, expect_nothing};
use gateway::problem::{Document, Problem};
use gateway::read::{From, Reader};
use gateway::routes::parameters::{Caller, Named, Parameters, checked_limit, topic_name};
use model::{Offset, PartitionIndex, TopicPartition};
use monitor::transaction_documents::{read_producers, transaction_detail, transaction_summaries};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

const LIST_LIMIT_DEFAULT: usize = 1000;
const LIST_LIMIT_MAX: usize = 10_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct TransactionListParameters {
    /// List only transactional ids that start with this prefix.
    prefix: Option<String>,
    /// List only those with an open transaction.
    #[serde(default)]
    open: bool,
    /// Continue from the `next` value of a previous response.
    cursor: Option<String>,
    /// Maximum number of transactional ids to return.
    #[param(minimum = 1, maximum = 10_000, default = 1000)]
    limit: Option<usize>,
}

/// A page of transactional ids, sorted.
#[derive(Serialize, ToSchema)]
pub(crate) struct Transactions {
    transactions: Vec<TransactionSummary>,
    /// The cursor for the next page. Null on the last page.
    #[schema(required)]
    next: Option<String>,
    /// False if ids may be missing, because a coordinator is down, loading or moving.
    complete: bool,
}

/// The result of an abort. The producer is fenced in either case.
#[derive(Serialize, ToSchema)]
pub(crate) struct TransactionAborted {
    /// Whether it had an open transaction.
    was_open: bool,
    /// Whether that transaction is known to be aborted. If none of its records can be read, the producer's commit may have come first.
    aborted: bool,
    /// Whether none was open and the last one is committed. The fenced producer may report that commit as failed.
    last_committed: bool,
}

/// List transactional ids
#[utoipa::path(
    get,
    path = "/api/v1/transactions",
    tag = "transactions",
    operation_id = "list_transactions",
    params(TransactionListParameters),
    responses((status = 200, description = "The transactional ids, sorted", body = Transactions))
)]
pub(crate) async fn list(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(wanted): Parameters<TransactionListParameters>,
) -> Result<Json<Transactions>, Problem> {
    let limit = checked_limit(wanted.limit, LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX)?;
    let (prefix, after) = (wanted.prefix.unwrap_or_default(), wanted.cursor.unwrap_or_default());
    let found = gateway.client.list_transactions(&context).await?;
    let mut page = found.transactions;
    page.retain(|it| {
        it.transactional_id.starts_with(&prefix) && it.transactional_id > after && (it.is_open() || !wanted.open)
    });
    let next = page
        .get(limit)
        .and(page.get(limit - 1))
        .map(|last| last.transactional_id.clone());
    page.truncate(limit);

    let mut transactions = transaction_summaries(&gateway.client, &context, page).await;
    for transaction in &mut transactions {
        transaction.pipeline = pipeline_of(&gateway, &transaction.transactional_id);
    }

    Ok(Json(Transactions {
        transactions,
        next,
        complete: found.is_complete,
    }))
}

fn pipeline_of(gateway: &Gateway, transactional_id: &str) -> Option<String> {
    let processor = gateway
        .plugins
        .processor(&ProcessorName::of_transactional_id(transactional_id)?)?;
    processor.deployment.pipeline().map(str::to_owned)
}

/// Describe the latest transaction of a transactional id
#[utoipa::path(
    get,
    path = "/api/v1/transactions/{transactional_id}",
    tag = "transactions",
    operation_id = "describe_transaction",
    responses((status = 200, description = "The transaction", body = TransactionDetail))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Named(id): Named,
) -> Result<Json<TransactionDetail>, Problem> {
    let found = gateway.client.describe_transaction(&context, &id).await?;
    Ok(Json(transaction_detail(found, now())))
}

/// Abort the transaction of a transactional id
///
/// This fences the producer, which must then start again. Responds when readers can pass the transaction.
#[utoipa::path(
    post,
    path = "/api/v1/transactions/{transactional_id}/abort",
    tag = "transactions",
    operation_id = "abort_transaction",
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 200, description = "The producer is fenced", body = TransactionAborted),
        (status = 409, description = "The producer has committed the transaction", body = Document),
    )
)]
pub(crate) async fn abort(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Named(id): Named,
    body: SmallBody,
) -> Result<Json<TransactionAborted>, Problem> {
    expect_nothing(&body)?;
    let (was_open, aborted, last_committed) = match gateway.client.abort_transaction(&context, &id).await? {
        TransactionAbort::Aborted => (true, true, false),
        TransactionAbort::Unconfirmed => (true, false, false),
        TransactionAbort::NoneOpen { last_committed } => (false, false, last_committed),
        TransactionAbort::CommittedFirst => {
            let detail = format!("the producer of {id} is fenced, but it committed its transaction just before that");
            return Err(Problem::conflict("already_committed", detail));
        }
        TransactionAbort::AlreadyCommitting => {
            let detail =
                format!("the transaction of {id} is committed, and waits for its partitions to take the markers");
            return Err(Problem::conflict("already_committed", detail));
        }
    };
    Ok(Json(TransactionAborted {
        was_open,
        aborted,
        last_committed,
    }))
}

/// List a partition's producers and their open transactions
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/partitions/{partition}/producers",
    tag = "transactions",
    operation_id = "list_producers",
    params(("partition" = i32, Path, description = "The partition", minimum = 0)),
    responses((status = 200, description = "The producers", body = PartitionProducers))
)]
pub(crate) async fn producers(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    path: Result<Path<(String, i32)>, PathRejection>,
) -> Result<Json<PartitionProducers>, Problem> {
    let Path((topic, index)) = path?;
    let partition = online_partition(&gateway, &context, &topic, index).await?;
    Ok(Json(read_producers(&gateway.client, &context, &partition).await?))
}

/// Abort a hanging transaction in one partition
///
/// Fails unless the transaction is certain to have no coordinator, because the abort could tear it.
#[utoipa::path(
    post,
    path = "/api/v1/topics/{topic}/partitions/{partition}/transactions/{offset}/abort",
    tag = "transactions",
    operation_id = "abort_hanging_transaction",
    params(
        ("partition" = i32, Path, description = "The partition", minimum = 0),
        ("offset" = i64, Path, description = "The transaction's `start_offset`", minimum = 0),
    ),
    request_body(content = Option<serde_json::Value>, description = "An empty body or `{}`"),
    responses(
        (status = 204, description = "The transaction is aborted"),
        (status = 404, description = "No open transaction starts at the offset", body = Document),
        (status = 409, description = "It must be aborted by its transactional id", body = Document),
    )
)]
pub(crate) async fn abort_hanging(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    path: Result<Path<(String, i32, i64)>, PathRejection>,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    expect_nothing(&body)?;
    let Path((topic, index, offset)) = path?;
    let offset = Offset::from_wire(offset).ok_or_else(|| Problem::invalid("the offset must not be negative"))?;
    let partition = online_partition(&gateway, &context, &topic, index).await?;
    gateway
        .client
        .abort_hanging_transaction(&context, &partition, offset)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn online_partition(
    gateway: &Gateway,
    context: &CallContext,
    topic: &str,
    index: i32,
) -> Result<TopicPartition, Problem> {
    let topic = topic_name(topic)?;
    let index =
        PartitionIndex::from_wire(index).ok_or_else(|| Problem::invalid("the partition must not be negative"))?;
    let reader = Reader::new(&gateway.reads, context, &topic);
    reader.select(Some(index), &From::Earliest).await?;
    Ok(topic.partition(index))
}
