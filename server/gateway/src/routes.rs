//! The route table. Both the router and the OpenAPI document are built from [`table`].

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

use crate::gateway::Gateway;
use crate::guard;
use crate::metrics::count_body_bytes;
use crate::problem::Problem;
use reprocessing::{comparison, replay, rollback, shadow};

pub(crate) use export::ExportFormat;
pub(crate) use produce::Reports;
pub(crate) use record::RecordPart;

/// The handlers of one path.
pub(crate) struct Route {
    pub(crate) path: &'static str,
    methods: MethodRouter<Gateway>,
    /// The consumer's node must serve the route.
    is_forwarded: bool,
    #[cfg(test)]
    pub(crate) documentation: utoipa_axum::router::UtoipaMethodRouter<Gateway>,
}

impl Route {
    fn forwarded(self) -> Self {
        Route {
            is_forwarded: true,
            ..self
        }
    }
}

macro_rules! route {
    ($path:literal, $($method:ident($($handler:ident)::+)),+) => {
        Route {
            path: $path,
            methods: MethodRouter::new()$(.$method($($handler)::+))+,
            is_forwarded: false,
            #[cfg(test)]
            documentation: utoipa_axum::routes!($($($handler)::+),+),
        }
    };
}

/// The routes that handle records, or that programs and the web UI poll.
pub(crate) fn busy_routes() -> Vec<Route> {
    vec![
        route!("/api/v1/topics", get(topics::list), post(topics::create)),
        route!("/api/v1/topics/{topic}", get(topics::describe), delete(topics::delete)),
        route!(
            "/api/v1/topics/{topic}/records",
            get(consume::consume),
            post(produce::produce),
            delete(truncate::truncate)
        ),
        route!(
            "/api/v1/topics/{topic}/partitions/{partition}/records/{offset}",
            get(record::read)
        ),
        route!("/api/v1/topics/{topic}/search", get(search::search)),
        route!("/api/v1/topics/{topic}/export", get(export::export)),
        route!("/api/v1/topics/{topic}/timeline", get(timeline::timeline)),
        route!("/api/v1/groups", get(groups::list)),
        route!(
            "/api/v1/groups/{group}/consumers/{name}",
            get(consumers::describe),
            delete(consumers::delete)
        )
        .forwarded(),
        route!("/api/v1/groups/{group}/consumers/{name}/poll", post(consumers::poll)).forwarded(),
        route!(
            "/api/v1/groups/{group}/consumers/{name}/commit",
            post(consumers::commit)
        )
        .forwarded(),
        route!("/api/v1/processors", get(processors::list)),
        route!("/api/v1/processors/{name}/status", get(processor_status::status)),
        route!("/api/v1/processors/{name}/state", get(processor_state::read)),
        route!("/api/v1/processors/{name}/logs", get(processor_logs::logs)),
        route!("/api/v1/processors/{name}/rejections", get(rejections::list)),
        route!("/api/v1/stats/overview", get(stats::overview::overview)),
        route!("/api/v1/stats/history", get(stats::overview::history)),
        route!("/api/v1/stats/topics", get(stats::topics::list)),
        route!("/api/v1/stats/topics/{topic}", get(stats::topics::describe)),
        route!("/api/v1/stats/groups", get(stats::groups::list)),
        route!("/api/v1/stats/groups/{group}", get(stats::groups::describe)),
        route!("/api/v1/stats/processors", get(stats::processors::list)),
        route!("/health/live", get(operations::live), options(operations::live_options)),
        route!(
            "/health/ready",
            get(operations::ready),
            options(operations::ready_options)
        ),
        route!("/metrics", get(operations::metrics)),
        route!("/", get(ui::root)),
        route!("/ui", get(ui::without_slash)),
        route!("/ui/", get(ui::page)),
        route!("/ui/{*path}", get(ui::file)),
    ]
}

/// The routes that mostly wait for other nodes or for people.
pub struct ManagementRoutes {
    pub(crate) native: Vec<Route>,
    rest_proxy: rest_proxy::Routes,
}

impl ManagementRoutes {
    /// The crate that calls this compiles the handlers, because it is `inline` and they are `async`. See the crate
    /// `management-routes`.
    #[inline]
    #[must_use]
    pub fn compile_here() -> Self {
        ManagementRoutes {
            native: management_routes(),
            rest_proxy: rest_proxy::management_routes(),
        }
    }
}

#[inline]
fn management_routes() -> Vec<Route> {
    vec![
        route!("/api/v1/cluster", get(cluster::describe)),
        route!("/api/v1/cluster/status", get(cluster::status)),
        route!("/api/v1/cluster/health", get(cluster::health)),
        route!("/api/v1/cluster/voters", get(cluster::voters)),
        route!(
            "/api/v1/cluster/voters/{node}",
            put(cluster::add_voter),
            delete(cluster::remove_voter)
        ),
        route!("/api/v1/cluster/brokers/{node}", delete(cluster::unregister)),
        route!(
            "/api/v1/cluster/moves",
            get(replicas::moves),
            post(replicas::start),
            delete(replicas::cancel)
        ),
        route!("/api/v1/cluster/throttles", delete(replicas::clear_throttles)),
        route!(
            "/api/v1/cluster/brokers/{node}/drain",
            put(replicas::drain),
            delete(replicas::undrain)
        ),
        route!("/api/v1/cluster/elections", post(replicas::elect)),
        route!("/api/v1/topics/{topic}/partitions", post(topics::add_partitions)),
        route!("/api/v1/topics/{topic}/usage", get(topic_usage::usage)),
        route!(
            "/api/v1/topics/{topic}/configs",
            get(configs::describe),
            patch(configs::alter)
        ),
        route!("/api/v1/groups/{group}", get(groups::describe), delete(groups::delete)),
        route!("/api/v1/groups/{group}/reset", post(group_reset::reset)),
        route!("/api/v1/modules", get(modules::list), post(modules::upload)),
        route!(
            "/api/v1/modules/{sha256}",
            get(modules::describe),
            delete(modules::delete)
        ),
        route!(
            "/api/v1/processors/{name}",
            get(processors::describe),
            put(processors::deploy),
            delete(processors::delete)
        ),
        route!("/api/v1/processors/{name}/pause", post(processors::pause)),
        route!("/api/v1/processors/{name}/resume", post(processors::resume)),
        route!("/api/v1/processors/{name}/replay", post(replay::replay)),
        route!("/api/v1/processors/{name}/rollback", post(rollback::roll_back)),
        route!(
            "/api/v1/processors/{name}/shadow",
            get(shadow::describe),
            put(shadow::deploy),
            delete(shadow::delete)
        ),
        route!("/api/v1/processors/{name}/shadow/promote", post(shadow::promote)),
        route!("/api/v1/processors/{name}/shadow/comparison", get(comparison::compare)),
        route!("/api/v1/processors/{name}/test", post(processor_trial::test)),
        route!("/api/v1/processors/{name}/redrive", post(rejections::redrive)),
        route!(
            "/api/v1/topics/{topic}/plugins",
            get(topic_plugins::describe),
            put(topic_plugins::bind),
            delete(topic_plugins::unbind)
        ),
        route!("/openapi.json", get(docs::document)),
        route!("/docs", get(docs::page)),
        route!("/docs/{file}", get(docs::asset)),
    ]
}

/// The router with its middleware.
pub(crate) fn router(gateway: Gateway, management: ManagementRoutes) -> Router {
    let to_owner = middleware::from_fn_with_state(gateway.clone(), forwarding::to_owner);
    native_router(management.native, |methods| methods.route_layer(to_owner.clone()))
        .merge(rest_proxy::router(&gateway, management.rest_proxy))
        .fallback(no_route)
        .layer(middleware::from_fn_with_state(gateway.clone(), guard::finish))
        .layer(middleware::from_fn_with_state(gateway.clone(), count_body_bytes))
        .with_state(gateway)
}

fn native_router(
    management: Vec<Route>,
    forward: impl Fn(MethodRouter<Gateway>) -> MethodRouter<Gateway>,
) -> Router<Gateway> {
    busy_routes()
        .into_iter()
        .chain(management)
        .fold(Router::new(), |router, route| {
            let methods = match route.is_forwarded {
                true => forward(route.methods),
                false => route.methods,
            };
            router.route(
                route.path,
                methods.route_layer(middleware::from_fn(guard::require_content_type)),
            )
        })
}

async fn no_route(request: Request) -> Result<Response, Problem> {
    let detail = format!("no route matches {}", request.uri().path());
    Err(Problem::of_status(StatusCode::NOT_FOUND, detail))
}

#[cfg(test)]
mod tests;
