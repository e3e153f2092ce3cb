//! Generates the OpenAPI document, and tests that the committed one is equal.
//!
//! General information is defined here and the rest comes from the routes.

use std::path::Path;

use gateway::bodies::JSON;
use gateway::problem::PROBLEM_JSON;
use gateway::rest_proxy_errors::{REGISTRY_JSON, Version};
use utoipa::PartialSchema;
use utoipa::openapi::path::{Operation, Parameter, ParameterIn};
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{
    ComponentsBuilder, Content, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, Ref, RefOr, Response,
    ResponseBuilder,
};

const DESCRIPTION: &str = "HTTP API for topics, records, consumer groups and plugins. Errors are problem documents (RFC 9457) with a \
     stable `code`. JSON values in records are stored and returned exactly as sent, so numbers keep every digit.";
/// The extension of a response that has the content types which a request must ask for. It has the form of `content`.
const OTHER_CONTENT: &str = "x-other-content";
/// The API reference lists the operations in this order.
const TAGS: &[(&str, &str)] = &[
    ("records", "Produce, consume and delete records"),
    ("topics", "Topics and their configuration"),
    ("groups", "Consumer groups"),
    ("queues", "Work queues on share groups"),
    ("transactions", "Atomic writes, and the transactions of all producers"),
    ("schemas", "The schema registry, with the API of Confluent's"),
    ("pipelines", "Plan, apply and monitor pipelines"),
    ("sources", "Incoming webhooks"),
    ("sinks", "Deliver records to other systems, and list connections"),
    ("processors", "Deploy, test, monitor and pause stream processors"),
    ("modules", "WebAssembly modules and topic plugins"),
    ("stats", "Rates, sizes, lag and faults, with seven days of history"),
    ("cluster", "The cluster and its brokers"),
    ("security", "Logins, API tokens, users, ACLs and quotas"),
    ("operations", "Health checks, metrics and API documentation"),
];

/// An operation describes these itself only if it has more to say.
const PATH_PARAMETERS: [(&str, &str); 15] = [
    ("context", "The context's name, such as `.test`"),
    ("guid", "The schema's GUID"),
    ("id", "The schema's id"),
    ("namespace", "The cluster's id, or `-`"),
    ("resource", "The topic's name"),
    ("subject", "The subject's name, such as `orders-value`"),
    ("version", "The version's number, or `latest`"),
    ("group", "The group's name"),
    ("name", "The processor's name"),
    ("node", "The node's id"),
    ("sha256", "The SHA-256 of the module's bytes"),
    ("token_id", "The token's id"),
    ("topic", "The topic's name"),
    ("transactional_id", "The producer's transactional id"),
    ("user", "The user's name, without `User:`"),
];

/// The query parameters that the registry's routes share.
const REGISTRY_PARAMETERS: [(&str, &str); 16] = [
    ("defaultToGlobal", "Include what the subject inherits"),
    ("deleted", "Include soft-deleted versions"),
    ("deletedOnly", "List only what is soft-deleted"),
    ("force", "Allow `IMPORT` beside existing versions"),
    (
        "format",
        "`serialized` gives Protobuf as a descriptor in base64, and `resolved` Avro with its references written out",
    ),
    ("key", "The name of a property. It can be repeated."),
    ("latestOnly", "List only the latest version of each subject"),
    ("limit", "The most entries to return, or -1 for all"),
    (
        "normalize",
        "Sort what has no meaningful order, so that equivalent texts are one schema",
    ),
    ("offset", "The entries to skip"),
    (
        "permanent",
        "Remove what is soft-deleted for good. Records with these schemas can no longer be decoded.",
    ),
    ("recursive", "For a context, also remove the modes of its subjects"),
    ("subject", "A subject in the context of the id"),
    (
        "subjectPrefix",
        "The start of the subjects' names. `:*:` before it stands for all contexts.",
    ),
    ("value", "The value of the property that `key` names"),
    ("verbose", "Return the reasons"),
];

/// The document without its routes.
fn frame() -> OpenApi {
    let info = InfoBuilder::new()
        .title("Millstream")
        .description(Some(DESCRIPTION))
        .version(env!("CARGO_PKG_VERSION"))
        .license(Some(
            LicenseBuilder::new()
                .name("Apache-2.0")
                .identifier(Some("Apache-2.0"))
                .build(),
        ));
    let tags = TAGS
        .iter()
        .map(|(name, description)| TagBuilder::new().name(*name).description(Some(*description)).build());
    let components = ComponentsBuilder::new()
        .security_scheme("password", SecurityScheme::Http(Http::new(HttpAuthScheme::Basic)))
        .security_scheme("token", SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer)));
    // The empty requirement is for a node without logins.
    let logins = ["password", "token"].map(|name| SecurityRequirement::new(name, Vec::<String>::new()));
    OpenApiBuilder::new()
        .info(info.build())
        .components(Some(components.build()))
        .security(Some([SecurityRequirement::default()].into_iter().chain(logins)))
        .tags(Some(tags.collect::<Vec<_>>()))
        .build()
}

/// The OpenAPI 3.1.0 document of the HTTP API.
fn openapi() -> OpenApi {
    let mut document = frame();
    for part in [
        gateway::routes::openapi(),
        management_api::openapi(),
        confluent_api::openapi(),
    ] {
        document.paths.merge(part.paths);
        let schemas = part.components.unwrap().schemas;
        document.components.as_mut().unwrap().schemas.extend(schemas);
    }

    for (path, item) in &mut document.paths.paths {
        let operations = [
            &mut item.get,
            &mut item.put,
            &mut item.post,
            &mut item.delete,
            &mut item.options,
            &mut item.patch,
        ];
        for operation in operations.into_iter().flatten() {
            complete_operation(operation, path);
        }
    }
    document
}

fn complete_operation(operation: &mut Operation, path: &str) {
    add_path_parameters(operation, path);

    let responses = &mut operation.responses.responses;
    responses.values_mut().for_each(name_problem_type);
    responses.values_mut().for_each(separate_other_content);
    if path.starts_with("/api/") {
        responses.entry("default".to_owned()).or_insert_with(failure);
    }

    if Version::of(&hyper::Method::GET, path) == Some(Version::Registry) {
        complete_registry_operation(operation);
    }
}

fn add_path_parameters(operation: &mut Operation, path: &str) {
    for (name, description) in PATH_PARAMETERS {
        let is_described = |it: &RefOr<Parameter>| matches!(it, RefOr::T(it) if it.name == name && it.parameter_in == ParameterIn::Path);
        if !path.contains(&format!("{{{name}}}")) || operation.parameters.iter().flatten().any(is_described) {
            continue;
        }
        let mut parameter = Parameter::new(name);
        parameter.description = Some(description.to_owned());
        parameter.schema = Some(if name == "node" {
            i32::schema()
        } else {
            String::schema()
        });
        operation
            .parameters
            .get_or_insert_default()
            .insert(0, RefOr::T(parameter));
    }
}

fn complete_registry_operation(operation: &mut Operation) {
    for parameter in operation.parameters.iter_mut().flatten() {
        if let RefOr::T(it) = parameter
            && it.description.is_none()
        {
            let (_, description) = REGISTRY_PARAMETERS.iter().find(|(name, _)| *name == it.name).unwrap();
            it.description = Some((*description).to_owned());
        }
    }
    let content = Content::new(Some(Ref::from_schema_name("RegistryError")));
    let failure = ResponseBuilder::new()
        .description("The request failed")
        .content(REGISTRY_JSON, content);
    let responses = &mut operation.responses.responses;
    responses.insert("default".to_owned(), failure.into());
    for response in responses.values_mut() {
        if let RefOr::T(it) = response {
            it.content = it
                .content
                .values()
                .map(|it| (REGISTRY_JSON.to_owned(), it.clone()))
                .collect();
        }
    }
}

fn name_problem_type(response: &mut RefOr<Response>) {
    let RefOr::T(response) = response else { return };
    let problem = RefOr::T(Content::new(Some(Ref::from_schema_name("Problem"))));
    if response.content.values().any(|it| *it == problem) {
        response.content = [(PROBLEM_JSON.to_owned(), problem)].into();
    }
}

/// Leaves only JSON in the `content` of a response that lists it first, as its default.
///
/// Generators assume that any listed type can arrive. They would make the result a union with a string, or name all types in
/// `accept` and then wait for the end of an event stream.
fn separate_other_content(response: &mut RefOr<Response>) {
    let RefOr::T(response) = response else { return };
    let is_json_by_default = response.content.keys().next().is_some_and(|first| first == JSON);
    if !is_json_by_default || response.content.len() == 1 {
        return;
    }

    let others = serde_json::to_value(response.content.split_off(1)).expect("the document is plain data");
    let extensions = response.extensions.get_or_insert_default();
    extensions.insert(OTHER_CONTENT.to_owned(), others);
}

/// The default response of an operation that does not describe its own.
fn failure() -> RefOr<Response> {
    let content = Content::new(Some(Ref::from_schema_name("Problem")));
    ResponseBuilder::new()
        .description("The request failed")
        .content(PROBLEM_JSON, content)
        .into()
}

/// The document as served and as committed in `openapi/millstream.json`.
fn openapi_text() -> String {
    let mut text = openapi().to_pretty_json().expect("the document is plain data");
    text.push('\n');
    text
}

/// `UPDATE=1` regenerates the file.
#[test]
fn the_committed_document_is_the_one_that_is_served() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../openapi/millstream.json");
    let text = openapi_text();
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, &text).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        kept == text,
        "openapi/millstream.json is not what the routes say: `cargo xtask openapi` writes it"
    );
}

fn references<'a>(value: &'a serde_json::Value, found: &mut Vec<&'a str>) {
    match value {
        serde_json::Value::Object(members) => {
            found.extend(members.get("$ref").and_then(|reference| reference.as_str()));
            members.values().for_each(|member| references(member, found));
        }
        serde_json::Value::Array(items) => items.iter().for_each(|item| references(item, found)),
        _ => {}
    }
}

#[test]
fn every_reference_resolves() {
    let document: serde_json::Value = serde_json::from_str(&openapi_text()).unwrap();
    let mut found = Vec::new();
    references(&document, &mut found);
    assert!(found.len() > 20, "{found:?}");
    for reference in found {
        let pointer = reference.strip_prefix('#').unwrap();
        assert!(document.pointer(pointer).is_some(), "{reference}");
    }
}

#[test]
fn the_document_is_openapi_3_1_with_unique_operation_ids() {
    let document: serde_json::Value = serde_json::from_str(&openapi_text()).unwrap();
    assert_eq!(document["openapi"], "3.1.0");
    let mut names = std::collections::BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            let name = operation["operationId"].as_str().unwrap();
            assert!(names.insert(name.to_owned()), "{method} {path}");
            assert!(operation["summary"].is_string(), "{method} {path}");
        }
    }
}
