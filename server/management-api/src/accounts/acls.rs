//! The routes that list, add and remove ACLs.

use api::tokens::Right;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use gateway::Gateway;
use gateway::bodies::{SmallBody, at_most};
use gateway::problem::Problem;
use gateway::routes::access::{ACLS_MAX, refuse_limited};
use gateway::routes::parameters::Caller;
use security::acl::{
    self, ALLOW, CLUSTER, CLUSTER_NAME, DENY, Filter, Hosts, OPERATIONS, RESOURCE_TYPES, WILDCARD, code_of, name_of,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::principal;

const NAME_BYTES_MAX: usize = 255;

/// An entry that allows or denies a user an operation on a resource.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Acl {
    /// Such as `User:ada`, or `User:*` for all users.
    principal: String,
    #[serde(default)]
    permission: Permission,
    /// Such as `Read`, `Write`, `Describe` or `All`.
    operation: String,
    /// `topic`, `group`, `transactional-id` or `cluster`.
    resource_type: String,
    /// `*` covers all names. The cluster needs none.
    #[serde(default)]
    name: String,
    /// Whether it covers all names that begin with `name`.
    #[serde(default)]
    prefix: bool,
    /// The clients' IP address or CIDR block. The default is `*`.
    #[serde(default)]
    host: String,
}

/// A deny overrides an allow.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Permission {
    #[default]
    Allow,
    Deny,
}

/// A list of ACLs.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Acls {
    #[serde(deserialize_with = "at_most::<_, _, ACLS_MAX>")]
    acls: Vec<Acl>,
}

pub(super) fn show_right(right: &security::Right) -> Right {
    let name = |names, code| name_of(names, code).map_or_else(|| code.to_string(), str::to_owned);
    Right {
        operation: name(&OPERATIONS[..], right.operation),
        resource_type: name(&RESOURCE_TYPES[..], right.resource_type),
        name: right.name.clone(),
        prefix: right.is_prefix,
    }
}

/// Refuses what would be stored and never apply.
pub(super) fn read_new_right(given: &Right) -> Result<security::Right, Problem> {
    let right = read_right(given)?;
    let is_wildcard = right.name == WILDCARD && !right.is_prefix;
    if (right.name.ends_with('*') && !is_wildcard) || right.name.len() > NAME_BYTES_MAX {
        let reason =
            format!("must have at most {NAME_BYTES_MAX} bytes and no * at its end; for a prefix, set `prefix`");
        return Err(Problem::field("name", reason));
    }
    let checked = right.for_everyone().check();
    checked.map(|()| right).map_err(|reason| Problem::field("name", reason))
}

fn read_right(given: &Right) -> Result<security::Right, Problem> {
    let resource_type = resource_type(&given.resource_type)?;
    let operation = code_of(&OPERATIONS, &given.operation);
    let is_cluster = resource_type == CLUSTER && given.name.is_empty();
    Ok(security::Right {
        resource_type,
        name: if is_cluster { CLUSTER_NAME } else { &given.name }.to_owned(),
        is_prefix: given.prefix,
        operation: operation.ok_or_else(|| one_of("operation", &OPERATIONS))?,
    })
}

impl Acl {
    pub(super) fn show(entry: &acl::Acl) -> Self {
        let right = show_right(&security::Right::of(entry));
        Acl {
            principal: entry.principal.to_string(),
            permission: if entry.permission == ALLOW {
                Permission::Allow
            } else {
                Permission::Deny
            },
            operation: right.operation,
            resource_type: right.resource_type,
            name: right.name,
            prefix: right.prefix,
            host: entry.host.to_string(),
        }
    }

    /// An entry that another tool has stored can be removed even if it is of no use.
    fn read(self, is_new: bool) -> Result<acl::Acl, Problem> {
        let right = Right {
            operation: self.operation,
            resource_type: self.resource_type,
            name: self.name,
            prefix: self.prefix,
        };
        let host = if self.host.is_empty() { WILDCARD } else { &self.host };
        if is_new && Hosts::parse(host).is_none() {
            return Err(Problem::field("host", "must be an IP address, a CIDR block or *"));
        }
        let principal = match is_new || !self.principal.contains(':') {
            true => principal("principal", &self.principal)?.to_string(),
            false => self.principal,
        };
        if principal.len() > 4 * NAME_BYTES_MAX {
            return Err(Problem::field("principal", "is too long"));
        }
        Ok(acl::Acl {
            principal: principal.into(),
            host: host.into(),
            permission: if self.permission == Permission::Allow {
                ALLOW
            } else {
                DENY
            },
            ..if is_new {
                read_new_right(&right)?
            } else {
                read_right(&right)?
            }
            .for_everyone()
        })
    }
}

impl Acls {
    fn show(entries: &[acl::Acl]) -> Json<Self> {
        let acls = entries.iter().map(Acl::show).collect();
        Json(Acls { acls })
    }

    fn read(body: &SmallBody, is_new: bool) -> Result<Vec<acl::Acl>, Problem> {
        let Acls { acls } = body.parse()?;
        if acls.is_empty() {
            return Err(Problem::field("acls", "must not be empty"));
        }
        acls.into_iter().map(|it| it.read(is_new)).collect()
    }
}

pub(super) fn resource_type(text: &str) -> Result<i8, Problem> {
    code_of(&RESOURCE_TYPES, text).ok_or_else(|| one_of("resource_type", &RESOURCE_TYPES))
}

fn one_of(field: &str, names: &[&str]) -> Problem {
    Problem::field(field, format!("must be one of {}", names.join(", ")))
}

/// List ACLs
#[utoipa::path(
    get,
    path = "/api/v1/acls",
    tag = "security",
    operation_id = "list_acls",
    responses((status = 200, description = "All ACLs", body = Acls))
)]
pub(crate) async fn list(State(gateway): State<Gateway>, Caller(caller): Caller) -> Result<Json<Acls>, Problem> {
    Ok(Acls::show(
        &gateway.client.list_acls(&caller, &Filter::EVERYTHING).await?,
    ))
}

/// Add ACLs
///
/// A consumer needs Read on its topic and on its group. A producer needs Write on its topic.
#[utoipa::path(
    post,
    path = "/api/v1/acls",
    tag = "security",
    operation_id = "add_acls",
    request_body = Acls,
    responses((status = 201, description = "The ACLs exist", body = Acls))
)]
pub(crate) async fn add(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    body: SmallBody,
) -> Result<(StatusCode, Json<Acls>), Problem> {
    refuse_limited(&caller)?;
    let wanted = Acls::read(&body, true)?;
    gateway.client.create_acls(&caller, &wanted).await?;
    Ok((StatusCode::CREATED, Acls::show(&wanted)))
}

/// Remove ACLs
///
/// Removes exactly these entries. If one of them does not exist, none is removed.
#[utoipa::path(
    post,
    path = "/api/v1/acls/remove",
    tag = "security",
    operation_id = "remove_acls",
    request_body = Acls,
    responses((status = 204, description = "The ACLs were removed"))
)]
pub(crate) async fn remove(
    State(gateway): State<Gateway>,
    Caller(caller): Caller,
    body: SmallBody,
) -> Result<StatusCode, Problem> {
    refuse_limited(&caller)?;
    let wanted = Acls::read(&body, false)?;
    let stored = gateway.client.list_acls(&caller, &Filter::EVERYTHING).await?;
    if let Some(index) = wanted.iter().position(|it| stored.binary_search(it).is_err()) {
        let detail = format!("no ACL equals entry {index}, so none was removed; a wider one may still apply");
        return Err(Problem::not_found("unknown_acl", detail));
    }
    gateway.client.delete_acls(&caller, &wanted).await?;
    Ok(StatusCode::NO_CONTENT)
}
