//! The route table.

use gateway::routes::Route;
use gateway::routes::Rule::*;
use security::Operation::*;
use utoipa::OpenApi;

use crate::accounts::{acls, client_quotas, login, tokens, users, whoami};
use crate::reprocessing::{comparison, replay, rollback, shadow};
use crate::{
    backups, cluster, configs, connections, group_reset, groups, memory_use, modules, pipelines, processor_logs,
    processor_state, processor_status, processor_trial, processors, queues, rejections, replicas, sinks, sources,
    stats, topic_plugin_trial, topic_plugins, topic_usage, topics, transactions,
};

gateway::documented_routes! {
    get "/api/v1/topics" => topics::list, Filtered;
    post "/api/v1/topics" => topics::create, InBody;
    get "/api/v1/topics/{topic}" => topics::describe, Topic(Describe);
    delete "/api/v1/topics/{topic}" => topics::delete, Topic(Delete);
    get "/api/v1/groups" => groups::list, Filtered;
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
    get "/api/v1/cluster" => cluster::describe, Open;
    get "/api/v1/cluster/status" => cluster::status, Cluster(Describe);
    get "/api/v1/cluster/health" => cluster::health, Cluster(Describe);
    get "/api/v1/cluster/memory" => memory_use::describe, Cluster(Describe);
    get "/api/v1/cluster/backups" => backups::list, Cluster(Describe);
    post "/api/v1/cluster/backups" => backups::take, Cluster(Alter);
    get "/api/v1/cluster/voters" => cluster::voters, Cluster(Describe);
    put "/api/v1/cluster/voters/{node}" => cluster::add_voter, Cluster(Alter);
    delete "/api/v1/cluster/voters/{node}" => cluster::remove_voter, Cluster(Alter);
    delete "/api/v1/cluster/brokers/{node}" => cluster::unregister, Cluster(Alter);
    get "/api/v1/cluster/moves" => replicas::moves, Cluster(Describe);
    post "/api/v1/cluster/moves" => replicas::start, Cluster(Alter);
    delete "/api/v1/cluster/moves" => replicas::cancel, Cluster(Alter);
    get "/api/v1/cluster/balance" => replicas::balance_plan, Cluster(Describe);
    post "/api/v1/cluster/balance" => replicas::balance, Cluster(Alter);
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
    get "/api/v1/queues" => queues::list, Filtered;
    get "/api/v1/queues/{group}" => queues::describe, Group(Describe);
    get "/api/v1/queues/{group}/settings" => queues::settings, Group(DescribeConfigs);
    patch "/api/v1/queues/{group}/settings" => queues::alter, Group(AlterConfigs);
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
    get "/api/v1/sinks" => sinks::status::list, Filtered;
    put "/api/v1/sinks/{name}" => sinks::apply, Processor(Alter);
    delete "/api/v1/sinks/{name}" => sinks::delete, Processor(Alter);
    get "/api/v1/sinks/{name}/status" => sinks::status::status, Processor(Describe);
    post "/api/v1/sinks/{name}/pause" => sinks::pause, Processor(Alter);
    post "/api/v1/sinks/{name}/resume" => sinks::resume, Processor(Alter);
    post "/api/v1/sinks/{name}/skip" => sinks::skip, Processor(Alter);
    post "/api/v1/sinks/{name}/redrive" => sinks::redrive, Processor(Alter);
    get "/api/v1/sources" => sources::list, Filtered;
    put "/api/v1/sources/{name}" => sources::apply, Processor(Alter);
    delete "/api/v1/sources/{name}" => sources::delete, Processor(Alter);
    get "/api/v1/sources/{name}/status" => sources::status, Processor(Describe);
    post "/api/v1/sources/{name}/redrive" => sources::redrive, Processor(Alter);
    get "/api/v1/connections" => connections::list, Filtered;
    post "/api/v1/connections/{name}/check" => connections::check, Connection(Alter);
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
}

#[must_use]
pub fn routes() -> Vec<Route> {
    documented_routes()
}

/// Their part of the OpenAPI document.
#[must_use]
pub fn openapi() -> utoipa::openapi::OpenApi {
    Documentation::openapi()
}
