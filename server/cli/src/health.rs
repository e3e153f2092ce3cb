//! `health`: a readiness check for containers and scripts.

use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Args;
use hyper::{Method, StatusCode, Uri};

use crate::http::{HttpClient, Payload, URL_DEFAULT, base_url};
use crate::output::print_line;

const READY_PATH: &str = "/health/ready";

/// Check whether a node is ready.
///
/// Exits with 0 if GET /health/ready returns 200, with 1 for any other response, and with 3 if the node is unreachable.
#[derive(Args, Debug)]
pub struct HealthArgs {
    /// Base URL of the node's HTTP API.
    #[arg(long, alias = "http", env = "MILLSTREAM_URL", default_value = URL_DEFAULT, value_parser = node_url)]
    url: Uri,
}

pub(crate) async fn run(timeout: Duration, args: HealthArgs) -> anyhow::Result<()> {
    let api = HttpClient::new(args.url, timeout);
    let (status, _) = api
        .send(Method::GET, READY_PATH, Payload::Nothing)
        .await
        .context("the node is not ready")?;
    ensure!(
        status == StatusCode::OK,
        "the node is not ready: {READY_PATH} returned {status}"
    );
    Ok(print_line("ready")?)
}

/// Also accepts the full URL of the readiness endpoint.
fn node_url(text: &str) -> Result<Uri, String> {
    base_url(text.strip_suffix(READY_PATH).unwrap_or(text))
}
