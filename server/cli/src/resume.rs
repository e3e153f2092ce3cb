//! Resumes a pipeline or a sink, and watches whether its tasks stop again.

use std::time::Duration;

use anyhow::bail;
use api::processor_status::ProcessorFault;
use hyper::Method;
use model::FaultCode;
use serde::Deserialize;
use tokio::time::{Instant, sleep};

use crate::http::{HttpClient, Payload, document};
use crate::output::{one_line, tell};

/// How long the tasks are watched while records wait. The status of a task on another node is about a second old.
const WATCH_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The fields that the statuses of pipelines and sinks have in common.
#[derive(Deserialize)]
struct Progress {
    lag: Option<i64>,
    faults: Vec<ProcessorFault>,
}

/// `path` is that of the pipeline or the sink. Fails if a task stops at once, because it cannot get past a record or its input is gone.
pub(crate) async fn resume(api: &HttpClient, name: &str, path: &str) -> anyhow::Result<()> {
    api.send(Method::POST, &format!("{path}/resume"), Payload::Nothing)
        .await?;
    let deadline = Instant::now() + WATCH_MAX;

    let stopped = loop {
        let progress: Progress = document(&api.get(&format!("{path}/status")).await?)?;
        // Before the deadline, a task that has stopped may still be the one from before.
        if (progress.lag == Some(0) && progress.faults.is_empty()) || Instant::now() >= deadline {
            let mut faults = progress.faults.into_iter();
            break faults.find(|fault| fault.code == FaultCode::ProcessorFailed.name());
        }
        sleep(POLL_INTERVAL).await;
    };

    if let Some(fault) = stopped {
        bail!("{name} has stopped again. {} {}", one_line(&fault.detail), fault.remedy);
    }
    tell(&format!("{name} resumed"));
    Ok(())
}
