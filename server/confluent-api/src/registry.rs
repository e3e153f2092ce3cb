//! The API of Confluent's Schema Registry, at the root of the HTTP port. docs/guides/schemas.md describes it.
//!
//! Its clients send parameters that other registries do not know, and `True` for `true`. So unknown parameters and fields are ignored.

pub(super) mod browsing;
mod documents;
pub(super) mod ids;
pub(super) mod settings;
pub(super) mod subjects;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use gateway::Gateway;
use gateway::bodies::JsonBody;
use gateway::problem::Problem;
use gateway::rest_proxy_errors::REGISTRY_JSON;
use gateway::routes::parameters::caller_of;
use gateway::schema_access::SchemaUser;
use registry::Registry;
use schemas::store::{Candidate, Code, DEFAULT_CONTEXT, Deleted, Store, in_context};
use security::Operation;
use serde::Serialize;
use serde::de::DeserializeOwned;

const IN_CONTEXTS: [&str; 5] = ["/subjects", "/schemas", "/compatibility", "/config", "/mode"];

/// What a request names, and who makes it.
pub(crate) struct Call {
    gateway: Gateway,
    user: SchemaUser,
    path: BTreeMap<String, String>,
    query: Vec<(String, String)>,
}

/// A body in any of the registry's content types.
pub(crate) struct Body(JsonBody<{ usize::MAX }>);

/// A trailing slash is ignored, and `/contexts/{context}` before a path puts its subjects into that context.
pub(super) fn aliases(path: &str) -> Vec<String> {
    if !IN_CONTEXTS.iter().any(|prefix| path.starts_with(prefix)) {
        return Vec::new();
    }
    vec![
        format!("{path}/"),
        format!("/contexts/{{context}}{path}"),
        format!("/contexts/{{context}}{path}/"),
    ]
}

pub(super) fn root_for(headers: &HeaderMap) -> Option<Response> {
    let mut accepted = headers.get_all(ACCEPT).iter().filter_map(|it| it.to_str().ok());
    accepted
        .any(|it| it.contains("application/vnd.schemaregistry"))
        .then(|| answer(serde_json::json!({})))
}

fn answer(document: impl Serialize) -> Response {
    ([(CONTENT_TYPE, REGISTRY_JSON)], Json(document)).into_response()
}

impl FromRequestParts<Gateway> for Call {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Gateway) -> Result<Self, Problem> {
        let (Path(path), Query(query)) = (
            Path::from_request_parts(parts, gateway).await?,
            Query::try_from_uri(&parts.uri)?,
        );
        let user = SchemaUser::new(&gateway.client, caller_of(parts));
        let call = Call {
            gateway: gateway.clone(),
            user,
            path,
            query,
        };
        let is_invalid = |name: &&str| call.parameter(name).is_some_and(|it| it.parse::<i32>().is_err());
        match ["limit", "offset"].into_iter().find(is_invalid) {
            Some(name) => Err(Problem::invalid(format!("`{name}` must be a whole number"))),
            None => Ok(call),
        }
    }
}

impl FromRequest<Gateway> for Body {
    type Rejection = Problem;

    async fn from_request(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        JsonBody::read(request, gateway).await.map(Body)
    }
}

impl Body {
    /// `code` is for JSON that has the wrong content.
    fn parse<T: DeserializeOwned>(&self, code: Code) -> Result<T, Problem> {
        self.0.parse().map_err(|problem| match problem.code() {
            gateway::problem::Code::Own("malformed_json") => problem,
            _ => code.because(problem.detail()).into(),
        })
    }
}

impl Call {
    fn registry(&self) -> &Arc<Registry> {
        &self.gateway.plugins.registry
    }

    fn named(&self, name: &str) -> &str {
        self.path.get(name).map_or("", String::as_str)
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
    }

    fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    fn deleted(&self) -> Deleted {
        match (self.flag("deletedOnly"), self.flag("deleted")) {
            (true, _) => Deleted::Only,
            (_, true) => Deleted::Included,
            _ => Deleted::Hidden,
        }
    }

    /// Puts a subject into the context of the path.
    fn qualify(&self, subject: &str) -> String {
        in_context(
            self.path.get("context").map_or(DEFAULT_CONTEXT, String::as_str),
            subject,
        )
    }

    /// The subject or the context whose settings the path names.
    fn scope(&self) -> String {
        self.qualify(self.named("subject"))
    }

    /// The subject that the path names, or the one for which that is an alias. The route's rule has only covered the former.
    async fn subject(&self, operation: Option<Operation>) -> Result<String, Problem> {
        self.unaliased(&*self.registry().current().await?, operation)
    }

    /// For the routes that a worker serves too, so that a file of pipelines can bring its schemas.
    async fn subject_of_candidate(&self, operation: Operation) -> Result<String, Problem> {
        self.unaliased(&*self.registry().load(&[]).await?, Some(operation))
    }

    fn unaliased(&self, store: &Store, operation: Option<Operation>) -> Result<String, Problem> {
        let subject = self.scope();
        match store.alias(&subject) {
            Some(target) => operation
                .map_or(Ok(()), |it| self.user.check(it, &target))
                .map(|()| target),
            None => Ok(subject),
        }
    }

    /// Without a context in the path, it covers all.
    fn prefix(&self) -> String {
        match self.parameter("subjectPrefix").filter(|it| !it.is_empty()) {
            Some(prefix) if prefix.starts_with(":*:") => prefix.to_owned(),
            None if !self.path.contains_key("context") => ":*:".to_owned(),
            prefix => self.qualify(prefix.unwrap_or_default()),
        }
    }

    async fn candidate(&self, subject: &str, body: &Body) -> Result<Candidate, Problem> {
        let candidate = Candidate {
            normalizes: self.flag("normalize"),
            ..body.parse(Code::InvalidSchema)?
        };
        if !candidate.references.is_empty() {
            self.user
                .check_references(&*self.registry().current().await?, subject, &candidate)?;
        }
        Ok(candidate)
    }

    /// A negative `limit` means all.
    fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let number = |name| self.parameter(name).and_then(|it| it.parse().ok());
        items
            .into_iter()
            .skip(number("offset").unwrap_or(0))
            .take(number("limit").unwrap_or(usize::MAX))
            .collect()
    }
}
