//! The routes that create, list and revoke API tokens.

use api::tokens::{CreateToken, Token, TokenState, Tokens};
use axum::Json;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::CallContext;
use gateway::authentication::tokens::NewToken;
use gateway::authentication::{Proof, unauthenticated};
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, Named};
use gateway::{Gateway, Shared};
use security::tokens::{Ended, Kind, Stored};
use security::{Operation, Resource};
use serde_json::json;

use super::login::no_store;
use crate::accounts::acls::{read_new_right, show_right};

const DAY_MS: i64 = 24 * 3_600_000;
const LIFETIME_MS: i64 = 90 * DAY_MS;
const LIFETIME_MS_MAX: i64 = 3_650 * DAY_MS;
const NAME_BYTES_MAX: usize = 100;
/// A forwarded request has them in a header.
const RIGHTS_MAX: usize = 16;

fn show_token(gateway: &Shared, stored: &Stored) -> Token {
    let state = match gateway.authenticator.tokens.check(stored) {
        Ok(()) => TokenState::Valid,
        Err(Ended::Expired) => TokenState::Expired,
        Err(Ended::Password | Ended::Unknown) => TokenState::Ended,
    };

    Token {
        id: stored.id().to_owned(),
        name: stored.name.clone(),
        owner: format!("User:{}", stored.user),
        state: state.into(),
        created_at_ms: stored.created_at_ms,
        expires_at_ms: stored.expires_at_ms,
        rights: stored
            .rights
            .as_ref()
            .map(|rights| rights.iter().map(|right| show_right(right).into()).collect()),
        token: None,
    }
}

fn read_request(wanted: CreateToken) -> Result<NewToken, Problem> {
    if !(1..=NAME_BYTES_MAX).contains(&wanted.name.len()) || wanted.name.contains(char::is_control) {
        return Err(Problem::field(
            "name",
            format!("must be one line of 1 to {NAME_BYTES_MAX} bytes"),
        ));
    }
    let lifetime_ms = wanted.expires_in_ms.unwrap_or(LIFETIME_MS);
    if !(1..=LIFETIME_MS_MAX).contains(&lifetime_ms) {
        return Err(Problem::field("expires_in_ms", "must be between 1 ms and ten years"));
    }
    if wanted
        .rights
        .as_ref()
        .is_some_and(|rights| !(1..=RIGHTS_MAX).contains(&rights.len()))
    {
        return Err(Problem::field("rights", format!("must have 1 to {RIGHTS_MAX} entries")));
    }
    let rights = wanted.rights.map(|rights| rights.iter().map(read_new_right).collect());
    Ok(NewToken {
        kind: Kind::Api,
        name: wanted.name,
        lifetime_ms,
        rights: rights.transpose()?,
    })
}

/// List API tokens
///
/// Lists the caller's own tokens. With Describe on the cluster, it lists those of all users.
#[utoipa::path(
    get,
    path = "/api/v1/tokens",
    tag = "security",
    operation_id = "list_tokens",
    responses((status = 200, description = "The tokens, without their secrets", body = Tokens))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(caller): Caller) -> Result<Json<Tokens>, Problem> {
    let mut tokens = Vec::from_iter(
        visible(&gateway, &caller)
            .await?
            .iter()
            .map(|stored| show_token(&gateway, stored)),
    );
    tokens.sort_by_key(|it| -it.created_at_ms);
    Ok(Json(Tokens { tokens }))
}

/// Create an API token
///
/// The token has the caller's current rights. It ends when the caller is deleted or gets a new password. A token cannot create tokens.
#[utoipa::path(
    post,
    path = "/api/v1/tokens",
    tag = "security",
    operation_id = "create_token",
    request_body = CreateToken,
    responses((status = 201, description = "The token, with its secret", body = Token))
)]
pub(crate) async fn create(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    proof: Option<Extension<Proof>>,
    body: SmallBody,
) -> Result<Response, Problem> {
    let wanted = read_request(body.parse()?)?;
    let proof = proof.as_deref();
    gateway.authenticator.require_logins()?;
    if caller.principal.is_anonymous() {
        return Err(unauthenticated(
            "a token belongs to a user, so this request needs a login",
        ));
    }
    if caller.limit.is_some() || proof.is_some_and(Proof::is_bearer) {
        let detail = "a token cannot create tokens; log in with a password, or in the web UI";
        return Err(Problem::new(StatusCode::FORBIDDEN, "token_not_allowed", detail));
    }
    // No node learns that an identity provider has removed a user.
    if wanted.lifetime_ms > LIFETIME_MS && !gateway.authenticator.logins.accounts.has_user(&caller.principal.name) {
        return Err(Problem::field(
            "expires_in_ms",
            "must be at most 90 days for a user without a password",
        ));
    }
    if wanted.rights.is_some() && !gateway.client.authorizer().has_policy() {
        return Err(Problem::field(
            "rights",
            "need an authorizer: set authorizer.class.name on every node",
        ));
    }
    // Such a token would be refused at its first use. A pattern or `All` may be meant as an upper bound.
    for (operation, resource) in wanted.rights.iter().flatten().filter_map(security::Right::single) {
        if !gateway.client.authorizer().allows(&caller, operation, resource) {
            let reason = format!(
                "cannot have {operation:?} on {resource}, because {} lacks that right",
                caller.principal
            );
            return Err(Problem::field("rights", reason));
        }
    }
    let (text, stored) = gateway
        .authenticator
        .make_token(&caller.principal.name, proof, wanted)
        .await?;
    record(&gateway, &caller, "CreateToken", &stored);
    let token = Token {
        token: Some(text.expose().to_owned()),
        ..show_token(&gateway, &stored)
    };
    Ok((StatusCode::CREATED, no_store(), Json(token)).into_response())
}

/// Revoke an API token
///
/// Another user's token needs Alter on the cluster.
#[utoipa::path(
    delete,
    path = "/api/v1/tokens/{token_id}",
    tag = "security",
    operation_id = "revoke_token",
    responses((status = 204, description = "The token was revoked"))
)]
pub(crate) async fn revoke(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    Named(id): Named,
) -> Result<StatusCode, Problem> {
    let found = visible(&gateway, &caller).await?.into_iter().find(|it| it.id() == id);
    // The path is not repeated, because it may be a token's secret by mistake.
    let token = found.ok_or_else(|| {
        Problem::not_found(
            "unknown_token",
            "no token has this id; the list of tokens shows the id beside each name",
        )
    })?;
    if !is_own(&caller, &token) {
        let allowed = gateway
            .client
            .authorizer()
            .check(&caller, Operation::Alter, Resource::Cluster);
        allowed.map_err(client::Error::from)?;
    }
    record(&gateway, &caller, "RevokeToken", &token);
    gateway.authenticator.tokens.revoke(&id).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn visible(gateway: &Shared, caller: &CallContext) -> Result<Vec<Stored>, Problem> {
    let sees_all = gateway
        .client
        .authorizer()
        .allows(caller, Operation::Describe, Resource::Cluster);
    let mut tokens = gateway.authenticator.tokens.list().await?;
    tokens.retain(|it| sees_all || is_own(caller, it));
    Ok(tokens)
}

/// A token with a limit has no say over the other tokens of its user.
fn is_own(caller: &CallContext, token: &Stored) -> bool {
    *caller.principal.name == token.user && caller.limit.is_none()
}

fn record(gateway: &Shared, caller: &CallContext, operation: &str, token: &Stored) {
    let detail = json!({"token": token.id(), "name": token.name, "user": token.user});
    gateway
        .client
        .authorizer()
        .record_change(caller, operation, Resource::Cluster, detail);
}
