//! `GET /api/v1/processors/{name}/state`: reads the state of one task. The broker that runs the task answers.

mod typed_store;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Request};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use client::CallContext;
use deployment::ProcessorName;
use deployment::running::{ProcessorStatus, TaskPhase, TaskStatus};
use gateway::Gateway;
use gateway::consumers::{FORWARDED_TO, Forwarded};
use gateway::format::{Format, Rendered};
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedProcessor, Parameters, checked_limit};
use model::{PartitionIndex, Timestamp, partition_for_key};
use plugin::Window;
use plugin::state::{KeyRange, QueryError, StatePage, StateQuery};
use security::Operation;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use crate::processors::unknown;
use typed_store::TypedStore;

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;
/// The longest key in a query.
const KEY_BYTES_MAX: usize = 16 << 10;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct StateParameters {
    /// The task. By default, the one that has `key`, or 0 without a key.
    #[param(minimum = 0)]
    partition: Option<u32>,
    /// One of the processor's `stores`. By default, the first.
    store: Option<String>,
    /// Only the entries of this key.
    key: Option<String>,
    /// Only keys from this one on, in byte order.
    start: Option<String>,
    /// Only keys before this one.
    end: Option<String>,
    /// The format of `key`, `start` and `end`: `text` (the default) or `base64`.
    key_format: Option<Format>,
    /// The most entries of the page (default 100).
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
    /// The `cursor` of the previous page.
    cursor: Option<String>,
}

/// A page of one task's store.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProcessorStore {
    store: String,
    partition: i32,
    /// Sorted by key and time. Tumbling, hopping and calendar windows are sorted by window first.
    entries: Vec<StoreEntry>,
    /// Continues with the next page. Null after the last one.
    #[schema(required)]
    cursor: Option<String>,
}

/// A key with its value. The value of a window is the result that it would emit now.
#[derive(Serialize, ToSchema)]
pub(crate) struct StoreEntry {
    #[schema(value_type = Option<String>, required)]
    key: Option<Box<RawValue>>,
    /// `text` or `base64`. Null if the key is.
    #[schema(required)]
    key_format: Option<Format>,
    #[schema(value_type = Value, required)]
    value: Option<Box<RawValue>>,
    /// Null if the value is.
    #[schema(required)]
    value_format: Option<Format>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    window_start: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    window_end: Option<i64>,
    /// The event time, in milliseconds since the Unix epoch. The stores of a transform have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    timestamp: Option<i64>,
}

impl StoreEntry {
    pub(super) fn show(
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        window: Option<Window>,
        time: Option<Timestamp>,
    ) -> Self {
        let key = key.map(Rendered::text_or_base64).unwrap_or_default();
        let value = value.map(Rendered::detected).unwrap_or_default();
        StoreEntry {
            key: key.value,
            key_format: key.format,
            value: value.value,
            value_format: value.format,
            window_start: window.map(|window| window.start.millis()),
            window_end: window.map(|window| window.end.millis()),
            timestamp: time.map(Timestamp::millis),
        }
    }
}

impl ProcessorStore {
    pub(super) fn show(store: String, partition: PartitionIndex, page: &StatePage) -> Self {
        let entries = page.entries.iter();
        ProcessorStore {
            store,
            partition: partition.get(),
            entries: entries
                .map(|it| StoreEntry::show(Some(&it.key), it.value.as_deref(), it.window, it.timestamp))
                .collect(),
            cursor: page.next.as_ref().map(|next| URL_SAFE_NO_PAD.encode(next)),
        }
    }
}

/// Read a processor's state
///
/// Returns the open windows, the table or the stored records of one task, as they are now. That can be ahead of the last
/// commit. Any broker answers. A task that has failed or is backing off shows its last commit.
#[utoipa::path(
    get,
    path = "/api/v1/processors/{name}/state",
    tag = "processors",
    operation_id = "read_processor_state",
    params(StateParameters),
    responses((status = 200, description = "A page of the store", body = ProcessorStore))
)]
pub(crate) async fn read(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    NamedProcessor(name): NamedProcessor,
    Parameters(wanted): Parameters<StateParameters>,
    uri: axum::http::Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    gateway
        .client
        .authorize(&caller, Operation::Read, &name.changelog_topic())?;
    let status = gateway.plugins.status(&name).ok_or_else(|| unknown(&name))?;
    let query = wanted.query(&gateway, &status)?;
    let by_key = wanted.key.as_ref().and(u32::try_from(status.tasks.len()).ok());
    let by_key = by_key.and_then(|partitions| partition_for_key(&query.keys.start, partitions));
    let partition = wanted
        .partition
        .map_or(by_key.map_or(0, |it| it.get().into()), i64::from);
    let first = status
        .tasks
        .iter()
        .find(|task| i64::from(task.partition.get()) == partition);
    let first = first.ok_or_else(|| {
        let detail = format!("processor {name} has no task for partition {partition}");
        Problem::not_found("unknown_partition", detail)
    })?;
    let target = uri.path_and_query().map_or("/", |target| target.as_str());
    let is_forwarded = headers.contains_key(FORWARDED_TO);
    let ask = |task| {
        let &TaskStatus { partition, .. } = task;
        let target = match (wanted.partition, by_key) {
            (None, Some(_)) => format!("{target}&partition={}", partition),
            _ => target.to_owned(),
        };
        Box::pin(ask(
            &gateway,
            &caller,
            &name,
            task,
            query.clone(),
            Some(target).filter(|_| !is_forwarded),
        ))
    };
    let answer = ask(first).await?;
    if !answer.is_empty || by_key.is_none() || wanted.partition.is_some() || is_forwarded {
        return Ok(answer.response);
    }
    // Other clients place keys differently, and keys move when partitions are added.
    let mut failure = None;
    for task in status.tasks.iter().filter(|task| task.partition != first.partition) {
        match ask(task).await {
            Ok(other) if other.is_empty => {}
            Ok(other) if other.response.status().is_success() => return Ok(other.response),
            failed => failure = failure.or(Some(failed.map(|it| it.response))),
        }
    }
    failure.unwrap_or(Ok(answer.response))
}

struct Answer {
    response: Response,
    /// Whether the task has looked at all its entries and found none.
    is_empty: bool,
}

/// Queries one task. `target` is the request for the broker that runs it, if this one may forward.
async fn ask(
    gateway: &Gateway,
    caller: &CallContext,
    name: &ProcessorName,
    task: &TaskStatus,
    query: StateQuery,
    target: Option<String>,
) -> Result<Answer, Problem> {
    if let Some(target) = target.filter(|_| gateway.node_id.is_some_and(|own| own != task.broker)) {
        return forward(gateway, caller, task, &target).await;
    }

    let store = query.store.clone();
    let page = match TypedStore::of(gateway, name, task.partition) {
        Some(typed) => typed.query(query).await,
        None => gateway.plugins.query(name, task.partition, query).await,
    };

    let page = page.map_err(|error| match error {
        QueryError::Invalid(reason) => Problem::invalid(reason),
        QueryError::Unavailable(reason) => unavailable(task, reason),
    })?;
    Ok(Answer {
        is_empty: page.entries.is_empty() && page.next.is_none(),
        response: Json(ProcessorStore::show(store, task.partition, &page)).into_response(),
    })
}

impl StateParameters {
    fn query(&self, gateway: &Gateway, status: &ProcessorStatus) -> Result<StateQuery, Problem> {
        let deployment = &status.deployed.deployment;
        let module = deployment.module.and_then(|digest| gateway.plugins.module(&digest));
        let stores = deployment.stores(module.as_ref().map(|module| &module.descriptor));
        let Some(store) = stores
            .iter()
            .find(|store| self.store.as_ref().is_none_or(|wanted| wanted == *store))
        else {
            let detail = match stores.is_empty() {
                true => format!("processor {} keeps no state", status.deployed.name),
                false => format!(
                    "processor {} has only these stores: {}",
                    status.deployed.name,
                    stores.join(", ")
                ),
            };
            return Err(Problem::not_found("unknown_store", detail));
        };
        let keys = match (
            self.bytes("key", &self.key)?,
            self.bytes("start", &self.start)?,
            self.bytes("end", &self.end)?,
        ) {
            (Some(key), None, None) => KeyRange::only(&key),
            (None, start, end) => KeyRange {
                start: start.unwrap_or_default(),
                end,
            },
            _ => return Err(Problem::invalid("`key` cannot be combined with `start` or `end`")),
        };
        let limit = checked_limit(self.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
        let cursor = self
            .cursor
            .as_ref()
            .map(|cursor| URL_SAFE_NO_PAD.decode(cursor))
            .transpose();
        let cursor = cursor.map_err(|_| Problem::invalid("`cursor` is not the cursor of a page"))?;
        Ok(StateQuery {
            store: store.clone(),
            keys,
            cursor: cursor.map(Bytes::from),
            limit,
        })
    }

    fn bytes(&self, name: &str, written: &Option<String>) -> Result<Option<Bytes>, Problem> {
        let Some(written) = written else { return Ok(None) };
        let bytes = match self.key_format {
            Some(Format::Base64) => STANDARD
                .decode(written)
                .map_err(|error| Problem::invalid(format!("`{name}` is not base64: {error}")))?,
            Some(Format::Schema) => return Err(Problem::invalid("`key_format` must be text, json or base64")),
            _ => written.as_bytes().to_vec(),
        };
        match bytes.len() > KEY_BYTES_MAX {
            true => Err(Problem::invalid(format!(
                "`{name}` exceeds the limit of {KEY_BYTES_MAX} bytes"
            ))),
            false => Ok(Some(bytes.into())),
        }
    }
}

async fn forward(gateway: &Gateway, caller: &CallContext, task: &TaskStatus, target: &str) -> Result<Answer, Problem> {
    let broker = task.broker;
    let request = Request::get(target)
        .body(Bytes::new())
        .expect("the target comes from a request");
    match gateway.consumers.peers.forward(caller, broker, request).await? {
        Forwarded::Answered(answer) => {
            let content_type = answer.headers().get(CONTENT_TYPE).cloned();
            let headers = HeaderMap::from_iter(content_type.map(|value| (CONTENT_TYPE, value)));
            Ok(Answer {
                is_empty: answer.status().is_success() && answer.body().ends_with(br#""entries":[],"cursor":null}"#),
                response: (answer.status(), headers, answer.into_body()).into_response(),
            })
        }
        Forwarded::NotThere | Forwarded::Failed(_) => Err(unavailable(
            task,
            format!("cannot reach the HTTP listener of broker {broker}, which has the task"),
        )),
    }
}

fn unavailable(task: &TaskStatus, detail: String) -> Problem {
    match &task.phase {
        TaskPhase::Stopped { reason } if detail.ends_with(reason.as_str()) => Problem::conflict("task_failed", detail),
        TaskPhase::Stopped { reason } => {
            Problem::conflict("task_failed", format!("{detail}; it has stopped: {reason}"))
        }
        _ => Problem::unavailable("task_unavailable", detail),
    }
}
