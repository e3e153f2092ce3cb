//! The route table. The router, the access checks and the OpenAPI document are all built from it.

mod access;
mod accounts;
mod cluster;
mod configs;
mod consume;
mod consumers;
mod docs;
mod endpoint;
mod export;
mod forwarding;
mod group_reset;
mod groups;
mod latest;
mod memory_use;
mod modules;
mod operations;
mod outgoing;
mod parameters;
mod pipelines;
mod positions;
mod processor_logs;
mod processor_operation;
mod processor_spec;
mod processor_state;
mod processor_status;
mod processor_trial;
mod processors;
mod produce;
mod queues;
mod quotas;
mod record;
mod registry;
mod rejections;
mod replicas;
mod reprocessing;
mod rest_proxy;
mod search;
mod stats;
mod stream;
mod time_field;
mod timeline;
mod topic_plugin_trial;
mod topic_plugins;
mod topic_usage;
mod topics;
mod transactions;
mod truncate;
mod ui;

use std::collections::BTreeMap;

use axum::Router;
use security::Operation::*;

use crate::gateway::Gateway;
use crate::metrics::NO_ROUTE;
use access::Rule::*;
use accounts::{acls, client_quotas, login, tokens, users, whoami};
use registry::{browsing, ids, settings, subjects};
use reprocessing::{comparison, replay, rollback, shadow};

pub use access::Rule;
pub(crate) use endpoint::Endpoint;
pub(crate) use export::ExportFormat;
pub(crate) use produce::Reports;
pub(crate) use produce::ingestion::OnError;
pub(crate) use record::RecordPart;

/// One method of a path. A handler cannot be routed without its access rule.
#[derive(Clone)]
pub struct Route {
    /// In lowercase.
    pub method: &'static str,
    pub path: String,
    pub rule: Rule,
    handler: endpoint::Handler,
    #[cfg(test)]
    pub(crate) documentation: Option<utoipa_axum::router::UtoipaMethodRouter<Gateway>>,
}

/// The rows `method "path" => handler, rule;`. Those that are `documented` are in the OpenAPI document.
macro_rules! routes {
    ($kind:ident $($method:ident $path:literal => $($handler:ident)::+, $rule:expr;)+) => {
        vec![$($crate::routes::Route {
            method: stringify!($method),
            path: $path.to_owned(),
            rule: $rule,
            handler: |request, gateway| axum::handler::Handler::call($($handler)::+, request, gateway),
            #[cfg(test)]
            documentation: routes!(@$kind $($handler)::+),
        }),+]
    };
    (@documented $($handler:ident)::+) => { Some(utoipa_axum::routes!($($handler)::+)) };
    (@undocumented $($handler:ident)::+) => { None };
}
use routes;

/// The routes that handle records, or that programs and the web UI poll.
fn busy_routes() -> Vec<Route> {
    routes! { documented
        get "/api/v1/topics" => topics::list, Filtered;
        post "/api/v1/topics" => topics::create, InBody;
        get "/api/v1/topics/{topic}" => topics::describe, Topic(Describe);
        delete "/api/v1/topics/{topic}" => topics::delete, Topic(Delete);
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
        get "/api/v1/groups" => groups::list, Filtered;
        get "/api/v1/groups/{group}/consumers/{name}" => consumers::describe, Group(Read);
        delete "/api/v1/groups/{group}/consumers/{name}" => consumers::delete, Group(Read);
        post "/api/v1/groups/{group}/consumers/{name}/poll" => consumers::poll, Group(Read);
        post "/api/v1/groups/{group}/consumers/{name}/commit" => consumers::commit, Group(Read);
        post "/api/v1/queues/{group}/receive" => queues::receive, Group(Read);
        post "/api/v1/queues/{group}/acknowledge" => queues::acknowledge, Group(Read);
        get "/api/v1/processors" => processors::list, Filtered;
        get "/api/v1/processors/{name}/status" => processor_status::status, Processor(Describe);
        get "/api/v1/processors/{name}/state" => processor_state::read, ProcessorRecords;
        get "/api/v1/processors/{name}/logs" => processor_logs::logs, ProcessorRecords;
        get "/api/v1/processors/{name}/rejections" => rejections::list, ProcessorRecords;
        get "/api/v1/stats/overview" => stats::overview::overview, Cluster(Describe);
        get "/api/v1/stats/history" => stats::overview::history, Cluster(Describe);
        get "/api/v1/stats/topics" => stats::topics::list, Filtered;
        get "/api/v1/stats/topics/{topic}" => stats::topics::describe, Topic(Describe);
        get "/api/v1/stats/groups" => stats::groups::list, Filtered;
        get "/api/v1/stats/groups/{group}" => stats::groups::describe, Group(Describe);
        get "/api/v1/stats/processors" => stats::processors::list, Filtered;
        get "/schemas/ids/{id}" => ids::read, Schema;
        get "/schemas/guids/{guid}" => ids::read_by_guid, Schema;
        get "/health/live" => operations::live, Open;
        options "/health/live" => operations::live_options, Open;
        get "/health/ready" => operations::ready, Open;
        options "/health/ready" => operations::ready_options, Open;
        get "/metrics" => operations::metrics, Cluster(Describe);
        get "/" => ui::root, Open;
        get "/ui" => ui::without_slash, Open;
        get "/ui/" => ui::page, Open;
        get "/ui/{*path}" => ui::file, Open;
    }
}

/// The routes that mostly wait for other nodes or for people.
pub struct ManagementRoutes(Vec<Route>);

impl ManagementRoutes {
    /// The crate that calls this compiles the handlers, because it is `inline` and they are `async`. See the crate
    /// `management-routes`.
    #[inline]
    #[must_use]
    pub fn compile_here() -> Self {
        ManagementRoutes([management_routes(), rest_proxy::management_routes()].concat())
    }

    /// The whole table.
    #[must_use]
    pub fn with_all_others(self) -> Vec<Route> {
        [busy_routes(), rest_proxy::busy_routes(), self.0].concat()
    }
}

#[inline]
fn management_routes() -> Vec<Route> {
    routes! { documented
        get "/api/v1/cluster" => cluster::describe, Open;
        get "/api/v1/cluster/status" => cluster::status, Cluster(Describe);
        get "/api/v1/cluster/health" => cluster::health, Cluster(Describe);
        get "/api/v1/cluster/memory" => memory_use::describe, Cluster(Describe);
        get "/api/v1/cluster/voters" => cluster::voters, Cluster(Describe);
        put "/api/v1/cluster/voters/{node}" => cluster::add_voter, Cluster(Alter);
        delete "/api/v1/cluster/voters/{node}" => cluster::remove_voter, Cluster(Alter);
        delete "/api/v1/cluster/brokers/{node}" => cluster::unregister, Cluster(Alter);
        get "/api/v1/cluster/moves" => replicas::moves, Cluster(Describe);
        post "/api/v1/cluster/moves" => replicas::start, Cluster(Alter);
        delete "/api/v1/cluster/moves" => replicas::cancel, Cluster(Alter);
        delete "/api/v1/cluster/throttles" => replicas::clear_throttles, Cluster(Alter);
        put "/api/v1/cluster/brokers/{node}/drain" => replicas::drain, Cluster(Alter);
        delete "/api/v1/cluster/brokers/{node}/drain" => replicas::undrain, Cluster(Alter);
        post "/api/v1/cluster/elections" => replicas::elect, Cluster(Alter);
        post "/api/v1/topics/{topic}/partitions" => topics::add_partitions, Topic(Alter);
        get "/api/v1/topics/{topic}/usage" => topic_usage::usage, Topic(Describe);
        get "/api/v1/topics/{topic}/configs" => configs::describe, Topic(DescribeConfigs);
        patch "/api/v1/topics/{topic}/configs" => configs::alter, Topic(AlterConfigs);
        get "/api/v1/groups/{group}" => groups::describe, Group(Describe);
        delete "/api/v1/groups/{group}" => groups::delete, Group(Delete);
        post "/api/v1/groups/{group}/reset" => group_reset::reset, Group(Read);
        get "/api/v1/queues" => queues::management::list, Filtered;
        get "/api/v1/queues/{group}" => queues::management::describe, Group(Describe);
        get "/api/v1/queues/{group}/settings" => queues::management::settings, Group(DescribeConfigs);
        patch "/api/v1/queues/{group}/settings" => queues::management::alter, Group(AlterConfigs);
        get "/api/v1/transactions" => transactions::list, Filtered;
        get "/api/v1/transactions/{transactional_id}" => transactions::describe, Transaction(Describe);
        post "/api/v1/transactions/{transactional_id}/abort" => transactions::abort, Transaction(Write);
        get "/api/v1/topics/{topic}/partitions/{partition}/producers" => transactions::producers, Topic(Read);
        post "/api/v1/topics/{topic}/partitions/{partition}/transactions/{offset}/abort" => transactions::abort_hanging, Cluster(ClusterAction);
        get "/api/v1/modules" => modules::list, Open;
        post "/api/v1/modules" => modules::upload, Modules(Write);
        get "/api/v1/modules/{sha256}" => modules::describe, Open;
        get "/api/v1/modules/{sha256}/source" => modules::source, Modules(Write);
        delete "/api/v1/modules/{sha256}" => modules::delete, Modules(Delete);
        get "/api/v1/processors/{name}" => processors::describe, Processor(Describe);
        put "/api/v1/processors/{name}" => processors::deploy, Processor(Alter);
        delete "/api/v1/processors/{name}" => processors::delete, Processor(Alter);
        post "/api/v1/processors/{name}/pause" => processors::pause, Processor(Alter);
        post "/api/v1/processors/{name}/resume" => processors::resume, Processor(Alter);
        post "/api/v1/processors/{name}/replay" => replay::replay, Processor(Alter);
        post "/api/v1/processors/{name}/rollback" => rollback::roll_back, Processor(Alter);
        get "/api/v1/processors/{name}/shadow" => shadow::describe, Processor(Describe);
        put "/api/v1/processors/{name}/shadow" => shadow::deploy, Processor(Alter);
        delete "/api/v1/processors/{name}/shadow" => shadow::delete, Processor(Alter);
        post "/api/v1/processors/{name}/shadow/promote" => shadow::promote, Processor(Alter);
        get "/api/v1/processors/{name}/shadow/comparison" => comparison::compare, ProcessorRecords;
        post "/api/v1/processors/{name}/test" => processor_trial::test, Processor(Alter);
        post "/api/v1/processors/{name}/redrive" => rejections::redrive, Processor(Alter);
        get "/api/v1/pipelines" => pipelines::status::list, Filtered;
        get "/api/v1/pipelines/{name}" => pipelines::read, Pipeline(DescribeConfigs);
        put "/api/v1/pipelines/{name}" => pipelines::apply, Pipeline(Alter);
        delete "/api/v1/pipelines/{name}" => pipelines::delete, Pipeline(Alter);
        get "/api/v1/pipelines/{name}/status" => pipelines::status::status, Pipeline(Describe);
        post "/api/v1/pipelines/{name}/pause" => pipelines::pause, Pipeline(Alter);
        post "/api/v1/pipelines/{name}/resume" => pipelines::resume, Pipeline(Alter);
        post "/api/v1/pipelines/{name}/replay" => pipelines::replay, Pipeline(Alter);
        post "/api/v1/pipelines/{name}/close-windows" => pipelines::close_windows, Pipeline(Alter);
        post "/api/v1/pipeline-plan" => pipelines::plan::plan_file, InBody;
        post "/api/v1/pipeline-preview" => pipelines::preview::preview, InBody;
        get "/api/v1/pipeline-schema" => pipelines::schema, Open;
        get "/api/v1/topics/{topic}/plugins" => topic_plugins::describe, Topic(DescribeConfigs);
        put "/api/v1/topics/{topic}/plugins" => topic_plugins::bind, TopicPlugins;
        delete "/api/v1/topics/{topic}/plugins" => topic_plugins::unbind, TopicPlugins;
        post "/api/v1/topics/{topic}/plugins/test" => topic_plugin_trial::test, Topic(Read);
        get "/api/v1/login" => login::methods, Open;
        post "/api/v1/login" => login::log_in, Own;
        get "/api/v1/login/sso" => login::begin_sign_on, Open;
        get "/api/v1/login/callback" => login::finish_sign_on, Open;
        post "/api/v1/logout" => login::log_out, Own;
        get "/api/v1/whoami" => whoami::whoami, Open;
        get "/api/v1/tokens" => tokens::list, Own;
        post "/api/v1/tokens" => tokens::create, Own;
        delete "/api/v1/tokens/{token_id}" => tokens::revoke, Own;
        get "/api/v1/users" => users::list, Cluster(Describe);
        put "/api/v1/users/{user}" => users::set, Cluster(Alter);
        delete "/api/v1/users/{user}" => users::delete, Cluster(Alter);
        get "/api/v1/acls" => acls::list, Cluster(Describe);
        post "/api/v1/acls" => acls::add, Cluster(Alter);
        post "/api/v1/acls/remove" => acls::remove, Cluster(Alter);
        get "/api/v1/quotas" => client_quotas::list, Cluster(DescribeConfigs);
        patch "/api/v1/quotas" => client_quotas::alter, Cluster(AlterConfigs);
        get "/api/v1/subjects" => browsing::list, Filtered;
        post "/api/v1/subjects/{subject}/check" => browsing::check, Subject(Describe);
        get "/api/v1/subjects/{subject}/fields" => browsing::fields, Subject(Describe);
        get "/subjects" => subjects::list, Filtered;
        post "/subjects/{subject}" => subjects::look_up, Schema;
        delete "/subjects/{subject}" => subjects::delete, Subject(Delete);
        get "/subjects/{subject}/metadata" => subjects::find_by_metadata, Subject(Describe);
        get "/subjects/{subject}/versions" => subjects::versions, Subject(Describe);
        post "/subjects/{subject}/versions" => subjects::register, Subject(Write);
        get "/subjects/{subject}/versions/{version}" => subjects::read, Schema;
        delete "/subjects/{subject}/versions/{version}" => subjects::delete_version, Subject(Delete);
        get "/subjects/{subject}/versions/{version}/schema" => subjects::read_text, Schema;
        get "/subjects/{subject}/versions/{version}/referencedby" => subjects::referrers, Subject(Describe);
        post "/compatibility/subjects/{subject}/versions" => subjects::check, Subject(Describe);
        post "/compatibility/subjects/{subject}/versions/{version}" => subjects::check_against, Subject(Describe);
        get "/schemas" => ids::list, Filtered;
        get "/schemas/types" => ids::types, Open;
        get "/schemas/ids/{id}/schema" => ids::read_text, Schema;
        get "/schemas/ids/{id}/subjects" => ids::subjects, Schema;
        get "/schemas/ids/{id}/versions" => ids::versions, Schema;
        get "/schemas/guids/{guid}/ids" => ids::of_guid, Schema;
        get "/config" => settings::global_config, Open;
        put "/config" => settings::set_global_config, Subject(AlterConfigs);
        delete "/config" => settings::delete_global_config, Subject(AlterConfigs);
        get "/config/{subject}" => settings::config, Subject(Describe);
        put "/config/{subject}" => settings::set_config, Subject(AlterConfigs);
        delete "/config/{subject}" => settings::delete_config, Subject(AlterConfigs);
        get "/mode" => settings::global_mode, Open;
        put "/mode" => settings::set_global_mode, Subject(AlterConfigs);
        delete "/mode" => settings::delete_global_mode, Subject(AlterConfigs);
        get "/mode/{subject}" => settings::mode, Subject(Describe);
        put "/mode/{subject}" => settings::set_mode, Subject(AlterConfigs);
        delete "/mode/{subject}" => settings::delete_mode, Subject(AlterConfigs);
        get "/contexts" => settings::contexts, Open;
        delete "/contexts/{context}" => settings::delete_context, Subject(AlterConfigs);
        get "/associations/resources/{namespace}/{resource}" => settings::associations, Open;
        get "/v1/metadata/id" => settings::server_id, Open;
        get "/v1/metadata/version" => settings::server_version, Open;
        get "/openapi.json" => docs::document, Open;
        get "/docs" => docs::page, Open;
        get "/docs/{file}" => docs::asset, Open;
    }
}

pub(crate) fn router(gateway: &Gateway, management: ManagementRoutes) -> Router {
    let (routes, mut by_path) = (management.with_all_others(), BTreeMap::<_, Vec<_>>::new());
    for route in &routes {
        for spelling in [
            rest_proxy::spellings(&route.path),
            registry::other_spellings(&route.path),
        ]
        .concat()
        {
            by_path.entry(spelling).or_default().push(route);
        }
    }
    let mut router = Router::new().fallback_service(Endpoint::service(gateway, NO_ROUTE, &[]));
    for (path, routes) in by_path {
        router = router.route(&path, Endpoint::service(gateway, &path, &routes));
    }
    // This builds each service once, instead of for every request.
    router.with_state(())
}

#[cfg(test)]
mod tests;
