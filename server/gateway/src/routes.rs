//! The route table. [`table`] builds both the router and the OpenAPI document.

mod cluster;
mod configs;
mod consume;
mod consumers;
mod docs;
mod export;
mod forwarding;
mod group_reset;
mod groups;
mod modules;
mod operations;
mod outgoing;
mod parameters;
mod positions;
mod processor_logs;
mod processor_operation;
mod processor_spec;
mod processor_state;
mod processor_status;
mod processor_trial;
mod processors;
mod produce;
mod record;
mod rejections;
mod replicas;
mod reprocessing;
mod rest_proxy;
mod search;
mod stats;
mod stream;
mod time_field;
mod timeline;
mod topic_plugins;
mod topic_usage;
mod topics;
mod truncate;
mod ui;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::MethodRouter;
use axum::{Router, middleware};
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouterExt};
use utoipa_axum::routes;

use crate::gateway::Gateway;
use crate::guard;
use crate::openapi;
use crate::problem::Problem;
use reprocessing::{comparison, replay, rollback, shadow};

pub(crate) use export::ExportFormat;
pub(crate) use processor_status::{TaskState, lag};
pub(crate) use produce::Reports;
pub(crate) use record::RecordPart;

/// The routes with their documentation. A test detects routes that are added elsewhere.
pub(crate) fn documented() -> OpenApiRouter<Gateway> {
    table(|methods| methods)
}

/// `forwarded` wraps the routes that the consumer's node must serve.
fn table(forwarded: impl Fn(MethodRouter<Gateway>) -> MethodRouter<Gateway>) -> OpenApiRouter<Gateway> {
    let routes = [
        routes!(cluster::describe),
        routes!(cluster::status),
        routes!(cluster::health),
        routes!(cluster::voters),
        routes!(cluster::add_voter, cluster::remove_voter),
        routes!(cluster::unregister),
        routes!(replicas::moves, replicas::start, replicas::cancel),
        routes!(replicas::clear_throttles),
        routes!(replicas::drain, replicas::undrain),
        routes!(replicas::elect),
        routes!(topics::list, topics::create),
        routes!(topics::describe, topics::delete),
        routes!(topics::add_partitions),
        routes!(topic_usage::usage),
        routes!(configs::describe, configs::alter),
        routes!(consume::consume, produce::produce, truncate::truncate),
        routes!(record::read),
        routes!(search::search),
        routes!(export::export),
        routes!(timeline::timeline),
        routes!(groups::list),
        routes!(groups::describe, groups::delete),
        routes!(consumers::describe, consumers::delete).map(&forwarded),
        routes!(consumers::poll).map(&forwarded),
        routes!(consumers::commit).map(&forwarded),
        routes!(group_reset::reset),
        routes!(modules::list, modules::upload),
        routes!(modules::describe, modules::delete),
        routes!(processors::list),
        routes!(processors::describe, processors::deploy, processors::delete),
        routes!(processors::pause),
        routes!(processors::resume),
        routes!(replay::replay),
        routes!(rollback::roll_back),
        routes!(shadow::describe, shadow::deploy, shadow::delete),
        routes!(shadow::promote),
        routes!(comparison::compare),
        routes!(processor_status::status),
        routes!(processor_state::read),
        routes!(processor_trial::test),
        routes!(processor_logs::logs),
        routes!(rejections::list),
        routes!(rejections::redrive),
        routes!(topic_plugins::describe, topic_plugins::bind, topic_plugins::unbind),
        routes!(stats::overview::overview),
        routes!(stats::overview::history),
        routes!(stats::topics::list),
        routes!(stats::topics::describe),
        routes!(stats::groups::list),
        routes!(stats::groups::describe),
        routes!(stats::processors::list),
        routes!(operations::live, operations::live_options),
        routes!(operations::ready, operations::ready_options),
        routes!(operations::metrics),
        routes!(docs::document),
        routes!(docs::page),
        routes!(docs::asset),
        routes!(ui::root),
        routes!(ui::without_slash),
        routes!(ui::page),
        routes!(ui::file),
    ];
    let guarded = |router: MethodRouter<Gateway>| router.route_layer(middleware::from_fn(guard::require_content_type));
    routes
        .into_iter()
        .fold(OpenApiRouter::with_openapi(openapi::frame()), |router, routes| {
            router.routes(routes.map(guarded))
        })
}

/// The router with its middleware.
pub(crate) fn router(gateway: Gateway) -> Router {
    let to_owner = middleware::from_fn_with_state(gateway.clone(), forwarding::to_owner);
    let (router, _) = table(|methods| methods.route_layer(to_owner.clone())).split_for_parts();
    router
        .merge(rest_proxy::router(&gateway))
        .fallback(no_route)
        .layer(middleware::from_fn_with_state(gateway.clone(), guard::finish))
        .with_state(gateway)
}

async fn no_route(request: Request) -> Result<Response, Problem> {
    let detail = format!("no route matches {}", request.uri().path());
    Err(Problem::of_status(StatusCode::NOT_FOUND, detail))
}

#[cfg(test)]
mod tests;
