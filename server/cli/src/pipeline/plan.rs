//! Asks a node what applying a file would do.

use std::collections::BTreeMap;

use anyhow::Context;
use api::pipeline_plans::{FilePlan, NewModule, NewParameter, NewSchema, PipelineError, PlanFile};
use hyper::Method;
use pipeline::file::FileError;
use serde_json::{Value, json};

use super::file::Source;
use crate::http::{HttpClient, HttpError, Payload, document};

pub(super) struct Plan {
    pub(super) file: FilePlan,
    /// The paths of the modules that the node lacks.
    pub(super) uploads: Vec<String>,
    /// The schemas that the registry lacks, by subject.
    pub(super) schemas: BTreeMap<String, NewSchema>,
    /// All of it, for `--output json`.
    pub(super) json: Value,
}

impl Plan {
    pub(super) fn new(
        mut response: Value,
        uploads: Vec<String>,
        schemas: BTreeMap<String, NewSchema>,
    ) -> anyhow::Result<Self> {
        anyhow::ensure!(response.is_object(), "the response is no plan");
        let file = document(&response)?;
        response["uploads"] = json!(uploads);
        response["schemas"] = json!(schemas);
        Ok(Plan {
            file,
            uploads,
            schemas,
            json: response,
        })
    }

    pub(super) async fn ask(api: &HttpClient, source: &Source, owner: Option<&str>) -> anyhow::Result<Self> {
        let mut request = PlanFile {
            text: source.text.clone(),
            modules: BTreeMap::new(),
            new_modules: Vec::new(),
            new_schemas: BTreeMap::new(),
            owner: owner.map(str::to_owned),
        };

        let mut uploads = Vec::new();
        for (written, module) in &source.modules {
            request.modules.insert(written.clone(), module.digest.to_string());
            if !api.exists(&format!("/api/v1/modules/{}", module.digest)).await? {
                let described = describe(&module.bytes).with_context(|| format!("loading {written}"))?;
                request.new_modules.push(described);
                uploads.push(written.clone());
            }
        }

        for file in source.schemas() {
            if let Some(new) = file.plan(api).await? {
                let schema = document(&json!({"text": new["schema"], "format": new["schemaType"]}))?;
                request.new_schemas.insert(file.subject, schema);
            }
        }

        // To add a table to a pipeline, the node reads its whole output.
        let patient = api.waiting_for_backlog();
        let asking = patient.send(Method::POST, "/api/v1/pipeline-plan", Payload::Json(json!(request)));
        let (_, response) = asking.await.map_err(|error| match error.downcast_ref::<HttpError>() {
            Some(HttpError::InvalidPipeline { errors, .. }) => {
                source.refusal(&Vec::from_iter(errors.iter().map(file_error)))
            }
            _ => error,
        })?;
        Plan::new(response, uploads, request.new_schemas)
    }
}

/// A plan uploads nothing, so the module is loaded here.
fn describe(module: &[u8]) -> anyhow::Result<NewModule> {
    let module = crate::wasm::load_module(module)?;
    let info = module.info();
    let parameters = info.descriptor.parameters.iter().map(|parameter| NewParameter {
        name: parameter.name.clone(),
        doc: parameter.doc.clone(),
        default: parameter.fallback.clone(),
        required: parameter.required,
    });

    Ok(NewModule {
        sha256: info.digest.to_string(),
        world: info.world.name().to_owned(),
        name: info.descriptor.name.clone(),
        stores: info.descriptor.stores.clone(),
        parameters: parameters.collect(),
    })
}

fn file_error(error: &PipelineError) -> FileError {
    FileError {
        line: error.line,
        column: error.column,
        message: error.message.clone(),
        corrected_line: error.corrected_line.clone(),
    }
}
