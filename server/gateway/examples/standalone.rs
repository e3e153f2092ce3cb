//! Runs the HTTP API against any Kafka cluster, to test it in isolation. The arguments are `BOOTSTRAP [PORT]`.
//!
//! Exits when standard input closes. Module uploads fail because there is no node to run plugins.

use std::sync::Arc;
use std::time::Duration;

use client::{Client, Options};
use gateway::{AllowedHosts, Build, GatewayParts, Limits, Readiness};
use model::TopicName;
use plugin::dead_letter::RedriveProgress;
use plugin::running::{Deployed, DeploymentError, Followed, ModuleUser, NextChange, ProcessorStatus};
use plugin::{
    Deployment, Digest, Host, Logs, Measurements, Module, ModuleError, ModuleInfo, ProcessorName, RunningPlugins,
    TopicPlugins,
};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// A plugin host with no modules or deployments.
struct NoPlugins;

impl Host for NoPlugins {
    fn load(&self, _: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        Err(ModuleError::Compile("this server does not run plugins".to_owned()))
    }
}

impl RunningPlugins for NoPlugins {
    fn followed(&self) -> Followed {
        Followed::default()
    }

    fn next_change(&self) -> NextChange {
        Box::pin(std::future::pending())
    }

    fn modules(&self) -> Vec<ModuleInfo> {
        Vec::new()
    }

    fn module(&self, _: &Digest) -> Option<ModuleInfo> {
        None
    }

    fn load(&self, digest: &Digest) -> Result<Arc<dyn Module>, DeploymentError> {
        Err(DeploymentError::UnknownModule(*digest))
    }

    fn check(&self, _: &ProcessorName, _: &Deployment) -> Result<(), DeploymentError> {
        Err(plugin::operation::FieldError::new("name", "this gateway runs no processors").into())
    }

    fn trial(
        &self,
        name: &ProcessorName,
        deployment: &Deployment,
        _: &[plugin::Batch],
    ) -> Result<plugin::trial::TrialReport, DeploymentError> {
        self.check(name, deployment)
            .map(|()| plugin::trial::TrialReport::default())
    }

    fn query(
        &self,
        _: &ProcessorName,
        _: model::PartitionIndex,
        _: plugin::state::StateQuery,
    ) -> plugin::running::Queried {
        Box::pin(async { Err(plugin::state::QueryError::Unavailable("no task runs here".to_owned())) })
    }

    fn processors(&self) -> Vec<Deployed> {
        Vec::new()
    }

    fn processor(&self, _: &ProcessorName) -> Option<Deployed> {
        None
    }

    fn status(&self, _: &ProcessorName) -> Option<ProcessorStatus> {
        None
    }

    fn redrive_progress(&self, _: &ProcessorName) -> Option<RedriveProgress> {
        None
    }

    fn logs(&self, _: &ProcessorName) -> Option<Arc<Logs>> {
        None
    }

    fn measurements(&self, _: &ProcessorName) -> Option<Arc<Measurements>> {
        None
    }

    fn topic_plugins(&self, _: &TopicName) -> Option<Arc<TopicPlugins>> {
        None
    }

    fn is_caught_up(&self) -> bool {
        true
    }

    fn is_changelog_key(&self, _: &[u8]) -> bool {
        false
    }

    fn users(&self, _: &Digest) -> Vec<ModuleUser> {
        Vec::new()
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().ok_or("usage: standalone BOOTSTRAP [PORT]")?;
    let port = arguments.next().unwrap_or_else(|| "0".to_owned()).parse::<u16>()?;
    let (readiness_sender, readiness) = watch::channel(Readiness::Starting("the cluster".to_owned()));
    let options = Options {
        call_wait_max: Duration::from_secs(10),
        ..Options::default()
    };
    let client = Client::connect(&[bootstrap], options).await?;
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    eprintln!("http://{}", listener.local_addr()?);
    let parts = GatewayParts {
        client,
        plugins: Arc::new(NoPlugins),
        host: Arc::new(NoPlugins),
        compaction: Arc::new(|_| std::collections::BTreeMap::new()),
        figures: Arc::new(Vec::new),
        history_file: None,
        build: Build {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: "unknown".to_owned(),
        },
        readiness,
        limits: Limits::default(),
        allowed_hosts: AllowedHosts::default(),
        access_log: false,
    };
    readiness_sender.send_replace(Readiness::Ready);
    let (stop_sender, stop) = watch::channel(false);
    let serving = tokio::spawn(gateway::serve(vec![listener], parts, stop));
    let mut input = Vec::new();
    tokio::io::stdin().read_to_end(&mut input).await?;
    stop_sender.send_replace(true);
    serving.await??;
    Ok(())
}
