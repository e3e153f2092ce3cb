//! The routes for logins, API tokens, users, ACLs and quotas.

pub(super) mod acls;
pub(super) mod client_quotas;
pub(super) mod login;
pub(super) mod tokens;
pub(super) mod users;
pub(super) mod whoami;

use axum::http::StatusCode;
use client::CallContext;
use gateway::Shared;
use gateway::problem::Problem;
use security::Principal;

/// The caller as whom a deployment is checked and runs. Only a super user may name another `owner`.
pub(super) fn as_owner(gateway: &Shared, caller: CallContext, owner: Option<&str>) -> Result<CallContext, Problem> {
    let Some(owner) = owner else { return Ok(caller) };
    let principal = principal("owner", owner)?;
    if principal != caller.principal && !gateway.client.authorizer().is_super_user(&caller) {
        let detail = format!("{} is no super user, and cannot name another owner", caller.principal);
        return Err(Problem::new(StatusCode::FORBIDDEN, "cluster_authorization_failed", detail).of_field("owner"));
    }
    let mut owner = caller;
    owner.principal = principal;
    Ok(owner)
}

/// Reads a user's name, with or without `User:`.
fn principal(field: &str, text: &str) -> Result<Principal, Problem> {
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err(Problem::field(field, "must name a user, such as User:ada")),
        name => Ok(Principal::user(name)),
    }
}
