//! The routes for the users that log in with a password.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::admin;
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::access::refuse_limited;
use gateway::routes::parameters::{Caller, Named};
use model::Secret;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::login::no_store;

/// All users with a password, sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct Users {
    users: Vec<User>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct User {
    name: String,
    /// Such as `SCRAM-SHA-512`.
    mechanisms: Vec<&'static str>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SetUser {
    /// Without it, the node makes a random one.
    #[schema(value_type = Option<String>, min_length = 1, max_length = 1024)]
    password: Option<Value>,
}

/// A user whose password was set.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserPassword {
    name: String,
    /// The password that the node has made, or null. It is shown only here.
    #[schema(required)]
    password: Option<String>,
}

/// List users
#[utoipa::path(
    get,
    path = "/api/v1/users",
    tag = "security",
    operation_id = "list_users",
    responses((status = 200, description = "All users with a password", body = Users))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(caller): Caller) -> Result<Json<Users>, Problem> {
    let users = gateway.client.list_users(&caller).await?.into_iter().map(|user| User {
        mechanisms: user.algorithms.iter().map(|it| it.mechanism()).collect(),
        name: user.name,
    });
    Ok(Json(Users { users: users.collect() }))
}

/// Create a user, or replace its password
///
/// The password works with both SCRAM mechanisms and with HTTP. A new one ends the user's API tokens and sessions.
#[utoipa::path(
    put,
    path = "/api/v1/users/{user}",
    tag = "security",
    operation_id = "set_user",
    request_body = SetUser,
    responses((status = 200, description = "The password is set", body = UserPassword))
)]
pub(crate) async fn set(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    Named(name): Named,
    body: SmallBody,
) -> Result<Response, Problem> {
    refuse_limited(&caller)?;
    if !admin::User::is_valid_name(&name) {
        return Err(Problem::unprocessable("invalid_user_name", admin::User::NAME_RULE));
    }
    let SetUser { password: given } = body.parse()?;
    let password = match &given {
        None => admin::User::new_password(),
        Some(Value::String(text)) if admin::User::is_valid_password(text) => Secret::new(text),
        Some(_) => return Err(Problem::field("password", admin::User::PASSWORD_RULE)),
    };
    gateway.client.set_password(&caller, &name, &password).await?;
    let password = given.is_none().then(|| password.expose().to_owned());
    Ok((no_store(), Json(UserPassword { name, password })).into_response())
}

/// Delete a user
///
/// Its API tokens and sessions end. Its ACLs stay, and so do its open Kafka connections and its processors.
#[utoipa::path(
    delete,
    path = "/api/v1/users/{user}",
    tag = "security",
    operation_id = "delete_user",
    responses((status = 204, description = "The user was deleted"))
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    Named(name): Named,
) -> Result<StatusCode, Problem> {
    refuse_limited(&caller)?;
    let user = gateway
        .client
        .list_users(&caller)
        .await?
        .into_iter()
        .find(|it| it.name == name);
    let user = user.ok_or_else(|| Problem::not_found("unknown_user", format!("user {name} does not exist")))?;
    gateway.client.delete_user(&caller, &user).await?;
    Ok(StatusCode::NO_CONTENT)
}
