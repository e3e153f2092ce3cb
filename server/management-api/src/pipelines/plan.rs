//! `POST /api/v1/pipeline-plan`: what applying a file would do. A pipeline's own routes answer with the same plan.

use std::collections::BTreeMap;

use api::pipeline_plans::{
    DeclaredTopic, FilePlan, InvalidPipeline, NewModule, NewSchema, PipelineAction, PipelinePlan, PlanFile,
    PlannedStage, PlannedStep, PlannedTopic, StageOutput,
};
use axum::Json;
use axum::extract::State;
use gateway::Gateway;
use gateway::bodies::JsonBody;
use gateway::fields::parsed;
use gateway::problem::Problem;
use gateway::routes::parameters::Caller;
use pipeline::plan::{Sent, StagePlan};
use plugin::{Descriptor, Digest, ModuleInfo, Parameter, World};
use processors::{PipelineFile, Plan, PlanAction};
use schemas::store::Candidate;

/// Room for a file as a JSON string, and the descriptions of its modules.
const REQUEST_BYTES_MAX: usize = 4 << 20;

pub(super) fn show_plan(plan: Plan) -> PipelinePlan {
    let topics = plan.create_topics.iter().map(|topic| PlannedTopic {
        name: topic.name.to_string(),
        partitions: topic.partitions.unwrap_or(1),
        internal: plan.internal_topics.contains(&topic.name),
    });

    PipelinePlan {
        create_topics: topics.collect(),
        name: plan.name.to_string(),
        version: plan.version,
        action: show_action(plan.action).into(),
        needs_replay: plan.needs_replay,
        changes: plan.changes,
        loses_state: plan.loses_state,
        stages: plan.stages.into_iter().map(show_stage).collect(),
        warnings: plan.warnings,
    }
}

fn show_stage(stage: StagePlan) -> PlannedStage {
    let steps = stage.steps.into_iter().map(|(index, kind)| PlannedStep {
        index,
        kind: kind.to_owned(),
    });
    let (sends, fields, obstacle) = match stage.sends {
        Sent::Results => (StageOutput::Results, Vec::new(), None),
        Sent::WholeRecords(obstacle) => (StageOutput::WholeRecords, Vec::new(), obstacle),
        Sent::PartialResults(fields) => (StageOutput::PartialResults, fields, None),
    };

    PlannedStage {
        name: stage.name.to_string(),
        input: stage.input.to_string(),
        steps: steps.collect(),
        output: stage.output.to_string(),
        sends: sends.into(),
        fields,
        reason: obstacle.map(|obstacle| obstacle.to_string()),
    }
}

pub(crate) fn show_action(action: PlanAction) -> PipelineAction {
    match action {
        PlanAction::Create => PipelineAction::Create,
        PlanAction::Update => PipelineAction::Update,
        PlanAction::Replay => PipelineAction::Replay,
        PlanAction::None => PipelineAction::None,
    }
}

fn read_module(module: NewModule) -> Result<ModuleInfo, Problem> {
    let world = World::ALL.into_iter().find(|world| world.name() == module.world);
    let parameters = module.parameters.into_iter().map(|parameter| Parameter {
        name: parameter.name,
        doc: parameter.doc,
        fallback: parameter.default,
        required: parameter.required,
        secret: false,
    });
    Ok(ModuleInfo {
        digest: parsed("new_modules", module.sha256.parse::<Digest>())?,
        size_bytes: 0,
        world: parsed("new_modules", world.ok_or("`world` is no kind of plugin"))?,
        descriptor: Descriptor {
            name: module.name,
            stores: module.stores,
            parameters: parameters.collect(),
            ..Descriptor::default()
        },
    })
}

/// Plan a file of pipelines
///
/// Changes nothing. A pipeline may read a topic that the file declares, or that another of its pipelines creates. To carry out the
/// plan, upload the modules, register the schemas, change the topics, and apply the pipelines, the sinks and then the sources.
#[utoipa::path(
    post,
    path = "/api/v1/pipeline-plan",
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
    let context = crate::accounts::as_owner(&gateway, context, wanted.owner.as_deref())?;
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
        file.new_modules.push(read_module(module)?);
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
        pipelines: plan.pipelines.into_iter().map(show_plan).collect(),
        sinks: plan.sinks.into_iter().map(crate::sinks::show_plan).collect(),
        sources: plan.sources.into_iter().map(crate::sources::show_plan).collect(),
        warnings: plan.warnings,
    }))
}
