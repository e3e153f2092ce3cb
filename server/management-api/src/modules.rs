//! Routes to upload, list, describe and delete modules.

use api::modules::{Module, ModuleParameter, ModuleUsers, Modules};
use axum::Json;
use axum::extract::State;
use axum::http::header::LOCATION;
use axum::http::{HeaderName, StatusCode};
use deployment::running::ModuleUser;
use gateway::Gateway;
use gateway::bodies::{ModuleBody, RawBytes};
use gateway::problem::{Document, Problem};
use gateway::routes::parameters::NamedModule;
use plugin::script::{Script, UPLOADED_FILE};
use plugin::{ModuleInfo, Parameter};
use serde::Serialize;
use utoipa::ToSchema;

use crate::pipelines::preview::await_turn;
use crate::processors::status_of;

/// The text of a JavaScript file.
#[derive(Serialize, ToSchema)]
pub(crate) struct ModuleSource {
    code: String,
}

fn show_module(gateway: &Gateway, info: &ModuleInfo) -> Module {
    let mut used_by = ModuleUsers::default();
    for user in gateway.plugins.users(&info.digest) {
        match user {
            ModuleUser::Processor(name) => used_by.processors.push(name.to_string()),
            ModuleUser::Topic { name, .. } => used_by.topics.push(name.to_string()),
        }
    }
    used_by.topics.dedup();
    Module {
        sha256: info.digest.to_string(),
        size: info.size_bytes,
        world: info.world.name().to_owned(),
        name: info.descriptor.name.clone(),
        version: info.descriptor.version.clone(),
        doc: info.descriptor.doc.clone(),
        parameters: info.descriptor.parameters.iter().map(show_parameter).collect(),
        used_by,
    }
}

fn show_parameter(parameter: &Parameter) -> ModuleParameter {
    ModuleParameter {
        name: parameter.name.clone(),
        doc: parameter.doc.clone(),
        default: parameter.fallback.clone(),
        required: parameter.required,
        secret: parameter.secret,
    }
}

type Uploaded = (StatusCode, [(HeaderName, String); 1], Json<Module>);

/// Upload a module
///
/// The body is a WebAssembly component, or JavaScript with the content type `text/javascript`, which is stored with its interpreter.
/// The node validates it, compiles it and reads its descriptor before storing it.
/// If it is rejected, `code` gives the reason. Uploading an existing module changes nothing.
#[utoipa::path(
    post,
    path = "/api/v1/modules",
    tag = "modules",
    operation_id = "upload_module",
    // Most generators need the schema to send bytes. That for TypeScript takes it for a string, and needs a type without one.
    request_body(
        description = "A component of at most 64 MiB, or a script of at most 1 MiB",
        content((RawBytes = "application/octet-stream"), ("application/wasm"), ("text/javascript"))
    ),
    responses(
        (status = 200, description = "The module already exists", body = Module),
        (status = 201, description = "The module was stored and is ready to use", body = Module),
        (status = 422, description = "The module is invalid", body = Document),
    )
)]
pub(crate) async fn upload(State(gateway): State<Gateway>, body: ModuleBody) -> Result<Uploaded, Problem> {
    let module = if body.is_script {
        gateway
            .plugins
            .script_module(Script::of_file(UPLOADED_FILE, &body.bytes)?)
            .await?
    } else {
        body.bytes.clone()
    };

    let (stored, info) = gateway.plugins.upload(&module).await?;
    let location = format!("/api/v1/modules/{}", info.digest);
    Ok((
        status_of(stored),
        [(LOCATION, location)],
        Json(show_module(&gateway, &info)),
    ))
}

/// List modules
#[utoipa::path(
    get,
    path = "/api/v1/modules",
    tag = "modules",
    operation_id = "list_modules",
    responses((status = 200, description = "All modules", body = Modules))
)]
pub(crate) async fn list(State(gateway): State<Gateway>) -> Json<Modules> {
    let modules = gateway.plugins.modules();
    Json(Modules {
        modules: modules.iter().map(|info| show_module(&gateway, info)).collect(),
    })
}

/// Describe a module
#[utoipa::path(
    get,
    path = "/api/v1/modules/{sha256}",
    tag = "modules",
    operation_id = "describe_module",
    responses((status = 200, description = "The module", body = Module))
)]
pub(crate) async fn describe(
    State(gateway): State<Gateway>,
    NamedModule(digest): NamedModule,
) -> Result<Json<Module>, Problem> {
    let info = gateway
        .plugins
        .module(&digest)
        .ok_or_else(|| processors::Error::unknown_module(&digest))?;
    Ok(Json(show_module(&gateway, &info)))
}

/// Get a script's source
///
/// Returns the text of a module that was uploaded as a JavaScript file. It needs the right to upload modules.
#[utoipa::path(
    get,
    path = "/api/v1/modules/{sha256}/source",
    tag = "modules",
    operation_id = "read_module_source",
    responses(
        (status = 200, description = "The source", body = ModuleSource),
        (status = 404, description = "The module does not exist, or is not a JavaScript file", body = Document),
    )
)]
pub(crate) async fn source(
    State(gateway): State<Gateway>,
    NamedModule(digest): NamedModule,
) -> Result<Json<ModuleSource>, Problem> {
    let turn = await_turn(&gateway).await?;

    match gateway.plugins.module_source(digest, turn).await? {
        Some(code) => Ok(Json(ModuleSource { code })),
        None => {
            let detail = format!("module {digest} was not uploaded as a JavaScript file");
            Err(Problem::not_found("no_source", detail))
        }
    }
}

/// Delete a module
///
/// Fails if a processor or topic uses the module.
#[utoipa::path(
    delete,
    path = "/api/v1/modules/{sha256}",
    tag = "modules",
    operation_id = "delete_module",
    responses(
        (status = 204, description = "The module was deleted"),
        (status = 409, description = "The module is in use; `detail` lists the processors and topics", body = Document),
    )
)]
pub(crate) async fn delete(
    State(gateway): State<Gateway>,
    NamedModule(digest): NamedModule,
) -> Result<StatusCode, Problem> {
    gateway.plugins.delete_module(digest).await?;
    Ok(StatusCode::NO_CONTENT)
}
