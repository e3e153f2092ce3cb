//! The route table of the registry. [`rest_proxy`] has its own, which is not in the OpenAPI document.

use gateway::routes::Route;
use gateway::routes::Rule::*;
use security::Operation::*;
use utoipa::OpenApi;

use crate::registry::{self, browsing, ids, settings, subjects};
use crate::{rest_proxy, root};

gateway::documented_routes! {
    get "/schemas/ids/{id}" => ids::read, Schema;
    get "/schemas/guids/{guid}" => ids::read_by_guid, Schema;
    get "/" => root::root, Open;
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
}

#[must_use]
pub fn routes() -> Vec<Route> {
    let mut routes = documented_routes();
    for route in &mut routes {
        route.aliases = registry::aliases(&route.path);
    }

    routes.extend(rest_proxy::routes());
    routes
}

/// The registry's part of the OpenAPI document.
#[must_use]
pub fn openapi() -> utoipa::openapi::OpenApi {
    Documentation::openapi()
}
