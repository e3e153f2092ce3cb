//! `pipeline redrive`: sends the dead letters of each of a pipeline's processors back to its input.

use anyhow::bail;
use api::pipeline_status::{PipelineStatus, PipelineStep};
use api::processor_operations::WindowType;
use api::processors::Processor;
use deployment::pipeline::PipelineName;

use super::{CHANGE_WAIT, path};
use crate::http::{HttpClient, document};
use crate::redrive::Redriven;

pub(super) async fn run(api: HttpClient, name: &PipelineName, allows_late: bool) -> anyhow::Result<()> {
    let status: PipelineStatus = document(&api.get(&path(name.as_str(), "/status")).await?)?;
    if !allows_late {
        check_none_can_be_late(&api, &status).await?;
    }

    let api = api.waiting_longer(CHANGE_WAIT);
    let mut redriven = Redriven::default();
    let mut outcome = Ok(());
    for processor in &status.processors {
        let mut steps = status
            .steps
            .iter()
            .filter(|step| step.processor.as_ref() == Some(&processor.name));
        // A processor behind a repartition topic refuses, so it is asked only if it has rejected a record.
        if status.inputs.contains(&processor.input) || steps.any(|step| step.rejected > 0) {
            let route = format!("/api/v1/processors/{}/redrive", processor.name);
            outcome = outcome.and(redriven.add(&api, &route).await);
        }
    }

    let reported = redriven.report(
        "because one has failed again after a redrive, or belongs to a join's table; correct the pipeline first",
    );
    outcome.and(reported)
}

/// A copy keeps its event time, and stream time has moved on since. Even the rejected records have advanced it.
async fn check_none_can_be_late(api: &HttpClient, status: &PipelineStatus) -> anyhow::Result<()> {
    for step in &status.steps {
        if drops_late_records(api, step).await? {
            bail!(
                "the dead letters keep their event times, so they can be late for step {} ({}), which would drop them; \
                 `millstream pipeline replay {}` gives complete results, and --allow-late sends them anyway",
                step.index + 1,
                step.kind,
                status.name
            );
        }
    }
    Ok(())
}

async fn drops_late_records(api: &HttpClient, step: &PipelineStep) -> anyhow::Result<bool> {
    match (step.kind.as_str(), &step.processor) {
        ("sort" | "dedupe", _) => Ok(true),
        ("aggregate" | "join", Some(processor)) => {
            let processor: Processor = document(&api.get(&format!("/api/v1/processors/{processor}")).await?)?;
            let has_windows = !matches!(
                processor.window.r#type.known(),
                Some(WindowType::Global | WindowType::None)
            );
            Ok(has_windows || processor.join.is_some())
        }
        _ => Ok(false),
    }
}
