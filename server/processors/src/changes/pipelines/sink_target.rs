//! Checks the target of a sink against its connection on this node, and describes it for a plan.

use deployment::Deployment;
use deployment::sink::{HttpSink, Target};
use pipeline::duration::shown;
use pipeline::file::Sink;

use super::plan::Planner;
use super::sink_plan::SinkPlan;
use crate::connections::{Endpoint, Outside};
use crate::error::{Error, Refusal};

impl Planner<'_> {
    /// The caller has the right to the connection.
    pub(super) async fn check_target(&self, sink: &Sink, _plan: &mut SinkPlan) -> Result<(), Error> {
        let connection = sink.target.connection();
        match (&sink.target, self.plugins.connections.get(connection)) {
            (Target::Http(http), Some(Outside::Receiver(endpoint))) => check_path(sink, http, &endpoint),
            (target, _) => {
                let detail = format!(
                    "sink {} needs a connection {connection} with {}, which this node does not have; define it in \
                     millstream.connections.file, or start the node with `--connection {connection}=URL`",
                    sink.name,
                    target.needed_url()
                );
                Err(Error::new(Refusal::UnknownConnection, detail))
            }
        }
    }
}

fn check_path(sink: &Sink, http: &HttpSink, endpoint: &Endpoint) -> Result<(), Error> {
    let Some(parameter) = endpoint.connection.overridden_by(&http.path) else {
        return Ok(());
    };

    let reason = format!(
        "sink {} cannot set `{parameter}`, because the URL of connection {} sets it",
        sink.name, http.connection
    );
    Err(Error::field("path", reason))
}

/// Each field of a target, as a plan shows it.
pub(super) fn settings(target: &Target, deployment: &Deployment) -> Vec<(&'static str, String)> {
    let duration = |millis: u64| shown(millis.cast_signed());
    let or_none = |text: String| if text.is_empty() { "none".to_owned() } else { text };
    let mut settings = vec![("connection", target.connection().to_owned())];

    match target {
        Target::Http(http) => {
            let parameters = Vec::from_iter(http.parameters.iter().map(|(name, value)| format!("{name}: {value}")));
            let reply = http
                .reply_as
                .as_ref()
                .map(|field| format!("{field} in {}", deployment.output));
            settings.extend([
                ("method", http.method.name().to_owned()),
                ("path", or_none(http.path.clone())),
                ("parameters", or_none(parameters.join(", "))),
                ("concurrency", http.concurrency.to_string()),
                ("timeout", duration(http.timeout_ms)),
                ("give_up_after", duration(http.give_up_after_ms)),
                ("reply", or_none(reply.unwrap_or_default())),
            ]);
        }
        Target::Postgres(postgres) => {
            settings.extend([
                ("table", postgres.table.clone()),
                ("upsert", or_none(postgres.upsert.join(", "))),
            ]);
        }
        Target::Files(files) => {
            settings.extend([("prefix", files.prefix.clone()), ("every", duration(files.every_ms))])
        }
    }
    settings
}
