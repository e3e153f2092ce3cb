//! `POST /api/v1/pipeline-plan`: what applying a file would do. A pipeline's own routes answer with the same plan.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use plugin::{Descriptor, Digest, ModuleInfo, Parameter, World};
use processors::{PipelineFile, Plan, PlanAction};
use schemas::store::Candidate;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::bodies::JsonBody;
use crate::fields::parsed;
use crate::gateway::Gateway;
use crate::problem::{PipelineError, Problem};
use crate::routes::parameters::Caller;

/// Room for a file as a JSON string, and the descriptions of its modules.
const REQUEST_BYTES_MAX: usize = 4 << 20;

/// What applying a pipeline does.
#[derive(Serialize, ToSchema)]
pub(crate) struct PipelinePlan {
    name: String,
    /// The version afterwards. A change of comments keeps it.
    #[schema(minimum = 1)]
    version: u64,
    #[schema(inline)]
    action: PipelineAction,
    /// The change cannot keep the state, and is refused without `replay`.
    needs_replay: bool,
    changes: Vec<String>,
    /// Why state is lost.
    loses_state: Vec<String>,
    create_topics: Vec<PlannedTopic>,
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum PipelineAction {
    Create,
    Update,
    Replay,
    None,
}

/// A topic that a pipeline creates. A replay creates its changelogs and repartition topics again.
#[derive(Serialize, ToSchema)]
pub(crate) struct PlannedTopic {
    name: String,
    partitions: u32,
    /// It is deleted with the pipeline.
    internal: bool,
}

impl PipelinePlan {
    pub(super) fn show(plan: Plan) -> Self {
        let topics = plan.create_topics.iter().map(|topic| PlannedTopic {
            name: topic.name.to_string(),
            partitions: topic.partitions.unwrap_or(1),
            internal: plan.internal_topics.contains(&topic.name),
        });
        PipelinePlan {
            create_topics: topics.collect(),
            name: plan.name.to_string(),
            version: plan.version,
            action: match plan.action {
                PlanAction::Create => PipelineAction::Create,
                PlanAction::Update => PipelineAction::Update,
                PlanAction::Replay => PipelineAction::Replay,
                PlanAction::None => PipelineAction::None,
            },
            needs_replay: plan.needs_replay,
            changes: plan.changes,
            loses_state: plan.loses_state,
            warnings: plan.warnings,
        }
    }
}

/// An error response with the fields of `Problem`. If `code` is `invalid_pipeline`, `errors` has the mistakes in the text.
#[derive(ToSchema)]
#[allow(dead_code, reason = "it only describes a response in the OpenAPI document")]
pub(crate) struct InvalidPipeline {
    status: u16,
    code: String,
    detail: String,
    #[schema(nullable = false)]
    errors: Option<Vec<PipelineError>>,
}

/// A file with `topics` and `pipelines`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlanFile {
    text: String,
    /// The SHA-256 for each path of a module in the text.
    #[serde(default)]
    modules: BTreeMap<String, String>,
    /// Modules that are not uploaded yet. Whether they accept their `config` is checked only afterwards.
    #[serde(default)]
    new_modules: Vec<NewModule>,
    /// By subject: schemas that are not registered yet.
    #[serde(default)]
    new_schemas: BTreeMap<String, NewSchema>,
    /// The user as whom the pipelines would run. Only a super user may name another than the caller.
    owner: Option<String>,
}

/// A schema without references.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSchema {
    text: String,
    /// `AVRO`, `PROTOBUF` or `JSON`.
    #[schema(value_type = String)]
    format: schemas::Format,
}

/// What a module declares.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewModule {
    sha256: String,
    /// The plugin kind, as in `Module`.
    world: String,
    name: String,
    stores: Vec<String>,
    parameters: Vec<NewParameter>,
}

/// A configuration parameter of a module.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewParameter {
    name: String,
    doc: String,
    default: Option<String>,
    required: bool,
}

impl NewModule {
    fn read(self) -> Result<ModuleInfo, Problem> {
        let world = World::ALL.into_iter().find(|it| it.name() == self.world);
        let parameters = self.parameters.into_iter().map(|it| Parameter {
            name: it.name,
            doc: it.doc,
            fallback: it.default,
            required: it.required,
            secret: false,
        });
        Ok(ModuleInfo {
            digest: parsed("new_modules", self.sha256.parse::<Digest>())?,
            size_bytes: 0,
            world: parsed("new_modules", world.ok_or("`world` is no kind of plugin"))?,
            descriptor: Descriptor {
                name: self.name,
                stores: self.stores,
                parameters: parameters.collect(),
                ..Descriptor::default()
            },
        })
    }
}

/// What applying a file does.
#[derive(Serialize, ToSchema)]
pub(crate) struct FilePlan {
    /// The declared topics that must be created or changed first.
    topics: Vec<DeclaredTopic>,
    /// In the order in which they must be applied.
    pipelines: Vec<PipelinePlan>,
    warnings: Vec<String>,
}

/// A topic that differs from the file.
#[derive(Serialize, ToSchema)]
pub(crate) struct DeclaredTopic {
    name: String,
    /// Null for a new topic.
    #[schema(required)]
    current_partitions: Option<u32>,
    partitions: u32,
    /// Null unless the topic is new and the file gives one.
    #[schema(required)]
    replication_factor: Option<u16>,
    /// The values to set.
    configs: BTreeMap<String, String>,
}

/// Plan a file of pipelines
///
/// Changes nothing. A pipeline may read a topic that the file declares, or that another of its pipelines creates. To carry out the
/// plan, upload the modules, register the schemas, change the topics, and apply each pipeline.
#[schema_attributes::operation(
    tag = "pipelines",
    operation_id = "plan_pipeline_file",
    request_body = PlanFile,
    responses(
        (status = 200, description = "The plan", body = FilePlan),
        (status = 422, description = "The file is invalid", body = InvalidPipeline, content_type = "application/problem+json"),
    )
)]
pub(crate) async fn plan_file(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    body: JsonBody<REQUEST_BYTES_MAX>,
) -> Result<Json<FilePlan>, Problem> {
    let wanted: PlanFile = body.parse()?;
    let context = crate::routes::accounts::as_owner(&gateway, context, wanted.owner.as_deref())?;
    let mut file = PipelineFile {
        text: wanted.text,
        modules: BTreeMap::new(),
        new_modules: Vec::new(),
        new_schemas: BTreeMap::new(),
    };
    for (subject, NewSchema { text, format }) in wanted.new_schemas {
        let candidate = Candidate {
            schema: Some(text),
            schema_type: format,
            ..Candidate::default()
        };
        file.new_schemas.insert(subject, candidate);
    }
    for (path, digest) in wanted.modules {
        file.modules.insert(path, parsed("modules", digest.parse::<Digest>())?);
    }
    for module in wanted.new_modules {
        file.new_modules.push(module.read()?);
    }
    let plan = gateway.plugins.plan_file(&context, file).await?;
    let topics = plan.topics.into_iter().map(|topic| DeclaredTopic {
        name: topic.name.to_string(),
        current_partitions: topic.current_partitions,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: topic.configs,
    });
    Ok(Json(FilePlan {
        topics: topics.collect(),
        pipelines: plan.pipelines.into_iter().map(PipelinePlan::show).collect(),
        warnings: plan.warnings,
    }))
}
