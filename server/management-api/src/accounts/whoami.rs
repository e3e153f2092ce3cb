//! `GET /api/v1/whoami`.

use api::tokens::Right;
use axum::Json;
use axum::extract::{Extension, State};
use gateway::Gateway;
use gateway::authentication::Proof;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, Parameters};
use security::acl::{CLUSTER, GROUP, OPERATIONS, TOPIC, TRANSACTIONAL_ID, name_of};
use security::tokens::Kind;
use security::{Operation, Resource};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::acls::{Acl, resource_type};
use crate::accounts::acls::show_right;

/// The caller and their rights.
#[derive(Serialize, ToSchema)]
pub(crate) struct Whoami {
    /// Such as `User:ada`.
    principal: String,
    login: LoginKind,
    /// False if the node has no authorizer, so that every user may do everything.
    has_authorizer: bool,
    super_user: bool,
    /// The ACLs that name this user or all users.
    acls: Vec<Acl>,
    /// The rights that the caller's token is limited to, or null.
    #[schema(required)]
    token_rights: Option<Vec<Right>>,
    /// What the caller may do with the resource that the query names, such as `Read`. By default, that is the cluster.
    operations: Vec<&'static str>,
}

/// How the caller has logged in.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LoginKind {
    None,
    Password,
    Session,
    Token,
    Jwt,
    Certificate,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct WhoamiParameters {
    /// `cluster`, `topic`, `group` or `transactional-id`.
    resource_type: Option<String>,
    /// The resource's name.
    name: Option<String>,
}

/// Get the caller and their rights
#[utoipa::path(
    get,
    path = "/api/v1/whoami",
    tag = "security",
    operation_id = "whoami",
    params(WhoamiParameters),
    responses((status = 200, description = "The caller", body = Whoami))
)]
pub(crate) async fn whoami(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    proof: Option<Extension<Proof>>,
    Parameters(asked): Parameters<WhoamiParameters>,
) -> Result<Json<Whoami>, Problem> {
    let kind = asked.resource_type.as_deref().map(resource_type).transpose()?;
    let resource = match (kind.unwrap_or(CLUSTER), asked.name.as_deref()) {
        (CLUSTER, None) => Resource::Cluster,
        (TOPIC, Some(deployment::records::PLUGINS_TOPIC)) => Resource::Modules,
        (TOPIC, Some(name)) => Resource::Topic(name),
        (TOPIC, None) => Resource::AnyTopic,
        (GROUP, Some(name)) => Resource::Group(name),
        (TRANSACTIONAL_ID, Some(name)) => Resource::TransactionalId(name),
        _ => {
            return Err(Problem::invalid(
                "invalid query: a group and a transactional id need `name`, and the cluster has none",
            ));
        }
    };
    let authorizer = gateway.client.authorizer();
    let allowed = Operation::ALL
        .into_iter()
        .filter(|it| authorizer.allows(&caller, *it, resource));
    let acls = gateway.authenticator.logins.accounts.acls_of(&caller.principal);
    Ok(Json(Whoami {
        principal: caller.principal.to_string(),
        login: match proof.as_deref() {
            Some(Proof::Password(_) | Proof::ClusterPassword(_)) => LoginKind::Password,
            Some(Proof::Token(token)) if token.stored.kind == Kind::Session => LoginKind::Session,
            Some(Proof::Token(_)) => LoginKind::Token,
            Some(Proof::JwtUntil(_)) => LoginKind::Jwt,
            None if caller.principal.is_anonymous() => LoginKind::None,
            None => LoginKind::Certificate,
        },
        has_authorizer: authorizer.has_policy(),
        super_user: authorizer.has_policy() && authorizer.is_super_user(&caller),
        acls: acls.iter().map(Acl::show).collect(),
        token_rights: caller
            .limit
            .as_ref()
            .map(|limit| limit.rights().iter().map(show_right).collect()),
        operations: allowed.filter_map(|it| name_of(&OPERATIONS, it.code())).collect(),
    }))
}
