//! The v3 routes for ACLs. They write Kafka's codes as the names of its Java constants, such as `DESCRIBE_CONFIGS`.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use client::http::percent_encoded;
use gateway::bodies::{SmallBody, at_most};
use gateway::problem::Problem;
use gateway::routes::access::{ACLS_MAX, refuse_limited};
use gateway::routes::parameters::Parameters;
use security::acl::{ANY, Acl, Filter, OPERATIONS, RESOURCE_TYPES, code_of, name_of};
use serde::Deserialize;
use serde_json::{Value, json};

use super::scope::{Answer, List, Resource, Scope};

const KIND: &str = "KafkaAcl";
/// The names of the codes from 2 on.
const PATTERN_TYPES: [&str; 3] = ["match", "literal", "prefixed"];
const PERMISSIONS: [&str; 2] = ["deny", "allow"];

/// An entry in a body, or a filter in a query. An empty text is the same as none.
///
/// Unknown fields are refused, because a misspelt one would widen a deletion.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Fields {
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

#[derive(Deserialize)]
struct Batch {
    #[serde(deserialize_with = "at_most::<_, _, ACLS_MAX>")]
    data: Vec<Fields>,
}

pub(super) async fn search(scope: Scope, Parameters(query): Parameters<Fields>) -> Answer<List> {
    let acls = scope.client().list_acls(&scope.context, &query.filter()?).await?;
    scope.list(KIND, acls.iter().map(|acl| document(&scope, acl)))
}

pub(super) async fn create(scope: Scope, body: SmallBody) -> Result<Response, Problem> {
    refuse_limited(&scope.context)?;
    let acl = body.parse::<Fields>()?.entry()?;
    let location = [(LOCATION, url(&scope, &acl))];

    scope.client().create_acls(&scope.context, &[acl]).await?;
    Ok((StatusCode::CREATED, location).into_response())
}

/// If an entry is invalid, none is stored.
pub(super) async fn create_batch(scope: Scope, body: SmallBody) -> Result<StatusCode, Problem> {
    refuse_limited(&scope.context)?;
    let batch: Batch = body.parse()?;
    let acls = batch.data.iter().map(Fields::entry).collect::<Result<Vec<_>, _>>()?;

    scope.client().create_acls(&scope.context, &acls).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn delete(scope: Scope, Parameters(query): Parameters<Fields>) -> Answer {
    refuse_limited(&scope.context)?;
    query.require_codes()?;

    let deleted = scope
        .client()
        .delete_matching_acls(&scope.context, &[query.filter()?])
        .await?;
    let documents = Vec::from_iter(deleted.iter().map(|acl| document(&scope, acl)));
    Ok(Json(json!({"data": documents})))
}

impl Fields {
    fn filter(&self) -> Result<Filter, Problem> {
        let text = |text: &str| (!text.is_empty()).then(|| text.into());
        Ok(Filter {
            resource_type: code("resource_type", &RESOURCE_TYPES, &self.resource_type)?,
            name: text(&self.resource_name),
            pattern_type: code("pattern_type", &PATTERN_TYPES, &self.pattern_type)?,
            principal: text(&self.principal),
            host: text(&self.host),
            operation: code("operation", &OPERATIONS, &self.operation)?,
            permission: code("permission", &PERMISSIONS, &self.permission)?,
        })
    }

    fn entry(&self) -> Result<Acl, Problem> {
        self.require_codes()?;
        let filter = self.filter()?;
        let acl = Acl {
            resource_type: filter.resource_type,
            name: filter.name.ok_or_else(|| missing("resource_name"))?,
            pattern_type: filter.pattern_type,
            principal: filter.principal.ok_or_else(|| missing("principal"))?,
            host: filter.host.ok_or_else(|| missing("host"))?,
            operation: filter.operation,
            permission: filter.permission,
        };

        if [acl.resource_type, acl.pattern_type, acl.operation, acl.permission].contains(&ANY) {
            return Err(Problem::invalid("`ANY` selects ACLs, and cannot be part of one"));
        }
        acl.check().map_err(Problem::invalid)?;
        Ok(acl)
    }

    fn require_codes(&self) -> Result<(), Problem> {
        let codes = [
            ("resource_type", &self.resource_type),
            ("pattern_type", &self.pattern_type),
            ("operation", &self.operation),
            ("permission", &self.permission),
        ];
        let absent = codes.iter().find(|(_, text)| text.is_empty());
        absent.map_or(Ok(()), |(field, _)| Err(missing(field)))
    }
}

fn missing(field: &str) -> Problem {
    Problem::invalid(format!("`{field}` is missing"))
}

fn code(field: &str, names: &[&str], text: &str) -> Result<i8, Problem> {
    if text.is_empty() || text.eq_ignore_ascii_case("any") {
        return Ok(ANY);
    }

    code_of(names, text).ok_or_else(|| {
        let known = Vec::from_iter(names.iter().map(|name| constant(name))).join(", ");
        Problem::invalid(format!("`{field}` must be one of {known}"))
    })
}

/// `DescribeConfigs` becomes `DESCRIBE_CONFIGS`, and `transactional-id` becomes `TRANSACTIONAL_ID`.
fn constant(name: &str) -> String {
    let mut constant = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !constant.is_empty() {
            constant.push('_');
        }
        constant.push(if letter == '-' {
            '_'
        } else {
            letter.to_ascii_uppercase()
        });
    }
    constant
}

fn fields_of(acl: &Acl) -> [(&'static str, String); 7] {
    let name = |names, code| constant(name_of(names, code).unwrap_or("unknown"));
    [
        ("resource_type", name(&RESOURCE_TYPES[..], acl.resource_type)),
        ("resource_name", acl.name.to_string()),
        ("pattern_type", name(&PATTERN_TYPES[..], acl.pattern_type)),
        ("principal", acl.principal.to_string()),
        ("host", acl.host.to_string()),
        ("operation", name(&OPERATIONS[..], acl.operation)),
        ("permission", name(&PERMISSIONS[..], acl.permission)),
    ]
}

/// The search that finds only this entry.
fn url(scope: &Scope, acl: &Acl) -> String {
    let query = fields_of(acl).map(|(name, value)| format!("{name}={}", percent_encoded(&value)));
    format!("{}/acls?{}", scope.url(&Resource::default()), query.join("&"))
}

/// An entry has no resource name in its `metadata`.
fn document(scope: &Scope, acl: &Acl) -> Value {
    let mut document = json!({"kind": KIND, "metadata": {"self": url(scope, acl)}, "cluster_id": scope.cluster_id});
    for (name, value) in fields_of(acl) {
        document[name] = value.into();
    }
    document
}
