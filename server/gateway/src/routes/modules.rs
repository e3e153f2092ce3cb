//! Routes to upload, list, describe and delete modules.

use axum::Json;
use axum::extract::State;
use axum::http::header::LOCATION;
use axum::http::{HeaderName, StatusCode};
use deployment::running::ModuleUser;
use plugin::script::{Script, UPLOADED_FILE};
use plugin::{ModuleInfo, Parameter};
use serde::Serialize;
use utoipa::ToSchema;

use super::parameters::NamedModule;
use super::pipelines::preview::await_turn;
use super::processors::status_of;
use crate::bodies::{ModuleBody, RawBytes};
use crate::gateway::Gateway;
use crate::problem::{Document, Problem};

/// An uploaded WebAssembly module.
#[derive(Serialize, ToSchema)]
pub(crate) struct Module {
    /// The module's identifier: the SHA-256 of its bytes in lowercase hex.
    #[schema(min_length = 64, max_length = 64)]
    sha256: String,
    /// Size in bytes.
    size: u64,
    /// The plugin kind: `partitioner`, `serde`, `validator`, `transform`, `processor`, `joiner`, `keyed-joiner`,
    /// `window-aggregator`, `keyed-aggregator` or `migrating-aggregator`.
    world: &'static str,
    /// The name that the module declares.
    name: String,
    version: String,
    doc: String,
    /// The parameters that can be set in `config`.
    parameters: Vec<ModuleParameter>,
    used_by: ModuleUsers,
}

/// The processors that run a module, and the topics that it is bound to.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct ModuleUsers {
    processors: Vec<String>,
    topics: Vec<String>,
}

/// A configuration parameter of a module.
#[derive(Serialize, ToSchema)]
pub(crate) struct ModuleParameter {
    name: String,
    doc: String,
    /// The value used if the parameter is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    required: bool,
    /// Whether the value is omitted from responses.
    secret: bool,
}

/// All modules, sorted by digest.
#[derive(Serialize, ToSchema)]
pub(crate) struct Modules {
    modules: Vec<Module>,
}

/// The text of a JavaScript file.
#[derive(Serialize, ToSchema)]
pub(crate) struct ModuleSource {
    code: String,
}

impl Module {
    fn show(gateway: &Gateway, info: &ModuleInfo) -> Self {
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
            world: info.world.name(),
            name: info.descriptor.name.clone(),
            version: info.descriptor.version.clone(),
            doc: info.descriptor.doc.clone(),
            parameters: info.descriptor.parameters.iter().map(ModuleParameter::show).collect(),
            used_by,
        }
    }
}

impl ModuleParameter {
    fn show(parameter: &Parameter) -> Self {
        ModuleParameter {
            name: parameter.name.clone(),
            doc: parameter.doc.clone(),
            default: parameter.fallback.clone(),
            required: parameter.required,
            secret: parameter.secret,
        }
    }
}

type Uploaded = (StatusCode, [(HeaderName, String); 1], Json<Module>);

/// Upload a module
///
/// The body is a WebAssembly component, or JavaScript with the content type `text/javascript`, which is stored with its interpreter.
/// The node validates it, compiles it and reads its descriptor before storing it.
/// If it is rejected, `code` gives the reason. Uploading an existing module changes nothing.
#[schema_attributes::operation(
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
        Json(Module::show(&gateway, &info)),
    ))
}

/// List modules
#[schema_attributes::operation(
    tag = "modules",
    operation_id = "list_modules",
    responses((status = 200, description = "All modules", body = Modules))
)]
pub(crate) async fn list(State(gateway): State<Gateway>) -> Json<Modules> {
    let modules = gateway.plugins.modules();
    Json(Modules {
        modules: modules.iter().map(|info| Module::show(&gateway, info)).collect(),
    })
}

/// Describe a module
#[schema_attributes::operation(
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
    Ok(Json(Module::show(&gateway, &info)))
}

/// Get a script's source
///
/// Returns the text of a module that was uploaded as a JavaScript file. It needs the right to upload modules.
#[schema_attributes::operation(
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
#[schema_attributes::operation(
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
