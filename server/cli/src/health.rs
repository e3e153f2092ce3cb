//! `health`: a readiness check for containers and scripts.

use anyhow::{Context, ensure};
use clap::Args;
use hyper::{Method, StatusCode, Uri};

use crate::http::{HttpClient, Payload, base_url};
use crate::options::ClusterArgs;
use crate::output::{print_line, tell};

const READY_PATH: &str = "/health/ready";

/// Check whether a node is ready.
///
/// Exits with 0 if GET /health/ready returns 200, with 1 for any other response, and with 3 if the node is unreachable.
#[derive(Args, Debug)]
pub struct HealthArgs {
    /// Base URL of the node's HTTP API. Default: http://127.0.0.1:8080, or that of a broker of --bootstrap if you give one.
    #[arg(long, alias = "http", env = "MILLSTREAM_URL", value_parser = node_url)]
    url: Option<Uri>,
}

pub(crate) async fn run(cluster: &ClusterArgs, args: HealthArgs) -> anyhow::Result<()> {
    let asks_brokers = args.url.is_none() && cluster.is_chosen();
    let api = HttpClient::find(args.url, cluster).await?;
    if asks_brokers {
        // The answer holds for one node only.
        tell(&format!("checking {}", api.url()));
    }
    let (status, _) = api
        .send(Method::GET, READY_PATH, Payload::Nothing)
        .await
        .context("the node is not ready")?;
    ensure!(
        status == StatusCode::OK,
        "the node is not ready: {READY_PATH} returned {status}"
    );
    print_line("ready")
}

/// Also accepts the full URL of the readiness endpoint.
fn node_url(text: &str) -> Result<Uri, String> {
    base_url(text.strip_suffix(READY_PATH).unwrap_or(text))
}
