//! The routes that list and change quotas.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use client::admin::{quota_entity, quota_names};
use gateway::Gateway;
use gateway::bodies::SmallBody;
use gateway::problem::Problem;
use gateway::routes::parameters::Caller;
use security::quotas::QuotaKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const NAME_BYTES_MAX: usize = 1_024;

/// All quotas.
#[derive(Serialize, ToSchema)]
pub(crate) struct Quotas {
    quotas: Vec<Quota>,
}

/// The quotas of a user, a client id, both, or an IP address. `*` gives each name without an entry a quota of its own.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Quota {
    user: Option<String>,
    /// HTTP requests have `http`, and a processor has `processor:NAME`.
    client_id: Option<String>,
    ip: Option<String>,
    /// Limits for each second and broker, by key, such as `producer_byte_rate`. In a change, null removes one.
    values: BTreeMap<String, Option<f64>>,
}

/// List quotas
#[utoipa::path(
    get,
    path = "/api/v1/quotas",
    tag = "security",
    operation_id = "list_quotas",
    responses((status = 200, description = "All quotas", body = Quotas))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(caller): Caller) -> Result<Json<Quotas>, Problem> {
    let quotas = gateway
        .client
        .list_quotas(&caller)
        .await?
        .into_iter()
        .map(|(entity, values)| {
            let [user, client_id, ip] = quota_names(&entity).map(|it| it.map(str::to_owned));
            let values = values.into_iter().map(|(key, value)| (key, Some(value))).collect();
            Quota {
                user,
                client_id,
                ip,
                values,
            }
        });
    Ok(Json(Quotas {
        quotas: quotas.collect(),
    }))
}

/// Set or remove quotas
///
/// Keys that the request omits stay as they are.
#[utoipa::path(
    patch,
    path = "/api/v1/quotas",
    tag = "security",
    operation_id = "alter_quotas",
    request_body = Quota,
    responses((status = 204, description = "The quotas were changed"))
)]
pub(crate) async fn alter(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    let Quota {
        user,
        client_id,
        ip,
        values,
    } = body.parse()?;
    let entity = quota_entity([user, client_id, ip]);
    if entity.is_empty() || entity.values().flatten().any(|it| it.len() > NAME_BYTES_MAX) {
        let reason = format!("or `client_id` or `ip` must be a name of at most {NAME_BYTES_MAX} bytes");
        return Err(Problem::field("user", reason));
    }
    if values.is_empty() || values.keys().any(|key| QuotaKind::from_key(key).is_none()) {
        let keys = QuotaKind::ALL.map(QuotaKind::key).join(", ");
        return Err(Problem::field("values", format!("must have some of the keys {keys}")));
    }
    gateway
        .client
        .alter_quotas(&caller, &entity, &Vec::from_iter(values))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
