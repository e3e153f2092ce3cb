//! The routes for records, probes, metrics, the API reference and the web UI.

use security::Operation::*;
use utoipa::OpenApi;

use super::Rule::*;
use super::{
    Route, consume, consumers, docs, export, latest, operations, produce, queues, record, search, timeline, truncate,
    ui, webhook,
};
use crate::format::{Format, ReadFormat};
use crate::isolation::IsolationLevel;
use crate::rest_proxy_errors::ErrorDocument;
use crate::search::Order;

crate::documented_routes! {
    get "/api/v1/topics/{topic}/records" => consume::consume, Topic(Read);
    post "/api/v1/topics/{topic}/records" => produce::produce, Topic(Write);
    post "/api/v1/topics/{topic}/ingest" => produce::ingestion::ingest, Topic(Write);
    delete "/api/v1/topics/{topic}/records" => truncate::truncate, Topic(Delete);
    get "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}" => record::read, Topic(Read);
    get "/api/v1/topics/{topic}/latest" => latest::read, Topic(Read);
    get "/api/v1/topics/{topic}/search" => search::search, Topic(Read);
    get "/api/v1/topics/{topic}/export" => export::export, Topic(Read);
    get "/api/v1/topics/{topic}/timeline" => timeline::timeline, Topic(Describe);
    post "/api/v1/transactions" => produce::atomic::write, InBody;
    get "/api/v1/groups/{group}/consumers/{name}" => consumers::describe, Group(Read);
    delete "/api/v1/groups/{group}/consumers/{name}" => consumers::delete, Group(Read);
    post "/api/v1/groups/{group}/consumers/{name}/poll" => consumers::poll, Group(Read);
    post "/api/v1/groups/{group}/consumers/{name}/commit" => consumers::commit, Group(Read);
    post "/api/v1/queues/{group}/receive" => queues::receive, Group(Read);
    post "/api/v1/queues/{group}/acknowledge" => queues::acknowledge, Group(Read);
    post "/hooks/{name}" => webhook::take, Signed;
    get "/health/live" => operations::live, Open;
    options "/health/live" => operations::live_options, Open;
    get "/health/ready" => operations::ready, Open;
    options "/health/ready" => operations::ready_options, Open;
    get "/metrics" => operations::metrics, Cluster(Describe);
    get "/ui" => ui::without_slash, Open;
    get "/ui/" => ui::page, Open;
    get "/ui/{*path}" => ui::file, Open;
    get "/openapi.json" => docs::document, Open;
    get "/docs" => docs::page, Open;
    get "/docs/{file}" => docs::asset, Open;
}

/// No body uses these schemas, so utoipa does not collect them.
#[derive(OpenApi)]
#[openapi(components(schemas(
    ErrorDocument,
    Format,
    IsolationLevel,
    Order,
    ReadFormat,
    export::ExportFormat,
    produce::Reports,
    produce::ingestion::OnError,
    record::RecordPart,
)))]
struct OtherSchemas;

#[must_use]
pub fn routes() -> Vec<Route> {
    documented_routes()
}

/// Their part of the OpenAPI document.
#[must_use]
pub fn openapi() -> utoipa::openapi::OpenApi {
    Documentation::openapi().merge_from(OtherSchemas::openapi())
}
