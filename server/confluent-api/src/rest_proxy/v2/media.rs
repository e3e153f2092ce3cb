//! The media types of v2. A type such as `application/vnd.kafka.json.v2+json` names the format of keys and values.

use axum::Json;
use axum::extract::{FromRequest, Request};
use axum::http::header::{ACCEPT, CONTENT_TYPE, HeaderName};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use gateway::Gateway;
use gateway::bodies::{JsonBody, SMALL_BYTES_MAX};
use gateway::format::{Embedded, Format};
use gateway::problem::Problem;
use gateway::rest_proxy_errors::V2_JSON;
use serde::{Deserialize, Serialize};

const GENERIC_TYPES: [&str; 4] = [
    V2_JSON,
    "application/vnd.kafka+json",
    "application/json",
    "application/octet-stream",
];

pub(super) const BINARY: Embedded = Embedded::Plain(Format::Base64);
const FORMATS: [(&str, Embedded); 7] = [
    ("binary", BINARY),
    ("json", Embedded::Plain(Format::Json)),
    ("text", Embedded::Plain(Format::Text)),
    ("string", Embedded::Plain(Format::Text)),
    ("avro", Embedded::Schema(schemas::Format::Avro)),
    ("jsonschema", Embedded::Schema(schemas::Format::Json)),
    ("protobuf", Embedded::Schema(schemas::Format::Protobuf)),
];

pub(super) fn named(name: &str) -> Option<Embedded> {
    FORMATS.iter().find(|it| it.0 == name).map(|it| it.1)
}

fn of_type(media_type: &str) -> Option<Embedded> {
    named(
        media_type
            .strip_prefix("application/vnd.kafka.")?
            .strip_suffix(".v2+json")?,
    )
}

pub(super) fn type_of(format: Embedded) -> String {
    let name = FORMATS.iter().find(|it| it.1 == format).map_or("binary", |it| it.0);
    format!("application/vnd.kafka.{name}.v2+json")
}

/// The media types in a header, in lowercase and without parameters.
pub(super) fn types(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = String> {
    let lists = headers
        .get_all(name)
        .into_iter()
        .filter_map(|value| value.to_str().ok());
    let entries = lists.flat_map(|list| list.split(','));
    entries.filter_map(|entry| Some(entry.split(';').next()?.trim().to_ascii_lowercase()))
}

/// The formats that `Accept` names. If there is none, any will do.
pub(super) fn accepted(headers: &HeaderMap) -> Vec<Embedded> {
    types(headers, ACCEPT).filter_map(|it| of_type(&it)).collect()
}

pub(super) fn answer(document: impl Serialize) -> Response {
    ([(CONTENT_TYPE, V2_JSON)], Json(document)).into_response()
}

/// A request body in one of the media types of v2.
pub(super) struct Body<const BYTES_MAX: usize = SMALL_BYTES_MAX> {
    pub(super) json: JsonBody<BYTES_MAX>,
    /// `None` for a generic type.
    pub(super) embedded: Option<Embedded>,
}

impl<const BYTES_MAX: usize> Body<BYTES_MAX> {
    /// An empty body counts as `{}`.
    pub(super) fn parse<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Problem> {
        let invalid = |detail| Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid_field", detail);
        if matches!(self.json.bytes.trim_ascii(), b"" | b"null") {
            return serde_json::from_str("{}").map_err(|_| invalid("this request needs a body".to_owned()));
        }
        self.json.parse().map_err(|problem| match problem.code() {
            gateway::problem::Code::Own("malformed_json") => problem,
            _ => invalid(problem.detail().to_owned()),
        })
    }
}

impl<const BYTES_MAX: usize> FromRequest<Gateway> for Body<BYTES_MAX> {
    type Rejection = Problem;

    async fn from_request(request: Request, gateway: &Gateway) -> Result<Self, Problem> {
        // Only a GET gets here without a content type. Of a list, a browser would go by the last entry.
        let said: Vec<String> = types(request.headers(), CONTENT_TYPE).collect();
        let embedded = match &said[..] {
            [] => Some(None),
            [media_type] if GENERIC_TYPES.contains(&media_type.as_str()) => Some(None),
            [media_type] => of_type(media_type).map(Some),
            _ => None,
        };
        let embedded = embedded.ok_or_else(|| {
            let detail = format!(
                "the content type must be {V2_JSON}, or a type such as {}",
                type_of(Embedded::Plain(Format::Json))
            );
            Problem::of_status(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail)
        })?;
        Ok(Body {
            json: JsonBody::read(request, gateway).await?,
            embedded,
        })
    }
}
