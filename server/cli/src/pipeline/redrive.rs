//! `pipeline redrive`: sends the dead letters of each of a pipeline's processors back to its input.

use anyhow::bail;
use api::pipeline_status::{PipelineProcessor, PipelineStatus};
use deployment::pipeline::PipelineName;
use hyper::Method;
use serde_json::json;

use super::{CHANGE_WAIT, path};
use crate::http::{HttpClient, Payload, document};
use crate::output::one_line;
use crate::redrive::Redriven;

pub(super) async fn run(api: HttpClient, name: &PipelineName, allows_late: bool) -> anyhow::Result<()> {
    let status: PipelineStatus = document(&api.get(&path(name.as_str(), "/status")).await?)?;
    let api = api.waiting_longer(CHANGE_WAIT);
    let asked = status
        .processors
        .iter()
        .filter(|processor| is_asked(&status, processor));
    let routes = Vec::from_iter(asked.map(|processor| format!("/api/v1/processors/{}/redrive", processor.name)));
    if !allows_late {
        check_none_can_be_late(&api, &routes).await?;
    }

    let mut redriven = Redriven::default();
    let mut outcome = Ok(());
    for route in &routes {
        outcome = outcome.and(redriven.add(&api, route).await);
    }

    let reported = redriven.report(
        "because one has failed again after a redrive, or belongs to a join's table; correct the pipeline first",
    );
    outcome.and(reported)
}

/// A processor behind a repartition topic refuses, so it is asked only if it has rejected a record.
fn is_asked(status: &PipelineStatus, processor: &PipelineProcessor) -> bool {
    let steps = status.steps.iter();
    let mut own_steps = steps.filter(|step| step.processor.as_ref() == Some(&processor.name));
    status.inputs.contains(&processor.input) || own_steps.any(|step| step.rejected > 0)
}

/// If one processor refuses, nothing is sent for the others either. The replay that it then needs covers them.
async fn check_none_can_be_late(api: &HttpClient, routes: &[String]) -> anyhow::Result<()> {
    for route in routes {
        let dry_run = Payload::Json(json!({ "dry_run": true }));
        let (_, planned) = api.send(Method::POST, route, dry_run).await?;
        if let Some(warning) = planned["warning"].as_str() {
            bail!(
                "nothing was sent. {} --allow-late sends them anyway.",
                one_line(warning)
            );
        }
    }
    Ok(())
}
